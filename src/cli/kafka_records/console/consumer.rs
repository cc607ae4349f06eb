//! `kafka-console-consumer.sh` (`org.apache.kafka.tools.consumer.ConsoleConsumer`).

use std::io;
use std::time::{Duration, Instant};

use crate::console::formatter::Formatter;
use crate::console::output::Output;
use crate::console::{options as reading, schemas};
use crate::waiting::{CLOSE_TIMEOUT, poll_within, wait_for_broker};
use logbus_cli_common::commits::{Commits, Outcome, SHORT_WAIT};
use logbus_cli_common::interrupt::Interrupt;
use logbus_client::{ClientError, Cluster, Consumer, ConsumerConfig, PartitionRecords, Properties, StartAt};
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
    let interrupt = Interrupt::listen()?;
    let done = block_on(async { Ok(consume(&plan, &options, &interrupt, &mut count, streams).await) })?;

    let stopped = format!("Error processing message, terminating consumer process:  ({CLASS})");
    let code = match done {
        Ok(()) => interrupt.signal().map_or(0, |signal| signal.exit_code()),
        Err(ConsumeError::Timeout | ConsumeError::Stalled) => {
            let timeout = "org.apache.kafka.common.errors.TimeoutException";
            log4j("ERROR", format!("{stopped}\n{timeout}"), streams.err)?;
            0
        }
        Err(ConsumeError::Unwritable(error)) => {
            writeln!(streams.err, "Unable to write to standard out, closing consumer.")?;
            interrupt.signal().map_or(u8::from(error.kind() != io::ErrorKind::BrokenPipe), |signal| signal.exit_code())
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
    /// Stdout is closed or full.
    Unwritable(io::Error),
    /// A poll error. It is logged, and the tool still exits with 0.
    Poll(Failure),
    /// A setup error.
    Fatal(Failure),
    /// An error after the consumer was created. The message count is printed first.
    AfterSetup(Failure),
}

impl From<io::Error> for ConsumeError {
    fn from(error: io::Error) -> ConsumeError {
        ConsumeError::Unwritable(error)
    }
}

impl From<ClientError> for ConsumeError {
    fn from(error: ClientError) -> ConsumeError {
        ConsumeError::Poll(Failure::from_ops_error(&error.into(), "fetch"))
    }
}

async fn consume(
    plan: &Plan,
    options: &Options,
    interrupt: &Interrupt,
    count: &mut u64,
    streams: &mut Streams<'_>,
) -> Result<(), ConsumeError> {
    let Opened { mut consumer, commits, limit } = tokio::select! {
        opened = open(plan, options) => opened?,
        _ = interrupt.wait() => return Ok(()),
    };

    let skips_errors = options.has("skip-message-on-error");
    let out = Output::new(streams.out, interrupt);
    let mut reader = Reader { plan, interrupt, limit, skips_errors, commits, count, out, err: streams.err };
    let result = reader.read(&mut consumer).await;

    // A broker that has stalled a poll would stall this too.
    let limit = if matches!(result, Err(ConsumeError::Stalled)) { SHORT_WAIT } else { CLOSE_TIMEOUT };
    consumer.seek_to_unused();
    reader.commit(&mut consumer, limit).await;
    let _ = tokio::time::timeout(limit, consumer.close()).await;
    result
}

/// A consumer that has not polled yet.
struct Opened {
    consumer: Consumer,
    commits: Option<Commits>,
    limit: Option<i64>,
}

async fn open(plan: &Plan, options: &Options) -> Result<Opened, ConsumeError> {
    let fatal = |error: ClientError| ConsumeError::Fatal(Failure::from_ops_error(&OpsError::Client(error), "consumer"));
    let illegal =
        |error: OptionError| ConsumeError::Fatal(Failure::new("joptsimple.OptionException", error.to_string()));
    let bootstrap = options.value("bootstrap-server").map_err(illegal)?;
    let config = resolved(bootstrap, &plan.properties).map_err(fatal)?.patient();
    let mut settings = ConsumerConfig::from_properties(&plan.properties).map_err(fatal)?;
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
    let mut commits = None;
    let consumer = match plan.partition {
        Some(partition) => {
            let at = topics.into_iter().map(|topic| ((topic, partition), plan.start)).collect();
            Consumer::assign(cluster, settings, at).await.map_err(fatal)?
        }
        None if settings.group.is_some() => {
            commits = Commits::take_over(&mut settings);
            Consumer::subscribe(cluster, settings, topics).map_err(fatal)?
        }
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
    Ok(Opened { consumer, commits, limit })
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

/// Prints the records of a consumer.
struct Reader<'a> {
    plan: &'a Plan,
    interrupt: &'a Interrupt,
    limit: Option<i64>,
    skips_errors: bool,
    commits: Option<Commits>,
    count: &'a mut u64,
    out: Output,
    err: &'a mut dyn io::Write,
}

impl Reader<'_> {
    fn must_stop(&self) -> bool {
        self.limit.is_some_and(|limit| limit >= 0 && *self.count >= limit.unsigned_abs()) || self.interrupt.is_set()
    }

    async fn read(&mut self, consumer: &mut Consumer) -> Result<(), ConsumeError> {
        let interrupt = self.interrupt;
        let mut last = Instant::now();
        while !self.must_stop() {
            let fetched = tokio::select! {
                fetched = self.poll(consumer, &mut last) => fetched?,
                _ = interrupt.wait() => return Ok(()),
            };

            let printed = fetched.iter().try_for_each(|records| self.print(records, consumer));
            self.out.flush()?;
            printed?;
            if let Some(commits) = &mut self.commits {
                commits.after_flush(consumer, self.out.bytes());
            }

            if let Some(decoder) = self.plan.formatter.decoder() {
                schemas::log_warnings(decoder, self.err)?;
            }
            if !fetched.is_empty() {
                last = Instant::now();
            } else if self.plan.timeout.is_some_and(|timeout| last.elapsed() > timeout) {
                return Err(ConsumeError::Timeout);
            }
        }
        Ok(())
    }

    /// Polls once. `last` is the start of the timeout, which a rebalance restarts.
    async fn poll(
        &mut self,
        consumer: &mut Consumer,
        last: &mut Instant,
    ) -> Result<Vec<PartitionRecords>, ConsumeError> {
        let timeout = self.plan.timeout.unwrap_or(Duration::MAX);
        let polling = consumer.poll(timeout.min(Duration::from_millis(100)));
        let fetched =
            poll_within(timeout.saturating_sub(last.elapsed()), polling).await.ok_or(ConsumeError::Stalled)??;
        for warning in consumer.take_warnings() {
            log4j("WARN", warning, self.err)?;
        }

        let rebalances = consumer.take_rebalances();
        if let Some(commits) = &mut self.commits {
            commits.after_poll(consumer, &rebalances, &fetched).await?;
        }
        if !rebalances.is_empty() {
            *last = Instant::now();
        }
        Ok(fetched)
    }

    /// Prints records, and moves the consumer to the first one that it has left.
    fn print(&mut self, records: &PartitionRecords, consumer: &mut Consumer) -> Result<(), ConsumeError> {
        let topic = records.topic.as_str();
        let partition = records.partition;
        if self.must_stop() {
            consumer.used_until(topic, partition, records.start());
            return Ok(());
        }

        let spans: Vec<(i64, TimestampType)> = batches(records.raw())
            .map_while(Result::ok)
            .map(|(header, _)| (header.last_offset().0, header.timestamp_type()))
            .collect();
        let timestamp_type = |offset: i64| {
            let batch = spans.partition_point(|(last, _)| *last < offset);
            spans.get(batch).map_or(TimestampType::CreateTime, |(_, timestamp_type)| *timestamp_type)
        };

        let formatter = &self.plan.formatter;
        let raw = logbus_records::Decoder::raw();
        let mut failed = None;
        let next = records.for_each(|record| {
            *self.count += 1;
            let written = if report::is_json() {
                let decoder = formatter.decoder().unwrap_or(&raw);
                self.out
                    .write_json(|| logbus_cli_common::record_json::decoded_document(topic, partition, record, decoder))
            } else {
                report::count_success();
                formatter.write(topic, partition, timestamp_type(record.offset.0), record, None, &mut self.out.text)
            };

            match written {
                Err(error) if error.kind() != io::ErrorKind::InvalidData || !self.skips_errors => {
                    failed = Some(error);
                    false
                }
                _ => !self.must_stop(),
            }
        })?;

        match failed {
            Some(error) if error.kind() == io::ErrorKind::InvalidData => {
                let class = "org.apache.kafka.common.errors.SerializationException";
                Err(ConsumeError::Fatal(Failure::new(class, error.to_string())))
            }
            Some(error) => Err(error.into()),
            None => {
                consumer.used_until(topic, partition, next);
                Ok(())
            }
        }
    }

    /// Commits what the reader of stdout has taken. Like Java's consumer, it only logs a failure.
    async fn commit(&mut self, consumer: &mut Consumer, limit: Duration) {
        let Some(commits) = &mut self.commits else { return };
        let finished = commits.finish(consumer, self.interrupt, limit / 2, *self.count);
        let cause = match tokio::time::timeout(limit, finished).await {
            Ok(Ok(Outcome::Committed | Outcome::Closed)) => return,
            Ok(Ok(Outcome::Unread)) => "the reader of standard out has not taken them".to_owned(),
            Ok(Ok(Outcome::Prevented)) | Err(_) => "a rebalance or an outage has prevented that".to_owned(),
            Ok(Err(error)) => error.to_string(),
        };

        let text = format!("The last records are not committed and will be read again: {cause}");
        report::missing(&text);
        let _ = log4j("WARN", text, self.err);
    }
}
