//! `logbus produce`.

mod encoding;
mod one_record;
mod summary;
mod tombstone;
mod topic;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::builder::NonEmptyStringValueParser;

use self::encoding::Lines;
use crate::connection::{ConnectionArgs, block_on};
use crate::error::{CliError, Exit};
use crate::{display, note};
use logbus_cli_common::interrupt::Interrupt;
use logbus_cli_common::lines::{self, ByteOrderMark};
use logbus_client::{Cluster, Producer, ProducerConfig, Properties};
use logbus_model::{Warning, shell_word};
use logbus_record_io::produce::{Destination, InputFormat, Sender, Totals};

const TRANSACTIONAL_ID: &str = "transactional.id";

/// Produce records from the lines of stdin or a file
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("key_in_lines").conflicts_with_all(["key", "one_record", "value"]))]
pub(crate) struct Args {
    /// Topic to write to
    topic: String,
    /// Create the topic with the cluster's defaults if it does not exist
    #[arg(long, conflicts_with = "tombstone")]
    create: bool,
    /// Read this file instead of stdin; lines may end with LF, CR or CRLF
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Send the whole file or stdin as one record, with its bytes unchanged
    #[arg(long)]
    one_record: bool,
    /// Send one record with this value, and read no input
    #[arg(long, value_name = "TEXT", conflicts_with_all = ["file", "one_record"])]
    value: Option<String>,
    /// Send a null value for --key to each partition that has the key; this searches the whole topic
    #[arg(long, requires = "key", conflicts_with_all = ["file", "one_record", "value", "input_format", "null", "key_in_lines"])]
    tombstone: bool,
    /// Format of the input [default: text, but indented JSON and a .csv file are refused]
    #[arg(long, value_enum, value_name = "FORMAT")]
    input_format: Option<InputFormat>,
    /// With --input-format json, choose partitions by key instead of keeping those of the lines
    #[arg(long, conflicts_with = "partition")]
    repartition: bool,
    /// Separator between key and value; every line must contain it
    #[arg(long, value_name = "TEXT", group = "key_in_lines", value_parser = NonEmptyStringValueParser::new())]
    key_separator: Option<String>,
    /// Short for --key-separator, if the separator has no letter or digit
    #[arg(short = 'k', value_name = "TEXT", group = "key_in_lines", value_parser = parse_short_separator)]
    short_key_separator: Option<String>,
    /// With --input-format csv, the column that has the key [default: key, if the header is key,value]
    #[arg(long, value_name = "NAME", group = "key_in_lines")]
    key_column: Option<String>,
    /// With --input-format csv, send this column as the value [default: the whole row, as a JSON object]
    #[arg(long, value_name = "NAME")]
    value_column: Option<String>,
    /// Key for all records
    #[arg(long, value_name = "TEXT")]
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
    /// Send even if the topic's keys are placed differently, or if --tombstone does not find its key
    #[arg(long)]
    force: bool,
    /// Send JSON lines even if they are so old that the topic's retention may delete them at once
    #[arg(long)]
    allow_partial: bool,
    /// Set a client or producer property, such as librdkafka's partitioner; may be repeated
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

/// Refuses a word, because `-k` is the key in kcat and rpk.
fn parse_short_separator(text: &str) -> Result<String, String> {
    let word = shell_word(text);
    match text {
        "" => Err("the separator is empty".to_owned()),
        _ if text == "\\t" || !text.contains(char::is_alphanumeric) => Ok(text.to_owned()),
        _ => Err(format!(
            "-k takes a separator; use --key {word} for a key, or --key-separator {word} to split lines there"
        )),
    }
}

/// The source of the records.
enum Records {
    Input(File),
    Value(Vec<u8>),
    Tombstone,
}

impl Args {
    /// Runs the command.
    pub fn run(mut self) -> Result<Exit, CliError> {
        self.key_separator = self.key_separator.or(self.short_key_separator.take());
        self.check_format()?;

        self.connect.set_extra(&self.properties);
        let (mut client, properties) = self.connect.settings()?;
        if self.quiet {
            client.guard.set_notice(None);
        }
        let config = self.producer_config(properties)?;
        let records = self.records(config.max_request_size)?;

        let started = Instant::now();
        let sent = block_on(self.send_all(Cluster::new(client), config, records))??;
        self.report(&sent, started.elapsed())
    }

