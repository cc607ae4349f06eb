//! `kafka-console-consumer.sh` (`org.apache.kafka.tools.consumer.ConsoleConsumer`).

use std::io;
use std::time::{Duration, Instant};

use crate::console::formatter::Formatter;
use crate::console::{options as reading, schemas};
use crate::waiting::{CLOSE_TIMEOUT, poll_within, wait_for_broker};
use logbus_client::{Cluster, Consumer, ConsumerConfig, Properties, StartAt};
use logbus_java_regex::{JavaRegex, SyntaxError};
use logbus_kafka_common::cluster::{Failure, block_on, load, resolved, subscribed};
use logbus_kafka_common::grammar::jopt::{Opt, OptionError, Options, Type, parse};
use logbus_kafka_common::grammar::options;
use logbus_kafka_common::grammar::usage::{
    HELP, Stop, Streams, VERSION, exactly_one_of, help_or_version, key_values, log4j, name_in_use_old_first, require,
};
use logbus_kafka_common::report;
use logbus_model::SortRows as _;
use logbus_ops::OpsError;
use logbus_schema::SchemaType;
use logbus_wire::batch::{TimestampType, batches};

/// The options, in the order of the help table.
pub const OPTIONS: &[Opt] = &[
    options::BOOTSTRAP_SERVER,
    reading::COMMAND_CONFIG,
    reading::COMMAND_PROPERTY,
    reading::CONSUMER_PROPERTY,
    reading::CONSUMER_CONFIG,
    reading::ENABLE_SYSTEST_EVENTS,
    reading::FORMATTER,
    reading::FORMATTER_CONFIG,
    Opt::required(
        "formatter-property",
        Type::String,
        "prop",
        "A formatter setting, key=value; may be repeated:\n print.timestamp=true|false\n print.key=true|false\n print.offset=true|false\n print.epoch=true|false\n print.partition=true|false\n print.headers=true|false\n print.value=true|false\n key.separator=<key.separator>\n line.separator=<line.separator>\n headers.separator=<headers.separator>\n null.literal=<null.literal>\n key.deserializer=<key.deserializer>\n value.deserializer=<value.deserializer>\n headers.deserializer=<headers.deserializer>",
    ),
    Opt::flag(
        "from-beginning",
        "If the group has no committed offset, start at the earliest offset instead of the latest.",
    ),
    Opt::required("group", Type::String, "consumer group id", "The consumer group to join."),
    HELP,
    reading::INCLUDE,
    Opt::required(
        "isolation-level",
        Type::String,
        "",
        "Use read_committed to skip the records of open and aborted transactions.",
    )
    .or("read_uncommitted"),
    reading::KEY_DESERIALIZER,
    reading::MAX_MESSAGES,
    Opt::required(
        "offset",
        Type::String,
        "consume offset",
        "The offset to start at: a number, 'earliest' or 'latest'.",
    )
    .or("latest"),
    Opt::required(
        "partition",
        Type::Integer,
        "partition",
        "Read only this partition. Starts at the latest offset unless --offset is given.",
    ),
    reading::PROPERTY,
    Opt::flag("skip-message-on-error", "Skip a record that cannot be printed, and continue."),
    Opt::required("timeout-ms", Type::Long, "timeout_ms", "Exit if no record arrives for this many milliseconds."),
    reading::TOPIC,
    reading::VALUE_DESERIALIZER,
    VERSION,
];

const CLASS: &str = "org.apache.kafka.tools.consumer.ConsoleConsumer";

/// Runs the tool.
pub fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    run_with(None, args, streams)
}

/// Runs the tool, or Confluent's for a schema type. Each of those decodes all types.
pub fn run_with(kind: Option<SchemaType>, args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let options = parse(OPTIONS, args).map_err(Stop::usage_option)?;
    let about = "This tool helps to read data from Kafka topics and outputs it to standard output";
    let about = if kind.is_some() { schemas::CONSUMER_ABOUT } else { about };
    help_or_version(&options, args.is_empty(), about, streams)?;
    let plan = Plan::from_options(kind.is_some(), &options, streams)?;
    let mut count = 0;
    let done = block_on(async { Ok(consume(&plan, &options, &mut count, streams).await) })?;
    streams.out.flush()?;
    let stopped = format!("Error processing message, terminating consumer process:  ({CLASS})");
    let code = match done {
        Ok(()) => 0,
        Err(ConsumeError::Timeout | ConsumeError::Stalled) => {
            let timeout = "org.apache.kafka.common.errors.TimeoutException";
            log4j("ERROR", format!("{stopped}\n{timeout}"), streams.err)?;
            0
        }
        Err(ConsumeError::Closed) => {
            writeln!(streams.err, "Unable to write to standard out, closing consumer.")?;
            0
        }
        Err(ConsumeError::Poll(failure)) => {
            log4j("ERROR", format!("{stopped}\n{failure}"), streams.err)?;
            0
        }
        Err(ref end @ (ConsumeError::Fatal(ref failure) | ConsumeError::AfterSetup(ref failure))) => {
            if matches!(end, ConsumeError::AfterSetup(_)) {
                writeln!(streams.err, "Processed a total of {count} messages")?;
            }
            let text = format!("Unknown error when running consumer:  ({CLASS})\n{failure}");
            log4j("ERROR", text, streams.err)?;
            return Err(Stop::Exit(1));
        }
    };
    writeln!(streams.err, "Processed a total of {count} messages")?;
    if options.has("enable-systest-events") {
        writeln!(streams.out, "shutdown_complete")?;
    }
    if code == 0 { Ok(()) } else { Err(Stop::Exit(code)) }
}

