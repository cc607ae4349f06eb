// The record browser.

import { redraw } from "../lib/context.js";
import { h, onSubmit, onValue } from "../lib/dom.js";
import { download, toCsv, toJsonLines } from "../lib/export.js";
import { bytes, capitalized, exact, plural, preciseTime } from "../lib/format.js";
import { Reader } from "../lib/reader.js";
import { timeZone, UTC, withOffset } from "../lib/time-zone.js";
import { actionButton } from "../ui/dialog.js";
import { resend } from "../ui/forms.js";
import { icon } from "../ui/icons.js";
import { formatJson } from "../ui/json.js";
import { button, copyButton, empty, failure, meter, muted, notice, segments, skeleton } from "../ui/parts.js";
import { chosenColumns, columnCells, columnHeadings, columnMenu } from "../ui/record-columns.js";
import { timeHelp, timePicker } from "../ui/time-input.js";
import { typeName } from "./schemas.js";

/** @import { Context } from "../lib/context.js" */
/** @import { Content, KafkaRecord, TopicDetails } from "../lib/types" */

/** Number of characters of a key or value in a closed row. */
const PREVIEW_LENGTH = 300;

const SIMPLE_FORMATS = ["text", "hex", "short", "integer", "long", "float", "double", "uuid"];
const VALUE_FORMATS = ["auto", ...SIMPLE_FORMATS, "msgpack", "confluent", "apicurio", "avro", "protobuf"];
const KEY_FORMATS = [
  ...VALUE_FORMATS,
  ...["time", "session"].flatMap((window) =>
    ["auto", "integer", "long", "hex"].map((inner) => `${window}-windowed:${inner}`),
  ),
];

/** @type {Reader | undefined} */
let reader;
/** The reason why the last typed position or search was not sent. */
let inputError = "";
/** What the last export lacks. */
let exportNote = "";

function closeReader() {
  if (reader) reader.isClosed = true;
  reader = undefined;
  inputError = "";
  exportNote = "";
}
addEventListener("hashchange", closeReader);

