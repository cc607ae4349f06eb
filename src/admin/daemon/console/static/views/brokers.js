// The list of brokers with the metadata quorum, and one broker.

import { h } from "../lib/dom.js";
import { bytes, capitalized, clock, duration, exact, NONE, percent } from "../lib/format.js";
import { BYTES_CEILING, charts } from "../ui/chart.js";
import { actionButton } from "../ui/dialog.js";
import { drain, rebalance } from "../ui/forms.js";
import { loadCard, loadStats } from "../ui/load.js";
import {
  card,
  empty,
  meter,
  muted,
  name,
  notice,
  pageHeader,
  SEVERITY,
  stats,
  status,
  tabs,
  when,
} from "../ui/parts.js";
import { numbers, plainTable, table } from "../ui/table.js";
import { configTable } from "./configs.js";
import { partitionTable } from "./partitions.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Broker, Child, LogDir, Partition, Quorum } from "../lib/types" */
/** @import { Column } from "../ui/table.js" */

/** The default limit of `logbus health`. */
const FULL_DISK = 0.85;

/** @param {number | null} used */
export function diskMeter(used) {
  return used === null ? muted("unknown") : meter(used, percent(used), used > FULL_DISK && "fail");
}

/** @param {Broker} broker */
export function brokerState({ level, state, since, replicas_out_of_sync: outOfSync }) {
  if (state !== "serves")
    return status(
      level,
      `${state === "fenced" ? "Fenced" : "Unreachable"}${since ? ` since ${clock(Date.parse(since))}` : ""}`,
    );
  return status(
    level,
    { ok: "Up", not_known: "Unknown", warn: `${exact(outOfSync)} out of sync`, fail: "Log directory offline" }[level],
  );
}

/** @param {Broker} broker */
function whileDown({ broker_id: id, state }) {
  return state !== "serves" && empty(`Broker ${id} is down`, "Only the broker itself can report this.", "brokers");
}

/** @param {Quorum} quorum */
function quorumTable({ replicas, missing, is_known: isKnown }) {
  const states = { ok: "Following", warn: "Not following", fail: "Not following", not_known: "Unknown" };
  /** @type {Column<Quorum["replicas"][number]>[]} */
  const columns = [
    { title: "Node", cell: (replica) => name(`Node ${replica.id}`) },
    {
      title: "State",
      cell: ({ level, role }) => status(level, role === "leader" && level === "ok" ? "Leading" : states[level]),
    },
    { title: "Role", cell: (replica) => capitalized(replica.role) },
    { title: "Address", cell: (replica) => (replica.address ? name(replica.address) : NONE), isOptional: true },
    numbers("Log end offset", (replica) => (replica.log_end_offset < 0 ? null : replica.log_end_offset), exact, true),
    numbers("Lag", (replica) => replica.lag, exact),
    numbers(
      "Last fetch",
      (replica) => replica.last_fetch_ms,
      (ms) => (ms === null ? NONE : ms === 0 ? "now" : `${duration(ms)} ago`),
    ),
  ];
  return [
    h(
      "div.slot",
      null,
      missing.map((reason) => notice("warn", capitalized(reason))),
    ),
    replicas.length
      ? plainTable("quorum", columns, replicas)
      : !missing.length && empty(isKnown ? "No quorum" : "Waiting for the controller"),
  ];
}

/** @param {Context} context */
export function brokersView(context) {
  /** @type {[Resource<Broker[]>, Resource<Quorum>]} */
  const [brokers, quorum] = [context.get("brokers"), context.get("quorum")];
  const link = (/** @type {Broker} */ { broker_id: id, is_controller: isController }) => [
    name(`Broker ${id}`, context.link("brokers", id)),
    isController && h("span.tag", null, "controller"),
  ];
  const list = (/** @type {Broker[]} */ rows) =>
    table(context, {
      label: "brokers",
      rows,
      columns: [
        { title: "Broker", cell: link, sort: (broker) => broker.broker_id },
        { title: "State", cell: brokerState, sort: (broker) => -SEVERITY[broker.level] },
        { title: "Address", cell: (broker) => name(broker.endpoint || NONE), isOptional: true },
        rows.some((broker) => broker.rack) && {
          title: "Rack",
          cell: (broker) => name(broker.rack ?? NONE),
          sort: (broker) => broker.rack,
          isOptional: true,
        },
        numbers("Leaders", (broker) => broker.leaders, exact),
        numbers("Replicas", (broker) => broker.replicas, exact),
        numbers("Logs", (broker) => broker.log_bytes, bytes),
        {
          title: "Disk",
          cell: (broker) => diskMeter(broker.disk_used),
          sort: (broker) => broker.disk_used,
          kind: "number",
        },
      ],
      sort: "Broker",
      text:
        rows.length > 10 ? (broker) => `broker ${broker.broker_id} ${broker.endpoint} ${broker.rack ?? ""}` : undefined,
      empty: empty("No broker has responded"),
    });
  const epoch = quorum.data?.leader_epoch;
  return [
    pageHeader({
      title: "Brokers",
      actions: [
        actionButton(context, "Rebalance…", rebalance()),
        actionButton(context, "Elect preferred leaders…", { type: "elect_leaders" }),
      ],
    }),
    h("div.card", null, when(brokers, list)),
    context.seesAll && loadCard(context),
    card("Metadata quorum", when(quorum, quorumTable), typeof epoch === "number" && muted(`leader epoch ${epoch}`)),
  ];
}