/// The validated command line.
struct Plan {
    properties: Properties,
    formatter: Formatter,
    partition: Option<i32>,
    start: StartAt,
    timeout: Option<Duration>,
}

impl Plan {
    fn from_options(has_schemas: bool, options: &Options, streams: &mut Streams<'_>) -> Result<Plan, Stop> {
        let has = |name| options.has(name);
        let usage_error = |message: &str| Err(Stop::Usage(message.to_owned()));
        exactly_one_of(options, &["topic", "include"])?;
        let partition: Option<i32> =
            if has("partition") { options.number("partition").map_err(Stop::uncaught_option)? } else { None };
        if partition.is_some() {
            if !has("topic") {
                return usage_error("The topic is required when partition is specified.");
            }
            if has("from-beginning") && has("offset") {
                return usage_error("Options from-beginning and offset cannot be specified together.");
            }
        } else if has("offset") {
            return usage_error("The partition is required when offset is specified.");
        }
        require(options, &["bootstrap-server"])?;
        let property_option = name_in_use_old_first(options, "consumer-property", "command-property")?;
        let file = name_in_use_old_first(options, "consumer.config", "command-config")?;
        for (new, used) in [("command-property", property_option), ("command-config", file)] {
            if used != new {
                // Kafka prints this among the records, which breaks the pipelines that were written for 3.x.
                writeln!(
                    streams.err,
                    "Option --{used} is deprecated and will be removed in a future version. Use --{new} instead."
                )?;
            }
        }
        let mut properties = match options.value(file).map_err(Stop::uncaught_option)? {
            Some(path) => load(path).map_err(|failure| Stop::uncaught(&failure.exception, &failure.message))?,
            None => Properties::default(),
        };
        let pairs = key_values(&options.values(property_option));
        let groups = group_id(options, &properties, &pairs)?;
        for (key, value) in pairs {
            properties.set(key, value);
        }
        if groups.is_some() && partition.is_some() {
            return usage_error("Options group and partition cannot be specified together.");
        }
        match properties.get("auto.offset.reset").map(str::to_owned) {
            Some(reset) if has("from-beginning") && reset != "earliest" => {
                return Err(Stop::Failure(format!(
                    "Can't simultaneously specify --from-beginning and 'auto.offset.reset={reset}', please remove one option"
                )));
            }
            Some(_) => {}
            None => properties.set("auto.offset.reset", if has("from-beginning") { "earliest" } else { "latest" }),
        }
        if properties.get("client.id").is_none() {
            properties.set("client.id", "console-consumer");
        }
        if has("isolation-level") || properties.get("isolation.level").is_none() {
            let level = options.value("isolation-level").map_err(Stop::uncaught_option)?.unwrap_or_default();
            properties.set("isolation.level", level);
        }
        match groups {
            Some(group) => properties.set("group.id", group),
            // Do not leave committed offsets behind for a group that will never be used again.
            None if properties.get("enable.auto.commit").is_none() => properties.set("enable.auto.commit", "false"),
            None => {}
        }
        let start = start(options)?;
        let timeout: Option<i64> = options.number("timeout-ms").map_err(Stop::uncaught_option)?;
        let timeout = timeout.and_then(|ms| u64::try_from(ms).ok()).map(Duration::from_millis);
        let formatter = Formatter::from_options(has_schemas, options, streams)?;
        Ok(Plan { properties, formatter, partition, start, timeout })
    }
}

