// The traffic and latency of brokers, and the remarks that come with them and with the list of clients.

import { h } from "../lib/dom.js";
import { byteRate, capitalized, exact, NONE, plural, rate } from "../lib/format.js";
import { card, empty, muted, name, notice, stats } from "./parts.js";
import { numbers, table } from "./table.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { BrokerLoad, BrokerLoads, Remarks } from "../lib/types" */
/** @import { Column } from "./table.js" */

/** @param {number | null} ms */
function latency(ms) {
  if (ms === null) return NONE;
  if (ms < 0.05) return "<0.1 ms";
  return ms < 999.5 ? `${ms.toFixed(ms < 99.95 ? 1 : 0)} ms` : `${(ms / 1000).toFixed(1)} s`;
}

/**
 * @param {Context} context
 * @param {number} id
 */
const clientsLink = (context, id) => `${context.link("clients")}?broker=${id}`;

/**
 * Formats a figure of a broker, with `~` if it is an estimate.
 * @param {BrokerLoad | undefined} load
 * @param {Exclude<keyof BrokerLoad, "is_estimated">} field
 * @param {(value: number | null) => string} format
 */
function figure(load, field, format) {
  const value = load?.[field] ?? null;
  return (value !== null && load?.is_estimated ? "~" : "") + format(value);
}

/**
 * Shows what a result lacks, and how to read it.
 * @param {Remarks | undefined} result
 */
export function remarks(result) {
  return h(
    "div.slot",
    null,
    result?.shortfalls.map(({ fact }) => notice("warn", capitalized(fact))),
    result?.notes.map((note) => notice("not_known", `${capitalized(note)}.`)),
  );
}

/**
 * Returns the load of the brokers. Rates that could not be refreshed are not returned.
 * @param {Context} context
 * @returns {BrokerLoads | undefined}
 */
function brokerLoads(context) {
  /** @type {Resource<BrokerLoads>} */
  const { data, error } = context.get("broker-load");
  if (!error) return data;
  // The banner reports an unreachable daemon once for the whole page.
  return { brokers: [], notes: [], shortfalls: error.status === 0 ? [] : [{ fact: error.message }] };
}

/**
 * Shows the load of all brokers.
 * @param {Context} context
 */
export function loadCard(context) {
  const loads = brokerLoads(context);
  const rows = loads?.brokers ?? [];
  const hasEstimates = rows.some((load) => load.is_estimated);
  /** @type {(title: string, field: Parameters<typeof figure>[1], format: Parameters<typeof figure>[2]) => Column<BrokerLoad>} */
  const column = (title, field, format) => ({
    ...numbers(title, (/** @type {BrokerLoad} */ load) => load[field], format),
    cell: (load) => figure(load, field, format),
  });
  const list = table(context, {
    label: "broker load",
    prefix: "load-",
    rows,
    columns: [
      { title: "Broker", cell: (load) => name(`Broker ${load.broker_id}`), sort: (load) => load.broker_id },
      {
        title: "Clients",
        cell: (load) =>
          h(
            "a",
            { href: clientsLink(context, load.broker_id) },
            load.connections ? plural(load.connections, "connection") : "Show clients",
          ),
        sort: (load) => load.connections,
      },
      column("In", "bytes_in_per_second", byteRate),
      column("Out", "bytes_out_per_second", byteRate),
      column("To followers", "replication_out_per_second", byteRate),
      column("Requests/s", "requests_per_second", rate),
      column(hasEstimates ? "Latency" : "Produce p99", "latency_ms", latency),
    ],
    sort: "Broker",
    empty: empty(loads ? "Not known" : "Measuring…"),
  });
  return card("Load", [remarks(loads), list], rows.length > 0 && !hasEstimates && muted("last 10 seconds"));
}

/**
 * Shows the key figures of one broker.
 * @param {Context} context
 * @param {number} id
 */
export function loadStats(context, id) {
  const loads = brokerLoads(context);
  const load = loads?.brokers.find((each) => each.broker_id === id);
  const isMeasured = load?.is_estimated === false;
  const shortfalls = loads?.shortfalls.filter((part) => (part.broker ?? id) === id) ?? [];
  return [
    stats([
      {
        label: "In",
        value: figure(load, "bytes_in_per_second", byteRate),
        note: isMeasured ? `${rate(load.requests_per_second)} requests/s` : load && "estimated",
      },
      {
        label: "Out",
        value: figure(load, "bytes_out_per_second", byteRate),
        note: load && `${figure(load, "replication_out_per_second", byteRate)} to followers`,
      },
      {
        label: load?.is_estimated ? "Round trip" : "Produce p99",
        value: figure(load, "latency_ms", latency),
        note: isMeasured ? `fetch p99 ${latency(load.fetch_p99_ms)}` : load && "estimated",
      },
      {
        label: "Connections",
        value: exact(load?.connections),
        note: "Show clients",
        href: clientsLink(context, id),
      },
    ]),
    remarks({ shortfalls, notes: load?.is_estimated ? (loads?.notes ?? []) : [] }),
  ];
}
