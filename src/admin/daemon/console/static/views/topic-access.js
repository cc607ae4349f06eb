// A topic's producers, and the ACLs that apply to it.

import { h } from "../lib/dom.js";
import { exact, NONE, plural, time } from "../lib/format.js";
import { actionButton } from "../ui/dialog.js";
import { createAcl } from "../ui/forms.js";
import { card, empty, when } from "../ui/parts.js";
import { whenPolled } from "../ui/polled.js";
import { numbers, table } from "../ui/table.js";
import { aclsNotEnforced, aclTable } from "./security.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Polled, Producer, TopicAcls, TopicDetails } from "../lib/types" */

const REFRESH_MS = 10_000;

/**
 * @param {Context} context
 * @param {TopicDetails} details
 */
export function producersTab(context, { topic }) {
  /** @type {Resource<Polled<Producer> & {omitted_rows: number}>} */
  const source = context.get(`topics/${encodeURIComponent(topic.name)}/producers`, {}, REFRESH_MS);
  const transaction = (/** @type {Producer} */ { open_transactions: [first, ...more] }) =>
    first
      ? `Open from offset ${exact(first[1])} of partition ${first[0]}${more.length ? `, and in ${more.length} more` : ""}`
      : NONE;
  const partitions = (/** @type {Producer} */ { partitions: ids }) =>
    ids.length > 1 && ids.length === topic.partitions ? `All ${exact(ids.length)}` : ids.join(", ");
  const list = (/** @type {Producer[]} */ rows) =>
    table(context, {
      label: "producers",
      rows,
      columns: [
        { title: "Producer ID", cell: (row) => row.id, sort: (row) => row.id },
        numbers("Last record", (row) => row.last_timestamp, time),
        numbers("Epoch", (row) => row.epoch, exact),
        { title: "Partitions", cell: partitions, kind: "prose" },
        { title: "Transaction", cell: transaction, sort: (row) => -row.open_transactions.length, kind: "prose" },
      ],
      sort: "-Last record",
      empty: empty("No idempotent or transactional producers", null, "topics"),
    });
  const omitted = source.data?.omitted_rows;
  const note = h(
    "p.card-note",
    null,
    omitted ? `The list omits ${plural(omitted, "older producer")}. ` : "",
    "Brokers track only idempotent and transactional producers, and by default keep each for a day after its last record.",
  );
  return h("div.card", null, whenPolled(source, list), source.data && note);
}

/** @param {boolean | null} isOpen The value of `allow.everyone.if.no.acl.found`. */
function noAcls(isOpen) {
  const effect =
    isOpen === null
      ? "Only super users may use it, unless the brokers set allow.everyone.if.no.acl.found."
      : isOpen
        ? "Every client may use it, because the brokers set allow.everyone.if.no.acl.found."
        : "Only super users may use it.";
  return empty("No ACL applies to this topic", effect, "security");
}

/**
 * @param {Context} context
 * @param {TopicDetails} details
 */
export function aclsTab(context, { topic }) {
  /** @type {Resource<TopicAcls>} */
  const source = context.get(`topics/${encodeURIComponent(topic.name)}/acls`, {}, REFRESH_MS);
  return card(
    "ACLs that apply to this topic",
    when(source, ({ acls, is_open_without_acls: isOpen }) =>
      acls ? aclTable(context, acls, noAcls(isOpen)) : aclsNotEnforced(),
    ),
    source.data?.acls && actionButton(context, "Add ACL…", createAcl(topic.name), { kind: "small" }),
  );
}
