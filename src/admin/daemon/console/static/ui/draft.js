// The unsaved input of an editor. It stays in memory, because it may have secrets, and ends with the visit to the view.

import { request } from "../lib/api.js";
import { redraw } from "../lib/context.js";
import { h } from "../lib/dom.js";

/** @import { ApiError } from "../lib/api.js" */
/** @import { Child } from "../lib/types" */

/**
 * An editor's input, and the result of checking exactly that input.
 * @template Input, Result
 */
export class Draft {
  /** @type {Result | undefined} */
  result;
  error = "";
  isChecking = false;
  /** Whether the input has changed since `result`. */
  isOutdated = false;
  #edits = 0;

  /** @param {Input} input */
  constructor(input) {
    this.input = input;
  }

  /** @param {Partial<Input>} changes */
  edit(changes = {}) {
    this.input = { ...this.input, ...changes };
    this.#edits++;
    [this.error, this.isOutdated] = ["", true];
    redraw();
  }

  /** @param {string} error */
  refuse(error) {
    this.error = error;
    redraw();
  }

  /**
   * Sends the input to the daemon. Returns nothing if that fails, or if the user has gone on in the meantime.
   * @param {string} url
   * @param {() => unknown} body Throws an error if the input is invalid.
   * @returns {Promise<Result | undefined>}
   */
  async check(url, body) {
    if (this.isChecking) return undefined;
    const edits = this.#edits;
    [this.result, this.error, this.isChecking] = [undefined, "", true];
    redraw();
    try {
      this.result = await request(url, { body: body() });
    } catch (error) {
      this.error = /** @type {ApiError} */ (error).message;
    }
    [this.isChecking, this.isOutdated] = [false, edits !== this.#edits];
    redraw();
    return this.isOutdated || current !== this ? undefined : this.result;
  }
}

/** @type {Draft<any, any> | undefined} */
let current;
addEventListener("hashchange", () => {
  current = undefined;
});

/**
 * Returns the draft of the open view.
 * @template Input
 * @param {() => Input} start
 * @returns {Draft<Input, any>}
 */
export function draftOf(start) {
  current ??= new Draft(start());
  return current;
}

/**
 * @param {string} label
 * @param {Child} control
 * @param {Child} [help]
 */
export function field(label, control, help) {
  return h("label.field", null, h("span.field-label", null, label), control, help && h("span.muted", null, help));
}

/**
 * @param {[value: string, text: string][]} all
 * @param {string} chosen
 */
export function options(all, chosen) {
  return all.map(([value, text]) => h("option", { value, selected: value === chosen }, text));
}

/** Scrolls to an editor's first invalid value or else to its result. */
export function revealResult() {
  const [invalid, result] = ['[aria-invalid="true"]', "#editor-result"].map((each) => document.querySelector(each));
  if (invalid instanceof HTMLElement) invalid.focus();
  else result?.scrollIntoView({ block: "nearest" });
}
