// Relates problems to pages: which pages a problem concerns, and where its links lead.

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Problem, Status, TopicDetails } from "../lib/types" */

/** The sections that show the subject of a kind of problem, where the finding itself names only the cluster or a broker. */
const SECTION_OF_KIND = new Map([
  ["reassigning", "reassignments"],
  ["plan-stopped", "reassignments"],
  ["throttle-left", "reassignments"],
  ["hanging-transaction", "transactions"],
  ["long-transaction", "transactions"],
  ["quorum-degraded", "brokers"],
  ["leader-imbalance", "brokers"],
  ["groups-hidden", "groups"],
  ["coordinator-unavailable", "groups"],
]);

/**
 * Splits the ID of a finding, such as `broker-down:3`. The subject of a problem of the whole cluster is empty.
 * @param {string | null} id
 */
export function splitId(id) {
  const [kind = "", ...rest] = (id ?? "").split(":");
  return { kind, subject: rest.join(":") };
}

/**
 * Returns the resources that a problem is about.
 * @param {Pick<Problem, "subject">} problem
 */
export function subjectOf({ subject }) {
  const named = subject === null || subject === "cluster" ? {} : subject;
  return { ...named, topic: named.topic ?? named.partition?.[0] };
}

/**
 * Returns the topics and the groups that a problem names, such as those behind an open transaction.
 * @param {Problem} problem
 */
export function namesOf(problem) {
  const { topic, group } = subjectOf(problem);
  const distinct = (/** @type {(string | undefined)[]} */ names) =>
    [...new Set(names)].filter((name) => name !== undefined);

  const { evidence, fix } = problem;
  return {
    topics: distinct([topic, evidence?.topic, fix?.topic, ...(evidence?.topics ?? [])]),
    groups: distinct([group, ...(evidence?.groups ?? [])]),
  };
}

/**
 * Returns the link to a problem's diagnosis. A line that sums up many groups leads to their list.
 * @param {Context} context
 * @param {Pick<Problem, "id">} problem
 */
export function problemLink(context, { id }) {
  return id === null ? context.link("groups") : context.link("problems", id);
}

/**
 * Returns a status that lists the problems of a group, even if the ordinary one only counts them.
 * @param {Context} context
 * @param {Resource<Status>} source
 * @param {string} group
 * @returns {Resource<Status>}
 */
export function statusWithGroup(context, source, group) {
  const isSummedUp = source.data?.problems.some((problem) => problem.id === null);
  return isSummedUp && !source.error ? context.get("status", { group }) : source;
}

/**
 * Returns the problems that concern the open page, outages first.
 * @param {Context} context
 * @param {Resource<Status>} source
 */
export function problemsOfPage(context, source) {
  const [section, item] = context.parts;
  const isGroupPage = section === "groups" && item !== undefined;
  const status = (isGroupPage && statusWithGroup(context, source, item).data) || source.data;
  const problems = status?.problems ?? [];

  // A diagnosis does not repeat its own problem.
  const others = problems.filter((problem) => section !== "problems" || problem.id !== item);
  return [
    ...others.filter((problem) => problem.is_outage),
    ...others.filter((problem) => !problem.is_outage && concernsPage(context, problem)),
  ];
}

/**
 * @param {Context} context
 * @param {Problem} problem
 */
function concernsPage(context, problem) {
  const [section, item] = context.parts;
  const subject = subjectOf(problem);
  if (item === undefined && section === SECTION_OF_KIND.get(splitId(problem.id).kind)) return true;

  // The lists of groups, topics and connectors have no banner: they belong to many teams, and each row shows its state.
  switch (section) {
    case "groups":
      return item !== undefined && namesOf(problem).groups.includes(item);
    case "topics":
      return (
        item !== undefined &&
        (subject.topic === item || problem.evidence?.topics?.includes(item) || affectsTopic(context, problem, item))
      );
    case "connectors": {
      const within = context.query.get("connect");
      return item !== undefined && subject.connector === (within ? `${within}/${item}` : item);
    }
    case "brokers":
      return subject.broker !== undefined && (item === undefined || String(subject.broker) === item);
    case "partitions":
      return subject.partition !== undefined || affectsPartitions(problem);
    case "clients":
      return subject.client !== undefined;
    default:
      return false;
  }
}

/** @param {Problem} problem */
export function affectsPartitions({ evidence }) {
  return Object.values(evidence?.impact ?? {}).some((count) => count > 0);
}

/**
 * Returns whether a problem of a broker or of the cluster is behind an unhealthy partition of a topic.
 * @param {Context} context
 * @param {Problem} problem
 * @param {string} topic
 */
function affectsTopic(context, problem, topic) {
  if (!affectsPartitions(problem)) return false;

  /** @type {Resource<TopicDetails>} The topic's page requests the same data. */
  const { data } = context.get(`topics/${encodeURIComponent(topic)}`);
  const unhealthy = data?.partitions.filter(({ level }) => level === "warn" || level === "fail") ?? [];
  const { broker } = subjectOf(problem);
  return unhealthy.some(({ replicas }) => broker === undefined || replicas.includes(broker));
}
