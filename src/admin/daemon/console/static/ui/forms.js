// The forms of the actions that need input.

import { request } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { words } from "../lib/format.js";

/** @import { Context } from "../lib/context.js" */
/** @import { Config, Content, KafkaRecord, Partition, SupervisedGroup, Topic, User } from "../lib/types" */
/** @import { Field, Form } from "./dialog.js" */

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

/**
 * Parses numbers that are separated by commas. Returns nothing for an empty text.
 * @param {string} label
 */
function ids(label, text = "") {
  if (!text.trim()) return undefined;
  if (!/^\s*\d{1,9}(\s*,\s*\d{1,9})*\s*$/.test(text)) throw new Error(`${label}: expected numbers separated by commas`);
  return text.split(",").map(Number);
}

/** Returns the condition of a field that belongs to one choice of the field `to`. */
const target = (/** @type {string} */ to) => (/** @type {Record<string, string>} */ values) => values.to === to;

/** @type {Field} */
const PARTITIONS = { name: "partitions", label: "Partitions", placeholder: "All, or a list such as 0,3" };
/** @type {Field} */
const TIME = {
  name: "time",
  label: "Time",
  type: "time",
  isRequired: true,
  isShown: target("time"),
};
/** @type {Field} */
const OFFSET = { name: "offset", label: "Offset", type: "number", isRequired: true, isShown: target("offset") };
/** @type {Field} */
const THROTTLE = {
  name: "throttle",
  label: "Replication throttle",
  value: "50MB",
  help: "Bytes per second for each broker.",
  isRequired: true,
};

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

const TRIM_BY_TIME =
  "Each partition is deleted up to its first record at or after this time. Older records behind that one stay.";

/**
 * @param {string} topic
 * @returns {Form}
 */
export function deleteRecords(topic) {
  /** @type {[string, string][]} */
  const targets = [
    ["time", "Records before a time"],
    ["offset", "Records before an offset"],
    ["end", "All records"],
  ];
  return {
    title: `Delete records of ${topic}`,
    fields: [
      PARTITIONS,
      { name: "to", label: "Delete", options: targets },
      { ...TIME, footer: () => h("p.muted", null, TRIM_BY_TIME) },
      { ...OFFSET, help: "The record at this offset is the first one that stays." },
    ],
    toAction: ({ partitions, to, time, offset }) => ({
      type: "delete_records",
      topic,
      partitions: ids("Partitions", partitions),
      ...(to === "end" ? { all: true } : to === "time" ? { time } : { offset }),
    }),
  };
}

/**
 * @param {Topic} topic
 * @returns {Form}
 */
export function setReplicationFactor({ name, replication_factor: factor, min_isr: minIsr }) {
  const limit = minIsr === null ? "" : `, and min.insync.replicas is ${minIsr}`;
  return {
    actionType: "set_replication_factor",
    title: `Change the replication factor of ${name}`,
    fields: [
      {
        name: "factor",
        label: "New replication factor",
        type: "number",
        help: `It is now ${factor}${limit}. New replicas go to the racks that have the fewest.`,
        isRequired: true,
      },
      THROTTLE,
    ],
    toAction: (values) => ({
      type: "set_replication_factor",
      topic: name,
      replication_factor: Number(values.factor),
      throttle: values.throttle,
    }),
  };
}

/**
 * Returns the form for one partition, for partitions of one topic, or for any topic.
 * @param {Partial<Pick<Partition, "topic" | "partition" | "replicas">>} [subject]
 * @returns {Form}
 */
