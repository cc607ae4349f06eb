//! `kafka-console-share-consumer.sh` (`org.apache.kafka.tools.consumer.ConsoleShareConsumer`).

use std::collections::VecDeque;
use std::io;
use std::time::{Duration, Instant};

use crate::console::formatter::Formatter;
use crate::console::options as reading;
use crate::console::output::Output;
use crate::waiting::{CLOSE_TIMEOUT, poll_within, wait_for_broker};
use logbus_cli_common::commits::SHORT_WAIT;
use logbus_cli_common::interrupt::Interrupt;
use logbus_cli_common::pipe;
use logbus_client::{Acknowledge, Cluster, Properties, ShareConfig, ShareConsumer, ShareRecords};
use logbus_kafka_common::cluster::{Failure, block_on, load, resolved};
use logbus_kafka_common::grammar::jopt::{Opt, OptionError, Options, Type, parse};
use logbus_kafka_common::grammar::options;
use logbus_kafka_common::grammar::usage::{
    HELP, Stop, Streams, VERSION, help_or_version, key_values, log4j, name_in_use_old_first, require,
};
use logbus_kafka_common::report;
use logbus_model::SortRows as _;
use logbus_ops::OpsError;

/// The options, in the order of the help table.
pub const OPTIONS: &[Opt] = &[
    options::BOOTSTRAP_SERVER,
    reading::COMMAND_CONFIG,
    reading::COMMAND_PROPERTY,
    Opt::required("consumer-config", Type::String, "config file", "(DEPRECATED) The old name of --command-config."),
    reading::CONSUMER_PROPERTY,
    reading::ENABLE_SYSTEST_EVENTS,
    reading::FORMATTER,
    reading::FORMATTER_CONFIG,
    Opt::required(
        "formatter-property",
        Type::String,
        "prop",
        "A formatter setting, key=value; may be repeated:\n print.timestamp=true|false\n print.key=true|false\n print.offset=true|false\n print.delivery=true|false\n print.epoch=true|false\n print.partition=true|false\n print.headers=true|false\n print.value=true|false\n key.separator=<key.separator>\n line.separator=<line.separator>\n headers.separator=<headers.separator>\n null.literal=<null.literal>\n key.deserializer=<key.deserializer>\n value.deserializer=<value.deserializer>\n headers.deserializer=<headers.deserializer>",
    ),
    Opt::required("group", Type::String, "share group id", "The share group to join."),
    HELP,
    reading::KEY_DESERIALIZER,
    reading::MAX_MESSAGES,
    reading::PROPERTY,
    Opt::flag("reject", "Reject each record, so that it is not delivered again."),
    Opt::flag("reject-message-on-error", "Reject a record that cannot be printed, and continue."),
    Opt::flag("release", "Release each record, so that it can be delivered again."),
    Opt::required("timeout-ms", Type::Integer, "timeout_ms", "Exit if no record arrives for this many milliseconds."),
    reading::TOPIC,
    reading::VALUE_DESERIALIZER,
    VERSION,
];

const CLASS: &str = "org.apache.kafka.tools.consumer.ConsoleShareConsumer";
const NAME: &str = "console-share-consumer";
const ABOUT: &str =
    "This tool helps to read data from Kafka topics using share groups and outputs it to standard output.";

/// Runs the tool.
pub fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let options = parse(OPTIONS, args).map_err(Stop::usage_option)?;
    help_or_version(&options, args.is_empty(), ABOUT, streams)?;
    let plan = Plan::from_options(&options, streams)?;
    let mut count = 0;
    let interrupt = Interrupt::listen()?;
    let done = block_on(async { Ok(consume(&plan, &options, &interrupt, &mut count, streams).await) })?;

    let mut code = interrupt.signal().map_or(0, |signal| signal.exit_code());
    let fatal = match done {
        Ok(()) => None,
        Err(ConsumeError::Timeout) => {
            let timeout = "org.apache.kafka.common.errors.TimeoutException";
            log4j(
                "ERROR",
                format!("{}\n{timeout}", termination_message("Error processing message, terminating")),
                streams.err,
            )?;
            None
        }
        Err(ConsumeError::Unwritable(error)) => {
            writeln!(streams.err, "Unable to write to standard out, closing consumer.")?;
            code = interrupt
                .signal()
                .map_or(u8::from(error.kind() != io::ErrorKind::BrokenPipe), |signal| signal.exit_code());
            None
        }
        Err(ConsumeError::Poll(failure)) => {
            log4j(
                "ERROR",
                format!("{}\n{failure}", termination_message("Error processing message, terminating")),
                streams.err,
            )?;
            None
        }
        // The consumer never started, so no message count is printed.
        Err(ConsumeError::Setup(failure)) => return Err(log_fatal_error(&failure, streams)?),
        Err(ConsumeError::Fatal(failure)) => Some(failure),
    };
    writeln!(streams.err, "Processed a total of {count} messages")?;
    if let Some(failure) = &fatal {
        return Err(log_fatal_error(failure, streams)?);
    }
    if options.has("enable-systest-events") {
        writeln!(streams.out, "shutdown_complete")?;
    }
    if code == 0 { Ok(()) } else { Err(Stop::Exit(code)) }
}

