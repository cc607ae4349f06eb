// The configs of a topic or a broker.

import { h } from "../lib/dom.js";
import { bytes, duration } from "../lib/format.js";
import { actionButton } from "../ui/dialog.js";
import { editConfig } from "../ui/forms.js";
import { empty, muted, name, segments, when } from "../ui/parts.js";
import { table } from "../ui/table.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Config } from "../lib/types" */

/** @type {Record<string, string>} */
const SOURCES = {
  DYNAMIC_TOPIC_CONFIG: "This topic",
  DYNAMIC_BROKER_CONFIG: "Broker, dynamic",
  DYNAMIC_DEFAULT_BROKER_CONFIG: "Cluster default",
  STATIC_BROKER_CONFIG: "Broker's file",
  DEFAULT_CONFIG: "Default",
};

/**
 * Shows a value, and what a large duration or size amounts to.
 * @param {Config} config
 */
function describe({ name: key, value, is_sensitive: isSensitive }) {
  if (isSensitive || !value) return muted(isSensitive ? "hidden" : value === null ? "not set" : "empty");
  const number = Number(value);
  const format = key.endsWith(".ms") ? duration : key.endsWith(".bytes") ? bytes : undefined;
  const meaning = format && number >= 1024 && (number > Number.MAX_SAFE_INTEGER ? "unlimited" : format(number));
  return [h("code", null, value), meaning && muted(` ${meaning}`)];
}

/**
 * @param {Context} context
 * @param {"topic" | "broker"} kind
 * @param {string} id
 */
export function configTable(context, kind, id) {
  /** @type {Resource<{data: Config[]}>} */
  const configs = context.rest(`${kind}s/${encodeURIComponent(id)}/configs`);
  const [show, target] = [context.query.get("show") ?? "", { resource_type: kind, name: id }];
  const ownSource = kind === "topic" ? "DYNAMIC_TOPIC_CONFIG" : "DYNAMIC_BROKER_CONFIG";
  const actions = (/** @type {Config} */ config) => [
    config.source === ownSource &&
      actionButton(
        context,
        "Remove…",
        { type: "alter_configs", ...target, delete: [config.name] },
        { kind: "small", description: `Remove ${config.name}` },
      ),
    !config.is_read_only &&
      actionButton(context, "Edit…", editConfig(target, config), { kind: "small", description: `Edit ${config.name}` }),
  ];
  const source = (/** @type {Config} */ config) => SOURCES[config.source] ?? config.source;
  const isDefault = (/** @type {Config} */ config) => config.source === "DEFAULT_CONFIG";
  return when(configs, ({ data }) =>
    table(context, {
      label: "configs",
      rows: data,
      columns: [
        { title: "Name", cell: (config) => name(config.name), sort: (config) => config.name },
        { title: "Value", cell: describe, kind: "prose" },
        {
          title: "Source",
          cell: (config) => (isDefault(config) ? muted(source(config)) : h("span.tag", null, source(config))),
          sort: (config) => `${config.source === ownSource ? 0 : isDefault(config) ? 2 : 1} ${config.name}`,
        },
        context.canChange && { title: "Actions", cell: actions, kind: "actions" },
      ],
      sort: "Source",
      text: (config) => `${config.name} ${config.value ?? ""}`,
      keep: (config) => show !== "changed" || !isDefault(config),
      controls: segments(
        "Show",
        [
          ["", "All"],
          ["changed", "Not default"],
        ],
        show,
        (value) => context.setQuery({ show: value, page: "" }),
      ),
      empty: empty("Every config has its default value"),
    }),
  );
}
