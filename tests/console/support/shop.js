// The clusters of an imaginary shop: topics with traffic, consumers, connectors, ACLs and quotas.

import { createRequire } from "node:module";
import { join } from "node:path";
import { startConnect } from "./connect.js";
import { ROOT } from "./processes.js";

const { Kafka, logLevel, Partitioners } = createRequire(join(ROOT, ".cache/clients/"))("kafkajs");

const AUTHORIZER = [
  "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
  "super.users=User:ANONYMOUS",
];
/** By default, the controller elects preferred leaders every five minutes, which can leave a test nothing to elect. */
const RARE_ELECTIONS = "leader.imbalance.check.interval.seconds=86400";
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

/** Produces to a topic at a rate that rises and falls. */
function produce(sandbox, profile, topic, share) {
  const [partitions, rate, record] = TOPICS[topic];
  const subject = profile === "production" && `${topic}-value` in SCHEMAS ? ` --subject ${topic}-value` : "";
  const producer = sandbox.start(`produce ${topic} -C ${profile} -k \t -H source=web-shop${subject}`);
  let [sent, due] = [0, 0];
  const timer = setInterval(() => {
    const seconds = Date.now() / 1000;
    due += (share * rate * (1 + 0.3 * Math.sin(seconds / 70 + partitions) + 0.15 * Math.sin(seconds / 17))) / 2;
    let lines = "";
    for (; sent < due; sent++) lines += `${record(sent)[0]}\t${JSON.stringify(record(sent)[1])}\n`;
    producer.stdin.write(lines);
  }, 500);
  sandbox.defer(() => clearInterval(timer));
}

/** Opens a transaction that stays open. */
async function openTransaction(sandbox, brokers) {
  const options = {
    transactionalId: "refund-writer-1",
    transactionTimeout: 900_000,
    createPartitioner: Partitioners.DefaultPartitioner,
  };
  const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).producer(options);
  await producer.connect();
  sandbox.defer(() => producer.disconnect());
  await (await producer.transaction()).send({ topic: "orders.dead-letter", messages: [{ value: "refund" }] });
}

/** Starts the clusters `production` and `staging`. `share` scales the traffic. */
export async function startShop(sandbox, share = 1) {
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
      overrides: [...AUTHORIZER, RARE_ELECTIONS],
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
  for (const [topic, [, rate]] of Object.entries(TOPICS)) if (rate) produce(sandbox, "production", topic, share);
  produce(sandbox, "staging", "orders", share / 10);
  const consumers = Object.fromEntries(
    Object.entries(GROUPS).map(([group, topic]) => {
      const args = `consume ${topic} -g ${group} --from-beginning -X auto.commit.interval.ms=1000 -X session.timeout.ms=1800000 -C production`;
      return [group, sandbox.start(args)];
    }),
  );
  return {
    nodes,
    connect,
    run,
    openTransaction: () =>
      openTransaction(
        sandbox,
        nodes.map((node) => node.kafka),
      ),
    /** Freezes a consumer, which stays in its group but commits no more. */
    stall: (group) => consumers[group].kill("SIGSTOP"),
    failTask: (name) => connect.connectors.get(name).tasks.fill("FAILED", -1),
    killBroker: (id) => sandbox.run(`cluster kill -d production ${id}`),
  };
}
