// The alerts that the daemon sends, with their receivers, mutes and deliveries.

import { refresh, request } from "../lib/api.js";
import { redraw } from "../lib/context.js";
import { h, onSubmit } from "../lib/dom.js";
import { capitalized, clock, duration, exact, NONE, plural, time } from "../lib/format.js";
import { timeZone, withOffset } from "../lib/time-zone.js";
import { button, card, command, empty, muted, name, notice, pageHeader, status, when } from "../ui/parts.js";
import { problemLink } from "../ui/problems.js";
import { plainTable, table } from "../ui/table.js";
import { timePicker } from "../ui/time-input.js";
import { nextStep, sentence } from "../ui/verdict.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Alert, AlertDelivery, AlertMute, AlertReceiver, AlertReport, Level, Problem } from "../lib/types" */

const TYPES = { webhook: "Webhook", slack: "Slack", teams: "Teams", alertmanager: "Alertmanager" };
const DURATIONS = ["30m", "1h", "2h", "4h", "8h", "1d", "7d"];

/**
 * The result of the last change. It belongs to one visit of the view.
 * @type {{level: Level, text: string} | undefined}
 */
let outcome;
addEventListener("hashchange", () => {
  outcome = undefined;
});

/**
 * Mutes and tests do not change the cluster, so a read-only profile allows them.
 * @param {Context} context
 */
const canChange = (context) => context.access.role !== "viewer";

/**
 * Sends a request, and shows its progress and its result.
 * @param {() => Promise<unknown>} send
 * @param {string} running
 * @param {string} done
 */
async function change(send, running, done) {
  outcome = { level: "not_known", text: running };
  redraw();
  outcome = await send().then(
    () => /** @type {const} */ ({ level: "ok", text: done }),
    (error) => /** @type {const} */ ({ level: "fail", text: capitalized(error.message) }),
  );
  refresh();
  redraw();
}

/**
 * @param {Context} context
 * @param {string} findings
 */
function openMuteDialog(context, findings) {
  const dialog = /** @type {HTMLDialogElement} */ (h("dialog.dialog", { "aria-labelledby": "dialog-title" }));
  const error = h("div.slot", { role: "alert" });
  const field = (/** @type {string} */ label, /** @type {HTMLElement} */ control, help = "") =>
    h("label.field", null, h("span.field-label", null, label), control, help && muted(help));
  const input = (/** @type {string} */ key, /** @type {string} */ placeholder, value = "") =>
    h("input", { name: key, placeholder, value, autocomplete: "off", spellcheck: "false" });
  const durations = DURATIONS.map((each) => h("option", { selected: each === "1h" }, each));
  const submit = async (/** @type {Record<string, string>} */ body) => {
    try {
      await request(context.url("alerts/mutes"), { body: { ...body, start: withOffset(body.start ?? "") } });
      outcome = undefined;
      dialog.close();
      refresh();
    } catch (failure) {
      error.replaceChildren(notice("fail", capitalized(/** @type {Error} */ (failure).message)));
    }
  };
  const body = [
    h("p", null, "No alert starts during a mute. One that is still firing when the mute ends is sent then."),
    h("p", null, "An alert that was already sent stays open. Silence it in the system that received it."),
    field("Duration", h("select", { name: "duration" }, durations)),
    field("Start", input("start", "Now"), `A time in ${timeZone()}, such as today 22:00 or 2027-01-09 06:00.`),
    timePicker("start"),
    context.seesAll
      ? field("Findings", input("findings", "All", findings), "A pattern, such as broker-down:3, group-* or *:billing.")
      : field("Findings", input("findings", "*:NAME", findings), "One of your groups or connectors, as in *:billing."),
    field("Reason", input("reason", "Optional")),
    error,
  ];
  const buttons = [button("Cancel", () => dialog.close()), h("button.button.primary", null, "Mute")];
  dialog.append(
    h(
      "form",
      { onsubmit: onSubmit(submit) },
      h("div.dialog-header", null, h("h2", { id: "dialog-title" }, `Mute alerts of ${context.cluster.name}`)),
      h("div.dialog-body", null, body),
      h("div.dialog-footer", null, buttons),
    ),
  );
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}

