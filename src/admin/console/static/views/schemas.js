// The subjects of the Schema Registry, and one subject with its versions.

import { h, onValue } from "../lib/dom.js";
import { capitalized, exact, plural, words } from "../lib/format.js";
import { card, copyButton, empty, muted, name, notice, pageHeader, stats, status, when } from "../ui/parts.js";
import { numbers, plainTable, table } from "../ui/table.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Subject, SubjectRow } from "../lib/types" */

/** Each refresh queries the registry, and schemas rarely change. */
const REFRESH_MS = 15_000;
const TYPES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };

/** @param {keyof typeof TYPES} type */
export const typeName = (type) => TYPES[type];

/** @param {Context} context */
export function schemasView(context) {
  if (!context.cluster.has_registry) {
    const code = (/** @type {string} */ text) => h("code", null, text);
    const how = [
      "Start ",
      code("logbus admin"),
      " with ",
      code("--schema-registry"),
      " or ",
      code("--serve-schema-registry"),
      ".",
    ];
    return [
      pageHeader({ title: "Schemas" }),
      h("div.card", null, empty("No Schema Registry is configured", how, "schemas")),
    ];
  }
  /** @type {Resource<{rows: SubjectRow[], compatibility: string | null}>} */
  const source = context.get("subjects", undefined, REFRESH_MS);
  const level = source.data?.compatibility;
  const list = (/** @type {{rows: SubjectRow[]}} */ { rows }) =>
    table(context, {
      label: "subjects",
      rows,
      columns: [
        {
          title: "Subject",
          cell: (row) => name(row.subject, context.link("schemas", row.subject)),
          sort: (row) => row.subject,
        },
        { title: "Type", cell: (row) => typeName(row.type), sort: (row) => row.type },
        numbers("Latest version", (/** @type {SubjectRow} */ row) => row.version, exact),
        numbers("Schema ID", (/** @type {SubjectRow} */ row) => row.id, String),
      ],
      sort: "Subject",
      text: (row) => `${row.subject} ${row.type}`,
      empty: empty(
        "No subjects",
        ["Register a schema with ", h("code", null, "logbus schemas register"), "."],
        "schemas",
      ),
    });
  return [
    pageHeader({
      title: "Schemas",
      note: level && `The default compatibility level is ${words(level).toLowerCase()}.`,
    }),
    h("div.card", null, when(source, list)),
  ];
}

/**
 * @param {string} label
 * @param {number[]} versions
 * @param {number | null} current
 * @param {(value: string) => void} choose
 */
function versionPicker(label, versions, current, choose) {
  const option = (/** @type {number} */ number) =>
    h("option", { value: number, selected: number === current }, `Version ${number}`);
  return h("select", { "aria-label": label, onchange: onValue(choose) }, versions.toReversed().map(option));
}

/** @param {string} diff */
function diffLines(diff) {
  const line = (/** @type {string} */ text) => {
    if (text.startsWith("@@")) return h("span.muted", null, "…\n");
    return h(text.startsWith("+") ? "ins" : text.startsWith("-") ? "del" : "span", null, `${text}\n`);
  };
  const lines = diff.trimEnd().split("\n");
  // A diff that starts at the first line omits nothing before it.
  return lines.slice(/^@@ -1\b/.test(diff) ? 1 : 0).map(line);
}

/**
 * @param {Context} context
 * @param {Subject} subject
 */
function changes(context, { comparison, against, versions, version }) {
  if (!comparison) return null;
  const others = versions.filter((number) => number !== version);
  const picker = versionPicker("Version to compare with", others, against, (value) =>
    context.setQuery({ against: value }),
  );
  if ("error" in comparison) return card("Changes from", notice("warn", capitalized(comparison.error)), picker);
  const verdict = (
    /** @type {string[]} */ reasons,
    /** @type {string} */ direction,
    /** @type {string} */ reader,
    /** @type {string} */ writer,
  ) =>
    h(
      "li",
      null,
      status(
        reasons.length ? "warn" : "ok",
        reasons.length ? `Not ${direction} compatible` : `${capitalized(direction)} compatible`,
      ),
      muted(`Version ${reader} ${reasons.length ? "cannot" : "can"} read the records of version ${writer}.`),
      reasons.map((reason) => h("p", null, capitalized(reason))),
    );
  const verdicts = [
    verdict(comparison.backward, "backward", String(version), String(against)),
    verdict(comparison.forward, "forward", String(against), String(version)),
  ];
  const diff = comparison.diff
    ? h("pre.schema", { tabindex: 0 }, diffLines(comparison.diff))
    : empty("The schemas are the same");
  return card("Changes", [diff, h("ul.verdicts", null, verdicts)], h("label.aside", null, muted("since"), picker));
}

/**
 * @param {Context} context
 * @param {string} id
 */
export function subjectView(context, id) {
  const [version, against] = ["version", "against"].map((key) => context.query.get(key) ?? undefined);
  /** @type {Resource<Subject>} */
  const source = context.get("subject", { name: id, version, against }, REFRESH_MS);
  const body = (/** @type {Subject} */ subject) => [
    stats([
      { label: "Version", value: subject.version, note: `of ${plural(subject.versions.length, "version")}` },
      { label: "Schema ID", value: subject.id },
      { label: "Type", value: typeName(subject.type) },
      { label: "Compatibility", value: words(subject.compatibility) },
    ]),
    changes(context, subject),
    card("Schema", h("pre.schema", { tabindex: 0 }, subject.text), copyButton(subject.text, "Copy the schema")),
    subject.references.length > 0 &&
      card(
        "References",
        plainTable(
          "references",
          [
            { title: "Name", cell: (each) => name(each.name) },
            {
              title: "Subject",
              cell: (each) => name(each.subject, `${context.link("schemas", each.subject)}?version=${each.version}`),
            },
            { title: "Version", cell: (each) => each.version, kind: "number" },
          ],
          subject.references,
        ),
      ),
  ];
  const choose = (/** @type {string} */ value) => context.setQuery({ version: value, against: "" });
  return [
    pageHeader({
      title: id,
      parent: ["Schemas", context.link("schemas")],
      actions: source.data && versionPicker("Version", source.data.versions, source.data.version, choose),
    }),
    when(source, body),
  ];
}
