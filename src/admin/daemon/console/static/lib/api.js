// Requests to the daemon, and a cache that keeps the data on screen fresh. URLs are relative, so the console works under
// any path prefix.

const TIMEOUT_MS = 35_000;
/** How long data stays cached after it has left the screen, so that going back is instant. */
const UNUSED_MS = 30_000;

/** A failed request. Its status is 0 if the daemon did not respond. */
export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {string} message
   * @param {string} [hint]
   */
  constructor(status, message, hint) {
    super(message);
    this.status = status;
    this.hint = hint;
  }
}

/**
 * Sends a request and returns its JSON response.
 * @param {string} url
 * @param {object} [options]
 * @param {string} [options.method]
 * @param {unknown} [options.body]
 * @param {number} [options.timeoutMs]
 * @param {AbortSignal} [options.signal] Aborts the request.
 * @param {(text: string) => unknown} [options.parse] Parses a successful response.
 * @returns {Promise<any>}
 */
export async function request(
  url,
  { body, method = body ? "POST" : "GET", timeoutMs = TIMEOUT_MS, signal, parse } = {},
) {
  const headers = { "X-Requested-With": "logbus", ...(body ? { "Content-Type": "application/json" } : {}) };
  const signals = [AbortSignal.timeout(timeoutMs), ...(signal ? [signal] : [])];
  const options = { method, headers, body: body ? JSON.stringify(body) : null, signal: AbortSignal.any(signals) };
  const response = await fetch(url, options).catch(() => {
    throw new ApiError(0, "the admin daemon is unreachable");
  });
  const json = await response
    .text()
    .then((response.ok && parse) || JSON.parse)
    .catch(() => undefined);
  const needsData = method === "GET" || parse;
  if (response.ok && (json !== undefined || !needsData)) return json;
  if (response.status === 401 && url !== "api/session") refresh("api/session");
  const message = json?.message ?? `the admin daemon returned no data (HTTP ${response.status})`;
  throw new ApiError(response.status, message, json?.hint);
}

/**
 * The latest result for a URL. After a failure, `data` is the last result that succeeded, and `at` is its time.
 * @template T
 * @typedef {{data?: T, error?: ApiError, at?: number}} Resource
 */

/** @type {Map<string, Resource<any> & {everyMs: number, nextAt: number, usedAt: number, isLoading: boolean}>} */
const cache = new Map();
let drawnAt = 0;
let onChange = () => {};

/**
 * Returns what is known about a URL, and keeps fetching it for as long as it is on screen.
 * @param {string} url
 * @returns {Resource<any>}
 */
export function resource(url, everyMs = 2_000) {
  const entry = cache.get(url) ?? { everyMs, nextAt: 0, usedAt: 0, isLoading: false };
  cache.set(url, Object.assign(entry, { everyMs, usedAt: drawnAt }));
  return entry;
}

/**
 * Runs a function that draws the page, and then fetches the data that it used.
 * @param {() => void} draw
 */
export function drawWithResources(draw) {
  drawnAt = Math.max(Date.now(), drawnAt + 1);
  draw();
  fetchDue();
}

function fetchDue() {
  const now = Date.now();
  for (const [url, entry] of cache) {
    if (entry.usedAt !== drawnAt) {
      if (now - entry.usedAt > UNUSED_MS) cache.delete(url);
    } else if (!entry.isLoading && now >= entry.nextAt && !(document.hidden && entry.at)) {
      entry.isLoading = true;
      request(url)
        .then((data) => Object.assign(entry, { data, error: undefined, at: Date.now() }))
        .catch((error) => Object.assign(entry, { error }, [403, 404].includes(error.status) && { data: undefined }))
        .finally(() => {
          // A slow response stretches the interval, so that the console never keeps the daemon busy.
          const pause = Math.max(entry.everyMs, Math.min(4 * (Date.now() - now), 10_000));
          Object.assign(entry, { isLoading: false, nextAt: Date.now() + pause });
          onChange();
        });
    }
  }
}

/** Fetches the URLs that start with `prefix` again soon. */
export function refresh(prefix = "") {
  for (const [url, entry] of cache) if (url.startsWith(prefix)) entry.nextAt = 0;
}

/**
 * Starts refreshing, and calls `listener` after each response.
 * @param {() => void} listener
 */
export function startRefreshing(listener) {
  onChange = listener;
  setInterval(fetchDue, 250);
}