export function reassign({ topic, partition, replicas } = {}) {
  /** @type {[string, string][]} */
  const targets = [
    ["onto", "Spread over brokers"],
    ["replicas", "Set the exact replicas"],
  ];
  const brokers = { placeholder: "Broker IDs, such as 1,2,3", isRequired: true };
  return {
    actionType: "reassign_partitions",
    title: `Reassign partitions${topic === undefined ? "" : ` of ${topic}`}`,
    fields: [
      { name: "topic", label: "Topic", value: topic, isRequired: true, isShown: () => topic === undefined },
      { ...PARTITIONS, value: partition?.toString() },
      { name: "to", label: "Placement", options: targets, value: replicas && "replicas" },
      {
        ...brokers,
        name: "onto",
        label: "Brokers",
        help: "Each partition keeps its replication factor, and its replicas are spread over the racks.",
        isShown: target("onto"),
      },
      {
        ...brokers,
        name: "replicas",
        label: "Replicas",
        value: replicas?.join(","),
        help: "The first one is the preferred leader.",
        isShown: target("replicas"),
      },
      THROTTLE,
    ],
    toAction: (values) => ({
      type: "reassign_partitions",
      topic: values.topic?.trim(),
      partitions: ids("Partitions", values.partitions),
      ...(values.to === "onto"
        ? { onto: ids("Brokers", values.onto) ?? [] }
        : { replicas: ids("Replicas", values.replicas) ?? [] }),
      throttle: values.throttle,
    }),
  };
}

/**
 * The latest schema of a topic's keys or values, with an example or the reason why it has none.
 * @typedef {{subject: string, version: number, schema: string, example: string | null, error: string | null}} Example
 */

/** Maximum height of a field that starts with an example. */
const MAX_EXAMPLE_ROWS = 12;

/**
 * Returns a field that starts with an example, and shows the schema below it.
 * @param {Context} context
 * @param {Field} field
 * @param {Example} example
 * @returns {Field}
 */
function withExample(context, field, { subject, version, schema, example, error }) {
  const lines = example?.split("\n").length ?? 4;
  // A new tab keeps what the user has typed.
  const link = { href: context.link("schemas", subject), target: "_blank" };
  return {
    ...field,
    type: "lines",
    value: example ?? "",
    rows: Math.min(lines, MAX_EXAMPLE_ROWS),
    help: error ? `There is no example: ${error}.` : "JSON that is encoded with the schema. It starts as an example.",
    footer: () =>
      h(
        "details.field-schema",
        null,
        h("summary", null, `Schema ${subject}, version ${version}`),
        h("pre", { tabindex: 0 }, schema),
        h("a", link, "Open the subject in a new tab"),
      ),
  };
}

/**
 * Returns the form for a new record, which starts with examples from the topic's schemas.
 * @param {string} topic
 * @returns {Form}
 */
export function produce(topic) {
  const form = emptyRecord(topic);
  const load = async (/** @type {Context} */ context) => {
    try {
      /** @type {Record<string, Example | null>} */
      const examples = await request(context.url(`topics/${encodeURIComponent(topic)}/example`));
      const fields = form.fields.map((field) => {
        const example = examples[field.name];
        return example ? withExample(context, field, example) : field;
      });
      return { ...form, fields };
    } catch (error) {
      // Plain text can be produced without the registry.
      return { ...form, warning: `Cannot load the topic's schemas: ${/** @type {Error} */ (error).message}` };
    }
  };
  return { ...form, load };
}

/**
 * @param {string} topic
 * @returns {Form}
 */
