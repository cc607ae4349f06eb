// The outcome of a query: its progress, its error, or its rows.

import { h } from "../lib/dom.js";
import { download, resultToCsv, resultToJsonLines } from "../lib/export.js";
import { bytes, capitalized, exact, NONE, plural, preciseTime } from "../lib/format.js";
import { isNumber, textOf } from "../lib/query.js";
import { sqlCommand } from "../lib/sql.js";
import { icon } from "../ui/icons.js";
import { formatJson } from "../ui/json.js";
import { button, command, copyButton, empty, muted, notice, skeleton } from "../ui/parts.js";
import { paged, plainTable } from "../ui/table.js";

/** @import { ApiError } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Query } from "../lib/query.js" */
/** @import { QueryColumn, QueryResult } from "../lib/types" */
/** @import { Column } from "../ui/table.js" */

/** Number of characters that a cell shows. A longer value opens in a dialog. */
const PREVIEW_LENGTH = 60;
/** The headings of errors, by HTTP status. */
const ERROR_TITLES = new Map([
  [403, "Not authorized"],
  [422, "The query reached a limit"],
  [429, "The daemon is busy"],
]);

/**
 * @param {string} title
 * @param {string} text
 */
function openValue(title, text) {
  const dialog = /** @type {HTMLDialogElement} */ (h("dialog.dialog", { "aria-label": title, closedby: "any" }));
  const close = { type: "button", "aria-label": "Close", onclick: () => dialog.close() };
  const content = [h("pre", { tabindex: 0 }, formatJson(text) || text), copyButton(text, "Copy the value")];
  dialog.append(
    h("div.dialog-header", null, h("h2", null, title), h("button.icon-button", close, icon("close"))),
    h("div.dialog-body", null, h("div.content.query-value", null, content)),
  );
  dialog.addEventListener("close", () => dialog.remove());
  addEventListener("hashchange", () => dialog.close(), { once: true });
  document.body.append(dialog);
  dialog.showModal();
}

/**
 * @param {QueryColumn} column
 * @param {string} json
 */
function cell({ name, type }, json) {
  if (json === "null" || json === '""') return h("i.muted", null, json === "null" ? "NULL" : "empty");
  const time = type === "TIMESTAMP" && isNumber(json) ? preciseTime(Number(json)) : NONE;
  if (time !== NONE) return h("time", { title: json }, time);
  const text = textOf(json);
  if (text.length <= PREVIEW_LENGTH && !/^[{[]/.test(json) && !/[\r\n]/.test(text)) return text;
  const preview = text.slice(0, PREVIEW_LENGTH).replace(/\s+/g, " ") + (text.length > PREVIEW_LENGTH ? "…" : "");
  return h("button", { type: "button", "aria-haspopup": "dialog", onclick: () => openValue(name, text) }, preview);
}

/**
 * @param {QueryColumn[]} columns
 * @param {string[][]} rows
 */
function resultTable(columns, rows) {
  /** @type {Column<string[]>[]} */
  const shown = columns.map((column, index) => {
    const value = (/** @type {string[]} */ row) => row[index] ?? "null";
    const values = rows.map(value).filter((json) => json !== "null");
    const isNumeric = column.type !== "TIMESTAMP" && values.length > 0 && values.every(isNumber);
    return { title: column.name, cell: (row) => cell(column, value(row)), kind: isNumeric ? "number" : undefined };
  });
  return plainTable("Result", shown, rows, { isCompact: true });
}

/**
 * @param {Context} context
 * @param {QueryResult} result
 */
function resultContent(context, result) {
  const { columns, rows, is_truncated: isTruncated, summary } = result;
  const scanned = `scanned ${plural(summary.scanned_records, "record")} (${bytes(summary.scanned_bytes)})`;
  const took = summary.took_ms < 1000 ? `${summary.took_ms}\u00a0ms` : `${(summary.took_ms / 1000).toFixed(1)}\u00a0s`;
  const save = (/** @type {string} */ name, /** @type {typeof resultToCsv} */ encode) => () =>
    download(name, encode(result));
  const truncated = `The result is truncated after ${plural(rows.length, "row")}, also in an export. The command below returns all rows.`;
  const { visible, pager } = paged(context, rows);
  return [
    h(
      "div.toolbar",
      null,
      h(
        "p",
        { role: "status" },
        h("strong", null, `${exact(rows.length)}${isTruncated ? "+" : ""} ${rows.length === 1 ? "row" : "rows"}`),
        muted(summary.scanned_records ? ` · ${scanned} in ${took}` : ` · ${took}`),
      ),
      h("span.spacer"),
      rows.length > 0 &&
        h(
          "div.actions",
          null,
          muted("Export"),
          button("JSON", save("query.jsonl", resultToJsonLines), "small", "Export JSON"),
          button("CSV", save("query.csv", resultToCsv), "small", "Export CSV"),
        ),
    ),
    h(
      "div.slot",
      null,
      summary.missing.length > 0 && notice("warn", `The result is partial:\n${summary.missing.join("\n")}`),
      isTruncated && notice("warn", truncated),
      summary.warnings.map((warning) => notice("warn", capitalized(warning))),
    ),
    rows.length > 0
      ? // Each page starts at its first row.
        h("div", { "data-key": context.query.get("page") }, resultTable(columns, visible))
      : !isTruncated && empty("No rows", summary.missing.length ? "Nothing matches in the available data." : null),
    pager,
  ];
}

/** @param {ApiError} error */
function errorContent({ status, message, hint }) {
  const title = h("strong", null, ERROR_TITLES.get(status) ?? "The query failed");
  const text = [title, h("p", null, capitalized(message)), hint && h("p", null, `Hint: ${hint}`)];
  return h("div", { role: "alert" }, notice("fail", text));
}

/**
 * @param {Context} context
 * @param {Query} query
 */
export function queryOutcome(context, query) {
  const { result, error, isRunning, startedAt } = query;
  const seconds = Math.round((Date.now() - startedAt) / 1000);
  const progress = [h("div.live", null, seconds > 1 ? `Running for ${seconds} s…` : "Running…"), skeleton()];
  return h(
    "section.card.query-result",
    { "aria-label": "Result", "data-key": startedAt },
    h(
      "div",
      null,
      isRunning && progress,
      query.isCancelled && empty("The query was cancelled"),
      error && errorContent(error),
      result && resultContent(context, result),
    ),
    h(
      "div.query-command",
      null,
      muted(query.zone ? `Equivalent command, once its times have the offset of ${query.zone}` : "Equivalent command"),
      command(sqlCommand(context, query.statement, query.allowsPartial)),
    ),
  );
}
