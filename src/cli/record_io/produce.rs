//! Turns lines of input into records, and passes them to a producer.

mod dump_line;
mod encoders;
mod json_line;
mod replay;

use std::collections::HashMap;
use std::fmt::Arguments;
use std::path::Path;

use self::dump_line::{DumpLine, SentOffsets};
pub use self::encoders::{Chosen, Encoders, no_registry};
use self::json_line::JsonLine;
pub use self::replay::ReplayCheck;
use logbus_actions::ActionError;
use logbus_cli_common::lines::{self, ByteOrderMark, LineTooLong};
use logbus_client::{LocalBoxFuture, Producer, ProducerRecord};
use logbus_records::Part;
use logbus_records::framing::is_id_header;

/// A line's key and value; `None` is null.
type KeyAndValue<'a> = (Option<&'a [u8]>, Option<&'a [u8]>);

type Header<'a> = (&'a [u8], Option<&'a [u8]>);

/// The input of `produce`, and how its lines become records.
pub struct Sender<'a> {
    /// The topic to write to.
    pub topic: &'a str,
    /// The file to read, or `None` for stdin.
    pub file: Option<&'a Path>,
    /// The meaning of a byte order mark in the input.
    pub mark: ByteOrderMark,
    /// Whether a line is a whole record, as `consume -f json` writes it.
    pub is_json: bool,
    /// Whether to refuse indented JSON, and a separator that is evidently a key.
    pub refuses_mistakes: bool,
    /// Whether the partition that such a line names is ignored.
    pub repartition: bool,
    /// The checks of the partitions and timestamps that such lines keep.
    pub replay: Option<ReplayCheck>,
    /// The separator between the key and the value of a text line.
    pub key_separator: Option<&'a str>,
    /// The key of all records.
    pub key: Option<&'a str>,
    /// The partition of all records.
    pub partition: Option<i32>,
    /// The headers to add to every record.
    pub headers: &'a [(String, String)],
    /// The text that represents null.
    pub null: Option<&'a str>,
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
}

fn invalid(why: String) -> ActionError {
    ActionError::failed(why).with_hint(
        "a line must be a record as `logbus consume -f json` writes it; omit --input-format for plain values",
    )
}

