//! Turns lines of input into records, and passes them to a producer.

mod csv_rows;
mod destination;
mod dump_line;
mod encoders;
mod input;
mod json_line;
mod kcat_line;
mod replay;
mod text_line;

use std::collections::HashMap;
use std::fmt::Arguments;
use std::fs::File;
use std::path::Path;

use self::csv_rows::CsvOptions;
pub use self::destination::Destination;
use self::dump_line::SentOffsets;
pub use self::encoders::{Chosen, Encoders, no_registry};
use self::input::{Input, Source};
use self::replay::ReplayCheck;
use logbus_actions::ActionError;
use logbus_cli_common::interrupt::Interrupt;
use logbus_cli_common::lines::{self, ByteOrderMark, LineTooLong};
use logbus_client::{LocalBoxFuture, ProducerRecord};
use logbus_model::{Warning, plural};
use logbus_records::Part;

/// A line's key and value; `None` is null.
type KeyAndValue<'a> = (Option<&'a [u8]>, Option<&'a [u8]>);

type Header<'a> = (&'a [u8], Option<&'a [u8]>);

/// The format of the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum InputFormat {
    /// A value, or a key and a value
    Text,
    /// A whole record, as `logbus consume -f json`, `logbus dump-log -p -o json` or `kcat -J` writes it
    Json,
    /// A header row, then rows that become JSON objects
    Csv,
}

/// The input of `produce`, and how its lines become records.
pub struct Sender<'a> {
    /// The topic to write to.
    pub topic: &'a str,
    /// The name of the input, or `None` for stdin.
    pub file: Option<&'a Path>,
    /// The meaning of a byte order mark in the input.
    pub mark: ByteOrderMark,
    /// The format, if the user has named one. Otherwise it is text, but indented JSON is refused.
    pub format: Option<InputFormat>,
    /// Whether the partition that a JSON line names is ignored.
    pub repartition: bool,
    /// The separator between the key and the value of a text line.
    pub key_separator: Option<&'a str>,
    /// The CSV column with the key.
    pub key_column: Option<&'a str>,
    /// The CSV column with the value.
    pub value_column: Option<&'a str>,
    /// The key of all records.
    pub key: Option<&'a str>,
    /// The partition of all records.
    pub partition: Option<i32>,
    /// The headers to add to every record.
    pub headers: &'a [(String, String)],
    /// The text that represents null.
    pub null: Option<&'a str>,
    /// Whether to send keys to other partitions than the topic's producers do, and to trust a CSV header.
    pub force: bool,
    /// Whether to send records that the topic's retention may delete at once.
    pub allow_partial: bool,
    /// Whether to report only warnings.
    pub quiet: bool,
    /// Prints a line for the user.
    pub note: fn(Arguments<'_>),
}

/// The counts for the summary.
#[derive(Default)]
pub struct Totals {
    /// Number of lines read.
    pub lines: u64,
    /// Number of records that were passed to the producer.
    pub records: u64,
    /// Number of lines that the terminal truncated, which are not sent.
    pub truncated: u64,
    /// Number of records whose key or value differs from the one that was consumed.
    pub changed: u64,
    /// Number of a dump's records that were aborted or deleted, which are not sent.
    pub hidden: u64,
    /// Number of a dump's records that may have been, which are not sent.
    pub undecided: u64,
    /// Number of places at which a dump lacks records.
    pub losses: u64,
    /// Number of sent records that are older than the topic's retention.
    pub expired: u64,
    /// What was sent of each directory in a dump.
    dumps: HashMap<String, SentOffsets>,
    /// Size of the lines that were sent.
    pub bytes: u64,
    /// Whether a signal stopped the command before the end of its input.
    pub is_cut_short: bool,
}