    /// Refuses options that the format of the input would ignore.
    fn check_format(&self) -> Result<(), CliError> {
        let format = self.input_format.unwrap_or(InputFormat::Text);
        let is_only_for_text = self.key_separator.is_some() || self.one_record || self.value.is_some();
        let is_csv_file =
            self.file.as_deref().and_then(Path::extension).is_some_and(|it| it.eq_ignore_ascii_case("csv"));

        if format != InputFormat::Text && is_only_for_text {
            Err(CliError::usage("--key-separator, --one-record and --value apply only to --input-format text"))
        } else if format == InputFormat::Json && self.null.is_some() {
            Err(CliError::usage("--null does not apply to --input-format json"))
        } else if format != InputFormat::Csv && (self.key_column.is_some() || self.value_column.is_some()) {
            Err(CliError::usage("--key-column and --value-column apply only to --input-format csv"))
        } else if is_csv_file && self.input_format.is_none() && !self.one_record {
            Err(CliError::usage("the file is named like CSV, but its header and its quotes would be sent as text")
                .with_hint("add --input-format csv, or --input-format text to send the lines as they are"))
        } else {
            Ok(())
        }
    }

    fn producer_config(&self, mut properties: Properties) -> Result<ProducerConfig, CliError> {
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
            let text = format!("{TRANSACTIONAL_ID} is ignored, because it would fence the application that has it");
            note::warning(&Warning::unused(text));
            properties.remove(TRANSACTIONAL_ID);
        }
        Ok(ProducerConfig { creates_topics: false, ..ProducerConfig::from_properties(&properties)? })
    }

    fn records(&self, max_request_size: usize) -> Result<Records, CliError> {
        if self.tombstone {
            return Ok(Records::Tombstone);
        }
        if let Some(text) = &self.value {
            return Ok(Records::Value(text.clone().into_bytes()));
        }

        let name = self.file.as_deref().unwrap_or(Path::new("stdin"));
        let input = lines::open(self.file.as_deref()).map_err(|error| CliError::file("open", name, &error))?;
        Ok(if self.one_record {
            Records::Value(one_record::read(input, name, max_request_size)?)
        } else {
            Records::Input(input)
        })
    }

    fn lines(&self) -> Lines {
        match self.input_format {
            _ if self.tombstone => Lines::Keys,
            Some(InputFormat::Json) => Lines::Records,
            Some(InputFormat::Csv) => Lines::KeysAndValues,
            _ if self.key.is_some() || self.key_separator.is_some() => Lines::KeysAndValues,
            _ => Lines::Values,
        }
    }

    fn sender(&self) -> Sender<'_> {
        // A JSON line only describes the bytes of its record.
        let keeps_mark = self.schemas.is_raw() && self.input_format != Some(InputFormat::Json);
        Sender {
            topic: &self.topic,
            file: self.file.as_deref(),
            mark: if keeps_mark { ByteOrderMark::Keep } else { ByteOrderMark::Decode },
            format: self.input_format,
            repartition: self.repartition,
            key_separator: self.key_separator.as_deref(),
            key_column: self.key_column.as_deref(),
            value_column: self.value_column.as_deref(),
            key: self.key.as_deref(),
            partition: self.partition,
            headers: &self.headers,
            null: self.null.as_deref(),
            force: self.force,
            allow_partial: self.allow_partial,
            quiet: self.quiet,
            note: note::line,
        }
    }

    async fn send_all(&self, cluster: Cluster, config: ProducerConfig, records: Records) -> Result<Totals, CliError> {
        let mut producer = Producer::new(cluster.clone(), config.clone());
        let exists = self.find_topic(&mut producer).await?;
        let encoders = self.schemas.encoders(&self.topic, self.lines(), &self.connect, self.quiet).await?;
        if !exists {
            self.create_topic(&cluster, &mut producer).await?;
        }
        let partitions =
            if self.tombstone { self.tombstone_partitions(&cluster, &encoders).await? } else { Vec::new() };

        // Until here a signal ends the process, which has sent nothing.
        let interrupt = Interrupt::listen()?;
        let sender = self.sender();
        let mut to = Destination::new(producer, encoders, cluster, &config);
        let mut sent = Totals::default();
        let sending = match records {
            Records::Input(input) => sender.send_input(input, &mut to, &interrupt, &mut sent).await,
            Records::Value(value) => sender.send_value(&value, &mut to, &mut sent).await,
            Records::Tombstone => sender.send_tombstones(&partitions, &mut to, &mut sent).await,
        };

        // If a line cannot be sent, still deliver the lines before it.
        summary::flush(&mut to.producer, &interrupt).await?;
        sending.map_err(|error| summary::stopped(error.into(), &sent))?;
        Ok(sent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_short_option_takes_punctuation_but_no_word() {
        for separator in [":", "\t", "\\t", " ", "=>"] {
            assert!(parse_short_separator(separator).is_ok(), "{separator}");
        }
        for key in ["key", "42", "-7", "SEP", r#"{"id":1}"#, ""] {
            assert!(parse_short_separator(key).is_err(), "{key}");
        }
    }
}
