//! Prints the polled records that are in range and match the search, and tracks which partitions are finished.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

use indicatif::ProgressBar;

use super::format::{Formatter, Scratch};
use super::search::{self, Matches};
use crate::decoding::print_warnings;
use crate::display;
use crate::error::CliError;
use logbus_client::{At, Consumer, PartitionRecords};
use logbus_records::{Decoder, Query};

#[derive(Default)]
pub struct Totals {
    /// The number of records that were printed.
    pub records: u64,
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
    Failed(CliError),
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Stop {
        if error.kind() == io::ErrorKind::BrokenPipe { Stop::Closed } else { Stop::Failed(error.into()) }
    }
}

pub struct Printer<'a> {
    pub format: &'a Formatter,
    pub decoder: &'a Decoder,
    pub query: &'a Query,
    pub max_records: Option<u64>,
    /// The offset to stop before in each partition, if there is an end.
    pub ends: BTreeMap<At, i64>,
    /// The partitions that have not reached their end.
    pub open: BTreeSet<At>,
    pub totals: &'a mut Totals,
    pub progress: ProgressBar,
}

impl Printer<'_> {
    /// Drops the partitions that start at or after their end, and returns the number of offsets to read.
    pub fn start(&mut self, consumer: &mut Consumer) -> u64 {
        let positions: Vec<(At, i64)> = consumer.positions().map(|(at, next)| (at.clone(), next)).collect();
        let mut offsets = 0;
        for (at, next) in positions {
            let left = self.ends.get(&at).map(|end| end.saturating_sub(next));
            if left.is_some_and(|left| left <= 0) {
                consumer.drop_partition(&at.0, at.1);
            } else {
                offsets = left.unwrap_or(0).unsigned_abs().saturating_add(offsets);
                self.open.insert(at);
            }
        }
        offsets
    }

    pub fn is_full(&self) -> bool {
        self.max_records.is_some_and(|max| self.totals.records >= max)
    }

    /// Prints the records of a poll.
    pub fn print(
        &mut self,
        polled: &[PartitionRecords],
        consumer: &mut Consumer,
        out: &mut impl Write,
    ) -> Result<(), Stop> {
        let ends = &self.ends;
        let end_of = |records: &PartitionRecords| {
            ends.get(&(records.topic.clone(), records.partition)).copied().unwrap_or(i64::MAX)
        };
        let ends: Vec<i64> = polled.iter().map(end_of).collect();
        let failures = self.decoder.failures();
        let searched =
            if self.query.is_empty() { Vec::new() } else { search::search(self.query, self.decoder, polled, &end_of) };
        self.totals.unsearchable += self.decoder.failures() - failures;
        let mut searched = searched.into_iter();
        let progress = self.progress.clone();
        let printed = progress.suspend(|| {
            let printed = polled
                .iter()
                .zip(ends)
                .try_for_each(|(records, end)| self.print_partition(records, end, searched.next(), consumer, out));
            // Flush so that the user, or the next command in a pipe, sees records as they arrive.
            let flushed = out.flush();
            print_warnings(self.decoder);
            printed.and(flushed.map_err(Stop::from))
        });
        progress.set_message(format!("{} found", display::grouped(self.totals.records as i64)));
        progress.set_position(self.totals.scanned);
        printed
    }

    fn print_partition(
        &mut self,
        records: &PartitionRecords,
        end: i64,
        matches: Option<Matches>,
        consumer: &mut Consumer,
        out: &mut impl Write,
    ) -> Result<(), Stop> {
        let at = (records.topic.clone(), records.partition);
        if end < i64::MAX && !self.open.contains(&at) {
            return Ok(());
        }
        if self.is_full() {
            consumer.used_until(&at.0, at.1, records.start());
            return Ok(());
        }
        let (mut written, mut scratch) = (Ok(()), Scratch::default());
        let mut found = matches.as_ref().map(|matches| matches.found.iter().peekable());
        let mut scanned = 0;
        let mut visit = |record: &logbus_wire::batch::Record<'_>| {
            if record.offset.0 >= end {
                return false;
            }
            if let Some(found) = &mut found {
                let Some((_, count)) = found.next_if(|(offset, _)| *offset == record.offset.0) else {
                    return found.peek().is_some();
                };
                scanned = *count;
            }
            self.totals.records += 1;
            self.totals.bytes += record.size_in_bytes as u64;
            written = self.format.write(&records.topic, records.partition, record, self.decoder, &mut scratch, out);
            written.is_ok() && !self.is_full()
        };
        let has_output = matches.as_ref().is_none_or(|matches| !matches.found.is_empty());
        let mut next = if has_output { records.for_each(&mut visit) } else { Ok(records.start()) };
        if let Some(matches) = matches.filter(|_| written.is_ok() && !self.is_full()) {
            (next, scanned) = (matches.next, matches.scanned);
        }
        self.totals.scanned += scanned;
        let next = next.map_err(|error| Stop::Failed(error.into()))?;
        consumer.used_until(&at.0, at.1, next);
        written?;
        if next >= end {
            self.open.remove(&at);
            consumer.drop_partition(&at.0, at.1);
        }
        Ok(())
    }
}
