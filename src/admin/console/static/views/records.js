// The record browser.

import { request } from "../lib/api.js";
import { redraw } from "../lib/context.js";
import { h, onSubmit, onValue } from "../lib/dom.js";
import { download, toCsv, toJsonLines } from "../lib/export.js";
import { bytes, exact, plural, preciseTime } from "../lib/format.js";
import { icon } from "../ui/icons.js";
import { formatJson } from "../ui/json.js";
import { button, copyButton, empty, failure, muted, notice, segments, skeleton } from "../ui/parts.js";

/** @import { ApiError } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Content, KafkaRecord, RecordPage, TopicDetails } from "../lib/types" */

const PAGE_SIZE = 50;
/** Maximum number of records on the page. Beyond it, the ones that were loaded first are dropped. */
const MAX_RECORDS = 500;
const LIVE_INTERVAL_MS = 1_000;
/** Number of characters of a key or value in a closed row. */
const PREVIEW_LENGTH = 300;

/** The records that were read from one position. */
class Reader {
  /** @type {KafkaRecord[]} */
  records = [];
  /** @type {RecordPage | undefined} */
  page;
  /** @type {ApiError | undefined} */
  error;
  /** @type {Set<KafkaRecord>} */
  open = new Set();
  isLoading = false;
  isPaused = false;

  /**
   * @param {(query: Record<string, string | number | undefined>) => string} url
   * @param {string} from
   */
  constructor(url, from) {
    this.url = url;
    this.from = from;
    this.load();
  }

  async load() {
    if (this.isLoading) return;
    this.isLoading = true;
    try {
      const position = this.page?.cursor ? { cursor: this.page.cursor } : { from: this.from };
      /** @type {RecordPage} */
      const page = await request(this.url({ ...position, limit: this.from === "live" ? MAX_RECORDS : PAGE_SIZE }));
      const isLive = this.from === "live";
      this.records = isLive
        ? [...page.records.toReversed(), ...this.records].slice(0, MAX_RECORDS)
        : [...this.records, ...page.records].slice(-MAX_RECORDS);
      [this.page, this.error] = [page, undefined];
    } catch (error) {
      this.error = /** @type {ApiError} */ (error);
    }
    this.isLoading = false;
    if (this.from === "live") setTimeout(() => this.follow(), LIVE_INTERVAL_MS);
    redraw();
  }

  follow() {
    if (reader !== this) return;
    // An open record must not scroll away while it is being read.
    if (this.isPaused || this.open.size || document.hidden) setTimeout(() => this.follow(), LIVE_INTERVAL_MS);
    else this.load();
  }
}

/** @type {Reader | undefined} */
let reader;
addEventListener("hashchange", () => {
  reader = undefined;
});

/** @param {Content | null} content */
function preview(content) {
  if (content === null) return muted("null");
  return content.type === "BINARY"
    ? muted(`${bytes(content.size)} of binary data`)
    : content.data.slice(0, PREVIEW_LENGTH);
}

/**
 * @param {string} title
 * @param {Content | null} content
 */
function contentBlock(title, content) {
  if (content === null) return h("div.content", null, h("h3", null, title, muted("null")));
  const note = `${bytes(content.size)}${content.type === "BINARY" ? ", shown as base64" : ""}${content.is_truncated ? ", truncated" : ""}`;
  const text = h("pre", { tabindex: 0 }, (content.type === "STRING" && formatJson(content.data)) || content.data);
  return h(
    "div.content",
    null,
    h("h3", null, title, muted(note)),
    text,
    copyButton(content.data, `Copy the ${title.toLowerCase()}`),
  );
}

/**
 * @param {Reader} source
 * @param {KafkaRecord} record
 */
function row(source, record) {
  const isOpen = source.open.has(record);
  const toggle = () => {
    if (!source.open.delete(record)) source.open.add(record);
    redraw();
  };
  const header = (/** @type {KafkaRecord["headers"][number]} */ { name, value }) =>
    h(
      "div",
      null,
      h("dt", null, name),
      h("dd", null, value === null ? muted("null") : [value.data, value.type === "BINARY" && muted(" (base64)")]),
    );
  return h(
    "li",
    null,
    h(
      "button.record",
      { type: "button", "aria-expanded": String(isOpen), onclick: toggle },
      icon("chevron"),
      h("span.record-time", null, preciseTime(record.timestamp)),
      h("span.record-partition", null, record.partition),
      h("span.record-offset", null, exact(record.offset)),
      h("span.record-key", null, preview(record.key)),
      h("span.record-value", null, preview(record.value)),
    ),
    isOpen &&
      h(
        "div.record-details",
        null,
        contentBlock("Value", record.value),
        h(
          "div",
          null,
          contentBlock("Key", record.key),
          h(
            "div.content",
            null,
            h("h3", null, "Headers", !record.headers.length && muted("none")),
            h("dl", null, record.headers.map(header)),
          ),
        ),
      ),
  );
}

