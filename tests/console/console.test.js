// Drives the console's views, queries and access control. The tests share the shop's clusters, which nothing changes
// after the setup: a test that changes a cluster belongs in manage.test.js.

import assert from "node:assert/strict";
import { describe } from "node:test";
import { accessibilityProblems, layoutProblems, open } from "./support/browser.js";
import {
  assertSound,
  dialog,
  eventually,
  expectFailedRequests,
  exported,
  followRow,
  forEachView,
  LAPTOP,
  loaded,
  PHONE,
  page,
  press,
  resize,
  row,
  see,
  setUp,
  test,
} from "./support/harness.js";
import { until } from "./support/processes.js";
import { HOSTILE, startShop } from "./support/shop.js";

let [shop, daemon, partialDaemon] = [];

const go = (path) => open(page, `${daemon.url}/#/c/production${path}`).then(loaded);
const texts = (selector) => page.locator(selector).allInnerTexts();

/** Starts a daemon for the production cluster that belongs to one test. */
async function startDaemon(sandbox, args = []) {
  await sandbox.profile("production", shop.nodes, ["--connect-url", shop.connectUrl]);
  return sandbox.admin(["-C", "production", ...args]);
}

/** Adds topics and groups to the staging cluster, and starts a daemon whose grants cover only some of them. */
async function startPartialDaemon(sandbox) {
  for (const topic of ["payments", "salaries"]) {
    await sandbox.run(`topics create ${topic} -C staging`);
    await sandbox.run(`produce ${topic} -C staging`, "one\n");
    await sandbox.run(`groups reset-offsets ${topic}-app --topic ${topic} --to-latest --create --execute -C staging`);
  }
  const anonymous = { role: "operator", read_records: true, topics: "pay*", groups: "pay*" };
  sandbox.write("admin.yaml", JSON.stringify({ access: { anonymous } }));
  return sandbox.admin("-C staging --config admin.yaml");
}

setUp(async (sandbox) => {
  shop = await startShop(sandbox);
  for (const topic of ["inventory", "inv --prefixed", "*"])
    await shop.run(`acls add --allow User:stock --operation read --topic ${topic}`);
  await shop.fill();
  await shop.joinGroup("click-analytics");
  await shop.openTransaction();
  await shop.addHostileNames();
  partialDaemon = await startPartialDaemon(sandbox);
  daemon = await sandbox.admin("-C production -C staging");
});

