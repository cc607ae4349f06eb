//! Reads a segment that may be damaged anywhere, and yields every batch whose records are intact.

use std::collections::BTreeSet;
use std::fs::File;
use std::ops::Range;

use super::problem::{LostOffsets, Problem, ProblemKind};
use super::replica::SegmentFile;
use super::resync::{Prefix, Resumption, Search};
use crate::error::{IoContext as _, LogError};
use crate::scan::{LOOKUP_CHUNK, LogEntry, SCAN_CHUNK, Scanner, Step};
use crate::validity::{Bounds, Defect};
use logbus_model::{Offset, TimestampMs};
use logbus_wire::batch::LENGTH_OFFSET;
use logbus_wire::compression::{Codec, DEFAULT_DECOMPRESSED_LIMIT};
use logbus_wire::legacy::LegacyMessage;

/// The number of problems that are kept for a segment. Later ones extend the last.
const MAX_PROBLEMS: usize = 1000;

/// A batch that matches its checksum.
#[derive(Clone, Copy, Debug)]
pub struct ValidBatch {
    /// Its position and header.
    pub entry: LogEntry,
    /// Its first offset, also if it is a compressed message of magic 0 or 1.
    pub first_offset: Offset,
    /// The number of its records.
    pub records: u64,
    /// Its checksum.
    pub crc: u32,
    /// Whether its offsets fit between those of its neighbors.
    pub is_placed: bool,
    first_timestamp: TimestampMs,
    codec: Option<Codec>,
}

impl ValidBatch {
    /// Returns whether compaction has changed it.
    pub fn is_compacted(&self) -> bool {
        self.records <= self.span().unsigned_abs()
            || self.entry.header.is_some_and(|header| header.delete_horizon().is_some())
    }

    const fn span(&self) -> i64 {
        self.entry.last_offset.0.saturating_sub(self.first_offset.0)
    }
}

/// The next part of a segment.
#[derive(Clone, Copy, Debug)]
pub enum Item<'a> {
    /// A batch with its bytes. They are empty for a large batch, unless the reader was asked for all.
    Batch(&'a ValidBatch, &'a [u8]),
    /// Damage. For a bad checksum it has the bytes of the batch, unless that is large.
    Damage(&'a Problem, Option<&'a [u8]>),
}

/// A visitor's reason not to continue with a batch.
#[derive(Debug)]
pub enum Halt {
    /// The records cannot be decoded. The reader reports that, and continues with the next batch.
    BadRecords(String),
    /// The visitor needs no more.
    Stop,
}

