// Drives the console's actions. Each test has its own daemon. It changes only its own topics, groups and users in the
// shared cluster, or it starts a cluster of its own.

import assert from "node:assert/strict";
import { describe } from "node:test";
import { open } from "./support/browser.js";
import { startConnect } from "./support/connect.js";
import {
  act,
  assertSound,
  confirm,
  dialog,
  done,
  eventually,
  expectFailedRequests,
  followRow,
  LAPTOP,
  loaded,
  PHONE,
  page,
  press,
  preview,
  row,
  see,
  setUp,
  test,
} from "./support/harness.js";
import { AUTHORIZER, until } from "./support/processes.js";
import { consume, waitForCommits } from "./support/shop.js";

/** The nodes of the shared cluster. */
let nodes;

const checkbox = (name) => page.getByRole("checkbox", { name: `Select ${name}`, exact: true });
const more = () => page.locator("main summary", { hasText: "More" }).click();

/** Returns the commands and the console of a sandbox's profile `shop`. */
function tools(sandbox) {
  const run = (line, input) => sandbox.run(`${line} -C shop`, input);
  let daemon;
  return {
    run,
    json: async (line) => JSON.parse(await run(`${line} -o json`)).data,
    /** Opens a view. The first call starts the daemon, so that its first poll finds what the test has prepared. */
    async go(path) {
      daemon ??= await sandbox.admin("-C shop");
      await open(page, `${daemon.url}/#/c/shop${path}`);
      await loaded();
    },
    /** Creates a topic with ten records in its first partition. */
    async createTopic(topic, options = "-p 1") {
      await run(`topics create ${topic} ${options}`);
      await run(`produce ${topic} -p 0 --key k1`, '{"total":"<b>12</b>"}\n'.repeat(10));
    },
    /** Waits until the output of a command matches. */
    prints: (line, pattern) =>
      eventually(`${line} prints ${pattern}`, async () => assert.match(await run(line), pattern)),
    /** Waits until the output of a command does not match. */
    omits: (line, pattern) =>
      eventually(`${line} omits ${pattern}`, async () => assert.doesNotMatch(await run(line), pattern)),
  };
}

async function sharedCluster(sandbox, profile) {
  await sandbox.profile("shop", nodes, profile);
  return tools(sandbox);
}

async function ownCluster(sandbox, count, options) {
  await sandbox.cluster("shop", count, options);
  return tools(sandbox);
}

/** Confirms a preview that may ask for a name. */
async function confirmWithAnyName() {
  const name = dialog().locator("label code");
  await confirm((await name.count()) ? await name.innerText() : undefined);
}

async function undo(command = /logbus /) {
  await press("Undo…", dialog());
  await preview(null, command);
  await confirmWithAnyName();
  await done();
}

setUp(async (sandbox) => {
  nodes = await sandbox.cluster("shop", 1, { overrides: AUTHORIZER });
});

