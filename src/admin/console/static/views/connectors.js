// The connectors of Kafka Connect, and one connector.

import { h } from "../lib/dom.js";
import { capitalized, NONE, words } from "../lib/format.js";
import { actionButton } from "../ui/dialog.js";
import { card, empty, muted, name, pageHeader, SEVERITY, status } from "../ui/parts.js";
import { whenPolled } from "../ui/polled.js";
import { plainTable, table } from "../ui/table.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Connector, Level, Polled, Task } from "../lib/types" */
/** @import { Column } from "../ui/table.js" */

/**
 * @param {string} state
 * @param {boolean} isKnown Whether Connect has confirmed the state recently.
 */
function stateOf(state, isKnown) {
  if (state === "PAUSED" || state === "STOPPED") return h("span.tag", null, words(state));
  /** @type {Level} */
  const level = state === "FAILED" ? "fail" : state === "RUNNING" && isKnown ? "ok" : "not_known";
  return status(level, isKnown ? words(state) : `Last seen ${state.toLowerCase()}`);
}

/**
 * @param {Connector} row
 * @param {boolean} isKnown
 */
function overallState({ connector, problem }, isKnown) {
  if (!problem || connector.state === "FAILED") return stateOf(connector.state, isKnown);
  return status(problem.level, problem.level === "fail" ? "Task failed" : "Needs attention");
}

/** @param {Context} context */
export function connectorsView(context) {
  const header = pageHeader({ title: "Connectors" });
  if (!context.cluster.has_connect) {
    const how = [
      "Start ",
      h("code", null, "logbus admin"),
      " with ",
      h("code", null, "--connect-url"),
      ", or set ",
      h("code", null, "logbus.admin.connect.url"),
      " in a broker.",
    ];
    return [header, h("div.card", null, empty("Kafka Connect is not configured", how, "connectors"))];
  }
  /** @type {Resource<Polled<Connector>>} */
  const source = context.get("connectors");
  const running = (/** @type {Connector} */ { connector: { tasks } }) =>
    `${tasks.filter((task) => task.state === "RUNNING").length} of ${tasks.length}`;
  const list = (/** @type {Connector[]} */ rows) =>
    table(context, {
      label: "connectors",
      rows,
      columns: [
        {
          title: "Connector",
          cell: ({ connector }) => name(connector.name, context.link("connectors", connector.name)),
          sort: (row) => row.connector.name,
        },
        {
          title: "State",
          cell: (row) => overallState(row, source.data?.is_known ?? false),
          sort: (row) => -SEVERITY[row.problem?.level ?? "ok"],
        },
        { title: "Type", cell: (row) => capitalized(row.connector.type), sort: (row) => row.connector.type },
        { title: "Class", cell: (row) => name(row.connector.class.replace(/.*\./, "")), isOptional: true },
        { title: "Tasks running", cell: running, kind: "number" },
        { title: "Cause", cell: (row) => row.connector.cause, kind: "prose" },
      ],
      sort: "State",
      text: ({ connector }) => `${connector.name} ${connector.class} ${connector.state}`,
      empty: empty("No connectors", ["Create one with ", h("code", null, "logbus connect create"), "."], "connectors"),
    });
  return [header, h("div.card", null, whenPolled(source, list))];
}

/**
 * @param {Context} context
 * @param {Connector} row
 */
function operations(context, { connector: { name: id, state, tasks } }) {
  const action = (/** @type {string} */ operation) => ({ type: "connector", name: id, operation });
  const isIdle = state === "PAUSED" || state === "STOPPED";
  const hasFailed = [state, ...tasks.map((task) => task.state)].includes("FAILED");
  return [
    hasFailed && actionButton(context, "Restart failed…", action("restart_failed"), { kind: "primary" }),
    isIdle ? actionButton(context, "Resume…", action("resume")) : actionButton(context, "Pause…", action("pause")),
    state !== "STOPPED" && [
      actionButton(context, "Restart…", action("restart")),
      actionButton(context, "Stop…", action("stop")),
    ],
    actionButton(context, "Delete…", action("delete"), { kind: "danger", afterwards: context.link("connectors") }),
  ];
}

/**
 * @param {Context} context
 * @param {string} id
 */
export function connectorView(context, id) {
  /** @type {Resource<Polled<Connector>>} */
  const source = context.get("connectors");
  const [row, isKnown] = [source.data?.rows.find((each) => each.connector.name === id), source.data?.is_known ?? false];
  /** @type {Column<Task & {id: number}>[]} */
  const taskColumns = [
    { title: "Task", cell: (task) => name(`Task ${task.id}`) },
    { title: "State", cell: (task) => stateOf(task.state, isKnown) },
    { title: "Worker", cell: (task) => name(task.worker ?? NONE) },
    { title: "Cause", cell: (task) => task.cause, kind: "prose" },
  ];
  /** @type {Column<[string, string | null]>[]} */
  const configColumns = [
    { title: "Name", cell: ([key]) => name(key) },
    { title: "Value", cell: ([, value]) => (value === null ? muted("null") : h("code", null, value)), kind: "prose" },
  ];
  const trace = (/** @type {string} */ owner, /** @type {Task} */ { trace: text }) =>
    text && h("details.more", null, h("summary", null, `Stack trace of ${owner}`), h("pre", { tabindex: 0 }, text));
  const body = () => {
    if (!row) return empty("Not found", `Kafka Connect has no connector named ${id}.`, "search");
    const { tasks, config } = row.connector;
    const traces = [trace("the connector", row.connector), tasks.map((task) => trace(`task ${task.id}`, task))];
    return [
      card("Tasks", [
        tasks.length ? plainTable("tasks", taskColumns, tasks) : empty("No tasks", row.connector.cause),
        traces,
      ]),
      card("Config", plainTable("config", configColumns, Object.entries(config)), muted("Secrets are masked")),
    ];
  };
  const note = row && [
    `${capitalized(row.connector.type)} · ${row.connector.class}`,
    row.group !== null && [" · ", h("a", { href: context.link("groups", row.group) }, "Consumer group")],
  ];
  return [
    pageHeader({
      title: id,
      parent: ["Connectors", context.link("connectors")],
      badge: row && overallState(row, isKnown),
      note,
      actions: row && operations(context, row),
    }),
    whenPolled(source, body),
  ];
}
