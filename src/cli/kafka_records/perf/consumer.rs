//! `kafka-consumer-perf-test.sh` (`org.apache.kafka.tools.ConsumerPerformance`).

use std::time::Duration;

use crate::console::options as reading;
use crate::perf::consumer_report::{Report, header};
use crate::perf::options as measuring;
use crate::waiting::{CLOSE_TIMEOUT, is_retriable};
use logbus_cli_common::interrupt::Interrupt;
use logbus_client::{
    ClientConfig, ClientError, Cluster, Consumer, ConsumerConfig, PartitionRecords, Properties, Target,
};
use logbus_java_regex::JavaRegex;
use logbus_kafka_common::cluster::{Failure, block_on, load, resolved, subscribed};
use logbus_kafka_common::grammar::jopt::{Opt, OptionError, Options, Type, parse};
use logbus_kafka_common::grammar::options;
use logbus_kafka_common::grammar::usage::{
    HELP, Stop, Streams, VERSION, exactly_one_of, forbid, help_or_version, require,
};
use logbus_kafka_common::java::date_format::DateFormat;
use logbus_kafka_common::java::millis;
use logbus_ops::OpsError;

/// The options, in the order of the help table.
pub const OPTIONS: &[Opt] = &[
    options::BOOTSTRAP_SERVER,
    reading::COMMAND_CONFIG,
    measuring::COMMAND_PROPERTY,
    reading::CONSUMER_CONFIG,
    measuring::DATE_FORMAT,
    Opt::required("fetch-size", Type::Integer, "size", "Maximum number of bytes per partition in a fetch response.")
        .or("1048576"),
    Opt::flag(
        "from-latest",
        "If the group has no committed offset, start at the latest offset instead of the earliest.",
    ),
    Opt::required("group", Type::String, "gid", "The consumer group to join. Defaults to a random name."),
    HELP,
    measuring::HIDE_HEADER,
    reading::INCLUDE,
    measuring::MESSAGES,
    measuring::NUM_RECORDS,
    measuring::PRINT_METRICS,
    measuring::REPORTING_INTERVAL,
    Opt::flag("show-detailed-stats", "Print statistics for each reporting interval instead of a final summary."),
    measuring::SOCKET_BUFFER_SIZE,
    measuring::TIMEOUT,
    reading::TOPIC,
    VERSION,
];

/// Converts an error that occurs after parsing. Only its message is printed.
fn to_stop(error: impl ToString) -> Stop {
    Stop::Failure(error.to_string())
}

/// Runs the tool.
pub fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let options = parse(OPTIONS, args).map_err(|error| Stop::Usage(error.to_string()))?;
    help_or_version(&options, args.is_empty(), "This tool is used to verify the consumer performance.", streams)?;
    require(&options, &["bootstrap-server"])?;
    exactly_one_of(&options, &["topic", "include"])?;
    exactly_one_of(&options, &["messages", "num-records"])?;
    forbid(&options, "consumer.config", &["command-config"])?;
    for (old, new) in [("messages", "num-records"), ("consumer.config", "command-config")] {
        if options.has(old) {
            writeln!(streams.out, "Warning: --{old} is deprecated. Use --{new} instead.")?;
        }
    }
    let detailed = options.has("show-detailed-stats");
    if !options.has("hide-header") {
        writeln!(streams.out, "{}", header(detailed))?;
    }
    let plan = Plan::from_options(&options)?;
    streams.out.flush()?;
    block_on(plan.run(&options, streams))?;
    if options.has("print-metrics") {
        streams.out.flush()?;
        writeln!(streams.err, "--print-metrics has no effect: those metrics exist only in the Java client")?;
    }
    Ok(())
}

struct Plan {
    client: ClientConfig,
    consumer: ConsumerConfig,
    log_prefix: String,
    records: i64,
    timeout: i64,
    interval: i64,
    /// `max.poll.records`. Kafka's tool stops only between polls.
    poll_records: i64,
    dates: DateFormat,
}

impl Plan {
    fn from_options(options: &Options) -> Result<Plan, Stop> {
        let file = if options.has("consumer.config") { "consumer.config" } else { "command-config" };
        let properties = properties(options, file)?;
        let construct = |_| to_stop("Failed to construct kafka consumer");
        let bootstrap = options.value("bootstrap-server").map_err(to_stop)?;
        let client = resolved(bootstrap, &properties).map_err(construct)?.patient();
        let consumer = ConsumerConfig::from_properties(&properties).map_err(to_stop)?;
        let name = if options.has("messages") { "messages" } else { "num-records" };
        let records = options.number(name).map_err(to_stop)?.unwrap_or_default();
        let timeout = options.number("timeout").map_err(to_stop)?.unwrap_or_default();
        let interval: i64 = options.number("reporting-interval").map_err(to_stop)?.unwrap_or_default();
        if interval <= 0 {
            return Err(to_stop("Reporting interval must be greater than 0."));
        }
        let pattern = options.value("date-format").map_err(to_stop)?.unwrap_or_default();
        let dates = DateFormat::new(pattern).map_err(to_stop)?;
        let poll_records = properties.number("max.poll.records").map_err(to_stop)?.unwrap_or(500).max(1);
        let get = |key| properties.get(key).unwrap_or_default();
        let log_prefix = format!("[Consumer clientId={}, groupId={}]", get("client.id"), get("group.id"));
        Ok(Plan { client, consumer, log_prefix, records, timeout, interval, poll_records, dates })
    }

