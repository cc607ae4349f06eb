//! `kafka-share-consumer-perf-test.sh` (`org.apache.kafka.tools.ShareConsumerPerformance`).
//!
//! A run that takes longer than `--timeout` in total still completes. Kafka's tool interrupts its threads at that
//! point.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use tokio::sync::mpsc;

use serde_json::json;

use crate::console::options as reading;
use crate::perf::options as measuring;
use crate::waiting::poll_within;
use logbus_cli_common::interrupt::Interrupt;
use logbus_client::{ClientConfig, Cluster, Properties, ShareConfig, ShareConsumer};
use logbus_kafka_common::cluster::{Failure, block_on, load, resolved};
use logbus_kafka_common::grammar::jopt::{Opt, Options, Type, parse};
use logbus_kafka_common::grammar::options;
use logbus_kafka_common::grammar::usage::{
    HELP, Stop, Streams, VERSION, exactly_one_of, forbid, help_or_version, key_values, require,
};
use logbus_kafka_common::java::date_format::DateFormat;
use logbus_kafka_common::java::{fixed, millis};
use logbus_kafka_common::report;
use logbus_model::SortRows as _;
use logbus_ops::OpsError;
use logbus_tasks::JoinSet;

/// The options, in the order of the help table.
pub const OPTIONS: &[Opt] = &[
    options::BOOTSTRAP_SERVER,
    reading::COMMAND_CONFIG,
    measuring::COMMAND_PROPERTY,
    reading::CONSUMER_CONFIG,
    measuring::DATE_FORMAT,
    Opt::required("fetch-size", Type::Integer, "size", "Maximum number of bytes in a fetch response.").or("1048576"),
    Opt::required("group", Type::String, "gid", "The share group to join.").or("perf-share-consumer"),
    HELP,
    measuring::HIDE_HEADER,
    measuring::MESSAGES,
    measuring::NUM_RECORDS,
    measuring::PRINT_METRICS,
    measuring::REPORTING_INTERVAL,
    Opt::flag("show-consumer-stats", "Print statistics for each share consumer."),
    Opt::flag("show-detailed-stats", "Print statistics for each reporting interval."),
    measuring::SOCKET_BUFFER_SIZE,
    Opt::required("threads", Type::Integer, "count", "Number of share consumers to run.").or("1"),
    measuring::TIMEOUT,
    Opt::required("topic", Type::String, "topic", "REQUIRED: The topic to read."),
    VERSION,
];

/// The document kind of its JSON output.
const KIND: &str = "share-consumer-perf";
const MIB: f64 = 1024.0 * 1024.0;

/// Converts an error that occurs after parsing. Only its message is printed.
fn to_stop(error: impl ToString) -> Stop {
    Stop::Failure(error.to_string())
}

/// Runs the tool.
pub fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let options = parse(OPTIONS, args).map_err(Stop::usage_option)?;
    help_or_version(&options, args.is_empty(), "This tool is used to verify the share consumer performance.", streams)?;
    require(&options, &["topic", "bootstrap-server"])?;
    exactly_one_of(&options, &["messages", "num-records"])?;
    forbid(&options, "consumer.config", &["command-config"])?;
    for (old, new) in [("messages", "num-records"), ("consumer.config", "command-config")] {
        if options.has(old) {
            writeln!(streams.out, "Warning: --{old} is deprecated. Use --{new} instead.")?;
        }
    }
    if !options.has("hide-header") {
        let columns =
            "start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, data.consumed.in.nMsg, fetch.time.ms";
        writeln!(streams.out, "{columns}")?;
    }
    let plan = Plan::read(&options)?;
    streams.out.flush()?;
    block_on(plan.run(streams))?;
    if options.has("print-metrics") {
        streams.out.flush()?;
        writeln!(streams.err, "--print-metrics has no effect: those metrics exist only in the Java client")?;
    }
    Ok(())
}

struct Plan {
    client: ClientConfig,
    share: ShareConfig,
    topic: String,
    threads: usize,
    records: i64,
    timeout: i64,
    reporting: Reporting,
    by_consumer: bool,
}

