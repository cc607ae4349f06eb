// Drives every view and action of the web console in a browser. Run with `make test-console`.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, describe, test } from "node:test";
import { accessibilityProblems, launch, layoutProblems, newPage, open, VIEWS } from "./support/browser.js";
import { Sandbox, until } from "./support/processes.js";
import { startShop } from "./support/shop.js";

const HOSTILE = `<img src=x onerror=alert(1)>"'&/../?#%`;
const UNUSED_GROUPS = [HOSTILE, "g".repeat(240)];
const sandbox = new Sandbox();
let [shop, daemon, browser, page] = [];

const go = (path) => open(page, `${daemon.url}/#/c/production${path}`);
const press = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
const see = (text, within = page) => within.getByText(text).first().waitFor();
const dialog = () => page.getByRole("dialog");
const row = (text) => page.locator("tbody tr").filter({ hasText: text });
const json = async (command) => JSON.parse(await shop.run(`${command} -o json`)).data;
const resetOffsets = (group, to) =>
  sandbox.run(["groups", "reset-offsets", group, ...`--topic hostile --to-${to} --execute -C production`.split(" ")]);
const exported = async (button) =>
  readFileSync(await (await Promise.all([page.waitForEvent("download"), press(button)]))[0].path(), "utf8");

async function assertSound(what, { axe = true } = {}) {
  assert.deepEqual([...(await layoutProblems(page)), ...(axe ? await accessibilityProblems(page) : [])], [], what);
}

/** Opens every view in one window size and theme. */
async function checkViews(width, colorScheme, options) {
  await page.setViewportSize({ width, height: 800 });
  await page.emulateMedia({ colorScheme });
  for (const [name, hash] of Object.entries(VIEWS)) {
    await open(page, `${daemon.url}/${hash}`);
    if (name === "records") await page.locator("button.record").first().click();
    if (name === "query") await press("Run").then(() => see("20 rows"));
    await assertSound(`${name} at ${width} px, ${colorScheme}`, options);
  }
}

/** Fills in the open form, if there is one, and checks that the preview shows the equivalent command. */
async function preview(fields, command) {
  for (const [name, value] of Object.entries(fields ?? {})) {
    const control = dialog().locator(`[name="${name}"]`);
    await ((await control.evaluate((element) => element.tagName)) === "SELECT"
      ? control.selectOption(value)
      : control.fill(value));
  }
  if (fields) await press("Preview", dialog());
  await dialog().locator(".command, [role=alert]").waitFor();
  assert.match(await dialog().innerText(), command);
}

/** Confirms the open preview, and waits for the result. */
async function confirm(name) {
  if (name) {
    assert.ok(await dialog().getByRole("button", { name: "Confirm" }).isDisabled());
    await dialog().getByRole("textbox").fill(name);
  }
  await press("Confirm", dialog());
  await dialog().locator(".notice.ok, [role=alert]").waitFor();
  assert.equal(await dialog().locator("[role=alert]").count(), 0, await dialog().innerText());
}

async function act(button, fields, command, name) {
  await press(button);
  await preview(fields, command);
  await confirm(name);
}

/** Confirms a preview that may ask for a name. */
async function confirmWithAnyName() {
  const name = dialog().locator("label code");
  await confirm((await name.count()) ? await name.innerText() : undefined);
}

async function undo() {
  await press("Undo…", dialog());
  await preview(null, /logbus /);
  await confirmWithAnyName();
  await done();
}

const done = () => press("Done", dialog());

/** Accepts the browser's own log lines about responses that a test provokes. */
function expectFailedRequests() {
  page.errors = page.errors.filter((error) => !error.startsWith("Failed to load resource"));
}

