//! `kafka-verifiable-share-consumer.sh` (`org.apache.kafka.tools.VerifiableShareConsumer`): a share consumer that
//! prints each event as a line of JSON.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use serde::Serialize;

use crate::verifiable::print;
use crate::waiting::{poll_within, wait_for_broker};
use logbus_cli_common::interrupt::Interrupt;
use logbus_client::{
    Acknowledge, Acknowledged, ClientConfig, ClientError, Cluster, Properties, ShareConfig, ShareConsumer,
};
use logbus_kafka_common::cluster::{Failure, block_on, load, resolved};
use logbus_kafka_common::grammar::argparse::{Argument, Group, Namespace, ParseError, Parser, Type};
use logbus_kafka_common::grammar::usage::{Stop, Streams, log4j};
use logbus_kafka_common::java::{hash_map_order, millis};
use logbus_kafka_common::report;
use logbus_ops::OpsError;
use logbus_ops::configs::{self, Change, Resource, ResourceType};

/// The options of the tool.
pub const PARSER: Parser = Parser {
    prog: "verifiable-share-consumer",
    description: "This tool creates a share group and consumes messages from a specific topic and emits share consumer events (e.g. share consumer startup, received messages, and offsets acknowledged) as JSON objects to STDOUT.",
    arguments: ARGUMENTS,
    group: Group::Titled("Connection Group", "Group of arguments for connection to brokers"),
    before: &[],
    after: &[],
};

const ARGUMENTS: &[Argument] = &[
    Argument::HELP,
    Argument::one(
        &["--bootstrap-server"],
        Type::String,
        "HOST1:PORT1[,HOST2:PORT2[...]]",
        "The server(s) to connect to. Comma-separated list of Kafka brokers in the form HOST1:PORT1,HOST2:PORT2,...",
    )
    .required()
    .exclusive(),
    Argument::one(&["--topic"], Type::String, "TOPIC", "Consumes messages from this topic.").required(),
    Argument::one(&["--group-id"], Type::String, "GROUP-ID", "The group id of the share group").required(),
    Argument::one(
        &["--max-messages"],
        Type::Integer,
        "MAX-MESSAGES",
        "Consume this many messages. If -1 (the default), the share consumers will consume until the process is killed externally",
    )
    .or("-1"),
    Argument::flag(&["--verbose"], "Enable to log individual consumed records"),
    Argument::one(
        &["--acknowledgement-mode"],
        Type::String,
        "ACKNOWLEDGEMENT-MODE",
        "Acknowledgement mode for the share consumers (must be either 'auto', 'sync' or 'async')",
    )
    .or("auto"),
    Argument::one(
        &["--ack-pattern"],
        Type::String,
        "ACK-PATTERN",
        "Comma-separated cycle of accept|release|reject|renew applied to each consumed record via AcknowledgeType, selected by (record offset % pattern length). RENEW re-delivers the same record, so its next delivery advances to the following pattern entry instead of renewing again (a pattern of only 'renew' is rejected, since it could never resolve). When set, the share consumer uses explicit acknowledgement and requires --acknowledgement-mode to be 'sync' or 'async'.",
    )
    .or(""),
    Argument::one(
        &["--offset-reset-strategy"],
        Type::String,
        "OFFSET-RESET-STRATEGY",
        "Share group offset reset strategy (must be either 'earliest' or 'latest')",
    )
    .or(""),
    Argument::one(
        &["--command-config"],
        Type::String,
        "CONFIG-FILE",
        "Config properties file (config options shared with command line parameters will be overridden).",
    ),
];

const CLASS: &str = "org.apache.kafka.tools.VerifiableShareConsumer";
/// The timeout of one poll.
const POLL_TIMEOUT: Duration = Duration::from_secs(5);

/// The acknowledgement mode, which determines when acknowledgements are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AckMode {
    /// With the next poll.
    Auto,
    /// Before the next poll. The result is reported later.
    Async,
    /// Before the next poll. The result is reported immediately.
    Sync,
}

/// Runs the tool.
pub fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    if args.is_empty() {
        streams.out.write_all(PARSER.help().as_bytes())?;
        return Ok(());
    }
    let options = match PARSER.parse(args) {
        Ok(options) => options,
        // Kafka's tool exits with 1 after printing its help.
        Err(ParseError::Help) => {
            streams.out.write_all(PARSER.help().as_bytes())?;
            return Err(Stop::Exit(1));
        }
        Err(ParseError::Error(message, unknown)) => return Err(parse_failure(&message, unknown.as_deref())),
    };
    let plan = Plan::read(&options)?;
    block_on(async { plan.run(streams).await })
}

