// Runs SQL statements. Values stay JSON text, because parsing them would round large numbers and drop repeated keys.

import { request } from "./api.js";
import { redraw } from "./context.js";
import { timeZone, UTC } from "./time-zone.js";

/** @import { ApiError } from "./api.js" */
/** @import { Context } from "./context.js" */
/** @import { QueryResult } from "./types" */

/** A literal that may be a time without a zone. */
const LOCAL_LITERAL = /'(?:\d{4}[-/]\d\d[-/]\d\d|today|yesterday|\d\d?:\d\d)[\dT :.]*(?:[ap]m)?'/i;

/** One run of a statement. It redraws the page when it ends. */
export class Query {
  /** @type {QueryResult | undefined} */
  result;
  /** @type {ApiError | undefined} */
  error;
  startedAt = Date.now();
  #abort = new AbortController();

  /**
   * @param {Context} context
   * @param {string} statement
   * @param {{allowsPartial?: boolean, maxRows?: number}} [options]
   */
  constructor(context, statement, { allowsPartial = false, maxRows } = {}) {
    this.statement = statement;
    this.allowsPartial = allowsPartial;
    /** The zone of the statement's times, if it matters. */
    this.zone = timeZone() !== UTC && LOCAL_LITERAL.test(statement) ? timeZone() : undefined;
    const body = { statement, allow_partial: allowsPartial, max_rows: maxRows, time_zone: this.zone };
    const parse = (/** @type {string} */ text) => ({ ...JSON.parse(text), rows: rawRows(text) });
    request(context.restUrl("query"), { body, parse, signal: this.#abort.signal })
      .then((result) => Object.assign(this, { result }))
      .catch((error) => this.isCancelled || Object.assign(this, { error }))
      .finally(redraw);
  }

  get isCancelled() {
    return this.#abort.signal.aborted;
  }

  get isRunning() {
    return !this.result && !this.error && !this.isCancelled;
  }

  /** Closes the connection, which makes the daemon cancel the statement. */
  cancel() {
    if (this.isRunning) this.#abort.abort();
  }
}

/**
 * Returns the JSON text of each value in the rows of a response.
 * @param {string} response
 */
function rawRows(response) {
  const parts = split(response);
  const rows = parts.find((_, index) => index % 2 === 1 && parts[index - 1] === '"rows"');
  return split(rows ?? "[]").map(split);
}

/**
 * Splits a valid JSON array into its items, or an object into alternating names and values.
 * @param {string} json
 */
function split(json) {
  const parts = [];
  let [depth, start, isInString] = [0, 0, false];
  for (let at = 0; at < json.length; at++) {
    const character = json[at];
    if (isInString) {
      if (character === "\\") at++;
      else isInString = character !== '"';
    } else if (character === '"') isInString = true;
    else if (character === "[" || character === "{") {
      if (++depth === 1) start = at + 1;
    } else if (character === "]" || character === "}" ? depth-- === 1 : depth === 1 && /[,:]/.test(character ?? "")) {
      parts.push(json.slice(start, at).trim());
      start = at + 1;
    }
  }
  return parts.filter(Boolean);
}

/**
 * Returns the content of a value that is text, and the JSON of any other.
 * @param {string} json
 * @returns {string}
 */
export function textOf(json) {
  return json.startsWith('"') ? JSON.parse(json) : json;
}

/** @param {string} json */
export function isNumber(json) {
  return /^[-\d]/.test(json);
}
