//! `kafka-e2e-latency.sh` (`org.apache.kafka.tools.EndToEndLatency`).
//!
//! Unlike Kafka's tool, it does not commit offsets at the end, because its group ID is never used again.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use logbus_client::{
    ClientConfig, ClientError, Cluster, Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord, Properties,
    StartAt, Topics,
};
use logbus_kafka_common::cluster::{Failure, admin_config, block_on, load, resolved};
use logbus_kafka_common::grammar::jopt::{Opt, Options, Type, parse};
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, help_or_version, require};
use logbus_kafka_common::java::fixed;
use logbus_kafka_common::java::random::Random;
use logbus_kafka_common::report;
use logbus_ops::OpsError;
use logbus_ops::topics::{NewTopic, create};
use logbus_wire::batch::Record;

/// Maximum time to wait for a produced record to be consumed.
const POLL_TIMEOUT: Duration = Duration::from_secs(60);

/// The options, in the order of the help table.
pub const OPTIONS: &[Opt] = &[
    Opt::required(
        "bootstrap-server",
        Type::String,
        "bootstrap-server",
        "REQUIRED: HOST:PORT of one or more brokers, separated by commas.",
    ),
    Opt::optional("command-config", Type::String, "config-file", "A properties file for producer and consumer."),
    HELP,
    Opt::optional("num-headers", Type::Integer, "count", "How many headers each record has.").or("0"),
    Opt::required("num-records", Type::Integer, "count", "REQUIRED: How many records to send."),
    Opt::required("producer-acks", Type::String, "producer-acks", "REQUIRED: '1' or 'all'."),
    Opt::optional("record-header-key-size", Type::Integer, "bytes", "Size of each header key in bytes.").or("0"),
    Opt::optional(
        "record-header-size",
        Type::Integer,
        "bytes",
        "Size of each header value in bytes, or -1 for a null value.",
    )
    .or("0"),
    Opt::optional("record-key-size", Type::Integer, "bytes", "Size of the record key in bytes.").or("0"),
    Opt::required("record-size", Type::Integer, "bytes", "REQUIRED: Size of the record value in bytes."),
    Opt::required("topic", Type::String, "topic-name", "REQUIRED: The topic to send to and read from."),
    VERSION,
];

const REQUIRED: [&str; 5] = ["bootstrap-server", "topic", "num-records", "producer-acks", "record-size"];

/// Converts an error that occurs after parsing. Only its message is printed.
fn to_stop(error: impl ToString) -> Stop {
    Stop::Failure(error.to_string())
}

/// Runs the tool.
pub fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let args = to_named_args(args, streams)?;
    let options = parse(OPTIONS, &args).map_err(|error| Stop::Usage(error.to_string()))?;
    let about = "This tool measures end-to-end latency in Kafka by sending messages and timing their reception.";
    help_or_version(&options, args.is_empty(), about, streams)?;
    require(&options, &REQUIRED)?;
    let plan = Plan::from_options(&options)?;
    streams.out.flush()?;
    block_on(plan.run(streams))
}

/// Converts the deprecated positional arguments to named options.
fn to_named_args(args: &[String], streams: &mut Streams<'_>) -> Result<Vec<String>, Stop> {
    let is_named = |arg: &String| arg.strip_prefix("--").is_some_and(|name| REQUIRED.contains(&name));
    if args.is_empty() || args.iter().any(is_named) {
        return Ok(args.to_vec());
    }
    if args.len() != 5 && args.len() != 6 {
        return Err(to_stop(format!(
            "Invalid number of arguments. Expected 5 or 6 positional arguments, but got {}. Usage: bootstrap-server topic num-records producer-acks record-size [optional] command-config",
            args.len()
        )));
    }
    writeln!(
        streams.out,
        "WARNING: Positional argument usage is deprecated and will be removed in Apache Kafka 5.0. Please use named arguments instead: --bootstrap-server, --topic, --num-records, --producer-acks, --record-size, --command-config"
    )?;
    let names = REQUIRED.into_iter().chain(["command-config"]);
    Ok(names.zip(args).flat_map(|(name, value)| [format!("--{name}"), value.clone()]).collect())
}

struct Plan {
    topic: String,
    records: u32,
    client: ClientConfig,
    admin: ClientConfig,
    producer: ProducerConfig,
    consumer: ConsumerConfig,
    value: usize,
    key: usize,
    headers: usize,
    header_key: usize,
    /// Size of a header value, or `None` for null values.
    header_value: Option<usize>,
}