impl Sender<'_> {
    /// Sends the input until it ends or a signal arrives. The caller flushes the producer.
    pub fn send_input<'f>(
        &'f self,
        input: File,
        to: &'f mut Destination,
        interrupt: &'f Interrupt,
        sent: &'f mut Totals,
    ) -> LocalBoxFuture<'f, Result<(), ActionError>> {
        match self.format {
            Some(InputFormat::Csv) => Box::pin(self.send_rows(input, to, interrupt, sent)),
            _ => Box::pin(self.send_lines(input, to, interrupt, sent)),
        }
    }

    /// Sends one record with this value, in place of the input. The caller flushes the producer.
    pub fn send_value<'f>(
        &'f self,
        value: &'f [u8],
        to: &'f mut Destination,
        sent: &'f mut Totals,
    ) -> LocalBoxFuture<'f, Result<(), ActionError>> {
        Box::pin(async move {
            let fields = (self.key.map(str::as_bytes), self.unless_null(value));
            self.send_text(fields, self.partition, &self.added_headers(), to).await?;

            sent.records += 1;
            sent.bytes += value.len() as u64;
            Ok(())
        })
    }

    /// Sends a tombstone for the key to each of these partitions, or by key if there are none.
    pub fn send_tombstones<'f>(
        &'f self,
        partitions: &'f [i32],
        to: &'f mut Destination,
        sent: &'f mut Totals,
    ) -> LocalBoxFuture<'f, Result<(), ActionError>> {
        Box::pin(async move {
            let by_key = partitions.is_empty().then_some(None);
            for partition in partitions.iter().copied().map(Some).chain(by_key) {
                self.send_text((self.key.map(str::as_bytes), None), partition, &self.added_headers(), to).await?;
                sent.records += 1;
            }
            Ok(())
        })
    }

    fn added_headers(&self) -> Vec<Header<'_>> {
        self.headers.iter().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes()))).collect()
    }

    fn unless_null<'t>(&self, text: &'t [u8]) -> Option<&'t [u8]> {
        (self.null.map(str::as_bytes) != Some(text)).then_some(text)
    }

    fn inform(&self, message: Arguments<'_>) {
        if !self.quiet {
            (self.note)(format_args!("note: {message}"));
        }
    }

    async fn send_lines(
        &self,
        file: File,
        to: &mut Destination,
        interrupt: &Interrupt,
        sent: &mut Totals,
    ) -> Result<(), ActionError> {
        let source = Source::of(&file);
        let mut replay = match self.format {
            Some(InputFormat::Json) => Some(ReplayCheck::new(self, to).await),
            _ => None,
        };
        if let Some(replay) = replay.as_ref().filter(|_| source == Source::File) {
            replay.check_file(&file, to.max_request_size, interrupt)?;
        }

        let mut input = Input::new(lines::read(file, self.mark, to.max_request_size), source, interrupt);
        let headers = self.added_headers();
        let skips_blank_lines = replay.is_some() || to.encoders.encodes_values();
        let mut all_text = true;

        while let Some(chunk) = input.next(&mut to.producer, sent).await? {
            let chunk = chunk.map_err(|error| read_error(&error, sent.lines + 1, to.max_request_size))?;
            if let Some(replay) = replay.as_ref().filter(|_| sent.lines == 0) {
                replay.check_first_chunk(&chunk, to).await?;
            }

            let is_text = !all_text || std::str::from_utf8(&chunk).is_ok();
            for line in lines::lines(&chunk) {
                if interrupt.is_set() {
                    sent.is_cut_short = true;
                    return Ok(());
                }

                sent.lines += 1;
                let number = sent.lines;
                if lines::is_truncated(line, self.file) {
                    (self.note)(format_args!("line {number} was not sent: {}", lines::TRUNCATED_BY_TERMINAL));
                    sent.truncated += 1;
                    continue;
                }
                if number == 1 && self.format.is_none() {
                    check_not_indented(line)?;
                }
                if all_text && !is_text && std::str::from_utf8(line).is_err() {
                    all_text = false;
                    self.inform(format_args!("line {number} is not valid UTF-8; its bytes are sent unchanged"));
                }
                if skips_blank_lines && line.trim_ascii().is_empty() && self.unless_null(line).is_some() {
                    continue;
                }

                let about_line = |error: ActionError| error.about(&format!("line {number}"));
                if let Some(replay) = &mut replay {
                    self.send_json(line, &headers, replay, to, sent).await.map_err(about_line)?;
                } else if let Some((fields, size)) = self.split(line, number)? {
                    self.send_text(fields, self.partition, &headers, to).await.map_err(about_line)?;
                    sent.records += 1;
                    sent.bytes += size as u64;
                }
            }
        }
        Ok(())
    }

    async fn send_rows(
        &self,
        file: File,
        to: &mut Destination,
        interrupt: &Interrupt,
        sent: &mut Totals,
    ) -> Result<(), ActionError> {
        let source = Source::of(&file);
        let options = CsvOptions {
            key_column: self.key_column.map(str::to_owned),
            value_column: self.value_column.map(str::to_owned),
            null: self.null.map(str::to_owned),
            value_type: to.encoders.value_type(),
            max_row_bytes: to.max_request_size,
            trusts_header: self.force,
            has_fixed_key: self.key.is_some(),
            note: None,
        };
        if source == Source::File {
            csv_rows::check(&file, &options, interrupt)?;
        }

        let options = CsvOptions { note: (!self.quiet).then_some(self.note), ..options };
        let mut input = Input::new(csv_rows::read(file, options), source, interrupt);
        let headers = self.added_headers();
        while let Some(row) = input.next(&mut to.producer, sent).await? {
            let row = row?;
            let key = self.key.or(row.key.as_deref()).map(str::as_bytes);
            let value = row.value.as_deref().map(str::as_bytes);
            let sending = self.send_text((key, value), self.partition, &headers, to);
            sending.await.map_err(|error| error.about(&format!("line {}", row.lines.start)))?;

            sent.lines = row.lines.end - 1;
            sent.records += 1;
            sent.bytes += [key, value].iter().flatten().map(|bytes| bytes.len() as u64).sum::<u64>();
        }
        Ok(())
    }

    async fn send_text(
        &self,
        (key, value): KeyAndValue<'_>,
        partition: Option<i32>,
        headers: &[Header<'_>],
        to: &mut Destination,
    ) -> Result<(), ActionError> {
        let encode = |part, text: Option<&[u8]>| text.map_or(Ok(None), |text| to.encoders.encode_text(part, text));
        let encoded_key = encode(Part::Key, key)?;
        let encoded_value = encode(Part::Value, value)?;
        let key = encoded_key.as_deref().or(key);
        let value = encoded_value.as_deref().or(value);

        let record = ProducerRecord { topic: self.topic, partition, timestamp: None, key, value, headers };
        if to.needs_partitioner(&record) {
            to.choose_partitioner(self).await?;
        }
        to.producer.send(&record).await?;
        Ok(())
    }
}

impl Totals {
    /// Returns the warning about records that were encoded again, and now have other bytes.
    pub fn changed_warning(&self) -> Option<Warning> {
        let records = plural(self.changed, "record");
        // Each record has the content that its line shows.
        (self.changed > 0).then(|| {
            Warning::effect(format!(
                "{records} got other bytes than were consumed, because of an edit or another serializer; \
                 `consume --raw` gives an exact copy"
            ))
        })
    }
}

fn read_error(error: &std::io::Error, line: u64, max_request_size: usize) -> ActionError {
    if !LineTooLong::is(error) {
        return ActionError::io(error);
    }
    ActionError::failed(format!("line {line} is longer than max.request.size={max_request_size}")).with_hint(
        "each line becomes one record: check the input's line endings, or raise the limit with -X max.request.size=BYTES",
    )
}

fn check_not_indented(first_line: &[u8]) -> Result<(), ActionError> {
    if !matches!(first_line.trim_ascii(), b"{" | b"[") {
        return Ok(());
    }
    Err(ActionError::failed("the input is indented JSON, but each line would become a record").with_hint(
        "--one-record sends it as one record, `jq -c` puts each value on one line, and --input-format text sends the \
         lines as they are",
    ))
}
