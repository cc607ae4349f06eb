// The web UI: renders the snapshot of `logbus top`, polled from /v3/clusters/{id}/picture twice a second. The URL identifies the
// view, so links can be shared. All data from the cluster is inserted as text, never as markup.

const POLL_INTERVAL_MS = 500;
const TABS = { "": "Overview", groups: "Groups", topics: "Topics", partitions: "Partitions", brokers: "Brokers", events: "Events" };
const EMPTY = "-";

let cluster = "";
let picture = null;
let unreachableSince = null;

// Formatting, consistent with the command-line tools.

function make(tag, attributes = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== null && value !== undefined && value !== false) node.setAttribute(name, value === true ? "" : value);
  }
  node.append(...children.flat().filter((child) => child !== null && child !== undefined));
  return node;
}

const known = (value, words) => (value === null || value === undefined ? EMPTY : words(value));

function scaled(value, units, step) {
  let unit = 0;
  while (value >= step - 0.5 && unit + 1 < units.length) {
    value /= step;
    unit += 1;
  }
  return value.toFixed(unit > 0 && value < 99.95 ? 1 : 0) + units[unit];
}

const count = (n) => (n < 100_000 ? Math.round(n).toLocaleString("en-US") : scaled(n, ["", " k", " M", " G", " T"], 1000));
const rate = (n) => (n > 0.05 && n < 9.95 ? n.toFixed(1) : scaled(n, ["", " k", " M", " G"], 1000));
const bytes = (n) => scaled(n, [" B", " KiB", " MiB", " GiB", " TiB", " PiB"], 1024);
const percent = (share) => `${Math.round(share * 100)} %`;
const clock = (time) => `${time.slice(11, 19)}Z`;
const plural = (n, one, many) => `${count(n)} ${n === 1 ? one : many}`;

function duration(ms) {
  const s = Math.floor(ms / 1000);
  const two = (n) => String(n).padStart(2, "0");
  if (s === 0 && ms > 0) return "<1s";
  if (s < 60) return `${s}s`;
  if (s < 3600) return `${Math.floor(s / 60)}m${two(s % 60)}s`;
  if (s < 172_800) return `${Math.floor(s / 3600)}h${two(Math.floor((s % 3600) / 60))}m`;
  return `${Math.floor(s / 86_400)}d${Math.floor((s % 86_400) / 3600)}h`;
}

function line(values) {
  if (values.length < 2) return EMPTY;
  const [width, height, max] = [120, 20, Math.max(...values, 1)];
  const points = values.map((v, i) => `${((i * width) / (values.length - 1)).toFixed(1)},${(height - 1 - (v * (height - 2)) / max).toFixed(1)}`);
  const svg = document.createElementNS("http://www.w3.org/2000/svg", "svg");
  svg.setAttribute("width", width);
  svg.setAttribute("height", height);
  svg.setAttribute("role", "img");
  svg.setAttribute("aria-label", `lag from ${count(values[0])} to ${count(values.at(-1))}`);
  const drawn = document.createElementNS("http://www.w3.org/2000/svg", "polyline");
  drawn.setAttribute("points", points.join(" "));
  svg.append(drawn);
  return svg;
}

// A column is [title, function from a row to its cell, CSS class].
function table(columns, rows, emptyText) {
  if (rows.length === 0) return make("p", { class: "dim" }, emptyText);
  const head = columns.map(([title, , kind]) => make("th", { class: kind, scope: "col" }, title));
  const row = (item) => make("tr", {}, columns.map(([, cell, kind]) => make("td", { class: kind }, cell(item))));
  return make("div", { class: "scroll" }, make("table", {}, make("thead", {}, make("tr", {}, head)), make("tbody", {}, rows.map(row))));
}

const link = (path, text) => make("a", { href: `#/${path.map(encodeURIComponent).join("/")}` }, text);
const marked = (level, text) => make("span", { class: level }, text);

// Views.