impl Plan {
    fn from_options(options: &Options) -> Result<Plan, Stop> {
        let acks = options.value("producer-acks").map_err(to_stop)?.unwrap_or_default();
        if acks != "1" && acks != "all" {
            let text = "Invalid value for --producer-acks. Latency testing requires synchronous acknowledgement. Please use '1' or 'all'.";
            return Err(Stop::Usage(text.to_owned()));
        }
        let number = |name: &str, min: i32, requirement: &str| -> Result<i32, Stop> {
            let number = options.number(name).map_err(to_stop)?.unwrap_or(0);
            if number < min {
                return Err(Stop::Usage(format!("Value for --{name} must be a {requirement}.")));
            }
            Ok(number)
        };
        let size = |name: &str| number(name, 0, "non-negative integer").map(|n| n.unsigned_abs() as usize);
        let records = number("num-records", 1, "positive integer")?.unsigned_abs();
        let (value, key, header_key) =
            (size("record-size")?, size("record-key-size")?, size("record-header-key-size")?);
        let header_value =
            usize::try_from(number("record-header-size", -1, "non-negative integer or -1 for null header value")?).ok();
        let headers = size("num-headers")?;
        let mut properties = match options.value("command-config").map_err(to_stop)? {
            Some(path) => load(path).map_err(|failure| to_stop(failure.message))?,
            None => Properties::default(),
        };
        for (key, value) in [
            ("acks", acks),
            ("linger.ms", "0"),
            ("fetch.max.wait.ms", "0"),
            ("enable.auto.commit", "false"),
            ("auto.offset.reset", "latest"),
        ] {
            properties.set(key, value);
        }
        let bootstrap = options.value("bootstrap-server").map_err(to_stop)?;
        Ok(Plan {
            topic: options.value("topic").map_err(to_stop)?.unwrap_or_default().to_owned(),
            records,
            client: resolved(bootstrap, &properties)
                .map_err(|_| to_stop("Failed to construct kafka consumer"))?
                .patient(),
            admin: admin_config(bootstrap, &properties).map_err(to_stop)?,
            producer: ProducerConfig::from_properties(&properties).map_err(to_stop)?,
            consumer: ConsumerConfig::from_properties(&properties).map_err(to_stop)?,
            value,
            key,
            headers,
            header_key,
            header_value,
        })
    }

    async fn run(self, streams: &mut Streams<'_>) -> Result<(), Stop> {
        let failed =
            |error: ClientError| to_stop(Failure::from_ops_error(&OpsError::Client(error), "listTopics").message);
        // Use separate connections, so that a fetch response does not queue behind a produce response.
        let reading = Cluster::new(self.client.clone());
        let writing = Cluster::new(self.client.clone());
        let admin = Cluster::new(self.admin.clone());
        let known = admin.metadata(Topics::All).await.map_err(failed)?;
        if !known.topics.contains_key(&self.topic) {
            create_topic(&admin, &self.topic, streams).await?;
        }
        let mut consumer = self.consumer(reading).await.map_err(failed)?;
        let mut producer = Producer::new(writing, self.producer.clone());
        let mut random = Random::new(0);
        let mut times = Latencies::default();
        for n in 0..self.records {
            let sent = SentRecord::random(&self, &mut random);
            let headers: Vec<(&[u8], Option<&[u8]>)> =
                sent.headers.iter().map(|(key, value)| (key.as_slice(), value.as_deref())).collect();
            let record = ProducerRecord {
                topic: &self.topic,
                key: Some(&sent.key),
                value: Some(&sent.value),
                headers: &headers,
                ..ProducerRecord::default()
            };
            let started = Instant::now();
            let produced = match producer.send(&record).await {
                Ok(_) => producer.flush().await,
                Err(error) => Err(error),
            };
            produced.map_err(|error| to_stop(Failure::from_ops_error(&OpsError::Client(error), "produce")))?;
            let fetched = consumer.poll(POLL_TIMEOUT).await.map_err(failed)?;
            let latency = started.elapsed();
            let mut found = Vec::new();
            for part in &fetched {
                part.for_each(|record| {
                    found.push(sent.compare(record));
                    true
                })
                .map_err(failed)?;
            }
            validate_poll(found).map_err(to_stop)?;
            if n % 1000 == 0 {
                writeln!(streams.out, "{n}\t{:?}", latency.as_nanos() as f64 / 1000.0 / 1000.0)?;
                streams.out.flush()?;
            }
            times.add(latency);
        }
        times.sort();
        report::document("e2e-latency", || times.document());
        streams.out.write_all(times.summary().as_bytes())?;
        Ok(())
    }

