//! Sends JSON lines, which keep their partitions and timestamps, after a check that those suit the topic.

use std::fs::File;

use memchr::memmem::Finder;

use super::dump_line::{self, DumpLine};
use super::json_line::{Data, JsonLine};
use super::{Destination, Header, Sender, Totals, kcat_line};
use logbus_actions::ActionError;
use logbus_cli_common::interrupt::Interrupt;
use logbus_cli_common::lines;
use logbus_client::ProducerRecord;
use logbus_model::{ErrorCode, SuggestedCommand, TimestampMs};
use logbus_records::Part;
use logbus_records::framing::is_id_header;
use logbus_transfer::copy::readable_configs;
use logbus_transfer::keys::KeySample;
use logbus_transfer::transfer::Expiry;

/// Number of lines whose partitions are checked.
const SAMPLED_LINES: usize = 256;

fn invalid(why: String) -> ActionError {
    ActionError::failed(why).with_hint(
        "a line must be a record as `logbus consume -f json` or `kcat -J` writes it; omit --input-format for plain values",
    )
}

/// Refuses a replay before it sends a record that retention would delete, or that later records with its key would miss.
pub(super) struct ReplayCheck<'a> {
    sender: &'a Sender<'a>,
    /// It has counted nothing, so a copy of it tests timestamps.
    retention: Expiry,
    /// Whether an expired record is refused.
    checks_timestamps: bool,
    /// Finds the fields whose names start with `t`.
    field: Finder<'static>,
    /// The note that the retention is unknown, until a line has a timestamp.
    doubt: Option<String>,
}

impl<'a> ReplayCheck<'a> {
    pub(super) async fn new(sender: &'a Sender<'a>, to: &Destination) -> ReplayCheck<'a> {
        // A producer needs no ACL to describe configs, so a failure only makes the retention unknown.
        let configs = readable_configs(&to.cluster, sender.topic).await.unwrap_or_default();
        let retention = Expiry::new(&configs, TimestampMs::now().0);

