//! Prints the polled records that are in range and match the search, and tracks which partitions are finished.

pub mod format;
mod search;
mod tail;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufWriter, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use indicatif::ProgressBar;

use self::format::{Formatter, Scratch};
use self::search::Matches;
use self::tail::Line;
pub use self::tail::Tail;
use logbus_actions::ActionError;
use logbus_cli_common::commits::starts;
use logbus_cli_common::interrupt::Interrupt;
use logbus_cli_common::pipe::Counted;
use logbus_cli_common::stdout::{Abandoned, BUFFER_BYTES, Stdout};
use logbus_client::{At, Consumer, PartitionRecords};
use logbus_records::{Decoder, Query};
use logbus_registry::RegistryError;
use logbus_text::display;
use logbus_transfer::time_range::TimeRange;
use logbus_wire::batch::Record;

/// The buffered stdout.
pub struct Out(BufWriter<Counted<Stdout>>);

impl Out {
    /// Returns a stdout that does not block for long after a signal.
    pub fn until(interrupt: &Interrupt) -> Out {
        Out(BufWriter::with_capacity(BUFFER_BYTES, Counted::new(Stdout::until(interrupt))))
    }

    /// Returns the number of bytes that have left the buffer.
    pub fn written(&self) -> u64 {
        self.0.get_ref().bytes()
    }
}

/// The counts for the summary.
#[derive(Clone, Copy, Default)]
pub struct Totals {
    /// The number of records that were printed.
    pub records: u64,
    /// The size of their keys and values.
    pub bytes: u64,
    /// The number of records that a search has examined.
    pub scanned: u64,
    /// The number of keys and values that a search needed, but could not decode.
    pub unsearchable: u64,
}

/// The reason why printing stopped.
pub enum Stop {
    /// The reader of stdout has exited.
    Closed,
    /// The reader has not taken a write after a signal.
    Abandoned,
    /// A record could not be read or written.
    Failed(ActionError),
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Stop {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Stop::Closed,
            _ if Abandoned::is_cause_of(&error) => Stop::Abandoned,
            _ => Stop::Failed(ActionError::io(&error)),
        }
    }
}

/// The state of one run of `consume`.
pub struct Printer<'a> {
    /// The format of a record.
    pub format: &'a Formatter,
    /// The decoder for keys and values.
    pub decoder: &'a Decoder,
    /// The search, which may be empty.
    pub query: &'a Query,
    /// The timestamps of the records to print.
    pub times: TimeRange,
    /// The number of records to stop after.
    pub max_records: u64,
    /// Set by a signal, which ends the printing after the current record.
    pub is_interrupted: &'a AtomicBool,
    /// The offset to stop before in each partition, if there is an end.
    pub ends: BTreeMap<At, i64>,
    /// The partitions that have not reached their end.
    pub open: BTreeSet<At>,
    /// The counts so far.
    pub totals: &'a mut Totals,
    /// The progress bar of a search.
    pub progress: ProgressBar,
    /// Prints the causes of decoding failures, after each poll.
    pub print_warnings: fn(&Decoder),
    /// Whether the read starts at committed offsets. Only a fetch shows that those still belong to the log.
    pub resumes_group: bool,
    /// Collects the records instead, until [`Printer::print_tail`] prints the newest.
    pub tail: Option<Tail>,
    /// Whether to stop before a record whose schema cannot be fetched, because a commit would skip it for good.
    pub stops_at_outage: bool,
    /// The failure of the Schema Registry that has stopped the printing.
    pub outage: Option<RegistryError>,
}

