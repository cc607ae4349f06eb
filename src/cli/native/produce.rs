//! `logbus produce`.

mod encoding;
mod json_line;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use self::encoding::{Encoders, Lines};
use self::json_line::JsonLine;
use super::connect::{Connect, block_on};
use super::error::{CliError, Exit};
use super::{display, note};
use logbus_cli_common::lines;
use logbus_cli_common::lines::LineTooLong;
use logbus_client::{Cluster, Producer, ProducerConfig, ProducerRecord};
use logbus_model::plural;
use logbus_records::Part;
use logbus_records::framing::is_id_header;

/// A line's key and value; `None` is null.
type KeyAndValue<'a> = (Option<&'a [u8]>, Option<&'a [u8]>);

type Header<'a> = (&'a [u8], Option<&'a [u8]>);

/// Produce records from the lines of stdin or a file
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Topic to write to
    topic: String,
    /// Read this file instead of stdin; lines may end with LF, CR or CRLF
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Format of the lines
    #[arg(long, value_enum, value_name = "FORMAT", default_value = "text")]
    input_format: InputFormat,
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
    /// Set a producer property; may be repeated
    #[arg(short = 'X', long = "property", value_name = "NAME=VALUE", value_parser = super::configs::parse_pair)]
    properties: Vec<(String, String)>,
    /// Do not print the summary
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    schemas: encoding::Options,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum InputFormat {
    /// A value, or a key and a value
    Text,
    /// A whole record, as `logbus consume -f json` writes it
    Json,
}

