// The timeline of changes.

import { h } from "../lib/dom.js";
import { capitalized, clock, time } from "../lib/format.js";
import { empty, pageHeader, segments, when } from "../ui/parts.js";
import { table } from "../ui/table.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { ClusterEvent } from "../lib/types" */

const noEvents = () => empty("No events", "Lost brokers, stalled groups and config changes appear here.");

/** @param {ClusterEvent} event */
function describe({ text, bad }) {
  return h("span.event", { class: bad ? "bad" : "" }, bad && h("span.hidden", null, "Problem: "), capitalized(text));
}

/** @param {ClusterEvent[]} events */
export function eventList(events) {
  const row = (/** @type {ClusterEvent} */ event) =>
    h("li", null, h("time.muted", { title: time(event.at) }, clock(event.at)), describe(event));
  return events.length ? h("ul.events", null, events.map(row)) : noEvents();
}

/** @param {Context} context */
export function eventsView(context) {
  /** @type {Resource<ClusterEvent[]>} */
  const events = context.get("events");
  const show = context.query.get("show") ?? "";
  const list = (/** @type {ClusterEvent[]} */ rows) =>
    table(context, {
      label: "events",
      rows,
      columns: [
        { title: "Time", cell: (event) => h("span.muted", null, time(event.at)), sort: (event) => event.at },
        { title: "Event", cell: describe, kind: "prose" },
      ],
      sort: "-Time",
      text: (event) => event.text,
      keep: (event) => show !== "problems" || event.bad,
      controls: segments(
        "Show",
        [
          ["", "All"],
          ["problems", "Problems"],
        ],
        show,
        (value) => context.setQuery({ show: value, page: "" }),
      ),
      empty: noEvents(),
    });
  return [
    pageHeader({ title: "Events", note: "Changes in the last 24 hours." }),
    h("div.card.timeline", null, when(events, list)),
  ];
}
