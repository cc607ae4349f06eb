// The traffic and latency of brokers, and the remarks that come with them and with the list of clients.

import { h } from "../lib/dom.js";
import { byteRate, capitalized, exact, NONE, rate } from "../lib/format.js";
import { notice, stats } from "./parts.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Broker, BrokerLoad, BrokerLoads, Remarks } from "../lib/types" */
/** @import { Column } from "./table.js" */

/** @param {number | null} ms */
function latency(ms) {
  if (ms === null) return NONE;
  if (ms < 0.05) return "<0.1 ms";
  return ms < 999.5 ? `${ms.toFixed(ms < 99.95 ? 1 : 0)} ms` : `${(ms / 1000).toFixed(1)} s`;
}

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
    result?.missing.map(({ message }) => notice("warn", capitalized(message))),
    result?.notes.map((note) => notice("not_known", `${capitalized(note)}.`)),
  );
}

/**
 * Returns the load of the brokers. Rates that could not be refreshed are not returned.
 * @param {Context} context
 * @returns {BrokerLoads | undefined}
 */
export function brokerLoads(context) {
  /** @type {Resource<BrokerLoads>} */
  const { data, error } = context.get("broker-load");
  if (!error) return data;
  // The banner reports an unreachable daemon once for the whole page.
  return { brokers: [], notes: [], missing: error.status === 0 ? [] : [{ message: error.message }] };
}

/**
 * Returns the columns for the list of brokers.
 * @param {BrokerLoads | undefined} loads
 * @returns {Column<Broker>[]}
 */
export function loadColumns(loads) {
  const byId = new Map(loads?.brokers.map((load) => [load.broker_id, load]));
  /** @type {[string, Parameters<typeof figure>[1], Parameters<typeof figure>[2]][]} */
  const columns = [
    ["In", "bytes_in_per_second", byteRate],
    ["Out", "bytes_out_per_second", byteRate],
    ["Latency", "latency_ms", latency],
  ];
  return columns.map(([title, field, format]) => ({
    title,
    kind: "number",
    cell: (broker) => figure(byId.get(broker.broker_id), field, format),
    sort: (broker) => byId.get(broker.broker_id)?.[field] ?? null,
  }));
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
  const missing = loads?.missing.filter((part) => (part.broker_id ?? id) === id) ?? [];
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
        href: `${context.link("clients")}?broker=${id}`,
      },
    ]),
    remarks({ missing, notes: load?.is_estimated ? (loads?.notes ?? []) : [] }),
  ];
}