describe("views", () => {
  test("every view fits and is accessible on a laptop", () =>
    forEachView(daemon, (name) => loaded().then(() => assertSound(name, { widths: [LAPTOP] }))));

  test("the checks notice a squeezed cell, a page that overflows and a button without a name", async () => {
    await go("/topics");
    await row("payments").waitFor();
    await page.evaluate(() => {
      const sheet = new CSSStyleSheet();
      sheet.replaceSync(
        "table { table-layout: fixed; width: 200px } .name { max-width: 4ch } main { min-width: 3000px }",
      );
      document.adoptedStyleSheets = [sheet];
      document.body.append(document.createElement("button"));
    });
    const problems = [...(await layoutProblems(page)), ...(await accessibilityProblems(page))].join("\n");
    for (const expected of [/the page is \d+ px wide/, /breaks "payments"/, /button-name/])
      assert.match(problems, expected);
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
    await page.route(/partitions\?problems=false/, (route) =>
      route.fulfill({ json: Array.from({ length: 40_000 }, (_, n) => partition(n)) }),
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
    await assertSound("search", { widths: [LAPTOP] });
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

  test("a group's role and limit show whether it would page", async () => {
    await go("/groups");
    const row = page.getByRole("row").filter({ has: page.getByRole("link", { name: "billing", exact: true }) });
    await row.getByRole("cell", { name: /^(None yet|Service)$/ }).waitFor();
    await go("/groups/billing");
    await page.getByText(/it fails if records wait for more than \d+[ms]/).waitFor();
  });

  test("hostile names and values stay text, on the page and in exports", async () => {
    await go("/groups");
    await assertSound("long and hostile names", { widths: [LAPTOP] });
    await followRow(HOSTILE);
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

  test("the record browser merges partitions, pages and seeks", async () => {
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

  test("a topic shows its producers, and the ACLs that apply to it", async () => {
    await go("/topics/inventory/producers");
    await eventually("one producer is listed", async () => assert.equal(await page.locator("tbody tr").count(), 1));
    await assertSound("producers");
    await go("/topics/inventory/acls");
    assert.match(await page.locator("tbody").innerText(), /\*\s*wildcard.*inv\s*prefix.*inventory/s);
    assert.equal(await page.locator("tbody tr").count(), 3);
    await assertSound("topic-acls");
    await press("Add ACL…");
    assert.equal(await dialog().getByLabel("Resource name").inputValue(), "inventory");
  });

  test("a denied or failed request is not shown as an empty list", async () => {
    expectFailedRequests(/403 .*producers$/);
    for (const [tab, status, text] of [
      ["producers", 403, "Not authorized"],
      ["acls", 503, "Cannot load this"],
    ]) {
      await page.route(`**/topics/clicks/${tab}`, (route) => route.fulfill({ status, json: { message: "no" } }));
      await open(page, `${daemon.url}/#/c/production/topics/clicks/${tab}`);
      await eventually("the error is shown", async () => assert.deepEqual(await texts(".empty-title"), [text]));
    }
  });

  test("on a phone, the current section is in view after a reload, and every tab of a topic fits", async () => {
    await resize(PHONE);
    await go("/events");
    await page.reload();
    const box = () => page.locator(".sidebar [aria-current]").boundingBox();
    await until("the section is in view", async () => (await box()).x + (await box()).width <= PHONE);
    await assertSound("navigation");
    await resize(PHONE);
    await go("/topics/orders/acls");
    const last = await page.locator(".tabs [aria-current]").boundingBox();
    assert.ok(last.x + last.width <= PHONE - 11, JSON.stringify(last));
  });

  test("the console stops reporting healthy when it loses the daemon", async (sandbox) => {
    expectFailedRequests(/net::ERR_/);
    const own = await startDaemon(sandbox);
    await open(page, `${own.url}/#/c/production`);
    await page.locator(".topbar .pill:not(.not_known)").waitFor();
    await own.stop();
    await see(/The admin daemon is unreachable: showing the state at/);
    await see("Status unknown", page.locator(".topbar"));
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
    await assertSound("a value", { widths: [LAPTOP] });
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
    await assertSound("an error", { widths: [LAPTOP] });
    expectFailedRequests();
  });

  test("a daemon without queries has no link to them", async (sandbox) => {
    const { url } = await startDaemon(sandbox, ["--no-queries"]);
    await open(page, `${url}/#/c/production/topics/orders`);
    await page.getByRole("link", { name: "Topics" }).first().waitFor();
    assert.equal(await page.getByRole("link", { name: "Query" }).count(), 0);
    await open(page, `${url}/#/c/production/query`);
    await see("Queries are turned off");
  });
});

describe("access", () => {
  test("a viewer signs in under a path prefix, and is offered no change and no record", async (sandbox) => {
    const file = sandbox.write(
      "users.htpasswd",
      "viewer:$2b$05$mcL.57Ga0qhR33Wiw7K/9eUYQClK3ATcjq1JFKzoRY6XbUbD2AY6W\n",
    );
    const guarded = await startDaemon(sandbox, ["--password-file", file, "--path-prefix", "/kafka"]);
    const at = (path) => open(page, `${guarded.url}/#/c/production${path}`);
    await at("/topics");
    await assertSound("sign-in", { widths: [LAPTOP] });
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
    expectFailedRequests();
  });
});

describe("grants that name resources", () => {
  const visit = (path) => open(page, `${partialDaemon.url}/#/c/staging/${path}`).then(loaded);
  const buttons = () => page.locator("main .page-header").getByRole("button").allInnerTexts();

  test("no view asks for what the grants hide, or shows it", async () => {
    const details = ["topics/payments", "topics/payments/configs", "groups/payments-app", "brokers/1"];
    await visit("");
    const sections = await page
      .locator("nav.sidebar a")
      .evaluateAll((links) => links.map((a) => a.hash.split("/")[3] ?? ""));
    assert.ok(sections.includes("groups") && !sections.includes("security"), sections.join());
    for (const path of [...sections, ...details]) {
      await visit(path);
      assert.doesNotMatch(await page.locator("body").innerText(), /salaries|do not cover/, path);
      await assertSound(`grants ${path}`, { scanned: [] });
    }
  });

  test("actions on the whole cluster are not offered", async () => {
    await visit("brokers/1");
    assert.deepEqual(await buttons(), []);
    await visit("topics/payments");
    assert.ok((await buttons()).includes("Produce…"));
    assert.deepEqual(await page.locator(".action-menu .menu-item").allTextContents(), [
      "Add partitions…",
      "Elect leaders…",
      "Delete records…",
    ]);
  });
});