/**
 * @param {Context} context
 * @param {TopicDetails} details
 * @param {Reader} source
 */
function controls(context, { topic, partitions }, source) {
  const [{ from }, partition] = [source, context.query.get("partition") ?? ""];
  const restart = (/** @type {Record<string, string>} */ changes) => {
    reader = undefined;
    context.setQuery(changes);
  };
  const option = (/** @type {string} */ value, /** @type {string} */ text) =>
    h("option", { value, selected: value === partition }, text);
  const isNamed = ["newest", "earliest", "live"].includes(from);
  const position = {
    name: "from",
    value: isNamed ? "" : from,
    placeholder: "Offset, or time such as -1h",
    "aria-label": "Start at an offset or a time",
  };
  const save = (/** @type {string} */ extension, /** @type {typeof toCsv} */ encode) => () =>
    download(`${topic.name}.${extension}`, encode(topic.name, source.records));
  return h(
    "div.toolbar",
    null,
    segments(
      "Position",
      [
        ["newest", "Newest"],
        ["earliest", "Oldest"],
        ["live", "Live"],
      ],
      from,
      (value) => restart({ from: value }),
    ),
    h(
      "form.inline",
      { "data-key": from, onsubmit: onSubmit((fields) => restart({ from: fields.from?.trim() ?? "" })) },
      h("input", position),
      h("button.button", null, "Go"),
    ),
    h(
      "select",
      { "aria-label": "Partition", onchange: onValue((value) => restart({ partition: value })) },
      option("", "All partitions"),
      partitions.map((each) => option(String(each.partition), `Partition ${each.partition}`)),
    ),
    h("span.spacer"),
    source.records.length > 0 && [
      muted("Export"),
      button("JSON", save("jsonl", toJsonLines), "small", "Export JSON"),
      button("CSV", save("csv", toCsv), "small", "Export CSV"),
    ],
  );
}

/** @param {Reader} source */
function liveStatus(source) {
  const toggle = () => {
    source.isPaused = !source.isPaused;
    redraw();
  };
  let text = source.page?.has_more
    ? "Live, but records arrive faster than the page reads them"
    : "Live: new records appear at the top";
  if (source.isPaused || source.open.size) text = source.isPaused ? "Paused" : "Paused while a record is open";
  return h(
    "div.live",
    null,
    h("span", { role: "status" }, text),
    button(source.isPaused ? "Resume" : "Pause", toggle, "small"),
  );
}

/**
 * @param {Context} context
 * @param {TopicDetails} details
 */
export function recordBrowser(context, details) {
  if (!context.session.can_read_records) {
    return h(
      "div.card",
      null,
      empty("Not authorized", "Reading records is a separate right. Ask the daemon's administrator for it.", "lock"),
    );
  }
  const partition = context.query.get("partition") ?? undefined;
  const url = (/** @type {Record<string, string | number | undefined>} */ query) =>
    context.url(`topics/${encodeURIComponent(details.topic.name)}/records`, { partition, ...query });
  reader ??= new Reader(url, context.query.get("from") || "newest");
  const source = reader;
  const { records, page, error, from } = source;
  const heading = h(
    "div.record.record-heading",
    { "aria-hidden": "true" },
    h("span"),
    ["Time", "Partition", "Offset", "Key", "Value"].map((title) =>
      h(`span.record-${title.toLowerCase()}`, null, title),
    ),
  );
  const nothing = empty(
    from === "live"
      ? "Waiting for records"
      : page?.missing.length
        ? "No records could be read"
        : "No records at this position",
  );
  const more =
    from !== "live" &&
    page?.has_more &&
    button(from === "newest" ? "Load older records" : "Load newer records", () => source.load(), "small");
  return h(
    "div.card.records",
    null,
    controls(context, details, source),
    h("div.slot", null, from === "live" && liveStatus(source)),
    h(
      "div.slot",
      null,
      page?.missing.map((reason) => notice("warn", `Incomplete: ${reason}`)),
      page && error && notice("warn", error.message),
    ),
    records.length > 0 && [
      heading,
      h(
        "ol",
        null,
        records.map((record) => row(source, record)),
      ),
      h("div.pager", null, plural(records.length, "record"), more),
    ],
    !records.length && (page ? [nothing, more && h("div.pager", null, more)] : error ? failure(error) : skeleton()),
  );
}
