// Ends real incidents from the page of their problem. Each test has its own cluster.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { open } from "./support/browser.js";
import {
  act,
  assertSound,
  confirm,
  dialog,
  done,
  eventually,
  loaded,
  page,
  press,
  preview,
  see,
  test,
} from "./support/harness.js";
import { ROOT, until, WAIT_MS } from "./support/processes.js";

const { Kafka, logLevel } = createRequire(join(ROOT, ".cache/clients/"))("kafkajs");

const go = (daemon, path) => open(page, `${daemon.url}/#/c/shop${path}`).then(loaded);
const status = async (daemon) => (await fetch(`${daemon.url}/api/clusters/shop/status`)).json();

/** Opens the page of a problem once it has a fix. */
async function openProblem(daemon, id) {
  const hasFix = async () => (await status(daemon)).problems.some((problem) => problem.id === id && problem.fix);
  await until(`${id} has a fix`, hasFix);
  await go(daemon, `/problems/${id}`);
}

/** Starts a consumer that tries the record `poison` again and again, and stays in its group meanwhile. */
async function startConsumer(sandbox, { kafka }, autoCommitThreshold) {
  const timeouts = { connectionTimeout: WAIT_MS, requestTimeout: WAIT_MS };
  const client = new Kafka({ brokers: [kafka], logLevel: logLevel.NOTHING, ...timeouts });
  const consumer = client.consumer({ groupId: "billing", heartbeatInterval: 500, maxWaitTimeInMs: 200 });
  const processed = [];
  sandbox.defer(() => consumer.disconnect());

  await consumer.connect();
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  await consumer.run({
    eachBatchAutoResolve: false,
    autoCommitThreshold,
    async eachBatch({ batch, resolveOffset, commitOffsetsIfNecessary, heartbeat }) {
      for (const { value, offset } of batch.messages) {
        if (String(value) === "poison") return new Promise((resolve) => setTimeout(resolve, 200)).then(heartbeat);
        processed.push(String(value));
        resolveOffset(offset);
        await commitOffsetsIfNecessary();
      }
    },
  });
  return { processed, stop: () => consumer.disconnect() };
}

/** Starts a cluster whose group `billing` does not get past offset 3. It commits so many records at a time. */
async function startGroup(sandbox, autoCommitThreshold) {
  const [node] = await sandbox.cluster("shop", 1);
  const run = (line, input) => sandbox.run(`${line} -C shop`, input);
  await run("topics create orders -p 1");
  await run("groups declare billing --service --limit 5s");
  const daemon = await sandbox.admin("-C shop");

  const consumer = await startConsumer(sandbox, node, autoCommitThreshold);
  await run("produce orders", "first\nsecond\nthird\npoison\nfifth\n");
  return { daemon, consumer };
}

/** Starts such a group that commits each record, and opens its problem. */
async function blockedGroup(sandbox) {
  const { daemon, consumer } = await startGroup(sandbox, 1);
  await openProblem(daemon, "group-stalled:billing");
  await see("The blocking record is at offset 3 of orders-0");
  return { daemon, consumer };
}

test("a user skips a record that is not known to be the bad one from the page of its group", async (sandbox) => {
  const { daemon, consumer } = await startGroup(sandbox, 50);
  const blocked = async () => (await status(daemon)).problems.find(({ cause }) => cause.includes("does not get past"));
  await until("the group is blocked", blocked);
  assert.equal((await blocked()).fix, null);

  await go(daemon, "/groups/billing");
  await see("poison", page.locator(".stuck"));
  await assertSound("a record that may block its group");
  await act("Skip this record…", null, /--to-offset 4/);
  await eventually("the consumer goes on", async () => assert.ok(consumer.processed.includes("fifth")));
});

test("a record of a running consumer is skipped", async (sandbox) => {
  const { consumer } = await blockedGroup(sandbox);
  await see("poison", page.locator(".stuck"));
  assert.doesNotMatch(await page.locator("main").innerText(), /`|\w_ms\b/);
  await assertSound("a blocking record");

  await press("Skip the record…");
  await preview(null, /logbus groups reset-offsets billing --topic orders:0 --to-offset 4/);
  await assertSound("the preview of a skip");
  await confirm();
  await done();

  await eventually("the consumer goes on", async () => assert.ok(consumer.processed.includes("fifth")));
  await see(/^This problem has ended$/);
});

test("a blocked preview checks again, and a stopped consumer does not end its problem", async (sandbox) => {
  const { daemon, consumer } = await blockedGroup(sandbox);
  const problem = page.url();

  await go(daemon, "/groups/billing");
  await press("Reset offsets…");
  await preview({ to: "latest" }, /checks again by itself/);
  assert.ok(await dialog().getByRole("button", { name: "Confirm" }).isDisabled());
  await assertSound("a blocked preview");

  await consumer.stop();
  await dialog().getByRole("button", { name: "Confirm", disabled: false }).waitFor();
  await press("Cancel", dialog());

  const members = async () => (await (await fetch(`${daemon.url}/api/clusters/shop/groups`)).json())[0].members;
  await until("the daemon sees no member", async () => (await members()) === 0);
  await open(page, problem);
  await see("The blocking record is at offset 3 of orders-0");
  await act("Skip the record…", null, /--to-offset 4/);
});

test("a dead broker is drained", async (sandbox) => {
  await sandbox.cluster("shop", 3, { failover: true });
  const run = (line, input) => sandbox.run(`${line} -C shop`, input);
  await run("topics create orders --assignment 1:3,3:2");
  await run("produce orders", "record\n".repeat(10));
  const daemon = await sandbox.admin("-C shop");
  await sandbox.run("cluster stop -d shop 3");

  await openProblem(daemon, "broker-down:3");
  await assertSound("a dead broker");
  await act("Drain the broker…", null, /logbus brokers drain 3/);
  await done();

  await go(daemon, "/reassignments");
  await see("The plan to drain broker 3 has finished");
  await assertSound("the end of a drain");
  await until("every replica is in sync", async () => (await status(daemon)).totals.under_replicated_partitions === 0);
});

test("a full disk is relieved", async (sandbox, context) => {
  const disk = join(sandbox.directory, "shop");
  mkdirSync(disk);
  if (spawnSync("mount", ["-t", "tmpfs", "-o", "size=64m", "tmpfs", disk]).status !== 0)
    return context.skip(process.geteuid() === 0 ? "cannot mount a tmpfs" : "not root");
  sandbox.defer(() => spawnSync("umount", ["--lazy", disk]));

  const overrides = ["log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0"];
  await sandbox.cluster("shop", 1, { overrides });
  const run = (line, input) => sandbox.run(`${line} -C shop`, input);
  await run("topics create logs -p 1 --config segment.bytes=1048576 --config file.delete.delay.ms=0");
  await run("produce logs -X compression.type=none", `${"x".repeat(100_000)}\n`.repeat(400));
  const daemon = await sandbox.admin("-C shop --disk 50");

  await openProblem(daemon, "disk-full:1");
  await page.getByRole("link", { name: "Topic logs" }).waitFor();
  await assertSound("a full disk");
  await act("Delete the oldest records…", null, /logbus configs set --topic logs retention\.bytes=/, "logs");
  await done();
  await see(/^This problem has ended$/);
});