/// The options for interval reports.
#[derive(Clone)]
struct Reporting {
    /// The reporting interval. An error is not reported until the first record arrives.
    interval: Result<i64, String>,
    detailed: bool,
    dates: DateFormat,
}

impl Plan {
    fn read(options: &Options) -> Result<Plan, Stop> {
        let threads: i32 = options.number("threads").map_err(to_stop)?.unwrap_or(1);
        let properties = properties(options)?;
        let bootstrap = options.value("bootstrap-server").map_err(to_stop)?;
        let name = if options.has("messages") { "messages" } else { "num-records" };
        let records = options.number(name).map_err(to_stop)?.unwrap_or_default();
        let timeout = options.number("timeout").map_err(to_stop)?.unwrap_or_default();
        let topic = options.value("topic").map_err(to_stop)?.unwrap_or_default().to_owned();
        let interval = match options.number("reporting-interval") {
            Ok(interval) => match interval.unwrap_or_default() {
                interval if interval > 0 => Ok(interval),
                _ => Err("java.lang.IllegalArgumentException: Reporting interval must be greater than 0.".to_owned()),
            },
            Err(error) => Err(format!("joptsimple.{}: {error}", error.exception())),
        };
        let pattern = options.value("date-format").map_err(to_stop)?.unwrap_or_default();
        let dates =
            DateFormat::new(pattern).map_err(|why| to_stop(format!("java.lang.IllegalArgumentException: {why}")))?;

        let construct = |_| to_stop("Failed to construct Kafka share consumer");
        let client = resolved(bootstrap, &properties).map_err(construct)?.patient();
        let share = ShareConfig::from_properties(&properties).map_err(construct)?;
        Ok(Plan {
            client,
            share,
            topic,
            threads: usize::try_from(threads).ok().filter(|threads| *threads > 0).ok_or_else(|| to_stop("null"))?,
            records,
            timeout,
            reporting: Reporting { interval, detailed: options.has("show-detailed-stats"), dates },
            by_consumer: options.has("show-consumer-stats"),
        })
    }

    async fn run(self, streams: &mut Streams<'_>) -> Result<(), Stop> {
        let interrupt = Interrupt::listen()?;
        let (output, mut output_rx) = mpsc::unbounded_channel::<String>();
        let total = Arc::new(AtomicI64::new(0));
        let start = millis();
        let mut readers: JoinSet<(Reader, Result<(), String>)> = JoinSet::new();
        for number in 1..=self.threads {
            let mut client = self.client.clone();
            if self.threads > 1 {
                client.client_id = format!("{}-{number}", client.client_id);
            }
            let reader = Reader {
                number,
                client_id: client.client_id.clone(),
                consumer: ShareConsumer::subscribe(Cluster::new(client), self.share.clone(), vec![self.topic.clone()]),
                total: Arc::clone(&total),
                output: output.clone(),
                records: 0,
                bytes: 0,
            };
            let wanted = self.records;
            let timeout = self.timeout;
            let reporting = self.reporting.clone();
            let interrupt = interrupt.clone();
            readers.spawn(async move {
                let mut reader = reader;
                let read = tokio::select! {
                    biased;
                    _ = interrupt.wait() => Ok(()),
                    read = reader.read(wanted, timeout, &reporting) => read,
                };
                (reader, read)
            });
        }
        drop(output);
        let mut done: Vec<Reader> = Vec::new();
        let mut result = Ok(());
        while done.len() < self.threads {
            tokio::select! {
                Some(line) = output_rx.recv() => {
                    result = result.and_then(|()| print_line(&line, streams));
                    if result.is_err() {
                        // The readers stop as they do when they have enough records.
                        total.store(self.records, Ordering::Relaxed);
                    }
                }
                Some(ended) = readers.join_next() => {
                    let (reader, read) = ended.map_err(to_stop)?;
                    result = result.and(read.map_err(to_stop));
                    done.push(reader);
                }
            }
        }
        while let Ok(line) = output_rx.try_recv() {
            result = result.and_then(|()| print_line(&line, streams));
        }

        let signal = interrupt.signal();
        if result.is_ok() {
            result = self.finish(&mut done, start, signal.is_none(), streams).await;
        }
        for reader in done {
            // A failure to close does not affect the measurements.
            let _ = reader.consumer.close().await;
        }
        result?;
        signal.map_or(Ok(()), |signal| Err(Stop::Exit(signal.exit_code())))
    }

