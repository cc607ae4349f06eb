// A document serves one session and one cluster. When either changes, the console loads a new document, so no variable,
// cache, dialog or pending request of any view survives. Browser storage does survive, and may hold only preferences.

import { request } from "./api.js";

/** @import { Session } from "./types" */

/** The tabs of a browser share the session cookie, so each asks the others to check their session. */
const tabs = new BroadcastChannel("logbus-session");

/** The access that this document was loaded for. @type {string | undefined} */
let ownAccess;
/** @type {string | undefined} */
let ownCluster;
/** Whether this document is being replaced. It then draws nothing. */
export let isDiscarded = false;

/** Leaves nothing on screen while the next document loads, or if it cannot be loaded. */
function discard() {
  isDiscarded = true;
  document.body.replaceChildren();
}

/**
 * Discards this document, and loads a new one.
 * @param {string} [hash] The view to open instead of the current one.
 */
export function restart(hash) {
  discard();
  if (hash) history.replaceState(null, "", hash);
  tabs.postMessage(null);
  location.reload();
}

/**
 * Returns whether this document may show a session, and restarts otherwise.
 * @param {Session | undefined} session Undefined if the daemon denies this caller any access.
 */
export function enterSession(session) {
  const { is_signed_in: isSignedIn, user, role, can_read_records: canRead, can_sign_out: hasCookie } = session ?? {};
  const access = JSON.stringify([isSignedIn, user, role, canRead, hasCookie]);
  if (ownAccess === undefined) tabs.postMessage(null);

  ownAccess ??= access;
  if (access !== ownAccess) restart();
  return access === ownAccess;
}

/**
 * Returns whether this document may show a cluster, and restarts otherwise.
 * @param {string | undefined} name Undefined for the list of clusters.
 */
export function enterCluster(name) {
  ownCluster ??= name;
  if (name !== ownCluster) restart();
  return name === ownCluster;
}

/**
 * Marks the current entry of the browser's history as a user's, and leaves the entry of another user. Its URL can hold
 * a search or a statement. A link that is pasted or followed makes a new entry, so it can still be shared.
 * @param {string | null} user
 */
export function claimHistoryEntry(user) {
  if (isClaimed() && history.state.user !== user) history.replaceState(null, "", "#/");
  if (user !== null && !isClaimed()) history.replaceState({ user }, "");
}

/** Returns whether the current entry of the browser's history belongs to a user. */
export function isClaimed() {
  return typeof history.state?.user === "string";
}

// If this check fails, the page's own polling of the session repeats it.
tabs.addEventListener("message", () => request("api/session").then(enterSession, () => {}));
// The back/forward cache would restore the whole document, even for another user.
addEventListener("pagehide", discard);
addEventListener("pageshow", (event) => event.persisted && restart());
