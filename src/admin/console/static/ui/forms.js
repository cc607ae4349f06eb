// The forms of the actions that need input.

import { words } from "../lib/format.js";

/** @import { Config, Topic } from "../lib/types" */
/** @import { Form } from "./dialog.js" */

const optionalNumber = (text = "") => (text.trim() ? Number(text) : undefined);
const constants = (/** @type {string} */ list) =>
  list.split(" ").map((constant) => /** @type {[string, string]} */ ([constant, words(constant)]));

/**
 * Parses lines of `NAME=VALUE`.
 * @param {string} label
 * @returns {[string, string][]}
 */
function pairs(label, text = "") {
  return text.split(/\r?\n/).flatMap((line, index) => {
    const at = line.indexOf("=");
    if (!line.trim()) return [];
    if (at < 1) throw new Error(`${label}, line ${index + 1}: expected NAME=VALUE`);
    return [[line.slice(0, at).trim(), line.slice(at + 1).trim()]];
  });
}

/** @type {Form} */
export const CREATE_TOPIC = {
  title: "Create a topic",
  fields: [
    { name: "topic", label: "Name", isRequired: true },
    { name: "partitions", label: "Partitions", type: "number", placeholder: "The broker's default" },
    { name: "replication", label: "Replication factor", type: "number", placeholder: "The broker's default" },
    {
      name: "configs",
      label: "Configs",
      type: "lines",
      placeholder: "retention.ms=86400000",
      help: "One NAME=VALUE per line.",
    },
  ],
  toAction: (values) => ({
    type: "create_topic",
    topic: values.topic?.trim(),
    partitions: optionalNumber(values.partitions),
    replication_factor: optionalNumber(values.replication),
    configs: Object.fromEntries(pairs("Configs", values.configs)),
  }),
};

/**
 * @param {Topic} topic
 * @returns {Form}
 */
export function addPartitions({ name, partitions }) {
  return {
    title: `Add partitions to ${name}`,
    fields: [
      {
        name: "total",
        label: "New number of partitions",
        type: "number",
        value: String(partitions + 1),
        isRequired: true,
      },
    ],
    toAction: (values) => ({ type: "add_partitions", topic: name, partitions: Number(values.total) }),
  };
}

/**
 * @param {string} topic
 * @returns {Form}
 */
export function produce(topic) {
  return {
    title: `Produce a record to ${topic}`,
    fields: [
      { name: "key", label: "Key", placeholder: "None" },
      { name: "value", label: "Value", type: "lines", isShown: (values) => !values.tombstone },
      { name: "tombstone", label: "Send a null value (a tombstone)", type: "checkbox" },
      { name: "headers", label: "Headers", type: "lines", help: "One NAME=VALUE per line." },
      { name: "partition", label: "Partition", type: "number", placeholder: "Chosen by the key" },
      { name: "raw", label: "Send as plain text, even if the topic has a schema", type: "checkbox" },
    ],
    toAction: (values) => ({
      type: "produce",
      topic,
      partition: optionalNumber(values.partition),
      raw: Boolean(values.raw),
      key: values.key || null,
      value: values.tombstone ? null : values.value,
      headers: pairs("Headers", values.headers).map(([name, value]) => ({ name, value })),
    }),
  };
}

/**
 * @param {{resource_type: string, name: string}} resource
 * @param {Config} config
 * @returns {Form}
 */
export function editConfig(resource, { name, value, is_sensitive: isSensitive }) {
  return {
    title: `Edit ${name}`,
    fields: [{ name: "value", label: "Value", type: isSensitive ? "password" : "text", value: value ?? "" }],
    toAction: (values) => ({ type: "alter_configs", ...resource, set: { [name]: values.value } }),
  };
}

/**
 * @param {string} group
 * @param {string[]} topics
 * @returns {Form}
 */
