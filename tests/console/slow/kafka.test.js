// One daemon watches a three-node Apache Kafka cluster with SASL_SSL and Kafka Connect, and a logbus cluster. Part of
// `make test-full`.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { layoutProblems, open } from "../support/browser.js";
import { expectFailedRequests, page, setUp, test } from "../support/harness.js";
import { reserveAddress } from "../support/ports.js";
import { ROOT, until, WAIT_MS } from "../support/processes.js";

const JAVA = ["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", join(ROOT, ".cache/kafka-libs/*")];
/** Several JVMs need more than a minute to start on a busy machine. */
const JVM_START_MS = 5 * WAIT_MS;
const LOGIN = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="secret"';
const CLIENT = {
  "security.protocol": "SASL_SSL",
  "sasl.mechanism": "PLAIN",
  "sasl.jaas.config": `${LOGIN};`,
  "ssl.truststore.type": "PEM",
};

let [sandbox, daemon] = [];
const path = (name) => join(sandbox.directory, name);
const exec = (program, args) => promisify(execFile)(program, args, { cwd: sandbox.directory, timeout: WAIT_MS });
const run = (line, input) => sandbox.run(`${line} -C kafka`, input);
const metrics = async () => (await fetch(`${daemon.url}/metrics`)).text();

function writeProperties(name, properties) {
  const lines = Object.entries(properties).map(([key, value]) => `${key}=${value}\n`);
  return sandbox.write(name, lines.join(""));
}

async function startKafka(listeners, controllers) {
  const store = ["-keystore", "kafka.p12", "-storepass", "secret", "-alias", "kafka"];
  await exec("keytool", ["-genkeypair", ...store, "-keyalg", "EC", "-dname", "CN=kafka", "-ext", "san=ip:127.0.0.1"]);
  await exec("keytool", ["-exportcert", ...store, "-rfc", "-file", "kafka.pem"]);
  CLIENT["ssl.truststore.location"] = path("kafka.pem");
  const start = async (listener, index) => {
    const file = writeProperties(`server-${index}.properties`, {
      "process.roles": "broker,controller",
      "node.id": index + 1,
      "log.dirs": path(`kafka-${index}`),
      listeners: `SASL_SSL://${listener},CONTROLLER://${controllers[index]}`,
      "controller.listener.names": "CONTROLLER",
      "listener.security.protocol.map": "SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT",
      "controller.quorum.voters": controllers.map((address, n) => `${n + 1}@${address}`).join(","),
      "inter.broker.listener.name": "SASL_SSL",
      "sasl.enabled.mechanisms": "PLAIN",
      "sasl.mechanism.inter.broker.protocol": "PLAIN",
      "listener.name.sasl_ssl.plain.sasl.jaas.config": `${LOGIN} user_admin="secret";`,
      "ssl.keystore.location": path("kafka.p12"),
      "ssl.keystore.password": "secret",
      "ssl.truststore.type": "PEM",
      "ssl.truststore.location": path("kafka.pem"),
      "initial.broker.registration.timeout.ms": JVM_START_MS,
      "default.replication.factor": 3,
      "offsets.topic.num.partitions": 3,
      "group.initial.rebalance.delay.ms": 0,
    });
    await sandbox.run(["kafka-storage", "format", "-t", "MkU3OEVBNTcwNTJENDM2Qg", "-c", file]);
    return sandbox.start([...JAVA, "kafka.Kafka", file], { program: "java" });
  };
  return Promise.all(listeners.map(start));
}

async function startConnect(listeners, address) {
  // The file connectors need a class that Kafka 4.4 has moved.
  const shim = await exec(join(ROOT, "scripts/java-classes"), [
    join(ROOT, "tests/harness/clients/java/AppInfoParser.java"),
  ]);
  const java = JAVA.with(-1, `${JAVA.at(-1)}:${shim.stdout.trim()}`);
  const withPrefix = (prefix) => Object.entries(CLIENT).map(([key, value]) => [prefix + key, value]);
  const topics = ["config", "offset", "status"].map((kind) => [`${kind}.storage.topic`, `connect-${kind}`]);
  const file = writeProperties("connect.properties", {
    "bootstrap.servers": listeners.join(","),
    "group.id": "connect",
    listeners: `http://${address}`,
    "offset.storage.partitions": 1,
    "status.storage.partitions": 1,
    "plugin.discovery": "service_load",
    "key.converter": "org.apache.kafka.connect.storage.StringConverter",
    "value.converter": "org.apache.kafka.connect.storage.StringConverter",
    ...Object.fromEntries([...topics, ...["", "consumer."].flatMap(withPrefix)]),
  });
  sandbox.start([...java, "org.apache.kafka.connect.cli.ConnectDistributed", file], { program: "java" });
}

