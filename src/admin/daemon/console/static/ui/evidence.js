// The evidence of a problem, with its fields in words and its values in their units.

import { h } from "../lib/dom.js";
import { byteRate, bytes, capitalized, duration, exact, time, words } from "../lib/format.js";

/** No duration is this long, so a larger number of milliseconds is a time. */
const MIN_TIME_MS = 1e12;

/** @param {number} value */
const number = (value) => (Number.isInteger(value) ? exact(value) : value.toFixed(2));

/** @param {number} ms */
function millis(ms) {
  if (ms >= MIN_TIME_MS) return time(ms);
  return ms < 1000 ? `${exact(ms)} ms` : duration(ms);
}

/**
 * The end of a field's name that gives its unit, with the format of its value.
 * @type {[RegExp, (value: number) => string][]}
 */
const UNITS = [
  [/_ms$/, millis],
  [/_percent$/, (value) => `${Math.round(value)}%`],
  [/(?<=bytes_per_second)$/, byteRate],
  [/(?<=bytes)$|(?<=^bytes_)/, bytes],
  [/(?<=(^|_)(id|offset|partition|broker))$/, String],
];

/** @param {string} key */
const label = (key) => words(key.replace(/^(is|has)_/, "")).replace(/\b(isr|acl)\b/gi, (word) => word.toUpperCase());

/**
 * @param {string} key
 * @param {unknown} value
 * @param {unknown} unit The field `unit` beside it, which applies to `value` and `limit`.
 * @returns {[name: string, value: string][]}
 */
function facts(key, value, unit) {
  if (value === null || value === undefined || value === false || key === "unit") return [];
  if (value === true) return [[label(key), "Yes"]];

  if (Array.isArray(value)) {
    if (value.some((each) => typeof each === "object")) return value.flatMap((each) => facts(key, each, unit));
    return value.length > 0 ? [[label(key), value.join(", ")]] : [];
  }
  if (typeof value === "object") {
    const own = "unit" in value ? value.unit : undefined;
    const prefix = key === "" || key === "impact" ? "" : `${key}_`;
    const fields = Object.entries(value).filter(([, inner]) => key !== "impact" || inner !== 0);
    return fields.flatMap(([field, inner]) => facts(prefix + field, inner, own));
  }

  if (typeof value === "number") {
    const hasUnit = ["value", "limit"].includes(key) && (unit === "ms" || unit === "percent");
    const name = hasUnit ? `${key}_${unit}` : key;
    const [suffix = "", format = number] = UNITS.find(([pattern]) => pattern.test(name)) ?? [];
    return [[label(name.replace(suffix, "")), format(value)]];
  }

  const isConstant = ["reason", "state"].includes(key);
  return [[label(key), isConstant ? capitalized(String(value).replaceAll("-", " ")) : String(value)]];
}

/**
 * Returns the list of the measurements behind a problem, if it has any.
 * @param {unknown} evidence
 */
export function evidenceList(evidence) {
  const row = (/** @type {[string, string]} */ [name, value]) =>
    h("div", null, h("dt", null, name), h("dd", null, value));
  const rows = facts("", evidence, undefined).map(row);
  return rows.length > 0 && h("dl.facts", null, rows);
}