describe("topics", () => {
  test("a topic is created, grown, configured, written to and deleted", async (sandbox) => {
    const { run, go, prints, omits } = await sharedCluster(sandbox);
    expectFailedRequests();
    await go("/topics");
    await press("Create topic…");
    await assertSound("a form", { widths: [LAPTOP] });
    await preview({ topic: "not valid!" }, /not valid!/);
    await preview(
      { topic: "scratch", partitions: "2", configs: "retention.ms=86400000" },
      /logbus topics create scratch/,
    );
    await assertSound("a preview", { widths: [LAPTOP] });
    assert.doesNotMatch(await run("topics list"), /scratch/, "a preview changes nothing");
    await confirm();
    await done();
    await followRow("scratch");
    await see(/Delete.*Time1 day.*SizeUnlimited/, page.locator("section"));
    await assertSound("topic-retention", { widths: [PHONE] });
    await more();
    await act("Add partitions…", { total: "3" }, /logbus topics alter/, "scratch");
    await done();
    await page.getByRole("button", { name: "Reassign scratch-2" }).waitFor();
    await act("Produce…", { key: "k", value: "from the console", headers: "a=b" }, /logbus produce/);
    await done();
    await prints("consume scratch --from-beginning --until end", /^from the console\n$/);
    await go("/topics/scratch/configs");
    await act("Edit max.message.bytes", { value: "2000000" }, /logbus configs set/);
    await row("max.message.bytes").getByText("2000000").waitFor();
    await undo();
    await row("2000000").waitFor({ state: "detached" });
    await act("Remove retention.ms", null, /logbus configs/);
    await done();
    await act("Delete…", null, /logbus topics delete scratch/, "scratch");
    await done();
    await page.getByRole("heading", { name: "Topics" }).waitFor();
    await omits("topics list", /scratch/);
  });

  test("selected topics are deleted through one preview, also one that the filter hides", async (sandbox) => {
    const { run, go, createTopic, omits } = await sharedCluster(sandbox);
    await createTopic("old-a");
    await run("topics create old-b old-kept -p 2");
    await go("/topics?filter=old-&sort=Topic");
    await checkbox("old-a").press("Space");
    await checkbox("old-b").press("Space");

    // Only a later poll can show this topic.
    await run("topics create old-0");
    await row("old-0").waitFor();
    await page.getByLabel("Filter topics").fill("old-b");
    await see("2 topics selected, including 1 hidden by the filter");
    await assertSound("selection");

    await page.getByRole("button", { name: "Delete the selected topics" }).press("Enter");
    await preview(null, /old-a \(1 partition, 10 records.*old-b \(2 partitions.*topics delete old-a old-b --execute/s);
    await assertSound("selection-preview", { widths: [PHONE] });
    await confirm("delete 2 topics");
    await done();
    await page.getByText("selected").waitFor({ state: "detached" });
    await omits("topics list", /old-[ab]/);
    assert.match(await run("topics list"), /old-kept/);
  });

  test("a record is sent again, and only its edited parts change", async (sandbox) => {
    const { run, go } = await sharedCluster(sandbox, ["--color", "red"]);
    await run("topics create retries");
    const record = { key_hex: "ff00", value: "one\r\ntwo", headers: [{ name: "try", value: "1" }] };
    await run("produce retries --input-format json", JSON.stringify(record));
    await go("/topics/retries/records");
    await page.locator("button.record").click();
    await press("Send again…");
    await see("Sent unchanged (null, binary or truncated): key.", dialog());
    await assertSound("resend-form");
    await preview({}, /exact copy of offset 0.*logbus consume retries .* \| logbus produce retries/s);
    assert.equal(await dialog().locator("[data-color=red]").innerText(), "shop");
    assert.equal(await page.locator(".topbar [data-color=red]").innerText(), "shop");
    await assertSound("resend-preview");
    await confirm();
    await done();
    await act("Send again…", { headers: "try=2" }, /with your headers/);
    await done();
    await act("Send again…", { value: "one\n2\nthree" }, /with your value/);
    await done();
    const lines = (await run("consume retries --from-beginning --until end -o json")).trim().split("\n");
    const parts = lines
      .map((line) => JSON.parse(line))
      .map(({ key_hex, value, headers }) => ({ key_hex, value, headers }));
    const edits = [{}, {}, { headers: [{ name: "try", value: "2" }] }, { value: "one\r\n2\r\nthree" }];
    assert.deepEqual(
      parts,
      edits.map((edit) => ({ ...record, ...edit })),
    );
  });

  test("a dead letter is sent to its origin, and an edit keeps its binary headers", async (sandbox) => {
    const { run, go } = await sharedCluster(sandbox);
    await run("topics create receipts receipts.DLT -p 2");
    const headers = [
      { name: "kafka_dlt-original-topic", value: "receipts" },
      { name: "kafka_dlt-original-partition", value: "\0\0\0\x01" },
      { name: "kafka_dlt-exception-stacktrace", value: "Exception\n\tat Billing.charge" },
    ];
    const record = { partition: 0, value: "poison", headers: [...headers, { name: "try", value: "1" }] };
    await run("produce receipts.DLT --input-format json", JSON.stringify(record));

    await go("/topics/receipts.DLT/records");
    await page.locator("button.record").click();
    await press("Send again…");
    await see("logbus redrive receipts.DLT", dialog());
    await assertSound("dead-letter-form");
    await preview({ headers: "kafka_dlt-original-topic=receipts\ntry=2" }, /to receipts-1.*with your headers/s);
    await confirm();
    await done();

    const copy = JSON.parse(await run("consume receipts --from-beginning --until end -o json"));
    const original = JSON.parse(await run("consume receipts.DLT --from-beginning --until end -o json"));
    assert.equal(copy.partition, 1);
    assert.deepEqual(copy.headers, [...original.headers.slice(0, 3), { name: "try", value: "2" }]);
  });

  test("the record browser follows the live end", async (sandbox) => {
    const { run, go, createTopic } = await sharedCluster(sandbox);
    await createTopic("live");
    const positioned = page.waitForResponse((response) => response.ok() && /api.*from=live/.test(response.url()));
    await Promise.all([go("/topics/live/records?from=live"), positioned]);
    await run("produce live", "a new record\n");
    await see("a new record");
    assert.deepEqual(await page.locator("button .record-offset").allInnerTexts(), ["10"]);
  });

  test("records are deleted up to an offset, but not in a compacted topic", async (sandbox) => {
    const { run, go, createTopic } = await sharedCluster(sandbox);
    await createTopic("clicks", "-p 2");
    await createTopic("prices", "-c cleanup.policy=compact");
    await run("groups reset-offsets billing --topic clicks --to-earliest --create --execute");
    expectFailedRequests(/actions\/preview$/);
    await go("/topics/clicks");
    await more();
    await assertSound("topic-menu");
    await press("Delete records…");
    await preview({ partitions: "0;1", to: "offset", offset: "4" }, /expected numbers separated by commas/);
    await preview({ partitions: "0" }, /billing \(4 unread\).*logbus topics trim clicks --offset 4 --partitions 0/s);
    await assertSound("delete-records");
    await confirm("clicks");
    await done();
    assert.equal((await run("consume clicks --from-beginning --until end")).trim().split("\n").length, 6);

    await go("/topics/prices");
    await see(/Compact.*TimeDoes not apply/, page.locator("section"));
    await more();
    await press("Delete records…");
    await preview({ to: "end" }, /cleanup\.policy is compact/);
    assert.ok(await dialog().getByRole("button", { name: "Confirm" }).isDisabled());
  });

  test("a result with errors is not shown as a success", async (sandbox) => {
    const { go, createTopic } = await sharedCluster(sandbox);
    await createTopic("visits");
    const json = {
      lines: ["Deleted 0 records in 0 partitions.", "Cannot trim visits-0."],
      has_errors: true,
      undo: null,
    };
    await page.route("**/actions/run", (route) => route.fulfill({ json }), { times: 1 });
    await go("/topics/visits");
    await more();
    await press("Delete records…");
    await preview({ to: "end" }, /--all/);
    await dialog().getByRole("textbox").fill("visits");
    await press("Confirm", dialog());
    await see("did not fully succeed", dialog());
    assert.equal(await dialog().locator(".notice.ok").count(), 0);
  });
});

describe("groups", () => {
  test("offsets are not reset while the group is active", async (sandbox) => {
    const { go, createTopic, prints } = await sharedCluster(sandbox);
    await createTopic("invoices");
    consume(sandbox, "shop", "invoices", "active");
    await prints("groups describe active", /Stable/);
    await go("/groups/active");
    await row("invoices-0").waitFor();
    await press("Reset offsets…");
    await preview({ to: "earliest" }, /member/);
    assert.ok(await dialog().getByRole("button", { name: "Confirm" }).isDisabled());
    await press("Close", dialog().locator(".dialog-footer"));
  });

  test("offsets are reset and restored, and the group is deleted", async (sandbox) => {
    const { run, go, createTopic } = await sharedCluster(sandbox);
    await createTopic("refunds");
    await run("groups reset-offsets idle --topic refunds --to-earliest --create --execute");
    expectFailedRequests(/404 .*idle/);
    const committed = () => row("refunds-0").locator('[data-label="Committed offset"]');
    await go("/groups/idle");
    await act("Reset offsets…", { to: "latest" }, /logbus groups reset-offsets idle/);
    await committed().getByText("10", { exact: true }).waitFor();
    await undo();
    await committed().getByText("0", { exact: true }).waitFor();
    await press("Delete…");
    await preview(null, /logbus groups delete idle/);
    // Depending on their intervals, the resets look like the commits of a consumer that uses assign().
    await confirmWithAnyName();
    await done();
    await page.getByRole("heading", { name: "Consumer groups" }).waitFor();
    await loaded();
    await page.getByRole("link", { name: "idle", exact: true }).first().waitFor({ state: "detached" });
    await go("/events");
    await see(/idle/);
  });

  test("selected groups are deleted together, or not at all if one has members", async (sandbox) => {
    const { run, go, createTopic, prints, omits } = await sharedCluster(sandbox);
    await createTopic("trials");
    for (const group of ["trial-a", "trial-b"])
      await run(`groups reset-offsets ${group} --topic trials --to-earliest --create --execute`);
    consume(sandbox, "shop", "trials", "trial-c");
    await prints("groups describe trial-c", /Stable/);
    await go("/groups?filter=trial-&sort=Group");
    for (const group of ["trial-a", "trial-b", "trial-c"]) await row(group).waitFor();
    await checkbox("all groups on this page").click();
    await press("Delete the selected groups");
    await preview(null, /Nothing is deleted, because 1 group cannot be deleted: trial-c/);
    assert.ok(await dialog().getByRole("button", { name: "Confirm" }).isDisabled());
    await press("Close", dialog().locator(".dialog-footer"));

    await checkbox("trial-c").click();
    await act("Delete the selected groups", null, /trial-b \(1 committed offset for trials\)/, "delete 2 groups");
    await see(/To restore group trial-b: logbus groups undo-reset/, dialog());
    await assertSound("groups-deleted", { widths: [PHONE] });
    await omits("groups list", /trial-[ab]/);
  });

  test("a group's offsets for one topic are deleted and restored", async (sandbox) => {
    const { run, go, createTopic, prints, omits } = await sharedCluster(sandbox);
    for (const topic of ["parcels", "returns"]) await createTopic(topic);
    await run("groups reset-offsets shipping --topic parcels --topic returns --to-earliest --create --execute");
    await go("/groups/shipping");
    await press("Delete offsets…");
    await preview({ topic: "returns" }, /logbus groups delete-offsets shipping --topic returns/);
    await assertSound("delete-offsets");
    await confirm();
    await omits("groups describe shipping", /returns/);
    await undo(/groups undo-reset/);
    await prints("groups describe shipping", /returns/);
  });

  test("a group is declared a job from its page, and that is undone", async (sandbox) => {
    const { run, go, createTopic, prints, omits } = await sharedCluster(sandbox);
    await createTopic("reports");
    await run("groups reset-offsets nightly --topic reports --to-earliest --create --execute");
    await go("/groups/nightly");
    await press("Declare…");
    await preview({ role: "job", limit: "26h" }, /logbus groups declare nightly --job --limit 26h/);
    await assertSound("declare-group");
    await confirm();
    await prints("groups declare", /nightly +job +26h +cluster/);
    await see("even between its runs");
    await undo(/groups declare nightly --remove/);
    await omits("groups declare", /nightly +job/);
  });

  test("a stuck group is explained, with its record only for users who may read records", async (sandbox) => {
    const { run, go, createTopic } = await sharedCluster(sandbox);
    await createTopic("orders");
    await run("groups reset-offsets unused --topic orders --to-earliest --create --execute");
    await run("groups reset-offsets poisoned --topic orders --to-earliest --create --execute");
    const consumer = "consume orders -g poisoned -n 1 -X enable.auto.commit=false -C shop";
    for (let restart = 0; restart < 4; restart++) await sandbox.run(consumer);
    // A group is no longer stuck once its consumer has been gone for a while, so the restarts go on.
    const restarts = setInterval(() => sandbox.start(consumer), 10_000);
    sandbox.defer(() => clearInterval(restarts));
    await go("/groups/unused?explain=1");
    await see("Group unused is Empty with 0 members");
    await go("/groups/poisoned?explain=1");
    await see("orders-0 is stuck at offset 0");
    await see('{"total":"<b>12</b>"}');
    await page.getByText("Recent rebalances").click();
    await page.locator(".explanation").scrollIntoViewIfNeeded();
    await assertSound("explanation");

    const config = sandbox.write("viewer.yaml", "clusters: [{name: shop, profile: shop}]\n");
    const viewer = await sandbox.admin(["--config", config, "--anonymous-role", "viewer"]);
    await open(page, `${viewer.url}/#/c/shop/groups/poisoned?explain=1`);
    await see("orders-0 is stuck at offset 0");
    assert.doesNotMatch(await page.locator("main").innerText(), /total|Delete offsets|Open the record/);
  });
});

describe("security", () => {
  test("ACLs and quotas are added and removed", async (sandbox) => {
    const { go, prints, omits } = await sharedCluster(sandbox);
    await go("/security/acls");
    await act(
      "Add ACL…",
      { principal: "User:audit", resource_name: "ledger", pattern_type: "PREFIXED" },
      /logbus acls add/,
    );
    await done();
    await act("Remove the ACL of User:audit on ledger", null, /logbus acls remove/);
    await row("User:audit").waitFor({ state: "detached" });
    await undo();
    await prints("acls list", /User:audit/);
    await go("/security/quotas");
    await act("Set quota…", { client_id: "batch", value: "1000000" }, /logbus quotas set/);
    await done();
    await act("Remove producer_byte_rate of Client ID batch", null, /logbus quotas unset/);
    await done();
    await omits("quotas list", /batch/);
  });

  test("a user is created, changed and deleted, and the password is in no page or URL", async (sandbox) => {
    const { go } = await sharedCluster(sandbox);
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
    await done();

    await press("Change password of alice");
    await preview({ password: "hunter4", repeated: "hunter4", mechanism: "SCRAM-SHA-256" }, /keeps its own password/);
    await confirm();
    await done();
    await see(/SCRAM-SHA-256/, page.locator("tbody"));
    await assertSound("users");
    await press("Delete user alice");
    await preview({}, /delete-scram.*&&.*delete-scram/s);
    await confirm("alice");
    await done();
    await see("No SCRAM users");
    await assertHidden();
  });
});

describe("connectors", () => {
  test("a connector is paused, resumed, restarted, stopped and deleted", async (sandbox) => {
    const connect = await startConnect(sandbox, { "inventory-changes": { type: "source", tasks: 1, config: {} } });
    const { go } = await sharedCluster(sandbox, ["--connect-url", connect.url]);
    // The page behind the result may reload the deleted connector.
    expectFailedRequests(/404 .*inventory-changes/);
    await go("/connectors/inventory-changes");
    for (const [button, state] of [
      ["Pause", "PAUSED"],
      ["Resume", "RUNNING"],
      ["Restart", "RUNNING"],
      ["Stop", "STOPPED"],
    ]) {
      await act(`${button}…`, null, new RegExp(`logbus connect ${button.toLowerCase()}`));
      await done();
      assert.equal(connect.connectors.get("inventory-changes").state, state);
    }
    await act("Delete…", null, /logbus connect delete/, "inventory-changes");
    await done();
    assert.ok(!connect.connectors.has("inventory-changes"));
  });
});

describe("whole clusters", () => {
  test("one partition is reassigned, and the replication factor is changed and restored", async (sandbox) => {
    const { go, json, createTopic, prints } = await ownCluster(sandbox, 3);
    const waitForReplicas = async (expected) => {
      await eventually(`the replicas are ${expected}`, async () => {
        const [{ partitions }] = await json("topics describe orders");
        assert.equal(partitions.map((each) => each.replicas.join()).join(" "), expected);
      });
      await prints("brokers throttle", /No throttle/);
    };
    await createTopic("orders", "--assignment 1:2,1:2 -c min.insync.replicas=2");
    // The daemon may poll a broker that does not know the new topic yet.
    expectFailedRequests(/404 .*orders/);
    await go("/topics/orders");
    await press("Reassign orders-1");
    assert.equal(await dialog().locator("[name=replicas]").inputValue(), "1,2");
    await assertSound("reassign-form");
    await preview({ replicas: "1,3" }, /logbus partitions reassign move orders:1 --replicas 1,3 --throttle 50MB/);
    await confirm();
    await done();
    await waitForReplicas("1,2 1,3");

    await more();
    await press("Change replication factor…");
    await preview({ factor: "1" }, /min\.insync\.replicas exceeds the replication factor/);
    await assertSound("replication-factor");
    await press("Back", dialog());
    await preview({ factor: "3" }, /logbus topics alter orders -r 3/);
    await confirm();
    await waitForReplicas("1,2,3 1,3,2");
    await undo(/reassign apply/);
    await waitForReplicas("1,2 1,3");

    await go("/reassignments");
    await press("Reassign partitions…");
    await preview({ topic: "orders", onto: "2,3" }, /logbus partitions reassign move orders --onto 2,3/);
  });

  test("a drain shows its progress and is cancelled", async (sandbox) => {
    const { run, go } = await ownCluster(sandbox, 2);
    await run("topics create big --assignment 2,2");
    // At the throttled rate, the reassignment takes a quarter of an hour.
    for (const partition of [0, 1]) await run(`produce big -p ${partition}`, `${"x".repeat(100_000)}\n`.repeat(60));
    await go("/brokers");
    await press("Rebalance…");
    await preview({}, /logbus brokers rebalance --leaders --replicas/);
    await dialog().locator(".impact .meter").first().waitFor();
    await assertSound("a plan", { widths: [LAPTOP] });
    await press("Cancel", dialog());
    await go("/brokers/2");
    await act("Drain…", { throttle: "10kB" }, /logbus brokers drain 2/);
    await done();
    await page.getByRole("link", { name: "Reassignments" }).click();
    await row("big-").first().waitFor();
    await assertSound("reassignments", { widths: [LAPTOP] });
    await act("Cancel all…", null, /logbus partitions reassign cancel/);
    await done();
    await see("No reassignment is in progress");
    await see("The plan to drain broker 2 has stopped");
    await run("brokers throttle --rate 1MB");
    await act("Remove throttles…", null, /logbus brokers throttle --clear/);
    await done();
  });

  test("an incident is reported in the words of health, and its task and its leaders are restored", async (sandbox) => {
    const connect = await startConnect(sandbox, { "orders-to-warehouse": { type: "sink", tasks: 2, config: {} } });
    const profile = ["--connect-url", connect.url, "--max-lag-time", "10s"];
    const { run, json, createTopic } = await ownCluster(sandbox, 3, { profile });
    await createTopic("clicks", "--assignment 1:2,3:2");
    const consumer = consume(sandbox, "shop", "clicks", "click-analytics");
    const producer = sandbox.start("produce clicks -p 0 -C shop");
    const traffic = setInterval(() => producer.stdin.write("click\n"), 500);
    sandbox.defer(() => clearInterval(traffic));
    // Only a daemon with several clusters has a list of them.
    await sandbox.profile("other", nodes);
    const daemon = await sandbox.admin("-C shop -C other");
    const go = (path) => open(page, `${daemon.url}/#/c/shop${path}`);
    await waitForCommits(daemon, "shop", "click-analytics");

    consumer.kill("SIGSTOP");
    connect.connectors.get("orders-to-warehouse").tasks[1] = "FAILED";
    await sandbox.run("cluster kill -d shop 3");
    await go("");
    // A busy machine adds findings of its own, and only the first four are unfolded.
    for (const problem of [/Broker 3 is fenced/, /orders-to-warehouse.*ConnectException/, /click-analytics.*stalled/])
      await page.locator(".verdict").getByText(problem).first().waitFor({ state: "attached" });
    const checks = JSON.parse(await run("health --sample 0s -o json").catch((failed) => failed.out)).data;
    for (const name of ["fenced brokers", "failed connectors"])
      await see(checks.find((check) => check.check === name).detail, page.locator("main"));
    await assertSound("incident");
    await open(page, `${daemon.url}/#/`);
    await see(/\d problems/, page.locator('main a[href="#/c/shop"]'));

    await go("/connectors/orders-to-warehouse");
    await act("Restart failed…", null, /logbus connect restart/);
    await done();
    await row("Task 1").getByText("Running").waitFor();
    await sandbox.run("cluster start -d shop");
    await until("broker 3 is in sync", async () => (await json("isr")).length === 0);
    await go("/brokers");
    await act("Elect preferred leaders…", null, /logbus partitions elect/);
    await done();
    await until(
      "broker 3 leads again",
      async () => (await json("topics describe clicks"))[0].partitions[1].leader === 3,
    );
  });
});
