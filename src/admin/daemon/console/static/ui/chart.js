// Line charts of the history. The lines are an SVG that stretches, and the labels are HTML, so nothing is measured.

import { h, patch } from "../lib/dom.js";
import { clock, minute, NONE } from "../lib/format.js";
import { offsetAt, timeZone } from "../lib/time-zone.js";
import { card, empty, notice, segments, when } from "./parts.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Child, History, Points } from "../lib/types" */

/**
 * @typedef {object} Chart
 * @property {string} title
 * @property {[measure: string, label: string][]} lines
 * @property {(value: number) => string} format
 * @property {(peak: number) => number} [ceiling] Returns the top of the axis.
 */

const MINUTE = 60_000;
/** The time spans, with the distance between labels. */
const SPANS = {
  "15m": { label: "15 min", ms: 15 * MINUTE, tickMs: 5 * MINUTE },
  "1h": { label: "1 h", ms: 60 * MINUTE, tickMs: 15 * MINUTE },
  "6h": { label: "6 h", ms: 360 * MINUTE, tickMs: 120 * MINUTE },
  "24h": { label: "24 h", ms: 1440 * MINUTE, tickMs: 360 * MINUTE },
};

/**
 * Returns the smallest round number that is at least `peak`, and whose half is round too.
 * @param {number} peak
 */
function roundUp(peak) {
  const magnitude = 10 ** Math.floor(Math.log10(Math.max(peak, 2)));
  return magnitude * ([1, 2, 3, 4, 6, 8].find((step) => step * magnitude >= Math.max(peak, 2)) ?? 10);
}

/**
 * Returns a ceiling function that rounds in the largest fitting one of `units`.
 * @param {number[]} units
 */
const ceilingIn = (units) => (/** @type {number} */ peak) => {
  const unit = units.findLast((size) => size <= peak) ?? units[0] ?? 1;
  return roundUp(peak / unit) * unit;
};
export const BYTES_CEILING = ceilingIn([0, 1, 2, 3, 4, 5].map((power) => 1024 ** power));
export const DURATION_CEILING = ceilingIn([1_000, MINUTE, 60 * MINUTE, 1440 * MINUTE]);

/**
 * Returns the paths of a line and the area below it, in a box of 100 × 100. Gaps in the data stay gaps.
 * @param {(number | null)[]} values
 * @param {number} top
 */
function paths(values, top) {
  const x = (/** @type {number} */ index) => ((100 * index) / Math.max(values.length - 1, 1)).toFixed(2);
  let [line, area, run, first] = ["", "", "", 0];
  [...values, null].forEach((value, index) => {
    if (value !== null) {
      if (!run) first = index;
      run += `${run ? "L" : "M"}${x(index)} ${(100 - (100 * value) / top).toFixed(2)}`;
    } else if (run) {
      // The empty segment makes a lone value visible as a dot.
      [line, area, run] = [`${line}${run}h0`, `${area}${run}V100H${x(first)}Z`, ""];
    }
  });
  return [h("path.area", { d: area }), h("path.line", { d: line })];
}

/** @param {(number | null)[]} values */
export function sparkline(values) {
  const top = Math.max(1, ...values.map((value) => value ?? 0)) * 1.1;
  const box = { viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true" };
  return h("svg.sparkline.series-0", box, values.length > 1 && paths(values, top));
}

/**
 * @param {Chart} chart
 * @param {History} history
 * @param {number} tickMs
 */
function plot({ title, lines, format, ceiling = roundUp }, history, tickMs) {
  const known = lines.flatMap(([measure, label], index) => {
    const points = history.series[measure];
    return points?.values.some((value) => value !== null) ? [{ label, index, ...points }] : [];
  });
  if (!known[0]) return h("div.chart", null, empty("No data yet", "The first point takes up to a minute."));
  const { start, step_ms: step, values } = known[0];
  const [last, span] = [values.length - 1, step * (values.length - 1)];
  const peak = Math.max(...known.flatMap((line) => line.values.map((value) => value ?? 0)));
  const top = ceiling(peak);
  const ticks = [];
  const offset = offsetAt(start + span);
  for (let at = Math.ceil((start + offset) / tickMs) * tickMs - offset; at <= start + span; at += tickMs) {
    const position = (100 * (at - start)) / span;
    if (position > 4 && position < 96) ticks.push(h("span", { style: `left: ${position.toFixed(2)}%` }, minute(at)));
  }
  const entry = (/** @type {(typeof known)[number]} */ line, /** @type {number | null | undefined} */ value) =>
    h(
      `span.legend-entry.series-${line.index}`,
      null,
      line.label,
      h("b", null, typeof value === "number" ? format(value) : NONE),
    );

  const showCursor = (/** @type {PointerEvent} */ event) => {
    const area = /** @type {HTMLElement} */ (event.currentTarget);
    const { left, width } = area.getBoundingClientRect();
    const at = Math.round(Math.min(Math.max((event.clientX - left) / width, 0), 1) * last);
    const entries = known.map((line) => entry(line, line.values[at]));
    const tooltip = h("div.tooltip", { class: at > last / 2 ? "left" : "" }, clock(start + at * step), entries);
    const cursor = h("div.cursor", { style: `left: ${(100 * at) / last}%` }, tooltip);
    patch(area.lastElementChild ?? area, event.type === "pointerleave" ? null : cursor);
  };
  const box = { viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true" };
  return h(
    "div.chart",
    null,
    // The current step may not have its sample yet.
    h(
      "div.legend",
      null,
      known.map((line) => entry(line, line.values[last] ?? line.values[last - 1])),
    ),
    h(
      "div.y-axis",
      { "aria-hidden": "true" },
      [top, top / 2, 0].map((value) => h("span", null, format(value))),
    ),
    h(
      "div.plot",
      {
        role: "img",
        "aria-label": `${title}, peak ${format(peak)}`,
        onpointermove: showCursor,
        onpointerleave: showCursor,
      },
      known.map((line) => h(`svg.series-${line.index}`, box, paths(line.values, top))),
      h("div", { "data-keep": true }),
    ),
    h("div.x-axis", { "aria-hidden": "true" }, ticks),
  );
}

/**
 * Renders a row of charts about one subject, with the choice of time span.
 * @param {Context} context
 * @param {{topic?: string, group?: string, broker?: number}} subject The default is the whole cluster.
 * @param {Chart[]} list
 * @param {Child} [more] A further card in the same row.
 */
export function charts(context, subject, list, more) {
  // The history of the cluster and of a broker includes every topic.
  if (!context.seesAll && !("topic" in subject || "group" in subject)) return h("div.charts", null, more);
  const wanted = context.query.get("span") ?? "";
  const chosen = /** @type {keyof typeof SPANS} */ (Object.hasOwn(SPANS, wanted) ? wanted : "15m");
  /** @type {Resource<History>} */
  const history = context.get("history", { ...subject, span_ms: SPANS[chosen].ms }, 5_000);
  const options = Object.entries(SPANS).map(([value, { label }]) => /** @type {[string, string]} */ ([value, label]));
  const choice = segments("Time span", options, chosen, (span) => context.setQuery({ span }));
  const draw = (/** @type {Chart} */ chart) => when(history, (data) => plot(chart, data, SPANS[chosen].tickMs));
  return h(
    "div.history",
    null,
    h("div.section-header", null, h("span.muted", null, `History (${timeZone()})`), choice),
    h(
      "div.slot",
      null,
      [history.data?.missing, history.data?.warning].map((text) => text && notice("warn", text)),
    ),
    h(
      "div.charts",
      null,
      list.map((chart) => card(chart.title, draw(chart))),
      more,
    ),
  );
}
