// Drives the Clients view, and the load in the broker views. The tests share a cluster with steady traffic.

import assert from "node:assert/strict";
import { open } from "./support/browser.js";
import { assertSound, page, setUp, test } from "./support/harness.js";
import { until } from "./support/processes.js";

const HOSTILE = `<img src=x onerror=alert(1)>${"-long".repeat(20)}`;
let [nodes, daemon] = [];

const go = (path) => open(page, `${daemon.url}/#/c/shop${path}`);
const rows = () => page.locator("tbody tr");
const row = (text) => rows().filter({ hasText: text }).first();
const loadTable = () => page.getByRole("group", { name: "broker load" });

/** Starts a producer with this client ID, which sends a record of this size four times per second. */
function produce(sandbox, clientId, topic, bytes) {
  const file = sandbox.write(`${topic}.properties`, `client.id=${clientId}\n`);
  const child = sandbox.start(["produce", topic, "-C", "shop", "--command-config", file]);
  const timer = setInterval(() => child.stdin.write(`${"x".repeat(bytes)}\n`), 250);
  sandbox.defer(() => clearInterval(timer));
}

/** Serves a fixed response for a route of the console's API while `check` runs. */
async function withResponse(route, json, check) {
  await page.route(`**/api/clusters/shop/${route}`, (request) => request.fulfill({ json }));
  await check();
  await page.unroute(`**/api/clusters/shop/${route}`);
}

setUp(async (sandbox) => {
  nodes = await sandbox.cluster("shop", 2);
  for (const topic of ["clicks", "orders"]) await sandbox.run(`topics create ${topic} -p 2 -r 2 -C shop`);
  produce(sandbox, "click-loader", "clicks", 50_000);
  produce(sandbox, HOSTILE, "orders", 100);
  daemon = await sandbox.admin("-C shop");
});

test("the busiest client is first, a throttled one is marked, and names stay text", async (sandbox) => {
  // A throttled producer falls behind until its records expire, so it runs only during this test.
  await sandbox.profile("shop", nodes);
  await sandbox.run("topics create reports -p 1 -C shop");
  await sandbox.run("quotas set --client-id reports producer_byte_rate=1000 -C shop");
  produce(sandbox, "reports", "reports", 5_000);
  await go("/clients");
  await until("the loader is first", async () => /click-loader.*clicks.*kB\/s/s.test(await rows().first().innerText()));
  await row("reports").getByText("Throttled").waitFor();
  await row(HOSTILE).waitFor();
  assert.equal(await page.locator("main img").count(), 0);
  assert.equal(await rows().filter({ hasText: "fetcher" }).count(), 0);
  await assertSound("clients");
});

test("clients are filtered by topic, and replication is listed separately", async () => {
  await go("/clients");
  await row(HOSTILE).waitFor();
  await page.getByRole("searchbox", { name: "Filter clients" }).fill("clicks");
  await row("click-loader").waitFor();
  await until("one client is left", async () => (await rows().count()) === 1);
  await go("/clients");
  await page.getByRole("button", { name: "Replication" }).click();
  await row("fetcher").waitFor();
  assert.equal(await rows().filter({ hasText: "click-loader" }).count(), 0);
});

test("the broker views show measured traffic and latency, and link to a broker's clients", async () => {
  await go("/brokers");
  await until("the load is shown", async () => /\d kB\/s.*\d ms/s.test(await loadTable().innerText()));
  await until("nothing is estimated", async () => !(await page.locator("main").innerText()).includes("~"));
  await assertSound("brokers");
  await go("/brokers/1");
  await page.getByText("to followers").waitFor();
  await assertSound("broker");
  await page.getByRole("link", { name: "Show clients" }).click();
  await page.getByRole("heading", { name: "Clients of broker 1" }).waitFor();
  await rows().first().waitFor();
});

test("estimates are marked, and the list says what it lacks", async () => {
  const unknown = { client_id: null, principal: null, address: null, software: null, group: null, producer_id: null };
  const client = { ...unknown, topics: [{ name: "orders" }], traffic: null, estimated_records_per_second: null };
  const clients = [
    { ...client, producer_id: 4007, estimated_records_per_second: 2100, last_record_ms: Date.now() },
    { ...client, client_id: "billing-1", address: "10.0.0.7", group: "billing", last_record_ms: null },
  ];
  const shortfalls = [{ broker: 2, fact: "broker 2 did not respond" }];
  await withResponse("clients", { is_measured: false, clients, notes: ["no client table"], shortfalls }, async () => {
    await go("/clients");
    await row("Producer 4007").getByText("~2.1 k").waitFor();
    await row("billing-1").getByRole("link", { name: "billing" }).waitFor();
    assert.match(await page.locator("main").innerText(), /Broker 2 did not respond.*No client table/s);
    await assertSound("clients-estimated");
  });
  const load = { broker_id: 1, is_estimated: true, bytes_in_per_second: 2e6, latency_ms: 1.5 };
  await withResponse("broker-load", { brokers: [load], notes: ["~ marks estimates"], shortfalls }, async () => {
    await go("/brokers");
    await until("estimates are shown", async () => /~2 MB\/s(\s+–){3}\s+~1.5 ms/.test(await loadTable().innerText()));
    await page.getByText("Broker 2 did not respond").waitFor();
    await assertSound("brokers-estimated");
  });
});
