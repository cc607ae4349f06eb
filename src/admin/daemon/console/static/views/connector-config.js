// A connector's config as rows of keys and values, or as JSON.

import { h, onValue } from "../lib/dom.js";
import { capitalized } from "../lib/format.js";
import { icon } from "../ui/icons.js";
import { button, muted, status } from "../ui/parts.js";

/** @import { ConnectorConfig, InvalidKey, PluginKey } from "../lib/types" */

/**
 * @typedef {object} Row
 * @property {number} id
 * @property {string} key
 * @property {string | null} value
 * @property {boolean} isNamed Whether the key is fixed. Only the user's own rows have an input for it.
 */

const MASK = "(hidden)";
let lastId = 0;

/**
 * @param {string} key
 * @param {string | null} value
 * @returns {Row}
 */
export function newRow(key = "", value = "") {
  return { id: ++lastId, key, value, isNamed: key !== "" };
}

/** @param {ConnectorConfig} config */
export function toRows(config) {
  return Object.entries(config).map(([key, value]) => newRow(key, value));
}

/**
 * Returns the config in the rows. A row that the user has not filled in is left out, unless its key was set before.
 * @param {Row[]} rows
 * @param {ConnectorConfig} original
 * @returns {ConnectorConfig}
 */
export function fromRows(rows, original) {
  const config = new Map();
  for (const { key, value, isNamed } of rows) {
    if (value === "" && (isNamed ? !Object.hasOwn(original, key) : !key)) continue;
    if (!key) throw new Error("a value has no key");
    if (config.has(key)) throw new Error(`the key ${key} appears twice`);
    config.set(key, value);
  }
  return Object.fromEntries(config);
}

/**
 * Parses a flat object, or Connect's `{"name": …, "config": {…}}`.
 * @param {string} text
 * @returns {ConnectorConfig}
 */
export function fromJson(text) {
  const isObject = (/** @type {unknown} */ value) => value && typeof value === "object" && !Array.isArray(value);
  // The source text keeps the digits of a long number.
  const revive = (
    /** @type {string} */ _,
    /** @type {unknown} */ value,
    /** @type {{source?: string}} */ { source } = {},
  ) => (typeof value === "number" || typeof value === "boolean" ? (source ?? String(value)) : value);
  let parsed;
  try {
    parsed = JSON.parse(text, revive);
  } catch (error) {
    throw new Error(`invalid JSON: ${/** @type {Error} */ (error).message}`);
  }
  if (!isObject(parsed)) throw new Error("expected a JSON object with the config's keys");
  const config = isObject(parsed.config) ? { ...(parsed.name && { name: parsed.name }), ...parsed.config } : parsed;
  const nested = Object.keys(config).find((key) => config[key] !== null && typeof config[key] !== "string");
  if (nested !== undefined) throw new Error(`the value of ${nested} must be a string; write a list as "a,b"`);
  return config;
}

/**
 * @param {Row[]} rows
 * @param {object} options
 * @param {ConnectorConfig | undefined} options.original The stored config, with its secrets masked.
 * @param {PluginKey[]} options.known The keys that the plugin defines.
 * @param {InvalidKey[]} options.invalid
 * @param {(rows: Row[]) => void} options.change
 */
export function keyRows(rows, { original, known, invalid, change }) {
  const item = (/** @type {Row} */ row) => {
    const { id, key, value, isNamed } = row;
    const set = (/** @type {Partial<Row>} */ changes) =>
      change(rows.map((each) => (each === row ? { ...row, ...changes } : each)));
    const errors = invalid.filter((each) => each.key === key).flatMap((each) => each.errors);
    const definition = known.find((each) => each.name === key);
    const isKept = value?.includes(MASK) && value === original?.[key];
    const keyInput = {
      value: key,
      list: "plugin-keys",
      placeholder: "key",
      "aria-label": "New key",
      autocomplete: "off",
      spellcheck: "false",
      oninput: onValue((text) => set({ key: text.trim() })),
    };
    const valueInput = {
      rows: 1,
      placeholder: value === null ? "null" : definition?.default_value,
      "aria-label": `Value of ${key || "the new key"}`,
      "aria-invalid": errors.length > 0 && "true",
      "aria-describedby": `key-notes-${id}`,
      spellcheck: "false",
      oninput: onValue((text) => set({ value: text })),
    };
    const remove = {
      type: "button",
      "aria-label": `Remove ${key || "the new key"}`,
      onclick: () => change(rows.filter((each) => each !== row)),
    };
    const notes = [
      errors.map((error) => status("fail", capitalized(error))),
      isKept && muted("The stored secret is kept unless you replace this value."),
      !Object.hasOwn(original ?? {}, key) && definition?.documentation && muted(definition.documentation),
    ];
    return h(
      "li.config-key",
      { "data-key": id, class: original && value !== original[key] && "is-changed" },
      isNamed ? h("code", null, key) : h("input", keyInput),
      h("textarea", valueInput, value),
      h("button.icon-button", remove, icon("close")),
      h("div.key-notes", { id: `key-notes-${id}` }, notes),
    );
  };
  const add = () => {
    change([...rows, newRow()]);
    /** @type {HTMLElement | null} */ (document.querySelector(".config-key:last-child input"))?.focus();
  };
  const unused = known.filter(({ name }) => rows.every((row) => row.key !== name));
  return [
    h("ul.config-keys", null, rows.map(item)),
    button("Add key", add),
    h(
      "datalist",
      { id: "plugin-keys" },
      unused.map(({ name }) => h("option", { value: name })),
    ),
  ];
}
