// The overview of all clusters.

import { clusterLink } from "../lib/context.js";
import { h } from "../lib/dom.js";
import { count, NONE, plural, rate } from "../lib/format.js";
import { sparkline } from "../ui/chart.js";
import { clusterName, muted, notice, pageHeader, status } from "../ui/parts.js";
import { sentence, summary } from "../ui/verdict.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Cluster } from "../lib/types" */

const MAX_PROBLEMS = 3;

/**
 * @param {Cluster} cluster
 * @param {Resource<unknown>} list
 */
function clusterCard(cluster, list) {
  const { name, status: data, error, history } = cluster;
  const { level, text, label } = data
    ? summary({ ...list, data })
    : { ...summary({}), text: error, label: "No access" };
  const known = data?.polled_at ? data : undefined;
  const figures = [
    [
      "Brokers",
      known && (known.is_stale ? known.brokers : `${known.brokers - known.brokers_down} of ${known.brokers}`),
    ],
    ["Topics", count(known?.topics)],
    ["Groups", count(known?.groups)],
    ["Records/s", rate(known?.totals.records_in_per_second)],
  ];
  const problems = list.error ? [] : (data?.problems.slice(0, MAX_PROBLEMS) ?? []);
  const lines = problems.length ? problems.map((problem) => status(problem.level, sentence(problem))) : [muted(text)];
  const values = history?.records_in?.values ?? [];
  return h(
    "a.card.cluster-card",
    { href: clusterLink(name), class: level },
    h(
      "div.card-header",
      null,
      h("h2", null, clusterName(cluster)),
      h("span.pill", { class: level }, status(level, label)),
    ),
    h(
      "ul",
      null,
      lines.map((line) => h("li", null, line)),
    ),
    h(
      "dl",
      null,
      figures.map(([term, value]) => h("div", null, h("dt", null, term), h("dd", null, value ?? NONE))),
    ),
    sparkline(
      values.slice(
        values.findIndex((value) => value !== null),
        -1,
      ),
    ),
  );
}

/**
 * @param {Cluster[]} clusters
 * @param {Resource<unknown>} list
 */
export function clustersView(clusters, list) {
  const unhealthy = clusters.filter((cluster) => list.error || cluster.status?.level !== "ok").length;
  const note = unhealthy
    ? `${unhealthy} of ${plural(clusters.length, "cluster")} not confirmed healthy`
    : "No problems found";
  return h(
    "div.view",
    null,
    pageHeader({ title: "Clusters", note }),
    h("div.slot", null, list.error && notice("warn", summary({ ...list, data: clusters[0]?.status }).text)),
    h(
      "div.cluster-cards",
      null,
      clusters.map((cluster) => clusterCard(cluster, list)),
    ),
  );
}