/** A word of a search. A quote counts only at the start of the word or of its value. */
const SEARCH_WORD = /(?:[^\s"']*[:=<>])?(?:"[^"]*"|'[^']*')|\S+/g;
/** A day and a time after `from:` or `until:`. Without quotes, all but the day would be text to find. */
const UNQUOTED_TIME =
  /((?:^|\s)(?:from|until):)((?:\d{4}[-/]\d\d[-/]\d\d|today|yesterday) +\d\d?:\d\d\S*(?: +(?:[ap]m|UTC|GMT|[+-]\d\d:?\d\d)(?!\S))*)/gi;

/**
 * Adds the offset to the times after `from:` and `until:`.
 * @param {string} search
 * @param {string} [zone]
 */
function searchWithOffsets(search, zone) {
  const quoted = search.replace(UNQUOTED_TIME, "$1'$2'");
  return quoted.replace(SEARCH_WORD, (word) => {
    const [, name, , typed = ""] = /^(from|until):(["']?)(.*)\2$/.exec(word) ?? [];
    const time = withOffset(typed, zone);
    return time === typed ? word : `${name}:${time}`;
  });
}

/**
 * Returns a parameter of the link as its field shows it. In a link, a time without a zone is in UTC for every reader.
 * @param {string} text
 * @param {typeof withOffset} addOffsets
 */
function fromLink(text, addOffsets) {
  try {
    return addOffsets(text, UTC);
  } catch {
    // The daemon reports the invalid time.
    return text;
  }
}

/**
 * Returns the submit handler of a form whose only field is a parameter of the link, and may have times in it.
 * @param {Context} context
 * @param {string} name
 * @param {typeof withOffset} addOffsets
 */
function onTimedSubmit(context, name, addOffsets) {
  return onSubmit((fields) => {
    try {
      const text = addOffsets(fields[name]?.trim() ?? "");
      closeReader();
      context.setQuery({ [name]: text });
    } catch (error) {
      inputError = /** @type {Error} */ (error).message;
      redraw();
    }
  });
}

/** @param {NonNullable<Content["schema"]>} schema */
function schemaName({ type, id, guid, message, format }) {
  const language = type ? `${typeName(type).replace(" Schema", "")} ` : "";
  return [format, (id ?? guid) && `${language}schema ${id ?? guid}`, message].filter(Boolean).join(", ");
}

/** @param {Content} content */
function description({ schema, error, size }) {
  return [error && "Undecoded", schema && schemaName(schema), bytes(size)].filter(Boolean).join(", ");
}

/**
 * Returns whether data that is valid UTF-8 has control characters, as binary numbers do.
 * @param {Content} content
 */
function hasControls({ type, data }) {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what it looks for
  return type === "STRING" && /[\x00-\x08\x0e-\x1a\x1c-\x1f]/.test(data);
}

/**
 * Returns the data, with escapes for characters that a browser would draw as empty boxes.
 * @param {Content} content
 */
function visible(content) {
  return hasControls(content) ? JSON.stringify(content.data).slice(1, -1) : content.data;
}

/** @param {Content | null} content */
function preview(content) {
  if (content === null) return muted("null");
  if (content.error) return muted(description(content));
  return content.type === "BINARY" || (content.size <= 8 && hasControls(content))
    ? muted(`${bytes(content.size)} of binary data`)
    : visible(content).slice(0, PREVIEW_LENGTH);
}

/**
 * @param {string} title
 * @param {Content | null} content
 */
function contentBlock(title, content) {
  if (content === null) return h("div.content", null, h("h3", null, title, muted("null")));
  const note = `${description(content)}${content.type === "BINARY" ? ", shown as base64" : ""}${content.is_truncated ? ", truncated" : ""}`;
  const text = h("pre", { tabindex: 0 }, (content.type === "STRING" && formatJson(content.data)) || visible(content));
  return h(
    "div.content",
    null,
    h("h3", null, title, muted(note)),
    text,
    copyButton(content.data, `Copy the ${title.toLowerCase()}`),
    content.error && h("p.muted", null, `Not decoded: ${content.error}`),
  );
}

/**
 * @param {Context} context
 * @param {string} topic
 * @param {Reader} source
 * @param {KafkaRecord} record
 */
function row(context, topic, source, record) {
  const columns = chosenColumns(context);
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
      h(
        "dd",
        null,
        value === null
          ? muted("null")
          : (value.number ?? [visible(value), value.type === "BINARY" && muted(" (base64)")]),
      ),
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
      columns.length ? columnCells(columns, record) : h("span.record-value", null, preview(record.value)),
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
          h(
            "div.record-actions",
            null,
            actionButton(context, "Send again…", resend(topic, record, Boolean(context.cluster.has_mask)), {
              kind: "small",
            }),
          ),
        ),
      ),
  );
}

/** @param {Reader} source */
function exportsMatches(source) {
  return Boolean(source.search) && !source.isLive;
}

/**
 * Saves every match of a search, or else the listed records. The file's name says if it lacks any.
 * @param {string} topic
 * @param {Reader} source
 * @param {string} extension
 * @param {typeof toCsv} encode
 */
async function exportRecords(topic, source, extension, encode) {
  if (exportsMatches(source)) await source.loadAll();
  if (source.isClosed) return;

  const isPartial = exportsMatches(source) ? !source.isComplete : Boolean(source.page?.missing.length);
  download(`${topic}${isPartial ? ".partial" : ""}.${extension}`, encode(topic, source.records));

  const hasUnread = exportsMatches(source) && source.page?.has_more;
  const lacking = hasUnread
    ? `about ${plural(source.page?.remaining ?? 0, "record")} were not searched. For any number, use logbus consume`
    : "the read left some out";
  exportNote = isPartial ? `The export has only ${plural(source.records.length, "record")}, because ${lacking}.` : "";
  redraw();
}

/**
 * @param {Context} context
 * @param {TopicDetails} details
 * @param {Reader} source
 */
function controls(context, { topic, partitions }, source) {
  const [{ from }, partition] = [source, context.query.get("partition") ?? ""];
  const restart = (/** @type {Record<string, string>} */ changes) => {
    closeReader();
    context.setQuery(changes);
  };
  const option = (/** @type {string} */ value, /** @type {string} */ text) =>
    h("option", { value, selected: value === partition }, text);
  const isNamed = ["newest", "earliest", "live"].includes(from);
  const position = {
    name: "from",
    value: isNamed ? "" : fromLink(from, withOffset),
    title: timeHelp(),
    placeholder: "Offset, or time such as -1h",
    "aria-label": "Start at an offset or a time",
  };
  const save = (/** @type {string} */ extension, /** @type {typeof toCsv} */ encode) => () =>
    exportRecords(topic.name, source, extension, encode);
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
      { "data-key": from, onsubmit: onTimedSubmit(context, "from", withOffset) },
      h("input", position),
      timePicker("from", { isCompact: true }),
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
      muted(exportsMatches(source) ? "Export all matches" : `Export these ${exact(source.records.length)}`),
      button("JSON", save("jsonl", toJsonLines), "small", "Export JSON"),
      button("CSV", save("csv", toCsv), "small", "Export CSV"),
    ],
  );
}

/**
 * @param {Context} context
 * @param {string} part
 * @param {string[]} formats
 */
function formatSelector(context, part, formats) {
  const [name, title] = [`${part}_format`, capitalized(part)];
  const chosen = context.query.get(name) ?? "";
  const choose = (/** @type {string} */ value) => {
    closeReader();
    context.setQuery({ [name]: value });
  };
  const option = (/** @type {string} */ value) =>
    h("option", { value, selected: value === chosen }, value ? `${title}: ${value}` : `${title} format`);
  // A link may name a format that the list lacks.
  const choices = [...new Set(["", ...formats, chosen])];
  return h("select", { "aria-label": `${title} format`, onchange: onValue(choose) }, choices.map(option));
}