impl Printer<'_> {
    /// Returns the number of offsets that are left to read.
    pub fn remaining(&self, consumer: &Consumer) -> u64 {
        let left = consumer.positions().filter_map(|(at, next)| Some(self.ends.get(at)?.saturating_sub(next).max(0)));
        left.map(i64::unsigned_abs).fold(0, u64::saturating_add)
    }

    /// Ends a partition no later than `offset`.
    pub fn end_at(&mut self, at: &At, offset: i64) {
        if let Some(end) = self.ends.get_mut(at) {
            *end = offset.min(*end);
        }
    }

    /// Closes the partitions that continue at or after their end. A rebalance can open one again.
    pub fn close_finished(&mut self, consumer: &mut Consumer, polled: &[PartitionRecords]) {
        if self.ends.is_empty() {
            return;
        }

        for (at, start) in starts(consumer, polled) {
            // A partition that was added during the read has no end.
            if self.ends.get(&at).is_some_and(|end| start < *end) {
                self.open.insert(at);
                continue;
            }

            let (topic, partition) = &at;
            let has_records = polled.iter().any(|records| records.partition == *partition && records.topic == *topic);
            if !self.resumes_group || has_records || consumer.is_at_end(&at) {
                consumer.used_until(topic, *partition, start);
                consumer.pause(&at);
                self.open.remove(&at);
            }
        }
    }

    /// Returns whether the maximum number of records was printed.
    pub const fn is_full(&self) -> bool {
        self.totals.records >= self.max_records
    }

    fn must_stop(&self) -> bool {
        self.is_full() || self.is_interrupted.load(Ordering::Relaxed)
    }

    /// Prints and flushes the records of a poll, and moves the consumer to the first record that it has left.
    pub fn print(&mut self, polled: &[PartitionRecords], consumer: &mut Consumer, out: &mut Out) -> Result<(), Stop> {
        let ends = &self.ends;
        let end_of = |records: &PartitionRecords| match ends.get(&(records.topic.clone(), records.partition)) {
            Some(end) => *end,
            None if ends.is_empty() => i64::MAX,
            None => 0,
        };
        let ends: Vec<i64> = polled.iter().map(end_of).collect();

        let failures_before = self.decoder.failures();
        let searched = if self.query.is_empty() {
            Vec::new()
        } else {
            search::search(self.query, self.times, self.decoder, polled, &end_of)
        };
        self.totals.unsearchable += self.decoder.failures() - failures_before;
        if self.stops_at_outage {
            // It is not known which records of this poll the search has missed.
            self.outage = outage(self.decoder);
        }

        let before = *self.totals;
        let mut searched = searched.into_iter();
        let progress = self.progress.clone();
        let printed = progress.suspend(|| {
            let printed = polled.iter().zip(ends).try_for_each(|(records, end)| {
                if self.tail.is_some() {
                    self.collect_partition(records, end, searched.next(), consumer)
                } else {
                    self.print_partition(records, end, searched.next(), consumer, out)
                }
            });

            // Flush so that the user, or the next command in a pipe, sees records as they arrive.
            let flushed = out.0.flush();
            if flushed.is_err() {
                *self.totals = before;
            }
            if self.outage.is_none() {
                (self.print_warnings)(self.decoder);
            }
            printed.and(flushed.map_err(Stop::from))
        });

        progress.set_message(format!("{} found", display::grouped(self.totals.records as i64)));
        progress.set_position(self.totals.scanned);
        printed
    }

    /// Prints the newest of the collected records. Later records are printed as they arrive.
    pub fn print_tail(&mut self, Out(out): &mut Out) -> Result<(), Stop> {
        for line in self.tail.take().into_iter().flat_map(Tail::into_lines) {
            if self.is_full() {
                break;
            }

            self.totals.scanned += 1;
            if let Some(line) = line {
                self.totals.records += 1;
                self.totals.bytes += line.record_bytes;
                out.write_all(&line.text)?;
            }
        }
        Ok(out.flush()?)
    }

    /// Adds the records before `end` to the tail.
    fn collect_partition(
        &mut self,
        records: &PartitionRecords,
        end: i64,
        matches: Option<Matches>,
        consumer: &mut Consumer,
    ) -> Result<(), Stop> {
        let at = (records.topic.clone(), records.partition);
        let Some(tail) = self.tail.as_mut().filter(|_| self.open.contains(&at)) else { return Ok(()) };

        let mut written = Ok(());
        let mut scratch = Scratch::default();
        let next = records.for_each(|record| {
            let offset = record.offset.0;
            if offset >= end {
                return false;
            }

            let is_match = matches
                .as_ref()
                .is_none_or(|matches| matches.found.binary_search_by_key(&offset, |found| found.offset).is_ok());
            let mut line = is_match.then(|| Line { text: Vec::new(), record_bytes: size_of_record(record) });
            if let Some(Line { text, .. }) = &mut line {
                written =
                    self.format.write(&records.topic, records.partition, record, self.decoder, &mut scratch, text);
            }

            tail.push(&at, offset, record.timestamp.0, line);
            written.is_ok()
        });
        written?;

        if next.map_err(|error| Stop::Failed(error.into()))? >= end {
            consumer.pause(&at);
            self.open.remove(&at);
        }
        Ok(())
    }

    /// Prints the records before `end`, or only the matches of a search, and moves the consumer past them.
    fn print_partition(
        &mut self,
        records: &PartitionRecords,
        end: i64,
        matches: Option<Matches>,
        consumer: &mut Consumer,
        Out(out): &mut Out,
    ) -> Result<(), Stop> {
        let topic = &records.topic;
        let partition = records.partition;
        let at = (topic.clone(), partition);
        if self.must_stop() || self.outage.is_some() || (end < i64::MAX && !self.open.contains(&at)) {
            consumer.used_until(topic, partition, records.start());
            return Ok(());
        }

        let mut written = Ok(());
        let mut scratch = Scratch::default();
        let mut found = matches.as_ref().map(|matches| matches.found.iter().peekable());
        let mut scanned = 0;
        let mut has_stopped = false;
        let mut line = Vec::new();
        let mut left_at = None;
        let times = Some(self.times).filter(|times| !times.is_all());
        let mut visit = |record: &Record<'_>| {
            if record.offset.0 >= end {
                return false;
            }
            if let Some(found) = &mut found {
                let Some(matched) = found.next_if(|matched| matched.offset == record.offset.0) else {
                    return found.peek().is_some();
                };
                scanned = matched.scanned;
            } else if times.is_some_and(|times| !times.contains(record.timestamp.0)) {
                return true;
            }

            let result = if self.stops_at_outage {
                line.clear();
                let formatted = self.format.write(topic, partition, record, self.decoder, &mut scratch, &mut line);
                self.outage = outage(self.decoder);
                if self.outage.is_some() {
                    left_at = Some(record.offset.0);
                    has_stopped = true;
                    return false;
                }
                formatted.and_then(|()| out.write_all(&line))
            } else {
                self.format.write(topic, partition, record, self.decoder, &mut scratch, out)
            };

            self.totals.records += 1;
            self.totals.bytes += size_of_record(record);
            if let Err(error) = result {
                written = Err(error);
                return false;
            }

            if self.must_stop() {
                has_stopped = true;
                return false;
            }
            true
        };
        let has_output = matches.as_ref().is_none_or(|matches| !matches.found.is_empty());
        let mut next = if has_output { records.for_each(&mut visit) } else { Ok(records.start()) };

        // If every match was printed, the records after the last one are consumed too.
        if let Some(matches) = matches
            && written.is_ok()
            && !has_stopped
        {
            next = matches.next;
            scanned = matches.scanned;
        }
        self.totals.scanned += scanned;

        written?;
        let next = left_at.map_or(next, Ok).map_err(|error| Stop::Failed(error.into()))?;
        // The record at which the visit has stopped may be beyond the end.
        consumer.used_until(topic, partition, next.min(end));

        if next >= end {
            consumer.pause(&at);
            self.open.remove(&at);
        }
        Ok(())
    }
}

/// Returns the error of a registry that does not answer or denies access. Unknown schema IDs are the records' fault.
fn outage(decoder: &Decoder) -> Option<RegistryError> {
    decoder.registry_error().filter(|error| !matches!(error, RegistryError::Invalid(_)))
}

/// Returns the size of a record's key and value.
fn size_of_record(record: &Record<'_>) -> u64 {
    [record.key, record.value].iter().flatten().map(|bytes| bytes.len() as u64).sum()
}
