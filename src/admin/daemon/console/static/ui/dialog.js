// The dialog of an action: an optional form, then the preview with the equivalent command, then the result with its undo.

import { refresh, request } from "../lib/api.js";
import { h, onSubmit, onValue, patch } from "../lib/dom.js";
import { capitalized, plural, timeCell, words } from "../lib/format.js";
import { cutoffWithOffset } from "../lib/time-zone.js";
import { icon } from "./icons.js";
import { impactTable } from "./impact.js";
import { button, clusterName, command, notice, skeleton } from "./parts.js";
import { plainTable } from "./table.js";
import { timeHelp, timePicker } from "./time-input.js";

/** @import { ApiError } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Action, Child, Fix, Outcome, Preview } from "../lib/types" */

/**
 * @typedef {object} Field
 * @property {string} name
 * @property {string} label
 * @property {"text" | "number" | "password" | "lines" | "checkbox" | "time"} [type]
 * @property {[value: string, text: string][]} [options]
 * @property {string} [value]
 * @property {string} [placeholder]
 * @property {string} [help]
 * @property {number} [rows] The height of a field with several lines.
 * @property {() => Child} [footer] Further content below the field.
 * @property {boolean} [isRequired]
 * @property {(values: Record<string, string>) => boolean} [isShown]
 */

/**
 * @typedef {object} Form
 * @property {string} [actionType] The type of its action, if that needs more than a role on one resource.
 * @property {string} title
 * @property {Field[]} fields
 * @property {string} [note] A sentence above the fields.
 * @property {string} [warning] A warning above the fields.
 * @property {(context: Context) => Promise<Form>} [load] Fetches the form to show, if it depends on further data.
 * @property {(values: Record<string, string>) => Action} toAction Throws an error if the input is invalid.
 */

/** The shortest pause before a blocked action is previewed again. */
const RECHECK_MS = 2_000;

class ActionDialog {
  element = /** @type {HTMLDialogElement} */ (h("dialog.dialog", { "aria-labelledby": "dialog-title" }));
  /** The link to go to once the dialog closes, if the action removed what the page shows. */
  leaveTo = "";
  isRunning = false;
  /** Counts what the dialog has shown, so that a late response does not replace a newer step. */
  turn = 0;
  /** @type {Action | null} The rest of an undo that has two steps. */
  remainingUndo = null;

  /**
   * @param {Context} context
   * @param {string} [afterwards]
   */
  constructor(context, afterwards = "") {
    this.context = context;
    this.afterwards = afterwards;
    this.element.addEventListener("cancel", (event) => (this.isRunning ? event.preventDefault() : this.close()));
    this.element.addEventListener("close", () => this.close());
    document.body.append(this.element);
    this.element.showModal();
  }

  /** Leaves at once: the `close` event comes with a later frame, when the user may have gone to another page. */
  close() {
    if (!this.element.isConnected) return;
    this.element.close();
    this.element.remove();
    if (this.leaveTo) location.hash = this.leaveTo;
  }

  /**
   * @param {string} step Each step gets new elements, and the focus.
   * @param {{title: string, body: Child, buttons?: Child, submit?: (values: Record<string, string>) => void}} content
   */
  show(step, { title, body, buttons, submit = () => {} }) {
    this.turn++;
    const close = {
      type: "button",
      "aria-label": "Close",
      disabled: this.isRunning,
      onclick: () => this.close(),
    };
    const heading = h("h2", { id: "dialog-title", tabindex: -1 }, title);
    const isNew = this.element.firstElementChild?.getAttribute("data-key") !== step;
    patch(
      this.element,
      h(
        "form",
        { "data-key": step, onsubmit: onSubmit(submit) },
        h("div.dialog-header", null, heading, h("button.icon-button", close, icon("close"))),
        h("div.dialog-body", { tabindex: 0, role: "group", "aria-label": "Details" }, body),
        h("div.dialog-footer", null, clusterName(this.context.cluster), h("span.spacer"), buttons),
      ),
    );
    // The focus never starts on the button that makes the change.
    if (isNew) /** @type {HTMLElement} */ (this.element.querySelector("input, select, textarea") ?? heading).focus();
  }

