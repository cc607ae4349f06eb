// The editor for a new connector, or for the config of an existing one. It never has a stored secret: an update sends
// only the keys that the user changed.

import { request } from "../lib/api.js";
import { redraw } from "../lib/context.js";
import { h, onValue } from "../lib/dom.js";
import { capitalized, plural } from "../lib/format.js";
import { openDialog } from "../ui/dialog.js";
import { draftOf, field, options, revealResult } from "../ui/draft.js";
import { button, card, notice, pageHeader, segments, skeleton } from "../ui/parts.js";
import { fromJson, fromRows, keyRows, newRow, toRows } from "./connector-config.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Connector, ConnectorConfig, InvalidKey, PluginKey } from "../lib/types" */
/** @import { Draft } from "../ui/draft.js" */
/** @import { Row } from "./connector-config.js" */

/**
 * @typedef {object} Input
 * @property {string} name
 * @property {string | undefined} cluster The Connect cluster, if there are several.
 * @property {ConnectorConfig | undefined} original The config when the editor was opened, unless the connector is new.
 * @property {Row[]} rows
 * @property {string | null} json The text, while the config is edited as JSON.
 */
/** @typedef {Draft<Input, {invalid_keys: InvalidKey[]}>} ConnectorDraft */

const CLASS_KEY = "connector.class";
/** Plugins change only when workers restart. */
const REFRESH_MS = 300_000;

/**
 * Returns the link to a connector.
 * @param {Context} context
 * @param {{name: string, connect_cluster?: string | undefined}} connector
 * @param {string[]} flags
 */
export function connectorLink(context, { name, connect_cluster: cluster }, ...flags) {
  const query = [...(cluster ? [`connect=${encodeURIComponent(cluster)}`] : []), ...flags].join("&");
  return context.link("connectors", name) + (query && `?${query}`);
}

/**
 * Returns the name and the config. Pasted JSON may have the name.
 * @param {Input} input
 */
function read({ name, original, rows, json }) {
  const { name: inner, ...config } = json === null ? fromRows(rows, original ?? {}) : fromJson(json);
  if (inner && name && inner !== name) throw new Error(`the config is for connector ${inner}, not for ${name}`);
  return { name: name || inner || "", config };
}

/** @param {Input} input */
function toAction(input) {
  const [{ name, config }, original] = [read(input), input.original ?? {}];
  if (!name) throw new Error("enter the connector's name");
  const changed = Object.entries(config).filter(([key, value]) => value !== original[key]);
  const [nullKey] = changed.find(([, value]) => value === null) ?? [];
  if (nullKey) throw new Error(`the value of ${nullKey} is null: give it a value, or remove the key`);
  return {
    type: input.original ? "update_connector" : "create_connector",
    name,
    connect_cluster: input.cluster,
    config: Object.fromEntries(changed),
    unset: Object.keys(original).filter((key) => !Object.hasOwn(config, key)),
  };
}

/**
 * Adds an empty row for each of these keys that has none.
 * @param {Row[]} rows
 * @param {string[]} keys
 */
function withKeys(rows, keys) {
  const missing = new Set(keys.filter((key) => key !== "name" && rows.every((row) => row.key !== key)));
  return [...rows, ...[...missing].map((key) => newRow(key))];
}

/**
 * @param {ConnectorDraft} draft
 * @param {string} mode
 */
function switchTo(draft, mode) {
  if ((mode === "json") === (draft.input.json !== null)) return;
  try {
    const { name, config } = read(draft.input);
    draft.edit({ name, rows: toRows(config), json: mode === "json" ? JSON.stringify(config, null, 2) : null });
  } catch (error) {
    draft.refuse(/** @type {Error} */ (error).message);
  }
}

/**
 * @param {Context} context
 * @param {string | undefined} cluster
 * @returns {Resource<{class: string, type: string}[]>}
 */
function pluginsOf(context, cluster) {
  return context.get("connector-plugins", { connect_cluster: cluster }, REFRESH_MS);
}

/**
 * Sets the connector's class, and adds rows for the keys that the plugin requires.
 * @param {Context} context
 * @param {ConnectorDraft} draft
 * @param {{class: string, type: string}} plugin
 */
async function choosePlugin(context, draft, plugin) {
  const filled = draft.input.rows.filter((row) => row.key !== CLASS_KEY && row.value !== "");
  const rows = [newRow(CLASS_KEY, plugin.class), ...filled];
  draft.edit({ rows: withKeys(rows, plugin.type === "sink" ? ["topics"] : []) });
  const url = context.url("connector-plugin", { name: plugin.class, connect_cluster: draft.input.cluster });
  // Older workers cannot list the keys. The validation then names the missing ones.
  const keys = /** @type {PluginKey[]} */ (await request(url).catch(() => []));
  const wanted = keys
    .filter((key) => key.required || key.importance === "HIGH")
    .sort((a, b) => +b.required - +a.required);
  const names = wanted.filter((key, index) => key.required || index < 8).map((key) => key.name);
  if (draft.input.rows.includes(/** @type {Row} */ (rows[0]))) draft.edit({ rows: withKeys(draft.input.rows, names) });
}

/**
 * Returns the fields that only a new connector has.
 * @param {Context} context
 * @param {ConnectorDraft} draft
 * @param {string[]} clusters
 * @param {string} className
 */
