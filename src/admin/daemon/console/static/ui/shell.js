// The frame around every view: the top bar and the navigation.

import { clusterLink, redraw } from "../lib/context.js";
import { h } from "../lib/dom.js";
import { capitalized, count } from "../lib/format.js";
import { icon } from "./icons.js";
import { button, clusterName, segments, shortcut, status } from "./parts.js";
import { openSearch } from "./search.js";
import { signOut } from "./sign-out.js";
import { timeZonePicker } from "./time-input.js";
import { summary } from "./verdict.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Child, Cluster, Session, Status } from "../lib/types" */

/**
 * The sections of a cluster, each with its number of problems.
 * @type {[id: import("./icons.js").IconName, problems?: (status: Status) => number][]}
 */
const SECTIONS = [
  ["overview"],
  ["topics"],
  ["query"],
  ["groups", (status) => status.totals.groups_behind],
  ["brokers", (status) => status.brokers_down],
  ["clients"],
  ["partitions", ({ totals }) => Math.max(totals.under_replicated_partitions, totals.offline_partitions)],
  ["reassignments"],
  ["transactions"],
  ["schemas"],
  ["connectors", (status) => status.connectors_failed],
  ["security"],
  ["alerts"],
  ["events"],
];

/** The sections that need a grant for the whole cluster. */
const WHOLE_CLUSTER_SECTIONS = ["clients", "transactions", "security"];

const THEME_KEY = "logbus-theme";

/** Applies a theme and remembers it. Without an argument, applies the remembered one. */
export function setTheme(/** @type {string | undefined} */ theme = undefined) {
  try {
    if (theme) localStorage.setItem(THEME_KEY, theme);
    document.documentElement.dataset.theme = localStorage.getItem(THEME_KEY) ?? "system";
  } catch {
    // The browser blocks storage, so the choice lasts until the next reload.
    document.documentElement.dataset.theme = theme ?? "system";
  }
  redraw();
}

/** Closes the open menus, except the one that contains `target`. */
export function closeMenus(/** @type {EventTarget | null} */ target = null) {
  for (const menu of document.querySelectorAll("details.menu[open]")) {
    if (!(target instanceof Node && menu.contains(target))) menu.removeAttribute("open");
  }
}

/** @param {Session} session */
function userMenu({ user, role, can_read_records: canRead, can_sign_out: canSignOut, methods, version }) {
  /** @type {[string, string][]} */
  const themes = [
    ["system", "System"],
    ["light", "Light"],
    ["dark", "Dark"],
  ];
  return h(
    "details.menu.user-menu",
    null,
    h("summary", { "aria-label": "Account and settings" }, icon("user"), user && h("span.wide-only", null, user)),
    h(
      "div.menu-panel",
      null,
      h(
        "p",
        null,
        h("strong", null, user ?? "Not signed in"),
        h("br"),
        h("span.muted", null, `Role ${role}`, !canRead && ", cannot read records"),
      ),
      segments("Theme", themes, document.documentElement.dataset.theme ?? "system", setTheme),
      timeZonePicker(),
      h(
        "p.muted",
        null,
        `logbus ${version} · `,
        h("a", { href: "openapi.json" }, "REST API"),
        " · ",
        h("a", { href: "metrics" }, "Metrics"),
      ),
      canSignOut && button("Sign out", signOut),
      !user && methods.length > 0 && h("a.button", { href: "#/sign-in" }, "Sign in"),
    ),
  );
}

/**
 * @param {Cluster[]} clusters
 * @param {Context} context
 */
function clusterMenu(clusters, { cluster: current, parts: [section] }) {
  if (clusters.length < 2) return clusterName(current);
  const item = (cluster = current) => {
    const { name, status: data, error } = cluster;
    const { level, label } = !error
      ? summary({ data })
      : /** @type {const} */ ({ level: "not_known", label: "No access" });
    const href = section && section !== "problems" ? clusterLink(name, section) : clusterLink(name);
    return h(
      "a.menu-item",
      { href, "aria-current": name === current.name && "true" },
      clusterName(cluster),
      status(level, label),
    );
  };
  return h(
    "details.menu",
    null,
    h("summary", { "aria-label": `Cluster ${current.name}` }, clusterName(current), icon("chevron")),
    h("div.menu-panel.menu-list", null, clusters.map(item), h("a.menu-item", { href: "#/" }, "All clusters")),
  );
}

/**
 * @param {Context} context
 * @param {Status} [state]
 */
function navigation(context, state) {
  const [section = "overview"] = context.parts;
  const current = section === "problems" ? "overview" : section;
  const item = (/** @type {(typeof SECTIONS)[number]} */ [id, problems]) => {
    const [href, n] = [id === "overview" ? context.link() : context.link(id), (state && problems?.(state)) ?? 0];
    const badge = n > 0 && h("span.count", null, count(n), h("span.hidden", null, " with problems"));
    return h("a", { href, "aria-current": current === id && "page" }, icon(id), capitalized(id), badge);
  };
  const isOffered = (/** @type {string} */ id) =>
    id === "query"
      ? context.session.has_queries
      : context.seesAll ||
        !(WHOLE_CLUSTER_SECTIONS.includes(id) || (id === "connectors" && !context.cluster.has_connect));
  const sections = SECTIONS.filter(([id]) => isOffered(id));
  return h("nav.sidebar", { "aria-label": "Sections" }, sections.map(item));
}

/**
 * Renders the frame.
 * @param {Session} session
 * @param {Cluster[]} clusters
 * @param {{context: Context, status: Resource<Status>} | null} selected
 * @param {Child} content
 */
export function shell(session, clusters, selected, content) {
  const verdict = selected && summary(selected.status);
  const search = { type: "button", title: "Search", onclick: () => selected && openSearch(selected.context) };
  return h(
    "div.shell",
    { class: selected ? "" : "no-sidebar" },
    h(
      "header.topbar",
      { "data-color": selected?.context.cluster.color },
      h(
        "a.brand",
        { href: "#/", "aria-label": "logbus" },
        h("img", { src: "web/icon.svg", alt: "" }),
        h("span.wide-only", null, "logbus"),
      ),
      selected && clusterMenu(clusters, selected.context),
      verdict &&
        h(
          "a.pill",
          { class: verdict.level, href: selected.context.link(), "aria-live": "polite" },
          status(verdict.level, verdict.label),
        ),
      h("span.spacer"),
      selected &&
        h(
          "button.search-button",
          search,
          icon("search"),
          h("span.wide-only", null, "Search "),
          h("kbd.wide-only", null, shortcut("K")),
        ),
      userMenu(session),
    ),
    selected && navigation(selected.context, selected.status.data),
    h("main", null, content),
  );
}