impl Sender<'_> {
    /// Sends the lines until the input ends or the user presses Ctrl-C. The caller flushes the producer.
    pub fn send_lines<'f>(
        &'f self,
        producer: &'f mut Producer,
        encoders: &'f mut Encoders,
        max_request_size: usize,
        sent: &'f mut Totals,
    ) -> LocalBoxFuture<'f, Result<(), ActionError>> {
        Box::pin(self.read_and_send(producer, encoders, max_request_size, sent))
    }

    /// Sends one record with this value, in place of the lines. The caller flushes the producer.
    pub fn send_value<'f>(
        &'f self,
        value: &'f [u8],
        producer: &'f mut Producer,
        encoders: &'f Encoders,
        sent: &'f mut Totals,
    ) -> LocalBoxFuture<'f, Result<(), ActionError>> {
        Box::pin(async move {
            self.send_text(self.split(value, 1)?, &self.added_headers(), producer, encoders).await?;
            sent.records += 1;
            sent.bytes += value.len() as u64;
            Ok(())
        })
    }

    fn added_headers(&self) -> Vec<Header<'_>> {
        self.headers.iter().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes()))).collect()
    }

    async fn read_and_send(
        &self,
        producer: &mut Producer,
        encoders: &mut Encoders,
        max_request_size: usize,
        sent: &mut Totals,
    ) -> Result<(), ActionError> {
        let file = self.file;
        let mut input = lines::read(file, self.mark, max_request_size)
            .map_err(|e| ActionError::file("open", file.unwrap_or(Path::new("stdin")), &e))?;
        let headers = self.added_headers();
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
                return Err(ActionError::failed(message).with_hint(
                    "each line becomes one record: check the input's line endings, or raise the limit with -X max.request.size=BYTES",
                ));
            }
            let chunk = chunk.map_err(|error| ActionError::io(&error))?;
            let is_text = !all_text || std::str::from_utf8(&chunk).is_ok();
            for line in lines::lines(&chunk) {
                sent.lines += 1;
                let line_number = sent.lines;
                if lines::is_truncated(line, file) {
                    (self.note)(format_args!("line {line_number} was not sent: {}", lines::TRUNCATED_BY_TERMINAL));
                    (self.note)(format_args!("hint: use -f FILE or a pipe for longer lines"));
                    sent.truncated += 1;
                    continue;
                }
                if line_number == 1 && matches!(line.trim_ascii(), b"{" | b"[") && self.refuses_mistakes {
                    let error = ActionError::failed("the input is indented JSON, but each line would become a record");
                    return Err(error.with_hint(
                        "--one-record sends it as one record, `jq -c` puts each value on one line, and \
                         --input-format text sends the lines as they are",
                    ));
                }
                if line_number == 1 && self.refuses_mistakes {
                    self.check_separator_is_no_key(line)?;
                }
                if all_text && !is_text && std::str::from_utf8(line).is_err() {
                    all_text = false;
                    if !self.quiet {
                        (self.note)(format_args!(
                            "note: line {line_number} is not valid UTF-8; its bytes are sent unchanged"
                        ));
                    }
                }
                let is_json = self.is_json || encoders.encodes_values();
                if is_json && line.trim_ascii().is_empty() && self.null.map(str::as_bytes) != Some(line) {
                    continue;
                }
                let result = if self.is_json {
                    let mut converted = Vec::new();
                    match self.read_json(line, &mut converted, sent) {
                        Ok(Some(record)) => self.send_json(&record, line_number, &headers, producer, encoders).await,
                        Ok(None) => continue,
                        Err(error) => Err(error),
                    }
                } else {
                    self.send_text(self.split(line, line_number)?, &headers, producer, encoders).await
                };
                result.map_err(|error| error.about(&format!("line {line_number}")))?;
                if let Some(part) = encoders.take_changed() {
                    sent.changed += 1;
                    if sent.changed == 1 {
                        (self.note)(format_args!(
                            "warning: line {line_number}: the {} is sent with other bytes than were consumed",
                            part.name()
                        ));
                        (self.note)(format_args!(
                            "hint: it was edited, or it was serialized in another way; `consume --raw` gives an exact copy"
                        ));
                    }
                }
                sent.records += 1;
                sent.bytes += (line.len() - self.find_separator(line).map_or(0, |found| found.len())) as u64;
            }
        }
    }

    async fn send_text(
        &self,
        (key, value): KeyAndValue<'_>,
        headers: &[Header<'_>],
        producer: &mut Producer,
        encoders: &Encoders,
    ) -> Result<(), ActionError> {
        let encode = |part, text: Option<&[u8]>| text.map_or(Ok(None), |text| encoders.encode_text(part, text));
        let encoded_key = encode(Part::Key, key)?;
        let encoded_value = encode(Part::Value, value)?;
        let key = encoded_key.as_deref().or(key);
        let value = encoded_value.as_deref().or(value);
        let record =
            ProducerRecord { topic: self.topic, partition: self.partition, timestamp: None, key, value, headers };
        producer.send(&record).await?;
        Ok(())
    }

    /// Parses a line of `consume` or of `dump-log`. Returns `None` for a line of a dump that is not sent, and counts it.
    fn read_json<'a>(
        &self,
        line: &'a [u8],
        converted: &'a mut Vec<u8>,
        sent: &mut Totals,
    ) -> Result<Option<JsonLine<'a>>, ActionError> {
        let why = match JsonLine::parse(line) {
            Ok(record) => return Ok(Some(record)),
            Err(why) => why,
        };
        match dump_line::parse(line).ok_or(why).flatten().map_err(invalid)? {
            DumpLine::Record(mut record, dir, offset) => {
                let offsets = sent.dumps.entry(dir.clone()).or_default();
                if let Some(offset) = offset.filter(|offset| !offsets.insert(*offset)) {
                    return Err(ActionError::failed(format!("the dump repeats the offsets of {dir} at {offset}")).with_hint(
                        "the earlier lines were sent; dump only one replica, or remove the field `offset` to send a line anyway",
                    ));
                }
                if self.partition.is_none() && !self.repartition {
                    let unknown = |why| ActionError::failed(why).with_hint("pass --partition N, or --repartition");
                    record["partition"] = dump_line::partition_of(&dir, self.topic).map_err(unknown)?.into();
                }
                *converted = record.to_string().into_bytes();
                return JsonLine::parse(converted).map(Some).map_err(invalid);
            }
            DumpLine::Other => {}
            DumpLine::Hidden => sent.hidden += 1,
            DumpLine::Undecided => sent.undecided += 1,
            DumpLine::Loss => sent.losses += 1,
        }
        Ok(None)
    }

    async fn send_json(
        &self,
        line: &JsonLine<'_>,
        line_number: u64,
        added_headers: &[Header<'_>],
        producer: &mut Producer,
        encoders: &mut Encoders,
    ) -> Result<(), ActionError> {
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
        let key = match self.key {
            Some(key) => {
                Some(encoders.encode_text(Part::Key, key.as_bytes())?.unwrap_or_else(|| key.as_bytes().to_vec()))
            }
            None => encoded[Part::Key as usize].take(),
        };
        let own_headers = headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref()));
        let record = ProducerRecord {
            topic: self.topic,
            partition: self.partition.or(line.partition.filter(|_| !self.repartition)),
            timestamp: line.timestamp().map_err(invalid)?,
            key: key.as_deref(),
            value: encoded[Part::Value as usize].as_deref(),
            headers: &own_headers.chain(added_headers.iter().copied()).collect::<Vec<_>>(),
        };
        if let Some(replay) = &self.replay {
            let misplaced = if self.partition.is_none() { replay.partition(line_number, &record) } else { None };
            for message in misplaced.into_iter().chain(replay.timestamp(line_number, &record, self.quiet)) {
                (self.note)(format_args!("{message}"));
            }
        }
        producer.send(&record).await.map(drop).map_err(|error| {
            let is_missing = error.code() == Some(logbus_model::ErrorCode::UnknownTopicOrPartition);
            let error = ActionError::from(error);
            if is_missing { error.with_hint("--repartition chooses partitions by key") } else { error }
        })
    }

    /// `\t` means a tab, as in a template of `consume`, unless the line has these two characters.
    fn find_separator(&self, line: &[u8]) -> Option<std::ops::Range<usize>> {
        let find = |text: &str| memchr::memmem::find(line, text.as_bytes()).map(|at| at..at + text.len());
        let separator = self.key_separator?;
        find(separator).or_else(|| (separator == "\\t").then(|| find("\t"))?)
    }

    /// Refuses a word as the separator if it is evidently a part of the value. In kcat and rpk, `-k` is the key.
    fn check_separator_is_no_key(&self, line: &[u8]) -> Result<(), ActionError> {
        let Some(separator) = self.key_separator.filter(|text| is_word(text)) else { return Ok(()) };
        let Some(found) = self.find_separator(line) else { return Ok(()) };

        let is_one_json_value =
            serde_json::from_slice::<serde_json::Value>(line).is_ok_and(|value| value.is_object() || value.is_array());
        let neighbors = [line[..found.start].last(), line[found.end..].first()];
        let is_word_of_text = neighbors.iter().all(|byte| byte.is_none_or(u8::is_ascii_whitespace));
        // People choose words such as `SEP` as separators, also between two JSON values.
        let is_marker = found.start > 0 && separator.chars().all(|c| c.is_ascii_uppercase());
        let is_field = !is_marker && neighbors.iter().all(|byte| byte.is_none_or(|byte| !byte.is_ascii_alphanumeric()));
        if !is_one_json_value && !is_word_of_text && !is_field {
            return Ok(());
        }

        let error =
            ActionError::failed(format!("-k is the key separator, so line 1 would be cut in two at `{separator}`"));
        let key = logbus_model::shell_word(separator);
        Err(error.with_hint(format!(
            "to set the key, use --key {key}; to split there all the same, add --input-format text"
        )))
    }

    fn split<'a>(&'a self, line: &'a [u8], number: u64) -> Result<KeyAndValue<'a>, ActionError> {
        let null = |text: &'a [u8]| (self.null.map(str::as_bytes) != Some(text)).then_some(text);
        let Some(separator) = self.key_separator else {
            return Ok((self.key.map(str::as_bytes), null(line)));
        };
        match self.find_separator(line) {
            Some(found) => Ok((null(&line[..found.start]), null(&line[found.end..]))),
            None => {
                let shown: String = String::from_utf8_lossy(line).chars().take(60).collect();
                Err(ActionError::failed(format!(
                    "line {number} has no key: separator `{separator}` not found in `{shown}`"
                ))
                .with_hint("check --key-separator (-k), or use --key to give all records the same key"))
            }
        }
    }
}