function identity(context, draft, clusters, className) {
  const { name, cluster, json } = draft.input;
  const { data: plugins = [], error } = pluginsOf(context, cluster);
  const nameInput = {
    name: "name",
    value: name,
    autocomplete: "off",
    oninput: onValue((text) => draft.edit({ name: text.trim() })),
  };
  const clusterInput = { name: "cluster", oninput: onValue((value) => draft.edit({ cluster: value })) };
  const pluginInput = {
    name: "plugin",
    "data-key": cluster,
    disabled: json !== null,
    oninput: onValue((value) => {
      const plugin = plugins.find((each) => each.class === value);
      if (plugin) choosePlugin(context, draft, plugin);
    }),
  };
  /** @type {Map<string, string>} */
  const choices = new Map(plugins.map((each) => [each.class, `${each.class.replace(/.*\./, "")} (${each.type})`]));
  return h(
    "div.editor-row",
    null,
    field("Name", h("input", nameInput)),
    cluster &&
      field(
        "Connect cluster",
        h(
          "select",
          clusterInput,
          options(
            clusters.map((each) => [each, each]),
            cluster,
          ),
        ),
      ),
    field(
      "Plugin",
      h("select", pluginInput, options([["", "Choose…"], ...choices], className)),
      error && capitalized(error.message),
    ),
  );
}

/**
 * @param {ConnectorDraft} draft
 */
function outcome({ isChecking, error, result, isOutdated, input }) {
  if (isChecking) return skeleton();
  if (error) return notice("fail", capitalized(error));
  if (!result || isOutdated) return null;
  const invalid = result.invalid_keys;
  if (!invalid.length) return notice("ok", "The config is valid.");
  const elsewhere = invalid.filter(({ key }) => input.json !== null || input.rows.every((row) => row.key !== key));
  const lines = elsewhere.flatMap(({ key, errors }) => errors.map((text) => `\n${key}: ${text}`));
  return notice("fail", [`The config has ${plural(invalid.length, "invalid key")}.`, lines]);
}

/**
 * @param {Context} context
 * @param {string[]} clusters The Connect clusters, if there are several.
 * @param {Connector["connector"]} [connector] The connector to edit.
 */
export function connectorEditor(context, clusters, connector) {
  /** @type {ConnectorDraft} */
  const draft = draftOf(() => {
    const { name: _, ...config } = connector?.config ?? {};
    /** @type {Input} */
    const input = {
      name: connector?.name ?? "",
      cluster: connector?.connect_cluster ?? clusters[0],
      original: connector && config,
      rows: toRows(config),
      json: null,
    };
    return input;
  });
  const { rows, json, cluster, original } = draft.input;
  const title = connector ? `Edit ${connector.name}` : "Create a connector";
  const back = connector ? connectorLink(context, connector) : context.link("connectors");
  const className = rows.find((row) => row.key === CLASS_KEY)?.value ?? "";
  // A class that is being typed is not looked up.
  const isChosen = connector
    ? connector.class === className
    : pluginsOf(context, cluster).data?.some((each) => each.class === className);
  /** @type {Resource<PluginKey[]>} */
  const known = isChosen
    ? context.get("connector-plugin", { name: className, connect_cluster: cluster }, REFRESH_MS)
    : {};

  const validate = async (/** @type {boolean} */ thenPreview) => {
    const result = await draft.check(context.url("connector/validate"), () => toAction(draft.input));
    if (result?.invalid_keys.length === 0 && thenPreview) {
      const action = toAction(draft.input);
      return openDialog(context, title, action, connectorLink(context, action));
    }
    // A required key that is missing gets a row, so that its error is beside it.
    if (result)
      draft.input.rows = withKeys(
        draft.input.rows,
        result.invalid_keys.map((each) => each.key),
      );
    redraw();
    return revealResult();
  };
  const source = {
    name: "json",
    rows: 16,
    spellcheck: "false",
    oninput: onValue((text) => draft.edit({ json: text })),
  };
  const config =
    json === null
      ? keyRows(rows, {
          original,
          known: known.data ?? [],
          invalid: draft.result?.invalid_keys ?? [],
          change: (changed) => draft.edit({ rows: changed }),
        })
      : field(
          "JSON",
          h("textarea.source", source, json),
          original
            ? "A value with (hidden) keeps its secret only if you leave it unchanged, under the same key."
            : 'A flat object, or {"name": …, "config": {…}}.',
        );
  const modes = segments(
    "Format",
    [
      ["rows", "Keys"],
      ["json", "JSON"],
    ],
    json === null ? "rows" : "json",
    (mode) => switchTo(draft, mode),
  );
  const buttons = h(
    "div.editor-buttons",
    null,
    h("a.button", { href: back }, "Cancel"),
    button("Validate", () => validate(false)),
    button(connector ? "Save…" : "Create…", () => validate(true), "primary"),
  );
  return [
    pageHeader({
      title,
      parent: [connector?.name ?? "Connectors", back],
      note: connector?.connect_cluster && `Connect cluster ${connector.connect_cluster}`,
    }),
    !connector && h("div.card", null, h("div.editor-fields", null, identity(context, draft, clusters, className))),
    card(
      "Config",
      [
        h("div.editor-fields", null, config),
        h("div", { id: "editor-result", "aria-live": "polite" }, outcome(draft)),
        buttons,
      ],
      modes,
    ),
  ];
}