async function startClusters() {
  const [connect, ...addresses] = await Promise.all(Array.from({ length: 7 }, reserveAddress));
  const listeners = addresses.slice(0, 3);
  const [brokers] = await Promise.all([startKafka(listeners, addresses.slice(3)), sandbox.cluster("logbus", 1)]);
  const client = writeProperties("client.properties", CLIENT);
  const options = `--command-config ${client} --connect-url http://${connect} --max-lag-time 30s`;
  await sandbox.run(`profiles create kafka -b ${listeners} ${options}`);
  // Kafka is still starting, which must not keep the daemon from starting.
  daemon = await sandbox.admin(["-C", "kafka", "-C", "logbus", "--probe"]);
  await until("Kafka is up", () => run("topics create orders -p 3").then(() => true), JVM_START_MS);
  await startConnect(listeners, connect);
  return brokers;
}

async function causeIncident(brokers) {
  await run("produce orders", "first\n");
  const consumer = sandbox.start("consume orders -g billing --from-beginning -X session.timeout.ms=1800000 -C kafka");
  await until("the group has committed", async () =>
    /logbus_group_lag_records\{[^}]*billing[^}]*\} 0/.test(await metrics()),
  );
  consumer.kill("SIGSTOP");
  await run("produce orders", "an order\n".repeat(5_000));
  const config = { "connector.class": "FileStreamSink", topics: "orders", file: path("missing/orders.txt") };
  sandbox.write("archive.json", JSON.stringify({ name: "archive", config }));
  await until("Connect is up", () => run(`connect create -f ${path("archive.json")}`).then(() => true), JVM_START_MS);
  await until("the task has failed", async () => (await metrics()).includes("NoSuchFileException"));
  await brokers[2].stop();
}

// Chromium starts after this, so that it does not compete with the starting JVMs.
setUp(async (shared) => {
  sandbox = shared;
  await causeIncident(await startClusters());
  for (const state of [/Broker 3 is fenced/i, /cluster="kafka",group="billing",[^}]*stalled/])
    await until(`/metrics has ${state}`, async () => state.test(await metrics()));
});

test("a killed broker, a stalled group and a failed connector show up in the words of health", async () => {
  await open(page, `${daemon.url}/#/c/kafka`);
  for (const problem of [/Broker 3 is fenced/, /Group billing is stalled/, /connector archive failed/]) {
    await page.locator(".verdict").getByText(problem).waitFor({ state: "attached" });
  }
  const { data: checks } = JSON.parse(await run("health -o json").catch((failed) => failed.out));
  for (const name of ["fenced brokers", "failed connectors"]) {
    const { detail, level } = checks.find((check) => check.check === name);
    assert.match(level, /warn|fail/, name);
    await page.locator(".checks").getByText(detail).waitFor();
    await until(`/metrics has "${detail}"`, async () => (await metrics()).includes(detail));
  }
  assert.match(await metrics(), /logbus_cluster_up\{cluster="logbus"\} 1/);
  assert.match(await metrics(), /logbus_probe_end_to_end_latency_seconds_count\{cluster="kafka"/);
});

test("every view works on Apache Kafka during the incident", async () => {
  // The cluster has no authorizer.
  expectFailedRequests(/\/acls$/);
  const views = {
    "/topics": "connect-config",
    "/topics/orders": "Under-replicated",
    "/topics/orders/records": "an order",
    "/topics/orders/configs": "retention.ms",
    "/groups/billing": "orders-2",
    "/brokers": "Not following",
    "/brokers/1": "Online",
    "/brokers/1/configs": "advertised.listeners",
    "/partitions": "orders-0",
    "/reassignments": "No reassignment is in progress",
    "/transactions": /No open transactions|Not known/,
    "/connectors/archive": "NoSuchFileException",
    "/security/acls": "ACLs are not enforced",
    "/security/users": "No SCRAM users",
    "/security/quotas": "No quotas",
    "/events": "Broker 3 is fenced",
  };
  for (const [view, text] of Object.entries(views)) {
    await open(page, `${daemon.url}/#/c/kafka${view}`);
    await page.locator(".view").getByText(text).first().waitFor();
    assert.deepEqual(await layoutProblems(page), [], view);
  }
});