fn parse_failure(message: &str, unknown: Option<&str>) -> Stop {
    Stop::Failure(PARSER.error(message, unknown).trim_end().to_owned())
}

/// Parses `--ack-pattern`.
fn pattern(text: &str, mode: AckMode) -> Result<Vec<Acknowledge>, Stop> {
    let words: Vec<String> =
        text.split(',').filter(|_| !text.is_empty()).map(|word| word.trim().to_uppercase()).collect();
    let known = |word: &String| match word.as_str() {
        "ACCEPT" => Ok(Some(Acknowledge::Accept)),
        "RELEASE" => Ok(Some(Acknowledge::Release)),
        "REJECT" => Ok(Some(Acknowledge::Reject)),
        "RENEW" => Ok(None),
        other => {
            let text = format!("No enum constant org.apache.kafka.clients.consumer.AcknowledgeType.{other}");
            Err(Stop::uncaught("java.lang.IllegalArgumentException", text))
        }
    };
    let pattern = words.iter().map(known).collect::<Result<Vec<_>, _>>()?;
    if pattern.is_empty() {
        return Ok(Vec::new());
    }
    if mode == AckMode::Auto {
        let text = "--ack-pattern requires --acknowledgement-mode to be 'sync' or 'async', not 'auto'";
        return Err(parse_failure(text, None));
    }
    if pattern.iter().all(Option::is_none) {
        let text = "--ack-pattern must contain at least one non-RENEW type; a pattern of only 'renew' would re-deliver every record indefinitely without ever resolving it";
        return Err(parse_failure(text, None));
    }
    let all: Option<Vec<Acknowledge>> = pattern.into_iter().collect();
    all.ok_or_else(|| {
        parse_failure(
            "--ack-pattern: this consumer cannot renew acquisition locks; remove 'renew' from the pattern",
            None,
        )
    })
}

/// Returns the acknowledgement type for the record at `offset`.
fn ack_type_for(pattern: &[Acknowledge], offset: i64) -> Option<Acknowledge> {
    let turn = usize::try_from(offset).ok()?.checked_rem(pattern.len())?;
    pattern.get(turn).copied()
}

struct Plan {
    client: ClientConfig,
    share: ShareConfig,
    topic: String,
    mode: AckMode,
    /// The cycle of acknowledgement types, indexed by offset. Empty means that all records are accepted.
    pattern: Vec<Acknowledge>,
    strategy: String,
    verbose: bool,
    /// Maximum number of records to consume. Negative means no limit.
    limit: i64,
}

impl Plan {
    fn read(options: &Namespace) -> Result<Plan, Stop> {
        let value = |flag: &str| options.value(flag).unwrap_or_default();
        let mode = match value("--acknowledgement-mode").to_uppercase().as_str() {
            "AUTO" => AckMode::Auto,
            "ASYNC" => AckMode::Async,
            "SYNC" => AckMode::Sync,
            other => {
                let text = format!("No enum constant {CLASS}.AcknowledgementMode.{other}");
                return Err(Stop::uncaught("java.lang.IllegalArgumentException", text));
            }
        };
        let pattern = pattern(value("--ack-pattern"), mode)?;
        let mut properties = match options.value("--command-config") {
            Some(file) => load(file).map_err(|failure| parse_failure(&failure.message, None))?,
            None => Properties::default(),
        };
        properties.set("group.id", value("--group-id"));
        properties.set("bootstrap.servers", value("--bootstrap-server"));
        if !pattern.is_empty() {
            properties.set("share.acknowledgement.mode", "explicit");
        }
        let construct =
            |_| Stop::uncaught("org.apache.kafka.common.KafkaException", "Failed to construct Kafka share consumer");
        Ok(Plan {
            client: resolved(None, &properties).map_err(construct)?.patient(),
            share: ShareConfig::from_properties(&properties).map_err(construct)?,
            topic: value("--topic").to_owned(),
            mode,
            pattern,
            strategy: value("--offset-reset-strategy").to_lowercase(),
            verbose: options.has("--verbose"),
            limit: options.number("--max-messages").unwrap_or(-1),
        })
    }

