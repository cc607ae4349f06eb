// The output of `logbus explain group`, on a group's page.

import { resource } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { bytes, capitalized, clock, timeCell } from "../lib/format.js";
import { actionButton } from "../ui/dialog.js";
import { button, card, command, muted, notice, when } from "../ui/parts.js";
import { plainTable } from "../ui/table.js";
import { nextStep } from "../ui/verdict.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Child, Content, Explanation, Group, RecordPage } from "../lib/types" */

/** An explanation reads an hour of the offsets topic, so it is refreshed rarely. */
const REFRESH_MS = 60_000;
const PREVIEW_LENGTH = 200;

/** @param {Content | null} content */
function excerpt(content) {
  if (!content) return muted("null");
  if (content.type === "BINARY") return muted(`${bytes(content.size)} of binary data`);
  return h("code", null, content.data.slice(0, PREVIEW_LENGTH), content.data.length > PREVIEW_LENGTH && "…");
}

/**
 * Shows a stuck partition, with its first unprocessed record if the user may read records.
 * @param {Context} context
 * @param {Explanation["stuck_partitions"][number]} stuck
 */
export function stuckPartition(context, { text, topic, partition, offset }) {
  if (!context.access.can_read_records) return h("p", null, `${text}.`);
  /** @type {Resource<RecordPage>} */
  const { data, error } = context.get(
    `topics/${encodeURIComponent(topic)}/records`,
    { partition, from: offset, limit: 1 },
    REFRESH_MS,
  );
  const record = data?.records.find((each) => each.offset === offset);
  const href = `${context.link("topics", topic, "records")}?partition=${partition}&from=${offset}`;
  const line = (/** @type {string} */ label, /** @type {Child} */ content) => [
    h("dt", null, label),
    h("dd", null, content),
  ];
  return h(
    "div.stuck",
    null,
    h("p", null, `${text}. `, h("a", { href }, "Open the record")),
    record &&
      h(
        "dl",
        null,
        line("Key", excerpt(record.key)),
        line("Value", excerpt(record.value)),
        record.value?.error && line("Cannot be decoded", record.value.error),
      ),
    !record && error && h("p.muted", null, `Cannot show the record: ${error.message}`),
  );
}

/**
 * Lets a user skip the record after they have compared it with the consumer's log.
 * @param {Context} context
 * @param {string} group
 * @param {Explanation["stuck_partitions"][number]} stuck
 */
function skipButton(context, group, { topic, partition, offset }) {
  const fix = { type: "skip_record", group, topic, partition, offset };
  return h("p", null, actionButton(context, "Skip this record…", { type: "fix", fix }));
}

/** @param {string[][]} rows */
function rebalances(rows) {
  const columns = ["Time", "Generation", "Joined", "Left"].map((title, index) => ({
    title,
    cell: (/** @type {string[]} */ row) => h("span.name", null, index === 0 ? timeCell(row[0] ?? "") : row[index]),
  }));
  return h(
    "details.more",
    null,
    h("summary", null, "Recent rebalances"),
    plainTable("Rebalances", columns, [...rows].reverse()),
  );
}

/**
 * Explains a group that has a problem, and any other group on request.
 * @param {Context} context
 * @param {Group} group
 */
export function explanationCard(context, { id, level, verdict }) {
  if (level !== "warn" && level !== "fail" && !context.query.has("explain")) {
    const explain = button("Explain", () => context.setQuery({ explain: "1" }), "small");
    const offer = muted("Find out why the group rebalances or does not advance.");
    return card("Explanation", h("div.explanation", null, offer), explain);
  }

  // The fragment is not sent. It makes a new verdict load a new explanation, so that the two agree.
  /** @type {Resource<Explanation>} */
  const source = resource(`${context.url("group/explanation", { id })}#${verdict}`, REFRESH_MS);

  const labelled = (/** @type {string} */ label, /** @type {Child} */ content) =>
    h("div.field", null, h("span.field-label", null, label), content);
  const body = (/** @type {Explanation} */ explanation) => [
    h(
      "div.slot",
      null,
      explanation.missing.map((reason) => notice("warn", capitalized(reason))),
    ),
    h(
      "div.explanation",
      null,
      explanation.observations.map(({ text }) => h("p", null, text)),
      explanation.stuck_partitions.map((stuck) => stuckPartition(context, stuck)),
      explanation.stuck_note && h("p.muted", null, explanation.stuck_note),
      explanation.stuck_partitions.map((stuck) => skipButton(context, id, stuck)),
      h(
        "div.commands",
        null,
        explanation.next_pieces && labelled("Next", nextStep(explanation.next_pieces)),
        labelled("Equivalent command", command(explanation.command)),
      ),
    ),
    explanation.rebalances.length > 0 && rebalances(explanation.rebalances),
  ];
  return card("Explanation", when(source, body), source.at !== undefined && muted(`as of ${clock(source.at)}`));
}
