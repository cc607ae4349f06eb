// The clients of the cluster, busiest first.

import { h } from "../lib/dom.js";
import { byteRate, duration, NONE, plural, rate, time } from "../lib/format.js";
import { remarks } from "../ui/load.js";
import { empty, muted, name, pageHeader, segments, status, when } from "../ui/parts.js";
import { numbers, table } from "../ui/table.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Client, Clients, Traffic } from "../lib/types" */
/** @import { Column } from "../ui/table.js" */

/** Number of topics that a row names. */
const MAX_TOPICS = 3;

/** @param {Client} client */
const title = ({ client_id: id, producer_id: producer }) =>
  id ?? (producer === null ? "(no client ID)" : `Producer ${producer}`);

/** @param {Client} client */
const user = ({ principal }) => principal?.replace(/^User:/, "") ?? null;

/** @param {Client} client */
const software = (client) => client.software && `${client.software} ${client.software_version}`;

/**
 * Shows a name, with a detail below it.
 * @param {string | null} main
 * @param {string | null} detail
 */
const twoLines = (main, detail) => h("div.two-lines", null, main ? name(main) : NONE, detail && muted(detail));

/** @param {Client} client */
function state({ traffic }) {
  if (!traffic) return NONE;
  const problems = [
    traffic.errors_per_second > 0 && status("warn", `${rate(traffic.errors_per_second)} errors/s`),
    traffic.throttle_ms > 0 && status("warn", `Throttled ${duration(traffic.throttle_ms)}`),
  ].filter(Boolean);
  if (problems.length) return h("div.two-lines", null, problems);
  return muted(traffic.connections ? plural(traffic.connections, "connection") : "Closed");
}

/**
 * @param {Context} context
 * @param {Client} client
 */
function topics(context, { topics: all, has_other_topics: hasOthers }) {
  const links = all.slice(0, MAX_TOPICS).map((topic) => name(topic.name, context.link("topics", topic.name)));
  const rest = all.length - links.length;
  const more = (rest > 0 || hasOthers) && muted(hasOthers ? "other topics" : `${rest} more`);
  return links.length || more ? h("div.name-list", null, links, more) : NONE;
}

/**
 * @param {Context} context
 * @param {Clients} found
 * @returns {(Column<Client> | false)[]}
 */
function columns(context, { clients, is_measured: isMeasured }) {
  const isInferred = clients.some((client) => !client.traffic);
  const of = (/** @type {keyof Traffic} */ field) => (/** @type {Client} */ client) => client.traffic?.[field] ?? null;
  const estimate = (/** @type {number | null} */ value) => (value === null ? NONE : `~${rate(value)}`);
  return [
    { title: "Client", cell: (client) => twoLines(title(client), software(client)), sort: title },
    isMeasured && {
      title: "State",
      cell: state,
      sort: ({ traffic }) => traffic && -(traffic.errors_per_second + traffic.throttle_ms),
    },
    isInferred && {
      title: "Group",
      cell: ({ group }) => (group === null ? NONE : name(group, context.link("groups", group))),
      sort: (client) => client.group,
    },
    isMeasured
      ? { title: "User", cell: (client) => twoLines(user(client), client.address), sort: user }
      : { title: "Address", cell: (client) => client.address ?? NONE, sort: (client) => client.address },
    { title: "Topics", cell: (client) => topics(context, client) },
    isMeasured && numbers("In", of("bytes_in_per_second"), byteRate),
    isMeasured && numbers("Out", of("bytes_out_per_second"), byteRate),
    isMeasured && numbers("Requests/s", of("requests_per_second"), rate),
    isInferred && numbers("Records/s", (client) => client.estimated_records_per_second, estimate),
    !isMeasured && numbers("Last record", (client) => client.last_record_ms, time, true),
  ];
}

/** @param {Client} client */
function searchText(client) {
  const names = client.topics.map((topic) => topic.name);
  return [title(client), user(client), client.address, software(client), client.group, ...names].join(" ");
}

/** @param {Context} context */
export function clientsView(context) {
  const broker = context.query.get("broker") ?? undefined;
  const show = context.query.get("show") === "replication" ? "replication" : "";
  /** @type {Resource<Clients>} */
  const source = context.get("clients", { broker, replication: show ? "true" : undefined });
  const choice = segments(
    "Connections to show",
    [
      ["", "Clients"],
      ["replication", "Replication"],
    ],
    show,
    (value) => context.setQuery({ show: value }),
  );
  const list = (/** @type {Clients} */ found) => [
    remarks(found),
    table(context, {
      label: "clients",
      rows: found.clients,
      columns: columns(context, found),
      text: searchText,
      controls: (found.is_measured || show) && choice,
      empty: found.shortfalls.length
        ? empty("Not known", "The cluster has not fully responded.", "not_known")
        : empty(show ? "No replication" : "No clients found", null, "clients"),
    }),
  ];
  return [
    pageHeader({
      title: broker ? `Clients of broker ${broker}` : "Clients",
      parent: broker ? ["Clients", context.link("clients")] : undefined,
      note:
        source.data?.is_measured && "Busiest first, over the last 10 seconds. In is the traffic towards the brokers.",
    }),
    h("div.card", null, when(source, list)),
  ];
}
