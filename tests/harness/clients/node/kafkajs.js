const { Kafka, logLevel } = require("kafkajs");
const { readFileSync } = require("node:fs");
const s = JSON.parse(process.argv[2]);
const config = { clientId: "kafkajs", brokers: [s.Bootstrap], logLevel: logLevel.ERROR, retry: { retries: 3 } };
if (s.Ca) {
  config.ssl = { ca: [readFileSync(s.Ca)] };
  if (s.Cert) Object.assign(config.ssl, { cert: readFileSync(s.Cert), key: readFileSync(s.Key) });
}
if (s.Mechanism === "OAUTHBEARER") {
  config.sasl = { mechanism: "oauthbearer", oauthBearerProvider: async () => ({ value: s.Token }) };
} else if (s.Mechanism) {
  config.sasl = { mechanism: s.Mechanism.toLowerCase(), username: s.User, password: s.Password };
}
(async () => {
  const kafka = new Kafka(config);
  const producer = kafka.producer({ idempotent: true });
  await producer.connect();
  for (let i = 0; i < 100; i++) await producer.send({ topic: s.Topic, acks: -1, messages: [{ value: String(i) }] });
  await producer.disconnect();
  const consumer = kafka.consumer({ groupId: `${s.Topic}-readers` });
  await consumer.connect();
  await consumer.subscribe({ topic: s.Topic, fromBeginning: true });
  let next = 0;
  await new Promise((done, fail) => {
    consumer.on(consumer.events.CRASH, (e) => fail(e.payload.error));
    consumer.run({
      eachMessage: async ({ message }) => {
        if (message.value.toString() !== String(next)) fail(new Error(`${message.value} came for ${next}`));
        if (++next === 100) done();
      },
    });
  });
  await consumer.disconnect();
  console.log("read what was written");
  process.exit(0);
})().catch((e) => { console.error(String(e)); process.exit(1); });
