// The query page: a SQL editor, the tables that it can read, and the result.

import { redraw } from "../lib/context.js";
import { h, onValue } from "../lib/dom.js";
import { Query } from "../lib/query.js";
import { examples } from "../lib/sql.js";
import { button, card, empty, muted, pageHeader, shortcut } from "../ui/parts.js";
import { queryOutcome } from "./query-result.js";
import { tableList } from "./query-tables.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Topic } from "../lib/types" */

const MAX_ROWS = 10_000;

/** The state of one visit to the page. A statement in the URL fills the editor, but only the user runs it. */
class Workspace {
  /** @type {Query | undefined} */
  query;
  /** The `DESCRIBE` statement of each table that has been opened. @type {Map<string, Query>} */
  descriptions = new Map();
  showsExamples = true;

  /** @param {Context} context */
  constructor(context) {
    this.context = context;
    this.draft = context.query.get("sql") ?? "";
    this.allowsPartial = false;
  }

  get #editor() {
    return /** @type {HTMLTextAreaElement} */ (document.querySelector(".query-editor textarea"));
  }

  /** Puts the statement in the URL. */
  save() {
    // The editor also reports a change while a navigation removes it.
    if (this === workspace) this.context.setQuery({ sql: this.draft.trim() });
  }

  run() {
    const statement = this.draft.trim();
    if (!statement) return this.#editor.focus();
    this.query?.cancel();
    this.query = new Query(this.context, statement, { allowsPartial: this.allowsPartial, maxRows: MAX_ROWS });
    this.showsExamples = false;
    this.context.setQuery({ sql: statement, page: "" });
  }

  /**
   * Replaces the statement and runs it. The browser's Back button restores the previous one.
   * @param {string} statement
   */
  runInstead(statement) {
    if (this.draft.trim() && this.draft.trim() !== statement) history.pushState(null, "", location.hash);
    this.draft = this.#editor.value = statement;
    this.run();
    this.#editor.scrollIntoView({ block: "center" });
  }

  /**
   * Inserts text at the cursor.
   * @param {string} text
   */
  insert(text) {
    const editor = this.#editor;
    const gap = /[\w")*,]$/.test(editor.value.slice(0, editor.selectionStart)) ? " " : "";
    editor.setRangeText(gap + text, editor.selectionStart, editor.selectionEnd, "end");
    editor.focus();
    this.draft = editor.value;
    this.save();
  }

  close() {
    for (const query of [this.query, ...this.descriptions.values()]) query?.cancel();
  }
}

/** @type {Workspace | undefined} */
let workspace;

function closeWorkspace() {
  workspace?.close();
  workspace = undefined;
}
addEventListener("hashchange", closeWorkspace);

/** @param {Workspace} state */
function editor(state) {
  const input = {
    "aria-label": "SQL statement",
    placeholder: "SELECT * FROM orders WHERE timestamp > ago('5m')",
    spellcheck: "false",
    autocapitalize: "off",
    autocorrect: "off",
    oninput: onValue((draft) => Object.assign(state, { draft })),
    onchange: () => state.save(),
    onkeydown: (/** @type {KeyboardEvent} */ event) => {
      if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
      event.preventDefault();
      state.run();
    },
  };
  const partial = {
    type: "checkbox",
    checked: state.allowsPartial,
    onchange: () => Object.assign(state, { allowsPartial: !state.allowsPartial }),
  };
  const toggleExamples = () => {
    state.showsExamples = !state.showsExamples;
    redraw();
  };
  return h(
    "div.card.query-editor",
    null,
    h("textarea", { ...input, "data-keep": true }, state.draft),
    h(
      "div.toolbar",
      null,
      button("Run", () => state.run(), "primary"),
      h("span.slot", null, state.query?.isRunning && button("Cancel", () => state.query?.cancel())),
      h("kbd.muted", null, shortcut("Enter")),
      h("span.spacer"),
      h(
        "label.check",
        { title: "Skip unavailable partitions instead of failing" },
        h("input", partial),
        "Allow a partial result",
      ),
      state.query && button(state.showsExamples ? "Hide examples" : "Examples", toggleExamples, "small"),
    ),
  );
}

/**
 * Chooses the topic of the examples: the one that the user came from, or else the first one with records.
 * @param {Context} context
 * @param {Topic[]} topics
 */
function exampleTopic(context, topics) {
  const own = topics.filter((topic) => !topic.is_internal && !topic.name.startsWith("_"));
  const wanted = topics.find((topic) => topic.name === context.query.get("topic"));
  return (wanted ?? own.find((topic) => topic.records) ?? own[0])?.name;
}

/**
 * @param {Workspace} state
 * @param {string} [topic]
 */
function exampleList(state, topic) {
  const example = (/** @type {[string, string]} */ [title, statement]) =>
    h(
      "button",
      { type: "button", "data-key": statement, onclick: () => state.runInstead(statement) },
      h("strong", null, title),
      h("code", null, statement),
    );
  return card("Examples", h("div.query-examples", null, examples(topic).map(example)), muted("Choose one to run it"));
}

/** @param {Context} context */
export function queryView(context) {
  const header = pageHeader({ title: "Query", note: "Read topics and cluster state with SQL, in SQLite's dialect." });
  if (!context.session.has_queries) {
    const text = ["Use ", h("code", null, "logbus sql"), " on the command line."];
    return [header, h("div.card", null, empty("Queries are turned off on this daemon", text, "lock"))];
  }
  if (!context.access.can_read_records) {
    const text = "Queries read records, which is a separate right. Ask the daemon's administrator for it.";
    return [header, h("div.card", null, empty("Not authorized", text, "lock"))];
  }
  // A result must not outlast the session that it belongs to.
  if (workspace?.context.session.user !== context.session.user) closeWorkspace();
  workspace ??= new Workspace(context);
  const state = workspace;
  /** @type {Resource<Topic[]>} */
  const topics = context.get("topics", {}, 10_000);
  const showsExamples = state.showsExamples && (topics.data || topics.error);
  return [
    header,
    h(
      "div.query",
      { "data-key": context.session.user },
      editor(state),
      h(
        "div.query-outcome",
        null,
        h("div.slot", null, showsExamples && exampleList(state, exampleTopic(context, topics.data ?? []))),
        state.query && queryOutcome(context, state.query),
      ),
      tableList(context, topics, state.descriptions, (text) => state.insert(text)),
    ),
  ];
}
