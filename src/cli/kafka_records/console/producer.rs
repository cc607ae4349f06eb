//! `kafka-console-producer.sh` (`org.apache.kafka.tools.ConsoleProducer`).

use std::io::IsTerminal;
use std::time::Duration;

use crate::console::line_reader::{LineReader, ParsedLine};
use crate::console::schemas::{self, LineSchemas};
use crate::waiting::{NotReady, wait_for_topic};
use logbus_cli_common::interrupt::Interrupt;
use logbus_cli_common::lines;
use logbus_client::{ClientError, Cluster, Producer, ProducerConfig, ProducerRecord, Properties, parse_bootstrap};
use logbus_kafka_common::cluster::{Failure, block_on, load, resolved};
use logbus_kafka_common::grammar::jopt::{Opt, OptionError, Options, Type, parse};
use logbus_kafka_common::grammar::options;
use logbus_kafka_common::grammar::usage::{
    HELP, Stop, Streams, VERSION, help_or_version, key_values, log4j, name_in_use, require,
};
use logbus_kafka_common::report;
use logbus_ops::OpsError;
use logbus_records::Part;
use logbus_schema::SchemaType;

const READER: &str = "org.apache.kafka.tools.LineMessageReader";
/// The same class before Kafka 4.0.
const OLD_READER: &str = "kafka.tools.ConsoleProducer$LineMessageReader";
/// Time for which the lines that were read may still wait for their topic after a signal.
const GRACE: Duration = Duration::from_secs(5);

/// The options, in the order of the help table.
pub const OPTIONS: &[Opt] = &[
    Opt::required(
        "batch-size",
        Type::Integer,
        "size",
        "Batch size in bytes (batch.size); --max-partition-memory-bytes overrides it.",
    )
    .or("16384"),
    options::BOOTSTRAP_SERVER,
    Opt::required(
        "command-config",
        Type::String,
        "config file",
        "A properties file for the producer; --command-property overrides it.",
    ),
    Opt::required("command-property", Type::String, "producer_prop", "A producer setting, key=value; may be repeated."),
    Opt::optional(
        "compression-codec",
        Type::String,
        "compression-codec",
        "'none', 'gzip', 'snappy', 'lz4' or 'zstd'; 'gzip' if no codec is named.",
    ),
    HELP,
    Opt::required("line-reader", Type::String, "reader_class", "The class that reads lines.").or(READER),
    Opt::required(
        "max-block-ms",
        Type::Long,
        "max block on send",
        "Maximum time that a send may block (max.block.ms).",
    )
    .or("60000"),
    Opt::required(
        "max-memory-bytes",
        Type::Long,
        "total memory in bytes",
        "Size in bytes of the buffer for unsent records (buffer.memory).",
    )
    .or("33554432"),
    Opt::required(
        "max-partition-memory-bytes",
        Type::Integer,
        "memory in bytes per partition",
        "(Deprecated) The old name of --batch-size.",
    )
    .or("16384"),
    Opt::required("message-send-max-retries", Type::Integer, "", "Maximum number of retries for a record (retries).")
        .or("3"),
    Opt::required(
        "metadata-expiry-ms",
        Type::Long,
        "metadata expiration interval",
        "Interval between metadata refreshes (metadata.max.age.ms).",
    )
    .or("300000"),
    Opt::required(
        "producer-property",
        Type::String,
        "producer_prop",
        "(DEPRECATED) The old name of --command-property.",
    ),
    Opt::required("producer.config", Type::String, "config file", "(DEPRECATED) The old name of --command-config."),
    Opt::required("property", Type::String, "prop", "(DEPRECATED) The old name of --reader-property."),
    Opt::required(
        "reader-config",
        Type::String,
        "config file",
        "A properties file for the line reader; --reader-property overrides it.",
    ),
    Opt::required(
        "reader-property",
        Type::String,
        "prop",
        "A line reader setting, key=value; may be repeated. The defaults are:\n parse.key=false\n \
         parse.headers=false\n ignore.error=false\n key.separator=\\t\n headers.delimiter=\\t\n \
         headers.separator=,\n headers.key.separator=:\n null.marker=\n\
         Full line format: \"h1:v1,h2:v2...\\tkey\\tvalue\"",
    ),
    Opt::required(
        "request-required-acks",
        Type::String,
        "request required acks",
        "Acknowledgements needed before a record counts as sent (acks).",
    )
    .or("-1"),
    Opt::required(
        "request-timeout-ms",
        Type::Integer,
        "request timeout ms",
        "Maximum time to wait for a response (request.timeout.ms).",
    )
    .or("1500"),
    Opt::required("retry-backoff-ms", Type::Long, "", "Time to wait before a retry (retry.backoff.ms).").or("100"),
    Opt::required("socket-buffer-size", Type::Integer, "size", "Size of the socket send buffer (send.buffer.bytes).")
        .or("102400"),
    Opt::flag("sync", "Wait for each record to be acknowledged before sending the next."),
    Opt::required("timeout", Type::Long, "timeout_ms", "How long a batch waits for more records (linger.ms).")
        .or("1000"),
    Opt::required("topic", Type::String, "topic", "REQUIRED: The topic to send to."),
    VERSION,
];