/**
 * @param {Context} context
 * @param {Reader} source
 */
function searchForm(context, { search }) {
  const clear = () => {
    closeReader();
    context.setQuery({ search: "" });
  };
  const input = {
    name: "search",
    value: fromLink(search, searchWithOffsets),
    type: "search",
    placeholder: "Find text, or amount>490  key:K  header:NAME=V  grep:REGEX  from:-1h  until:-5m  read:uncommitted",
    "aria-label": "Search the records",
    spellcheck: "false",
  };
  return h(
    "form.inline.record-search",
    { "data-key": search, onsubmit: onTimedSubmit(context, "search", searchWithOffsets) },
    h("input", input),
    timePicker("search", { isCompact: true, uses: [searchBound("from"), searchBound("until")] }),
    h("button.button", null, "Find"),
    search && button("Clear", clear),
  );
}

/**
 * Returns the picker's button that sets one end of the search.
 * @param {"from" | "until"} name
 * @returns {import("../ui/time-input.js").Use}
 */
function searchBound(name) {
  const edit = (/** @type {string} */ search, /** @type {string} */ time) => {
    const others = (search.match(SEARCH_WORD) ?? []).filter((word) => !word.startsWith(`${name}:`));
    return [...others, `${name}:${time}`].join(" ");
  };
  return [capitalized(name), edit];
}

/** @param {Reader} source */
function searchStatus(source) {
  const { scanned, page, isLoading, records } = source;
  const stop = () => {
    source.isPaused = true;
  };
  const text = `${exact(records.length)} found in ${plural(scanned, "record")}`;
  const rest = page?.has_more ? `; about ${exact(page.remaining)} more to search` : "";
  return h(
    "div.live",
    null,
    h(
      "span",
      { role: "status" },
      isLoading ? meter(scanned / (scanned + (page?.remaining ?? 1) || 1), `Searching: ${text}`) : text + rest,
    ),
    isLoading && button("Stop", stop, "small"),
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
  if (!context.access.can_read_records) {
    return h(
      "div.card",
      null,
      empty("Not authorized", "Reading records is a separate right. Ask the daemon's administrator for it.", "lock"),
    );
  }
  const [partition, key_format, value_format] = ["partition", "key_format", "value_format"].map(
    (name) => context.query.get(name) ?? undefined,
  );
  const url = (/** @type {Record<string, string | number | undefined>} */ query) =>
    context.url(`topics/${encodeURIComponent(details.topic.name)}/records`, {
      partition,
      key_format,
      value_format,
      ...query,
    });
  reader ??= new Reader(url, context.query.get("from") || "newest", context.query.get("search") ?? "");
  const source = reader;
  const { rows: records, page, error, from, search, isLoading } = source;
  const hasUnlisted = records.length < source.records.length;
  const columns = chosenColumns(context);
  const heading = h(
    "div.record.record-heading",
    { "aria-hidden": "true" },
    h("span"),
    ["Time", "Partition", "Offset", "Key"].map((title) => h(`span.record-${title.toLowerCase()}`, null, title)),
    columns.length ? columnHeadings(columns) : h("span.record-value", null, "Value"),
  );
  const nothing = empty(
    from === "live"
      ? "Waiting for records"
      : page?.missing.length && !source.scanned
        ? "No records could be read"
        : search
          ? `No matches${page?.has_more ? " so far" : ""}`
          : "No records at this position",
  );
  const nextPage = search ? "Continue the search" : from === "newest" ? "Load older records" : "Load newer records";
  const more =
    from !== "live" &&
    (page?.has_more || hasUnlisted) &&
    !(search && isLoading) &&
    button(hasUnlisted ? "Show more" : nextPage, () => source.showMore(), "small");
  return h(
    "div.card.records",
    { class: timeZone() === UTC ? "" : "has-offset" },
    controls(context, details, source),
    h(
      "div.toolbar.record-filters",
      null,
      searchForm(context, source),
      formatSelector(context, "key", KEY_FORMATS),
      formatSelector(context, "value", VALUE_FORMATS),
      columnMenu(context, records),
    ),
    h("div.slot", { role: "alert" }, inputError && notice("fail", capitalized(inputError))),
    h("div.slot", { role: "status" }, exportNote && notice("warn", exportNote)),
    h("div.slot", null, from === "live" ? liveStatus(source) : search && (page || !error) && searchStatus(source)),
    h(
      "div.slot",
      null,
      page?.missing.map((reason) => notice("warn", `Incomplete: ${reason}`)),
      [...source.warnings].slice(0, 1).map((warning) => notice("warn", capitalized(warning))),
      page && error && notice("warn", error.message),
    ),
    records.length > 0 && [
      heading,
      h(
        "ol",
        null,
        records.map((record) => row(context, details.topic.name, source, record)),
      ),
      h("div.pager", null, plural(records.length, "record"), more),
    ],
    !records.length && (page ? [nothing, more && h("div.pager", null, more)] : error ? failure(error) : skeleton()),
  );
}
