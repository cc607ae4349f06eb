// The cluster as `logbus top` sees it, drawn from /v3/clusters/{id}/picture twice a second. The address says what is shown, so
// that a link shows somebody else the same. Everything that a cluster says becomes text, never markup.

const EVERY_MS = 500;
const TABS = { "": "Overview", groups: "Groups", topics: "Topics", partitions: "Partitions", brokers: "Brokers", events: "Events" };
const EMPTY = "-";

let cluster = "";
let picture = null;
let silentSince = null;

// Cells and words, as the tools have them.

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
  const [width, height, most] = [120, 20, Math.max(...values, 1)];
  const points = values.map((v, i) => `${((i * width) / (values.length - 1)).toFixed(1)},${(height - 1 - (v * (height - 2)) / most).toFixed(1)}`);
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

// A column is [title, cell of a row, class].
function table(columns, rows, nothing) {
  if (rows.length === 0) return make("p", { class: "dim" }, nothing);
  const head = columns.map(([title, , kind]) => make("th", { class: kind, scope: "col" }, title));
  const row = (of) => make("tr", {}, columns.map(([, cell, kind]) => make("td", { class: kind }, cell(of))));
  return make("div", { class: "scroll" }, make("table", {}, make("thead", {}, make("tr", {}, head)), make("tbody", {}, rows.map(row))));
}

const link = (path, text) => make("a", { href: `#/${path.map(encodeURIComponent).join("/")}` }, text);
const marked = (level, text) => make("span", { class: level }, text);

// The views.

function findings() {
  const found = picture.findings.map((f) =>
    make("li", { class: f.level },
      make("strong", {}, f.cause),
      f.effects.length > 0 ? make("span", {}, `: ${f.effects.join(", ")}`) : null,
      make("div", { class: "dim" }, "more: ", make("code", {}, f.next))));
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
  ["Last minutes", (g) => line(g.lags)],
  ["Verdict", (g) => marked(g.level, g.verdict)],
], rows, "No consumer groups.");

const events = (rows) => table([
  ["Time", (e) => clock(e.at), "text"],
  ["What changed", (e) => marked(e.is_bad ? "fail" : "", e.text)],
], rows, "Nothing has changed since this daemon watches.");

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
  ["Being made", (p) => p.being_made.join(", ") || EMPTY],
  ["State", (p) => marked(p.level, p.state)],
], rows, "Every partition has its leader and all replicas in sync, and none is on the move.");

const brokers = (rows) => table([
  ["Broker", (b) => `${b.broker_id}${b.is_controller ? " (controller)" : ""}`],
  ["Address", (b) => b.endpoint, "text"],
  ["Rack", (b) => b.rack ?? EMPTY],
  ["Leads", (b) => count(b.leaders), "number"],
  ["Replicas", (b) => count(b.replicas), "number"],
  ["Out of sync", (b) => count(b.replicas_out_of_sync), "number"],
  ["Logs", (b) => known(b.log_bytes, bytes), "number"],
  ["Disk", (b) => known(b.disk_used, percent), "number"],
  ["State", (b) => marked(b.level, b.since ? `${b.state} since ${clock(b.since)}` : b.state)],
], rows, "No brokers.");

const by = (key) => (a, b) => (key(b) ?? -1) - (key(a) ?? -1);
const lagging = () => [...picture.groups].sort(by((g) => g.lag_ms ?? g.lag));

const VIEWS = {
  "": () => [
    findings(),
    make("h2", {}, "Groups that lag most"), groups(lagging().slice(0, 10)),
    make("h2", {}, "Lately"), events(picture.events.slice(0, 10)),
  ],
  groups: () => [groups(lagging())],
  topics: () => [topics(picture.topics)],
  partitions: () => [partitions(picture.partitions)],
  brokers: () => [brokers(picture.brokers)],
  events: () => [events(picture.events)],
};

// Who looks, as an Authorization header. The browser forgets it with the tab.

const LOGIN = "login";

class NotLoggedIn extends Error {}