/**
 * @param {Context} context
 * @param {Broker} broker
 */
function overviewTab(context, broker) {
  const { broker_id: id, replicas_out_of_sync: outOfSync } = broker;
  /** @type {Resource<LogDir[]>} */
  const dirs = context.seesAll && broker.state === "serves" ? context.get(`brokers/${id}/log-dirs`, {}, 10_000) : {};
  const used = (/** @type {LogDir} */ dir) =>
    dir.total_bytes && dir.usable_bytes !== null ? 1 - dir.usable_bytes / dir.total_bytes : null;
  /** @type {Column<LogDir>[]} */
  const columns = [
    { title: "Path", cell: (dir) => h("code.name", null, dir.path) },
    {
      title: "State",
      cell: (dir) =>
        dir.error
          ? status("fail", `Offline: ${dir.error}`)
          : status(dirs.error ? "not_known" : "ok", dirs.error ? "Unknown" : "Online"),
    },
    numbers("Replicas", (dir) => dir.replicas, exact),
    numbers("Logs", (dir) => dir.log_bytes, bytes),
    numbers("Free", (dir) => dir.usable_bytes, bytes),
    { title: "Disk", cell: (dir) => diskMeter(used(dir)), kind: "number" },
  ];
  return [
    stats([
      { label: "Leaders", value: exact(broker.leaders) },
      {
        label: "Replicas",
        value: exact(broker.replicas),
        note: outOfSync > 0 && `${exact(outOfSync)} out of sync`,
        level: "fail",
      },
      { label: "Logs", value: bytes(broker.log_bytes) },
      { label: "Disk usage", value: percent(broker.disk_used) },
    ]),
    context.seesAll && broker.state === "serves" && loadStats(context, id),
    charts(context, { broker: id }, [
      { title: "Size of the logs", lines: [["bytes", "All replicas"]], format: bytes, ceiling: BYTES_CEILING },
      { title: "Disk usage", lines: [["disk_used", "All log directories"]], format: percent, ceiling: () => 1 },
    ]),
    context.seesAll &&
      card("Log directories", whileDown(broker) || when(dirs, (rows) => plainTable("log directories", columns, rows))),
  ];
}

/**
 * @param {Context} context
 * @param {Broker} broker
 */
function partitionsTab(context, { broker_id: id }) {
  /** @type {Resource<Partition[]>} */
  const partitions = context.get("partitions", { broker: id }, 10_000);
  return h(
    "div.card",
    null,
    when(partitions, (rows) => partitionTable(context, rows)),
  );
}

/** @type {[id: string, label: string, render: (context: Context, broker: Broker) => Child][]} */
const TABS = [
  ["overview", "Overview", overviewTab],
  ["partitions", "Partitions", partitionsTab],
  [
    "configs",
    "Configs",
    (context, broker) =>
      h("div.card", null, whileDown(broker) || configTable(context, "broker", String(broker.broker_id))),
  ],
];

/**
 * @param {Context} context
 * @param {string} id
 */
export function brokerView(context, id) {
  /** @type {Resource<Broker[]>} */
  const brokers = context.get("brokers");
  const broker = brokers.data?.find((each) => String(each.broker_id) === id);
  const offered = TABS.filter(([tab]) => tab !== "configs" || context.seesAll);
  const current = offered.find(([tab]) => tab === context.parts[2]) ?? TABS[0];
  const body = () => {
    if (!broker) return empty("Not found", `Broker ${id} is not in the last known list of brokers.`, "search");
    return [
      tabs(
        "Broker",
        offered.map(([tab, label]) => ({
          label,
          href: context.link("brokers", id, tab),
          isCurrent: tab === current?.[0],
        })),
      ),
      current?.[2](context, broker),
    ];
  };
  const facts = broker && [
    broker.endpoint,
    broker.rack && `rack ${broker.rack}`,
    broker.is_controller && "active controller",
  ];
  return [
    pageHeader({
      title: `Broker ${id}`,
      parent: ["Brokers", context.link("brokers")],
      badge: broker && brokerState(broker),
      note: facts?.filter(Boolean).join(" · "),
      actions: broker && actionButton(context, "Drain…", drain(broker.broker_id)),
    }),
    when(brokers, body),
  ];
}
