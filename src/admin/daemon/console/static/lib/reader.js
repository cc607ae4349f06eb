// Reads pages of a topic's records, follows its live end, and runs searches.

import { request } from "./api.js";
import { redraw } from "./context.js";

/** @import { ApiError } from "./api.js" */
/** @import { KafkaRecord, RecordPage } from "./types" */

const PAGE_SIZE = 50;
/** Maximum number of records in a response. */
const MAX_PAGE_SIZE = 1_000;
/** The number of latest records that a live view keeps. */
const MAX_LIVE_RECORDS = 500;
/** The limits of an export, which the browser holds in memory. */
const MAX_EXPORT_RECORDS = 100_000;
const MAX_EXPORT_CHARACTERS = 100_000_000;
const LIVE_INTERVAL_MS = 1_000;

/** The records that were read from one position. */
export class Reader {
  /** @type {KafkaRecord[]} */
  records = [];
  /** @type {RecordPage | undefined} */
  page;
  /** @type {ApiError | undefined} */
  error;
  /** @type {Set<KafkaRecord>} */
  open = new Set();
  /** @type {Set<string>} The reasons why records are shown undecoded, or why there are none. */
  warnings = new Set();
  /** The number of records that were examined. */
  scanned = 0;
  /** The number of records to list. An export loads more. */
  listed = PAGE_SIZE;
  /** The number of records to load. */
  #wanted = PAGE_SIZE;
  /** The size of the loaded keys, values and headers. */
  #characters = 0;
  /** @type {Promise<void> | undefined} */
  #loading;
  /** Whether the user has stopped the search or paused the live view. */
  isPaused = false;
  isClosed = false;

  /**
   * @param {(query: Record<string, string | number | undefined>) => string} url
   * @param {string} from
   * @param {string} search
   */
  constructor(url, from, search) {
    this.url = url;
    this.from = from;
    this.search = search;
    this.load();
  }

  get isLive() {
    return this.from === "live";
  }

  get isLoading() {
    return Boolean(this.#loading);
  }

  /** The records to list. */
  get rows() {
    return this.isLive ? this.records : this.records.slice(0, this.listed);
  }

  /** Whether the read has reached its end, and has left nothing out. */
  get isComplete() {
    return this.page?.has_more === false && !this.page.missing.length;
  }

  /** Lists another page of records. */
  showMore() {
    this.listed = this.rows.length + PAGE_SIZE;
    this.#wanted = this.listed;
    if (this.records.length < this.listed && this.page?.has_more) this.load();
    else redraw();
  }

  /** Loads the remaining records, until the user stops it or an export would be too large. */
  async loadAll() {
    this.#wanted = MAX_EXPORT_RECORDS;
    if (this.page?.has_more && this.records.length < this.#wanted) await this.load();
  }

  load() {
    this.#loading ??= this.#readPages().then(() => {
      this.#loading = undefined;
      const isBehind = this.search && this.page?.has_more && !this.error;
      if (this.isLive) setTimeout(() => this.follow(), isBehind ? 0 : LIVE_INTERVAL_MS);
      redraw();
    });
    return this.#loading;
  }

  /** A search takes many short requests, so its matches appear as they are found. */
  async #readPages() {
    this.isPaused &&= this.isLive;
    const before = this.records.length;
    try {
      do {
        // The first call comes from within a drawing, which must finish first.
        queueMicrotask(redraw);
        await this.#readPage();
      } while (this.#wantsMore() && (this.search || this.records.length === before));
    } catch (error) {
      this.error = /** @type {ApiError} */ (error);
    }
  }

  #wantsMore() {
    const hasRoom = this.records.length < this.#wanted && this.#characters < MAX_EXPORT_CHARACTERS;
    return hasRoom && this.page?.has_more && !this.isLive && !this.isPaused && !this.isClosed;
  }

  async #readPage() {
    const position = this.page?.cursor ? { cursor: this.page.cursor } : { from: this.from };
    const limit = this.isLive ? MAX_LIVE_RECORDS : Math.min(this.#wanted - this.records.length, MAX_PAGE_SIZE);
    /** @type {RecordPage} */
    const page = await request(this.url({ ...position, limit, search: this.search || undefined }));

    if (this.isLive) this.records = [...page.records.toReversed(), ...this.records].slice(0, MAX_LIVE_RECORDS);
    else this.records.push(...page.records);
    this.#characters += JSON.stringify(page.records).length;
    this.page = page;
    this.error = undefined;
    this.scanned += page.scanned;
    if (!this.warnings.size) this.warnings = new Set(page.warnings);
  }

  follow() {
    if (this.isClosed) return;
    // An open record must not scroll away while it is being read.
    if (this.isPaused || this.open.size || document.hidden) setTimeout(() => this.follow(), LIVE_INTERVAL_MS);
    else this.load();
  }
}