impl Args {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        if self.input_format == InputFormat::Json && (self.key_separator.is_some() || self.null.is_some()) {
            return Err(CliError::usage("--key-separator and --null apply only to --input-format text"));
        }
        let (client, mut properties) = self.connect.settings()?;
        // Use larger batches than the Java default. Piped input fills them, and interactive input is no slower.
        if properties.get("batch.size").is_none() {
            properties.set("batch.size", "262144");
        }
        // The input may never end, so the timeout applies to each batch, from the time that it is complete.
        if let Some(timeout) = self.connect.explicit_timeout() {
            properties.set("delivery.timeout.ms", timeout.as_millis().to_string());
        }
        let given = [
            ("compression.type", self.compression.clone()),
            ("linger.ms", self.linger.map(|t| t.as_millis().to_string())),
            ("batch.size", self.batch_size.map(|n| n.to_string())),
            ("acks", self.acks.clone()),
        ];
        for (key, value) in self
            .properties
            .clone()
            .into_iter()
            .chain(given.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))))
        {
            properties.set(key, value);
        }
        note::warn_about_properties("-X", &self.properties.iter().cloned().collect());
        let config = ProducerConfig::from_properties(&properties)?;
        let max_request_size = config.max_request_size;
        let producer = Producer::new(Cluster::new(client), config);
        let started = Instant::now();
        let sent = block_on(self.send_all(producer, max_request_size))??;
        if !self.quiet {
            note!(
                "sent {} ({}) in {}",
                plural(display::grouped(sent.records as i64), "record"),
                display::size(sent.bytes as i64),
                display::duration(started.elapsed()),
            );
        }
        Ok(if sent.truncated > 0 { Exit::Partly } else { Exit::Done })
    }

    async fn send_all(&self, mut producer: Producer, max_request_size: usize) -> Result<Totals, CliError> {
        // Report a missing topic before the user types anything.
        producer.prepare(&self.topic).await?;
        let mut sent = Totals::default();
        let lines = match self.input_format {
            InputFormat::Json => Lines::Records,
            InputFormat::Text if self.key.is_some() || self.key_separator.is_some() => Lines::KeysAndValues,
            InputFormat::Text => Lines::Values,
        };
        let mut encoders = self.schemas.encoders(&self.topic, lines, &self.connect, self.quiet).await?;
        let read = self.send_lines(&mut producer, &mut encoders, max_request_size, &mut sent).await;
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

    async fn send_lines(
        &self,
        producer: &mut Producer,
        encoders: &mut Encoders,
        max_request_size: usize,
        sent: &mut Totals,
    ) -> Result<(), CliError> {
        let file = self.file.as_deref();
        let mut input = lines::read(file, max_request_size)
            .map_err(|e| CliError::file("open", file.unwrap_or(std::path::Path::new("stdin")), &e))?;
        let headers: Vec<Header<'_>> = self.headers.iter().map(|(k, v)| (k.as_bytes(), Some(v.as_bytes()))).collect();
        let mut all_text = true;
        loop {
            let chunk = tokio::select! {
                chunk = input.recv() => chunk,
                driven = producer.drive() => {
                    driven?;
                    continue;
                }
                _ = tokio::signal::ctrl_c() => None,
            };
            let Some(chunk) = chunk else { return Ok(()) };
            if chunk.as_ref().is_err_and(LineTooLong::is) {
                sent.lines += 1;
                let message = format!("line {} is longer than max.request.size={max_request_size}", sent.lines);
                return Err(CliError::failed(message).with_hint(
                    "each line becomes one record: check the input's line endings, or raise the limit with -X max.request.size=BYTES",
                ));
            }
            let chunk = chunk?;
            let is_text = !all_text || std::str::from_utf8(&chunk).is_ok();
            for line in lines::lines(&chunk) {
                sent.lines += 1;
                let line_number = sent.lines;
                if lines::is_truncated(line, file) {
                    note!("line {line_number} was not sent: {}", lines::TRUNCATED_BY_TERMINAL);
                    note!("hint: use -f FILE or a pipe for longer lines");
                    sent.truncated += 1;
                    continue;
                }
                if all_text && !is_text && std::str::from_utf8(line).is_err() {
                    all_text = false;
                    if !self.quiet {
                        note!("note: line {line_number} is not valid UTF-8; its bytes are sent unchanged");
                    }
                }
                let is_json = self.input_format == InputFormat::Json || encoders.encodes_values();
                if is_json && line.trim_ascii().is_empty() && self.null.as_deref().map(str::as_bytes) != Some(line) {
                    continue;
                }
                let result = match self.input_format {
                    InputFormat::Text => {
                        self.send_text(self.split(line, line_number)?, &headers, producer, encoders).await
                    }
                    InputFormat::Json => self.send_json(line, &headers, producer, encoders).await,
                };
                result.map_err(|error| error.about(&format!("line {line_number}")))?;
                if let Some(part) = encoders.take_changed() {
                    sent.changed += 1;
                    if sent.changed == 1 {
                        note!(
                            "warning: line {line_number}: the {} is sent with other bytes than were consumed",
                            part.name()
                        );
                        note!(
                            "hint: it was edited, or it was serialized in another way; `consume --raw` gives an exact copy"
                        );
                    }
                }
                sent.records += 1;
                sent.bytes += line.len() as u64;
            }
        }
    }

    async fn send_text(
        &self,
        (key, value): KeyAndValue<'_>,
        headers: &[Header<'_>],
        producer: &mut Producer,
        encoders: &Encoders,
    ) -> Result<(), CliError> {
        let encode = |part, text: Option<&[u8]>| text.map_or(Ok(None), |text| encoders.encode_text(part, text));
        let (encoded_key, encoded_value) = (encode(Part::Key, key)?, encode(Part::Value, value)?);
        let (key, value) = (encoded_key.as_deref().or(key), encoded_value.as_deref().or(value));
        let record =
            ProducerRecord { topic: &self.topic, partition: self.partition, timestamp: None, key, value, headers };
        producer.send(&record).await?;
        Ok(())
    }

    async fn send_json(
        &self,
        line: &[u8],
        added_headers: &[Header<'_>],
        producer: &mut Producer,
        encoders: &mut Encoders,
    ) -> Result<(), CliError> {
        let invalid = |why: String| {
            CliError::failed(why).with_hint(
                "a line must be a record as `logbus consume -f json` writes it; omit --input-format for plain values",
            )
        };
        let line = JsonLine::parse(line).map_err(invalid)?;
        let mut headers = line.headers().map_err(invalid)?;
        let mut encoded = [None, None];
        for part in [Part::Key, Part::Value] {
            let data = line.data(part).map_err(invalid)?;
            if encoders.is_explicit(part)
                && matches!(data, json_line::Data::Json(_) | json_line::Data::Decoded(_))
                && !encoders.keeps_original(part, &data)
            {
                headers.retain(|(name, _)| !is_id_header(part, name));
            }
            let in_header = headers.iter().any(|(name, _)| is_id_header(part, name));
            encoded[part as usize] = encoders.encode_data(part, data, in_header).await?;
        }
        let key = match &self.key {
            Some(key) => {
                Some(encoders.encode_text(Part::Key, key.as_bytes())?.unwrap_or_else(|| key.clone().into_bytes()))
            }
            None => encoded[Part::Key as usize].take(),
        };
        let own_headers = headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref()));
        let record = ProducerRecord {
            topic: &self.topic,
            partition: self.partition.or(line.partition.filter(|_| !self.repartition)),
            timestamp: line.timestamp().map_err(invalid)?,
            key: key.as_deref(),
            value: encoded[Part::Value as usize].as_deref(),
            headers: &own_headers.chain(added_headers.iter().copied()).collect::<Vec<_>>(),
        };
        producer.send(&record).await.map(drop).map_err(|error| {
            let is_missing = error.code() == Some(logbus_model::ErrorCode::UnknownTopicOrPartition);
            let error = CliError::from(error);
            if is_missing { error.with_hint("--repartition chooses partitions by key") } else { error }
        })
    }

    fn split<'a>(&'a self, line: &'a [u8], number: u64) -> Result<KeyAndValue<'a>, CliError> {
        let null = |text: &'a [u8]| (self.null.as_deref().map(str::as_bytes) != Some(text)).then_some(text);
        let Some(separator) = &self.key_separator else {
            return Ok((self.key.as_deref().map(str::as_bytes), null(line)));
        };
        match memchr::memmem::find(line, separator.as_bytes()) {
            Some(at) => Ok((null(&line[..at]), null(&line[at + separator.len()..]))),
            None => {
                let shown: String = String::from_utf8_lossy(line).chars().take(60).collect();
                Err(CliError::failed(format!(
                    "line {number} has no key: separator `{separator}` not found in `{shown}`"
                ))
                .with_hint("check --key-separator, or omit it if the lines have no keys"))
            }
        }
    }
}