/// Producer configs and the options that set them. An option's default applies only if the config is unset. Later
/// entries take precedence.
const CONFIG_OPTIONS: [(&str, &str); 11] = [
    ("linger.ms", "timeout"),
    ("acks", "request-required-acks"),
    ("request.timeout.ms", "request-timeout-ms"),
    ("retries", "message-send-max-retries"),
    ("retry.backoff.ms", "retry-backoff-ms"),
    ("send.buffer.bytes", "socket-buffer-size"),
    ("buffer.memory", "max-memory-bytes"),
    ("batch.size", "batch-size"),
    ("batch.size", "max-partition-memory-bytes"),
    ("metadata.max.age.ms", "metadata-expiry-ms"),
    ("max.block.ms", "max-block-ms"),
];

/// Converts an option error that occurs after parsing. Only its message is printed.
fn option_error(error: OptionError) -> Stop {
    Stop::Failure(error.to_string())
}

/// Runs the tool.
pub fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    run_with(None, args, streams)
}

/// Runs the tool, or Confluent's for a schema type.
pub fn run_with(kind: Option<SchemaType>, args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let options = parse(OPTIONS, args).map_err(Stop::usage_option)?;
    let about = "This tool helps to read data from standard input and publish it to Kafka.";
    let about = if kind.is_some() { schemas::PRODUCER_ABOUT } else { about };
    help_or_version(&options, args.is_empty(), about, streams)?;
    require(&options, &["topic"])?;
    let file = name_in_use(&options, "command-config", "producer.config")?;
    let pairs = name_in_use(&options, "command-property", "producer-property")?;
    let reader_pairs = name_in_use(&options, "reader-property", "property")?;
    for (new, used) in [("command-property", pairs), ("command-config", file), ("reader-property", reader_pairs)] {
        if used != new && !(kind.is_some() && used == "property") {
            writeln!(
                streams.out,
                "Warning: --{used} is deprecated and will be removed in a future version. Use --{new} instead."
            )?;
        }
    }
    if options.has("max-partition-memory-bytes") {
        writeln!(
            streams.out,
            "Warning: --max-partition-memory-bytes is deprecated and will be removed in Apache Kafka 5.0. Use --batch-size instead."
        )?;
    }
    let bootstrap = match options.value("bootstrap-server").map_err(option_error)? {
        None => return Err(Stop::Usage("Error while validating the bootstrap address\n".to_owned())),
        Some(list) => list,
    };
    if parse_bootstrap(bootstrap).is_err() {
        return Err(Stop::Usage("Please provide valid host:port like host1:9091,host2:9092\n".to_owned()));
    }
    let class = options.value("line-reader").map_err(option_error)?.unwrap_or(READER);
    let kind = if options.has("line-reader") { schemas::type_of_class(class, "Reader") } else { kind };
    if class != READER && class != OLD_READER && kind.is_none() {
        return Err(Stop::Failure(format!("java.lang.ClassNotFoundException: {class}")));
    }
    let (reader, settings) = LineReader::from_options(&options, reader_pairs)?;
    let properties = properties(&options, file, pairs)?;
    let mut client = resolved(Some(bootstrap), &properties).map_err(config_error)?.patient();
    client.api_timeout = properties.millis("max.block.ms").map_err(config_error)?.unwrap_or(client.api_timeout);
    let producer = ProducerConfig::from_properties(&properties).map_err(config_error)?;
    let topic = options.value("topic").map_err(option_error)?.unwrap_or_default();
    streams.out.flush()?;

    let limits = SendLimits { max_request_size: producer.max_request_size, max_block: client.api_timeout };
    let cluster = Cluster::new(client);
    let producer = Producer::new(cluster.clone(), producer);
    block_on(async {
        let schemas = match kind {
            Some(kind) => {
                check_writable(&cluster).await.map_err(|error| Stop::Failure(error.to_string()))?;
                Some(LineSchemas::new(kind, bootstrap, topic, &settings).await?)
            }
            None => None,
        };
        send(producer, limits, topic, &reader, schemas.as_ref(), options.has("sync"), streams).await
    })
}

