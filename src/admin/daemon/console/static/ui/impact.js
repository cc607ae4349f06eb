// Each broker before and after a reassignment, as bars.

import { h } from "../lib/dom.js";
import { byteRate, bytes, exact, NONE, percent } from "../lib/format.js";
import { meter } from "./parts.js";
import { plainTable } from "./table.js";

/** @import { PlannedLoad, Preview } from "../lib/types" */
/** @typedef {NonNullable<Preview["brokers"]>[number]} Impact */

/** @param {Impact[]} brokers */
export function impactTable(brokers) {
  /**
   * All bars of a column have the same scale.
   * @param {string} title
   * @param {(load: PlannedLoad) => number | null} value
   * @param {(load: PlannedLoad) => string} text
   */
  const bars = (title, value, text) => {
    const max = Math.max(1, ...brokers.flatMap(({ before, after }) => [value(before) ?? 0, value(after) ?? 0]));
    const bar = (/** @type {PlannedLoad} */ load) => meter((value(load) ?? 0) / max, text(load));
    const cell = (/** @type {Impact} */ { before, after }) => [
      h("div.before", null, bar(before)),
      h("div", null, bar(after)),
    ];
    return { title, cell };
  };
  const disk = (/** @type {PlannedLoad} */ { disk_percent: used }) => (used === null ? NONE : percent(used / 100));
  const columns = [
    { title: "Broker", cell: (/** @type {Impact} */ broker) => String(broker.broker_id) },
    { title: "When", cell: () => [h("div.muted", null, "Before"), h("div", null, "After")] },
    bars(
      "Size, disk",
      (load) => load.bytes,
      (load) => `${bytes(load.bytes)}, ${disk(load)}`,
    ),
    bars(
      "In",
      (load) => load.bytes_in_per_second,
      (load) => byteRate(load.bytes_in_per_second),
    ),
    bars(
      "Out",
      (load) => load.bytes_out_per_second,
      (load) => byteRate(load.bytes_out_per_second),
    ),
    bars(
      "Leaders",
      (load) => load.leaders,
      (load) => exact(load.leaders),
    ),
  ];
  return h("div.impact", null, plainTable("Brokers before and after", columns, brokers, { isCompact: true }));
}
