//! `kafka-verifiable-producer.sh` (`org.apache.kafka.tools.VerifiableProducer`).

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use serde_json::Value;

use crate::perf::producer::Throttle;
use crate::verifiable::{Object, event, load_command_config, parse};
use crate::waiting::{NotReady, wait_for_topic};
use logbus_cli_common::interrupt::Interrupt;
use logbus_client::{ClientError, Cluster, Delivery, Producer, ProducerConfig, ProducerRecord};
use logbus_kafka_common::cluster::{Failure, block_on, resolved};
use logbus_kafka_common::grammar::argparse::{Argument, Group, Namespace, Parser, Type};
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_common::java::{double, millis};
use logbus_kafka_common::report;
use logbus_model::{ErrorCode, TimestampMs};
use logbus_ops::OpsError;

/// The options of the tool.
pub const PARSER: Parser = Parser {
    prog: "verifiable-producer",
    description: "This tool produces increasing integers to the specified topic and prints JSON metadata to stdout on each \"send\" request, making externally visible which messages have been acked and which have not.",
    arguments: ARGUMENTS,
    group: Group::Titled("Connection Group", "Group of arguments for connection to brokers"),
    before: &[],
    after: &[],
};

const ARGUMENTS: &[Argument] = &[
    Argument::HELP,
    Argument::one(&["--topic"], Type::String, "TOPIC", "Produce messages to this topic.").required(),
    Argument::one(
        &["--max-messages"],
        Type::Integer,
        "MAX-MESSAGES",
        "Produce this many messages. If -1, produce messages until the process is killed externally.",
    )
    .or("-1"),
    Argument::one(
        &["--throughput"],
        Type::Integer,
        "THROUGHPUT",
        "If set >= 0, throttle maximum message throughput to *approximately* THROUGHPUT messages/sec.",
    )
    .or("-1"),
    Argument::one(
        &["--acks"],
        Type::Integer,
        "ACKS",
        "Acks required on each produced message. See Kafka docs on acks for details.",
    )
    .or("-1")
    .among(&["0", "1", "-1"]),
    Argument::one(
        &["--producer.config"],
        Type::String,
        "CONFIG-FILE",
        "(DEPRECATED) Producer config properties file. This option will be removed in a future version. Use --command-config instead.",
    ),
    Argument::one(
        &["--message-create-time"],
        Type::Long,
        "CREATE-TIME",
        "Send messages with creation time starting at the arguments value, in milliseconds since epoch",
    )
    .or("-1"),
    Argument::one(
        &["--value-prefix"],
        Type::Integer,
        "VALUE-PREFIX",
        "If specified, each produced value will have this prefix with a dot separator",
    ),
    Argument::one(
        &["--repeating-keys"],
        Type::Integer,
        "REPEATING-KEYS",
        "If specified, each produced record will have a key starting at 0 increment by 1 up to the number specified (exclusive), then the key is set to 0 again",
    ),
    Argument::one(
        &["--command-config"],
        Type::String,
        "CONFIG-FILE",
        "Config properties file (config options shared with command line parameters will be overridden).",
    ),
    Argument::one(
        &["--bootstrap-server"],
        Type::String,
        "HOST1:PORT1[,HOST2:PORT2[...]]",
        "REQUIRED: The server(s) to connect to. Comma-separated list of Kafka brokers in the form HOST1:PORT1,HOST2:PORT2,...",
    )
    .exclusive(),
];

/// Runs the tool.
pub fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let options = parse(&PARSER, args, streams)?;
    let mut properties = load_command_config(&PARSER, &options, "--producer.config", streams)?;
    for (key, value) in [
        ("bootstrap.servers", options.value("--bootstrap-server").unwrap_or_default()),
        ("acks", options.value("--acks").unwrap_or("-1")),
        ("retries", "0"),
    ] {
        // The config file takes precedence over the command line.
        if properties.get(key).is_none() {
            properties.set(key, value);
        }
    }
    let construct = |_| Stop::uncaught("org.apache.kafka.common.KafkaException", "Failed to construct kafka producer");
    let invalid = |error: ClientError| Stop::uncaught("org.apache.kafka.common.config.ConfigException", error);
    let config = ProducerConfig {
        report_deliveries: true,
        goes_on: true,
        // Send one batch at a time, so that each offset can be matched to its record.
        max_in_flight: 1,
        ..ProducerConfig::from_properties(&properties).map_err(invalid)?
    };
    let mut client = resolved(None, &properties).map_err(construct)?.patient();
    let max_block = properties.millis("max.block.ms").map_err(invalid)?.unwrap_or(Duration::from_secs(60));
    client.api_timeout = max_block;
    let cluster = Cluster::new(client);
    block_on(async { Run::new(Plan::read(&options), max_block, Producer::new(cluster, config)).run(streams).await })
}