/// A schema must not be registered for records that will be refused. Only a connection shows whose guards apply.
async fn check_writable(cluster: &Cluster) -> Result<(), ClientError> {
    cluster.recent_metadata(&[]).await?;
    cluster.config().guard.check_change("Produce")
}

fn config_error(error: ClientError) -> Stop {
    Stop::Failure(format!("org.apache.kafka.common.config.ConfigException: {error}"))
}

fn properties(options: &Options, file: &str, pairs: &str) -> Result<Properties, Stop> {
    let mut properties = match options.value(file).map_err(option_error)? {
        Some(path) => load(path).map_err(|failure| Stop::Failure(failure.to_string()))?,
        None => Properties::default(),
    };
    for (key, value) in key_values(&options.values(pairs)) {
        properties.set(key, value);
    }
    // Honor a compression.type property, as the documentation's examples intend. Kafka's tool overwrites it with
    // `none`.
    if options.has("compression-codec") {
        let codec = options.value("compression-codec").map_err(option_error)?.unwrap_or("gzip");
        properties.set("compression.type", codec);
    }
    let codec = properties.get("compression.type").unwrap_or("none");
    if !["none", "gzip", "snappy", "lz4", "zstd"].contains(&codec) {
        return Err(Stop::Failure(format!(
            "org.apache.kafka.common.config.ConfigException: Invalid value {codec} for configuration compression.type: String must be one of: none, gzip, snappy, lz4, zstd"
        )));
    }
    if properties.get("client.id").is_none() {
        properties.set("client.id", "console-producer");
    }
    for (key, option) in CONFIG_OPTIONS {
        let number = matches!(key, "acks") || options.number::<i64>(option).is_ok();
        let text = options.value(option).map_err(option_error)?.unwrap_or_default();
        if !number {
            return Err(Stop::Failure(format!("Cannot parse argument '{text}' of option {option}")));
        }
        if options.has(option) || properties.get(key).is_none() {
            properties.set(key, text);
        }
    }
    Ok(properties)
}

/// The producer configs that the tool enforces itself.
#[derive(Clone, Copy)]
struct SendLimits {
    max_request_size: usize,
    max_block: Duration,
}