    async fn run(self, options: &Options, streams: &mut Streams<'_>) -> Result<(), Stop> {
        let mut report = Report::new(self.interval, options.has("show-detailed-stats"), &self.dates);
        let cluster = Cluster::new(self.client.clone());
        let last_received = millis();
        let topics = loop {
            let left = Duration::from_millis((self.timeout - (millis() - last_received)).max(0).unsigned_abs() + 100);
            let Ok(found) = tokio::time::timeout(left, topics(&cluster, options, &self.consumer)).await else {
                break None;
            };
            match found {
                Ok(topics) => break Some(topics?),
                Err(error) if is_retriable(&error) => {
                    if !self.warn_and_back_off(&error, last_received, streams).await? {
                        break None;
                    }
                }
                Err(error) => return Err(failed(error)),
            }
        };
        let Some(topics) = topics else { return self.finish(&report, true, streams) };

        let interrupt = Interrupt::listen()?;
        let mut consumer = Consumer::subscribe(cluster, self.consumer.clone(), topics).map_err(failed)?;
        let measured = tokio::select! {
            biased;
            _ = interrupt.wait() => Ok(()),
            measured = self.measure(&mut consumer, &mut report, streams) => measured,
        };
        let signal = interrupt.signal();
        let reported = measured.and_then(|()| self.finish(&report, signal.is_none(), streams));

        // A failure to close does not affect the measurements.
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, consumer.close()).await;
        reported?;
        signal.map_or(Ok(()), |signal| Err(Stop::Exit(signal.exit_code())))
    }

    /// Counts records until there are enough, or until the timeout.
    async fn measure(
        &self,
        consumer: &mut Consumer,
        report: &mut Report<'_>,
        streams: &mut Streams<'_>,
    ) -> Result<(), Stop> {
        let mut last_received = millis();
        while report.records() < self.records && millis() - last_received <= self.timeout {
            // A slow group join must not keep the tool running past its timeout.
            let left = Duration::from_millis((self.timeout - (millis() - last_received)).max(0).unsigned_abs() + 100);
            let polled = tokio::time::timeout(left, consumer.poll(Duration::from_millis(100))).await;
            report.set_rebalance_time(consumer.rebalance_time());
            match polled {
                Ok(Ok(fetched)) if fetched.is_empty() => {}
                Ok(Ok(fetched)) => {
                    last_received = millis();
                    self.count_records(fetched, consumer, report, streams)?;
                }
                Ok(Err(error)) if is_retriable(&error) => {
                    self.warn_and_back_off(&error, last_received, streams).await?;
                }
                Ok(Err(error)) => return Err(failed(error)),
                Err(_) => break,
            }
        }
        Ok(())
    }

    /// Logs a connection error like the Java client, and backs off. Returns whether to retry.
    async fn warn_and_back_off(
        &self,
        error: &ClientError,
        last_received: i64,
        streams: &mut Streams<'_>,
    ) -> Result<bool, Stop> {
        let now = jiff::ZonedDateTime::now().strftime("%Y-%m-%d %H:%M:%S,%3f").to_string();
        writeln!(streams.err, "[{now}] WARN {} {error} (org.apache.kafka.clients.NetworkClient)", self.log_prefix)?;
        tokio::time::sleep(self.client.retry_backoff_max).await;
        Ok(millis() - last_received <= self.timeout)
    }

    /// Counts the records of a fetch response, up to the end of the poll that reaches the limit.
    fn count_records(
        &self,
        fetched: Vec<PartitionRecords>,
        consumer: &mut Consumer,
        report: &mut Report<'_>,
        streams: &mut Streams<'_>,
    ) -> Result<(), Stop> {
        let now = millis();
        let mut polled = 0;
        let mut enough = false;
        for records in fetched {
            if enough {
                consumer.used_until(&records.topic, records.partition, records.start());
                continue;
            }
            let mut printed = Ok(());
            let next = records.for_each(|record| {
                let size = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
                if let Some(line) = report.record(size, now) {
                    printed = writeln!(streams.out, "{line}").and_then(|()| streams.out.flush());
                }
                polled += 1;
                if polled == self.poll_records {
                    polled = 0;
                    enough = report.records() >= self.records;
                }
                !enough && printed.is_ok()
            });
            consumer.used_until(&records.topic, records.partition, next.map_err(to_stop)?);
            printed?;
        }
        Ok(())
    }

    /// Prints the summary. `has_ended` is `false` after a signal, when the timeout is not why records are missing.
    fn finish(&self, report: &Report<'_>, has_ended: bool, streams: &mut Streams<'_>) -> Result<(), Stop> {
        let ended = millis();
        if has_ended && report.records() < self.records {
            writeln!(
                streams.out,
                "WARNING: Exiting before consuming the expected number of records: timeout ({} ms) exceeded. You can use the --timeout option to increase the timeout.",
                self.timeout
            )?;
        }
        if let Some(line) = report.summary(ended) {
            writeln!(streams.out, "{line}")?;
        }
        Ok(())
    }
}

