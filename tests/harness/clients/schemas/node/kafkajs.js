// Writes or reads flights with kafkajs and its registry client. clients.py describes the arguments.
const { readFileSync } = require("node:fs");
const { SchemaRegistry } = require("@kafkajs/confluent-schema-registry");
const { Kafka, logLevel } = require("kafkajs");

const [bootstrap, host, topic, format, action, argument] = process.argv.slice(2);
const kafka = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING });
const registry = new SchemaRegistry({ host });
const ORIGINS = ["EWR", "JFK", "LGA"];

const renamed = (object, pattern, replacement) =>
  Object.fromEntries(Object.entries(object).map(([name, value]) => [name.replace(pattern, replacement), value]));

// avsc has timestamps as numbers. protobufjs has enums as numbers, and field names in camel case.
const { type, toNative, fromNative } = {
  avsc: {
    type: "AVRO",
    toNative: (flight) => ({ ...flight, time_hour: Date.parse(flight.time_hour) }),
    fromNative: (flight) => ({ ...flight, time_hour: new Date(flight.time_hour) }),
  },
  proto: {
    type: "PROTOBUF",
    toNative: (flight) => ({
      ...renamed(flight, /_(.)/g, (_, letter) => letter.toUpperCase()),
      route: { ...flight.route, origin: ORIGINS.indexOf(flight.route.origin) },
    }),
    fromNative: (message) => {
      const flight = message.$type.toObject(message, { defaults: true, enums: String, longs: Number });
      return renamed(flight, /[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
    },
  },
  json: { type: "JSON", toNative: (flight) => flight, fromNative: (flight) => flight },
}[format];

async function write(directory) {
  const register = (subject, file, references) =>
    registry.register({ type, schema: readFileSync(`${directory}/${file}.${format}`, "utf8"), references }, { subject });
  await register(`${topic}-route`, "route");
  const route = { name: type === "AVRO" ? "flights.Route" : `route.${format}`, subject: `${topic}-route`, version: 1 };
  const { id } = await register(`${topic}-value`, type === "PROTOBUF" ? "flight-kafkajs" : "flight", [route]);
  const producer = kafka.producer();
  await producer.connect();
  const lines = readFileSync(0, "utf8").trim().split("\n");
  while (lines.length > 0) {
    const values = await Promise.all(lines.splice(0, 500).map((line) => registry.encode(id, toNative(JSON.parse(line)))));
    await producer.send({ topic, messages: values.map((value) => ({ value })) });
  }
  await producer.disconnect();
}

async function read(count) {
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic, fromBeginning: true });
  let left = count;
  await new Promise((done, fail) => {
    const eachMessage = async ({ message }) => {
      await registry.decode(message.value).then((flight) => console.log(JSON.stringify(fromNative(flight))), fail);
      if (--left === 0) done();
    };
    consumer.run({ eachMessage }).catch(fail);
  });
  await consumer.disconnect();
}

(action === "write" ? write(argument) : read(Number(argument))).catch((error) => {
  console.error(error);
  process.exit(1);
});