    /// Acknowledges the last records and prints the summary. `has_ended` is `false` after a signal.
    async fn finish(
        &self,
        done: &mut [Reader],
        start: i64,
        has_ended: bool,
        streams: &mut Streams<'_>,
    ) -> Result<(), Stop> {
        done.sort_rows_by_key(|reader| reader.number);
        let end = millis();
        if self.by_consumer {
            for reader in done.iter() {
                let row = self.row(Some(reader.number), reader.bytes, reader.records, start, end);
                let number = reader.number;
                let client = &reader.client_id;
                writeln!(streams.out, "Share consumer {number} having client id {client} consumption metrics- {row}")?;
            }
        }
        let records: i64 = done.iter().map(|reader| reader.records).sum();
        if has_ended && records < self.records {
            report::missing(format!(
                "received only {records} of {} records before the timeout of {} ms",
                self.records, self.timeout
            ));
            writeln!(
                streams.out,
                "WARNING: Exiting before consuming the expected number of records: timeout ({} ms) exceeded. You can use the --timeout option to increase the timeout.",
                self.timeout
            )?;
        }
        for reader in done.iter_mut() {
            reader.consumer.commit().await.map_err(|error| to_stop(failure(error).message))?;
        }
        let bytes = done.iter().map(|reader| reader.bytes).sum();
        writeln!(streams.out, "{}", self.row(None, bytes, records, start, end))?;
        Ok(())
    }

    /// Returns the summary row of one consumer, or of all of them.
    fn row(&self, consumer: Option<usize>, bytes: u64, records: i64, start: i64, end: i64) -> String {
        let dates = &self.reporting.dates;
        let seconds = (end - start) as f64 / 1000.0;
        let mib = bytes as f64 / MIB;
        report::row(KIND, || {
            json!({
                "final": true,
                "consumer": consumer,
                "end_ms": end,
                "elapsed_ms": end - start,
                "records": records,
                "bytes": bytes,
                "records_per_second": records as f64 / seconds,
                "mib_per_second": mib / seconds,
            })
        });
        format!(
            "{}, {}, {}, {}, {}, {records}, {}",
            dates.format(start),
            dates.format(end),
            fixed(mib, 4),
            fixed(mib / seconds, 4),
            fixed(records as f64 / seconds, 4),
            end - start
        )
    }
}

fn failure(error: logbus_client::ClientError) -> Failure {
    Failure::from_ops_error(&OpsError::Client(error), "share consumer")
}

/// Prints a line of output from a reader task.
fn print_line(line: &str, streams: &mut Streams<'_>) -> Result<(), Stop> {
    writeln!(streams.out, "{line}")?;
    Ok(streams.out.flush()?)
}

/// One share consumer and its counters.
struct Reader {
    number: usize,
    client_id: String,
    consumer: ShareConsumer,
    /// Number of records consumed by all readers.
    total: Arc<AtomicI64>,
    output: mpsc::UnboundedSender<String>,
    records: i64,
    bytes: u64,
}

impl Reader {
    async fn read(&mut self, wanted: i64, timeout: i64, reporting: &Reporting) -> Result<(), String> {
        let mut now = millis();
        let mut last_received = now;
        let mut reported = Reported { at: now, records: 0, bytes: 0 };
        while self.total.load(Ordering::Relaxed) < wanted && now - last_received <= timeout {
            let left = Duration::from_millis((timeout - (now - last_received)).unsigned_abs());
            let Some(polled) = poll_within(left, self.consumer.poll(Duration::from_millis(100))).await else { break };
            let polled = polled.map_err(|error| failure(error).to_string())?;
            now = millis();
            if !polled.is_empty() {
                last_received = now;
            }
            for records in polled {
                let mut failed = None;
                let read = records.for_each(|delivery| {
                    let size =
                        delivery.record.key.map_or(0, <[u8]>::len) + delivery.record.value.map_or(0, <[u8]>::len);
                    self.records += 1;
                    self.total.fetch_add(1, Ordering::Relaxed);
                    self.bytes += size as u64;
                    match &reporting.interval {
                        Ok(interval) if now - reported.at >= *interval => {
                            if reporting.detailed {
                                let row = reported.row(self.number, self.bytes, self.records, now, &reporting.dates);
                                let line = format!("{row} for share consumer {}", self.number);
                                let _ = self.output.send(line);
                            }
                            reported = Reported { at: now, records: self.records, bytes: self.bytes };
                        }
                        Ok(_) => {}
                        Err(why) => failed = Some(why.clone()),
                    }
                    failed.is_none()
                });
                read.map_err(|error| failure(error).to_string())?;
                if let Some(why) = failed {
                    return Err(why);
                }
            }
        }
        Ok(())
    }
}