fn failed(error: ClientError) -> Stop {
    to_stop(Failure::from_ops_error(&OpsError::Client(error), "consumer").message)
}

/// Returns the topics to consume. The outer error may be retriable.
async fn topics(
    cluster: &Cluster,
    options: &Options,
    settings: &ConsumerConfig,
) -> Result<Result<Vec<String>, Stop>, ClientError> {
    // Connect first, because a group join would retry silently for longer than the tool's timeout.
    cluster.connection(Target::Any).await?;
    let value = |name| options.value(name).map_err(|error: OptionError| to_stop(error));
    let pattern = match (value("topic"), value("include")) {
        (Ok(Some(topic)), _) => return Ok(Ok(vec![topic.to_owned()])),
        (Err(stop), _) | (_, Err(stop)) => return Ok(Err(stop)),
        (Ok(None), Ok(pattern)) => pattern.unwrap_or_default(),
    };
    match JavaRegex::whole(pattern) {
        Ok(pattern) => subscribed(cluster, &pattern, settings).await.map(Ok),
        Err(error) => Ok(Err(to_stop(error))),
    }
}

fn properties(options: &Options, file: &str) -> Result<Properties, Stop> {
    let mut properties = match options.value(file).map_err(to_stop)? {
        Some(path) => load(path).map_err(|failure| to_stop(failure.message))?,
        None => Properties::default(),
    };
    for pair in options.values("command-property") {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        properties.set(key, value);
    }
    let group = match options.value("group").map_err(to_stop)? {
        Some(group) => group.to_owned(),
        None => format!("perf-consumer-{}", millis() % 100_000),
    };
    properties.set("group.id", group);
    let number = |name: &str| options.number::<i32>(name).map_err(to_stop).map(|n| n.unwrap_or_default().to_string());
    properties.set("receive.buffer.bytes", number("socket-buffer-size")?);
    properties.set("max.partition.fetch.bytes", number("fetch-size")?);
    properties.set("auto.offset.reset", if options.has("from-latest") { "latest" } else { "earliest" });
    if properties.get("client.id").is_none() {
        properties.set("client.id", "perf-consumer-client");
    }
    Ok(properties)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_errors_match_kafka() {
        for (line, expected) in [
            ("", "This tool is used to verify the consumer performance."),
            ("--topic t", "Missing required argument \"[bootstrap-server]\""),
            (
                "--bootstrap-server 127.0.0.1:1",
                "Exactly one of the following arguments is required: [topic], [include]",
            ),
            (
                "--bootstrap-server 127.0.0.1:1 --topic t --messages 1 --num-records 1",
                "Exactly one of the following arguments is required: [messages], [num-records]",
            ),
            (
                "--bootstrap-server 127.0.0.1:1 --topic t --num-records 1 --consumer.config f --command-config f",
                "Option \"[consumer.config]\" can't be used with option \"[command-config]\"",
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
    fn validates_values_after_printing_the_header() {
        let heads = format!("{}\n", header(false));
        for (words, expected) in [
            ("--num-records x", "Cannot parse argument 'x' of option num-records"),
            ("--num-records 1 --reporting-interval 0", "Reporting interval must be greater than 0."),
            ("--num-records 1 --date-format b", "Illegal pattern character 'b'"),
            ("--num-records 1 --command-config /nowhere", "/nowhere"),
        ] {
            let line = format!("--bootstrap-server 127.0.0.1:1 --topic t {words}");
            assert_eq!(
                logbus_kafka_common::captured::run(run, OPTIONS, &line),
                (1, heads.clone(), expected.to_owned()),
                "{line}"
            );
        }
        let old = logbus_kafka_common::captured::run(
            run,
            OPTIONS,
            "--bootstrap-server 127.0.0.1:1 --topic t --messages x --hide-header",
        );
        assert_eq!(old.1, "Warning: --messages is deprecated. Use --num-records instead.\n");
    }
}
