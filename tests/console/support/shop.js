// The clusters of an imaginary shop: topics with records, consumers, connectors, ACLs and quotas.

import { createRequire } from "node:module";
import { join } from "node:path";
import { startConnect } from "./connect.js";
import { AUTHORIZER, ROOT, until, WAIT_MS, withTimeout } from "./processes.js";

const { Kafka, logLevel, Partitioners } = createRequire(join(ROOT, ".cache/clients/"))("kafkajs");

export const HOSTILE = `<img src=x onerror=alert(1)>"'&/../?#%`;
const pick = (list, n) => list[n % list.length];

/** The partitions of each topic, its records per second, and its nth record as a key and a value. */
const TOPICS = {
  orders: [
    6,
    90,
    (n) => [
      `order-${48_210 + n}`,
      {
        id: 48_210 + n,
        customer: `c-${1_000 + ((n * 37) % 900)}`,
        status: pick(["placed", "paid", "shipped"], n),
        total: ((n * 733) % 20_000) / 100,
        currency: "EUR",
        items: [{ sku: `sku-${(n * 13) % 400}`, quantity: 1 + (n % 3) }],
      },
    ],
  ],
  payments: [
    3,
    35,
    (n) => [
      `payment-${n}`,
      { order: 48_210 + n, method: pick(["card", "invoice", "wallet"], n), approved: n % 17 > 0 },
    ],
  ],
  clicks: [
    12,
    320,
    (n) => [
      n % 6 ? `visitor-${(n * 7) % 997}` : "crawler",
      { page: pick(["/", "/search", "/cart", "/product"], n), ms: 20 + ((n * 31) % 400) },
    ],
  ],
  inventory: [3, 8, (n) => [`sku-${n % 400}`, { in_stock: (n * 11) % 90 }]],
  "orders.dead-letter": [1, 0],
};
const avro = (name, fields) => ({
  type: "record",
  name,
  fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
});
const ORDER = avro("shop.Order", {
  id: "long",
  customer: "string",
  status: { type: "enum", name: "Status", symbols: ["placed", "paid", "shipped"] },
  total: "double",
  items: { type: "array", items: avro("Item", { sku: "string", quantity: "int" }) },
});
const CURRENCY = { name: "currency", type: "string", default: "EUR" };
/** The versions of each subject. */
const SCHEMAS = {
  "orders-value": [ORDER, { ...ORDER, fields: ORDER.fields.toSpliced(4, 0, CURRENCY) }].map((schema) =>
    JSON.stringify(schema),
  ),
  "payments-value": ['syntax = "proto3"; message Payment { int64 order = 1; string method = 2; bool approved = 3; }'],
};
const GROUPS = { billing: "orders", fulfilment: "orders", "fraud-detection": "payments", "click-analytics": "clicks" };

function producerArgs(profile, topic) {
  const subject = profile === "production" && `${topic}-value` in SCHEMAS ? ` --subject ${topic}-value` : "";
  return `produce ${topic} -C ${profile} -k \t -H source=web-shop${subject}`;
}

/** Returns the producer's input for the records from `start` up to `end`. */
function lines(topic, start, end) {
  const records = Array.from({ length: end - start }, (_, n) => TOPICS[topic][2](start + n));
  return records.map(([key, value]) => `${key}\t${JSON.stringify(value)}\n`).join("");
}

/** Produces to a topic at a rate that rises and falls. */
function produce(sandbox, profile, topic, share) {
  const [partitions, rate] = TOPICS[topic];
  const producer = sandbox.start(producerArgs(profile, topic));
  let [sent, due] = [0, 0];
  const timer = setInterval(() => {
    const seconds = Date.now() / 1000;
    due += (share * rate * (1 + 0.3 * Math.sin(seconds / 70 + partitions) + 0.15 * Math.sin(seconds / 17))) / 2;
    producer.stdin.write(lines(topic, sent, Math.ceil(due)));
    sent = Math.ceil(due);
  }, 500);
  sandbox.defer(() => clearInterval(timer));
}

/** Starts a consumer that commits every second, and that stays in its group if it is frozen. */
export function consume(sandbox, profile, topic, group) {
  const config = "-X auto.commit.interval.ms=1000 -X session.timeout.ms=1800000";
  return sandbox.start(`consume ${topic} -g ${group} --from-beginning ${config} -C ${profile}`);
}

/** Waits until the daemon has seen a group commit repeatedly. Without that, it needs three minutes to detect a stall. */
export function waitForCommits(daemon, cluster, id) {
  const seen = new Set();
  return until(`the daemon has seen ${id} commit`, async () => {
    const { offsets } = await (await fetch(`${daemon.url}/api/clusters/${cluster}/group?id=${id}`)).json();
    const sum = offsets.reduce((total, { committed }) => total + committed, 0);
    return sum > 0 && seen.add(sum).size >= 4;
  });
}

