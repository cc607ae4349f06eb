// Reassignments in progress.

import { h } from "../lib/dom.js";
import { byteRate, bytes, capitalized, duration, exact, percent, plural, time } from "../lib/format.js";
import { actionButton } from "../ui/dialog.js";
import { reassign } from "../ui/forms.js";
import { empty, meter, name, notice, pageHeader, stats } from "../ui/parts.js";
import { whenPolled } from "../ui/polled.js";
import { numbers, table } from "../ui/table.js";
import { nextStep } from "../ui/verdict.js";
import { replicaChips } from "./partitions.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Piece, PlanProgress, Reassignment, Reassignments } from "../lib/types" */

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

/**
 * Shows a whole plan, of which the table has only the moves that are running.
 * @param {PlanProgress} plan
 */
function planProgress(plan) {
  const moves = plan.finished + plan.moving + plan.not_started;
  const throttle =
    plan.current_throttle === null ? "no throttle" : `at most ${byteRate(plan.current_throttle)} per broker`;
  return stats([
    {
      label: "Moves finished",
      value: `${exact(plan.finished)} of ${exact(moves)}`,
      note: `${exact(plan.moving)} moving, ${exact(plan.not_started)} not started`,
    },
    {
      label: "Copied",
      value: percent(plan.total_bytes ? plan.done_bytes / plan.total_bytes : null),
      note: `${bytes(plan.done_bytes)} of ${bytes(plan.total_bytes)}`,
    },
    { label: "Rate", value: byteRate(plan.bytes_per_second), note: throttle },
    {
      label: "Time left",
      value: duration(plan.time_left_ms),
      note: "for the whole plan",
    },
  ]);
}

/**
 * @param {Context} context
 * @param {PlanProgress} plan
 * @param {Piece[]} resume
 */
function planOwner(context, plan, resume) {
  if (plan.is_stopped) {
    const text = `The plan to ${plan.title}, which ${plan.started_by} started, has stopped. To resume it:`;
    const preview = actionButton(context, "Resume the plan…", { type: "fix", fix: { type: "resume_plan" } });
    return notice("warn", [text, nextStep(resume), preview]);
  }
  const who = plan.runner ? `is run by ${plan.runner}` : `was started by ${plan.started_by}`;
  return h("p", null, `The plan to ${plan.title} ${who}.`);
}

/** @param {NonNullable<Reassignments["last_end"]>} end */
function planEnd({ at, text, is_complete: isComplete }) {
  return notice(isComplete ? "ok" : "warn", `${capitalized(text)}. That was at ${time(at)}.`);
}

/**
 * Names the brokers that are down, and that moves copy to.
 * @param {Reassignment[]} rows
 */
function deadTargets(rows) {
  const brokers = new Set(rows.flatMap((row) => row.waits_for));
  return [...brokers].map((broker) => {
    const moves = plural(rows.filter((row) => row.waits_for.includes(broker)).length, "move");
    return notice("warn", `Broker ${broker} is down, so ${moves} to it cannot finish. Start it, or cancel them.`);
  });
}

/** @param {Context} context */
export function reassignmentsView(context) {
  /** @type {Resource<Reassignments>} */
  const source = context.get("reassignments");
  const { rows = [], plans = [], missing_plan: missingPlan = null, last_end: lastEnd, resume = [] } = source.data ?? {};
  const hasPlan = plans.length > 0 || missingPlan !== null;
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
        hasPlan ? "No partition is moving now" : "No reassignment is in progress",
        "Reassigning partitions or draining a broker starts one.",
        "reassignments",
      ),
    });
  const actions = [
    actionButton(context, "Reassign partitions…", reassign()),
    actionButton(context, "Remove throttles…", { type: "clear_throttles" }),
    (rows.length > 0 || hasPlan) &&
      actionButton(context, "Cancel all…", { type: "cancel_reassignments" }, { kind: "danger" }),
  ];
  return [
    pageHeader({ title: "Reassignments", actions }),
    h("div.slot", null, missingPlan && notice("warn", missingPlan)),
    h(
      "div.slot",
      null,
      plans.map((plan) => planOwner(context, plan, resume)),
    ),
    h("div.slot", null, deadTargets(rows)),
    h("div.slot", null, lastEnd && plans.every((plan) => plan.is_stopped) && planEnd(lastEnd)),
    h("div.slot", null, plans.length > 0 ? plans.map(planProgress) : rows.length > 0 && totals(rows)),
    h("div.card", null, whenPolled(source, list)),
  ];
}