/// The parsed command line.
#[derive(Debug)]
struct Plan {
    topic: String,
    records: i64,
    throughput: i32,
    value_prefix: Option<i32>,
    repeating_keys: Option<i32>,
    create_time: Option<i64>,
}

impl Plan {
    fn read(options: &Namespace) -> Plan {
        let records: i64 = options.number("--max-messages").unwrap_or(-1);
        Plan {
            topic: options.value("--topic").unwrap_or_default().to_owned(),
            records: if records < 0 { i64::MAX } else { records },
            throughput: options.number("--throughput").unwrap_or(-1),
            value_prefix: options.number("--value-prefix"),
            repeating_keys: options.number("--repeating-keys"),
            create_time: options.number("--message-create-time").filter(|&time| time != -1),
        }
    }

    fn value(&self, n: i64) -> String {
        match self.value_prefix {
            Some(prefix) => format!("{prefix}.{n}"),
            None => n.to_string(),
        }
    }

    /// Returns the key of record `n`. Keys wrap around at `--repeating-keys`, or never if it is not positive.
    fn key(&self, n: i64) -> Option<String> {
        let every = i64::from(self.repeating_keys?);
        Some(if every > 0 { n % every } else { n }.to_string())
    }
}

/// A record in flight.
struct InFlightRecord {
    key: Option<String>,
    value: String,
}

struct Run {
    plan: Plan,
    /// `max.block.ms`.
    max_block: Duration,
    producer: Producer,
    /// In-flight records by partition, in send order, which is also the order of the responses.
    in_flight: HashMap<i32, VecDeque<InFlightRecord>>,
    sent: i64,
    acked: i64,
    start: i64,
}

impl Run {
    fn new(plan: Plan, max_block: Duration, producer: Producer) -> Run {
        Run { plan, max_block, producer, in_flight: HashMap::new(), sent: 0, acked: 0, start: millis() }
    }

    async fn run(mut self, streams: &mut Streams<'_>) -> Result<(), Stop> {
        let interrupt = Interrupt::listen()?;
        event(streams.out, "startup_complete", Object::default())?;
        self.send_all(&interrupt, streams).await?;
        while self.producer.drain().await.unwrap_or(false) {
            self.report_deliveries(streams)?;
        }
        self.report_deliveries(streams)?;
        event(streams.out, "shutdown_complete", Object::default())?;
        // Count at least 1 ms to avoid dividing by zero. The Java tool is never that fast.
        let seconds = (millis() - self.start).max(1) as f64 / 1000.0;
        let rate = serde_json::from_str(&double(self.acked as f64 / seconds)).unwrap_or(Value::Null);
        let data = Object::default()
            .with("sent", self.sent)
            .with("acked", self.acked)
            .with("target_throughput", self.plan.throughput)
            .with("avg_throughput", rate);
        event(streams.out, "tool_data", data)?;

        match interrupt.signal() {
            Some(signal) => Err(Stop::Exit(signal.exit_code())),
            None if self.acked < self.sent => Err(Stop::Exit(1)),
            None => Ok(()),
        }
    }

    /// Sends all records, or those before a signal.
    async fn send_all(&mut self, interrupt: &Interrupt, streams: &mut Streams<'_>) -> Result<(), Stop> {
        let topic = self.plan.topic.clone();
        let mut throttle = Throttle::new(self.plan.throughput.into());
        let mut create_time = self.plan.create_time;
        for n in 0..self.plan.records {
            let at = millis();
            let key = self.plan.key(n);
            let value = self.plan.value(n);
            let record = ProducerRecord {
                topic: &topic,
                key: key.as_deref().map(str::as_bytes),
                value: Some(value.as_bytes()),
                timestamp: Some(TimestampMs(create_time.unwrap_or(at))),
                ..ProducerRecord::default()
            };
            // Like Kafka's tool, add the time since the start after each record.
            create_time = create_time.map(|time| time + (millis() - self.start));
            // The metadata lookup can be slow and is safe to cancel. Sending a record is not safe to cancel.
            let ready = tokio::select! {
                biased;
                _ = interrupt.wait() => break,
                ready = wait_for_topic(&mut self.producer, &topic, self.max_block) => ready,
            };
            self.sent += 1;
            let queued = match ready {
                Ok(()) => self.producer.send(&record).await.map_err(|error| self.send_failure(&error)),
                Err(NotReady::Failed(error)) => Err(self.send_failure(&error)),
                Err(NotReady::TimedOut(failure)) => Err(failure),
            };
            match queued {
                Ok(partition) => self.in_flight.entry(partition).or_default().push_back(InFlightRecord { key, value }),
                Err(failure) => self.report_send_error(&InFlightRecord { key, value }, failure, streams)?,
            }
            self.report_deliveries(streams)?;
            if let Some(pause) = throttle.pause(n, at) {
                tokio::select! {
                    waited = self.wait(pause, streams) => waited?,
                    _ = interrupt.wait() => break,
                }
            }
        }
        Ok(())
    }

