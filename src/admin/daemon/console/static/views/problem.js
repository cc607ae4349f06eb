// The diagnosis of one problem: its cause, its effects, its fix and its evidence.

import { h } from "../lib/dom.js";
import { capitalized, clock, words } from "../lib/format.js";
import { actionButton } from "../ui/dialog.js";
import { evidenceList } from "../ui/evidence.js";
import { card, empty, failure, muted, name, notice, pageHeader, skeleton, status } from "../ui/parts.js";
import { affectsPartitions, namesOf, problemLink, splitId, statusWithGroup, subjectOf } from "../ui/problems.js";
import { duringText, nextStep } from "../ui/verdict.js";
import { stuckPartition } from "./explanation.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Action, Child, Problem, Status } from "../lib/types" */

/** @typedef {{subject: Problem["subject"], at: number}} Sighting */

/**
 * The problems that this page has shown, by their link. Only those can be said to have ended.
 * @type {Map<string, Sighting>}
 */
const sightings = new Map();

/**
 * @param {Context} context
 * @param {string} id The ID of a finding.
 */
export function problemView(context, id) {
  const { kind, subject } = splitId(id);
  const source = statusWithGroup(context, context.get("status"), subject);
  const { data, error } = source;
  const problem = data?.problems.find((each) => each.id === id);
  if (problem) sightings.set(problemLink(context, problem), { subject: problem.subject, at: source.at ?? 0 });

  const isCurrent = !error && problem?.is_current;
  const state = problem && status(problem.level, problem.level === "fail" ? "Failure" : "Warning");
  const header = pageHeader({
    title: words(kind.replaceAll("-", "_")).replace(/\bisr\b/i, "ISR"),
    parent: ["Overview", context.link()],
    badge: problem && (isCurrent ? state : status("not_known", "Last known state")),
    note: h("code", null, id),
  });

  if (!data) return [header, error ? failure(error) : skeleton()];
  if (!problem) return [header, h("div.card", null, absence(context, source, id))];

  const evidence = evidenceList(problem.evidence);
  return [
    header,
    card("Cause", cause(context, problem), muted(duringText({ ...problem, is_current: true }))),
    card("Next step", fixSection(context, problem)),
    h("div.slot", null, evidence && card("Evidence", evidence)),
  ];
}

/**
 * Explains why a problem is not listed.
 * @param {Context} context
 * @param {Resource<Status>} source
 * @param {string} id
 */
function absence(context, source, id) {
  const { subject } = splitId(id);
  const others = (source.data?.problems ?? []).filter((problem) => subject && splitId(problem.id).subject === subject);
  const links = others.map((problem) =>
    notice(problem.level, ["Now: ", h("a", { href: problemLink(context, problem) }, capitalized(problem.cause))]),
  );

  const seen = sightings.get(problemLink(context, { id }));
  if (!seen) return [links, neverSeen(source)];

  // A group's problem often turns into another one, as when the consumers of a stalled group are stopped.
  const hasSuccessor = others.some((problem) => problem.group !== null && problem.group === subjectOf(seen).group);
  if (hasSuccessor) return [links, empty("This problem has changed", "The group is not healthy yet.")];
  return [links, ending(context, id, seen)];
}

/**
 * Returns the reasons why a status may lack a problem.
 * @param {Resource<Status>} source
 */
function gapsOf({ data, error }) {
  if (error) return [error.message];

  const outages = (data?.problems ?? []).filter((problem) => problem.is_outage).map((problem) => problem.cause);
  const gaps = [...outages, ...(data?.missing ?? [])];
  return gaps.length === 0 && data?.is_stale ? ["the data is stale"] : gaps;
}

/** @param {string[]} gaps */
function unknown(gaps) {
  const reason = gaps.join("; ") || "no check has ruled it out yet";
  return empty("Status unknown", `This problem is not reported now, but it may continue: ${reason}.`);
}

/** @param {Resource<Status>} source */
function neverSeen(source) {
  const gaps = gapsOf(source);
  if (gaps.length > 0) return unknown(gaps);

  const hidden = source.data?.is_partial ? ", it is hidden from you" : "";
  const text = `The check at ${clock(source.data?.polled_at)} did not find it. It ended before you opened this page${hidden}, or the link is wrong.`;
  return empty("No problem has this ID", text, "search");
}

/**
 * Says that a problem has ended, once its rule has cleared its subject.
 * @param {Context} context
 * @param {string} id
 * @param {Sighting} seen
 */