fn termination_message(what: &str) -> String {
    format!("{what} consumer process:  ({CLASS})")
}

fn log_fatal_error(failure: &Failure, streams: &mut Streams<'_>) -> io::Result<Stop> {
    log4j("ERROR", format!("Unknown error when running consumer:  ({CLASS})\n{failure}"), streams.err)?;
    Ok(Stop::Exit(1))
}

/// The validated command line.
struct Plan {
    properties: Properties,
    formatter: Formatter,
    ack_type: Acknowledge,
    topic: String,
}

impl Plan {
    fn from_options(options: &Options, streams: &mut Streams<'_>) -> Result<Plan, Stop> {
        let usage_error = |message: &str| Err(Stop::Usage(message.to_owned()));
        if !options.has("topic") {
            return usage_error("--topic is a required argument");
        }
        require(options, &["bootstrap-server"])?;
        if options.has("reject") && options.has("release") {
            return usage_error("At most one of --reject and --release may be specified.");
        }
        let property_option = name_in_use_old_first(options, "consumer-property", "command-property")?;
        let file = name_in_use_old_first(options, "consumer-config", "command-config")?;
        for (new, used) in [("command-property", property_option), ("command-config", file)] {
            if used != new {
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
        let group = group_id(options, &properties, &pairs)?;
        for (key, value) in pairs {
            properties.set(key, value);
        }
        if properties.get("client.id").is_none() {
            properties.set("client.id", NAME);
        }
        properties.set("group.id", group);
        properties.set("share.acknowledgement.mode", "explicit");
        let ack_type = match () {
            () if options.has("reject") => Acknowledge::Reject,
            () if options.has("release") => Acknowledge::Release,
            () => Acknowledge::Accept,
        };
        let formatter = Formatter::from_options(false, options, streams)?;
        let topic = options.value("topic").map_err(Stop::uncaught_option)?.unwrap_or_default().to_owned();
        Ok(Plan { properties, formatter, ack_type, topic })
    }
}

/// Returns the group ID, which can be set in three places and must be the same in all of them.
fn group_id(options: &Options, file: &Properties, pairs: &[(String, String)]) -> Result<String, Stop> {
    let from_flag = options.value("group").map_err(Stop::uncaught_option)?;
    let pair = pairs.iter().find(|(key, _)| key == "group.id").map(|(_, value)| value.as_str());
    let mut named: Vec<&str> = [from_flag, file.get("group.id"), pair].into_iter().flatten().collect();
    named.sort_rows();
    named.dedup();
    logbus_kafka_common::java::hash_map_order(&mut named, |group| group);
    if named.len() > 1 {
        let quoted: Vec<String> = named.iter().map(|group| format!("'{group}'")).collect();
        return Err(Stop::Usage(format!(
            "The group ids provided in different places (directly using '--group', via '--consumer-property', or via '--consumer-config') do not match. Detected group ids: {}",
            quoted.join(", ")
        )));
    }
    Ok(named.first().map_or(NAME, |&group| group).to_owned())
}

/// The reason why consuming stopped early.
enum ConsumeError {
    Timeout,
    /// Stdout is closed or full.
    Unwritable(io::Error),
    /// A poll error. It is logged, and the tool still exits with 0.
    Poll(Failure),
    /// An error before the consumer was created.
    Setup(Failure),
    /// A record that cannot be printed.
    Fatal(Failure),
}

impl From<io::Error> for ConsumeError {
    fn from(error: io::Error) -> ConsumeError {
        ConsumeError::Unwritable(error)
    }
}

async fn consume(
    plan: &Plan,
    options: &Options,
    interrupt: &Interrupt,
    count: &mut u64,
    streams: &mut Streams<'_>,
) -> Result<(), ConsumeError> {
    let illegal = |error: OptionError| Failure::new("joptsimple.OptionException", error.to_string());
    let setup = |error: logbus_client::ClientError| {
        ConsumeError::Setup(Failure::from_config_error(&error, "Failed to construct Kafka share consumer"))
    };
    let timeout: Option<i32> = options.number("timeout-ms").map_err(|error| ConsumeError::Setup(illegal(error)))?;
    let timeout = timeout.and_then(|ms| u64::try_from(ms).ok()).map(Duration::from_millis);
    let bootstrap = options.value("bootstrap-server").map_err(|error| ConsumeError::Setup(illegal(error)))?;
    let config = resolved(bootstrap, &plan.properties).map_err(setup)?.patient();
    let settings = ShareConfig::from_properties(&plan.properties).map_err(setup)?;
    let cluster = Cluster::new(config);

    // -1 means no limit. Any other negative value acts like 0.
    let limit = options.number::<i32>("max-messages").map_err(|error| ConsumeError::Fatal(illegal(error)))?;
    let limit = limit.filter(|limit| *limit != -1).map(|limit| u64::try_from(limit).unwrap_or(0));
    if limit != Some(0) {
        let has_responded = tokio::select! {
            has_responded = wait_for_broker(&cluster, timeout.unwrap_or(Duration::MAX)) => has_responded,
            _ = interrupt.wait() => return Ok(()),
        };
        if !has_responded {
            return Err(ConsumeError::Timeout);
        }
    }

    let mut consumer = ShareConsumer::subscribe(cluster, settings, vec![plan.topic.clone()]);
    let mut reader = Reader {
        plan,
        interrupt,
        limit,
        timeout,
        rejects_errors: options.has("reject-message-on-error"),
        count,
        out: Output::new(streams.out, interrupt),
        err: streams.err,
        pipe: pipe::Reader::of_stdout(),
        flushed: 0,
        printed: VecDeque::new(),
    };
    let result = reader.read(&mut consumer).await;
    reader.acknowledge_last(&mut consumer).await;

    // Closing releases the other records. A failure to close does not affect those that were printed.
    let _ = tokio::time::timeout(CLOSE_TIMEOUT, consumer.close()).await;
    result
}

/// The printed records of a partition, which are not acknowledged yet.
struct Printed {
    topic: String,
    partition: i32,
    verdicts: Vec<(i64, Acknowledge)>,
    /// The size of the output after the last of them.
    bytes: u64,
}

/// Prints records, and acknowledges those that the reader of stdout has taken.
struct Reader<'a> {
    plan: &'a Plan,
    interrupt: &'a Interrupt,
    limit: Option<u64>,
    timeout: Option<Duration>,
    rejects_errors: bool,
    count: &'a mut u64,
    out: Output,
    err: &'a mut dyn io::Write,
    pipe: pipe::Reader,
    /// The size of the output at the last flush that has succeeded.
    flushed: u64,
    printed: VecDeque<Printed>,
}

impl Reader<'_> {
    fn must_stop(&self) -> bool {
        self.limit.is_some_and(|limit| *self.count >= limit) || self.interrupt.is_set()
    }