async fn send(
    mut producer: Producer,
    SendLimits { max_request_size, max_block }: SendLimits,
    topic: &str,
    reader: &LineReader,
    schemas: Option<&LineSchemas>,
    sync: bool,
    streams: &mut Streams<'_>,
) -> Result<(), Stop> {
    let prompt = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
    let interrupt = Interrupt::listen()?;
    let stdin = lines::open(None).map_err(|_| Stop::Failure("cannot read standard input".to_owned()))?;
    let mut input = lines::read(stdin, lines::ByteOrderMark::Decode, max_request_size);

    let mut number = 0;
    let mut stopped = Ok(());
    let mut has_metadata = false;
    let mut is_any_truncated = false;
    'input: while !interrupt.is_set() {
        if prompt {
            write!(streams.out, ">")?;
            streams.out.flush()?;
        }
        let chunk = loop {
            tokio::select! {
                biased;
                chunk = input.recv() => break chunk,
                _ = interrupt.wait() => break None,
                driven = producer.drive() => log_send_error(driven.map_err(send_failure), topic, &[], streams)?,
            }
        };
        let Some(chunk) = chunk else { break };
        if chunk.as_ref().is_err_and(lines::LineTooLong::is) {
            number += 1;
            let text = format!(
                "Line {number} is larger than {max_request_size}, which is the value of the max.request.size configuration."
            );
            let failure = Failure::new("org.apache.kafka.common.errors.RecordTooLargeException", text);
            if sync {
                return Err(Stop::Failure(format!("java.util.concurrent.ExecutionException: {failure}")));
            }
            log4j("ERROR", format!("Error when sending message to topic {topic} with error:\n{failure}"), streams.err)?;
            continue;
        }
        let chunk = match chunk {
            Ok(chunk) => chunk,
            Err(error) => {
                stopped = Err(error.into());
                break;
            }
        };

        for line in lines::lines(&chunk).take_while(|_| !(sync && interrupt.is_set())) {
            number += 1;
            if lines::is_truncated(line, None) {
                is_any_truncated = true;
                log4j(
                    "WARN",
                    format!("Line {number} may be incomplete: {}", lines::TRUNCATED_BY_TERMINAL),
                    streams.err,
                )?;
            }
            let parsed = match reader.parse(line, number) {
                Ok(parsed) => parsed,
                Err(message) => {
                    stopped = Err(Stop::Failure(format!("org.apache.kafka.common.KafkaException: {message}")));
                    break 'input;
                }
            };
            let encode = |part, text| schemas.map_or(Ok(None), |schemas| schemas.encode(part, text, number));
            let (key, value) = match (encode(Part::Key, parsed.key), encode(Part::Value, parsed.value)) {
                (Ok(key), Ok(value)) => (key, value),
                (Err(stop), _) | (_, Err(stop)) => {
                    stopped = Err(stop);
                    break 'input;
                }
            };
            let record = ProducerRecord {
                topic,
                key: key.as_deref().or(parsed.key),
                value: value.as_deref().or(parsed.value),
                headers: &parsed.headers,
                ..ProducerRecord::default()
            };
            let ready = if has_metadata {
                Ok(())
            } else {
                tokio::select! {
                    ready = wait_for_topic(&mut producer, topic, max_block) => ready,
                    () = async { interrupt.wait().await; tokio::time::sleep(GRACE).await } => break 'input,
                }
            };
            has_metadata = ready.is_ok();

            let mut sent = match ready {
                Ok(()) => producer.send(&record).await.map(drop).map_err(send_failure),
                Err(NotReady::Failed(error)) => Err(send_failure(error)),
                Err(NotReady::TimedOut(failure)) => Err(failure),
            };
            if sync && sent.is_ok() {
                sent = producer.flush().await.map_err(send_failure);
            }
            match sent {
                Err(failure) if sync => {
                    return Err(Stop::Failure(format!("java.util.concurrent.ExecutionException: {failure}")));
                }
                sent => log_send_error(sent, topic, std::slice::from_ref(&parsed), streams)?,
            }
            // Without its topic, each further line would wait again.
            if !has_metadata && interrupt.is_set() {
                break 'input;
            }
        }
    }

    // Like Kafka's tool, send the records that were read before an invalid line or a signal.
    let flushed = producer.flush().await;
    report::set_kind(report::ACTIONS);
    let delivered = producer.delivered();
    if delivered > 0 && flushed.is_ok() {
        let more = serde_json::Map::from_iter([("records".to_owned(), delivered.into())]);
        report::action_done_with("produce", "topic", topic, more);
    }
    log_send_error(flushed.map_err(send_failure), topic, &[], streams)?;
    stopped?;

    match interrupt.signal() {
        Some(signal) => {
            if !std::io::stdin().is_terminal() {
                report::missing(format!("interrupted after line {number}"));
            }
            Err(Stop::Exit(signal.exit_code()))
        }
        None if delivered < number || is_any_truncated => Err(Stop::Exit(1)),
        None => Ok(()),
    }
}

fn send_failure(error: ClientError) -> Failure {
    Failure::from_ops_error(&OpsError::Client(error), "produce")
}

/// Logs a failed send. The tool continues.
fn log_send_error(
    sent: Result<(), Failure>,
    topic: &str,
    record: &[ParsedLine<'_>],
    streams: &mut Streams<'_>,
) -> Result<(), Stop> {
    let Err(failure) = sent else { return Ok(()) };
    let size = |field: Option<&[u8]>| field.map_or_else(|| "null".to_owned(), |bytes| format!("{} bytes", bytes.len()));
    let (key, value) = record.first().map_or((None, None), |record| (record.key, record.value));
    let text = format!(
        "Error when sending message to topic {topic} with key: {}, value: {} with error: (org.apache.kafka.clients.producer.internals.ErrorLoggingCallback)\n{failure}",
        size(key),
        size(value),
    );
    Ok(log4j("ERROR", text, streams.err)?)
}
