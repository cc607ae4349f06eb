// Lists that the daemon polls on demand.

import { h } from "../lib/dom.js";
import { capitalized } from "../lib/format.js";
import { empty, notice, when } from "./parts.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Child, Polled } from "../lib/types" */

/**
 * Renders a polled list. It is shown as empty only if the cluster has confirmed that.
 * @template T
 * @param {Resource<Polled<T>>} source
 * @param {(rows: T[]) => Child} render
 */
export function whenPolled(source, render) {
  return when(source, ({ rows, missing, is_known: isKnown }) => [
    h(
      "div.slot",
      null,
      missing.map((reason) => notice("warn", capitalized(reason))),
    ),
    rows.length || isKnown ? render(rows) : empty("Not known", "The cluster has not fully responded.", "not_known"),
  ]);
}