  cancelButton(label = "Cancel") {
    return button(label, () => this.close());
  }

  /** @param {Form} form */
  async start(form) {
    if (form.load) this.show("loading", { title: form.title, body: skeleton(), buttons: this.cancelButton() });
    const loaded = form.load ? await form.load(this.context) : form;
    const initial = loaded.fields.map((each) => [each.name, each.value ?? each.options?.[0]?.[0] ?? ""]);
    this.edit(loaded, Object.fromEntries(initial));
  }

  /**
   * @param {Form} form
   * @param {Record<string, string>} values
   */
  edit(form, values, error = "") {
    const change = (/** @type {string} */ name, /** @type {string} */ value) =>
      this.edit(form, { ...values, [name]: value });
    const submit = () => {
      try {
        this.preview(form.toAction(withOffsets(form, values)), form.title, (reason) => this.edit(form, values, reason));
      } catch (invalid) {
        this.edit(form, values, /** @type {Error} */ (invalid).message);
      }
    };
    const slot = (/** @type {Field} */ each) =>
      h("div.slot", null, (each.isShown?.(values) ?? true) && [field(each, values, change), each.footer?.()]);
    const body = [
      form.note && h("p", null, form.note),
      form.warning && notice("warn", form.warning),
      form.fields.map(slot),
      error && h("div", { role: "alert" }, notice("fail", capitalized(error))),
    ];
    this.show("form", {
      title: form.title,
      body,
      submit,
      buttons: [this.cancelButton(), h("button.button.primary", null, "Preview")],
    });
  }

  /**
   * @param {Action} action
   * @param {string} title
   * @param {(error?: string) => void} [back] Returns to the form.
   */
  async preview(action, title, back) {
    this.show("loading", { title, body: skeleton(), buttons: this.cancelButton() });
    try {
      const preview = await this.fetchPreview(action);
      this.confirm(preview, back);
      if (preview.is_blocked) this.recheck(action, back);
    } catch (error) {
      const { message } = /** @type {ApiError} */ (error);
      if (back) back(message);
      else this.fail(title, message);
    }
  }

  /**
   * @param {Action} action
   * @returns {Promise<Preview>}
   */
  fetchPreview(action) {
    return request(this.context.url("actions/preview"), { body: action });
  }

  /**
   * Previews a blocked action again until it can run, for as long as its preview is open.
   * @param {Action} action
   * @param {() => void} [back]
   */
  async recheck(action, back) {
    let shown = this.turn;
    let pause = RECHECK_MS;
    const isOpen = () => this.element.isConnected && this.turn === shown;

    while (isOpen()) {
      await new Promise((resolve) => setTimeout(resolve, pause));
      if (!isOpen() || document.hidden) continue;

      const started = Date.now();
      const result = await this.fetchPreview(action).catch((/** @type {ApiError} */ error) => error);
      pause = Math.max(RECHECK_MS, 4 * (Date.now() - started));
      if (!isOpen()) return;

      if (result instanceof Error) {
        // The daemon or the cluster may be unreachable for a moment.
        if (result.status === 0 || result.status >= 500) continue;
        return this.fail(this.element.querySelector("h2")?.textContent ?? "", result.message);
      }
      this.confirm(result, back);
      if (!result.is_blocked) return;
      shown = this.turn;
    }
  }

