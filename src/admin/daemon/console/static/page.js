// The console's entry point: chooses the view for the URL, and draws it whenever its data changes.

import { drawWithResources, resource, startRefreshing } from "./lib/api.js";
import { Context, clusterLink, currentRoute } from "./lib/context.js";
import { h, patch } from "./lib/dom.js";
import { claimHistoryEntry, enterCluster, enterSession, isDiscarded } from "./lib/scope.js";
import { empty, failure, skeleton } from "./ui/parts.js";
import { openSearch } from "./ui/search.js";
import { closeMenus, setTheme, shell } from "./ui/shell.js";
import { fullVerdict, pageBanner } from "./ui/verdict.js";
import { alertsView } from "./views/alerts.js";
import { brokersView, brokerView } from "./views/brokers.js";
import { clientsView } from "./views/clients.js";
import { clustersView } from "./views/clusters.js";
import { connectorsView, connectorView } from "./views/connectors.js";
import { eventsView } from "./views/events.js";
import { groupsView, groupView } from "./views/groups.js";
import { overviewView } from "./views/overview.js";
import { partitionsView } from "./views/partitions.js";
import { problemView } from "./views/problem.js";
import { queryView } from "./views/query.js";
import { reassignmentsView } from "./views/reassignments.js";
import { schemasView, subjectView } from "./views/schemas.js";
import { securityView } from "./views/security.js";
import { deniedView, signInView } from "./views/sign-in.js";
import { topicsView, topicView } from "./views/topics.js";
import { transactionsView } from "./views/transactions.js";

/** @import { Resource } from "./lib/api.js" */
/** @import { Child, Cluster, Session, Status } from "./lib/types" */

/**
 * The views of each section: its list, and one item by name.
 * @type {Map<string, [((context: Context) => Child) | undefined, ((context: Context, name: string) => Child)?]>}
 */
const VIEWS = new Map([
  ["topics", [topicsView, topicView]],
  ["query", [queryView]],
  ["groups", [groupsView, groupView]],
  ["brokers", [brokersView, brokerView]],
  ["clients", [clientsView]],
  ["partitions", [partitionsView]],
  ["reassignments", [reassignmentsView]],
  ["transactions", [transactionsView]],
  ["schemas", [schemasView, subjectView]],
  ["connectors", [connectorsView, connectorView]],
  ["security", [securityView, securityView]],
  ["alerts", [alertsView]],
  ["events", [eventsView]],
  // The overview is the list of problems.
  ["problems", [undefined, problemView]],
]);

const app = /** @type {HTMLElement} */ (document.getElementById("app"));
/** @type {Context | undefined} */
let current;
/** Counts navigations. Each gets new elements, so that no input carries over to another view. */
let visit = 0;

/** @param {string} what */
const notFound = (what) => [
  h("h1.hidden", null, "Not found"),
  empty("Not found", [what, " ", h("a", { href: "#/" }, "Go to the start")], "search"),
];

/**
 * Expands a link that names no cluster, such as `#/groups/billing` or `#/topics/orders/3`.
 * @param {string} cluster
 * @param {ReturnType<typeof currentRoute>} route
 */
function expand(cluster, { parts, query }) {
  if (parts[0] === "topics" && /^\d+$/.test(parts[2] ?? ""))
    query.set("partition", parts.splice(2, 1, "records").join());
  history.replaceState(history.state, "", clusterLink(cluster, ...parts) + (query.size ? `?${query}` : ""));
}