/// Returns the group ID, which can be set in three places and must be the same in all of them.
fn group_id(options: &Options, file: &Properties, pairs: &[(String, String)]) -> Result<Option<String>, Stop> {
    let from_flag = options.value("group").map_err(Stop::uncaught_option)?;
    let pair = pairs.iter().find(|(key, _)| key == "group.id").map(|(_, value)| value.as_str());
    let mut named: Vec<&str> = [from_flag, file.get("group.id"), pair].into_iter().flatten().collect();
    named.sort_rows();
    named.dedup();
    logbus_kafka_common::java::hash_map_order(&mut named, |group| group);
    if named.len() > 1 {
        let quoted: Vec<String> = named.iter().map(|group| format!("'{group}'")).collect();
        return Err(Stop::Usage(format!(
            "The group ids provided in different places (directly using '--group', via '--consumer-property', or via '--consumer.config') do not match. Detected group ids: {}",
            quoted.join(", ")
        )));
    }
    Ok(named.first().map(|&group| group.to_owned()))
}

fn start(options: &Options) -> Result<StartAt, Stop> {
    if !options.has("offset") {
        return Ok(if options.has("from-beginning") { StartAt::Earliest } else { StartAt::Latest });
    }
    let text = options.value("offset").map_err(Stop::uncaught_option)?.unwrap_or_default();
    match text.to_ascii_lowercase().as_str() {
        "earliest" => Ok(StartAt::Earliest),
        "latest" => Ok(StartAt::Latest),
        _ => match text.parse::<i64>() {
            Ok(offset) if offset >= 0 => Ok(StartAt::Offset(offset)),
            _ => Err(Stop::Usage(format!(
                "The provided offset value '{text}' is incorrect. Valid values are 'earliest', 'latest', or a non-negative long."
            ))),
        },
    }
}

/// The reason why consuming stopped early.
enum ConsumeError {
    Timeout,
    /// The timeout interrupted a poll that was waiting for a broker.
    Stalled,
    /// The reader closed stdout.
    Closed,
    /// A poll error. It is logged, and the tool still exits with 0.
    Poll(Failure),
    /// A setup error.
    Fatal(Failure),
    /// An error after the consumer was created. The message count is printed first.
    AfterSetup(Failure),
}

impl From<io::Error> for ConsumeError {
    fn from(_: io::Error) -> ConsumeError {
        ConsumeError::Closed
    }
}

async fn consume(
    plan: &Plan,
    options: &Options,
    count: &mut u64,
    streams: &mut Streams<'_>,
) -> Result<(), ConsumeError> {
    let fatal = |error: logbus_client::ClientError| {
        ConsumeError::Fatal(Failure::from_ops_error(&OpsError::Client(error), "consumer"))
    };
    let illegal =
        |error: OptionError| ConsumeError::Fatal(Failure::new("joptsimple.OptionException", error.to_string()));
    let bootstrap = options.value("bootstrap-server").map_err(illegal)?;
    let config = resolved(bootstrap, &plan.properties).map_err(fatal)?.patient();
    let settings = ConsumerConfig::from_properties(&plan.properties).map_err(fatal)?;
    let cluster = Cluster::new(config);
    let late =
        |error: OptionError| ConsumeError::AfterSetup(Failure::new("joptsimple.OptionException", error.to_string()));
    let limit: Option<i64> = options.number("max-messages").map_err(late)?;
    if limit != Some(0) && !wait_for_broker(&cluster, plan.timeout.unwrap_or(Duration::MAX)).await {
        return Err(ConsumeError::Timeout);
    }

    let topics = match options.value("include").map_err(illegal)? {
        Some(pattern) => matching_topics(&cluster, pattern, &settings).await?,
        None => vec![options.value("topic").map_err(illegal)?.unwrap_or_default().to_owned()],
    };
    let mut consumer = match plan.partition {
        Some(partition) => {
            let at = topics.into_iter().map(|topic| ((topic, partition), plan.start)).collect();
            Consumer::assign(cluster, settings, at).await.map_err(fatal)?
        }
        None if settings.group.is_some() => Consumer::subscribe(cluster, settings, topics).map_err(fatal)?,
        None => {
            // Without a group there are no other members, so assign every partition.
            let start = settings.reset.unwrap_or(StartAt::Latest);
            let mut at = Vec::new();
            for topic in topics {
                let known = cluster.topic(&topic, true).await.map_err(fatal)?;
                at.extend(known.partitions.iter().map(|p| ((topic.clone(), p.index), start)));
            }
            Consumer::assign(cluster, settings, at).await.map_err(fatal)?
        }
    };
    let result = poll_loop(plan, &mut consumer, limit, count, options.has("skip-message-on-error"), streams).await;
    // An interrupted poll may have fetched records that were not printed, and closing would commit them.
    if !matches!(result, Err(ConsumeError::Stalled)) {
        consumer.seek_to_unused();
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, consumer.close()).await;
    }
    result
}