        ReplayCheck {
            sender,
            retention,
            checks_timestamps: retention.retention_ms().is_some() && !sender.allow_partial,
            field: Finder::new(b"\"t"),
            doubt: retention.doubt(sender.topic),
        }
    }

    /// Checks all timestamps of a file, before any record is sent.
    pub(super) fn check_file(&self, file: &File, max_line: usize, interrupt: &Interrupt) -> Result<(), ActionError> {
        if !self.checks_timestamps {
            return Ok(());
        }

        let mut found = self.no_expired();
        // The second pass reports a line that cannot be read.
        let scanned = lines::scan(file, self.sender.mark, max_line, &mut |chunk| {
            chunk.is_ok_and(|chunk| {
                self.count_expired(&chunk, &mut found);
                !interrupt.is_set()
            })
        });
        scanned.map_err(|error| ActionError::io(&error))?;
        found.refuse(self.sender.topic)
    }

    /// Checks the start of the input, before any record is sent. A pipe reveals no more in advance.
    pub(super) async fn check_first_chunk(&self, chunk: &[u8], to: &Destination) -> Result<(), ActionError> {
        if self.checks_timestamps {
            let mut found = self.no_expired();
            self.count_expired(chunk, &mut found);
            found.refuse(self.sender.topic)?;
        }

        let Sender { partition, repartition, force, .. } = self.sender;
        if partition.is_none() && !repartition && !force {
            self.check_partitions(chunk, to).await?;
        }
        Ok(())
    }

    /// Returns whether a record that is about to be sent has expired, or fails if that is refused.
    fn check_timestamp(&self, timestamp_ms: i64, line: u64) -> Result<bool, ActionError> {
        let has_expired = self.has_expired(timestamp_ms);
        if has_expired && self.checks_timestamps {
            let mut found = Expired { first_line: Some(line), ..self.no_expired() };
            found.count.add(timestamp_ms, 1);
            found.refuse(self.sender.topic)?;
        }
        Ok(has_expired)
    }

    const fn no_expired(&self) -> Expired {
        Expired { count: self.retention, lines: 0, first_line: None }
    }

    fn count_expired(&self, chunk: &[u8], found: &mut Expired) {
        for line in lines::lines(chunk) {
            found.lines += 1;
            if !self.may_have_expired(line) {
                continue;
            }

            let mut converted = Vec::new();
            let record = self.sender.read_json(line, &mut converted, &mut Totals::default());
            if let Some(TimestampMs(ms)) = record.ok().flatten().and_then(|record| record.timestamp().ok()?) {
                found.count.add(ms, 1);
                found.first_line = found.first_line.or((found.count.records() > 0).then_some(found.lines));
            }
        }
    }

    /// Rules out most lines by their text, because parsing each line twice would double the cost of a replay.
    fn may_have_expired(&self, line: &[u8]) -> bool {
        let mut has_time = false;
        let mut has_number = false;
        for name in self.field.find_iter(line).map(|at| &line[at + 1..]) {
            has_time |= name.starts_with(b"time\"");
            let Some(rest) = name.strip_prefix(b"timestamp\"").or_else(|| name.strip_prefix(b"ts\"")) else { continue };

            let number = rest.trim_ascii_start().strip_prefix(b":").unwrap_or_default().trim_ascii_start();
            let digits = number.iter().take_while(|byte| byte.is_ascii_digit()).take(18);
            // Anything but a number counts as 0, and is left to the parser.
            if self.has_expired(digits.fold(0, |ms, digit| ms * 10 + i64::from(digit - b'0'))) {
                return true;
            }
            has_number = true;
        }
        has_time && !has_number
    }

    fn has_expired(&self, timestamp_ms: i64) -> bool {
        let mut count = self.retention;
        count.add(timestamp_ms, 1);
        count.records() > 0
    }

    /// Compares the partitions of the first keys with those that the topic's producers would choose.
    async fn check_partitions(&self, chunk: &[u8], to: &Destination) -> Result<(), ActionError> {
        let topic = self.sender.topic;
        let count = to.cluster.topic(topic, false).await?.partitions.len() as i32;
        let kept = Vec::from_iter(lines::lines(chunk).take(SAMPLED_LINES).filter_map(|line| self.kept_key(line, to)));
        // A partition that does not exist has its own error.
        if kept.is_empty() || kept.iter().any(|(_, partition)| !(0..count).contains(partition)) {
            return Ok(());
        }

        let fact = if let Some(used) = KeySample::take(&to.cluster, topic).await.evident() {
            let is_misplaced =
                |(key, partition): &&(Vec<u8>, i32)| used.partition(Some(key), count) != Some(*partition);
            // By chance, another placement agrees on at most half of the keys.
            let is_other_placement = kept.iter().filter(is_misplaced).count() * 3 > kept.len();
            is_other_placement.then(|| format!("the producers of topic {topic} send their keys to other partitions"))
        } else {
            let mut sample = KeySample::new(count);
            kept.iter().for_each(|(key, partition)| sample.add(key, *partition));
            let earlier = sample.earlier_count();
            earlier.map(|earlier| format!("their keys were placed for {earlier}, and topic {topic} has {count}"))
        };

        fact.map_or(Ok(()), |fact| {
            Err(ActionError::failed(format!("the lines name their partitions, but {fact}"))
                .with_hint("--repartition chooses partitions by key, and --force keeps those of the lines"))
        })
    }

    /// Returns a key that is sent unchanged, and the partition that its line names.
    fn kept_key(&self, line: &[u8], to: &Destination) -> Option<(Vec<u8>, i32)> {
        let mut converted = Vec::new();
        let mut read = Totals::default();
        let record = self.sender.read_json(line, &mut converted, &mut read).ok()??;
        // The records of a dump return to the partition that has lost them.
        let partition = record.partition.filter(|_| read.dumps.is_empty() && self.sender.key.is_none())?;

        let key = match record.data(Part::Key).ok()? {
            Data::Bytes(bytes) => bytes,
            Data::Text(text, _) if !to.encoders.has_schema(Part::Key) => text.into_bytes(),
            _ => return None,
        };
        (!key.is_empty()).then_some((key, partition))
    }
}

