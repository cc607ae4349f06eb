// The differences between two schemas.

import { h } from "../lib/dom.js";
import { capitalized } from "../lib/format.js";
import { empty, muted, status } from "./parts.js";

/** @import { Comparison } from "../lib/types" */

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
 * Shows the changed lines, and which schema can read the other's records.
 * @param {Comparison} comparison
 * @param {string} older Such as "version 1".
 * @param {string} newer
 */
export function schemaDiff({ diff, backward, forward }, older, newer) {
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
      muted(`${capitalized(reader)} ${reasons.length ? "cannot" : "can"} read the records of ${writer}.`),
      reasons.map((reason) => h("p", null, capitalized(reason))),
    );
  return [
    diff ? h("pre.schema", { tabindex: 0 }, diffLines(diff)) : empty("The schemas are the same"),
    h("ul.verdicts", null, verdict(backward, "backward", newer, older), verdict(forward, "forward", older, newer)),
  ];
}