const basic = (user, password) => `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;

function askForLogin(why) {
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
  const refused = sessionStorage.getItem(LOGIN) ? [make("p", { class: "fail" }, why)] : [];
  sessionStorage.removeItem(LOGIN);
  leave.hidden = true;
  document.getElementById("verdict").className = "";
  document.getElementById("verdict").replaceChildren("Log in to see the cluster");
  for (const id of ["facts", "tabs"]) document.getElementById(id).replaceChildren();
  document.getElementById("view").replaceChildren(...refused, form);
}

const leave = document.getElementById("leave");
leave.hidden = !sessionStorage.getItem(LOGIN);
leave.addEventListener("click", () => {
  sessionStorage.removeItem(LOGIN);
  location.reload();
});

// What is asked for by itself: a group's partitions, a partition's records.

async function request(path) {
  // By the second header the daemon knows that it is asked by this page, which has a form for logins.
  const headers = { accept: "application/json", "x-requested-with": "page" };
  const login = sessionStorage.getItem(LOGIN);
  if (login) headers.authorization = login;
  const answer = await fetch(path, { headers });
  document.getElementById("anonymous").hidden = !answer.headers.has("logbus-principal");
  const body = await answer.json().catch(() => ({}));
  const why = body.message ?? `${answer.status} ${answer.statusText}`;
  if (answer.status === 401) throw new NotLoggedIn(why);
  if (!answer.ok) throw new Error(why);
  return body;
}

const ask = (path) => request(`/v3/clusters/${encodeURIComponent(cluster)}${path}`);

async function group(id) {
  const told = await ask(`/consumer-groups/${encodeURIComponent(id)}/lags`);
  const row = picture.groups.filter((g) => g.consumer_group_id === id);
  return [groups(row), make("h2", {}, "Partitions"), table([
    ["Partition", (p) => link(["topics", p.topic_name, String(p.partition_id)], `${p.topic_name}-${p.partition_id}`)],
    ["Committed", (p) => (p.current_offset < 0 ? EMPTY : count(p.current_offset)), "number"],
    ["End", (p) => count(p.log_end_offset), "number"],
    ["Lag", (p) => count(p.lag), "number"],
    ["Client", (p) => p.client_id || EMPTY],
  ], told.data, "It has committed nothing, and nothing waits for it.")];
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
    const records = (await ask(path)).data;
    const text = (part) => known(part, ({ type, data }) => (type === "STRING" ? data : `base64: ${data}`));
    return [...head, table([
      ["Offset", (r) => String(r.offset), "number"],
      ["Time", (r) => r.timestamp, "text"],
      ["Key", (r) => text(r.key), "text"],
      ["Value", (r) => text(r.value), "text"],
      ["Headers", (r) => r.headers.map((h) => `${h.name}=${text(h.value)}`).join("\n") || EMPTY, "text"],
    ], records, "No records there.")];
  } catch (refused) {
    return [...head, make("p", { class: "fail" }, refused.message)];
  }
}

// Drawing.

function place() {
  const [path, query] = location.hash.replace(/^#\/?/, "").split("?");
  return { parts: path.split("/").map(decodeURIComponent), query: new URLSearchParams(query ?? "") };
}

function verdict() {
  if (silentSince) return ["fail", `This daemon does not answer since ${clock(silentSince)}: what follows was known then`];
  const wrong = picture.findings.length;
  if (wrong > 0) return [picture.level, plural(wrong, "thing is wrong", "things are wrong")];
  if (picture.level === "ok") return ["ok", "All is well"];
  if (picture.level === "not_known") return ["not_known", "Not all is known"];
  const behind = picture.totals.groups_behind;
  return [picture.level, behind > 0 ? plural(behind, "group does not keep up", "groups do not keep up") : "Look at what is marked"];
}

function drawHeader() {
  const [level, words] = verdict();
  const shown = document.getElementById("verdict");
  // Read aloud when it changes, not each second.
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
  const [first] = place().parts;
  const tab = ([path, title]) => make("a", { href: `#/${path}`, "aria-current": path === first && "page" }, title);
  document.getElementById("tabs").replaceChildren(...Object.entries(TABS).map(tab));
}

async function drawView() {
  const asked = location.hash;
  const { parts: [first, name, partition], query } = place();
  let nodes;
  try {
    if (first === "groups" && name) nodes = await group(name);
    else if (first === "topics" && name) nodes = await topic(name, partition, query);
    else nodes = (VIEWS[first] ?? VIEWS[""])();
  } catch (refused) {
    nodes = [make("p", { class: "fail" }, refused.message)];
  }
  // Somebody may have gone on while it was asked for.
  if (location.hash === asked) document.getElementById("view").replaceChildren(...nodes.filter(Boolean));
}

async function look() {
  try {
    if (!cluster) cluster = (await request("/v3/clusters")).data[0].cluster_id;
    picture = await ask("/picture");
    silentSince = null;
  } catch (unheard) {
    if (unheard instanceof NotLoggedIn) {
      picture = null;
      askForLogin(unheard.message);
      return;
    }
    silentSince ??= new Date().toISOString();
    if (!picture) document.getElementById("verdict").replaceChildren(`No answer: ${unheard.message}`);
  }
  if (picture) {
    drawHeader();
    // A form that somebody fills in, and records that somebody reads, stay as they are.
    if (!place().parts[1]) await drawView();
  }
  setTimeout(look, EVERY_MS);
}

addEventListener("hashchange", () => {
  if (!picture) return;
  drawHeader();
  drawView();
});
await look();
if (picture && place().parts[1]) await drawView();
