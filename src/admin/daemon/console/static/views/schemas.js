// The subjects of the Schema Registry, and one subject with its versions.

import { h, onValue } from "../lib/dom.js";
import { capitalized, exact, plural, words } from "../lib/format.js";
import { actionButton } from "../ui/dialog.js";
import { schemaDiff } from "../ui/diff.js";
import { setCompatibility } from "../ui/manage-forms.js";
import { card, copyButton, empty, muted, name, notice, pageHeader, stats, tabs, when } from "../ui/parts.js";
import { numbers, plainTable, table } from "../ui/table.js";
import { schemaEditor, TYPES } from "./schema-editor.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Subject, SubjectRow } from "../lib/types" */
/** @import { Form } from "../ui/dialog.js" */

/** Each refresh queries the registry, and schemas rarely change. */
const REFRESH_MS = 15_000;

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
  if (context.query.has("edit") && context.canChange) return schemaEditor(context);
  const [link, showsDeleted] = [context.link("schemas"), context.query.has("deleted")];
  /** @type {Resource<{rows: SubjectRow[], compatibility: string | null, missing: string[]}>} */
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
      actions: [
        level && context.canChangeCluster && actionButton(context, "Default compatibility…", setCompatibility(level)),
        context.canChange && h("a.button.primary", { href: `${link}?edit` }, "Register schema"),
      ],
    }),
    tabs("Subjects", [
      { label: "Active", href: link, isCurrent: !showsDeleted },
      { label: "Soft-deleted", href: `${link}?deleted`, isCurrent: showsDeleted },
    ]),
    h(
      "div.slot",
      null,
      source.data?.missing.map((fact) => notice("warn", capitalized(fact))),
    ),
    h("div.card", null, showsDeleted ? deletedSubjects(context) : when(source, list)),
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
  const diff = schemaDiff(comparison, `version ${against}`, `version ${version}`);
  return card("Changes", diff, h("label.aside", null, muted("since"), picker));
}

/**
 * Returns the form that deletes a subject or one of its versions.
 * @param {string} subject
 * @param {Subject} shown
 * @returns {Form}
 */
function deletion(subject, { version, versions, deleted_versions: deleted }) {
  const others = [...versions, ...deleted].filter((number) => number !== version).sort((a, b) => b - a);
  /** @type {(number: number) => [string, string]} */
  const option = (number) => [String(number), `Version ${number}${deleted.includes(number) ? " (soft-deleted)" : ""}`];
  return {
    title: `Delete from ${subject}`,
    fields: [
      { name: "version", label: "Delete", options: [...[version, ...others].map(option), ["", "The whole subject"]] },
      {
        name: "mode",
        label: "Mode",
        options: [
          ["", "Soft: existing records stay readable"],
          ["permanent", "Permanent: records with these schemas become unreadable"],
        ],
      },
    ],
    toAction: (values) => ({
      type: "delete_schemas",
      subject,
      version: values.version ? Number(values.version) : undefined,
      permanent: values.mode === "permanent",
    }),
  };
}

/** @param {Context} context */
function deletedSubjects(context) {
  /** @type {Resource<string[]>} */
  const source = context.get("deleted-subjects", undefined, REFRESH_MS);
  const remove = (/** @type {string} */ subject) =>
    actionButton(
      context,
      "Delete permanently…",
      { type: "delete_schemas", subject, permanent: true },
      { kind: "small", description: `Delete permanently: ${subject}` },
    );
  const list = (/** @type {string[]} */ subjects) =>
    subjects.length
      ? plainTable(
          "soft-deleted subjects",
          [
            { title: "Subject", cell: (subject) => name(subject) },
            { title: "Actions", cell: remove, kind: "actions" },
          ],
          subjects,
        )
      : empty("No soft-deleted subjects");
  return when(source, list);
}

/**
 * @param {Context} context
 * @param {string} id
 */
export function subjectView(context, id) {
  const [version, against] = ["version", "against"].map((key) => context.query.get(key) ?? undefined);
  /** @type {Resource<Subject>} */
  const source = context.get("subject", { name: id, version, against }, REFRESH_MS);
  if (context.query.has("edit") && context.canChange)
    return when(source, (subject) => schemaEditor(context, { ...subject, subject: id }));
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
      actions: source.data && [
        versionPicker("Version", source.data.versions, source.data.version, choose),
        context.canChange &&
          h(
            "a.button.primary",
            { href: `${context.link("schemas", id)}?edit${version ? `&version=${source.data.version}` : ""}` },
            "New version",
          ),
        actionButton(context, "Compatibility…", setCompatibility(source.data.compatibility, id)),
        actionButton(context, "Delete…", deletion(id, source.data), {
          kind: "danger",
          afterwards: context.link("schemas"),
        }),
      ],
    }),
    when(source, body),
  ];
}
