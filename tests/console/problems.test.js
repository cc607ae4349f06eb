// Drives the banner, the diagnosis and the fix of a problem, and tables with long names. The tests share one broker,
// with more stopped groups than the daemon lists one by one.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { join } from "node:path";
import { open } from "./support/browser.js";
import { startConnect } from "./support/connect.js";
import {
  act,
  assertSound,
  done,
  expectFailedRequests,
  loaded,
  PHONE,
  page,
  resize,
  row,
  see,
  setUp,
  test,
} from "./support/harness.js";
import { ROOT, until, WAIT_MS, withTimeout } from "./support/processes.js";

const { Kafka, logLevel } = createRequire(join(ROOT, ".cache/clients/"))("kafkajs");

const LONG_GROUP = "team-checkout.payment-reconciliation-worker-v2";
const LONGEST_TOPIC = "topic.".padEnd(249, "with-a-long-name.");
const LONGEST_GROUP = "team-".padEnd(249, "g");
const GROUPS = [LONG_GROUP, LONGEST_GROUP, ...Array.from({ length: 19 }, (_, n) => `team-${n}`)];
const CONNECTOR = "<b>orders/archive";

let [nodes, connect, daemon, run] = [];

const go = (path, { url } = daemon) => open(page, `${url}/#/c/shop${path}`).then(loaded);
const banner = () => page.locator(".banner");
const badge = () => page.locator(".topbar .pill");
const status = async (query = "") => (await fetch(`${daemon.url}/api/clusters/shop/status${query}`)).json();

/** Commits an offset that does not exist. `logbus groups reset-offsets` would clamp it. */
async function commitPastTheEnd(groupId, topic) {
  const timeouts = { connectionTimeout: WAIT_MS, requestTimeout: WAIT_MS };
  const admin = new Kafka({ brokers: [nodes[0].kafka], logLevel: logLevel.NOTHING, ...timeouts }).admin();
  try {
    await admin.connect();
    const partitions = [{ partition: 0, offset: "100" }];
    await withTimeout("the offset is committed", admin.setOffsets({ groupId, topic, partitions }));
  } finally {
    await admin.disconnect();
  }
}

setUp(async (sandbox) => {
  connect = await startConnect(sandbox, { [CONNECTOR]: { type: "source", tasks: 1, config: {} } });
  nodes = await sandbox.cluster("shop", 1, { profile: ["--connect-url", connect.url] });
  run = (line, input) => sandbox.run(`${line} -C shop -b ${nodes[0].kafka}`, input);

  for (const topic of ["orders", LONGEST_TOPIC]) await run(`topics create ${topic} -p 1`);
  await run(`produce ${LONGEST_TOPIC}`, "unread\n");
  await run("groups reset-offsets billing --topic orders --to-latest --create --execute");
  for (const group of GROUPS)
    await run(`groups reset-offsets ${group} --topic ${LONGEST_TOPIC} --to-earliest --create --execute`);
  await run("groups declare team-* --service --limit 1s");

  daemon = await sandbox.admin(`-C shop -b ${nodes[0].kafka}`);
  await until("every group has stopped", async () => (await status()).totals.groups_behind === GROUPS.length);
});

test("a group's problem is a banner on its own page, and only a badge on the others", async () => {
  for (const path of ["/topics", "/topics/orders", "/groups", "/groups/billing", "/brokers/1"]) {
    await go(path);
    await see(/\d+ problems/, badge());
    assert.equal(await banner().getByText(/team-/).count(), 0, path);
  }
  await badge().click();
  // A busy machine adds findings of its own, and only the first four are unfolded.
  await page.locator(".verdict:not(.banner)").getByText(/team-/).first().waitFor({ state: "attached" });

  // The overview only counts this group's problem.
  const { problems } = await status();
  const group = GROUPS.find((each) => !problems.some((problem) => problem.group === each));
  await go(`/groups/${group}`);
  await see(`Group ${group} `, banner());
  await banner().locator(".problem", { hasText: group }).getByRole("link", { name: "Details" }).first().click();
  await see(`Group ${group} `, page.locator(".cause"));
  await see("Partition", page.locator(".facts"));
  await page.getByRole("link", { name: `Topic ${LONGEST_TOPIC}` }).waitFor();
  await assertSound("diagnosis of a group");

  await go(`/groups/${LONGEST_GROUP}`);
  await resize(PHONE);
  const text = await banner().locator(".problem", { hasText: LONGEST_GROUP }).first().boundingBox();
  assert.ok(text.height < 60, `the banner is ${text.height} px high`);
});