/// Returns whether a key separator looks like a key.
pub fn is_word(separator: &str) -> bool {
    separator.starts_with(|c: char| c.is_alphanumeric())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_refused_as_the_separator_but_a_word_that_separates_is_not() {
        let check = |separator, line: &str| {
            Sender { key_separator: Some(separator), ..sender(None) }.check_separator_is_no_key(line.as_bytes())
        };

        assert!(check("user-7", r#"{"user":"user-7","cents":500}"#).is_err());
        assert!(check("user-7", "an order of user-7").is_err());
        assert!(check("SEP", r#"{"id":1}SEP{"cents":500}"#).is_ok());
        assert!(check("SEP", "user-7SEPan order").is_ok());
        assert!(check(":", r#"{"cents":500}"#).is_ok());
    }

    fn sender(null: Option<&'static str>) -> Sender<'static> {
        Sender {
            topic: "clicks",
            file: None,
            mark: ByteOrderMark::Decode,
            is_json: false,
            refuses_mistakes: true,
            repartition: false,
            replay: None,
            key_separator: Some(":"),
            key: None,
            partition: None,
            headers: &[],
            null,
            quiet: true,
            note: |_| {},
        }
    }

    #[test]
    fn key_and_value_are_split_at_the_first_separator() {
        let sender = sender(None);
        assert_eq!(sender.split(b"k:v:w", 1).unwrap(), (Some(&b"k"[..]), Some(&b"v:w"[..])));
    }

    #[test]
    fn rejects_a_line_without_the_separator() {
        let sender = sender(None);
        assert!(sender.split(b"plain", 7).is_err());
    }

    #[test]
    fn null_marker_produces_a_null_value() {
        let sender = sender(Some("NULL"));
        assert_eq!(sender.split(b"k:NULL", 1).unwrap(), (Some(&b"k"[..]), None));
    }
}
