// Drives the editors of schemas and connectors in a browser. Run with `make test-console`. With LOGBUS_SCREENSHOTS=DIR,
// it saves each state that it checks.

import assert from "node:assert/strict";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { accessibilityProblems, launch, layoutProblems, newPage, open } from "./support/browser.js";
import { startConnect } from "./support/connect.js";
import { Sandbox } from "./support/processes.js";

const HOSTILE = `<img src=x onerror=alert(1)>"'&/?#%`;
const sandbox = new Sandbox();
let [cdc, etl, daemon, page] = [];
/** The bodies of all responses from the daemon's API. */
const responses = [];

const go = (path) => open(page, `${daemon.url}/#/c/shop${path}`);
const press = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
const follow = (name) => page.locator(".view").getByRole("link", { name, exact: true }).click();
const see = (text, within = page) => within.getByText(text).first().waitFor();
const dialog = () => page.getByRole("dialog");
const value = (key) => page.getByLabel(`Value of ${key}`, { exact: true });
const keyRow = (key) => page.locator(".config-key").filter({ has: value(key) });
const avro = (...fields) => JSON.stringify({ type: "record", name: "Order", fields }, null, 2);
const versions = () => sandbox.run("schemas list orders-value -o name -C shop");

/** Checks the layout and the accessibility on a phone and on a laptop. */
async function assertSound(name) {
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    assert.deepEqual([...(await layoutProblems(page)), ...(await accessibilityProblems(page))], [], `${name} ${width}`);
    const directory = process.env.LOGBUS_SCREENSHOTS;
    const fullPage = (await dialog().count()) === 0;
    await page.evaluate(() => scrollTo(0, 0));
    if (directory) await page.screenshot({ path: join(directory, `${name}-${width}.png`), fullPage });
  }
}

/** Confirms the open preview, which must have this command, and closes the result. */
async function confirm(command, name) {
  await see(command, dialog().locator(".command"));
  if (name) await dialog().getByRole("textbox").fill(name);
  await press("Confirm", dialog());
  await dialog().locator(".notice.ok").waitFor();
  await press("Done", dialog());
}

before(async () => {
  const sink = () => ({
    orders: {
      type: "sink",
      tasks: 2,
      config: {
        "connector.class": "example.JdbcSinkConnector",
        topics: "orders",
        "connection.url": "jdbc:postgresql://warehouse.example/shop",
        "connection.password": "not-for-display",
        "batch.size": "500",
      },
    },
  });
  [cdc, etl] = [await startConnect(sandbox, sink()), await startConnect(sandbox, sink())];
  const profile = ["--connect-cluster", `cdc=${cdc.url}`, "--connect-cluster", `etl=${etl.url}`];
  await sandbox.cluster("shop", 1, { profile });
  daemon = await sandbox.admin(["-C", "shop"]);
  page = await newPage(await launch(sandbox));
  page.on(
    "response",
    (response) => response.url().includes("/api/") && responses.push(response.text().catch(() => "")),
  );
});
afterEach(() => assert.deepEqual(page.errors.splice(0), []));
after(() => sandbox.close());

test("a schema is checked with reasons and a diff, and registered", async () => {
  const id = { name: "id", type: "long" };
  await go("/schemas");
  await follow("Register schema");
  await page.getByLabel("Subject", { exact: true }).fill("orders-value");
  await page.locator("[name=text]").fill("{");
  await press("Check");
  await see(/Invalid AVRO schema/i);
  assert.match(page.errors.splice(0).join(), /400/);
  await page.locator("[name=text]").fill(avro(id));
  await press("Register…");
  await confirm("logbus schemas register orders-value -f schema.avsc");
  await follow("New version");
  await see("New version of orders-value");
  assert.match(await page.locator("[name=text]").inputValue(), /"id"/);

  await page.locator("[name=text]").fill(avro(id, { name: "total", type: "double" }));
  await press("Register…");
  await see("The schema is incompatible");
  await see(/total/, page.locator(".reasons"));
  await see(/total/, page.locator("ins"));
  assert.equal(await dialog().count(), 0);
  await assertSound("schema-incompatible");

  await page.locator("[name=text]").fill(avro(id, { name: "total", type: "double", default: 0 }));
  assert.equal(await page.getByText("The schema is incompatible").count(), 0);
  await press("Register…");
  await see("after version 1", dialog());
  await assertSound("schema-preview");
  await confirm("logbus schemas register");
  assert.equal(await versions(), "1\n2\n");
  await see("of 2 versions");
  await assertSound("subject");
});

