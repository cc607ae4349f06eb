// Drives time zones, example records, field columns and comparisons. The tests share one cluster and one daemon.

import assert from "node:assert/strict";
import { open } from "./support/browser.js";
import {
  assertSound,
  confirm,
  dialog,
  done,
  eventually,
  exported,
  page,
  press,
  preview,
  see,
  setUp,
  test,
} from "./support/harness.js";

const HOSTILE = "<img src=x onerror=alert(1)>";
/** In Berlin, the first two are both at 02:30, before and after the clocks go back. */
const PAYMENTS = [
  ["2025-10-26T00:30:00Z", '{"id":9007199254740992,"amount":490,"status":"PAID","card":{"pin":1234}}'],
  ["2025-10-26T01:30:00Z", '{"id":9007199254740993,"amount":490.01,"status":"NEW","card":{"pin":9876}}'],
  ["2025-10-26T12:00:00Z", `{"id":9007199254740994,"amount":1000,"status":"${HOSTILE}"}`],
];
const ORDER = {
  type: "record",
  name: "Order",
  fields: [
    { name: "id", type: "long" },
    { name: "status", type: { type: "enum", name: "Status", symbols: ["NEW", "PAID"] } },
    { name: "at", type: { type: "long", logicalType: "timestamp-millis" } },
    { name: "replaces", type: ["null", "Order"] },
  ],
};
const INVOICE = { type: "object", required: ["id"], properties: { id: { type: "string", pattern: "^INV-\\d{4}$" } } };
const SCHEMAS = [
  ["orders-key", "AVRO", '"string"'],
  ["orders-value", "AVRO", JSON.stringify(ORDER)],
  ["parcels-value", "PROTOBUF", 'syntax = "proto3"; message Parcel { int64 id = 1; repeated string stops = 2; }'],
  ["invoices-value", "JSON", JSON.stringify(INVOICE)],
];
let daemon;

const go = (path) => open(page, `${daemon.url}/#/c/shop${path}`);
const parameter = (name) => new URLSearchParams(page.url().split("?")[1]).get(name);
const shows = (selector, expected) =>
  eventually(`${selector} shows ${expected}`, async () =>
    assert.deepEqual(await page.locator(`button.record ${selector}`).allTextContents(), expected),
  );

async function submit(label, text) {
  await page.getByLabel(label).fill(text);
  await page.getByLabel(label).press("Enter");
}

async function chooseZone(zone) {
  const control = page.locator('[name="time-zone"]');
  await page.locator("details", { has: control }).locator("summary").click();
  await control.selectOption(zone);
  await page.keyboard.press("Escape");
}

async function pick(form, local) {
  await form.locator(".time-picker summary").click();
  await form.locator("[type=datetime-local]").fill(local);
}

setUp(async (sandbox) => {
  const [node] = await sandbox.cluster("shop", 1, { profile: ["--mask", "card"] });
  const run = (command, input) => sandbox.run(`${command} -b ${node.kafka}`, input);
  for (const topic of ["payments", "orders", "parcels", "invoices"])
    await run(`topics create ${topic} --partitions 1 --config retention.ms=-1`);

  const records = PAYMENTS.map(([time, value]) => `{"timestamp":${Date.parse(time)},"value":${value}}\n`);
  await run("produce payments --input-format json", records.join(""));
  await run("topics create events --partitions 1");
  await run("produce events", Array.from({ length: 5_000 }, (_, id) => `{"id":${id},"kind":${id % 8}}\n`).join(""));
  for (const [subject, schemaType, schema] of SCHEMAS) {
    await eventually(`${subject} is registered`, async () => {
      const headers = { "Content-Type": "application/json" };
      const request = { method: "POST", headers, body: JSON.stringify({ schemaType, schema }) };
      const response = await fetch(`http://${node.admin}/subjects/${subject}/versions`, request);
      assert.ok(response.ok, await response.text());
    });
  }

  daemon = await sandbox.admin("-C shop");
  for (const topic of ["payments", "orders", "parcels", "invoices", "events"])
    await eventually(`the daemon has polled ${topic}`, async () =>
      assert.ok((await fetch(`${daemon.url}/api/clusters/shop/topics/${topic}`)).ok),
    );
});

test("times are shown and entered in the chosen zone, and links and exports name the instant", async () => {
  const position = "Start at an offset or a time";
  await go("/topics/payments/records?from=1");
  await shows(".record-time", ["2025-10-26 01:30:00.000Z", "2025-10-26 12:00:00.000Z"]);
  await chooseZone("Europe/Berlin");
  await shows(".record-time", ["2025-10-26 02:30:00.000+01:00", "2025-10-26 13:00:00.000+01:00"]);

  await submit(position, "2025-10-26 13:00");
  await shows(".record-offset", ["2"]);
  assert.equal(parameter("from"), "2025-10-26T13:00:00+01:00");
  assert.equal(JSON.parse(await exported("Export JSON")).timestamp, Date.parse(PAYMENTS[2][0]));

  await submit(position, "2025-03-30 02:30");
  await see("does not exist in Europe/Berlin");
  await submit(position, "2025-10-26 02:30");
  await see("write 2025-10-26T02:30:00+02:00 or 2025-10-26T02:30:00+01:00");
  await pick(page.locator("form", { has: page.getByLabel(position) }), "2025-10-26T02:30");
  await assertSound("time picker");
  await press("Use 02:30:00+02:00");
  await press("Go");
  await shows(".record-offset", ["0", "1", "2"]);

  await submit("Search the records", "until:2025-10-26 13:00");
  await shows(".record-offset", ["0", "1"]);
  assert.equal(parameter("search"), "until:2025-10-26T13:00:00+01:00");
  await pick(page.locator(".record-search"), "2025-10-26T02:30");
  await press("Until 02:30:00+01:00");
  await press("Find");
  await shows(".record-offset", ["0"]);

  await go("/topics/payments");
  await page.reload();
  await see("History (Europe/Berlin)");
});