/** @returns {Child} */
function page() {
  current = undefined;
  /** @type {Resource<Session>} */
  const { data: session, error } = resource("api/session", 10_000);
  if (error?.status === 403) return enterSession(undefined) && deniedView(error);
  if (!session) return h("main.alone", null, error ? failure(error) : skeleton());
  if (!enterSession(session)) return null;
  if (session.is_signed_in) claimHistoryEntry(session.user);

  // A daemon may accept anonymous callers and still let users sign in for more rights.
  const wantsSignIn = currentRoute().parts[0] === "sign-in" || currentRoute().query.has("sign_in_error");
  if (wantsSignIn && session.can_sign_out) history.replaceState(null, "", "#/");
  else if (wantsSignIn || !session.is_signed_in) return signInView(session, currentRoute().query.get("sign_in_error"));

  const isList = currentRoute().parts.length === 0;
  /** @type {Resource<{clusters: Cluster[]}>} */
  const brief = resource("api/clusters?brief", 10_000);
  // The verdicts take longer, and only a choice among several clusters shows them.
  const list = brief.data && brief.data.clusters.length > 1 ? resource("api/clusters", isList ? 2_000 : 10_000) : brief;
  /** @type {Cluster[]} */
  const clusters = (list.data ?? brief.data)?.clusters ?? [];
  if (isList && clusters.length > 1 && !enterCluster(undefined)) return null;
  if (!clusters[0] || (isList && !list.data))
    return shell(session, [], null, list.error ? failure(list.error) : skeleton());
  if (isList && clusters.length > 1) return shell(session, clusters, null, clustersView(clusters, list));
  if (currentRoute().parts[0] !== "c") expand(clusters[0].name, currentRoute());

  const {
    parts: [, name, ...parts],
    query,
  } = currentRoute();
  if (!enterCluster(name)) return null;
  const cluster = clusters.find((each) => each.name === name);
  if (!cluster) return shell(session, clusters, null, notFound(`This daemon has no cluster named ${name}.`));
  const context = new Context(session, cluster, parts, query);
  current = context;
  /** @type {Resource<Status>} */
  const status = context.get("status");
  const [section, item] = parts;
  const [listView, itemView] = VIEWS.get(section ?? "") ?? [];
  const view =
    section === undefined
      ? overviewView(context, status)
      : item === undefined
        ? listView?.(context)
        : itemView?.(context, item);
  const verdict = h("div.slot", null, (section === undefined ? fullVerdict : pageBanner)(context, status));
  const anonymous =
    session.user === "User:ANONYMOUS" &&
    h("p.muted", null, "This shows only what the ACLs let User:ANONYMOUS describe.");
  const partial =
    cluster.access?.cluster_role === null &&
    h("p.muted", null, "Your grants cover a part of this cluster. Lists, totals and lag include only that part.");
  const isStale = status.error || (status.data?.is_stale && status.data.polled_at);
  const content = h(
    "div.view",
    { "data-key": visit, class: isStale ? "stale" : "" },
    view ?? notFound("There is no such view."),
  );
  return shell(session, clusters, { context, status }, [verdict, content, anonymous, partial]);
}

function draw() {
  if (isDiscarded) return;

  const section = () => app.querySelector(".sidebar [aria-current]");
  const previous = section();
  drawWithResources(() => patch(app, page()));
  // On a phone, the sections are a strip that scrolls.
  if (section() !== previous) section()?.scrollIntoView({ block: "nearest", inline: "center" });
  const hasProblems = app.querySelector(".pill.fail, .pill.warn");
  const names = new Set([app.querySelector("h1")?.textContent, current?.cluster.name, "logbus"].filter(Boolean));
  document.title = (hasProblems ? "(!) " : "") + [...names].join(" · ");
}

addEventListener("redraw", draw);
addEventListener("hashchange", () => {
  const heading = app.querySelector("h1")?.textContent;
  visit++;
  closeMenus();
  draw();
  // A tab of the same page keeps the scroll position.
  if (app.querySelector("h1")?.textContent !== heading) scrollTo(0, 0);
  app.querySelector("h1")?.focus({ preventScroll: true });
});
addEventListener("click", (event) => closeMenus(event.target), { capture: true });
addEventListener("keydown", (event) => {
  if (event.key === "Escape") closeMenus();
  if (event.key === "k" && (event.metaKey || event.ctrlKey) && current) {
    event.preventDefault();
    openSearch(current);
  }
});
startRefreshing(draw);
setTheme();