    /// Creates a consumer for all partitions of the topic, starting at the latest offsets.
    async fn consumer(&self, cluster: Cluster) -> logbus_client::Result<Consumer> {
        // A new topic can take time to appear in this broker's metadata.
        let since = Instant::now();
        let topic = loop {
            match cluster.topic(&self.topic, true).await {
                Err(error) if error.code().is_some() && since.elapsed() < self.client.request_timeout => {
                    tokio::time::sleep(self.client.retry_backoff).await;
                }
                found => break found?,
            }
        };
        let at = topic.partitions.iter().map(|p| ((self.topic.clone(), p.index), StartAt::Latest)).collect();
        Consumer::assign(cluster, self.consumer.clone(), at).await
    }
}

async fn create_topic(cluster: &Cluster, topic: &str, streams: &mut Streams<'_>) -> Result<(), Stop> {
    writeln!(
        streams.out,
        "Topic \"{topic}\" does not exist. Will create topic with 1 partition(s) and replication factor = 1"
    )?;
    streams.out.flush()?;
    let new =
        NewTopic { name: topic.to_owned(), partitions: Some(1), replication_factor: Some(1), ..NewTopic::default() };
    let failure = match create(cluster, &[new], false).await {
        Ok(outcomes) => match outcomes.into_iter().next().map(|outcome| outcome.result) {
            Some(Err(refusal)) => Failure::from(refusal),
            _ => return Ok(()),
        },
        Err(error) => Failure::from_ops_error(&error, "createTopics"),
    };
    writeln!(streams.out, "Creation of topic {topic} failed")?;
    Err(to_stop(format!("java.util.concurrent.ExecutionException: {failure}")))
}

/// A produced record.
#[derive(Debug, Default)]
struct SentRecord {
    key: Vec<u8>,
    value: Vec<u8>,
    headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl SentRecord {
    fn random(plan: &Plan, random: &mut Random) -> SentRecord {
        // Like Kafka's tool, repeat one letter for all bytes.
        let mut bytes = |length: usize| vec![b'A' + random.below(26) as u8; length];
        SentRecord {
            key: bytes(plan.key),
            value: bytes(plan.value),
            headers: (0..plan.headers).map(|_| (bytes(plan.header_key), plan.header_value.map(&mut bytes))).collect(),
        }
    }

    /// Checks that a consumed record equals this one, and describes the difference if it does not.
    fn compare(&self, read: &Record<'_>) -> Result<(), String> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let value = read.value.unwrap_or_default();
        if value != self.value {
            return Err(format!(
                "The message value read [{}] did not match the message value sent [{}]",
                text(value),
                text(&self.value)
            ));
        }
        match read.key {
            None => return Err("Expected message key but received null".to_owned()),
            Some(key) if key != self.key => {
                return Err(format!(
                    "The message key read [{}] did not match the message key sent [{}]",
                    text(key),
                    text(&self.key)
                ));
            }
            Some(_) => {}
        }
        let headers: Vec<(&[u8], Option<&[u8]>)> = read.headers.map(|h| (h.key, h.value)).collect();
        if !self.headers.is_empty() && headers.is_empty() {
            return Err("Expected message headers but received none".to_owned());
        }
        for ((key, value), (read_key, read_value)) in self.headers.iter().zip(&headers) {
            if key != read_key || value.as_deref() != *read_value {
                return Err(format!(
                    "The message header read [{}:{}] did not match the message header sent [{}:{}]",
                    text(read_key),
                    array(*read_value),
                    text(key),
                    array(value.as_deref())
                ));
            }
        }
        if !self.headers.is_empty() && self.headers.len() != headers.len() {
            return Err("Header count mismatch between sent and received messages".to_owned());
        }
        Ok(())
    }
}

/// Formats like `Arrays.toString`, with signed bytes.
fn array(bytes: Option<&[u8]>) -> String {
    match bytes {
        None => "null".to_owned(),
        Some(bytes) => format!("{:?}", bytes.iter().map(|&byte| byte as i8).collect::<Vec<_>>()),
    }
}

/// Checks that the poll returned exactly the record that was produced.
fn validate_poll(found: Vec<Result<(), String>>) -> Result<(), String> {
    let count = found.len();
    match found.into_iter().next() {
        None => Err("poll() timed out before finding a result (timeout:[60000ms])".to_owned()),
        Some(Err(difference)) => Err(difference),
        Some(Ok(())) if count > 1 => Err(format!("Only one result was expected during this test. We found [{count}]")),
        Some(Ok(())) => Ok(()),
    }
}

/// The latency of each record.
#[derive(Debug, Default)]
struct Latencies {
    total: Duration,
    millis: Vec<u128>,
}

impl Latencies {
    fn add(&mut self, latency: Duration) {
        self.total += latency;
        self.millis.push(latency.as_millis());
    }