test("an action takes a picked, a local or a relative time, and its preview names the instant", async () => {
  await go("/topics/payments");
  await chooseZone("America/New_York");
  await page.locator(".action-menu summary").click();
  await press("Delete records…");
  await pick(dialog(), "2025-10-25T21:00");
  await assertSound("time field");
  await preview({}, /--time 2025-10-26T01:00:00/);

  await press("Back", dialog());
  await preview({ time: "2025-10-26 07:00" }, /--time 2025-10-26T11:00:00/);
  await press("Back", dialog());
  await preview({ time: "-2h" }, /--time 20/);
  await press("Back", dialog());
  await preview({ time: "2999-01-01 07:00" }, /in the future in America\/New_York/);
});

test("the form for a record shows the schema, and starts with an example that can be produced", async () => {
  for (const [topic, schema, key, value] of [
    ["orders", "timestamp-millis", '"text"', '{"id":1,"status":"NEW","at":"2026-01-31T12:00:00'],
    ["parcels", "repeated string stops", "null", '"stops":["text"]'],
    ["invoices", "^INV-", "null", '{"id":"INV-1111"}'],
  ]) {
    await go(`/topics/${topic}`);
    await press("Produce…");
    await dialog().getByText(`Schema ${topic}-value, version 1`).click();
    await see(schema, dialog().locator(".field-schema[open]"));
    if (topic === "orders") await assertSound("example record");
    await preview({}, /logbus produce/);
    await confirm();
    await done();

    await go(`/topics/${topic}/records`);
    await shows(".record-key", [key]);
    await eventually("the value is shown", async () => {
      const shown = await page.locator("button.record .record-value").textContent();
      assert.ok(shown.replace(/\s/g, "").includes(value), shown);
    });
  }
});

test("fields become columns that are kept in the link, with all their digits and their masks", async () => {
  await go("/topics/payments/records?from=earliest&columns=card.pin");
  await shows("[data-label='card.pin']", ["[hidden]", "[hidden]", "–"]);
  await page.locator(".column-menu summary").click();
  for (const name of ["id", "status"]) await page.getByRole("checkbox", { name, exact: true }).check();
  await assertSound("columns");
  assert.equal(parameter("columns"), "card.pin,id,status");

  await page.reload();
  await shows("[data-label=id]", ["9007199254740992", "9007199254740993", "9007199254740994"]);
  await shows("[data-label=status]", ["PAID", "NEW", HOSTILE]);
});

test("the search compares fields exactly, and not those that are masked", async () => {
  await go("/topics/payments/records?from=earliest");
  await submit("Search the records", "amount>490");
  await shows(".record-offset", ["1", "2"]);
  await submit("Search the records", "'amount>490'");
  await see("No matches");

  for (const [search, offsets] of [
    ["field:id<=9007199254740992", ["0"]],
    ["field:status!=PAID field:amount<1000", ["1"]],
    ["field:id>=9007199254740994", ["2"]],
  ]) {
    await submit("Search the records", search);
    await shows(".record-offset", offsets);
  }

  await submit("Search the records", "field:card!=1");
  await see("a mask hides the field");
  await shows(".record-offset", []);
});

test("an export has every match of a search, and the count is true", async () => {
  await go("/topics/events/records?from=earliest&search=kind=0");
  await see(/^50 found in/);

  const lines = (await exported("Export JSON")).trim().split("\n");
  const expected = Array.from({ length: 625 }, (_, index) => index * 8);
  assert.deepEqual(
    lines.map((line) => JSON.parse(line).offset),
    expected,
  );
  await see("625 found in 5,000 records");
  await assertSound("exported search");

  await press("Show more");
  await shows(".record-offset", expected.slice(0, 100).map(String));
});

test("a query reads a typed time in the chosen zone", async () => {
  await go("/query");
  await chooseZone("Asia/Tokyo");
  for (const condition of [
    "timestamp BETWEEN '2025-10-26 10:00' AND '2025-10-26 11:00'",
    "timestamp = epoch_ms('2025-10-26 10:30')",
  ]) {
    await page.getByLabel("SQL statement").fill(`SELECT timestamp FROM payments WHERE ${condition}`);
    await Promise.all([page.waitForResponse(/v3.*query/), press("Run")]);
    await see("2025-10-26 10:30:00.000+09:00");
  }
  await assertSound("query in a zone");
});