/// The expired records among some lines.
struct Expired {
    count: Expiry,
    /// The number of the last line that was checked.
    lines: u64,
    first_line: Option<u64>,
}

impl Expired {
    fn refuse(&self, topic: &str) -> Result<(), ActionError> {
        let Some((fact, line)) = self.count.fact(topic).zip(self.first_line) else { return Ok(()) };

        let raise = SuggestedCommand::new("configs set").option("--topic", topic).arg("retention.ms=-1");
        Err(ActionError::failed(format!("{fact}; the first is in line {line}")).with_hint(format!(
            "raise the retention, for example with `{raise}`, or add --allow-partial to accept the loss"
        )))
    }
}

impl Sender<'_> {
    /// Sends the record of a line, unless it is a line of a dump that has none to send.
    pub(super) async fn send_json(
        &self,
        text: &[u8],
        added_headers: &[Header<'_>],
        replay: &mut ReplayCheck<'_>,
        to: &mut Destination,
        sent: &mut Totals,
    ) -> Result<(), ActionError> {
        let mut converted = Vec::new();
        let Some(line) = self.read_json(text, &mut converted, sent)? else { return Ok(()) };

        let encoders = &mut to.encoders;
        let mut headers = line.headers().map_err(invalid)?;
        let mut encoded = [None, None];
        for part in [Part::Key, Part::Value] {
            let data = line.data(part).map_err(invalid)?;
            if encoders.is_explicit(part)
                && matches!(data, Data::Json(_) | Data::Decoded(_))
                && !encoders.keeps_original(part, &data)
            {
                headers.retain(|(name, _)| !is_id_header(part, name));
            }
            let in_header = headers.iter().any(|(name, _)| is_id_header(part, name));
            encoded[part as usize] = encoders.encode_data(part, data, in_header, line.is_from(self.topic)).await?;
        }
        let key = match self.key {
            Some(key) => Some(encoders.encode_key(key)?),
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
        if let Some(TimestampMs(ms)) = record.timestamp {
            sent.expired += u64::from(replay.check_timestamp(ms, sent.lines)?);
            if let Some(doubt) = replay.doubt.take() {
                self.inform(format_args!("{doubt}"));
            }
        }

        if to.needs_partitioner(&record) {
            to.choose_partitioner(self).await?;
        }
        to.producer.send(&record).await.map_err(|error| {
            let is_missing = error.code() == Some(ErrorCode::UnknownTopicOrPartition);
            let error = ActionError::from(error);
            if is_missing { error.with_hint("--repartition chooses partitions by key") } else { error }
        })?;

        sent.changed += u64::from(to.encoders.take_changed());
        sent.records += 1;
        sent.bytes += text.len() as u64;
        Ok(())
    }

    /// Parses a line of `consume`, `dump-log` or kcat. Returns `None` for a line of a dump that is not sent, and counts it.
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

        let record = match dump_line::parse(line) {
            Some(dumped) => self.dumped_record(dumped.map_err(invalid)?, sent)?,
            None => Some(kcat_line::parse(line).ok_or(why).flatten().map_err(invalid)?),
        };
        let Some(record) = record else { return Ok(None) };

        *converted = record.to_string().into_bytes();
        JsonLine::parse(converted).map(Some).map_err(invalid)
    }

    fn dumped_record(&self, line: DumpLine, sent: &mut Totals) -> Result<Option<serde_json::Value>, ActionError> {
        match line {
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
                // A rescue writes back the bytes that the topic had, whatever its schema.
                record["topic"] = self.topic.into();
                return Ok(Some(record));
            }
            DumpLine::Other => {}
            DumpLine::Hidden => sent.hidden += 1,
            DumpLine::Undecided => sent.undecided += 1,
            DumpLine::Loss => sent.losses += 1,
        }
        Ok(None)
    }
}