    /// Waits for `pause`, and reports the responses that arrive in the meantime.
    async fn wait(&mut self, pause: Duration, streams: &mut Streams<'_>) -> Result<(), Stop> {
        let mut over = std::pin::pin!(tokio::time::sleep(pause));
        loop {
            tokio::select! {
                () = &mut over => return Ok(()),
                driven = self.producer.drive() => {
                    // Failures are reported with the deliveries. Back off to avoid a busy loop.
                    if driven.is_err() {
                        tokio::time::sleep(Duration::from_millis(10)).await;
                    }
                }
            }
            self.report_deliveries(streams)?;
        }
    }

    /// Reports the deliveries since the last call.
    fn report_deliveries(&mut self, streams: &mut Streams<'_>) -> Result<(), Stop> {
        for Delivery { topic, partition, count, result } in self.producer.take_deliveries() {
            let count = usize::try_from(count).unwrap_or(0);
            let queue = self.in_flight.entry(partition).or_default();
            let done: Vec<InFlightRecord> = queue.drain(..queue.len().min(count)).collect();
            for (n, sent) in (0..).zip(done) {
                match &result {
                    Ok(first) => {
                        self.acked += 1;
                        report::count_success();
                        // With acks=0, the offsets are unknown.
                        let offset = if *first < 0 { -1 } else { first + n };
                        let data = Object::default()
                            .with("key", sent.key)
                            .with("value", sent.value)
                            .with("offset", offset)
                            .with("topic", topic.as_str())
                            .with("partition", partition);
                        event(streams.out, "producer_send_success", data)?;
                    }
                    Err(error) => self.report_send_error(&sent, self.send_failure(error), streams)?,
                }
            }
        }
        Ok(())
    }

    fn send_failure(&self, error: &ClientError) -> Failure {
        match error.code() {
            // The Java client retries for `max.block.ms` and then fails with this message.
            Some(ErrorCode::UnknownTopicOrPartition) => Failure::new(
                "org.apache.kafka.common.errors.TimeoutException",
                format!("Topic {} not present in metadata after {} ms.", self.plan.topic, self.max_block.as_millis()),
            ),
            _ => Failure::from_ops_error(&OpsError::Client(error.clone()), "produce"),
        }
    }

    fn report_send_error(
        &self,
        sent: &InFlightRecord,
        failure: Failure,
        streams: &mut Streams<'_>,
    ) -> Result<(), Stop> {
        let data = Object::default()
            .with("topic", self.plan.topic.as_str())
            .with("key", sent.key.clone())
            .with("value", sent.value.as_str())
            .with("exception", format!("class {}", failure.exception))
            .with("message", failure.message);
        Ok(event(streams.out, "producer_send_error", data)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(line: &str) -> Plan {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        Plan::read(&PARSER.parse(&words).unwrap())
    }

    #[test]
    fn values_are_numbers_and_keys_repeat() {
        let plain = plan("--topic t --bootstrap-server b:1");
        assert_eq!((plain.value(7).as_str(), plain.key(7), plain.records), ("7", None, i64::MAX));
        let own = plan("--topic t --bootstrap-server b:1 --value-prefix 3 --repeating-keys 2 --max-messages 5");
        assert_eq!((own.value(7).as_str(), own.records), ("3.7", 5));
        let keys: Vec<String> = (0..5).filter_map(|n| own.key(n)).collect();
        assert_eq!(keys, ["0", "1", "0", "1", "0"]);
    }

    #[test]
    fn validates_acks_and_requires_bootstrap_server() {
        let refused = |line: &str| {
            let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            match PARSER.parse(&words) {
                Err(logbus_kafka_common::grammar::argparse::ParseError::Error(text, _)) => text,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(
            refused("--topic t --bootstrap-server b:1 --acks 5"),
            "argument --acks: invalid choice: '5' (choose from {0,1,-1})"
        );
        assert_eq!(refused("--topic t"), "one of the arguments --bootstrap-server is required");
    }
}