  /**
   * @param {Preview} preview
   * @param {() => void} [back]
   */
  confirm(preview, back, typed = "") {
    const { title, token, confirm_with: expected } = preview;
    const input = {
      name: "confirmation",
      autocomplete: "off",
      oninput: onValue((text) => this.confirm(preview, back, text)),
    };
    const isReady = token !== null && (expected === null || typed === expected);
    const body = [
      preview.lines.map((line) => h("p", null, line)),
      preview.warnings.map((line) => notice("warn", line)),
      preview.is_blocked && h("p.muted", null, "This preview checks again by itself, so you can leave it open."),
      preview.brokers && impactTable(preview.brokers),
      preview.table && effects(preview.table),
      h("div.field", null, h("span.field-label", null, "Equivalent command"), command(preview.command)),
      token &&
        expected !== null &&
        h(
          "label.field",
          null,
          h("span.field-label", null, "Type ", h("code", null, expected), " to confirm"),
          h("input", input),
        ),
    ];
    const run = h(
      "button.button",
      { class: preview.is_destructive ? "danger-filled" : "primary", disabled: !isReady },
      "Confirm",
    );
    // A blocked preview has the disabled button, which must not appear later in the place of Close.
    const buttons = [
      back && button("Back", () => back()),
      this.cancelButton(token ? "Cancel" : "Close"),
      (token || preview.is_blocked) && run,
    ];
    this.show("preview", { title, body, buttons, submit: () => isReady && this.run(preview, typed) });
  }

  /**
   * @param {Preview} preview
   * @param {string} typed
   */
  async run({ title, token }, typed) {
    this.isRunning = true;
    this.show("running", { title, body: skeleton() });
    try {
      /** @type {Outcome} */
      const {
        lines,
        undo,
        before_undo: beforeUndo,
        has_errors: hasErrors,
      } = await request(this.context.url("actions/run"), {
        body: { token, confirmation: typed || null },
      });
      [this.isRunning, this.leaveTo, this.afterwards] = [false, this.afterwards, ""];
      const [summary = "Done.", ...details] = lines;
      const body = [
        h("div", { role: "status" }, notice(hasErrors ? "warn" : "ok", summary)),
        hasErrors && h("p", null, h("strong", null, "The action did not fully succeed.")),
        details.map((line) => h("p", null, line)),
      ];
      const remaining = this.remainingUndo;
      this.remainingUndo = beforeUndo ? undo : null;
      const next = remaining ?? beforeUndo ?? undo;
      const buttons = [
        next && button(remaining ? "Continue the undo…" : "Undo…", () => this.preview(next, "Undo")),
        button("Done", () => this.close(), "primary"),
      ];
      this.show("result", { title, body, buttons });
    } catch (error) {
      const { status, message } = /** @type {ApiError} */ (error);
      this.isRunning = false;
      this.fail(
        title,
        status === 0 ? `${message}. The change may have been made: check before you try again.` : message,
      );
    }
    refresh();
  }

  /**
   * @param {string} title
   * @param {string} message
   */
  fail(title, message) {
    const body = h("div", { role: "alert" }, notice("fail", capitalized(message)));
    this.show("error", { title, body, buttons: this.cancelButton("Close") });
  }
}

/**
 * Returns the values, with the offset of the chosen zone in each time.
 * @param {Form} form
 * @param {Record<string, string>} values
 */
function withOffsets({ fields }, values) {
  const times = fields.filter((each) => each.type === "time" && (each.isShown?.(values) ?? true));
  return { ...values, ...Object.fromEntries(times.map(({ name }) => [name, cutoffWithOffset(values[name] ?? "")])) };
}

/**
 * @param {Field} definition
 * @param {Record<string, string>} values
 * @param {(name: string, value: string) => void} change
 */
function field({ name, label, type = "text", options, placeholder, help, rows = 4, isRequired }, values, change) {
  const value = values[name] ?? "";
  const common = { name, placeholder, required: isRequired, oninput: onValue((text) => change(name, text)) };
  if (type === "checkbox") {
    return h(
      "label.check",
      null,
      h("input", { type, name, checked: Boolean(value), oninput: () => change(name, value ? "" : "on") }),
      label,
    );
  }
  const option = (/** @type {[string, string]} */ [each, text]) =>
    h("option", { value: each, selected: each === value }, text);
  let control = h("input", {
    ...common,
    type: type === "time" ? "text" : type,
    value: type !== "password" && value,
    min: type === "number" && 0,
    autocomplete: type === "password" ? "new-password" : "off",
    spellcheck: "false",
  });
  // An attribute would put the password into the page's markup.
  if (type === "password") Object.assign(control, { value });
  if (options) control = h("select", common, options.map(option));
  else if (type === "lines") control = h("textarea", { ...common, rows, spellcheck: "false" }, value);

  const note = type === "time" ? timeHelp() : help;
  return [
    h("label.field", null, h("span.field-label", null, label), control, note && h("span.muted", null, note)),
    type === "time" && timePicker(name),
  ];
}