#[derive(Default)]
struct Totals {
    /// Number of lines read.
    lines: u64,
    records: u64,
    /// Number of lines that the terminal truncated, which are not sent.
    truncated: u64,
    /// Number of records whose key or value differs from the one that was consumed.
    changed: u64,
    bytes: u64,
}

fn delivery_error(error: logbus_client::ClientError, producer: &Producer) -> CliError {
    let done = producer.delivered();
    let error = CliError::from(error);
    if done > 0 {
        error.with_details(vec![format!(
            "{} acknowledged before the error",
            plural(display::grouped(done as i64), "record")
        )])
    } else {
        error
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: Args,
    }

    fn args(words: &[&str]) -> Args {
        Line::parse_from([&["produce", "clicks"], words].concat()).args
    }

    #[test]
    fn key_and_value_are_split_at_the_first_separator() {
        let args = args(&["--key-separator", ":"]);
        assert_eq!(args.split(b"k:v:w", 1).unwrap(), (Some(&b"k"[..]), Some(&b"v:w"[..])));
    }

    #[test]
    fn rejects_a_line_without_the_separator() {
        let args = args(&["--key-separator", ":"]);
        assert!(args.split(b"plain", 7).is_err());
    }

    #[test]
    fn null_marker_produces_a_null_value() {
        let args = args(&["--key-separator", ":", "--null", "NULL"]);
        assert_eq!(args.split(b"k:NULL", 1).unwrap(), (Some(&b"k"[..]), None));
    }
}
