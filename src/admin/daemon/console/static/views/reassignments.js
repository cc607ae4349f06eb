// Reassignments in progress.

import { h } from "../lib/dom.js";
import { byteRate, bytes, duration, exact, percent } from "../lib/format.js";
import { actionButton } from "../ui/dialog.js";
import { reassign } from "../ui/forms.js";
import { empty, meter, name, pageHeader, stats } from "../ui/parts.js";
import { whenPolled } from "../ui/polled.js";
import { numbers, table } from "../ui/table.js";
import { replicaChips } from "./partitions.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Polled, Reassignment } from "../lib/types" */

/** @param {Reassignment[]} rows */
function totals(rows) {
  const sum = (/** @type {(row: Reassignment) => number | null} */ pick) =>
    rows.reduce((total, row) => total + (pick(row) ?? 0), 0);
  const [done, total, rate] = [
    sum((row) => row.done_bytes),
    sum((row) => row.total_bytes),
    sum((row) => row.bytes_per_second),
  ];
  return stats([
    { label: "Partitions", value: exact(rows.length), note: "being reassigned" },
    { label: "Copied", value: percent(total ? done / total : null), note: `${bytes(done)} of ${bytes(total)}` },
    { label: "Rate", value: byteRate(rate) },
    {
      label: "Time left",
      value: duration(rate >= 1 ? (1000 * Math.max(total - done, 0)) / rate : null),
      note: "at this rate",
    },
  ]);
}

/** @param {Context} context */
export function reassignmentsView(context) {
  /** @type {Resource<Polled<Reassignment>>} */
  const source = context.get("reassignments");
  const done = (/** @type {Reassignment} */ row) =>
    row.total_bytes ? Math.min(row.done_bytes / row.total_bytes, 1) : null;
  const cancel = (/** @type {Reassignment} */ { topic, partition }) =>
    actionButton(
      context,
      "Cancel…",
      { type: "cancel_reassignments", topic, partition },
      { kind: "small", description: `Cancel the reassignment of ${topic}-${partition}` },
    );
  const list = (/** @type {Reassignment[]} */ rows) =>
    table(context, {
      label: "reassignments",
      rows,
      columns: [
        {
          title: "Partition",
          cell: (row) => name(`${row.topic}-${row.partition}`, context.link("topics", row.topic)),
          sort: (row) => `${row.topic}-${row.partition}`,
        },
        {
          title: "Replicas",
          cell: (row) =>
            replicaChips(row.replicas, (id) =>
              row.adding.includes(id) ? "adding" : row.removing.includes(id) ? "removing" : "",
            ),
        },
        { title: "Progress", cell: (row) => meter(done(row), percent(done(row))), sort: done, kind: "number" },
        numbers("Size", (row) => row.total_bytes, bytes),
        numbers("Rate", (row) => row.bytes_per_second, byteRate, true),
        numbers("Time left", (row) => row.left_ms, duration),
        context.canChangeCluster && { title: "Actions", cell: cancel, kind: "actions" },
      ],
      sort: "Partition",
      text: (row) => `${row.topic}-${row.partition}`,
      empty: empty(
        "No reassignment is in progress",
        "Reassigning partitions or draining a broker starts one.",
        "reassignments",
      ),
    });
  const rows = source.data?.rows ?? [];
  const actions = [
    actionButton(context, "Reassign partitions…", reassign()),
    actionButton(context, "Remove throttles…", { type: "clear_throttles" }),
    rows.length > 0 && actionButton(context, "Cancel all…", { type: "cancel_reassignments" }, { kind: "danger" }),
  ];
  return [
    pageHeader({ title: "Reassignments", actions }),
    h("div.slot", null, rows.length > 0 && totals(rows)),
    h("div.card", null, whenPolled(source, list)),
  ];
}
