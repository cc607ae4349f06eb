// Reads pages of a topic's records, follows its live end, and runs searches.

import { request } from "./api.js";
import { redraw } from "./context.js";

/** @import { ApiError } from "./api.js" */
/** @import { KafkaRecord, RecordPage } from "./types" */

const PAGE_SIZE = 50;
/** Maximum number of records on the page. Beyond it, the ones that were loaded first are dropped. */
const MAX_RECORDS = 500;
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
  /** @type {Set<string>} The reasons why records could not be decoded. */
  warnings = new Set();
  /** The number of records that were examined. */
  scanned = 0;
  isLoading = false;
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

  /** Loads the next page. A search takes many short requests, so its matches appear as they are found. */
  async load() {
    if (this.isLoading) return;
    const isLive = this.from === "live";
    [this.isLoading, this.isPaused] = [true, isLive && this.isPaused];
    let wanted = isLive ? MAX_RECORDS : PAGE_SIZE;
    try {
      do {
        // The first call comes from within a drawing, which must finish first.
        queueMicrotask(redraw);
        wanted -= await this.readPage(wanted);
      } while (this.search && !isLive && wanted > 0 && this.page?.has_more && !this.isPaused && !this.isClosed);
    } catch (error) {
      this.error = /** @type {ApiError} */ (error);
    }
    this.isLoading = false;
    if (isLive)
      setTimeout(() => this.follow(), this.search && this.page?.has_more && !this.error ? 0 : LIVE_INTERVAL_MS);
    redraw();
  }

  /** @param {number} limit */
  async readPage(limit) {
    const position = this.page?.cursor ? { cursor: this.page.cursor } : { from: this.from };
    /** @type {RecordPage} */
    const page = await request(this.url({ ...position, limit, search: this.search || undefined }));
    this.records =
      this.from === "live"
        ? [...page.records.toReversed(), ...this.records].slice(0, MAX_RECORDS)
        : [...this.records, ...page.records].slice(-MAX_RECORDS);
    [this.page, this.error, this.scanned] = [page, undefined, this.scanned + page.scanned];
    if (!this.warnings.size) this.warnings = new Set(page.warnings);
    return page.records.length;
  }

  follow() {
    if (this.isClosed) return;
    // An open record must not scroll away while it is being read.
    if (this.isPaused || this.open.size || document.hidden) setTimeout(() => this.follow(), LIVE_INTERVAL_MS);
    else this.load();
  }
}
