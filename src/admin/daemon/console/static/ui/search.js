// The search dialog, which jumps to a topic, group, broker, subject or connector.

import { request } from "../lib/api.js";
import { h, onValue, patch } from "../lib/dom.js";
import { capitalized } from "../lib/format.js";
import { icon } from "./icons.js";
import { empty, notice, skeleton } from "./parts.js";

/** @import { Context } from "../lib/context.js" */
/** @import { Broker, Connector, Group, Polled, Topic } from "../lib/types" */
/** @typedef {{section: import("./icons.js").IconName, name: string, href: string}} Hit */

const MAX_HITS = 9;

/**
 * Returns the best matches: names that start with the text come first, and then shorter ones.
 * @param {Hit[]} all
 * @param {string} text
 */
function matches(all, text) {
  const wanted = text.trim().toLowerCase();
  const found = all.map((hit) => ({ hit, at: hit.name.toLowerCase().indexOf(wanted) })).filter(({ at }) => at >= 0);
  if (wanted) found.sort((a, b) => Math.sign(a.at) - Math.sign(b.at) || a.hit.name.length - b.hit.name.length);
  return found.slice(0, MAX_HITS).map(({ hit }) => hit);
}

/** @param {Context} context */
export function openSearch(context) {
  if (document.querySelector("dialog[open]")) return;
  const dialog = /** @type {HTMLDialogElement} */ (
    h("dialog.dialog.search", { "aria-label": "Search", closedby: "any" })
  );
  /** @type {Hit[]} */
  let all = [];
  let [text, selected, pending, error] = ["", 0, 0, ""];

  const draw = () => {
    const hits = matches(all, text);
    const option = (/** @type {Hit} */ hit, /** @type {number} */ index) => {
      const attributes = {
        href: hit.href,
        id: `hit-${index}`,
        role: "option",
        "aria-selected": String(index === selected),
        tabindex: -1,
      };
      const kind = h("span.muted", null, capitalized(hit.section.slice(0, -1)));
      return h(
        "a.menu-item",
        { ...attributes, onclick: () => dialog.close() },
        icon(hit.section),
        h("span", null, hit.name),
        kind,
      );
    };
    const input = h("input", {
      role: "combobox",
      placeholder: "Find a topic, group, broker, subject or connector",
      "aria-label": "Search",
      "aria-controls": "hits",
      "aria-expanded": String(hits.length > 0),
      "aria-activedescendant": hits.length > 0 && `hit-${selected}`,
      oninput: onValue((typed) => {
        [text, selected] = [typed, 0];
        draw();
      }),
    });
    const list = h(
      "div.menu-list",
      { id: "hits", role: "listbox", "aria-label": "Results", hidden: !hits.length },
      hits.map(option),
    );
    const nothing = !hits.length && (pending ? skeleton() : empty("Nothing matches"));
    patch(dialog, [h("label.filter", null, icon("search"), input), list, nothing, error && notice("warn", error)]);
  };

  /**
   * @param {Hit["section"]} section
   * @param {(data: any) => (string | number)[]} names
   * @param {string} path
   */
  const load = async (section, names, path = section) => {
    pending++;
    try {
      const hit = (/** @type {string | number} */ id) => ({
        section,
        name: section === "brokers" ? `broker ${id}` : String(id),
        href: context.link(section, id),
      });
      const found = names(await request(context.url(path))).map(hit);
      all = all.concat(found);
    } catch (failure) {
      const { status, message } = /** @type {import("../lib/api.js").ApiError} */ (failure);
      // Like the lists, the search leaves out what the user may not see.
      if (status !== 403) error = `Cannot search ${section}: ${message}`;
    }
    pending--;
    draw();
  };
  load("topics", (/** @type {Topic[]} */ topics) => topics.map((topic) => topic.name));
  load("groups", (/** @type {Group[]} */ groups) => groups.map((group) => group.id));
  load("brokers", (/** @type {Broker[]} */ brokers) => brokers.map((broker) => broker.broker_id));
  if (context.cluster.has_registry) load("schemas", (/** @type {string[]} */ subjects) => subjects, "subject-names");
  if (context.cluster.has_connect)
    load("connectors", (/** @type {Polled<Connector>} */ { rows }) => [
      ...new Set(rows.map((row) => row.connector.name)),
    ]);

  dialog.addEventListener("keydown", (event) => {
    const hits = matches(all, text);
    const hit = hits[selected];
    if (event.key === "Enter" && hit) {
      location.hash = hit.href;
      dialog.close();
    } else if (event.key === "ArrowDown" || event.key === "ArrowUp") {
      selected = (selected + (event.key === "ArrowUp" ? hits.length - 1 : 1)) % Math.max(hits.length, 1);
      draw();
    } else return;
    event.preventDefault();
  });
  dialog.addEventListener("close", () => dialog.remove());
  draw();
  document.body.append(dialog);
  dialog.showModal();
}
