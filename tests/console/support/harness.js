// Declares browser tests, and has the steps that they share.
//
// A test must pass alone, in any order and on a busy machine:
// - It gets a blank tab and a new sandbox. It may read what `setUp` has made, but changes only what it has made itself.
// - It waits for a state, never for a time. Brokers apply a change, and the daemon polls it, some time after it is made.
//
// With LOGBUS_SCREENSHOTS=DIRECTORY, a picture is saved of each state whose layout is checked.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test as nodeTest } from "node:test";
import { accessibilityProblems, launch, layoutProblems, newPage, open, VIEWS } from "./browser.js";
import { Sandbox, serverLogs, until, withTimeout } from "./processes.js";

export const PHONE = 390;
export const LAPTOP = 1280;

/** The tab of the running test. */
export let page;
let browser;
let expectedErrors = [];
let accessibilityWidths = [LAPTOP];

/** Holds what the tests of one file share. */
const shared = new Sandbox();
after(() => shared.close());

/**
 * The daemon responds with 503 if a broker takes more than two seconds, and the console then requests the data again.
 * A view that stays unavailable fails the wait for its content.
 */
const SLOW_RESPONSE = /^Failed to load resource.* status of 503 /;

async function printDiagnostics() {
  let text = serverLogs();
  if (page) {
    // The page may be what is stuck.
    const content = await page.innerText("body", { timeout: 3_000 }).catch((error) => error.message);
    text += `--- page ${page.url()}\n${content.replace(/\s+/g, " ").slice(0, 3_000)}\n${page.errors.join("\n")}`;
  }
  console.error(text);
}

async function withDiagnostics(work) {
  try {
    await work();
  } catch (error) {
    await printDiagnostics();
    throw error;
  }
}

/** Prepares what the tests of a file share. `prepare` gets the sandbox for that. */
export function setUp(prepare) {
  before(() => withDiagnostics(() => prepare(shared)));
}

/** Leaves nothing of a test in the tab. A new tab would cost about a second of CPU time. */
async function resetTab() {
  await page.evaluate(() => location.protocol === "http:" && [localStorage.clear(), sessionStorage.clear()]);
  await page.goto("about:blank");
  for (const event of ["request", "response"]) page.removeAllListeners(event);
  await Promise.all([
    page.unrouteAll({ behavior: "ignoreErrors" }),
    page.context().clearCookies(),
    page.emulateMedia({ colorScheme: "light" }),
    page.mouse.move(0, 0),
    resize(LAPTOP),
  ]);
  page.errors = [];
}

/** Declares a test. `body` gets the test's own sandbox and context. An error in the browser's console fails the test. */
export function test(name, body) {
  nodeTest(name, async (context) => {
    const sandbox = new Sandbox();
    try {
      await withDiagnostics(async () => {
        browser ??= await launch(shared);
        page ??= await newPage(browser);
        expectedErrors = [SLOW_RESPONSE];
        await body(sandbox, context);
        const isExpected = (error) => expectedErrors.some((pattern) => pattern.test(error));
        assert.deepEqual(
          page.errors.filter((error) => !isExpected(error)),
          [],
        );
        await withTimeout("the tab is reset", resetTab());
      });
    } catch (error) {
      // The tab may be stuck, so the next test gets a new one.
      page?.close().catch(() => {});
      page = undefined;
      throw error;
    } finally {
      await sandbox.close();
    }
  });
}

/** Accepts the browser's log lines about failed requests that this test provokes, whenever they arrive. */
export function expectFailedRequests(pattern = /./) {
  expectedErrors.push(new RegExp(`^Failed to load resource.*(?:${pattern.source})`));
}

export const dialog = () => page.getByRole("dialog");
export const row = (text) => page.locator("tbody tr").filter({ hasText: text });
export const press = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
export const see = (text, within = page) => within.getByText(text).first().waitFor();
export const done = () => press("Done", dialog());
export const resize = (width) => page.setViewportSize({ width, height: 800 });

/**
 * Follows a link in a table. A refresh can reorder the rows, and it reuses their elements, so this finds the link and
 * clicks it in one step.
 */
export const followRow = (name) =>
  page.locator("tbody").getByRole("link", { name, exact: true }).dispatchEvent("click");

/** Waits until an assertion holds, and fails with its last error. */
export const eventually = (what, check) => until(what, () => check().then(() => true));

/** Presses a button, and returns the file that it downloads. */
export async function exported(button) {
  const [download] = await Promise.all([page.waitForEvent("download"), press(button)]);
  return readFileSync(await withTimeout("the download is complete", download.path()), "utf8");
}

/** Fills in the open form, if `fields` are given, and checks the preview or the error that follows. */
export async function preview(fields, expected) {
  for (const [name, value] of Object.entries(fields ?? {})) {
    const control = dialog().locator(`[name="${name}"]`);
    const isSelect = await control.evaluate((element) => element.tagName === "SELECT");
    await (isSelect ? control.selectOption(value) : control.fill(value));
  }
  if (fields) await press("Preview", dialog());
  await dialog().locator(".command, [role=alert]").waitFor();
  assert.match(await dialog().innerText(), expected);
}

/** Confirms the open preview, with the name that it asks for if any, and checks that the action succeeds. */
export async function confirm(name) {
  if (name) {
    assert.ok(await dialog().getByRole("button", { name: "Confirm" }).isDisabled());
    await dialog().getByRole("textbox").fill(name);
  }
  await press("Confirm", dialog());
  await dialog().locator("[role=status] .notice, [role=alert]").waitFor();
  assert.equal(await dialog().locator(".notice.ok").count(), 1, await dialog().innerText());
}

/** Runs an action up to its result. */
export async function act(button, fields, expected, name) {
  await press(button);
  await preview(fields, expected);
  await confirm(name);
}

/** Makes `assertSound` scan the accessibility on a phone too. */
export function scanPhonesToo() {
  accessibilityWidths = [PHONE, LAPTOP];
}

/** Checks the layout at each width, and the accessibility at those that are in `scanned`. */
export async function assertSound(name, { widths = [PHONE, LAPTOP], scanned = accessibilityWidths } = {}) {
  for (const width of widths) {
    if (page.viewportSize().width !== width) await resize(width);
    const directory = process.env.LOGBUS_SCREENSHOTS;
    if (directory) {
      const path = join(directory, `${name.replace(/\W+/g, "-")}-${width}.png`);
      await page.screenshot({ path, fullPage: (await dialog().count()) === 0 });
    }
    const problems = await layoutProblems(page);
    if (scanned.includes(width)) problems.push(...(await accessibilityProblems(page)));
    assert.deepEqual(problems, [], `${name} at ${width} px: ${problems.join("\n")}`);
  }
}

/** Waits until the open view has its data, and not an error in its place. */
export function loaded() {
  const pending = page.locator(".skeleton").or(page.locator(".empty-title", { hasText: "Cannot load this" }));
  return pending.first().waitFor({ state: "detached" });
}

/** Opens each view of the shop, and calls `check` with its name. */
export async function forEachView(daemon, check) {
  for (const [name, hash] of Object.entries(VIEWS)) {
    await open(page, `${daemon.url}/${hash}`);
    if (name === "records") await page.locator("button.record").first().click();
    if (name === "query") await press("Run").then(() => see("20 rows"));
    await check(name);
  }
}