/** @param {Alert} alert */
function alertState({ state, level, is_muted: isMuted, receivers }) {
  if (state === "unknown") return status("not_known", "Status unknown");
  if (state === "resolving") return status("ok", "Resolving");
  if (isMuted && !receivers.length) return status("not_known", "Muted");
  return state === "pending" ? status("not_known", "Pending") : status(level, "Firing");
}

/**
 * @param {Context} context
 * @param {AlertReport} report
 */
function openAlerts(context, { alerts, now, receivers: known, left_out: leftOut }) {
  const isAlertmanager = (/** @type {string} */ to) =>
    known.some((receiver) => receiver.name === to && receiver.type === "alertmanager");
  // A mute only holds back the start of an alert, so it does nothing to one that was sent.
  const mute = (/** @type {Alert} */ { id, receivers: sentTo }) => {
    if (sentTo.length === 0) return button("Mute…", () => openMuteDialog(context, id), "small", `Mute ${id}`);
    return muted(sentTo.some(isAlertmanager) ? "Silence it in Alertmanager" : "Already sent");
  };
  // Some alerts, such as that for an unreachable Connect cluster, are not among the cluster's problems.
  /** @type {Problem[]} */
  const problems = context.get("status").data?.problems ?? [];
  const problemOf = (/** @type {Alert} */ { id }) => problems.find((problem) => problem.id === id);
  const diagnosisLink = (/** @type {Alert} */ alert) =>
    h("a.diagnosis-link", { href: problemLink(context, alert) }, "Details");
  const describe = (/** @type {Alert} */ alert) =>
    h(
      "div.alert-text",
      null,
      h("span", null, sentence(alert), " ", problemOf(alert) && diagnosisLink(alert)),
      nextStep(problemOf(alert)?.next_pieces ?? [{ text: alert.next }]),
    );
  return card("Open alerts", [
    h("div.slot", null, leftOut > 0 && notice("warn", `The limit of alerts leaves out ${plural(leftOut, "finding")}.`)),
    table(context, {
      label: "open alerts",
      rows: alerts,
      columns: [
        { title: "State", cell: alertState },
        { title: "Alert", cell: describe, kind: "prose" },
        { title: "Open for", cell: (alert) => duration(Math.max(0, now - alert.started_at)), kind: "number" },
        { title: "Routed to", cell: (alert) => name(alert.receivers.join(", ") || NONE) },
        canChange(context) && { title: "Actions", cell: mute, kind: "actions" },
      ],
      empty: empty("No open alerts", "A finding appears here if a receiver's route matches it.", "alerts"),
    }),
  ]);
}

/**
 * @param {Context} context
 * @param {AlertReport} report
 */
function mutes(context, { mutes: rows, now }) {
  const remove = (/** @type {number} */ id) => request(context.url(`alerts/mutes/${id}`), { method: "DELETE" });
  const end = (/** @type {AlertMute} */ { id }) =>
    button("End", () => change(() => remove(id), "Ending the mute…", "The mute has ended"), "small", `End mute ${id}`);
  const state = (/** @type {AlertMute} */ mute) =>
    mute.starts_at > now
      ? status("not_known", `Starts in ${duration(mute.starts_at - now)}`)
      : status("warn", `Ends in ${duration(mute.ends_at - now)}`);
  const reason = (/** @type {AlertMute} */ mute) =>
    [mute.reason, mute.user && `by ${mute.user}`].filter(Boolean).join(", ") || NONE;
  /** @type {import("../ui/table.js").Column<AlertMute>[]} */
  const columns = [
    { title: "Findings", cell: (mute) => name(mute.findings ?? "All") },
    { title: "State", cell: state },
    { title: "Until", cell: (mute) => time(mute.ends_at) },
    { title: "Reason", cell: reason, kind: "prose" },
  ];
  if (canChange(context)) columns.push({ title: "Actions", cell: end, kind: "actions" });
  return h("div.slot", null, rows.length > 0 && card("Mutes", plainTable("mutes", columns, rows)));
}

/**
 * @param {Context} context
 * @param {AlertReceiver[]} rows
 */
