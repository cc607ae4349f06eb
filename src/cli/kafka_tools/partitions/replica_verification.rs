//! `kafka-replica-verification.sh` (`org.apache.kafka.tools.ReplicaVerificationTool`).

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::tool::{Grammar, Tool};
use logbus_client::{At, Cluster, OffsetAt, Properties};
use logbus_kafka_common::cluster::{Failure, block_on, client_config};
use logbus_kafka_common::grammar::jopt::{Opt, OptionError, Type, parse};
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, help_or_version, log4j, require};
use logbus_kafka_common::java::{TopicPattern, partition_map_order, plain_addresses};
use logbus_kafka_common::report;
use logbus_model::TimestampMs;
use logbus_ops::replica_verification::{Difference, FetchLimits, Verification, Verified};

/// `kafka-replica-verification`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-replica-verification",
    classes: &["org.apache.kafka.tools.ReplicaVerificationTool", "kafka.tools.ReplicaVerificationTool"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["replica-lag", "replica-difference"],
    lines: true,
    offline: false,
    run,
};

const ABOUT: &str = "Validate that all replicas for a set of topics have the same data.";
const CLASS: &str = "org.apache.kafka.tools.ReplicaVerificationTool";

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::required(
        "broker-list",
        Type::String,
        "hostname:port,...,hostname:port",
        "REQUIRED: HOST:PORT of one or more brokers.",
    ),
    Opt::required(
        "fetch-size",
        Type::Integer,
        "bytes",
        "Maximum number of bytes to fetch per partition in one request.",
    )
    .or("1048576"),
    HELP,
    Opt::required("max-wait-ms", Type::Integer, "ms", "Maximum time that a fetch waits for new records.").or("1000"),
    Opt::required("report-interval-ms", Type::Long, "ms", "Interval between reports of the maximum lag.").or("30000"),
    Opt::required(
        "time",
        Type::Long,
        "timestamp/-1(latest)/-2(earliest)",
        "The timestamp at which to start comparing.",
    )
    .or("-1"),
    Opt::required("topics-include", Type::String, "Java regex (String)", "The topics whose replicas are compared.")
        .or(".*"),
    VERSION,
];

/// Runs the tool until it is killed or finds replicas with different offsets.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let notice = format!("This tool is deprecated and may be removed in a future major release. ({CLASS})");
    log4j("WARN", notice, streams.err)?;
    let options = parse(OPTIONS, args).map_err(option_error)?;
    help_or_version(&options, args.is_empty(), ABOUT, streams)?;
    require(&options, &["broker-list"])?;
    let brokers = options.value("broker-list").map_err(option_error)?.unwrap_or_default();
    if !plain_addresses(brokers) {
        return Err(Stop::Usage("Please provide valid host:port like host1:9091,host2:9092\n".to_owned()));
    }
    let config = client_config(Some(brokers), &Properties::default()).map_err(|failure| to_stop(&failure))?;
    let cluster = Cluster::new(config);
    let topics = options.value("topics-include").map_err(option_error)?.unwrap_or_default();
    let pattern = TopicPattern::new(topics).map_err(|_| Stop::Failure(format!("{topics} is an invalid regex")))?;
    let time: i64 = options.number("time").map_err(option_error)?.unwrap_or(-1);
    let interval_ms: i64 = options.number("report-interval-ms").map_err(option_error)?.unwrap_or(30_000);
    let limits = FetchLimits {
        partition_bytes: options.number("fetch-size").map_err(option_error)?.unwrap_or(1 << 20),
        max_wait_ms: options.number("max-wait-ms").map_err(option_error)?.unwrap_or(1_000),
    };
    block_on(async {
        let failed = |error: logbus_ops::OpsError| to_stop(&Failure::from_ops_error(&error, "listTopics"));
        let verification = Verification::of_topics(&cluster, limits, |topic| pattern.matches(topic)).await;
        let mut verification = verification.map_err(failed)?;
        if verification.partitions.is_empty() {
            let text = "No topics found. [topics-include] if specified, is either filtering out all topics or there is no topic.";
            report::missing(text);
            log4j("ERROR", format!("{text} ({CLASS})"), streams.err)?;
            return Err(Stop::Exit(1));
        }
        partition_map_order(&mut verification.partitions, |at| at);
        verification.begin_at(offset(time, &verification.partitions)?).await.map_err(failed)?;
        print_line(streams, "verification process is started")?;
        let mut report = LagReport::new(verification.partitions.len(), interval_ms);
        loop {
            let mut differences = Vec::new();
            let verified = verification.round(|difference| {
                let keep_going = matches!(difference, Difference::Checksum { .. });
                differences.push(difference);
                keep_going
            });
            let verified = verified.await;
            for difference in differences {
                report::row("replica-difference", || document(&difference));
                report::condition_failed(text(&difference));
                print_line(streams, &text(&difference))?;
                if matches!(difference, Difference::Offset { .. }) {
                    return Err(Stop::Exit(1));
                }
            }
            if let Some(error) = verification.unreadable() {
                return Err(Stop::Failure(format!("Error in processing {error}")));
            }
            if let Some(text) = report.update(&verified) {
                print_line(streams, &text)?;
            }
        }
    })
}

fn option_error(error: OptionError) -> Stop {
    Stop::Failure(error.to_string())
}

