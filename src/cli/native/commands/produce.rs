//! `logbus produce`.

mod encoding;
mod one_record;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use self::encoding::Lines;
use serde_json::json;

use crate::connection::{ConnectionArgs, block_on};
use crate::error::{CliError, Exit};
use crate::output::print_json;
use crate::{display, note};
use logbus_cli_common::lines::ByteOrderMark;
use logbus_client::{Cluster, Producer, ProducerConfig, Topics};
use logbus_config::table::nearest_of;
use logbus_model::{ErrorCode, TimestampMs, plural};
use logbus_record_io::produce::{ReplayCheck, Sender, Totals, is_word};
use logbus_transfer::copy::readable_configs;
use logbus_transfer::transfer::Expiry;

const TRANSACTIONAL_ID: &str = "transactional.id";

/// Produce records from the lines of stdin or a file
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Topic to write to
    topic: String,
    /// Read this file instead of stdin; lines may end with LF, CR or CRLF
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Send the whole file or stdin as one record, with its bytes unchanged
    #[arg(long, conflicts_with = "key_separator")]
    one_record: bool,
    /// Send one record with this value, and read no input
    #[arg(long, value_name = "TEXT", conflicts_with_all = ["file", "one_record", "key_separator"])]
    value: Option<String>,
    /// Format of the lines [default: text, but indented JSON and a key after -k are refused]
    #[arg(long, value_enum, value_name = "FORMAT")]
    input_format: Option<InputFormat>,
    /// With --input-format json, choose partitions by key instead of keeping those of the lines
    #[arg(long, conflicts_with = "partition")]
    repartition: bool,
    /// Separator between key and value; every line must contain it
    #[arg(short = 'k', long, value_name = "TEXT")]
    key_separator: Option<String>,
    /// Key for all records
    #[arg(long, value_name = "TEXT", conflicts_with = "key_separator")]
    key: Option<String>,
    /// Send all records to this partition, regardless of key
    #[arg(short, long, value_name = "PARTITION")]
    partition: Option<i32>,
    /// Add a header to every record; may be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE", value_parser = super::configs::parse_pair)]
    headers: Vec<(String, String)>,
    /// Text that represents a null key or value
    #[arg(long, value_name = "TEXT")]
    null: Option<String>,
    /// Compression codec: none, gzip, snappy, lz4 or zstd
    #[arg(short = 'z', long, value_name = "CODEC")]
    compression: Option<String>,
    /// Time to wait for more records before sending a batch [default: 5ms]
    #[arg(long, value_name = "TIME", value_parser = display::parse_duration)]
    linger: Option<Duration>,
    /// Batch size before compression [default: 256KiB]
    #[arg(long, value_name = "SIZE", value_parser = display::parse_size)]
    batch_size: Option<u64>,
    /// Required acknowledgments: all, 1 or 0
    #[arg(long, value_name = "ACKS")]
    acks: Option<String>,
    /// Set a client or producer property; may be repeated
    #[arg(short = 'X', long = "property", value_name = "NAME=VALUE", value_parser = super::configs::parse_pair)]
    properties: Vec<(String, String)>,
    /// Do not print the summary
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    schemas: encoding::Options,
    #[command(flatten)]
    connect: ConnectionArgs,
    /// Also print the summary to stdout, as a document
    #[arg(short = 'o', long, value_name = "FORMAT", value_parser = ["json"])]
    output: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum InputFormat {
    /// A value, or a key and a value
    Text,
    /// A whole record, as `logbus consume -f json` or `logbus dump-log -p -o json` writes it
    Json,
}

/// Reports the records of a dump that were not sent.
fn report_left_out(sent: &Totals, is_quiet: bool) {
    if sent.hidden > 0 && !is_quiet {
        note!("note: left out {} that consumers did not get: aborted or deleted", plural(sent.hidden, "record"));
    }
    if sent.undecided > 0 {
        note!("error: left out {} that may have been aborted or deleted", plural(sent.undecided, "record"));
        note!("hint: to send those that you know were not, remove their fields `transaction` and `deleted`");
    }
    if sent.losses > 0 {
        note!("error: the dump lacks records in {}", plural(sent.losses, "place"));
        note!("hint: its lines of the kind `damage` have the offsets");
    }
}