async fn matching_topics(
    cluster: &Cluster,
    pattern: &str,
    settings: &ConsumerConfig,
) -> Result<Vec<String>, ConsumeError> {
    let invalid = |error: SyntaxError| Failure::new("java.util.regex.PatternSyntaxException", error.to_string());
    let pattern = JavaRegex::whole(pattern).map_err(|error| ConsumeError::Fatal(invalid(error)))?;
    let topics = subscribed(cluster, &pattern, settings).await;
    topics.map_err(|error| ConsumeError::Fatal(Failure::from_ops_error(&error.into(), "listTopics")))
}

async fn poll_loop(
    plan: &Plan,
    consumer: &mut Consumer,
    limit: Option<i64>,
    count: &mut u64,
    skip_errors: bool,
    streams: &mut Streams<'_>,
) -> Result<(), ConsumeError> {
    let limit_reached = |count: u64| limit.is_some_and(|limit| limit >= 0 && count >= limit.unsigned_abs());
    let mut last = Instant::now();
    let raw = logbus_records::Decoder::raw();
    let mut interrupted = std::pin::pin!(tokio::signal::ctrl_c());
    while !limit_reached(*count) {
        let poll_timeout = Duration::from_millis(100).min(plan.timeout.unwrap_or(Duration::MAX));
        let left = plan.timeout.map_or(Duration::MAX, |timeout| timeout.saturating_sub(last.elapsed()));
        let fetched = tokio::select! {
            fetched = poll_within(left, consumer.poll(poll_timeout)) => fetched.ok_or(ConsumeError::Stalled)?,
            _ = &mut interrupted => return Ok(()),
        };
        let fetched = fetched.map_err(|error| ConsumeError::Poll(Failure::from_ops_error(&error.into(), "fetch")))?;
        for warning in consumer.take_warnings() {
            log4j("WARN", warning, streams.err)?;
        }
        if fetched.is_empty() {
            streams.out.flush()?;
            report::flush();
            if plan.timeout.is_some_and(|timeout| last.elapsed() > timeout) {
                return Err(ConsumeError::Timeout);
            }
            continue;
        }
        for records in fetched {
            if limit_reached(*count) {
                // Do not commit records that were not printed.
                consumer.used_until(&records.topic, records.partition, records.start());
                continue;
            }
            let mut failed = None;
            let spans: Vec<(i64, TimestampType)> = batches(records.raw())
                .map_while(Result::ok)
                .map(|(header, _)| (header.last_offset().0, header.timestamp_type()))
                .collect();
            let timestamp_type = |offset: i64| {
                let batch = spans.partition_point(|(last, _)| *last < offset);
                spans.get(batch).map_or(TimestampType::CreateTime, |(_, timestamp_type)| *timestamp_type)
            };
            let next = records.for_each(|record| {
                if limit_reached(*count) {
                    return false;
                }
                *count += 1;
                let written = if report::is_json() {
                    report::line(|| {
                        let decoder = plan.formatter.decoder().unwrap_or(&raw);
                        logbus_cli_common::record_json::decoded_document(
                            &records.topic,
                            records.partition,
                            record,
                            decoder,
                        )
                    });
                    if report::is_output_closed() { Err(io::ErrorKind::BrokenPipe.into()) } else { Ok(()) }
                } else {
                    report::line(|| serde_json::Value::Null);
                    plan.formatter.write(
                        &records.topic,
                        records.partition,
                        timestamp_type(record.offset.0),
                        record,
                        None,
                        streams.out,
                    )
                };
                match written {
                    Ok(()) => !limit_reached(*count),
                    Err(error) if error.kind() == io::ErrorKind::InvalidData && skip_errors => true,
                    Err(error) => {
                        failed = Some(error);
                        false
                    }
                }
            });
            let next = next.map_err(|error| ConsumeError::Poll(Failure::from_ops_error(&error.into(), "fetch")))?;
            match failed {
                Some(error) if error.kind() == io::ErrorKind::InvalidData => {
                    let failure =
                        Failure::new("org.apache.kafka.common.errors.SerializationException", error.to_string());
                    return Err(ConsumeError::Fatal(failure));
                }
                Some(_) => return Err(ConsumeError::Closed),
                None => consumer.used_until(&records.topic, records.partition, next),
            }
        }
        if let Some(decoder) = plan.formatter.decoder() {
            schemas::log_warnings(decoder, streams.err)?;
        }
        last = Instant::now();
    }
    Ok(())
}
