// Drives the console's Alerts view. With SCREENSHOTS=DIRECTORY, it also saves a picture of each state.

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { after, afterEach, before, test } from "node:test";
import { accessibilityProblems, launch, layoutProblems, newPage, open } from "./support/browser.js";
import { startConnect } from "./support/connect.js";
import { Sandbox, until } from "./support/processes.js";

const HOSTILE = "<img src=x onerror=alert(1)>";
const sandbox = new Sandbox();
const received = [];
let [connect, daemon, page, node, options] = [];

const press = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
const rows = (table, text) => page.getByRole("group", { name: table }).locator("tbody tr").filter({ hasText: text });
const sent = (status, id) => until(`${id} is ${status}`, async () => received.includes(`${status} ${id}`));

async function assertSound(state) {
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    const directory = process.env.SCREENSHOTS;
    if (directory) await page.screenshot({ path: join(directory, `alerts-${state}-${width}.png`), fullPage: true });
    assert.deepEqual(await layoutProblems(page), [], `${state} at ${width} px`);
  }
  assert.deepEqual(await accessibilityProblems(page), [], state);
}

before(async () => {
  const hook = createServer(async (request, response) => {
    const { status, id } = await json(request);
    if (request.url === "/ok") received.push(`${status} ${id}`);
    response.writeHead(request.url === "/ok" ? 200 : 404).end();
  }).listen(0, "127.0.0.1");
  await once(hook, "listening");
  sandbox.defer(() => hook.close().closeAllConnections());
  const url = `http://127.0.0.1:${hook.address().port}`;
  const sink = { type: "sink", tasks: 2, config: {} };
  connect = await startConnect(sandbox, { "orders-to-warehouse": sink, [HOSTILE]: sink });
  connect.connectors.get("orders-to-warehouse").tasks[1] = "FAILED";
  const [nodes, browser] = await Promise.all([sandbox.cluster("production", 1), launch(sandbox)]);
  const receivers = [
    { name: "on-call", url: `${url}/ok`, ignore: ["slow-requests", "disk-*"] },
    { name: "orders-team", type: "slack", url: `${url}/revoked`, severity: "warn", names: ["orders-*"] },
  ];
  writeFileSync(join(sandbox.directory, "admin.yaml"), JSON.stringify({ alerts: { delay: "1s", receivers } }));
  [node, options] = [nodes[0], ["-C", "production", "--connect-url", connect.url, "--config", "admin.yaml"]];
  daemon = await sandbox.admin(options);
  page = await newPage(browser);
  page.on("dialog", (alert) => page.errors.push(`a script ran: ${alert.message()}`));
  await open(page, `${daemon.url}/#/c/production/alerts`);
});
afterEach(() => {
  // The browser logs the error responses that these tests provoke.
  const unexpected = page.errors.splice(0).filter((error) => !/status of (400|502)/.test(error));
  assert.deepEqual(unexpected, []);
});
after(() => sandbox.close());

test("an alert is listed with its deliveries, and no URL is shown", async () => {
  await rows("open alerts", "Connector orders-to-warehouse has failed").getByText("Firing").waitFor();
  await rows("deliveries", "on-call").getByText("Delivered").waitFor();
  await rows("deliveries", "orders-team").getByText("HTTP 404").waitFor();
  assert.doesNotMatch(await page.content(), /revoked/);
});

test("a test reports whether the receiver accepted it", async () => {
  await press("Send a test to orders-team");
  await page.getByText("Cannot send a test to receiver orders-team: HTTP 404").waitFor();
  await press("Send a test to on-call");
  await page.getByText("Receiver on-call accepted the test").waitFor();
  assert.ok(received.includes("test null"));
});

test("a mute holds an alert until it is ended", async () => {
  await press("Mute…");
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Findings").fill("orders");
  await dialog.getByLabel("Reason").fill("Upgrade of Connect");
  await press("Mute", dialog);
  await dialog.getByText("matches no finding").waitFor();
  await assertSound("dialog");
  await dialog.getByLabel("Findings").fill("connector-*");
  await press("Mute", dialog);
  await rows("mutes", "Upgrade of Connect").waitFor();
  connect.connectors.get(HOSTILE).tasks[0] = "FAILED";
  await rows("open alerts", HOSTILE).getByText("Muted").waitFor();
  await assertSound("muted");
  assert.ok(!received.includes(`firing connector-failed:${HOSTILE}`));
  await press("End mute 1");
  await sent("firing", `connector-failed:${HOSTILE}`);
});

test("a resolved alert leaves the list", async () => {
  for (const connector of connect.connectors.values()) connector.tasks.fill("RUNNING");
  await page.getByText("No open alerts").waitFor();
  await rows("deliveries", `Resolved: connector ${HOSTILE}`).getByText("Delivered").waitFor();
  await assertSound("resolved");
});

test("a viewer can neither mute nor send a test", async () => {
  const viewers = await sandbox.admin([...options, "--anonymous-role", "viewer", "--data-dir", "viewers"]);
  await open(page, `${viewers.url}/#/c/production/alerts`);
  await rows("receivers", "on-call").waitFor();
  assert.equal(await page.getByRole("button", { name: /Mute|Send a test/ }).count(), 0);
});

test("a broker's console explains how to get alerts", async () => {
  await open(page, `http://${node.admin}/#/c/local/alerts`);
  await page.getByText("none of them sends alerts").waitFor();
  await assertSound("broker");
});