impl Args {
    /// Runs the command.
    pub fn run(mut self) -> Result<Exit, CliError> {
        if self.input_format == Some(InputFormat::Json) && (self.key_separator.is_some() || self.null.is_some()) {
            return Err(CliError::usage("--key-separator and --null apply only to --input-format text"));
        }
        if self.input_format == Some(InputFormat::Json) && (self.one_record || self.value.is_some()) {
            return Err(CliError::usage("--one-record and --value apply only to --input-format text"));
        }
        // In kcat and rpk, -k is the key.
        if let Some(separator) = self.key_separator.as_ref().filter(|text| is_word(text)) {
            let key = logbus_model::shell_word(separator);
            note!("warning: each line is split at `{separator}`; if that is the key, use --key {key}");
        }

        self.connect.set_extra(&self.properties);
        let (mut client, mut properties) = self.connect.settings()?;
        if self.quiet {
            client.guard.set_notice(None);
        }
        // Use larger batches than the Java default. Piped input fills them, and interactive input is no slower.
        if properties.get("batch.size").is_none() {
            properties.set("batch.size", "262144");
        }
        // The input may never end, so the timeout applies to each batch, from the time that it is complete.
        let is_typed = self.properties.iter().any(|(key, _)| key == "delivery.timeout.ms");
        if let Some(timeout) = self.connect.explicit_timeout().filter(|_| !is_typed) {
            properties.set("delivery.timeout.ms", timeout.as_millis().to_string());
        }
        let given = [
            ("compression.type", self.compression.clone()),
            ("linger.ms", self.linger.map(|t| t.as_millis().to_string())),
            ("batch.size", self.batch_size.map(|n| n.to_string())),
            ("acks", self.acks.clone()),
        ];
        for (key, value) in given.into_iter().filter_map(|(key, value)| Some((key, value?))) {
            properties.set(key, value);
        }
        if properties.get(TRANSACTIONAL_ID).is_some() {
            note!("warning: {TRANSACTIONAL_ID} is ignored, because it would fence the application that has it");
            properties.remove(TRANSACTIONAL_ID);
        }
        let config = ProducerConfig::from_properties(&properties)?;
        let only_value = match &self.value {
            Some(text) => Some(text.clone().into_bytes()),
            None if self.one_record => Some(one_record::read(self.file.as_deref(), config.max_request_size)?),
            None => None,
        };

        let started = Instant::now();
        let sent = block_on(self.send_all(Cluster::new(client), config, only_value.as_deref()))??;
        if !self.quiet {
            let expired = match sent.expired {
                0 => String::new(),
                count => format!("; {} older than the topic's retention", display::grouped(count as i64)),
            };
            note!(
                "sent {} ({}) in {}{expired}",
                plural(display::grouped(sent.records as i64), "record"),
                display::size(sent.bytes as i64),
                display::duration(started.elapsed()),
            );
        }
        if self.output.is_some() {
            let summary =
                json!({"topic": self.topic, "records": sent.records, "bytes": sent.bytes, "expired": sent.expired});
            print_json("produced", &summary)?;
        }

        report_left_out(&sent, self.quiet);
        Ok(if sent.truncated + sent.undecided + sent.losses > 0 { Exit::Partly } else { Exit::Done })
    }

    /// Reports a missing topic before the user types anything, and one that the cluster has created for this command.
    async fn prepare(&self, cluster: &Cluster, producer: &mut Producer) -> Result<(), CliError> {
        let topic = &self.topic;
        let before = cluster.metadata(Topics::Named(std::slice::from_ref(topic))).await?;
        producer.prepare(topic).await?;
        if before.topics.get(topic).is_some_and(|known| known.error == ErrorCode::UnknownTopicOrPartition) {
            let all = cluster.metadata(Topics::All).await.map(|metadata| metadata.topics).unwrap_or_default();
            let nearest = nearest_of(topic, all.keys().map(String::as_str).filter(|name| name != topic));
            let suggestion = nearest.map(|name| format!("; did you mean {name}?")).unwrap_or_default();
            note::warn(&[format!("topic {topic} did not exist, so the cluster has created it{suggestion}")]);
        }
        Ok(())
    }

