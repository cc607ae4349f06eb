// Checks that no state outlives its session or its cluster. The tests share one cluster, which the daemon has twice.

import assert from "node:assert/strict";
import { newPage, open } from "../support/browser.js";
import { assertSound, dialog, expectFailedRequests, page, press, see, setUp, test } from "../support/harness.js";

/** The bcrypt hash of `secret`. */
const HASH = "$2b$05$mcL.57Ga0qhR33Wiw7K/9eUYQClK3ATcjq1JFKzoRY6XbUbD2AY6W";
const RECORD = "salary-of-carol";
const RECORDS = "#/c/main/topics/payroll/records";
const FORM = "Sign in to logbus";
let daemon;

const go = (hash, tab = page) => open(tab, `${daemon.url}/${hash}`);

async function signIn(user, tab = page) {
  await tab.getByLabel("User name").fill(user);
  await tab.getByLabel("Password").fill("secret");
  await press("Sign in", tab);
  await see(user, tab.getByLabel("Account and settings"));
}

async function signOut(tab = page) {
  await tab.getByLabel("Account and settings").click();
  await press("Sign out", tab);
}

/** Shows the record as ann, and leaves a variable in the document, as any view might. */
async function readAsAnn(hash = RECORDS, tab = page) {
  await go(hash, tab);
  await signIn("ann", tab);
  await see(RECORD, tab);
  await tab.evaluate(() => Object.assign(window, { leftover: true }));
}

async function assertNothingIsLeft(tab = page) {
  assert.equal(await tab.evaluate(() => "leftover" in window), false);
  assert.equal(await tab.locator("dialog").count(), 0);
  assert.ok(!(await tab.content()).includes(RECORD));
  assert.deepEqual(await tab.evaluate(() => Object.keys({ ...localStorage, ...sessionStorage })), []);
}

async function openSearch(tab = page) {
  await tab.keyboard.press("Control+k");
  await tab.getByRole("dialog").waitFor();
}

/** Opens two tabs that share their cookies. */
async function twoTabs(sandbox) {
  const context = await page.context().browser().newContext();
  sandbox.defer(() => context.close());
  return [await newPage(context), await newPage(context)];
}

setUp(async (sandbox) => {
  const [node] = await sandbox.cluster("main", 1);
  await sandbox.run("topics create payroll -C main");
  await sandbox.run("produce payroll -C main", `${RECORD}\n`);

  sandbox.write("users.htpasswd", `ann:${HASH}\nbob:${HASH}\n`);
  const config = {
    clusters: ["main", "other"].map((name) => ({ name, bootstrap_servers: node.kafka })),
    access: { password_file: "users.htpasswd", users: { ann: { read_records: true }, bob: { role: "viewer" } } },
  };
  sandbox.write("admin.yaml", JSON.stringify(config));
  daemon = await sandbox.admin("--config admin.yaml");
});

test("after a sign-out, the next user gets neither the records nor the searches of the previous one", async () => {
  await readAsAnn(`${RECORDS}?search=carol`);
  await go(RECORDS);
  await see(RECORD);
  await signOut();
  await signIn("bob");
  await assertNothingIsLeft();

  await page.goBack();
  await page.waitForURL(`${daemon.url}/#/`);
  await go(RECORDS);
  await see("Reading records is a separate right");
  await assertNothingIsLeft();
  expectFailedRequests(/401/);
});

test("an expired session takes its dialogs with it, and only its user returns to its view", async () => {
  expectFailedRequests(/401/);
  await readAsAnn(`${RECORDS}?search=carol`);
  await openSearch();
  await page.context().clearCookies();
  await see(FORM);
  await assertNothingIsLeft();

  await signIn("ann");
  await see(RECORD);
  await page.context().clearCookies();
  await signIn("bob");
  assert.equal(page.url(), `${daemon.url}/#/`);
  await assertNothingIsLeft();
});

test("a sign-out or a sign-in in another tab ends the state of this one", async (sandbox) => {
  const [first, second] = await twoTabs(sandbox);
  await go("#/", second);
  // Without its timers, a tab learns of the change only from the other tab.
  await first.clock.install();
  await readAsAnn(RECORDS, first);
  await see("ann", second.getByLabel("Account and settings"));
  await openSearch(first);
  await first.clock.pauseAt(Date.now() + 60_000);

  await signOut(second);
  await see(FORM, first);
  await assertNothingIsLeft(first);
});

test("going back to another cluster closes the dialogs of this one", async () => {
  await go("#/c/other/topics");
  await signIn("ann");
  await go(RECORDS);
  await see(RECORD);
  await page.evaluate(() => Object.assign(window, { leftover: true }));
  await openSearch();

  await page.goBack();
  await page.getByLabel("Cluster other").waitFor();
  await assertNothingIsLeft();
});

test("a document is empty in the back/forward cache, and is loaded again when it returns", async () => {
  await readAsAnn();
  // Playwright turns this cache off, so the test sends its events.
  const send = (type) => {
    dispatchEvent(new PageTransitionEvent(type, { persisted: true }));
    return document.body.childElementCount;
  };
  assert.equal(await page.evaluate(send, "pagehide"), 0);

  await page.context().clearCookies();
  await page.evaluate(send, "pageshow");
  await see(FORM);
  await assertNothingIsLeft();
  expectFailedRequests(/401/);
});

test("a sign-out that fails says so, and can be repeated", async () => {
  expectFailedRequests();
  await readAsAnn();
  const failures = [(route) => route.abort(), (route) => route.fulfill({ status: 502, body: "Bad Gateway" })];
  await page.route("**/api/session", (route) =>
    route.request().method() === "DELETE" && failures.length ? failures.shift()(route) : route.fallback(),
  );

  await signOut();
  await see("You may still be signed in, because the admin daemon is unreachable", dialog());
  await assertSound("failed sign-out");
  await press("Try again", dialog());
  await see("HTTP 502", dialog());
  await press("Try again", dialog());
  await see(FORM);
});

test("a daemon that does not serve this caller shows its reason, and no form", async () => {
  expectFailedRequests(/403/);
  const json = {
    message: "this daemon serves only callers on its own machine",
    hint: "to let everyone in, add `logbus.admin.allow.everyone=true` to the broker's config",
  };
  await page.route("**/api/**", (route) => route.fulfill({ status: 403, json }));

  await go("#/");
  await see("This daemon serves only callers on its own machine");
  assert.equal(await page.locator("code").innerText(), "logbus.admin.allow.everyone=true");
  assert.equal(await page.locator("form").count(), 0);
  await assertSound("access denied");
});