function ending(context, id, seen) {
  /** @type {Resource<Status>} */
  const source = context.get("status", { kind: splitId(id).kind, subject: JSON.stringify(seen.subject) });
  const { data, error, at = 0 } = source;
  if (error) return unknown(gapsOf(source));
  if (!data || at <= seen.at) return skeleton();
  if (!data.is_cleared) return unknown(gapsOf(source));

  const checked = `The check at ${clock(data.polled_at)} did not find it`;
  if (!data.is_partial) return empty("This problem has ended", `${checked}.`);
  const text = `${checked} in the part of the cluster that you may describe.`;
  return empty("This problem has ended, or is hidden from you", text, "lock");
}

/**
 * @param {Context} context
 * @param {Problem} problem
 */
function cause(context, problem) {
  const effects = problem.effects.map((effect) => h("li", null, effect));
  const links = concernedPages(context, problem);
  return h(
    "div.diagnosis",
    null,
    h("p.cause", null, capitalized(problem.cause)),
    blockingRecord(context, problem),
    effects.length > 0 && [h("h3", null, "Effects"), h("ul.effects", null, effects)],
    links.length > 0 && [h("h3", null, "Concerns"), h("div.name-list", null, links)],
  );
}

/**
 * Shows the record that a fix would skip.
 * @param {Context} context
 * @param {Problem} problem
 */
function blockingRecord(context, { fix }) {
  if (fix?.type !== "skip_record") return null;

  const { topic = "", partition = 0, offset = 0 } = fix;
  const text = `The blocking record is at offset ${offset} of ${topic}-${partition}`;
  return stuckPartition(context, { text, topic, partition, offset });
}

/**
 * Returns links to the resources that a problem is about.
 * @param {Context} context
 * @param {Problem} problem
 * @returns {Child[]}
 */
function concernedPages(context, problem) {
  const { broker, connector, client, transaction } = subjectOf(problem);
  const { topics, groups } = namesOf(problem);
  const links = [
    ...groups.map((group) => name(`Group ${group}`, context.link("groups", group))),
    broker !== undefined && name(`Broker ${broker}`, context.link("brokers", broker)),
    connector !== undefined && name(`Connector ${connector}`, context.link("connectors", connector)),
    ...topics.map((topic) => name(`Topic ${topic}`, context.link("topics", topic))),
    client !== undefined && context.seesAll && name("Clients", context.link("clients")),
    transaction !== undefined && context.seesAll && name("Transactions", context.link("transactions")),
    affectsPartitions(problem) && name("Partitions", context.link("partitions")),
  ];
  return links.filter(Boolean);
}

/**
 * Returns the restart of a failed connector. Its finding suggests only the command that shows the cause.
 * @param {Context} context
 * @param {Problem} problem
 * @returns {Action | undefined}
 */
function connectorRestart(context, problem) {
  const { connector } = subjectOf(problem);
  if (connector === undefined || splitId(problem.id).kind !== "connector-failed") return undefined;

  // With several Connect clusters, the subject is CLUSTER/NAME.
  const clusters = Object.keys(context.cluster.connect_options ?? {});
  const within = clusters.find((each) => each && connector.startsWith(`${each}/`));
  const own = within ? connector.slice(within.length + 1) : connector;
  return { type: "connector", name: own, connect_cluster: within, operation: "restart_failed" };
}

/**
 * Shows the command or the advice, and a button for each fix that the user may preview.
 * @param {Context} context
 * @param {Problem} problem
 */
function fixSection(context, problem) {
  const fixes = problem.next_pieces.filter((piece) => "fix" in piece);
  const buttons = fixes.map(({ fix, label }, index) => {
    // Two fixes of one kind differ in their topic.
    const isRepeated = fixes.filter((other) => other.label === label).length > 1;
    const text = isRepeated && fix.topic ? `${label} of ${fix.topic}…` : `${label}…`;
    return actionButton(context, text, { type: "fix", fix }, { kind: index === 0 ? "primary" : undefined });
  });

  const restart = connectorRestart(context, problem);
  if (restart) buttons.push(actionButton(context, "Restart failed…", restart, { kind: "primary" }));

  return h(
    "div.diagnosis",
    null,
    nextStep(problem.next_pieces),
    buttons.some(Boolean) && h("div.fix", null, buttons, muted("Nothing changes until you confirm the preview.")),
  );
}
