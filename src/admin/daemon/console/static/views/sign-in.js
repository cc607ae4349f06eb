// The pages of a caller who is not let in: the sign-in form, or the reason why signing in cannot help.

import { request } from "../lib/api.js";
import { redraw } from "../lib/context.js";
import { h, onSubmit } from "../lib/dom.js";
import { capitalized } from "../lib/format.js";
import { isClaimed, restart } from "../lib/scope.js";
import { notice } from "../ui/parts.js";

/** @import { ApiError } from "../lib/api.js" */
/** @import { Session } from "../lib/types" */

let [lastError, isBusy] = ["", false];

/** @param {Record<string, string>} credentials */
async function signIn(credentials) {
  [lastError, isBusy] = ["", true];
  redraw();
  try {
    await request("api/session", { body: credentials });
    restart();
  } catch (error) {
    [lastError, isBusy] = [/** @type {Error} */ (error).message, false];
    redraw();
  }
}

/**
 * @param {string} submit
 * @param {[name: string, label: string, type: string, autocomplete: string][]} fields
 */
function form(submit, fields) {
  const field = (/** @type {(typeof fields)[number]} */ [name, label, type, autocomplete]) =>
    h(
      "label.field",
      null,
      h("span.field-label", null, label),
      h("input", { name, type, autocomplete, required: true }),
    );
  return h(
    "form",
    { onsubmit: onSubmit(signIn) },
    fields.map(field),
    h("button.button.primary", { disabled: isBusy }, submit),
  );
}

/**
 * @param {Session} session
 * @param {string | null} providerError The reason why single sign-on failed.
 */
export function signInView({ methods }, providerError) {
  const error = lastError || providerError;
  // The provider returns to a new history entry, perhaps with another user, who must not get this one's search.
  const view = isClaimed() ? location.hash.replace(/\?.*/s, "") : location.hash;
  const next = new URLSearchParams({ next: providerError ? "#/" : view || "#/" });
  return h(
    "main.alone",
    null,
    h(
      "div.card.sign-in",
      null,
      h("img", { src: "web/icon.svg", alt: "" }),
      h("h1", null, "Sign in to logbus"),
      h("div.slot", { role: "alert" }, error && notice("fail", capitalized(error.replaceAll("`", "")))),
      methods.includes("oidc") &&
        h("a.button.primary", { href: `api/oidc/login?${next}` }, "Continue with single sign-on"),
      methods.includes("password") &&
        form("Sign in", [
          ["username", "User name", "text", "username"],
          ["password", "Password", "password", "current-password"],
        ]),
      methods.includes("token") && form("Sign in with the token", [["token", "Access token", "password", "off"]]),
      methods.length === 0 &&
        notice("warn", "This daemon accepts only client certificates. Install yours in the browser."),
    ),
  );
}

/**
 * Renders the reason why the daemon does not serve this caller, which names the config that would.
 * @param {ApiError} error
 */
export function deniedView({ message, hint }) {
  const paragraph = (/** @type {string} */ text) => {
    const parts = capitalized(text.replace(/\.?$/, ".")).split("`");
    return h(
      "p",
      null,
      parts.map((part, index) => (index % 2 ? h("code", null, part) : part)),
    );
  };
  return h(
    "main.alone.denied",
    null,
    h(
      "div.card.sign-in",
      { role: "alert" },
      h("img", { src: "web/icon.svg", alt: "" }),
      h("h1", null, "Access denied"),
      paragraph(message),
      hint && paragraph(hint),
    ),
  );
}