function findings() {
  const found = picture.findings.map((f) =>
    make("li", { class: f.level },
      make("strong", {}, f.cause),
      f.effects.length > 0 ? make("span", {}, `: ${f.effects.join(", ")}`) : null,
      make("div", { class: "dim" }, "Details: ", make("code", {}, f.next))));
  const missing = picture.missing.filter((text) => !picture.findings.some((f) => text.startsWith(f.cause)));
  found.push(...missing.map((text) => make("li", { class: "not_known" }, make("span", {}, text))));
  return found.length > 0 ? make("ul", { class: "findings" }, found) : null;
}

const groups = (rows) => table([
  ["Group", (g) => link(["groups", g.consumer_group_id], g.consumer_group_id)],
  ["Members", (g) => count(g.members), "number"],
  ["Lag", (g) => known(g.lag, (lag) => (g.is_partial ? "≥ " : "") + count(lag)), "number"],
  ["Lag time", (g) => known(g.lag_ms, duration), "number"],
  ["In/s", (g) => known(g.records_in_per_second, rate), "number"],
  ["Out/s", (g) => known(g.records_out_per_second, rate), "number"],
  ["Drains in", (g) => known(g.drains_in_ms, duration), "number"],
  ["Lag trend", (g) => line(g.lags)],
  ["Verdict", (g) => marked(g.level, g.verdict)],
], rows, "No consumer groups.");

const events = (rows) => table([
  ["Time", (e) => clock(e.at), "text"],
  ["Event", (e) => marked(e.is_bad ? "fail" : "", e.text)],
], rows, "No events since the admin daemon started polling.");

const topics = (rows) => table([
  ["Topic", (t) => link(["topics", t.topic_name], t.topic_name)],
  ["Partitions", (t) => count(t.partitions), "number"],
  ["Replicas", (t) => count(t.replication_factor), "number"],
  ["Size", (t) => known(t.bytes, bytes), "number"],
  ["Records", (t) => known(t.records, count), "number"],
  ["In/s", (t) => known(t.records_in_per_second, rate), "number"],
  ["State", (t) => marked(t.level, t.state)],
], rows, "No topics.");

const partitions = (rows) => table([
  ["Partition", (p) => link(["topics", p.topic_name, String(p.partition_id)], `${p.topic_name}-${p.partition_id}`)],
  ["Leader", (p) => known(p.leader, String), "number"],
  ["Replicas", (p) => p.replicas.join(", ")],
  ["Out of sync", (p) => p.out_of_sync.join(", ") || EMPTY],
  ["Adding", (p) => p.being_made.join(", ") || EMPTY],
  ["State", (p) => marked(p.level, p.state)],
], rows, "No partitions are offline, under-replicated or being reassigned.");

const brokers = (rows) => table([
  ["Broker", (b) => `${b.broker_id}${b.is_controller ? " (controller)" : ""}`],
  ["Address", (b) => b.endpoint, "text"],
  ["Rack", (b) => b.rack ?? EMPTY],
  ["Leaders", (b) => count(b.leaders), "number"],
  ["Replicas", (b) => count(b.replicas), "number"],
  ["Out of sync", (b) => count(b.replicas_out_of_sync), "number"],
  ["Log size", (b) => known(b.log_bytes, bytes), "number"],
  ["Disk", (b) => known(b.disk_used, percent), "number"],
  ["State", (b) => marked(b.level, b.since ? `${b.state} since ${clock(b.since)}` : b.state)],
], rows, "No brokers.");

const by = (key) => (a, b) => (key(b) ?? -1) - (key(a) ?? -1);
const lagging = () => [...picture.groups].sort(by((g) => g.lag_ms ?? g.lag));

const VIEWS = {
  "": () => [
    findings(),
    make("h2", {}, "Groups with the highest lag"), groups(lagging().slice(0, 10)),
    make("h2", {}, "Recent events"), events(picture.events.slice(0, 10)),
  ],
  groups: () => [groups(lagging())],
  topics: () => [topics(picture.topics)],
  partitions: () => [partitions(picture.partitions)],
  brokers: () => [brokers(picture.brokers)],
  events: () => [events(picture.events)],
};

// Credentials, stored as an Authorization header in session storage until the tab is closed.

const LOGIN = "login";