/// Receives the parts of a segment in order.
pub type Visitor<'v> = &'v mut dyn FnMut(Item<'_>) -> Result<(), Halt>;

/// The result of reading a segment.
#[derive(Clone, Debug, Default)]
pub struct SegmentCheck {
    /// The size of the file.
    pub bytes: u64,
    /// The number of valid batches.
    pub batches: u64,
    /// The number of their records.
    pub records: u64,
    /// The last offset of those that are in place.
    pub last_offset: Option<Offset>,
    /// The timestamp of the first batch that has one.
    pub first_timestamp: Option<TimestampMs>,
    /// The largest timestamp.
    pub max_timestamp: Option<TimestampMs>,
    /// The names of the codecs.
    pub codecs: BTreeSet<&'static str>,
    /// The damage, in order.
    pub problems: Vec<Problem>,
    /// Whether the file changed while it was read.
    pub has_changed: bool,
    /// The last offset at which the batches show a compaction.
    pub(super) compacted_at: Option<Offset>,
    /// A gap before the last batch. No later batch confirms that batch's offset.
    pub(super) trailing_gap: Option<Range<Offset>>,
    pub(super) has_transactions: bool,
    /// Whether damage hides where the records end.
    pub(super) ends_in_damage: bool,
    /// An offset after the last batch that the indexes show to have existed.
    pub(super) indexed_beyond: Option<Offset>,
}

impl SegmentCheck {
    /// Returns the result for a segment that could not be read to its end.
    pub(crate) fn unreadable(segment: &SegmentFile, error: &LogError) -> SegmentCheck {
        let problem = Problem::from_error(ProblemKind::Unreadable, &segment.path, segment.base, error);
        let problems = vec![Problem { lost: LostOffsets::between(segment.base, segment.next_base), ..problem }];
        SegmentCheck { problems, ends_in_damage: true, ..SegmentCheck::default() }
    }

    fn add(&mut self, batch: &ValidBatch) {
        let known = |timestamp: TimestampMs| (timestamp.0 >= 0).then_some(timestamp);
        self.batches += 1;
        self.has_transactions |= batch.entry.header.is_some_and(|header| header.is_transactional());
        self.records += batch.records;
        self.first_timestamp = self.first_timestamp.or(known(batch.first_timestamp));
        self.max_timestamp = self.max_timestamp.max(known(batch.entry.max_timestamp));
    }
}

/// Reads a whole segment. Unless `loads_large` is set, it needs little memory whatever the size of the batches.
///
/// # Errors
/// [`LogError::Io`] if the file cannot be read. Damage is not an error.
pub fn read_segment(segment: &SegmentFile, loads_large: bool, visit: Visitor<'_>) -> Result<SegmentCheck, LogError> {
    let file = File::open(&segment.path).at("open", &segment.path)?;
    let before = file.metadata().at("stat", &segment.path)?;
    let has_changed =
        || file.metadata().is_ok_and(|now| (now.len(), now.modified().ok()) != (before.len(), before.modified().ok()));
    let size = before.len();
    let chunk = SCAN_CHUNK.min(usize::try_from(size).unwrap_or(usize::MAX)).max(LOOKUP_CHUNK);
    let mut reader = Reader {
        segment,
        scanner: Scanner::new(&file, &segment.path, 0, size, chunk),
        search: Search::new(size),
        bounds: Bounds::of_segment(segment.base, segment.next_base),
        misplaced_until: 0,
        last_codec: None,
        large: Vec::new(),
        loads_large,
        has_changed: &has_changed,
        visit,
        is_stopped: false,
        check: SegmentCheck { bytes: size, ..SegmentCheck::default() },
    };
    let mut position = 0;
    while position < size && !reader.is_stopped {
        position = reader.read_at(position)?;
    }
    Ok(SegmentCheck { has_changed: has_changed(), ..reader.check })
}

struct Reader<'a> {
    segment: &'a SegmentFile,
    scanner: Scanner<'a>,
    search: Search,
    bounds: Bounds,
    /// The end of a run of batches whose wrong offsets have been reported.
    misplaced_until: u64,
    last_codec: Option<Option<Codec>>,
    large: Vec<u8>,
    loads_large: bool,
    has_changed: &'a dyn Fn() -> bool,
    visit: Visitor<'a>,
    is_stopped: bool,
    check: SegmentCheck,
}