    /// Returns the checks of the partitions and timestamps that JSON lines keep.
    async fn replay_check(&self, cluster: &Cluster) -> Result<ReplayCheck, CliError> {
        let partitions = cluster.topic(&self.topic, false).await?.partitions.len() as i32;
        // A producer needs no ACL to describe configs, so a failure only makes the retention unknown.
        let configs = readable_configs(cluster, &self.topic).await.unwrap_or_default();
        Ok(ReplayCheck::new(partitions, Expiry::new(&configs, TimestampMs::now().0)))
    }

    /// Sends a record with `only_value`, or else the lines of the input.
    async fn send_all(
        &self,
        cluster: Cluster,
        config: ProducerConfig,
        only_value: Option<&[u8]>,
    ) -> Result<Totals, CliError> {
        let max_request_size = config.max_request_size;
        let mut producer = Producer::new(cluster.clone(), config);
        self.prepare(&cluster, &mut producer).await?;
        let mut sent = Totals::default();
        let lines = match self.input_format.unwrap_or(InputFormat::Text) {
            InputFormat::Json => Lines::Records,
            InputFormat::Text if self.key.is_some() || self.key_separator.is_some() => Lines::KeysAndValues,
            InputFormat::Text => Lines::Values,
        };
        let mut encoders = self.schemas.encoders(&self.topic, lines, &self.connect, self.quiet).await?;
        let is_json = self.input_format == Some(InputFormat::Json);
        let replay = if is_json { Some(self.replay_check(&cluster).await?) } else { None };
        // A JSON line only describes the bytes of its record.
        let mark = if self.schemas.is_raw() && !is_json { ByteOrderMark::Keep } else { ByteOrderMark::Decode };
        let sender = Sender {
            topic: &self.topic,
            file: self.file.as_deref(),
            mark,
            is_json,
            refuses_mistakes: self.input_format.is_none(),
            repartition: self.repartition,
            replay,
            key_separator: self.key_separator.as_deref(),
            key: self.key.as_deref(),
            partition: self.partition,
            headers: &self.headers,
            null: self.null.as_deref(),
            quiet: self.quiet,
            note: note::line,
        };
        let sending = match only_value {
            Some(value) => sender.send_value(value, &mut producer, &encoders, &mut sent),
            None => sender.send_lines(&mut producer, &mut encoders, max_request_size, &mut sent),
        };
        let read = sending.await.map_err(CliError::from);
        sent.expired = sender.replay.as_ref().map_or(0, ReplayCheck::expired);

        if sent.changed > 1 {
            note!(
                "warning: {} records are sent with other bytes than were consumed",
                display::grouped(sent.changed as i64)
            );
        }
        // If a line cannot be sent, still deliver the lines before it.
        let flushed = producer.flush().await;
        if let Some(failure) = flushed.err().or_else(|| producer.failure().cloned()) {
            return Err(delivery_error(failure, &producer));
        }
        match read {
            Ok(()) => Ok(sent),
            Err(error) if sent.lines == 0 => Err(error),
            Err(error) => {
                let before = match sent.records {
                    0 => "no lines were sent".to_owned(),
                    1 => "the previous line was sent; this line and the rest were not".to_owned(),
                    n => format!(
                        "the previous {} lines were sent; this line and the rest were not",
                        display::grouped(n as i64)
                    ),
                };
                Err(error.with_details(vec![before]))
            }
        }
    }
}

fn delivery_error(error: logbus_client::ClientError, producer: &Producer) -> CliError {
    let done = producer.delivered();
    let is_invalid = error.code() == Some(ErrorCode::InvalidRecord);
    let mut error = CliError::from(error);
    if is_invalid {
        error = error.with_hint("a compacted topic needs a key in every record: add --key or --key-separator");
    }
    if done > 0 {
        error.with_details(vec![format!(
            "{} acknowledged before the error",
            plural(display::grouped(done as i64), "record")
        )])
    } else {
        error
    }
}
