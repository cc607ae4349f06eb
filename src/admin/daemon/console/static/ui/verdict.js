// The verdict on a cluster, in full on the overview, and as a banner on the pages that a problem concerns.

import { h } from "../lib/dom.js";
import { capitalized, clock, plural, time } from "../lib/format.js";
import { icon } from "./icons.js";
import { command, muted, unbroken } from "./parts.js";
import { problemLink, problemsOfPage } from "./problems.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Level, Piece, Problem, Status } from "../lib/types" */

const MAX_PROBLEMS = 4;
const MAX_PAGE_PROBLEMS = 2;

/** @param {Problem[]} problems */
const total = (problems) => problems.reduce((sum, problem) => sum + problem.count, 0);

/**
 * Counts the problems of the full verdict. Incomplete data, such as an unreachable Connect cluster, is one of them.
 * @param {Status} status
 */
const count = ({ problems, missing }) => total(problems) + (missing.length > 0 ? 1 : 0);

/** @param {Pick<Problem, "cause" | "effects">} problem */
export const sentence = ({ cause, effects }) =>
  capitalized(cause) + (effects.length ? `${cause.includes(": ") ? ";" : ":"} ${effects.join(", ")}` : "");

/**
 * Returns the verdict in one line. It is "healthy" only while the daemon keeps confirming it.
 * @param {Resource<Status>} source
 * @returns {{level: Level, text: string, label: string}}
 */
export function summary({ data, error, at }) {
  if (error) {
    const text = capitalized(error.message) + (data ? `: showing the state at ${clock(at)}` : "");
    return { level: "not_known", text, label: "Status unknown" };
  }
  if (!data) return { level: "not_known", text: "Checking the cluster…", label: "Checking" };
  const [first] = data.problems;
  if (first) return { level: data.level, text: sentence(first), label: plural(count(data), "problem") };
  if (data.is_partial && data.missing.length === 0) {
    const text = "No problems in the part of the cluster that you may describe";
    return { level: data.level, text, label: "Partial view" };
  }
  if (data.level === "ok") return { level: "ok", text: "No problems found", label: "Healthy" };
  return { level: data.level, text: `Status unknown: ${data.missing.join("; ")}`, label: "Status unknown" };
}

/**
 * Renders the problems that concern the open page, and warns if its data may be wrong. The badge in the top bar leads to
 * all other problems.
 * @param {Context} context
 * @param {Resource<Status>} source
 */
export function pageBanner(context, source) {
  const row = (/** @type {Level} */ level, /** @type {string} */ text, /** @type {string} */ href) =>
    h("div.problem", { class: level }, icon(level), h("p", null, text), h("a", { href }, "Details"));
  const unknown = (/** @type {string} */ text) => row("not_known", text, context.link());

  const { data, error } = source;
  if (error) return h("div.verdict.banner.not_known", null, unknown(summary(source).text));
  if (!data) return null;

  const problems = problemsOfPage(context, source);
  const shown = problems.slice(0, MAX_PAGE_PROBLEMS);
  const rows = shown.map((problem) => row(problem.level, sentence(problem), problemLink(context, problem)));

  // A partial view lasts, and the first health checks take only a moment. The top bar shows both without moving the page.
  // An outage explains the missing data by itself.
  const isIncomplete = data.has_errors || data.is_stale;
  if (isIncomplete && !data.problems.some((problem) => problem.is_outage))
    rows.push(unknown(`Status unknown: ${data.missing.join("; ") || "the data is stale"}`));
  if (rows.length === 0) return null;

  const level = problems.some((problem) => problem.level === "fail") ? "fail" : (problems[0]?.level ?? "not_known");
  const more = problems.length - shown.length;
  const moreLink = more > 0 && h("a", { href: context.link() }, plural(more, "more problem"));
  return h("div.verdict.banner", { class: level }, rows, moreLink);
}

/**
 * Renders the next step of a problem: a command to copy, or a sentence of advice that may have commands.
 * @param {Piece[]} pieces
 */
export function nextStep(pieces) {
  const [first] = pieces;
  if (pieces.length === 1 && first && "command" in first) return command(first.command);

  const parts = pieces.map((piece, index) => {
    if ("command" in piece) return h("code", null, unbroken(piece.command));
    return index === 0 ? capitalized(piece.text) : piece.text;
  });
  return h("div.advice", null, parts);
}

/**
 * Says when a problem began, and whether current evidence still shows it.
 * @param {Problem} problem
 */
export function duringText({ since, since_or_earlier: orEarlier, is_current: isCurrent }) {
  const start = since !== null && `Since ${time(since)}${orEarlier ? " or earlier" : ""}`;
  return [start, !isCurrent && "Last known state"].filter(Boolean).join(". ");
}

/**
 * Renders every problem with its next step.
 * @param {Context} context
 * @param {Resource<Status>} source
 */
export function fullVerdict(context, source) {
  const [{ level, text }, status] = [summary(source), source.error ? undefined : source.data];
  const row = (/** @type {Problem} */ problem) => {
    const [, subject, details] = /^(.*?)(: .*)?$/s.exec(sentence(problem)) ?? [];
    const title = h("a", { href: problemLink(context, problem) }, subject);
    const line = h("p", null, h("strong", null, title), details, h("br"), muted(duringText(problem)));
    return h("div.problem", { class: problem.level }, icon(problem.level), line, nextStep(problem.next_pieces));
  };
  const plain = (/** @type {Level} */ kind, /** @type {import("../lib/types").Child} */ content) =>
    h("div.problem", { class: kind }, icon(kind), h("p", null, content));
  if (!status?.problems.length) {
    const ignored = status?.groups_ignored ? `${plural(status.groups_ignored, "group")} ignored. ` : "";
    const inactive = status?.groups_inactive ? `${plural(status.groups_inactive, "group")} inactive. ` : "";
    const note = `${inactive}${ignored}Checked at ${clock(status?.polled_at)}.`;
    return h("div.verdict", { class: level }, plain(level, [h("strong", null, text), level === "ok" && `. ${note}`]));
  }
  const rest = status.problems.slice(MAX_PROBLEMS);
  return h(
    "div.verdict",
    { class: level },
    status.problems.slice(0, MAX_PROBLEMS).map(row),
    status.missing.length > 0 && plain("not_known", `Incomplete data: ${status.missing.join("; ")}`),
    rest.length > 0 && h("details", null, h("summary", null, plural(total(rest), "more problem")), rest.map(row)),
  );
}