    async fn read(&mut self, consumer: &mut ShareConsumer) -> Result<(), ConsumeError> {
        let failed = |error: logbus_client::ClientError| {
            ConsumeError::Poll(Failure::from_ops_error(&OpsError::Client(error), "fetch"))
        };
        let mut last = Instant::now();
        while !self.must_stop() {
            let poll_timeout = Duration::from_millis(100).min(self.timeout.unwrap_or(Duration::MAX));
            let left = self.timeout.map_or(Duration::MAX, |timeout| timeout.saturating_sub(last.elapsed()));
            let polled = tokio::select! {
                polled = poll_within(left, consumer.poll(poll_timeout)) => {
                    polled.ok_or(ConsumeError::Timeout)?.map_err(failed)?
                }
                _ = self.interrupt.wait() => return Ok(()),
            };

            let printed = polled.iter().try_for_each(|records| self.print(records));
            if !matches!(printed, Err(ConsumeError::Unwritable(_))) {
                self.out.flush()?;
                self.flushed = self.out.bytes();
            }
            printed?;

            // An acknowledgement cannot be taken back, and the broker sends no more records while too many lack one.
            // So this waits for the reader here, and not in a fetch.
            if let Some(oldest) = self.printed.front().filter(|_| self.printed.len() > polled.len()) {
                self.pipe.wait_for(oldest.bytes, self.flushed, SHORT_WAIT).await;
            }
            self.acknowledge_taken(consumer);
            if self.pipe.is_gone() && !self.interrupt.is_set() {
                return Err(io::Error::from(io::ErrorKind::BrokenPipe).into());
            }

            if !polled.is_empty() {
                last = Instant::now();
            } else if self.timeout.is_some_and(|timeout| last.elapsed() > timeout) {
                return Err(ConsumeError::Timeout);
            }
        }
        Ok(())
    }

