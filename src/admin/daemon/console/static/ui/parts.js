// The small parts that views are built from.

import { h } from "../lib/dom.js";
import { capitalized, clock, NONE } from "../lib/format.js";
import { icon } from "./icons.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Child, Level } from "../lib/types" */

/** A name of up to this many characters always stays on one line. */
const MAX_SHORT_NAME = 24;

/** Sorts levels from best to worst. */
export const SEVERITY = { ok: 0, not_known: 1, warn: 2, fail: 3 };

/**
 * Shows a state. The icon's shape repeats the colour's meaning.
 * @param {Level} level
 * @param {string} text
 */
export function status(level, text) {
  return h("span.status", { class: level }, icon(level), h("span", null, text));
}

/**
 * Shows the name of a topic, group or other resource, as a link if `href` is given.
 * @param {string} text
 * @param {string} [href]
 */
export function name(text, href) {
  const shown = text || "(empty name)";

  // A table may shorten a long name. The element still has the whole text, for copying and for screen readers.
  const isLong = shown.length > MAX_SHORT_NAME;
  // The rows of a topic's partitions differ only in the number at the end, so that must stay visible.
  const kind = /-\d+$/.test(shown) ? "long numbered" : "long";
  const attributes = { href, class: isLong && kind, title: isLong && shown };
  return h(href ? "a.name" : "span.name", attributes, shown);
}

/**
 * Returns the name of a keyboard shortcut with this platform's modifier.
 * @param {string} key
 */
export function shortcut(key) {
  return /Mac|iPhone|iPad/.test(navigator.userAgent) ? `⌘${key}` : `Ctrl ${key}`;
}

/** @param {Child} text */
export function muted(text) {
  return h("span.muted", null, text);
}

/**
 * @param {Child} label
 * @param {() => void} onclick
 * @param {"" | "primary" | "danger" | "small"} [kind]
 * @param {string} [description] The label for screen readers, if the visible one depends on its row.
 */
export function button(label, onclick, kind = "", description = undefined) {
  // The key keeps a refresh that reorders rows from turning this button into another one.
  const attributes = { type: "button", class: kind, onclick, "aria-label": description, "data-key": description };
  return h("button.button", attributes, label);
}

/**
 * @param {string} text
 * @param {string} label
 */
export function copyButton(text, label) {
  const copy = async (/** @type {Event} */ event) => {
    const clicked = /** @type {HTMLElement} */ (event.currentTarget);
    try {
      await navigator.clipboard.writeText(text);
      toast("Copied");
    } catch {
      // The clipboard needs HTTPS or localhost.
      getSelection()?.selectAllChildren(clicked.previousElementSibling ?? clicked);
      toast("Selected: copy it with the keyboard");
    }
  };
  return h("button.icon-button", { type: "button", onclick: copy, "aria-label": label, title: label }, icon("copy"));
}

/** @param {string} text */
function toast(text) {
  const element = h("div.toast", { role: "status", popover: "manual" }, text);
  document.body.append(element);
  element.showPopover();
  setTimeout(() => element.remove(), 1_500);
}

/** @param {string} text */
export function command(text) {
  return h("div.command", null, h("code", null, unbroken(text)), copyButton(text, "Copy the command"));
}

/**
 * Keeps a line from breaking at the hyphen in an option or a name of a command.
 * @param {string} text
 */
export function unbroken(text) {
  return text.split(/(\s+)/).map((part) => (part.includes("-") ? h("span", null, part) : part));
}

/**
 * @param {{title: string, parent?: [string, string], badge?: Child, note?: Child, actions?: Child}} page
 */
export function pageHeader({ title, parent, badge, note, actions }) {
  return h(
    "div.page-header",
    null,
    h(
      "div.page-title",
      null,
      parent && h("a.parent", { href: parent[1] }, parent[0]),
      h("div.title-row", null, h("h1", { tabindex: -1 }, title), badge),
      note && h("p.muted", null, note),
    ),
    h("div.actions", null, actions),
  );
}