fn to_stop(failure: &Failure) -> Stop {
    Stop::Failure(failure.message.clone())
}

/// Parses `--time`.
fn offset(time: i64, partitions: &[At]) -> Result<OffsetAt, Stop> {
    match time {
        -1 => Ok(OffsetAt::Latest),
        -2 => Ok(OffsetAt::Earliest),
        0.. => Ok(OffsetAt::Time(TimestampMs(time))),
        _ => {
            let name = partitions.first().map(|(topic, partition)| format!("{topic}-{partition}"));
            Err(Stop::Failure(format!(
                "The target time for partition {} is {time}. The target time cannot be negative.",
                name.unwrap_or_default()
            )))
        }
    }
}

fn print_line(streams: &mut Streams<'_>, text: &str) -> Result<(), Stop> {
    let now = jiff::ZonedDateTime::now().strftime("%Y-%m-%d %H:%M:%S,%3f").to_string();
    report::flush();
    if report::is_output_closed() {
        return Err(Stop::Io(std::io::ErrorKind::BrokenPipe.into()));
    }
    writeln!(streams.out, "{now}: {text}")?;
    Ok(streams.out.flush()?)
}

fn text(difference: &Difference) -> String {
    match difference {
        Difference::Offset { at: (topic, partition), first: (a, first_value), other: (b, other_value) } => {
            format!(
                "partition {topic}-{partition}: replica {a}'s offset {first_value} doesn't match replica {b}'s offset {other_value}"
            )
        }
        Difference::Checksum { at: (topic, partition), offset, first: (a, first_value), other: (b, other_value) } => {
            format!(
                "partition {topic}-{partition} has unmatched checksum at offset {offset}; replica {a}'s checksum {first_value}; replica {b}'s checksum {other_value}"
            )
        }
    }
}

fn document(difference: &Difference) -> Value {
    match difference {
        Difference::Offset { at: (topic, partition), first, other } => json!({
            "what": "offset", "topic": topic, "partition": partition,
            "replicas": [{"broker": first.0, "offset": first.1}, {"broker": other.0, "offset": other.1}],
        }),
        Difference::Checksum { at: (topic, partition), offset, first, other } => json!({
            "what": "checksum", "topic": topic, "partition": partition, "offset": offset,
            "replicas": [{"broker": first.0, "checksum": first.1}, {"broker": other.0, "checksum": other.1}],
        }),
    }
}

/// The periodic report of the maximum lag.
struct LagReport {
    partitions: usize,
    interval_ms: i64,
    last: Instant,
    max_lag_partition: Option<At>,
    offset: i64,
}

impl LagReport {
    fn new(partitions: usize, interval_ms: i64) -> LagReport {
        LagReport { partitions, interval_ms, last: Instant::now(), max_lag_partition: None, offset: -1 }
    }

    fn update(&mut self, verified: &[Verified]) -> Option<String> {
        let mut lag = -1;
        for partition in verified {
            if partition.lag > lag {
                lag = partition.lag;
                self.offset = partition.offset;
                self.max_lag_partition = Some(partition.at.clone());
            }
        }
        let early = u64::try_from(self.interval_ms)
            .is_ok_and(|interval_ms| self.last.elapsed() <= Duration::from_millis(interval_ms));
        if early {
            return None;
        }
        self.last = Instant::now();
        report::row("replica-lag", || {
            json!({
                "max_lag": lag,
                "topic": self.max_lag_partition.as_ref().map(|(topic, _)| topic),
                "partition": self.max_lag_partition.as_ref().map(|(_, partition)| partition),
                "offset": self.offset,
                "partitions": self.partitions,
            })
        });
        let name =
            self.max_lag_partition.as_ref().map_or_else(|| "null".to_owned(), |(topic, p)| format!("{topic}-{p}"));
        Some(format!(
            "max lag is {lag} for partition {name} at offset {} among {} partitions",
            self.offset, self.partitions
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_first_partition_with_max_lag() {
        let verified = |topic: &str, offset, lag| Verified { at: (topic.to_owned(), 0), offset, lag };
        let mut report = LagReport::new(3, -1);
        let rows = [verified("a", 10, 0), verified("b", 7, 2), verified("c", 1, 2)];
        assert_eq!(
            report.update(&rows).as_deref(),
            Some("max lag is 2 for partition b-0 at offset 7 among 3 partitions")
        );
        assert_eq!(LagReport::new(1, 60_000).update(&rows), None, "the report interval has not elapsed");
        let unknown = [verified("a", 10, -11)];
        assert_eq!(
            LagReport::new(1, -1).update(&unknown).as_deref(),
            Some("max lag is -1 for partition null at offset -1 among 1 partitions")
        );
    }

    #[test]
    fn difference_messages_match_kafka() {
        let at = ("t1".to_owned(), 0);
        assert_eq!(
            text(&Difference::Offset { at: at.clone(), first: (1, 5), other: (2, 6) }),
            "partition t1-0: replica 1's offset 5 doesn't match replica 2's offset 6"
        );
        assert_eq!(
            text(&Difference::Checksum { at, offset: 5, first: (1, 10), other: (2, 11) }),
            "partition t1-0 has unmatched checksum at offset 5; replica 1's checksum 10; replica 2's checksum 11"
        );
    }
}