impl Reader<'_> {
    /// Reads the batch or the damage at `position`, and returns the position after it.
    fn read_at(&mut self, position: u64) -> Result<u64, LogError> {
        self.scanner.rewind_to(position);
        let entry = match self.scanner.next()? {
            Step::Entry(entry) => entry,
            Step::End => return Ok(self.check.bytes),
            Step::Torn(reason) => return self.skip(position, None, &reason),
        };
        if entry.size <= SCAN_CHUNK as u64 {
            // The checksum and the visitor then share one read.
            self.scanner.bytes(position, entry.size as usize)?;
        }
        let defect = self.scanner.find_defect(&entry, self.bounds)?;
        if defect == Some(Defect::Checksum) || (defect.is_some() && !self.scanner.checksum_matches(&entry)?) {
            return self.skip(position, Some(entry), "a batch does not match its checksum");
        }
        let batch = self.describe(entry, None)?;
        if position < self.misplaced_until {
            self.emit(ValidBatch { is_placed: false, ..batch }, None)?;
        } else if defect.is_some() || !batch.is_placed {
            self.read_misplaced(batch)?;
        } else {
            self.emit(batch, None)?;
        }
        Ok(entry.end())
    }

    fn describe(&mut self, entry: LogEntry, prefix: Option<&Prefix>) -> Result<ValidBatch, LogError> {
        let mut batch = ValidBatch {
            entry,
            first_offset: entry.base_offset,
            records: 1,
            crc: 0,
            is_placed: self.bounds.contain(&entry),
            first_timestamp: entry.max_timestamp,
            codec: Some(Codec::None),
        };
        if let Some(header) = entry.header {
            let records = u64::try_from(header.record_count).unwrap_or_default();
            let crc = header.crc;
            let first_timestamp = header.base_timestamp;
            let codec = header.codec().ok();
            return Ok(ValidBatch { records, crc, first_timestamp, codec, ..batch });
        }
        let Ok(message) = LegacyMessage::parse(load(&mut self.scanner, &mut self.large, &entry, prefix)?) else {
            return Ok(batch);
        };
        (batch.crc, batch.codec) = (message.crc, message.codec().ok());
        // Only the messages in a wrapper have its first offset.
        if batch.codec != Some(Codec::None) && entry.last_offset >= Offset::ZERO {
            let records = message.records(DEFAULT_DECOMPRESSED_LIMIT).unwrap_or_default();
            batch.records = records.len() as u64;
            if let Some((first, last)) = records.first().zip(records.last()) {
                (batch.first_offset, batch.first_timestamp) = (first.offset, first.timestamp);
                batch.is_placed &= first.offset >= self.bounds.next && last.offset == entry.last_offset;
            }
        }
        Ok(batch)
    }

    /// Reports a batch with wrong offsets, and yields it with the right ones if its neighbors prove them.
    fn read_misplaced(&mut self, batch: ValidBatch) -> Result<(), LogError> {
        let entry = batch.entry;
        let next = self.bounds.next;
        let following = match self.scanner.entry_after(&entry)? {
            Some(after) => Some(after.base_offset),
            None => self.segment.next_base.filter(|_| entry.end() == self.check.bytes),
        };
        let last = Offset(next.0.saturating_add(batch.span()));
        if following.is_some_and(|following| next < following && following + -1 == last) {
            let mut head = self.scanner.bytes(entry.position, entry.size.min(LOOKUP_CHUNK as u64) as usize)?.to_vec();
            head[..LENGTH_OFFSET].copy_from_slice(&(if entry.header.is_some() { next } else { last }).0.to_be_bytes());
            if let (Ok(placed), Some(prefix)) = (LogEntry::parse(&head, entry.position, entry.size), head.first_chunk())
            {
                let detail = format!(
                    "the batch at offset {next} has the base offset {}; its records are intact",
                    batch.first_offset
                );
                self.report(ProblemKind::BadOffset, entry.position..entry.end(), None, detail, None);
                let placed = self.describe(placed, Some(prefix))?;
                return self.emit(placed, Some(prefix));
            }
        }
        let mut end = entry;
        while let Some(after) = self.scanner.entry_after(&end)?.filter(|after| !self.bounds.contain(after)) {
            end = after;
        }
        self.misplaced_until = end.end();
        let detail = format!(
            "found offsets {} to {} where offset {next} was expected; their records are intact",
            batch.first_offset, end.last_offset
        );
        self.report(ProblemKind::BadOffset, entry.position..end.end(), None, detail, None);
        self.emit(ValidBatch { is_placed: false, ..batch }, None)
    }

    /// Reports the invalid bytes at `position`, and returns the position after them. `entry` is their header.
    fn skip(&mut self, position: u64, entry: Option<LogEntry>, reason: &str) -> Result<u64, LogError> {
        let size = self.check.bytes;
        let is_active = self.segment.next_base.is_none();
        // Kafka fills a preallocated segment with zeros.
        if is_active && self.search.is_zero_from(&mut self.scanner, position)? {
            return Ok(size);
        }
        let Resumption { position: end, restored } = self.search.resume(&mut self.scanner, position, self.bounds)?;
        if let Some((entry, prefix)) = restored {
            let batch = self.describe(entry, Some(&prefix))?;
            let detail =
                format!("the batch at offset {} has a damaged header; its records are intact", batch.first_offset);
            self.report(ProblemKind::BadHeader, position..end, None, detail, None);
            return self.emit(batch, Some(&prefix)).map(|()| end);
        }
        if is_active && end == size && (self.has_changed)() {
            return Ok(size);
        }
        self.scanner.rewind_to(end);
        let resumed_at = match self.scanner.next()? {
            Step::Entry(after) => Some(self.describe(after, None)?).filter(|after| after.is_placed),
            Step::End | Step::Torn(_) => None,
        };
        let mut lost_end = resumed_at.map(|after| after.first_offset).or(self.segment.next_base);
        // The damage may end inside the next batch's base offset, which then looks as if no offset were lost.
        if let Some(after) = resumed_at.filter(|after| after.first_offset == self.bounds.next)
            && let Some(later) = self.scanner.entry_after(&after.entry)?.filter(|later| later.header.is_some())
            && later.base_offset > after.entry.last_offset.next()
        {
            (self.misplaced_until, lost_end) = (after.entry.end(), Some(later.base_offset));
        }
        let (kind, detail) = match entry {
            _ if self.search.gave_up() => (ProblemKind::InvalidBytes, format!("{reason}, and too much damage follows")),
            Some(_) => (ProblemKind::BadChecksum, reason.to_owned()),
            None if end == size => (ProblemKind::TornTail, format!("the last bytes are not a batch ({reason})")),
            None => (ProblemKind::InvalidBytes, format!("some bytes are not a batch ({reason})")),
        };
        let entry = entry.filter(|entry| entry.end() <= end && entry.size <= SCAN_CHUNK as u64);
        let bytes = entry.map(|entry| self.scanner.bytes(position, entry.size as usize).map(<[u8]>::to_vec));
        let lost = LostOffsets::between(self.bounds.next, lost_end);
        self.report(kind, position..end, lost, detail, bytes.transpose()?.as_deref());
        Ok(end)
    }

    fn report(
        &mut self,
        kind: ProblemKind,
        bytes: Range<u64>,
        lost: Option<LostOffsets>,
        detail: String,
        batch: Option<&[u8]>,
    ) {
        let problem = Problem::new(kind, &self.segment.path, self.bounds.next, detail);
        self.check.ends_in_damage = true;
        self.keep(Problem { bytes: Some(bytes), lost, ..problem }, batch);
    }

    fn keep(&mut self, problem: Problem, batch: Option<&[u8]>) {
        self.is_stopped |= matches!((self.visit)(Item::Damage(&problem, batch)), Err(Halt::Stop));
        match self.check.problems.get_mut(MAX_PROBLEMS - 1) {
            None => self.check.problems.push(problem),
            Some(last) => {
                "many more batches are damaged, and only those between them were read".clone_into(&mut last.detail);
                last.bytes = last.bytes.clone().zip(problem.bytes).map(|(first, last)| first.start..last.end);
                last.lost = problem.lost.map(|lost| LostOffsets { first: last.offset, ..lost }).or(last.lost);
            }
        }
    }

    fn emit(&mut self, batch: ValidBatch, prefix: Option<&Prefix>) -> Result<(), LogError> {
        let entry = &batch.entry;
        self.check.add(&batch);
        if self.last_codec.replace(batch.codec) != Some(batch.codec) {
            self.check.codecs.insert(batch.codec.map_or("unknown", |codec| codec.name()));
        }
        if batch.is_placed {
            self.advance_past(&batch);
        }
        let is_loaded = self.loads_large || entry.size <= SCAN_CHUNK as u64;
        let bytes = if is_loaded { load(&mut self.scanner, &mut self.large, entry, prefix)? } else { &[] };
        match (self.visit)(Item::Batch(&batch, bytes)) {
            Ok(()) => {}
            Err(Halt::Stop) => self.is_stopped = true,
            Err(Halt::BadRecords(reason)) => {
                let detail = format!("a batch matches its checksum, but cannot be decoded ({reason})");
                let problem = Problem::new(ProblemKind::BadRecords, &self.segment.path, batch.first_offset, detail);
                let lost = LostOffsets { first: batch.first_offset, last: Some(entry.last_offset) };
                self.keep(Problem { bytes: Some(entry.position..entry.end()), lost: Some(lost), ..problem }, None);
            }
        }
        Ok(())
    }

    fn advance_past(&mut self, batch: &ValidBatch) {
        let check = &mut self.check;
        // No damage to a disk shifts the offsets of two batches alike.
        let confirmed_gap = check.trailing_gap.take().filter(|_| !check.ends_in_damage).map(|gap| gap.start);
        check.compacted_at =
            batch.is_compacted().then_some(batch.first_offset).or(confirmed_gap).or(check.compacted_at);
        if batch.first_offset > self.bounds.next && !check.ends_in_damage {
            check.trailing_gap = Some(self.bounds.next..batch.first_offset);
        }
        (check.last_offset, check.ends_in_damage) = (Some(batch.entry.last_offset), false);
        self.bounds.next = batch.entry.last_offset.next();
    }
}

/// Returns the bytes of a batch, with `prefix` in place of its first ones.
fn load<'b>(
    scanner: &'b mut Scanner<'_>,
    large: &'b mut Vec<u8>,
    entry: &LogEntry,
    prefix: Option<&Prefix>,
) -> Result<&'b [u8], LogError> {
    let Some(prefix) = prefix else { return scanner.entry_bytes(entry, large) };
    *large = scanner.entry_bytes(entry, &mut Vec::new())?.to_vec();
    large[..prefix.len()].copy_from_slice(prefix);
    Ok(large)
}