export function resetOffsets(group, topics) {
  const target = (/** @type {string} */ to) => (/** @type {Record<string, string>} */ values) => values.to === to;
  /** @type {[string, string][]} */
  const targets = [
    ["time", "A time"],
    ["earliest", "The earliest offset"],
    ["latest", "The latest offset"],
    ["offset", "An offset"],
    ["shift", "The committed offset, shifted"],
  ];
  return {
    title: `Reset the offsets of ${group}`,
    fields: [
      {
        name: "topic",
        label: "Topic",
        options: [
          ["", "All topics of the group"],
          ...topics.map((topic) => /** @type {[string, string]} */ ([topic, topic])),
        ],
      },
      {
        name: "partitions",
        label: "Partitions",
        placeholder: "All, or a list such as 0,3",
        isShown: (values) => Boolean(values.topic),
      },
      { name: "to", label: "Reset to", options: targets },
      {
        name: "time",
        label: "Time",
        value: "-1h",
        help: "Such as -1h, yesterday 14:00Z or 2026-11-22T14:00:00Z.",
        isRequired: true,
        isShown: target("time"),
      },
      { name: "offset", label: "Offset", type: "number", isRequired: true, isShown: target("offset") },
      {
        name: "shift",
        label: "Records",
        help: "A negative number shifts back.",
        isRequired: true,
        isShown: target("shift"),
      },
    ],
    toAction: (values) => {
      const list = values.topic && values.partitions?.trim();
      if (list && !/^\d+(\s*,\s*\d+)*$/.test(list)) throw new Error("Partitions: expected numbers separated by commas");
      const partitions = list ? list.split(",").map(Number) : undefined;
      return {
        type: "reset_offsets",
        group,
        topic: values.topic || undefined,
        partitions,
        to: values.to,
        value: values[values.to ?? ""],
      };
    },
  };
}

/**
 * @param {number} broker
 * @returns {Form}
 */
export function drain(broker) {
  return {
    title: `Drain broker ${broker}`,
    fields: [
      {
        name: "throttle",
        label: "Replication throttle",
        value: "50MB",
        help: "Bytes per second for each broker.",
        isRequired: true,
      },
    ],
    toAction: (values) => ({ type: "drain_broker", broker, throttle: values.throttle }),
  };
}

/** @type {Form} */
export const CREATE_ACL = {
  title: "Add an ACL",
  fields: [
    { name: "principal", label: "Principal", placeholder: "User:alice", isRequired: true },
    { name: "permission", label: "Permission", options: constants("ALLOW DENY") },
    {
      name: "operation",
      label: "Operation",
      options: constants(
        "READ WRITE DESCRIBE CREATE DELETE ALTER DESCRIBE_CONFIGS ALTER_CONFIGS CLUSTER_ACTION IDEMPOTENT_WRITE ALL",
      ),
    },
    { name: "resource_type", label: "Resource type", options: constants("TOPIC GROUP TRANSACTIONAL_ID CLUSTER") },
    {
      name: "resource_name",
      label: "Resource name",
      help: "* matches every name.",
      isRequired: true,
      isShown: (values) => values.resource_type !== "CLUSTER",
    },
    {
      name: "pattern_type",
      label: "Pattern",
      options: constants("LITERAL PREFIXED"),
      isShown: (values) => values.resource_type !== "CLUSTER",
    },
    { name: "host", label: "Host", value: "*", isRequired: true },
  ],
  toAction: (values) => ({
    type: "create_acl",
    ...values,
    ...(values.resource_type === "CLUSTER" && { resource_name: "kafka-cluster", pattern_type: "LITERAL" }),
  }),
};

/** @type {Form} */
export const SET_QUOTA = {
  title: "Set a quota",
  fields: [
    { name: "user", label: "User", placeholder: "A name, or <default>" },
    { name: "client_id", label: "Client ID", placeholder: "An ID, or <default>" },
    {
      name: "quota",
      label: "Quota",
      options: ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"].map(
        (name) => [name, name],
      ),
    },
    { name: "value", label: "Value", type: "number", isRequired: true },
  ],
  toAction: (values) => ({
    type: "alter_quota",
    user: values.user || undefined,
    client_id: values.client_id || undefined,
    set: { [values.quota ?? ""]: Number(values.value) },
  }),
};
