// The tables that a query can read, with their columns.

import { h, onValue } from "../lib/dom.js";
import { capitalized, exact } from "../lib/format.js";
import { Query, textOf } from "../lib/query.js";
import { sqlName } from "../lib/sql.js";
import { icon } from "../ui/icons.js";
import { empty, muted, notice, skeleton, when } from "../ui/parts.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Topic } from "../lib/types" */

const CLUSTER_TABLES = ["brokers()", "configs()", "groups()", "partitions()", "topics()"];
const MAX_LISTED = 100;

/**
 * @param {Query} description
 * @param {(text: string) => void} insert
 */
function columnList({ result, error }, insert) {
  if (!result) return error ? notice("warn", capitalized(error.message)) : skeleton();
  const column = (/** @type {string[]} */ row) => {
    const [name = "", type = "", source] = row.map(textOf);
    const attributes = { type: "button", title: source, onclick: () => insert(sqlName(name)) };
    return h("li", null, h("button", attributes, h("code", null, name), muted(type.toLowerCase())));
  };
  return h("ul", null, result.rows.map(column));
}

/**
 * Lists the tables. The open one is in the URL, as `topic`.
 * @param {Context} context
 * @param {Resource<Topic[]>} topics
 * @param {Map<string, Query>} descriptions The `DESCRIBE` statements that have been run, by table.
 * @param {(text: string) => void} insert Inserts a name into the statement.
 */
export function tableList(context, topics, descriptions, insert) {
  const [opened, filter] = [context.query.get("topic"), context.query.get("filter") ?? ""];
  const item = (/** @type {string} */ name) => {
    const [isOpen, table] = [name === opened, CLUSTER_TABLES.includes(name) ? name : sqlName(name)];
    const description = isOpen && (descriptions.get(name) ?? new Query(context, `DESCRIBE ${table}`));
    if (description) descriptions.set(name, description);
    const toggle = () => {
      // Opening the table again retries.
      if (description && !description.result) descriptions.delete(name);
      context.setQuery({ topic: isOpen ? "" : name });
    };
    const label = `Insert ${name}`;
    return h(
      "li",
      { "data-key": name },
      h(
        "div",
        null,
        h("button", { type: "button", "aria-expanded": String(isOpen), onclick: toggle }, icon("chevron"), name),
        h(
          "button.icon-button",
          { type: "button", "aria-label": label, title: label, onclick: () => insert(table) },
          icon("plus"),
        ),
      ),
      description && columnList(description, insert),
    );
  };
  const list = (/** @type {Topic[]} */ all) => {
    const own = all.filter((topic) => !topic.is_internal || filter || topic.name === opened);
    const names = [...own.map((topic) => topic.name), ...CLUSTER_TABLES];
    const matches = names.filter((name) => name.toLowerCase().includes(filter.trim().toLowerCase()));
    const shown = matches.filter((name, at) => at < MAX_LISTED || name === opened || CLUSTER_TABLES.includes(name));
    const more = matches.length - shown.length;
    return [
      shown.length ? h("ul", null, shown.map(item)) : empty("No tables match the filter"),
      more > 0 && h("p.muted", null, `Use the filter to find ${exact(more)} more.`),
    ];
  };
  const input = { type: "search", value: filter, placeholder: "Filter tables", "aria-label": "Filter tables" };
  const oninput = onValue((value) => context.setQuery({ filter: value }));
  return h(
    "section.card.query-tables",
    { "aria-label": "Tables" },
    h("label.filter", null, icon("search"), h("input", { ...input, oninput })),
    h("div.query-table-list", null, when(topics, list)),
  );
}