test("a version and then the subject are deleted, softly and permanently", async () => {
  await go("/schemas/orders-value");
  await press("Delete…");
  await press("Preview", dialog());
  await confirm("logbus schemas delete orders-value --version 2 --yes");
  assert.equal(await versions(), "1\n");
  await follow("orders-value");
  await see("of 1 version");
  await press("Delete…");
  await dialog().locator("[name=version]").selectOption("");
  await assertSound("schema-delete");
  await press("Preview", dialog());
  await confirm("logbus schemas delete orders-value --yes");
  await follow("Soft-deleted");
  await see("orders-value", page.locator("tbody"));
  await assertSound("soft-deleted");
  await press("Delete permanently: orders-value");
  await confirm("--permanent --yes", "orders-value");
  await see("No soft-deleted subjects");
  // The page behind the result may have reloaded the deleted subject.
  page.errors = page.errors.filter((error) => !/404.*subject\?name=orders-value$/.test(error));
});

test("a connector is created in the chosen Connect cluster, after errors beside their keys", async () => {
  await go("/connectors");
  await follow("Create connector");
  await page.locator("[name=name]").fill(HOSTILE);
  await page.locator("[name=cluster]").selectOption("etl");
  await page.locator("[name=plugin]").selectOption("example.JdbcSinkConnector");
  await value("topics").fill("orders");
  await value("connection.password").fill("typed-secret");
  await press("Add key");
  await page.keyboard.type("batch.size");
  await value("batch.size").fill("many");
  await press("Create…");
  await see("Missing required configuration", keyRow("connection.url"));
  await see("Not a number", keyRow("batch.size"));
  await assertSound("connector-invalid");

  await value("connection.url").fill("jdbc:postgresql://db/shop");
  await press("Remove batch.size");
  await press("Create…");
  await see("would create connector etl/", dialog());
  await assertSound("connector-preview");
  await confirm("logbus connect create --connect-cluster etl");
  await see("Connect cluster etl");
  assert.equal(etl.connectors.get(HOSTILE).config["connection.password"], "typed-secret");
  assert.ok(!cdc.connectors.has(HOSTILE));
});

test("an edit shows a diff, and keeps a secret that cannot be moved", async () => {
  await go("/connectors/orders");
  await see("Several Connect clusters");
  await follow("etl");
  await follow("Edit");
  await see("The stored secret is kept", keyRow("connection.password"));
  await value("topics").fill("orders,refunds");
  await press("Remove batch.size");
  await assertSound("connector-edit");

  await press("JSON");
  const json = await page.locator("[name=json]").inputValue();
  await page.locator("[name=json]").fill(json.replace("connection.password", "table"));
  await press("Save…");
  await see(/table: the value contains a mask/);
  await assertSound("connector-json");
  await page.locator("[name=json]").fill(json);
  await press("Save…");
  await see("orders,refunds", dialog().locator("tbody"));
  await assertSound("connector-diff");
  await confirm("--unset batch.size --set topics=orders,refunds --yes");
  const { topics, "connection.password": password, "batch.size": size } = etl.connectors.get("orders").config;
  assert.deepEqual([topics, password, size], ["orders,refunds", "not-for-display", undefined]);
  assert.equal(cdc.connectors.get("orders").config.topics, "orders");
  assert.doesNotMatch((await Promise.all(responses)).join(), /not-for-display|typed-secret/);
});

test("a closed dialog does not take the user back from the next page", async () => {
  await follow("Edit");
  await value("topics").fill("orders,returns");
  await press("Save…");
  await press("Confirm", dialog());
  const done = dialog().getByRole("button", { name: "Done" });
  const hash = await done.evaluate((button) => {
    const closed = new Promise((resolve) => button.closest("dialog").addEventListener("close", resolve));
    button.click();
    location.hash = "#/c/shop/topics";
    return closed.then(() => location.hash);
  });
  assert.equal(hash, "#/c/shop/topics");
});

test("a failure shows its class, its trace only on request, and a command that works", async () => {
  etl.connectors.get("orders").tasks.fill("FAILED", -1);
  await go("/connectors");
  await see("Task failed", page.locator("tbody"));
  await assertSound("connectors");
  await go("/connectors/etl%2Forders");
  await see("ConnectException", page.locator("tbody"));
  assert.doesNotMatch((await Promise.all(responses)).join(), /Connection refused/);
  await press("Show stack traces");
  await see("Connection refused", page.locator("pre"));
  await assertSound("connector-traces");
  await go("");
  const command = await page.locator(".verdict .command code").filter({ hasText: "connect describe" }).textContent();
  assert.match(await sandbox.run(command.replace("logbus ", "")), /^etl\/orders .*Connection refused/s);
});
