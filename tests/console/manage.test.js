// Drives the console's actions on records, offsets, replicas and users, and the views that accompany them. With
// LOGBUS_SCREENSHOTS=DIRECTORY, it saves a picture of each view that it checks.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { accessibilityProblems, launch, layoutProblems, newPage, open } from "./support/browser.js";
import { Sandbox, until } from "./support/processes.js";

const AUTHORIZER = [
  "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
  "super.users=User:ANONYMOUS",
];
const sandbox = new Sandbox();
let [daemon, page] = [];

const run = (line, input) => sandbox.run(`${line} -C shop`, input);
const go = (path, url = daemon.url) => open(page, `${url}/#/c/shop${path}`);
const press = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
const see = (text, within = page) => within.getByText(text).first().waitFor();
const dialog = () => page.getByRole("dialog");
const more = () => page.locator("main summary", { hasText: "More" }).click();
const replicas = async () =>
  JSON.parse(await run("topics describe orders -o json")).data[0].partitions.map((each) => each.replicas.join());

/** Checks the layout on a phone and on a laptop. */
async function assertSound(name) {
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    assert.deepEqual(await layoutProblems(page), [], `${name} at ${width} px`);
    const directory = process.env.LOGBUS_SCREENSHOTS;
    if (directory) await page.screenshot({ path: join(directory, `${name}-${width}.png`) });
  }
  assert.deepEqual(await accessibilityProblems(page), [], name);
}

async function fill(fields) {
  for (const [name, value] of Object.entries(fields)) {
    const control = dialog().locator(`[name="${name}"]`);
    const isSelect = await control.evaluate((element) => element.tagName === "SELECT");
    await (isSelect ? control.selectOption(value) : control.fill(value));
  }
}

/** Submits the open form, and checks its preview or its error. */
async function preview(fields, expected) {
  await fill(fields);
  await press("Preview", dialog());
  await dialog().locator(".command, [role=alert]").waitFor();
  assert.match(await dialog().innerText(), expected);
}

async function confirm(name) {
  if (name) await dialog().getByRole("textbox").fill(name);
  await press("Confirm", dialog());
  await dialog().locator("[role=status] .notice, [role=alert]").waitFor();
  assert.equal(await dialog().locator(".notice.ok").count(), 1, await dialog().innerText());
}

async function waitForReplicas(expected) {
  await until(`the replicas are ${expected}`, async () => (await replicas()).join(" ") === expected);
  await until("the throttle is removed", async () => /No throttle/.test(await run("brokers throttle")));
}

before(async () => {
  const [browser] = await Promise.all([launch(sandbox), sandbox.cluster("shop", 3, { overrides: AUTHORIZER })]);
  await run("topics create orders --assignment 1:2,1:2 -c min.insync.replicas=2");
  await run("topics create clicks -p 2");
  await run("topics create prices -c cleanup.policy=compact");
  for (const topic of ["orders", "clicks", "prices"])
    await run(`produce ${topic} -p 0 --key k1`, '{"total":"<b>12</b>"}\n'.repeat(10));
  await run("groups reset-offsets billing --topic orders --topic clicks --to-earliest --execute");
  for (const topic of ["orders", "ord --prefixed", "*", "clicks"])
    await run(`acls add --allow User:shop --operation read --topic ${topic}`);
  daemon = await sandbox.admin(["-C", "shop"]);
  page = await newPage(browser);
});
afterEach(async () => {
  await page.evaluate(() => document.querySelector("dialog")?.close());
  // The browser logs the error responses that the tests provoke.
  assert.deepEqual(
    page.errors.splice(0).filter((error) => !error.startsWith("Failed to load resource")),
    [],
  );
});
after(() => sandbox.close());

test("a topic shows its producers, and the ACLs that apply to it", async () => {
  await go("/topics/orders/producers");
  assert.equal(await page.locator("tbody tr").count(), 1);
  await assertSound("producers");
  await go("/topics/orders/acls");
  assert.match(await page.locator("tbody").innerText(), /\*\s*wildcard.*ord\s*prefix.*orders/s);
  assert.equal(await page.locator("tbody tr").count(), 3);
  await assertSound("topic-acls");
  await press("Add ACL…");
  assert.equal(await dialog().getByLabel("Resource name").inputValue(), "orders");
});

test("a denied or failed request is not shown as an empty list", async () => {
  for (const [tab, status, text] of [
    ["producers", 403, "Not authorized"],
    ["acls", 503, "Cannot load this"],
  ]) {
    await page.route(`**/topics/clicks/${tab}`, (route) => route.fulfill({ status, json: { message: "no" } }));
    await go(`/topics/clicks/${tab}`);
    assert.deepEqual(await page.locator(".empty-title").allInnerTexts(), [text]);
  }
});

test("records are deleted up to an offset, but not in a compacted topic", async () => {
  await go("/topics/clicks");
  await more();
  await assertSound("topic-menu");
  await press("Delete records…");
  await preview({ partitions: "0;1", to: "offset", offset: "4" }, /expected numbers separated by commas/);
  await preview({ partitions: "0" }, /billing \(4 unread\).*logbus topics trim clicks --offset 4 --partitions 0/s);
  await assertSound("delete-records");
  await confirm("clicks");
  await press("Done", dialog());
  assert.equal((await run("consume clicks --from-beginning --until end")).trim().split("\n").length, 6);

  await go("/topics/prices");
  await more();
  await press("Delete records…");
  await preview({ to: "end" }, /cleanup\.policy is compact/);
  assert.equal(await dialog().getByRole("button", { name: "Confirm" }).count(), 0);
});