    async fn run(self, streams: &mut Streams<'_>) -> Result<(), Stop> {
        let interrupt = Interrupt::listen()?;
        let cluster = Cluster::new(self.client.clone());
        let mut consumer = ShareConsumer::subscribe(cluster.clone(), self.share.clone(), vec![self.topic.clone()]);
        let mut acknowledged = 0;
        emit(streams, "startup_complete", ())?;
        let ended = tokio::select! {
            ended = self.consume(&cluster, &mut consumer, &mut acknowledged, streams) => ended.map(|()| None),
            signal = interrupt.wait() => Ok(Some(signal.exit_code())),
        };
        let stopped = match ended {
            Ok(Some(code)) => emit(streams, "shutdown_requested", ()).map(|()| Some(code)),
            Ok(None) => Ok(None),
            Err(ConsumeError::Io(error)) => Err(error),
            Err(ConsumeError::Failed(failure)) => {
                let text =
                    format!("Error during processing, terminating share consumer process:  ({CLASS})\n{failure}");
                log4j("ERROR", text, streams.err).map(|()| None)
            }
        };

        // The leaders may be unreachable. They then release the acquired records to other consumers on their own.
        let (last, _) = consumer.close().await;
        let code = stopped?;

        report_acknowledgements(&last, &self.pattern, &mut acknowledged, streams)?;
        emit(streams, "shutdown_complete", ())?;
        match code {
            Some(code) => Err(Stop::Exit(code)),
            // Kafka's tool also prints this after a normal exit, because the JVM runs its shutdown hook.
            None => Ok(emit(streams, "shutdown_requested", ())?),
        }
    }

    async fn consume(
        &self,
        cluster: &Cluster,
        consumer: &mut ShareConsumer,
        acknowledged: &mut i64,
        streams: &mut Streams<'_>,
    ) -> Result<(), ConsumeError> {
        if !self.strategy.is_empty() {
            // If no broker responds in time, the request reports that.
            wait_for_broker(cluster, cluster.config().api_timeout).await;
            self.set_strategy(cluster).await?;
            emit(streams, "offset_reset_strategy_set", StrategySet { offset_reset_strategy: &self.strategy })?;
        }
        while self.limit < 0 || *acknowledged < self.limit {
            let polled = poll_within(Duration::MAX, consumer.poll(POLL_TIMEOUT)).await.transpose()?.unwrap_or_default();
            report_acknowledgements(&consumer.take_acknowledged(), &self.pattern, acknowledged, streams)?;
            if polled.is_empty() {
                continue;
            }
            let mut summaries: BTreeMap<(&str, i32), Vec<i64>> = BTreeMap::new();
            for records in &polled {
                let topic = records.topic.as_str();
                let partition = records.partition;
                let mut printed = Ok(());
                records.for_each(|delivery| {
                    let record = delivery.record;
                    summaries.entry((topic, partition)).or_default().push(record.offset.0);
                    if self.verbose {
                        let text = |bytes: Option<&[u8]>| bytes.map(|b| String::from_utf8_lossy(b).into_owned());
                        let key = text(record.key);
                        let value = text(record.value);
                        let data = RecordData { key, value, topic, partition, offset: record.offset.0 };
                        printed = emit(streams, "record_data", data);
                    }
                    printed.is_ok()
                })?;
                printed?;
            }
            let partitions: Vec<Offsets<'_>> =
                summaries.iter().map(|((t, p), offsets)| Offsets::new(t, *p, offsets)).collect();
            let count = partitions.iter().map(|part| part.count).sum();
            emit(streams, "records_consumed", Consumed { count, partitions })?;

            // Only records that were reported are acknowledged.
            for ((topic, partition), offsets) in &summaries {
                for &offset in offsets {
                    if let Some(verdict) = ack_type_for(&self.pattern, offset) {
                        consumer.acknowledge(topic, *partition, offset, verdict);
                    }
                }
            }
            if self.mode != AckMode::Auto {
                consumer.commit().await?;
            }
            if self.mode == AckMode::Sync {
                report_acknowledgements(&consumer.take_acknowledged(), &self.pattern, acknowledged, streams)?;
            }
        }
        Ok(())
    }

    /// Sets the group's offset reset strategy, which applies to partitions that it has never read.
    async fn set_strategy(&self, cluster: &Cluster) -> Result<(), ConsumeError> {
        if !matches!(self.strategy.as_str(), "earliest" | "latest") {
            let text = format!("Unknown share group auto offset reset strategy: {}", self.strategy);
            return Err(ConsumeError::Failed(Failure::new("java.lang.IllegalArgumentException", text)));
        }
        set_group(cluster, &self.share.group, &self.strategy).await
    }
}