/** Adds a record and groups with markup in their text, and a group with a long name. */
async function addHostileNames(sandbox) {
  await sandbox.run("topics create hostile -p 1 -C production");
  await sandbox.run(
    ["produce", "hostile", "--key", "=1+1", "-H", `<b>=${HOSTILE}`, "-C", "production"],
    `${JSON.stringify({ [HOSTILE]: HOSTILE }).replace("{", '{"big":12345678901234567890,')}\n`,
  );
  const options = "--topic hostile --to-latest --execute -C production".split(" ");
  for (const group of [HOSTILE, "g".repeat(240)])
    await sandbox.run(["groups", "reset-offsets", group, "--create", ...options]);
}

/** Opens a transaction that stays open. */
async function openTransaction(sandbox, brokers) {
  const options = {
    transactionalId: "refund-writer-1",
    transactionTimeout: 900_000,
    createPartitioner: Partitioners.DefaultPartitioner,
  };
  // KafkaJS allows a connection only one second by default.
  const timeouts = { connectionTimeout: WAIT_MS, requestTimeout: WAIT_MS };
  const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING, ...timeouts }).producer(options);
  await producer.connect();
  sandbox.defer(() => producer.disconnect());
  await (await producer.transaction()).send({ topic: "orders.dead-letter", messages: [{ value: "refund" }] });
}

/** Starts the clusters `production` and `staging`. Their topics are empty until `fill` or `startTraffic` is called. */
export async function startShop(sandbox, { failover = false } = {}) {
  const connect = await startConnect(sandbox, {
    "orders-to-warehouse": {
      type: "sink",
      tasks: 2,
      config: {
        "connector.class": "example.JdbcSinkConnector",
        topics: "orders",
        "connection.url": "jdbc:postgresql://warehouse.example/shop",
        "connection.password": "not-for-display",
      },
    },
    "inventory-changes": {
      type: "source",
      tasks: 1,
      config: { "connector.class": "example.PostgresSourceConnector", topic: "inventory" },
    },
  });
  const [nodes] = await Promise.all([
    sandbox.cluster("production", 3, {
      failover,
      overrides: AUTHORIZER,
      profile: ["--connect-url", connect.url, "--mask", "method"],
    }),
    sandbox.cluster("staging", 1),
  ]);
  const run = (line, input) => sandbox.run(`${line} -C production`, input);
  for (const [topic, [partitions]] of Object.entries(TOPICS))
    await run(`topics create ${topic} -p ${partitions} --replication-factor 3`);
  for (const [subject, versions] of Object.entries(SCHEMAS))
    for (const schema of versions) await run(`schemas register ${subject} -f -`, schema);
  await sandbox.run("topics create orders -p 2 -C staging");
  await Promise.all([
    run("acls add --topic orders --allow User:shop --producer"),
    run("acls add --topic payments --deny User:analytics --operation read"),
    run("acls add --group billing --allow User:billing --operation read"),
    run("users set-scram billing", "secret"),
    run("quotas set --user analytics consumer_byte_rate=20000000"),
  ]);
  const busyTopics = Object.keys(TOPICS).filter((topic) => TOPICS[topic][1] > 0);
  const consumers = {};
  const brokers = nodes.map((node) => node.kafka);
  return {
    nodes,
    connectUrl: connect.url,
    run,
    addHostileNames: () => addHostileNames(sandbox),
    /** Writes a fixed set of records, which every group has read. */
    async fill() {
      await Promise.all(busyTopics.map((topic) => sandbox.run(producerArgs("production", topic), lines(topic, 0, 60))));
      // Later batches give each partition records with different timestamps.
      for (const start of [60, 120])
        await sandbox.run(producerArgs("production", "clicks"), lines("clicks", start, start + 60));
      for (const [group, topic] of Object.entries(GROUPS))
        await run(`groups reset-offsets ${group} --topic ${topic} --to-latest --create --execute`);
    },
    /** Gives a group a member. */
    async joinGroup(group) {
      consume(sandbox, "production", GROUPS[group], group);
      await until(`${group} is stable`, async () => /Stable/.test(await run(`groups describe ${group}`)));
    },
    /** Starts the producers and the consumers. `share` scales the traffic. */
    startTraffic(share = 1) {
      for (const topic of busyTopics) produce(sandbox, "production", topic, share);
      produce(sandbox, "staging", "orders", share / 10);
      for (const [group, topic] of Object.entries(GROUPS))
        consumers[group] = consume(sandbox, "production", topic, group);
    },
    openTransaction: () => withTimeout("a transaction is open", openTransaction(sandbox, brokers)),
    /** Freezes a consumer, which stays in its group but commits no more. */
    stall: (group) => consumers[group].kill("SIGSTOP"),
    failTask: (name) => connect.connectors.get(name).tasks.fill("FAILED", -1),
    killBroker: (id) => sandbox.run(`cluster kill -d production ${id}`),
  };
}