class NotLoggedIn extends Error {}

const basic = (user, password) => `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;

function showLoginForm(message) {
  const field = (label, attributes) => make("label", {}, label, make("input", attributes));
  const form = make("form", { class: "login" },
    field("User", { name: "user", autocomplete: "username", autofocus: true }),
    field("Password", { name: "password", type: "password", autocomplete: "current-password" }),
    field("or a token", { name: "token", type: "password", autocomplete: "off" }),
    make("button", {}, "Log in"));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const given = new FormData(form);
    const token = given.get("token").trim();
    sessionStorage.setItem(LOGIN, token ? `Bearer ${token}` : basic(given.get("user"), given.get("password")));
    location.reload();
  });
  const refused = sessionStorage.getItem(LOGIN) ? [make("p", { class: "fail" }, message)] : [];
  sessionStorage.removeItem(LOGIN);
  logout.hidden = true;
  document.getElementById("verdict").className = "";
  document.getElementById("verdict").replaceChildren("Log in to see the cluster");
  for (const id of ["facts", "tabs"]) document.getElementById(id).replaceChildren();
  document.getElementById("view").replaceChildren(...refused, form);
}

const logout = document.getElementById("leave");
logout.hidden = !sessionStorage.getItem(LOGIN);
logout.addEventListener("click", () => {
  sessionStorage.removeItem(LOGIN);
  location.reload();
});

// Data that is fetched on demand: a group's partitions and a partition's records.

async function request(path) {
  // X-Requested-With tells the daemon not to trigger the browser's password prompt, because this page has its own form.
  const headers = { accept: "application/json", "x-requested-with": "page" };
  const login = sessionStorage.getItem(LOGIN);
  if (login) headers.authorization = login;
  const response = await fetch(path, { headers });
  document.getElementById("anonymous").hidden = !response.headers.has("logbus-principal");
  const body = await response.json().catch(() => ({}));
  const message = body.message ?? `${response.status} ${response.statusText}`;
  if (response.status === 401) throw new NotLoggedIn(message);
  if (!response.ok) throw new Error(message);
  return body;
}

const clusterRequest = (path) => request(`/v3/clusters/${encodeURIComponent(cluster)}${path}`);

async function group(id) {
  const lags = await clusterRequest(`/consumer-groups/${encodeURIComponent(id)}/lags`);
  const row = picture.groups.filter((g) => g.consumer_group_id === id);
  return [groups(row), make("h2", {}, "Partitions"), table([
    ["Partition", (p) => link(["topics", p.topic_name, String(p.partition_id)], `${p.topic_name}-${p.partition_id}`)],
    ["Committed", (p) => (p.current_offset < 0 ? EMPTY : count(p.current_offset)), "number"],
    ["End", (p) => count(p.log_end_offset), "number"],
    ["Lag", (p) => count(p.lag), "number"],
    ["Client", (p) => p.client_id || EMPTY],
  ], lags.data, "The group has no committed offsets and no lag.")];
}

async function topic(name, partition, query) {
  const row = picture.topics.find((t) => t.topic_name === name);
  const at = Number(partition ?? 0);
  const from = query.get("from") || "-20";
  const choose = make("form", {},
    make("label", {}, "Partition", make("select", { name: "partition" },
      Array.from({ length: row?.partitions ?? 1 }, (_, i) => make("option", { value: i, selected: i === at }, String(i))))),
    make("label", {}, "From", make("input", { name: "from", value: from, size: 26, title: "earliest, an offset, -20 for the last 20, or a time such as 2026-11-22T02:14:07Z" })),
    make("button", {}, "Show"));
  choose.addEventListener("submit", (event) => {
    event.preventDefault();
    const chosen = new FormData(choose);
    const place = ["topics", name, chosen.get("partition")].map(encodeURIComponent).join("/");
    location.hash = `#/${place}?from=${encodeURIComponent(chosen.get("from"))}`;
  });
  const head = [topics(row ? [row] : []), make("h2", {}, "Records"), choose];
  const path = `/topics/${encodeURIComponent(name)}/partitions/${at}/records?limit=100&from=${encodeURIComponent(from)}`;
  try {
    const records = (await clusterRequest(path)).data;
    const text = (part) => known(part, ({ type, data }) => (type === "STRING" ? data : `base64: ${data}`));
    return [...head, table([
      ["Offset", (r) => String(r.offset), "number"],
      ["Time", (r) => r.timestamp, "text"],
      ["Key", (r) => text(r.key), "text"],
      ["Value", (r) => text(r.value), "text"],
      ["Headers", (r) => r.headers.map((h) => `${h.name}=${text(h.value)}`).join("\n") || EMPTY, "text"],
    ], records, "No records at this position.")];
  } catch (error) {
    return [...head, make("p", { class: "fail" }, error.message)];
  }
}