function emptyRecord(topic) {
  return {
    actionType: "produce",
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
 * Returns whether the page has all of a key or a value, in a form that can be encoded again.
 * @param {Content | null} content
 */
function isEditable(content) {
  if (content === null || content.type !== "STRING" || content.is_truncated || content.error) return false;
  return !content.schema || (content.schema.id !== undefined && !content.schema.format);
}

/**
 * Returns whether a line of `NAME=VALUE` can hold a header without changing it.
 * @param {KafkaRecord["headers"][number]} header
 */
function fitsLine({ name, value }) {
  const isPlain = (text = "") => text === text.trim() && !/\p{Cc}/u.test(text);
  return /^[^=…\uFFFD]+$/.test(name) && isPlain(name) && isEditable(value) && isPlain(value?.data);
}

/**
 * Gives edited text the line ends of its original, which a text area has replaced with LF.
 * @param {string} edited
 * @param {string} original
 */
function withLineEnds(edited, original) {
  const lineEnd = /\r\n|\r|\n/g;
  const ends = original.match(lineEnd) ?? [];
  let index = 0;
  return edited.replace(lineEnd, () => ends[index++] ?? ends.at(-1) ?? "\n");
}

/**
 * Returns the field that chooses between the origin of a dead letter and its own topic.
 * @param {string} topic
 * @param {string} origin
 * @returns {Field}
 */
function destination(topic, origin) {
  return {
    name: "to",
    label: "Send to",
    options: [
      [origin, `${origin} (its origin)`],
      [topic, `${topic} (this topic)`],
    ],
    help: `To send all dead letters back, run: logbus redrive ${topic}`,
  };
}

/**
 * The daemon copies the bytes of each part that the user does not change.
 * @param {string} topic
 * @param {KafkaRecord} record
 * @param {boolean} hasMask Whether the page may show placeholders instead of some fields.
 * @returns {Form}
 */
export function resend(topic, record, hasMask) {
  const { partition, offset, origin } = record;
  const isHidden = (/** @type {Content | null} */ content) => hasMask && Boolean(content?.data.includes("[hidden"));
  const isMasked = isHidden(record.key) || isHidden(record.value);

  // The daemon also copies each header that the text field cannot hold.
  const lines = record.headers.filter((header) => fitsLine(header) && !isHidden(header.value));
  const kept = record.headers.filter((header) => !lines.includes(header));
  const keptNames = [...new Set(kept.map((header) => header.name))].join(", ");
  const keptNote = kept.length ? ` These keep their bytes: ${keptNames}.` : "";
  const hasAllHeaders = !record.headers.at(-1)?.name.startsWith("… and ");
  const headerText = lines.map(({ name, value }) => `${name}=${value?.data}`).join("\n");

  const textOf = (/** @type {Content | null} */ content) => (isEditable(content) ? content?.data : undefined);
  /** @type {Record<string, string | undefined>} */
  const shown = isMasked
    ? {}
    : { key: textOf(record.key), value: textOf(record.value), headers: hasAllHeaders ? headerText : undefined };

  /** @type {Field[]} */
  const parts = [
    {
      name: "key",
      label: "Key",
      type: /[\r\n]/.test(shown.key ?? "") ? "lines" : "text",
      value: shown.key,
      help: "A new key selects its own partition.",
    },
    { name: "value", label: "Value", type: "lines", value: shown.value },
    {
      name: "headers",
      label: "Headers",
      type: "lines",
      value: shown.headers,
      help: `One NAME=VALUE per line.${keptNote}`,
    },
  ];
  const editable = parts.filter((field) => field.value !== undefined);
  const fixed = parts.filter((field) => field.value === undefined).map((field) => field.name);
  const reason = isMasked ? "the record has masked fields" : "null, binary or truncated";

  return {
    actionType: "resend_record",
    title: `Send offset ${offset} of ${topic}-${partition} again`,
    note: fixed.length ? `Sent unchanged (${reason}): ${fixed.join(", ")}.` : undefined,
    fields: origin && origin !== topic ? [destination(topic, origin), ...editable] : editable,
    toAction: (values) => {
      const edit = (/** @type {string} */ part) => {
        const text = values[part] && withLineEnds(values[part], shown[part] ?? "");
        return text === shown[part] ? undefined : text;
      };
      const headers = () => pairs("Headers", values.headers).map(([name, value]) => ({ name, value }));
      return {
        type: "resend_record",
        topic,
        partition,
        offset,
        to: values.to,
        key: edit("key"),
        value: edit("value"),
        headers: values.headers === shown.headers ? undefined : headers(),
        kept_headers: kept.map((header) => record.headers.indexOf(header)),
      };
    },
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
      { ...PARTITIONS, isShown: (values) => Boolean(values.topic) },
      { name: "to", label: "Reset to", options: targets },
      { ...TIME, value: "-1h" },
      OFFSET,
      {
        name: "shift",
        label: "Records",
        help: "A negative number shifts back.",
        isRequired: true,
        isShown: target("shift"),
      },
    ],
    toAction: (values) => ({
      type: "reset_offsets",
      group,
      topic: values.topic || undefined,
      partitions: values.topic ? ids("Partitions", values.partitions) : undefined,
      to: values.to,
      value: values[values.to ?? ""],
    }),
  };
}

/**
 * @param {string} group
 * @param {string[]} topics
 * @returns {Form}
 */
export function deleteOffsets(group, topics) {
  const help = "The group keeps its offsets for other topics. No member may be subscribed to this one.";
  return {
    title: `Delete offsets of ${group}`,
    fields: [{ name: "topic", label: "Topic", options: topics.map((topic) => [topic, topic]), help }],
    toAction: ({ topic }) => ({ type: "delete_offsets", group, topic }),
  };
}

/**
 * @param {string} group
 * @param {SupervisedGroup} current
 * @returns {Form}
 */
export function declareGroup(group, current) {
  /** @type {[string, string][]} */
  const roles = [
    ["service", "Service: it should always run"],
    ["job", "Job: it runs from time to time"],
    ["ignored", "Ignored: report nothing about it"],
    ["none", "Remove its declaration"],
  ];
  const hasLimit = (/** @type {Record<string, string>} */ { role }) => role === "service" || role === "job";
  return {
    title: `Declare ${group}`,
    note: "The declaration is stored in the cluster, and applies to everyone who monitors it.",
    fields: [
      { name: "role", label: "Role", options: roles, value: current.is_ignored ? "ignored" : (current.role ?? "job") },
      {
        name: "limit",
        label: "Limit",
        placeholder: "The default, or a time such as 2h",
        help: "How long a record may wait. For a job, this also applies between its runs.",
        isShown: hasLimit,
      },
    ],
    toAction: (values) => ({
      type: "declare_group",
      group,
      role: values.role === "none" ? undefined : values.role,
      limit: (hasLimit(values) && values.limit?.trim()) || undefined,
    }),
  };
}

/**
 * @param {number} broker
 * @returns {Form}
 */
export function drain(broker) {
  return {
    actionType: "drain_broker",
    title: `Drain broker ${broker}`,
    fields: [THROTTLE, { name: "cordon", label: "Keep new partitions off the broker", type: "checkbox", value: "on" }],
    toAction: (values) => ({ type: "drain_broker", broker, throttle: values.throttle, cordon: Boolean(values.cordon) }),
  };
}

/** @returns {Form} */
export function rebalance() {
  return {
    actionType: "rebalance",
    title: "Balance the brokers",
    fields: [THROTTLE],
    toAction: (values) => ({ type: "rebalance", throttle: values.throttle }),
  };
}

/**
 * @param {string} [topic]
 * @returns {Form}
 */
export const createAcl = (topic) => ({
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
      value: topic,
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
});

/**
 * Returns the form that creates a user, or changes the password of an existing one.
 * @param {User} [user]
 * @returns {Form}
 */
export function setPassword(user) {
  const current = user?.credentials.at(-1);
  return {
    title: user ? `Change the password of ${user.user_name}` : "Create a user",
    fields: [
      { name: "user", label: "Name", isRequired: true, isShown: () => !user },
      { name: "password", label: "Password", type: "password", isRequired: true },
      { name: "repeated", label: "Repeat the password", type: "password", isRequired: true },
      {
        name: "mechanism",
        label: "Mechanism",
        options: ["SCRAM-SHA-512", "SCRAM-SHA-256"].map((name) => [name, name]),
        value: current?.mechanism,
      },
      {
        name: "iterations",
        label: "Iterations",
        type: "number",
        value: String(current?.iterations ?? 4096),
        help: "From 4096 to 16384. More make the password harder to guess.",
      },
    ],
    toAction: ({ user: name, password, repeated, mechanism, iterations }) => {
      if (password !== repeated) throw new Error("the two passwords differ");
      return {
        type: "set_password",
        user: user?.user_name ?? name?.trim(),
        password,
        mechanism,
        iterations: optionalNumber(iterations),
      };
    },
  };
}

/**
 * Returns the form that selects which of a user's credentials to delete.
 * @param {User} user
 * @returns {Form}
 */
export function deleteCredentials({ user_name: user, credentials }) {
  /** @type {[string, string][]} */
  const single = credentials.map(({ mechanism }) => [mechanism, `Only ${mechanism}`]);
  return {
    title: `Delete user ${user}`,
    fields: [{ name: "mechanism", label: "Credentials", options: [["", "All credentials"], ...single] }],
    toAction: ({ mechanism }) => ({ type: "delete_user", user, mechanism: mechanism || undefined }),
  };
}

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
