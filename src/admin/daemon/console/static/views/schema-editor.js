// The editor for a subject's first or next version.

import { h, onValue } from "../lib/dom.js";
import { capitalized, words } from "../lib/format.js";
import { openDialog } from "../ui/dialog.js";
import { schemaDiff } from "../ui/diff.js";
import { draftOf, field, options, revealResult } from "../ui/draft.js";
import { button, card, muted, notice, pageHeader, skeleton } from "../ui/parts.js";

/** @import { Context } from "../lib/context.js" */
/** @import { SchemaCheck, Subject } from "../lib/types" */
/** @import { Draft } from "../ui/draft.js" */

/** @typedef {{subject: string, type: string, text: string, references: string, normalize: boolean}} Input */

export const TYPES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };
const EXAMPLES = new Map([
  ["AVRO", '{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}'],
  ["PROTOBUF", 'syntax = "proto3";\n\nmessage Order {\n  int64 id = 1;\n}'],
  ["JSON", '{"type": "object", "properties": {"id": {"type": "integer"}}}'],
]);

/** @param {Input} input */
function toRequest({ subject, type, text, references, normalize }) {
  if (!subject.trim()) throw new Error("enter the subject, such as orders-value");
  if (!text.trim()) throw new Error("enter the schema");
  const reference = (/** @type {string} */ line, /** @type {number} */ index) => {
    if (!line.trim()) return [];
    const [, name, target, version] = /^\s*(.+?)\s*=\s*(.+?)(?:@([1-9]\d{0,8}))?\s*$/.exec(line) ?? [];
    if (!name) throw new Error(`references, line ${index + 1}: expected NAME=SUBJECT or NAME=SUBJECT@VERSION`);
    return [{ name, subject: target, version: version ? Number(version) : -1 }];
  };
  return { subject, schema_type: type, schema: text, references: references.split("\n").flatMap(reference), normalize };
}

/** @param {SchemaCheck} check */
function verdict({ existing_version: existing, latest_version: latest, compatibility, reasons, comparison }) {
  const level = `The subject's compatibility level is ${words(compatibility ?? "").toLowerCase()}.`;
  let summary = notice("ok", `The schema is compatible. ${level}`);
  if (existing !== null) summary = notice("ok", `The subject already has this schema, as version ${existing}.`);
  else if (reasons.length) summary = notice("fail", `The schema is incompatible. ${level}`);
  else if (latest === null) summary = notice("ok", "The schema is valid, and would be the subject's first version.");
  const items = reasons.map((reason) => h("li", null, capitalized(reason)));
  return [
    card("Compatibility", [summary, items.length > 0 && h("ul.reasons", null, items)]),
    comparison &&
      card(
        "Changes",
        "error" in comparison
          ? notice("warn", capitalized(comparison.error))
          : schemaDiff(comparison, `version ${latest}`, "the new schema"),
        muted(`since version ${latest}`),
      ),
  ];
}

/**
 * @param {Context} context
 * @param {Subject & {subject: string}} [base] The version to start from.
 */
export function schemaEditor(context, base) {
  /** @type {Draft<Input, SchemaCheck>} */
  const draft = draftOf(() => ({
    subject: base?.subject ?? "",
    type: String(base?.type ?? "AVRO"),
    text: base?.text ?? "",
    references: (base?.references ?? []).map((each) => `${each.name}=${each.subject}@${each.version}`).join("\n"),
    normalize: false,
  }));
  const { input } = draft;
  const title = base ? `New version of ${base.subject}` : "Register a schema";
  const back = base ? context.link("schemas", base.subject) : context.link("schemas");
  const check = async (/** @type {boolean} */ thenPreview) => {
    const result = await draft.check(context.url("subject/check"), () => toRequest(draft.input));
    if (!thenPreview || !result || result.reasons.length || result.existing_version !== null) return revealResult();
    const action = { type: "register_schema", ...toRequest(draft.input) };
    return openDialog(context, title, action, context.link("schemas", draft.input.subject));
  };
  const text = (/** @type {"text" | "references"} */ name) => ({
    name,
    spellcheck: "false",
    oninput: onValue((value) => draft.edit({ [name]: value })),
  });
  const subject = {
    name: "subject",
    value: input.subject,
    readonly: Boolean(base),
    placeholder: "orders-value",
    autocomplete: "off",
    oninput: onValue((value) => draft.edit({ subject: value.trim() })),
  };
  const type = { name: "type", oninput: onValue((value) => draft.edit({ type: value })) };
  const normalize = {
    type: "checkbox",
    name: "normalize",
    checked: input.normalize,
    oninput: () => draft.edit({ normalize: !input.normalize }),
  };
  const form = h(
    "div.editor-fields",
    null,
    h(
      "div.editor-row",
      null,
      field("Subject", h("input", subject)),
      field("Type", h("select", type, options(Object.entries(TYPES), input.type))),
    ),
    field(
      "Schema",
      h("textarea.source", { ...text("text"), rows: 14, placeholder: EXAMPLES.get(input.type) }, input.text),
    ),
    field(
      "References",
      h("textarea", { ...text("references"), rows: 2 }, input.references),
      "For types from other subjects: one NAME=SUBJECT or NAME=SUBJECT@VERSION per line.",
    ),
    h("label.check", null, h("input", normalize), "Normalize, so that the order of properties makes no new version"),
  );
  const buttons = h(
    "div.editor-buttons",
    null,
    h("a.button", { href: back }, "Cancel"),
    button("Check", () => check(false)),
    button("Register…", () => check(true), "primary"),
  );
  const result = [
    draft.isChecking && skeleton(),
    draft.error && notice("fail", capitalized(draft.error)),
    draft.result && !draft.isOutdated && verdict(draft.result),
  ];
  return [
    pageHeader({ title, parent: [base?.subject ?? "Schemas", back] }),
    h("div.card", null, form, buttons),
    h("div.view", { id: "editor-result", "aria-live": "polite" }, result),
  ];
}