// Rendering.

function route() {
  const [path, query] = location.hash.replace(/^#\/?/, "").split("?");
  return { parts: path.split("/").map(decodeURIComponent), query: new URLSearchParams(query ?? "") };
}

function verdict() {
  if (unreachableSince) return ["fail", `The admin daemon has been unreachable since ${clock(unreachableSince)}: showing the last known state`];
  const problems = picture.findings.length;
  if (problems > 0) return [picture.level, plural(problems, "problem", "problems")];
  if (picture.level === "ok") return ["ok", "Healthy"];
  if (picture.level === "not_known") return ["not_known", "Status unknown"];
  const behind = picture.totals.groups_behind;
  return [picture.level, behind > 0 ? plural(behind, "group is falling behind", "groups are falling behind") : "Check the highlighted items"];
}

function drawHeader() {
  const [level, words] = verdict();
  const shown = document.getElementById("verdict");
  // Update only on a change, so that screen readers do not announce every refresh.
  if (shown.textContent !== words) shown.replaceChildren(words);
  shown.className = level;
  document.title = `${level === "ok" ? "" : "! "}logbus ${cluster}`;
  const { totals } = picture;
  const facts = [
    `cluster ${cluster}`, plural(picture.brokers.length, "broker", "brokers"),
    `controller ${known(picture.controller_id, String)}`, plural(totals.partitions, "partition", "partitions"),
    `in ${known(totals.records_in_per_second, rate)}/s`, `out ${known(totals.records_out_per_second, rate)}/s`, clock(picture.at),
  ];
  document.getElementById("facts").replaceChildren(facts.join(" · "));
  const [first] = route().parts;
  const tab = ([path, title]) => make("a", { href: `#/${path}`, "aria-current": path === first && "page" }, title);
  document.getElementById("tabs").replaceChildren(...Object.entries(TABS).map(tab));
}

async function drawView() {
  const requestedHash = location.hash;
  const { parts: [first, name, partition], query } = route();
  let nodes;
  try {
    if (first === "groups" && name) nodes = await group(name);
    else if (first === "topics" && name) nodes = await topic(name, partition, query);
    else nodes = (VIEWS[first] ?? VIEWS[""])();
  } catch (error) {
    nodes = [make("p", { class: "fail" }, error.message)];
  }
  // The user may have navigated away during the request.
  if (location.hash === requestedHash) document.getElementById("view").replaceChildren(...nodes.filter(Boolean));
}

async function poll() {
  try {
    if (!cluster) cluster = (await request("/v3/clusters")).data[0].cluster_id;
    picture = await clusterRequest("/picture");
    unreachableSince = null;
  } catch (error) {
    if (error instanceof NotLoggedIn) {
      picture = null;
      showLoginForm(error.message);
      return;
    }
    unreachableSince ??= new Date().toISOString();
    if (!picture) document.getElementById("verdict").replaceChildren(`Cannot load the cluster status: ${error.message}`);
  }
  if (picture) {
    drawHeader();
    // Do not redraw detail views, where the user may be filling in a form or reading records.
    if (!route().parts[1]) await drawView();
  }
  setTimeout(poll, POLL_INTERVAL_MS);
}

addEventListener("hashchange", () => {
  if (!picture) return;
  drawHeader();
  drawView();
});
await poll();
if (picture && route().parts[1]) await drawView();