/** @param {NonNullable<Preview["table"]>} table */
function effects({ columns, rows, omitted_rows: omitted }) {
  const list = columns.map(({ name, is_numeric: isNumeric }, index) => ({
    title: words(name).replace(/\b(isr|acl)\b/i, (word) => word.toUpperCase()),
    cell: (/** @type {string[]} */ row) =>
      h("span.name", null, /time/i.test(name) ? timeCell(row[index] ?? "") : row[index]),
    kind: isNumeric ? /** @type {const} */ ("number") : undefined,
  }));
  return (
    rows.length > 0 && [
      plainTable("Effects", list, rows, { isCompact: true }),
      omitted > 0 && h("p.muted", null, `And ${plural(omitted, "more row")}.`),
    ]
  );
}

/**
 * @param {Context} context
 * @param {string} title
 * @param {Action | Form} what
 * @param {string} [afterwards]
 */
export function openDialog(context, title, what, afterwards) {
  const dialog = new ActionDialog(context, afterwards);
  if ("type" in what) return dialog.preview(what, title);
  return dialog.start(what);
}

/** The actions that need a role on the whole cluster. */
const CLUSTER_ACTIONS = [
  "reassign_partitions",
  "set_replication_factor",
  "drain_broker",
  "rebalance",
  "cancel_reassignments",
  "clear_throttles",
];

/** The fixes that name a topic, but need a role on the whole cluster. */
const CLUSTER_FIXES = ["move_partitions", "set_replication_factor", "abort_hanging_transaction"];

/**
 * Returns whether the user's grants may allow an action.
 * @param {Context} context
 * @param {Action | Form} what
 */
function isOffered(context, what) {
  const type = "type" in what ? what.type : (what.actionType ?? "");
  if (["produce", "resend_record"].includes(type)) return context.access.can_produce && !context.cluster.is_read_only;
  if ("fix" in what) {
    const fix = /** @type {Fix} */ (what.fix);
    const isScoped = ("topic" in fix || "group" in fix) && !CLUSTER_FIXES.includes(fix.type);
    return isScoped ? context.canChange : context.canChangeCluster;
  }

  const isOnCluster = CLUSTER_ACTIONS.includes(type) || (type === "elect_leaders" && !("topic" in what));
  return isOnCluster ? context.canChangeCluster : context.canChange;
}

/**
 * Returns a button that previews an action, or nothing if the user cannot make changes.
 * @param {Context} context
 * @param {string} label
 * @param {Action | Form} what
 * @param {{kind?: Parameters<typeof button>[2], description?: string, afterwards?: string}} [options]
 */
export function actionButton(context, label, what, { kind, description, afterwards } = {}) {
  const open = () => openDialog(context, description ?? label, what, afterwards);
  return isOffered(context, what) && button(label, open, kind, description);
}

/**
 * Returns a menu of further actions, or nothing if the user cannot make changes.
 * @param {Context} context
 * @param {[label: string, what: Action | Form][]} actions
 */
export function actionMenu(context, actions) {
  const item = (/** @type {(typeof actions)[number]} */ [label, what]) => {
    const onclick = (/** @type {Event} */ event) => {
      // The focus returns here when the dialog closes.
      const menu = /** @type {HTMLElement} */ (event.currentTarget).closest("details");
      menu?.removeAttribute("open");
      menu?.querySelector("summary")?.focus();
      openDialog(context, label, what);
    };
    return h("button.menu-item", { type: "button", onclick }, label);
  };
  return (
    context.canChange &&
    h(
      "details.menu.action-menu",
      null,
      h("summary.button", null, "More", icon("chevron")),
      h("div.menu-panel.menu-list", null, actions.filter(([, what]) => isOffered(context, what)).map(item)),
    )
  );
}
