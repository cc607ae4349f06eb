// Open transactions.

import { h } from "../lib/dom.js";
import { duration, NONE, partitionsByTopic } from "../lib/format.js";
import { empty, name, pageHeader, status } from "../ui/parts.js";
import { whenPolled } from "../ui/polled.js";
import { numbers, table } from "../ui/table.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Polled, Transaction } from "../lib/types" */

/** @param {Context} context */
export function transactionsView(context) {
  /** @type {Resource<Polled<Transaction>>} */
  const source = context.get("transactions");
  const timeout = (/** @type {number | null} */ ms) =>
    ms !== null && ms < 0 ? `${duration(-ms)} overdue` : duration(ms);
  const orNone = (/** @type {number | null} */ id) => String(id ?? NONE);
  const list = (/** @type {Transaction[]} */ rows) =>
    table(context, {
      label: "transactions",
      rows,
      columns: [
        { title: "Transactional ID", cell: (row) => (row.id ? name(row.id) : NONE), sort: (row) => row.id ?? "" },
        { title: "State", cell: (row) => status(row.level, row.state) },
        { title: "Partitions", cell: (row) => partitionsByTopic(row.partitions).join("; ") || NONE, kind: "prose" },
        numbers("Producer ID", (row) => row.producer_id, String, true),
        numbers("Coordinator", (row) => row.coordinator, orNone, true),
        numbers("Open for", (row) => row.open_ms, duration),
        numbers("Times out in", (row) => row.left_ms, timeout),
      ],
      sort: "-Open for",
      text: (row) => `${row.id ?? row.state} ${partitionsByTopic(row.partitions).join(" ")}`,
      empty: empty(
        "No open transactions",
        [
          "A hanging one appears here once the health checks have found it. To search now, run ",
          h("code", null, context.command("logbus transactions find-hanging")),
        ],
        "transactions",
      ),
    });
  const note = "An open transaction holds back read_committed consumers of its partitions.";
  return [pageHeader({ title: "Transactions", note }), h("div.card", null, whenPolled(source, list))];
}
