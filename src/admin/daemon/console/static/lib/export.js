// Exports records and query results to files.

import { isNumber, textOf } from "./query.js";

/** @import { Content, KafkaRecord, QueryResult } from "./types" */

/**
 * Returns a field of the export. Binary and truncated content is marked by further fields, so it cannot pass for text.
 * @param {string} name
 * @param {Content | null} content
 */
function fields(name, content) {
  return {
    [name]: content?.data ?? null,
    ...(content?.type === "BINARY" && { [`${name}_encoding`]: "base64" }),
    ...(content?.schema && { [`${name}_schema`]: content.schema }),
    ...(content?.error && { [`${name}_error`]: content.error }),
    ...(content?.is_truncated && { [`${name}_truncated`]: true }),
  };
}

/**
 * @param {string} topic
 * @param {KafkaRecord} record
 * @returns {Record<string, unknown>}
 */
function flatten(topic, { partition, offset, timestamp, key, value, headers }) {
  const list = headers.map((header) => ({ name: header.name, ...fields("value", header.value) }));
  return { topic, partition, offset, timestamp, ...fields("key", key), ...fields("value", value), headers: list };
}

/**
 * @param {string} topic
 * @param {KafkaRecord[]} records
 */
export function toJsonLines(topic, records) {
  const line = (/** @type {KafkaRecord} */ record) => {
    // Decoded JSON is inserted as text, because parsing it would round large numbers.
    const member = (/** @type {[string, unknown]} */ [name, value]) => {
      const content = name === "key" || name === "value" ? record[name] : null;
      const isDecoded = content?.schema && !content.error && !content.is_truncated;
      return `"${name}":${isDecoded ? content.data : JSON.stringify(value)}`;
    };
    return `{${Object.entries(flatten(topic, record)).map(member).join(",")}}\n`;
  };
  return records.map(line).join("");
}

/**
 * @param {string} topic
 * @param {KafkaRecord[]} records
 */
export function toCsv(topic, records) {
  const rows = records.map((record) => flatten(topic, record));
  const columns = [...new Set(rows.flatMap(Object.keys))];
  const cell = (/** @type {unknown} */ value) => {
    if (value === null || value === undefined || typeof value === "number") return value ?? "";
    return csvText(typeof value === "string" ? value : JSON.stringify(value));
  };
  return [columns, ...rows.map((row) => columns.map((column) => cell(row[column])))]
    .map((line) => `${line.join(",")}\r\n`)
    .join("");
}

/** @param {string} text */
function csvText(text) {
  // A spreadsheet would run a cell that starts like a formula.
  return `"${(/^\s*[=+\-@]|^[\t\r]/.test(text) ? `'${text}` : text).replaceAll('"', '""')}"`;
}

/** @param {QueryResult} result */
export function resultToJsonLines({ columns, rows }) {
  const names = columns.map((column) => JSON.stringify(column.name));
  return rows.map((row) => `{${row.map((json, index) => `${names[index]}:${json}`).join(",")}}\n`).join("");
}

/**
 * Writes NULL as an empty field, and empty text as `""`.
 * @param {QueryResult} result
 */
export function resultToCsv({ columns, rows }) {
  const cell = (/** @type {string} */ json) => (json === "null" ? "" : isNumber(json) ? json : csvText(textOf(json)));
  const lines = [columns.map((column) => csvText(column.name)), ...rows.map((row) => row.map(cell))];
  return lines.map((line) => `${line.join(",")}\r\n`).join("");
}

/**
 * @param {string} name
 * @param {string} text
 */
export function download(name, text) {
  const href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 10_000);
}