test("a result with errors is not shown as a success", async () => {
  const json = { lines: ["Deleted 0 records in 0 partitions.", "Cannot trim clicks-0."], has_errors: true, undo: null };
  await page.route("**/actions/run", (route) => route.fulfill({ json }), { times: 1 });
  await go("/topics/clicks");
  await more();
  await press("Delete records…");
  await preview({ to: "end" }, /--all/);
  await dialog().getByRole("textbox").fill("clicks");
  await press("Confirm", dialog());
  await see("did not fully succeed", dialog());
  assert.equal(await dialog().locator(".notice.ok").count(), 0);
});

test("a group's offsets for one topic are deleted and restored", async () => {
  await go("/groups/billing");
  await press("Delete offsets…");
  await preview({ topic: "clicks" }, /logbus groups delete-offsets billing --topic clicks/);
  await assertSound("delete-offsets");
  await confirm();
  assert.doesNotMatch(await run("groups describe billing"), /clicks/);
  await press("Undo…", dialog());
  await see("groups undo-reset", dialog());
  await confirm();
  assert.match(await run("groups describe billing"), /clicks/);
});

test("one partition is reassigned, and the replication factor is changed and restored", async () => {
  await go("/topics/orders");
  await press("Reassign orders-1");
  assert.equal(await dialog().locator("[name=replicas]").inputValue(), "1,2");
  await assertSound("reassign-form");
  await preview({ replicas: "1,3" }, /logbus partitions reassign move orders:1 --replicas 1,3 --throttle 50MB/);
  await confirm();
  await press("Done", dialog());
  await waitForReplicas("1,2 1,3");

  await more();
  await press("Change replication factor…");
  await preview({ factor: "1" }, /min\.insync\.replicas exceeds the replication factor/);
  await assertSound("replication-factor");
  await press("Back", dialog());
  await preview({ factor: "3" }, /logbus topics alter orders -r 3/);
  await confirm();
  await waitForReplicas("1,2,3 1,3,2");
  await press("Undo…", dialog());
  await see("reassign apply", dialog());
  await confirm();
  await press("Done", dialog());
  await waitForReplicas("1,2 1,3");

  await go("/reassignments");
  await press("Reassign partitions…");
  await preview({ topic: "orders", onto: "2,3" }, /logbus partitions reassign move orders --onto 2,3/);
});

test("a user is created, changed and deleted, and the password is in no page or URL", async () => {
  const urls = [];
  page.on("request", (request) => urls.push(request.url()));
  const assertHidden = async () => assert.doesNotMatch((await page.content()) + page.url() + urls, /hunter/);
  await go("/security/users");
  await press("Create user…");
  await preview({ user: "alice", password: "hunter2", repeated: "hunter3" }, /The two passwords differ/);
  await assertHidden();
  await assertSound("user-form");
  await preview({ repeated: "hunter2" }, /logbus users set-scram/);
  await press("Back", dialog());
  await preview({}, /does not have one yet/);
  await assertHidden();
  await confirm();
  await press("Done", dialog());

  await press("Change password of alice");
  await preview({ password: "hunter4", repeated: "hunter4", mechanism: "SCRAM-SHA-256" }, /keeps its own password/);
  await confirm();
  await press("Done", dialog());
  await see(/SCRAM-SHA-256/, page.locator("tbody"));
  await assertSound("users");
  await press("Delete user alice");
  await preview({}, /delete-scram.*&&.*delete-scram/s);
  await confirm("alice");
  await press("Done", dialog());
  await see("No SCRAM users");
  await assertHidden();
});

test("a stuck group is explained, with its record only for users who may read records", async () => {
  await go("/groups/billing?explain=1");
  await see("Group billing is Empty with 0 members");
  for (let restart = 0; restart < 4; restart++)
    await run("consume orders -g poisoned --from-beginning -n 1 -X enable.auto.commit=false");
  await go("/groups/poisoned?explain=1");
  await see("orders-0 is stuck at offset 0");
  await see('{"total":"<b>12</b>"}');
  await page.getByText("Recent rebalances").click();
  await page.locator(".explanation").scrollIntoViewIfNeeded();
  await assertSound("explanation");

  const config = join(sandbox.directory, "viewer.yaml");
  writeFileSync(config, "clusters: [{name: shop, profile: shop}]\n");
  const viewer = await sandbox.admin(["--config", config, "--anonymous-role", "viewer", "--data-dir", "viewer"]);
  await go("/groups/poisoned?explain=1", viewer.url);
  await see("orders-0 is stuck at offset 0");
  assert.doesNotMatch(await page.locator("main").innerText(), /total|Delete offsets|Open the record/);
});

test("on a phone, the current section is in view after a reload, and every tab of a topic fits", async () => {
  await page.setViewportSize({ width: 390, height: 800 });
  await go("/events");
  await page.reload();
  const box = () => page.locator(".sidebar [aria-current]").boundingBox();
  await until("the section is in view", async () => (await box()).x + (await box()).width <= 390);
  await assertSound("navigation");
  await page.setViewportSize({ width: 390, height: 800 });
  await go("/topics/orders/acls");
  const last = await page.locator(".tabs [aria-current]").boundingBox();
  assert.ok(last.x + last.width <= 390 - 11, JSON.stringify(last));
});