    fn acknowledge_taken(&mut self, consumer: &mut ShareConsumer) {
        self.pipe.check(self.flushed);
        while let Some(printed) = self.printed.pop_front_if(|printed| printed.bytes <= self.pipe.taken()) {
            for (offset, verdict) in printed.verdicts {
                consumer.acknowledge(&printed.topic, printed.partition, offset, verdict);
            }
        }
    }

    /// Waits for the reader of stdout, and acknowledges what it has taken.
    async fn acknowledge_last(&mut self, consumer: &mut ShareConsumer) {
        tokio::select! {
            () = self.pipe.wait(self.flushed, CLOSE_TIMEOUT) => {}
            _ = self.interrupt.wait() => {}
        }
        self.pipe.wait(self.flushed, SHORT_WAIT).await;
        self.pipe.take_single_record(*self.count, self.flushed);
        self.acknowledge_taken(consumer);
    }

    /// Prints records until the message limit is reached.
    fn print(&mut self, records: &ShareRecords) -> Result<(), ConsumeError> {
        if self.must_stop() {
            return Ok(());
        }

        let topic = records.topic.as_str();
        let partition = records.partition;
        let mut verdicts = Vec::new();
        let mut failed: Option<io::Error> = None;
        let read = records.for_each(|delivery| {
            *self.count += 1;
            let delivered = Some(delivery.delivery_count);
            let written = if report::is_json() {
                self.out.write_json(|| {
                    let mut document = logbus_cli_common::record_json::document(topic, partition, delivery.record);
                    document["delivery_count"] = delivery.delivery_count.into();
                    document
                })
            } else {
                report::count_success();
                let out = &mut self.out.text;
                self.plan.formatter.write(topic, partition, delivery.times, delivery.record, delivered, out)
            };

            let verdict = match written {
                Ok(()) => self.plan.ack_type,
                Err(error) if error.kind() == io::ErrorKind::InvalidData && self.rejects_errors => {
                    let text = format!("Error processing message, rejecting this message:  ({CLASS})\n{error}");
                    failed = log4j("ERROR", text, self.err).err();
                    Acknowledge::Reject
                }
                Err(error) => {
                    failed = Some(error);
                    return false;
                }
            };
            verdicts.push((delivery.record.offset.0, verdict));
            failed.is_none() && !self.must_stop()
        });

        let printed = Printed { topic: topic.to_owned(), partition, verdicts, bytes: self.out.bytes() };
        match failed {
            Some(error) if error.kind() != io::ErrorKind::InvalidData => Err(error.into()),
            Some(error) => {
                self.printed.push_back(printed);
                let class = "org.apache.kafka.common.errors.SerializationException";
                Err(ConsumeError::Fatal(Failure::new(class, error.to_string())))
            }
            None => {
                self.printed.push_back(printed);
                read.map(drop).map_err(|error| ConsumeError::Poll(Failure::from_ops_error(&error.into(), "fetch")))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_errors_match_kafka() {
        for (line, expected) in [
            ("", ABOUT),
            ("--bootstrap-server a:1", "--topic is a required argument"),
            ("--topic t", "Missing required argument \"[bootstrap-server]\""),
            (
                "--topic t --bootstrap-server a:1 --reject --release",
                "At most one of --reject and --release may be specified.",
            ),
            (
                "--topic t --bootstrap-server a:1 --consumer-config f --command-config f",
                "Options --consumer-config and --command-config cannot be specified together.",
            ),
            ("--topic t --bootstrap-server a:1 --formatter x", "x"),
        ] {
            let (code, _, err) = logbus_kafka_common::captured::run(run, OPTIONS, line);
            assert_eq!((code, err.as_str()), (1, expected), "{line}");
        }
    }

    #[test]
    fn group_id_has_a_default_and_must_not_conflict() {
        let read = |line: &str, pairs: &[(String, String)]| {
            let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            group_id(&parse(OPTIONS, &args).unwrap(), &Properties::default(), pairs)
        };
        assert_eq!(read("", &[]).unwrap(), NAME);
        assert_eq!(read("--group g", &[]).unwrap(), "g");
        assert!(read("--group g", &[("group.id".to_owned(), "h".to_owned())]).is_err());
    }
}
