// Line icons on a 20 × 20 grid.

import { h } from "../lib/dom.js";

const CIRCLE = "M10 2.5a7.5 7.5 0 1 0 0 15 7.5 7.5 0 0 0 0-15z";
const PATHS = {
  overview: "M3 3h6v8H3zM12 3h5v4h-5zM12 10h5v7h-5zM3 14h6v3H3z",
  topics: "M3 5h8m3 0h3M3 10h3m3 0h8M3 15h10",
  query: "M2.5 4h15v12h-15zM6 8l2.3 2L6 12M10.5 12.5H14",
  groups:
    "M7.5 9a2.75 2.75 0 1 0 0-5.5 2.75 2.75 0 0 0 0 5.5zM2 16.5c0-6 11-6 11 0M13 4a2.6 2.6 0 0 1 0 5m2 3.2c2 .6 3 2 3 4.3",
  brokers: "M3 3.5h14v5H3zM3 11.5h14v5H3zM6 6h.1M6 14h.1",
  clients: "M4 4.5h12v8.5H4zM2 16h16M7 10.5v-1.5M10 10.5v-3.5M13 10.5v-2.5",
  partitions: "M3 4h14v12H3zM7.7 4v12M12.3 4v12",
  reassignments: "M3 6.5h13l-3-3M17 13.5H4l3 3",
  transactions: "M6.5 3H4v14h2.5M13.5 3H16v14h-2.5M7.5 10l2 2 3-4",
  schemas:
    "M7 3C5 3 5 4.5 5 6.5S4.5 10 3 10c1.5 0 2 1.5 2 3.5S5 17 7 17M13 3c2 0 2 1.5 2 3.5s.5 3.5 2 3.5c-1.5 0-2 1.5-2 3.5S15 17 13 17",
  connectors: "M7 2.5V6m6-3.5V6M5 6h10v3a5 5 0 0 1-10 0zM10 14v3.5",
  security: "M10 2.5l6 2v5c0 4-3 6.5-6 8-3-1.5-6-4-6-8v-5z",
  alerts: "M3.5 14.5C5 13 5 11 5 8a5 5 0 0 1 10 0c0 3 0 5 1.5 6.5zM8.3 17.2h3.4",
  events: `${CIRCLE}M10 6v4l2.5 2`,
  ok: `${CIRCLE}M6.7 10.2l2.3 2.3 4.3-4.8`,
  warn: "M10 3l7.8 13.5H2.2zM10 8.2v3.6M10 14.2v.1",
  fail: "M7 2.5h6L17.5 7v6L13 17.5H7L2.5 13V7zM10 6.3v4.5M10 13.5v.1",
  not_known: `${CIRCLE}M7.8 8c0-2.8 4.4-2.8 4.4 0 0 1.6-2.2 1.5-2.2 3.2M10 13.8v.1`,
  search: "M9 3.5a5.5 5.5 0 1 0 0 11 5.5 5.5 0 0 0 0-11zM13 13l4 4",
  copy: "M7 7h9.5v9.5H7zM13 4.5v-1H3.5V13h1",
  lock: "M4.5 9h11v8h-11zM7 9V6a3 3 0 0 1 6 0v3",
  user: "M10 9.5a3.25 3.25 0 1 0 0-6.5 3.25 3.25 0 0 0 0 6.5zM3.5 17c0-6 13-6 13 0",
  chevron: "M6 8l4 4 4-4",
  plus: "M10 4v12M4 10h12",
  close: "M5 5l10 10M15 5L5 15",
};

/** @typedef {keyof typeof PATHS} IconName */

/** @param {IconName} name */
export function icon(name) {
  return h("svg.icon", { viewBox: "0 0 20 20", "aria-hidden": "true" }, h("path", { d: PATHS[name] }));
}