test("an outage is a banner on every page, and keeps a problem from looking ended", async () => {
  const outage = { id: "cluster-unreachable", subject: "cluster", cause: "no broker responds", is_outage: true };
  const rest = { level: "fail", effects: [], next_pieces: [], since: null, group: null, count: 1, evidence: null };
  const json = { ...(await status()), problems: [{ ...outage, ...rest }] };
  await page.route("**/shop/status", (route) => route.fulfill({ json }));
  for (const path of ["/topics", "/groups/billing", "/problems/broker-down:1"]) {
    await go(path);
    await see("No broker responds", banner());
  }
  await see("This problem is not reported now, but it may continue");

  expectFailedRequests(/net::ERR_/);
  await page.route("**/shop/status", (route) => route.abort());
  await see("The admin daemon is unreachable", banner());
});

test("a finding opens its diagnosis, which previews its fix, and says when it has ended", async (sandbox) => {
  const group = "team-audit";
  await commitPastTheEnd(group, "orders");
  await go(`/groups/${group}`);
  await banner()
    .locator(".problem", { hasText: /past the/ })
    .getByRole("link")
    .click();
  const command = `logbus groups reset-offsets ${group} --topic orders:0 --to-earliest`;
  await see(command);
  await assertSound("diagnosis");
  const link = page.url();

  await sandbox.profile("shop", nodes);
  sandbox.write("admin.yaml", JSON.stringify({ access: { anonymous: { role: "viewer" } } }));
  await go(
    `/problems/group-past-end:${group}`,
    await sandbox.admin(`-C shop -b ${nodes[0].kafka} --config admin.yaml`),
  );
  await see(command);
  assert.equal(await page.getByRole("button", { name: /…$/ }).count(), 0);

  await open(page, link);
  await act("Reset the offsets…", null, /--to-earliest/);
  await done();
  await see(/^This problem has ended$/);
  await assertSound("ended problem");
});

test("a problem that the page has not seen has not ended", async () => {
  for (const id of ["group-stalled:nobody", "no-such-kind"]) {
    await go(`/problems/${id}`);
    await see("No problem has this ID");
  }
});

test("a problem that is no longer listed has not ended until its subject is cleared", async () => {
  const json = await status();
  const { id } = json.problems.find((problem) => problem.group !== null);
  await go(`/problems/${id}`);
  await see(/^Since \d{4}-/);

  await page.route(/\/shop\/status(\?group=.*)?$/, (route) => route.fulfill({ json: { ...json, problems: [] } }));
  await see("This problem is not reported now, but it may continue");
});

test("a failed connector is restarted from its diagnosis", async () => {
  connect.connectors.get(CONNECTOR).tasks[0] = "FAILED";
  await go(`/connectors/${encodeURIComponent(CONNECTOR)}`);
  await banner().locator(".problem", { hasText: CONNECTOR }).getByRole("link").click();
  await act("Restart failed…", null, /logbus connect restart/);
  await done();
  await see(/^This problem has ended$/);
});

test("long names keep the figures in view, and their whole text", async () => {
  const topic = `/topics/${LONGEST_TOPIC}`;
  for (const path of [
    "",
    "/topics",
    `${topic}/consumers`,
    `/groups/${LONG_GROUP}`,
    "/partitions?show=all",
    "/groups",
  ]) {
    await page.setViewportSize({ width: 1440, height: 800 });
    await go(path);
    await page.locator(".table .name.long").first().waitFor();
    const overflows = (tables) =>
      tables.filter((table) => table.scrollWidth > table.clientWidth).map((t) => t.ariaLabel);
    assert.deepEqual(await page.locator(".table").evaluateAll(overflows), [], path);
    await assertSound(`long names ${path.slice(0, 20)}`, { widths: [1440, PHONE], scanned: [] });
  }

  const name = row(LONGEST_GROUP).getByRole("link", { name: LONGEST_GROUP });
  assert.equal(await name.getAttribute("title"), LONGEST_GROUP);
  await name.selectText();
  assert.equal(await page.evaluate(() => getSelection().toString().trim()), LONGEST_GROUP);
});

test("the time zone is chosen beside the theme", async () => {
  await go("/topics");
  await page.getByLabel("Account and settings").click();
  await page.locator(".user-menu").getByRole("combobox").waitFor();
  await assertSound("settings");
});