/**
 * @param {string} title
 * @param {Child} content
 * @param {Child} [aside] Links or controls next to the title.
 */
export function card(title, content, aside) {
  return h("section.card", null, h("div.card-header", null, h("h2", null, title), aside), content);
}

/**
 * Shows key figures.
 * @param {{label: string, value: Child, note?: Child, level?: Level | false, href?: string}[]} figures
 */
export function stats(figures) {
  const figure = (/** @type {(typeof figures)[number]} */ { label, value, note, level, href }) =>
    h(
      href ? "a.stat" : "div.stat",
      { href },
      h("span.stat-label", null, label),
      h("span.stat-value", null, value ?? NONE),
      h("span.stat-note", { class: level }, note),
    );
  return h("div.stats", null, figures.map(figure));
}

/**
 * @param {string} label
 * @param {{label: string, href: string, isCurrent: boolean}[]} items
 */
export function tabs(label, items) {
  const tab = (/** @type {(typeof items)[number]} */ item) =>
    h("a", { href: item.href, "aria-current": item.isCurrent && "page" }, item.label);
  return h("nav.tabs", { "aria-label": label }, items.map(tab));
}

/**
 * Shows a choice among a few values.
 * @param {string} label
 * @param {[value: string, text: string][]} options
 * @param {string} current
 * @param {(value: string) => void} choose
 */
export function segments(label, options, current, choose) {
  const segment = (/** @type {[string, string]} */ [value, text]) =>
    h("button", { type: "button", "aria-pressed": String(value === current), onclick: () => choose(value) }, text);
  return h("div.segments", { role: "group", "aria-label": label }, options.map(segment));
}

/**
 * Shows a fraction as a bar, followed by its text.
 * @param {number | null} fraction
 * @param {string} text
 * @param {Level | false} [level]
 */
export function meter(fraction, text, level = false) {
  const width = `width: ${(100 * Math.min(1, fraction ?? 0)).toFixed(1)}%`;
  return h(
    "span.meter",
    null,
    h("span.meter-track", null, h("span", { class: level, style: width })),
    h("span", null, text),
  );
}

/**
 * @param {Level} level
 * @param {Child} text
 */
export function notice(level, text) {
  return h("div.notice", { class: level }, icon(level), h("div", null, text));
}

/**
 * @param {string} title
 * @param {Child} [text]
 * @param {import("./icons.js").IconName} [symbol]
 */
export function empty(title, text, symbol) {
  return h(
    "div.empty",
    null,
    symbol && icon(symbol),
    h("p.empty-title", null, title),
    text && h("div.muted", null, text),
  );
}

export function skeleton() {
  return h("div.skeleton", { role: "status", "aria-label": "Loading", "aria-busy": "true" }, h("i"), h("i"), h("i"));
}

/** @param {import("../lib/api.js").ApiError} error */
export function failure(error) {
  const text = capitalized(error.message);
  if (error.status === 403) return empty("Not authorized", text, "lock");
  return error.status === 404 ? empty("Not found", text, "search") : empty("Cannot load this", text, "warn");
}

/**
 * Renders a resource, or its loading, forbidden or error state. Data that could not be refreshed is marked as old.
 * @template T
 * @param {Resource<T>} source
 * @param {(data: T) => Child} render
 * @returns {Child}
 */
export function when({ data, error, at }, render) {
  if (data === undefined) return error ? failure(error) : skeleton();
  // The banner reports an unreachable daemon once for the whole page.
  const isOld = error && error.status !== 0;
  return [
    h("div.slot", null, isOld && notice("warn", `Showing data from ${clock(at)}: ${error.message}`)),
    render(data),
  ];
}

/**
 * Returns the name of a cluster, in the color of its profile, and a mark if that is read-only.
 * @param {import("../lib/types").Cluster} cluster
 */
export function clusterName({ name, color, has_read_only_profile: isReadOnly }) {
  return h(
    "span.cluster",
    null,
    h("span.cluster-name", { "data-color": color }, name),
    isReadOnly && h("span.tag", null, "read-only"),
  );
}
