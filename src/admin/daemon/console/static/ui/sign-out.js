// Signs the user out, or reports that the session has not ended.

import { request } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { restart } from "../lib/scope.js";
import { button, notice } from "./parts.js";

export function signOut() {
  request("api/session", { method: "DELETE" }).then(() => restart("#/"), reportFailure);
}

/**
 * Opens a dialog, because a user who is about to leave would miss anything less.
 * @param {Error} error
 */
function reportFailure({ message }) {
  const dialog = /** @type {HTMLDialogElement} */ (h("dialog.dialog", { "aria-label": "Sign-out failed" }));
  const retry = () => {
    dialog.close();
    signOut();
  };
  const body = [
    h("div", { role: "alert" }, notice("fail", `You may still be signed in, because ${message}.`)),
    h("p", null, "Try again, or delete this site's cookies and close the tab before you leave this browser."),
  ];
  const buttons = [h("span.spacer"), button("Close", () => dialog.close()), button("Try again", retry, "primary")];

  dialog.append(
    h("div.dialog-header", null, h("h2", null, "Sign-out failed")),
    h("div.dialog-body", null, body),
    h("div.dialog-footer", null, buttons),
  );
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}