/// The counters at the last report.
struct Reported {
    at: i64,
    records: i64,
    bytes: u64,
}

impl Reported {
    fn row(&self, consumer: usize, bytes: u64, records: i64, now: i64, dates: &DateFormat) -> String {
        let elapsed = (now - self.at) as f64;
        let mib = (bytes - self.bytes) as f64 / MIB;
        report::row(KIND, || {
            json!({
                "final": false,
                "consumer": consumer,
                "end_ms": now,
                "elapsed_ms": now - self.at,
                "records": records,
                "bytes": bytes,
                "records_per_second": (records - self.records) as f64 / elapsed * 1000.0,
                "mib_per_second": 1000.0 * mib / elapsed,
            })
        });
        report::flush();
        format!(
            "{}, {}, {}, {}, {}, {records}, {}",
            dates.format(self.at),
            dates.format(now),
            fixed(bytes as f64 / MIB, 4),
            fixed(1000.0 * mib / elapsed, 4),
            fixed((records - self.records) as f64 / elapsed * 1000.0, 4),
            now - self.at
        )
    }
}

fn properties(options: &Options) -> Result<Properties, Stop> {
    let file = if options.has("consumer.config") { "consumer.config" } else { "command-config" };
    let mut properties = match options.value(file).map_err(to_stop)? {
        Some(path) => load(path).map_err(|failure| to_stop(failure.message))?,
        None => Properties::default(),
    };
    for (key, value) in key_values(&options.values("command-property")) {
        properties.set(key, value);
    }
    properties.set("group.id", options.value("group").map_err(to_stop)?.unwrap_or_default());
    for (option, key) in [("socket-buffer-size", "receive.buffer.bytes"), ("fetch-size", "fetch.max.bytes")] {
        properties.set(key, options.number::<i32>(option).map_err(to_stop)?.unwrap_or_default().to_string());
    }
    if properties.get("client.id").is_none() {
        properties.set("client.id", "perf-share-consumer-client");
    }
    Ok(properties)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_errors_match_kafka() {
        for (line, expected) in [
            ("", "This tool is used to verify the share consumer performance."),
            ("--bootstrap-server a:1", "Missing required argument \"[topic]\""),
            (
                "--bootstrap-server a:1 --topic t",
                "Exactly one of the following arguments is required: [messages], [num-records]",
            ),
            ("--bootstrap-server a:1 --topic t --num-records x", "Cannot parse argument 'x' of option num-records"),
            ("--bootstrap-server a:1 --topic t --num-records 1 --command-config /nowhere", "/nowhere"),
            (
                "--bootstrap-server a:1 --topic t --num-records 1 --date-format b",
                "java.lang.IllegalArgumentException: Illegal pattern character 'b'",
            ),
        ] {
            let (code, _, err) = logbus_kafka_common::captured::run(run, OPTIONS, line);
            assert_eq!((code, err.as_str()), (1, expected), "{line}");
        }
    }

    #[test]
    fn row_has_sizes_and_rates() {
        let dates = DateFormat::new("'D'").unwrap();
        let reported = Reported { at: 1_000, records: 10, bytes: 1 << 20 };
        assert_eq!(reported.row(1, 3 << 20, 30, 3_000, &dates), "D, D, 3.0000, 1.0000, 10.0000, 30, 2000");
    }
}
