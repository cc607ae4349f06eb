// Tables of partitions.

import { h } from "../lib/dom.js";
import { bytes, count, exact, NONE } from "../lib/format.js";
import { actionButton } from "../ui/dialog.js";
import { reassign } from "../ui/forms.js";
import { empty, meter, name, pageHeader, SEVERITY, segments, status, when } from "../ui/parts.js";
import { numbers, table } from "../ui/table.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Child, Level, Partition, TierSize } from "../lib/types" */

/** @type {Record<string, string>} */
const STATES = {
  ok: "In sync",
  moving: "Reassigning",
  "not known": "Unknown",
  "no answer": "Leader unreachable",
  "under min ISR": "Under min ISR",
  "under-replicated": "Under-replicated",
  offline: "Offline",
};

/**
 * Shows the state of a partition, or the worst one in a topic.
 * @param {{level: Level, state: string}} subject
 */
export function replicationState({ level, state }) {
  return status(level, STATES[state] ?? state);
}

/** @param {Partition} partition */
export function recordCount({ start, end }) {
  return start === null || end === null ? null : end - start;
}

/**
 * Formats the remote or the total size of a tiered log. `~` marks an estimate.
 * @param {TierSize | null} tiers
 * @param {"remote_bytes" | "total_bytes"} field
 */
export function tierBytes(tiers, field) {
  const value = tiers?.[field] ?? null;
  return `${value !== null && tiers?.is_estimate ? "~" : ""}${bytes(value)}`;
}

/**
 * Returns the column of sizes, or one for each tier if a row is tiered.
 * @template {{bytes: number | null, tiers: TierSize | null}} T
 * @param {T[]} rows
 */
export function sizeColumns(rows) {
  const local = (/** @type {T} */ row) => row.bytes;
  if (!rows.some((row) => row.tiers)) return [numbers("Size", local, bytes)];
  const remote = numbers("Remote", (/** @type {T} */ row) => row.tiers?.remote_bytes ?? null, bytes);
  const cell = (/** @type {T} */ row) => tierBytes(row.tiers, "remote_bytes");
  return [numbers("Local", local, bytes), { ...remote, cell }];
}

/**
 * Shows replicas as chips.
 * @param {number[]} ids
 * @param {(id: number) => "leader" | "out of sync" | "adding" | "removing" | ""} role
 */
export function replicaChips(ids, role) {
  const chip = (/** @type {number} */ id) => {
    const [kind, title] = [role(id).replaceAll(" ", "-"), `Broker ${id}${role(id) && `: ${role(id)}`}`];
    return h("span.chip", { class: kind, title }, id, role(id) && h("span.hidden", null, ` ${role(id)}`));
  };
  return h("span.chips", null, ids.map(chip));
}

/**
 * @param {Context} context
 * @param {Partition[]} rows
 * @param {{isOneTopic?: boolean, controls?: Child, nothing?: Child}} [options]
 */
export function partitionTable(context, rows, { isOneTopic = false, controls, nothing } = {}) {
  const largest = isOneTopic ? rows.reduce((max, row) => Math.max(max, recordCount(row) ?? 0), 1) : 1;
  const role = (/** @type {Partition} */ row) => (/** @type {number} */ id) => {
    if (row.out_of_sync.includes(id)) return "out of sync";
    return row.adding.includes(id) ? "adding" : id === row.leader ? "leader" : "";
  };
  const elect = (
    /** @type {Partition} */ { topic, partition, leader, replicas: [preferred = -1], out_of_sync: out, adding },
  ) =>
    leader !== preferred &&
    ![...out, ...adding].includes(preferred) &&
    actionButton(
      context,
      "Elect…",
      { type: "elect_leaders", topic, partition },
      { kind: "small", description: `Elect the preferred leader of ${topic}-${partition}` },
    );
  const actions = (/** @type {Partition} */ row) => [
    elect(row),
    row.state !== "moving" &&
      actionButton(context, "Reassign…", reassign(row), {
        kind: "small",
        description: `Reassign ${row.topic}-${row.partition}`,
      }),
  ];
  const link = (/** @type {Partition} */ row) =>
    isOneTopic
      ? name(String(row.partition), `${context.link("topics", row.topic, "records")}?partition=${row.partition}`)
      : name(`${row.topic}-${row.partition}`, context.link("topics", row.topic));
  const records = (/** @type {Partition} */ row) =>
    isOneTopic ? meter((recordCount(row) ?? 0) / largest, count(recordCount(row))) : count(recordCount(row));
  return table(context, {
    label: "partitions",
    rows,
    columns: [
      { title: "Partition", cell: link, sort: (row) => (isOneTopic ? row.partition : `${row.topic}-${row.partition}`) },
      { title: "State", cell: replicationState, sort: (row) => -SEVERITY[row.level] },
      { title: "Leader", cell: (row) => row.leader ?? NONE, sort: (row) => row.leader, kind: "number" },
      { title: "Replicas", cell: (row) => replicaChips(row.replicas, role(row)) },
      numbers("Start offset", (row) => row.start, exact, true),
      numbers("End offset", (row) => row.end, exact, true),
      { title: "Records", cell: records, sort: recordCount, kind: "number" },
      ...sizeColumns(rows),
      context.canChange && { title: "Actions", cell: actions, kind: "actions" },
    ],
    sort: isOneTopic ? "Partition" : "State",
    text: isOneTopic ? undefined : (row) => `${row.topic}-${row.partition} ${STATES[row.state]}`,
    controls,
    empty: nothing ?? empty("No partitions"),
  });
}

/** @param {Context} context */
export function partitionsView(context) {
  const isAll = context.query.get("show") === "all";
  /** @type {Resource<Partition[]>} */
  const partitions = context.get("partitions", { problems: String(!isAll) }, isAll ? 10_000 : 2_000);
  const controls = segments(
    "Show",
    [
      ["", "Problems"],
      ["all", "All"],
    ],
    isAll ? "all" : "",
    (show) => context.setQuery({ show, page: "" }),
  );
  const isKnown = context.get("status").data?.is_stale === false;
  const nothing =
    isKnown && !isAll ? empty("Every partition is in sync", null, "ok") : empty("No partitions are known");
  return [
    pageHeader({
      title: "Partitions",
      actions: actionButton(context, "Elect preferred leaders…", { type: "elect_leaders" }),
    }),
    h(
      "div.card",
      null,
      when(partitions, (rows) => partitionTable(context, rows, { controls, nothing })),
    ),
  ];
}