function receivers(context, rows) {
  const send = (/** @type {string} */ receiver) => request(context.url("alerts/test"), { body: { receiver } });
  const test = (/** @type {AlertReceiver} */ { name: to }) =>
    button(
      "Send a test",
      () => change(() => send(to), `Sending a test to ${to}…`, `Receiver ${to} accepted the test`),
      "small",
      `Send a test to ${to}`,
    );
  const state = (/** @type {AlertReceiver} */ { requested_at: at, error }) => {
    if (at === null) return status("not_known", "None since the daemon started");
    return error ? status("fail", capitalized(error)) : status("ok", `Accepted at ${clock(at)}`);
  };
  const patterns = (/** @type {string[]} */ all) => all.map((each, index) => [index > 0 && ", ", name(each)]);
  const route = (/** @type {AlertReceiver} */ { severity, names, ignore }) => [
    severity === "fail" ? "Failures" : "Failures and warnings",
    names.length > 0 && [" of ", patterns(names)],
    ignore.length > 0 && [", except ", patterns(ignore)],
  ];
  /** @type {import("../ui/table.js").Column<AlertReceiver>[]} */
  const columns = [
    { title: "Receiver", cell: (receiver) => name(receiver.name) },
    { title: "Type", cell: (receiver) => TYPES[receiver.type] },
    { title: "Gets", cell: route, kind: "prose" },
    { title: "Last request", cell: state, kind: "prose" },
    { title: "Queued", cell: (receiver) => exact(receiver.queued), kind: "number" },
  ];
  if (context.access.cluster_role !== "viewer") columns.push({ title: "Actions", cell: test, kind: "actions" });
  return card("Receivers", plainTable("receivers", columns, rows));
}

/** @param {AlertDelivery} delivery */
function result({ state, attempts, error }) {
  const tries = plural(attempts, "attempt");
  if (state === "delivered") return status("ok", attempts > 1 ? `Delivered after ${tries}` : "Delivered");
  if (state === "failed") return status("fail", `Failed: ${error}`);
  return error ? status("warn", `Retrying after ${tries}: ${error}`) : status("not_known", "Queued");
}

/**
 * @param {Context} context
 * @param {AlertDelivery[]} rows
 */
function deliveries(context, rows) {
  const message = (/** @type {AlertDelivery} */ { event, cause }) => capitalized(event) + (cause ? `: ${cause}` : "");
  return card(
    "Deliveries",
    table(context, {
      label: "deliveries",
      prefix: "deliveries-",
      rows,
      columns: [
        { title: "Time", cell: (row) => muted(time(row.created_at)), sort: (row) => row.created_at },
        { title: "Message", cell: message, kind: "prose" },
        { title: "Receiver", cell: (row) => name(row.receiver), sort: (row) => row.receiver },
        { title: "Result", cell: result, kind: "prose" },
      ],
      sort: "-Time",
      text: (row) => `${row.receiver} ${message(row)} ${row.state}`,
      empty: empty("No deliveries", "Send a test to check a receiver."),
    }),
  );
}

/**
 * @param {Context} context
 * @param {boolean} isInBroker
 */
function notConfigured(context, isInBroker) {
  const why = isInBroker
    ? "Every broker runs this console, so none of them sends alerts. Run one daemon for that:"
    : "This cluster has no alert receiver. To get a message for every failure, start the daemon with a webhook:";
  const hint = [h("p", null, why), command(context.command("logbus admin --alert-webhook URL"))];
  return h("div.card", null, empty("No alerts are sent", h("div.alert-text", null, hint), "alerts"));
}

/** @param {Context} context */
export function alertsView(context) {
  /** @type {Resource<{report: AlertReport | null, is_in_broker: boolean}>} */
  const source = context.get("alerts");
  const known = source.data?.report;
  const unsaved = known?.state_error;
  return [
    pageHeader({
      title: "Alerts",
      note: known && `A finding is sent once it has lasted for ${duration(known.delay_ms)}, and again when it ends.`,
      actions: known && canChange(context) && button("Mute…", () => openMuteDialog(context, "")),
    }),
    h("div.slot", null, unsaved && notice("warn", `A restart would repeat open alerts and lose mutes: ${unsaved}`)),
    when(source, ({ report, is_in_broker: isInBroker }) =>
      report
        ? [
            openAlerts(context, report),
            mutes(context, report),
            h("div.slot", { role: "status" }, outcome && notice(outcome.level, outcome.text)),
            context.seesAll && receivers(context, report.receivers),
            context.seesAll && deliveries(context, report.deliveries),
          ]
        : notConfigured(context, isInBroker),
    ),
  ];
}