before(async () => {
  [shop, browser] = await Promise.all([startShop(sandbox, 0.2), launch(sandbox)]);
  await shop.openTransaction();
  await shop.run("topics create hostile -p 1");
  await sandbox.run(
    ["produce", "hostile", "--key", "=1+1", "-H", `<b>=${HOSTILE}`, "-C", "production"],
    `${JSON.stringify({ [HOSTILE]: HOSTILE }).replace("{", '{"big":12345678901234567890,')}\n`,
  );
  for (const group of [...UNUSED_GROUPS, "idle"]) await resetOffsets(group, "earliest");
  daemon = await sandbox.admin(["-C", "production", "-C", "staging"]);
  page = await newPage(browser);
  page.on("dialog", (alert) => page.errors.push(`a script ran: ${alert.message()}`));
});
afterEach(async () => {
  await page.evaluate(() => document.querySelector("dialog")?.close());
  await page.setViewportSize({ width: 1280, height: 800 });
  // A group's explanation takes seconds, so the response for the deleted group can arrive during a later test.
  const isLate = (error) => /status of 404 .*\/group\/explanation\?id=idle$/.test(error);
  assert.deepEqual(
    page.errors.splice(0).filter((error) => !isLate(error)),
    [],
  );
});
after(() => sandbox.close());

