// The overview of one cluster.

import { h } from "../lib/dom.js";
import { byteRate, bytes, capitalized, clock, compact, count, duration, exact, NONE, rate } from "../lib/format.js";
import { charts } from "../ui/chart.js";
import { card, empty, muted, name, notice, skeleton, stats, status, when } from "../ui/parts.js";
import { numbers, plainTable } from "../ui/table.js";
import { brokerState, diskMeter } from "./brokers.js";
import { eventList } from "./events.js";
import { lagText, verdictOf } from "./groups.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Broker, Check, Group, Level, Overview, Status, Topic } from "../lib/types" */
/** @import { Column } from "../ui/table.js" */

const MAX_BROKERS = 5;
const MIN_CHECKS = 5;

/**
 * @param {Context} context
 * @param {Status} [state]
 */
function figures(context, state) {
  const known = state?.polled_at ? state : undefined;
  const totals = known?.totals;
  /** Describes a count of problems. Without fresh data, a count of zero proves nothing. */
  const problems = (n = 0, what = "", otherwise = "", /** @type {Level} */ level = "fail") =>
    n ? { note: `${count(n)} ${what}`, level } : { note: known && !known.is_stale ? otherwise : "unknown" };
  const replication = totals?.offline_partitions
    ? problems(totals.offline_partitions, "offline")
    : problems(totals?.under_replicated_partitions, "under-replicated", "all in sync", "warn");
  const unknownGroups = known?.groups_not_known ? `${count(known.groups_not_known)} not known yet` : "none behind";
  return stats([
    {
      label: "Brokers",
      value: count(known?.brokers),
      href: context.link("brokers"),
      ...problems(known?.brokers_down, "down", "all up"),
    },
    {
      label: "Topics",
      value: count(known?.topics),
      href: context.link("topics"),
      note: `${byteRate(totals?.bytes_in_per_second)} in`,
    },
    { label: "Partitions", value: count(totals?.partitions), href: context.link("partitions"), ...replication },
    {
      label: "Groups",
      value: count(known?.groups),
      href: context.link("groups"),
      ...problems(totals?.groups_behind, "behind", unknownGroups),
    },
    { label: "Produced", value: rate(totals?.records_in_per_second), note: "records/s" },
    { label: "Consumed", value: rate(totals?.records_out_per_second), note: "records/s" },
  ]);
}

/**
 * Lists the brokers that are down or have the fullest disks.
 * @param {Context} context
 * @param {Broker[]} brokers
 */
function disks(context, brokers) {
  const urgency = (/** @type {Broker} */ broker) => (broker.state === "serves" ? (broker.disk_used ?? 0) : 2);
  const shown = brokers.toSorted((a, b) => urgency(b) - urgency(a)).slice(0, MAX_BROKERS);
  const row = (/** @type {Broker} */ broker) =>
    h(
      "li",
      null,
      name(`Broker ${broker.broker_id}`, context.link("brokers", broker.broker_id)),
      broker.state === "serves" ? diskMeter(broker.disk_used) : brokerState(broker),
      muted(broker.log_bytes === null ? "" : `${bytes(broker.log_bytes)} of logs`),
    );
  return shown.length
    ? h("ul.disks", null, shown.sort((a, b) => a.broker_id - b.broker_id).map(row))
    : empty("No broker has responded");
}

/** @param {Overview["health"]} health */
function checks(health) {
  if (!health) return skeleton();
  const value = (/** @type {Check} */ check) => {
    const suffix = { count: "", ms: " ms", percent: "%", "per-minute": "/min" }[check.unit];
    return check.value === null ? NONE : (check.unit === "count" ? count : compact)(check.value) + suffix;
  };
  const row = (/** @type {Check} */ check) =>
    h(
      "li",
      null,
      status(check.level === "unknown" ? "not_known" : check.level, capitalized(check.check)),
      h("b", null, value(check)),
      check.detail && muted(check.detail),
    );
  // The checks are sorted worst first. Every one that fails or warns is visible.
  const visible = Math.max(
    MIN_CHECKS,
    health.checks.findLastIndex((check) => ["fail", "warn"].includes(check.level)) + 1,
  );
  const rest = health.checks.slice(visible);
  const passed = rest.filter((check) => check.level === "ok").length;
  const label = `${passed} more passed${rest.length > passed ? `, ${rest.length - passed} unknown` : ""}`;
  return [
    h("div.slot", null, health.error && notice("fail", `The checks cannot run: ${health.error}`)),
    h("ul.checks", null, health.checks.slice(0, visible).map(row)),
    rest.length > 0 && h("details.more", null, h("summary", null, label), h("ul.checks", null, rest.map(row))),
  ];
}

/**
 * @param {Context} context
 * @param {Resource<Status>} state
 */
export function overviewView(context, state) {
  /** @type {Resource<Overview>} */
  const overview = context.get("overview");
  /** @type {Column<Group>[]} */
  const groupColumns = [
    { title: "Group", cell: (group) => name(group.id, context.link("groups", group.id)) },
    { title: "Lag", cell: lagText, kind: "number" },
    numbers("Lag time", (group) => group.lag_ms, duration, true),
    { title: "Verdict", cell: (group) => verdictOf(group, true) },
  ];
  /** @type {Column<Topic>[]} */
  const topicColumns = [
    { title: "Topic", cell: (topic) => name(topic.name, context.link("topics", topic.name)) },
    numbers("Partitions", (topic) => topic.partitions, exact, true),
    numbers("Size", (topic) => topic.bytes, bytes),
    numbers("Records/s", (topic) => topic.records_in, rate),
  ];
  const all = (/** @type {string} */ section) => h("a", { href: context.link(section) }, `All ${section}`);
  const nothing = (/** @type {string} */ what) =>
    empty(state.data?.is_stale === false ? `No ${what}` : `The ${what} are not known`);
  const options = { isCompact: true };
  const groups = when(overview, (data) =>
    data.groups.length ? plainTable("groups", groupColumns, data.groups, options) : nothing("groups"),
  );
  const topics = when(overview, (data) =>
    data.topics.length ? plainTable("topics", topicColumns, data.topics, options) : nothing("topics"),
  );
  const checkedAt = overview.data?.health?.at;
  return [
    h("h1.hidden", { tabindex: -1 }, "Overview"),
    figures(context, state.data),
    charts(
      context,
      {},
      [
        {
          title: "Records per second",
          lines: [
            ["records_in", "Produced"],
            ["records_out", "Consumed"],
          ],
          format: compact,
        },
        { title: "Consumer lag", lines: [["lag", "All groups"]], format: compact },
      ],
      card(
        "Disk usage",
        when(overview, (data) => disks(context, data.brokers)),
        all("brokers"),
      ),
    ),
    h(
      "div.columns",
      null,
      card("Groups furthest behind", groups, all("groups")),
      card("Busiest topics", topics, all("topics")),
      card(
        "Health checks",
        when(overview, (data) => checks(data.health)),
        checkedAt && muted(`at ${clock(checkedAt)}`),
      ),
      card(
        "Recent events",
        when(overview, (data) => eventList(data.events)),
        all("events"),
      ),
    ),
  ];
}