    fn sort(&mut self) {
        self.millis.sort_unstable();
    }

    /// Returns the latency at a quantile. The latencies must be sorted.
    fn quantile_ms(&self, quantile: f64) -> u128 {
        self.millis.get((self.millis.len() as f64 * quantile) as usize).copied().unwrap_or(0)
    }

    fn average(&self) -> f64 {
        self.total.as_nanos() as f64 / self.millis.len() as f64 / 1000.0 / 1000.0
    }

    fn document(&self) -> Value {
        let at = |share| u64::try_from(self.quantile_ms(share)).unwrap_or(u64::MAX);
        json!({
            "records": self.millis.len(),
            "average_ms": self.average(),
            "p50_ms": at(0.5),
            "p99_ms": at(0.99),
            "p999_ms": at(0.999),
        })
    }

    fn summary(&self) -> String {
        format!(
            "Avg latency: {} ms\nPercentiles: 50th = {}, 99th = {}, 99.9th = {}\n",
            fixed(self.average(), 4),
            self.quantile_ms(0.5),
            self.quantile_ms(0.99),
            self.quantile_ms(0.999)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_errors_match_kafka() {
        let whole = "--bootstrap-server a:1 --topic t --num-records 1 --producer-acks 1 --record-size 1";
        for (line, expected) in [
            ("", "This tool measures end-to-end latency in Kafka by sending messages and timing their reception."),
            (
                "--help",
                "Invalid number of arguments. Expected 5 or 6 positional arguments, but got 1. Usage: bootstrap-server topic num-records producer-acks record-size [optional] command-config",
            ),
            ("--topic t", "Missing required argument \"[bootstrap-server]\""),
            (&format!("{whole} --record-key-size -1"), "Value for --record-key-size must be a non-negative integer."),
            (
                &format!("{whole} --record-header-size -2"),
                "Value for --record-header-size must be a non-negative integer or -1 for null header value.",
            ),
            (
                "--bootstrap-server a:1 --topic t --num-records 1 --producer-acks 0 --record-size 1",
                "Invalid value for --producer-acks. Latency testing requires synchronous acknowledgement. Please use '1' or 'all'.",
            ),
            (
                "--bootstrap-server a:1 --topic t --num-records 0 --producer-acks 1 --record-size 1",
                "Value for --num-records must be a positive integer.",
            ),
            (
                "--bootstrap-server a:1 --topic t --num-records x --producer-acks 1 --record-size 1",
                "Cannot parse argument 'x' of option num-records",
            ),
        ] {
            assert_eq!(
                logbus_kafka_common::captured::run(run, OPTIONS, line),
                (1, String::new(), expected.to_owned()),
                "{line}"
            );
        }
    }

    #[test]
    fn accepts_deprecated_positional_arguments() {
        let (code, out, err) = logbus_kafka_common::captured::run(run, OPTIONS, "a:1 t 1 2 1");
        assert!(out.starts_with("WARNING: Positional argument usage is deprecated"), "{out}");
        assert!(code == 1 && err.starts_with("Invalid value for --producer-acks."), "{err}");
        assert_eq!(logbus_kafka_common::captured::run(run, OPTIONS, "a:1 t 1 1 1 /nowhere").2, "/nowhere");
    }

    #[test]
    fn latency_summary_matches_kafka() {
        let mut times = Latencies::default();
        for millis in [3, 1, 2, 10] {
            times.add(Duration::from_micros(millis * 1_000 + 500));
        }
        times.sort();
        assert_eq!(times.summary(), "Avg latency: 4.5000 ms\nPercentiles: 50th = 3, 99th = 10, 99.9th = 10\n");
    }

    #[test]
    fn poll_must_return_exactly_the_produced_record() {
        assert!(validate_poll(Vec::new()).unwrap_err().starts_with("poll() timed out"));
        assert_eq!(
            validate_poll(vec![Ok(()), Ok(())]).unwrap_err(),
            "Only one result was expected during this test. We found [2]"
        );
        assert_eq!(validate_poll(vec![Ok(())]), Ok(()));
        assert_eq!((array(None), array(Some(b"A\xff"))), ("null".to_owned(), "[65, -1]".to_owned()));
    }
}