describe("views", () => {
  test("every view fits and is accessible on a laptop", () => checkViews(1280, "light"));

  test("the checks notice a squeezed cell and a page that overflows", async () => {
    await go("/topics");
    const problems = await Promise.all([
      page.evaluate(() => {
        const sheet = new CSSStyleSheet();
        sheet.replaceSync(
          "table { table-layout: fixed; width: 200px } .name { max-width: 4ch } main { min-width: 3000px }",
        );
        document.adoptedStyleSheets = [sheet];
      }),
      layoutProblems(page),
    ]);
    await page.evaluate(() => document.adoptedStyleSheets.pop() && null);
    for (const expected of [/the page is \d+ px wide/, /breaks "payments"/])
      assert.match(problems[1].join("\n"), expected);
  });

  test("a table's filter and order are in its URL, and survive a refresh", async () => {
    await go("/topics");
    await page.getByLabel("Filter topics").fill("orders");
    await press("Partitions");
    await page.reload();
    await row("orders").first().waitFor();
    assert.deepEqual(await page.locator("tbody td:first-child").allInnerTexts(), ["orders", "orders.dead-letter"]);
  });

  test("a table of 40,000 rows has one page in the DOM", async () => {
    const partition = (n) => ({
      topic: `t${n % 2000}`,
      partition: Math.floor(n / 2000),
      level: "ok",
      state: "ok",
      leader: 1,
      replicas: [1],
      out_of_sync: [],
      adding: [],
      start: 0,
      end: n,
      bytes: n,
    });
    await page.route(
      /partitions\?problems=false/,
      (route) => route.fulfill({ json: Array.from({ length: 40_000 }, (_, n) => partition(n)) }),
      { times: 1 },
    );
    await go("/partitions?show=all&sort=-Size");
    await see("Page 1 of 400");
    assert.deepEqual(
      [await page.locator("tbody tr").count(), await page.locator("tbody td").first().innerText()],
      [100, "t1999-19"],
    );
  });

  test("search jumps to a group", async () => {
    await go("");
    await page.keyboard.press("Control+k");
    await page.keyboard.type("fraud");
    await see("fraud-detection", dialog());
    await assertSound("search");
    await page.keyboard.press("Enter");
    await page.getByRole("heading", { name: "fraud-detection" }).waitFor();
  });

  test("the search finds subjects", async () => {
    await go("/topics");
    await page.keyboard.press("Control+k");
    await page.keyboard.type("orders-val");
    await see("orders-value", dialog());
    await page.keyboard.press("Enter");
    await page.getByRole("heading", { name: "orders-value" }).waitFor();
  });

  test("links of the earlier web page still lead to their views", async () => {
    await open(page, `${daemon.url}/#/topics/hostile/0?from=earliest`);
    await see("=1+1");
    await open(page, `${daemon.url}/#/groups/billing`);
    await see("orders-0");
  });

  test("hostile names and values stay text, on the page and in exports", async () => {
    await go("/groups");
    await assertSound("long and hostile names");
    await page.getByRole("link", { name: HOSTILE }).click();
    await page.getByRole("heading", { name: HOSTILE }).waitFor();
    await see("hostile-0");
    await go("/topics/hostile/records");
    await page.locator("button.record").click();
    await see('"big": 12345678901234567890');
    await see(`<b>${HOSTILE}`);
    assert.equal(await page.locator("main img, .records b").count(), 0);
    assert.match(await exported("Export CSV"), /,"'=1\+1",/);
    assert.equal(JSON.parse(await exported("Export JSON")).key, "=1+1");
  });

  test("the record browser merges partitions, pages, seeks and follows the live end", async () => {
    const column = (name) => page.locator(`button .record-${name}`).allInnerTexts();
    await go("/topics/clicks/records?from=earliest");
    await press("Load newer records");
    await see("100 records");
    assert.ok(new Set(await column("partition")).size > 1);
    assert.deepEqual(await column("time"), (await column("time")).sort());
    await page.getByLabel("Partition", { exact: true }).selectOption("0");
    await page.getByLabel("Start at an offset or a time").fill("1");
    await press("Go");
    await until("the browser is at offset 1", async () => (await column("offset"))[0] === "1");
    await go("/topics/clicks/records?from=live");
    await until("records arrive", async () => (await column("offset")).length > 0);
  });

  test("records are decoded and searched, and masked fields are neither shown nor found", async () => {
    const find = async (text) => {
      await page.getByLabel("Search the records").fill(text);
      await press("Find");
    };
    await go("/topics/orders/records");
    await find("key:order-48211 field:items.quantity=2");
    await see(/^1 found in/);
    await page.locator("button.record").click();
    await see(/Avro schema 2/);
    await go("/topics/payments/records");
    await see(/"method":"\[hidden\]"/);
    await find("wallet");
    await see(/^No matches$/);
  });

  test("the record browser reads keys in the chosen format, which does not get around a mask", async () => {
    await go("/topics/payments/records");
    await page.getByLabel("Key format").selectOption("hex");
    await see(/^"([0-9a-f]{2})+"$/);
    await page.getByLabel("Value format").selectOption("text");
    await see(/^Undecoded, text/);
  });

  test("a subject shows the changes between its versions", async () => {
    await go("/schemas/orders-value");
    await see("Backward compatible");
    assert.match(await page.locator("pre.schema ins").innerText(), /^\+ +\{"name": "currency"/);
    await page.getByLabel("Version", { exact: true }).selectOption("1");
    await until(
      "version 1 has no currency",
      async () => !(await page.locator("main").innerText()).includes("currency"),
    );
  });

  test("a connector's secrets are masked", async () => {
    await go("/connectors/orders-to-warehouse");
    await see("connection.password");
    assert.doesNotMatch(await page.content(), /not-for-display/);
  });
});

describe("queries", () => {
  const run = async (statement) => {
    await page.getByLabel("SQL statement").fill(statement);
    await page.keyboard.press("Control+Enter");
  };

  test("a topic links to a statement, which runs only on request and sees masked fields", async () => {
    await go("/topics/payments");
    await page.locator("main").getByRole("link", { name: "Query" }).click();
    await page.getByRole("button", { name: "approved boolean" }).waitFor();
    assert.equal(await page.getByLabel("SQL statement").inputValue(), "SELECT * FROM payments LIMIT 100");
    assert.equal(await page.locator(".query-result").count(), 0);
    await run("SELECT DISTINCT method FROM payments WHERE method <> 'card'");
    await see("[hidden]", page.locator("td"));
    await see(`logbus sql -C production "SELECT DISTINCT method FROM payments WHERE method <> 'card'"`);
    await page.reload();
    assert.match(await page.getByLabel("SQL statement").inputValue(), /^SELECT DISTINCT/);
  });

  test("every example runs", async () => {
    await go("/query?topic=orders.dead-letter");
    for (let index = 0; index < 6; index++) {
      await page.locator(".query-examples button").nth(index).click();
      await page
        .locator(".query-result")
        .getByRole("status")
        .getByText(/rows?$/)
        .waitFor();
      await press("Examples");
    }
  });

  test("values keep their type, their digits and their text, on the page and in exports", async () => {
    await go("/query");
    await run(`SELECT NULL a, '' b, 9007199254740993 c, key, '<b>],"' "<i>", timestamp, value FROM hostile`);
    await see("1 row");
    const cells = await page.locator("td").allInnerTexts();
    assert.deepEqual(cells.slice(0, 5), ["NULL", "empty", "9007199254740993", "=1+1", '<b>],"']);
    assert.match(cells[5], /^\d{4}-\d\d-\d\d \d\d:/);
    assert.match(await exported("Export CSV"), /\r\n,"",9007199254740993,"'=1\+1","<b>\],""",/);
    assert.match(
      await exported("Export JSON"),
      /^\{"a":null,"b":"","c":9007199254740993,.*"big":12345678901234567890,/,
    );
    await page.locator("td button").click();
    await see('"big": 12345678901234567890', dialog());
    await assertSound("a value");
    assert.equal(await page.locator("main img, dialog img, td b, th i").count(), 0);
  });

  test("a query is truncated, cancelled, or fails with a hint", async () => {
    const numbers = "WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers)";
    await go("/query");
    await run(`${numbers} SELECT n FROM numbers`);
    await see("truncated after 10,000 rows");
    await press("Next");
    await see("101", page.locator("td").first());
    await run(`${numbers} SELECT count(*) FROM numbers`);
    await press("Cancel");
    await see("The query was cancelled");
    await run("SELECT * FROM missing");
    await see(/Hint: SHOW TOPICS/, page.getByRole("alert"));
    await assertSound("an error");
    expectFailedRequests();
  });

  test("a daemon without queries has no link to them", async () => {
    const { url } = await sandbox.admin(["-C", "production", "--no-queries"]);
    await open(page, `${url}/#/c/production/topics/orders`);
    await page.getByRole("link", { name: "Topics" }).first().waitFor();
    assert.equal(await page.getByRole("link", { name: "Query" }).count(), 0);
    await open(page, `${url}/#/c/production/query`);
    await see("Queries are turned off");
  });
});

describe("actions", () => {
  test("a topic is created, grown, configured, written to and deleted", async () => {
    await go("/topics");
    await press("Create topic…");
    await assertSound("a form");
    await preview({ topic: "not valid!" }, /not valid!/);
    expectFailedRequests();
    await preview(
      { topic: "scratch", partitions: "2", configs: "retention.ms=86400000" },
      /logbus topics create scratch/,
    );
    await assertSound("a preview");
    assert.doesNotMatch(await shop.run("topics list"), /scratch/, "a preview changes nothing");
    await confirm();
    await done();
    await page.getByRole("link", { name: "scratch" }).click();
    await page.locator("main summary", { hasText: "More" }).click();
    await act("Add partitions…", { total: "3" }, /logbus topics alter/, "scratch");
    await done();
    await act("Produce…", { key: "k", value: "from the console", headers: "a=b" }, /logbus produce/);
    await done();
    assert.equal(await shop.run("consume scratch --from-beginning --until end"), "from the console\n");
    await go("/topics/scratch/configs");
    await act("Edit max.message.bytes", { value: "2000000" }, /logbus configs set/);
    await row("max.message.bytes").getByText("2000000").waitFor();
    await undo();
    await act("Remove retention.ms", null, /logbus configs/);
    await done();
    await act("Delete…", null, /logbus topics delete scratch/, "scratch");
    await done();
    await page.getByRole("heading", { name: "Topics" }).waitFor();
    assert.doesNotMatch(await shop.run("topics list"), /scratch/);
    expectFailedRequests();
  });

  test("offsets are reset and restored, but not while the group is active", async () => {
    await go("/groups/billing");
    await press("Reset offsets…");
    await preview({ to: "earliest" }, /member/);
    assert.equal(await dialog().getByRole("button", { name: "Confirm" }).count(), 0);
    await press("Close", dialog().locator(".dialog-footer"));
    const committed = () => row("hostile-0").locator('[data-label="Committed offset"]');
    await go("/groups/idle");
    await act("Reset offsets…", { to: "latest" }, /logbus groups reset-offsets idle/);
    await committed().getByText("1").waitFor();
    await undo();
    await committed().getByText("0").waitFor();
    await press("Delete…");
    await preview(null, /logbus groups delete idle/);
    // Depending on their intervals, the resets look like the commits of a consumer that uses assign().
    await confirmWithAnyName();
    await done();
    await row("idle").waitFor({ state: "detached" });
    await go("/events");
    await see(/idle/);
    expectFailedRequests();
  });

  test("ACLs and quotas are added and removed", async () => {
    await go("/security/acls");
    await act(
      "Add ACL…",
      { principal: "User:audit", resource_name: "orders", pattern_type: "PREFIXED" },
      /logbus acls add/,
    );
    await done();
    await act("Remove the ACL of User:audit on orders", null, /logbus acls remove/);
    await row("User:audit").waitFor({ state: "detached" });
    await undo();
    assert.match(await shop.run("acls list"), /User:audit/);
    await go("/security/quotas");
    await act("Set quota…", { client_id: "batch", value: "1000000" }, /logbus quotas set/);
    await done();
    await act("Remove producer_byte_rate of Client ID batch", null, /logbus quotas unset/);
    await done();
    assert.doesNotMatch(await shop.run("quotas list"), /batch/);
  });

  test("a connector is paused, resumed, restarted, stopped and deleted", async () => {
    await go("/connectors/inventory-changes");
    for (const [button, state] of [
      ["Pause", "PAUSED"],
      ["Resume", "RUNNING"],
      ["Restart", "RUNNING"],
      ["Stop", "STOPPED"],
    ]) {
      await act(`${button}…`, null, new RegExp(`logbus connect ${button.toLowerCase()}`));
      await done();
      assert.equal(shop.connect.connectors.get("inventory-changes").state, state);
    }
    await act("Delete…", null, /logbus connect delete/, "inventory-changes");
    await done();
    assert.ok(!shop.connect.connectors.has("inventory-changes"));
  });

  test("a drain shows its progress and is cancelled", async () => {
    await sandbox.cluster("small", 2);
    const run = (line, input) => sandbox.run(`${line} -C small`, input);
    await run("topics create big --assignment 2,2");
    for (const partition of [0, 1]) await run(`produce big -p ${partition}`, `${"x".repeat(100_000)}\n`.repeat(200));
    const small = await sandbox.admin(["-C", "small"]);
    await open(page, `${small.url}/#/c/small/brokers`);
    await press("Rebalance…");
    await press("Preview", dialog());
    await see(/logbus brokers rebalance --leaders --replicas/, dialog());
    await dialog().locator(".impact .meter").first().waitFor();
    await assertSound("a plan");
    await press("Cancel", dialog());
    await open(page, `${small.url}/#/c/small/brokers/2`);
    await act("Drain…", { throttle: "10kB" }, /logbus brokers drain 2/);
    await done();
    await page.getByRole("link", { name: "Reassignments" }).click();
    await row("big-").first().waitFor();
    await assertSound("reassignments");
    await act("Cancel all…", null, /logbus partitions reassign cancel/);
    await done();
    await see("No reassignment is in progress");
    await run("brokers throttle --rate 1MB");
    await act("Remove throttles…", null, /logbus brokers throttle --clear/);
    await done();
    await go("");
    await small.stop();
  });
});

describe("access", () => {
  test("a viewer signs in under a path prefix, and is offered no change and no record", async () => {
    const file = join(sandbox.directory, "users.htpasswd");
    writeFileSync(file, "viewer:$2b$05$mcL.57Ga0qhR33Wiw7K/9eUYQClK3ATcjq1JFKzoRY6XbUbD2AY6W\n");
    const guarded = await sandbox.admin(["-C", "production", "--password-file", file, "--path-prefix", "/kafka"]);
    const at = (path) => open(page, `${guarded.url}/#/c/production${path}`);
    await at("/topics");
    await assertSound("sign-in");
    await page.getByLabel("User name").fill("viewer");
    for (const [password, result] of [
      ["wrong", /authentication failed/i],
      ["secret", "payments"],
    ]) {
      await page.getByLabel("Password").fill(password);
      await press("Sign in");
      await see(result);
    }
    for (const path of [
      "/topics",
      "/topics/orders/configs",
      "/groups/billing",
      "/brokers/1",
      "/security",
      "/connectors/orders-to-warehouse",
    ]) {
      await at(path);
      assert.equal(await page.getByRole("button", { name: /…$|^Edit|^Remove/ }).count(), 0, path);
    }
    await at("/topics/orders/records");
    await see("Reading records is a separate right");
    await at("/query");
    await see("Queries read records, which is a separate right");
    const statuses = await page.evaluate(() => {
      const send = async (path, body) =>
        (
          await fetch(path, {
            method: body ? "POST" : "GET",
            body: JSON.stringify(body),
            headers: { "X-Requested-With": "logbus", "Content-Type": "application/json" },
          })
        ).status;
      return Promise.all([
        send("api/clusters/production/actions/preview", { type: "clear_throttles" }),
        send("api/clusters/production/topics/orders/records"),
      ]);
    });
    assert.deepEqual(statuses, [403, 403]);
    await page.getByLabel("Account and settings").click();
    await press("Sign out");
    await see("Sign in to logbus");
    await go("");
    await guarded.stop();
    expectFailedRequests();
  });
});

describe("an incident", () => {
  test("a killed broker, a stalled group and a failed connector come first, in the words of health", async () => {
    // With a lag, these are stopped after five minutes, and the verdict counts many groups instead of naming them.
    for (const group of UNUSED_GROUPS) await resetOffsets(group, "latest");
    shop.stall("click-analytics");
    shop.failTask("orders-to-warehouse");
    await shop.killBroker(3);
    await go("");
    const verdict = page.locator(".verdict");
    await Promise.all(
      [/Broker 3 is fenced/, /click-analytics.*stalled/, /orders-to-warehouse.*ConnectException/].map((text) =>
        see(text, verdict),
      ),
    );
    const checks = JSON.parse(await shop.run("health --sample 0s -o json").catch((failed) => failed.out)).data;
    for (const name of ["fenced brokers", "failed connectors"])
      await see(checks.find((check) => check.check === name).detail, page.locator("main"));
    await open(page, `${daemon.url}/#/`);
    await see(/\d problems/, page.getByRole("link", { name: /production/ }));
  });

  test("every view fits and is accessible on a phone in the dark", async () => {
    await checkViews(390, "dark");
    expectFailedRequests();
  });

  test("every view fits a tablet and a large screen", async () => {
    for (const width of [900, 1920]) await checkViews(width, "light", { axe: false });
    expectFailedRequests();
  });

  test("a failed task is restarted, and preferred leaders are elected once the broker is back", async () => {
    await go("/connectors/orders-to-warehouse");
    await act("Restart failed…", null, /logbus connect restart/);
    await done();
    await row("Task 1").getByText("Running").waitFor();
    await sandbox.run("cluster start -d production");
    await until("broker 3 is in sync", () =>
      shop.run("isr -o json").then(
        (out) => JSON.parse(out).data.length === 0,
        () => false,
      ),
    );
    await go("/brokers");
    await act("Elect preferred leaders…", null, /logbus partitions elect/);
    await done();
    assert.ok((await json("brokers list")).brokers.find((broker) => broker.id === 3).leaders > 0);
  });

  test("the console stops reporting healthy when it loses the daemon", async () => {
    await open(page, `${daemon.url}/#/c/staging`);
    await page.locator(".topbar .pill:not(.not_known)").waitFor();
    await daemon.stop();
    await see(/The admin daemon is unreachable: showing the state at/);
    await see("Status unknown", page.locator(".topbar"));
    expectFailedRequests();
  });
});