async fn set_group(cluster: &Cluster, group: &str, strategy: &str) -> Result<(), ConsumeError> {
    let change = ("share.auto.offset.reset".to_owned(), Change::Set(strategy.to_owned()));
    let resource = Resource { kind: ResourceType::Group, name: group.to_owned() };
    let altered = configs::alter(cluster, &resource, &[change], false).await;
    altered.map_err(|error| ConsumeError::Failed(Failure::from_ops_error(&error, "incrementalAlterConfigs")))
}

/// The reason why consuming stopped early.
enum ConsumeError {
    Failed(Failure),
    Io(io::Error),
}

impl From<io::Error> for ConsumeError {
    fn from(error: io::Error) -> ConsumeError {
        ConsumeError::Io(error)
    }
}

impl From<ClientError> for ConsumeError {
    fn from(error: ClientError) -> ConsumeError {
        ConsumeError::Failed(Failure::from_ops_error(&OpsError::Client(error), "share consumer"))
    }
}

#[derive(Serialize)]
struct Event<T> {
    timestamp: i64,
    name: &'static str,
    #[serde(flatten)]
    rest: T,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct StrategySet<'a> {
    offset_reset_strategy: &'a str,
}

#[derive(Serialize)]
struct RecordData<'a> {
    key: Option<String>,
    value: Option<String>,
    topic: &'a str,
    partition: i32,
    offset: i64,
}

#[derive(Serialize)]
struct Consumed<'a> {
    count: usize,
    partitions: Vec<Offsets<'a>>,
}

#[derive(Serialize)]
struct Offsets<'a> {
    topic: &'a str,
    partition: i32,
    count: usize,
    offsets: &'a [i64],
}

impl<'a> Offsets<'a> {
    const fn new(topic: &'a str, partition: i32, offsets: &'a [i64]) -> Offsets<'a> {
        Offsets { topic, partition, count: offsets.len(), offsets }
    }
}

#[derive(Serialize)]
struct OffsetsAcknowledged<'a> {
    count: usize,
    partitions: [Offsets<'a>; 1],
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    success: bool,
    /// The count of each acknowledgement type, if a pattern is set.
    #[serde(rename = "ackTypeCounts", skip_serializing_if = "Option::is_none")]
    verdicts: Option<serde_json::Map<String, serde_json::Value>>,
}

fn emit(streams: &mut Streams<'_>, name: &'static str, rest: impl Serialize) -> io::Result<()> {
    let line = serde_json::to_string(&Event { timestamp: millis(), name, rest }).map_err(io::Error::other)?;
    print(streams.out, &line)
}

/// Prints one event per partition for the acknowledgement results, and adds the successful ones to `total`.
fn report_acknowledgements(
    results: &[Acknowledged],
    pattern: &[Acknowledge],
    total: &mut i64,
    streams: &mut Streams<'_>,
) -> io::Result<()> {
    for result in results {
        let partitions = [Offsets::new(&result.topic, result.partition, &result.offsets)];
        let count = result.offsets.len();
        let error =
            result.error.as_ref().map(|(code, message)| message.clone().unwrap_or_else(|| code.message().to_owned()));
        let success = error.is_none();
        match &error {
            Some(why) => report::missing(format!("{}-{}: {why}", result.topic, result.partition)),
            None => report::count_success(),
        }
        let verdicts = (success && !pattern.is_empty()).then(|| count_ack_types(pattern, &result.offsets));
        emit(streams, "offsets_acknowledged", OffsetsAcknowledged { count, partitions, error, success, verdicts })?;
        if success {
            *total += i64::try_from(count).unwrap_or(i64::MAX);
        }
    }
    Ok(())
}

fn count_ack_types(pattern: &[Acknowledge], offsets: &[i64]) -> serde_json::Map<String, serde_json::Value> {
    let mut counts: Vec<(&str, usize)> = Vec::new();
    for (name, ack_type) in
        [("ACCEPT", Acknowledge::Accept), ("RELEASE", Acknowledge::Release), ("REJECT", Acknowledge::Reject)]
    {
        let occurrences = offsets.iter().filter(|offset| ack_type_for(pattern, **offset) == Some(ack_type)).count();
        counts.extend((occurrences > 0).then_some((name, occurrences)));
    }
    hash_map_order(&mut counts, |(name, _)| name);
    counts.into_iter().map(|(name, occurrences)| (name.to_owned(), occurrences.into())).collect()
}

#[cfg(test)]
mod tests;
