//! `logbus produce`.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::connect::{Connect, block_on};
use super::error::{CliError, Exit};
use super::{display, note};
use logbus_cli_common::lines;
use logbus_cli_common::lines::LineTooLong;
use logbus_client::{Cluster, Producer, ProducerConfig, ProducerRecord};

/// A line's key and value; `None` is null.
type KeyAndValue<'a> = (Option<&'a [u8]>, Option<&'a [u8]>);

/// Send lines of stdin, or of a file, as records
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The topic
    topic: String,
    /// Read this file instead of stdin; a line ends at a line feed, a carriage return or both
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// What stands between key and value; every line must have it
    #[arg(short = 'k', long, value_name = "TEXT")]
    key_separator: Option<String>,
    /// One key for all lines
    #[arg(long, value_name = "TEXT", conflicts_with = "key_separator")]
    key: Option<String>,
    /// Send to this partition, whatever the key
    #[arg(short, long, value_name = "P")]
    partition: Option<i32>,
    /// Header of every record; may be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE", value_parser = super::configs::parse_pair)]
    headers: Vec<(String, String)>,
    /// Text that stands for null
    #[arg(long, value_name = "TEXT")]
    null: Option<String>,
    /// none, gzip, snappy, lz4, zstd
    #[arg(short = 'z', long, value_name = "CODEC")]
    compression: Option<String>,
    /// How long a batch waits for more [default: 5ms]
    #[arg(long, value_name = "TIME", value_parser = display::parse_duration)]
    linger: Option<Duration>,
    /// Bytes of a batch before compression [default: 256KiB]
    #[arg(long, value_name = "SIZE", value_parser = display::parse_size)]
    batch_size: Option<u64>,
    /// all, 1 or 0
    #[arg(long, value_name = "ACKS")]
    acks: Option<String>,
    /// Producer setting by its Java name; may be repeated
    #[arg(short = 'X', long = "property", value_name = "NAME=VALUE", value_parser = super::configs::parse_pair)]
    properties: Vec<(String, String)>,
    /// Say nothing when done
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Args {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        let (client, mut properties) = self.connect.settings()?;
        // A stream of lines fills larger batches than the Java default, at no cost to who types by hand.
        if properties.get("batch.size").is_none() {
            properties.set("batch.size", "262144");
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
        note::remarks("-X", &self.properties.iter().cloned().collect());
        let config = ProducerConfig::from_properties(&properties)?;
        let max_request_size = config.max_request_size;
        let producer = Producer::new(Cluster::new(client), config);
        let started = Instant::now();
        let sent = block_on(self.send_all(producer, max_request_size))??;
        if !self.quiet {
            note!(
                "sent {} records, {}, in {}",
                display::grouped(sent.records as i64),
                display::size(sent.bytes as i64),
                display::duration(started.elapsed()),
            );
        }
        Ok(if sent.cut > 0 { Exit::Partly } else { Exit::Done })
    }

    async fn send_all(&self, mut producer: Producer, max_request_size: usize) -> Result<Sent, CliError> {
        // A topic that is not there is said before anybody types a line.
        producer.prepare(&self.topic).await?;
        let mut sent = Sent::default();
        let read = self.send_lines(&mut producer, max_request_size, &mut sent).await;
        // What was read before a line that cannot be sent is sent all the same.
        let flushed = producer.flush().await;
        if let Some(failure) = flushed.err().or_else(|| producer.failure().cloned()) {
            return Err(undelivered(failure, &producer));
        }
        match read {
            Ok(()) => Ok(sent),
            Err(error) if sent.lines == 0 => Err(error),
            Err(error) => {
                let before = match sent.records {
                    0 => "no line was sent".to_owned(),
                    1 => "the line before it was sent; it and what follows were not".to_owned(),
                    n => format!(
                        "the {} lines before it were sent; it and what follows were not",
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
        max_request_size: usize,
        sent: &mut Sent,
    ) -> Result<(), CliError> {
        let file = self.file.as_deref();
        let mut input = lines::read(file, max_request_size)
            .map_err(|e| CliError::file("open", file.unwrap_or(std::path::Path::new("stdin")), &e))?;
        let headers: Vec<(&[u8], Option<&[u8]>)> =
            self.headers.iter().map(|(k, v)| (k.as_bytes(), Some(v.as_bytes()))).collect();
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
                if lines::is_cut(line, file) {
                    note!("line {line_number} was not sent: {}", lines::CUT);
                    note!("hint: -f FILE, or a pipe, takes lines of any length");
                    sent.cut += 1;
                    continue;
                }
                if all_text && !is_text && std::str::from_utf8(line).is_err() {
                    all_text = false;
                    if !self.quiet {
                        note!("note: line {line_number} is not UTF-8; bytes are sent as they are");
                    }
                }
                let (key, value) = self.split(line, line_number)?;
                let record = ProducerRecord {
                    topic: &self.topic,
                    partition: self.partition,
                    timestamp: None,
                    key,
                    value,
                    headers: &headers,
                };
                producer.send(&record).await.map_err(|e| CliError::from(e).about(&format!("line {line_number}")))?;
                sent.records += 1;
                sent.bytes += line.len() as u64;
            }
        }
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
                Err(CliError::failed(format!("line {number} has no key: there is no `{separator}` in `{shown}`"))
                    .with_hint(
                        "--key-separator names what stands between key and value; leave it out for lines without key",
                    ))
            }
        }
    }
}

#[derive(Default)]
struct Sent {
    /// Lines that were read.
    lines: u64,
    records: u64,
    /// Lines that a terminal cut, which are not sent.
    cut: u64,
    bytes: u64,
}

fn undelivered(error: logbus_client::ClientError, producer: &Producer) -> CliError {
    let done = producer.delivered();
    let error = CliError::from(error);
    if done > 0 {
        error.with_details(vec![format!("{} records were acknowledged before", display::grouped(done as i64))])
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
    fn a_line_without_the_separator_is_named() {
        let args = args(&["--key-separator", ":"]);
        assert!(args.split(b"plain", 7).is_err());
    }

    #[test]
    fn the_null_text_stands_for_no_key_and_no_value() {
        let args = args(&["--key-separator", ":", "--null", "NULL"]);
        assert_eq!(args.split(b"k:NULL", 1).unwrap(), (Some(&b"k"[..]), None));
    }
}
