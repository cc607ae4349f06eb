//! The position between two pages, and its encoding for URLs.

use std::fmt;
use std::str::FromStr;

use super::MAX_PARTITIONS;
use super::requests::LogOffsets;
use crate::bounded::OffsetCount;
use crate::time_range::TimeRange;
use logbus_client::{FetchPosition, StartAt, Topic};
use logbus_model::{TimestampMs, base64_decode, base64_encode};

/// The version of the encoding.
const VERSION: i64 = 1;
/// Starts a cursor that has [`Skipped`] before its version.
const WITH_SKIPPED: i64 = 2;
/// Starts a cursor that has a [`History`] before that.
const WITH_HISTORY: i64 = 3;
/// Starts a cursor that has a [`TimeRange`] even before that.
const WITH_TIMES: i64 = 4;
/// The encoding of an absent time. Any other number is a valid one.
const NO_TIME: i64 = i64::MIN;
/// The encoding of an absent offset or partition.
const NONE: i64 = -1;

/// The start and the direction of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// Backward from the last committed record.
    Newest,
    /// Forward from this position in each partition.
    At(StartAt),
}

impl Start {
    pub(super) const fn time(self) -> Option<TimestampMs> {
        match self {
            Start::At(StartAt::Time(time)) => Some(time),
            _ => None,
        }
    }

    /// Returns the position in a log, given the position that a cursor has saved for it.
    pub(super) fn position_in(self, log: &LogOffsets, saved: Option<i64>) -> i64 {
        let position = match (self, saved) {
            // An offset that a partition has not reached yet stays the start of that partition.
            (Start::At(StartAt::Offset(offset)), _) if saved.is_none_or(|saved| saved == offset) => offset,
            (_, Some(saved)) => saved.min(log.end),
            (Start::At(StartAt::Earliest), None) => log.start,
            (_, None) => log.found.unwrap_or(log.end),
        };
        position.max(log.start)
    }
}

/// The records that the pages so far have passed over. No later page returns them, so each repeats the report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Skipped {
    /// The offsets behind open transactions when a backward read began.
    pub(super) held_back: OffsetCount,
    pub(super) deleted: OffsetCount,
    /// Whether a search could not examine some record.
    pub(super) has_uncompared: bool,
}

impl Skipped {
    fn to_numbers(self) -> impl Iterator<Item = i64> {
        let gap =
            |gap: OffsetCount| [gap.first_partition.into(), gap.partitions.cast_signed(), gap.offsets.cast_signed()];
        gap(self.held_back).into_iter().chain(gap(self.deleted)).chain([self.has_uncompared.into()])
    }

    fn from_numbers(numbers: &[i64; 7]) -> Option<Skipped> {
        let gap = |numbers: &[i64]| {
            let partitions = numbers[1].cast_unsigned();
            let offsets = numbers[2].cast_unsigned();
            Some(OffsetCount { first_partition: numbers[0].try_into().ok()?, partitions, offsets })
        };
        Some(Skipped { held_back: gap(numbers)?, deleted: gap(&numbers[3..])?, has_uncompared: numbers[6] != 0 })
    }
}

/// A partition that was truncated below the position of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Truncation {
    pub(super) partition: i32,
    pub(super) offset: i64,
}

/// The state with which a forward read notices a truncation, and reports it on later pages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct History {
    /// For each position, a leader epoch in which the log had reached it, or -1. Later ones may be missing.
    epochs: Vec<i32>,
    pub(super) last_truncation: Option<Truncation>,
}

impl History {
    fn epoch(&self, slot: usize) -> i32 {
        self.epochs.get(slot).copied().unwrap_or(-1)
    }

    fn set_epoch(&mut self, slot: usize, epoch: i32) {
        if self.epochs.len() <= slot {
            self.epochs.resize(slot + 1, -1);
        }
        self.epochs[slot] = epoch;
    }

    fn to_numbers(&self) -> Vec<i64> {
        let mut numbers = match self.last_truncation {
            Some(Truncation { partition, offset }) => vec![partition.into(), offset],
            None => vec![NONE, NONE],
        };
        numbers.push(self.epochs.len() as i64);
        numbers.extend(self.epochs.iter().copied().map(i64::from));
        numbers
    }

    /// Returns the history at the start of `numbers`, and the rest.
    fn from_numbers(numbers: &[i64]) -> Option<(History, &[i64])> {
        let (&[partition, offset, count], rest) = numbers.split_first_chunk()?;
        let (epochs, rest) = rest.split_at_checked(usize::try_from(count).ok()?)?;

        let epochs = epochs.iter().map(|epoch| i32::try_from(*epoch).ok()).collect::<Option<_>>()?;
        let partition = i32::try_from(partition).ok()?;
        let last_truncation = (partition >= 0).then_some(Truncation { partition, offset });
        Some((History { epochs, last_truncation }, rest))
    }
}

/// The position of a read in each of its partitions. Its text needs no escaping in a URL, and has about 3 to 9
/// characters per partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cursor {
    /// A checksum of the topic's name and ID.
    topic: i64,
    pub(super) start: Start,
    /// The timestamps of the read. The first page fixes them, because a relative time moves.
    pub(super) times: TimeRange,
    pub(super) partition: Option<i32>,
    /// For each partition, the next offset to read or, going backward, the offset after it. `None` until the start has
    /// been looked up.
    pub(super) positions: Vec<Option<i64>>,
    pub(super) skipped: Skipped,
    pub(super) history: History,
}

fn checksum(topic: &Topic) -> i64 {
    i64::from(logbus_wire::batch::crc32c(format!("{} {}", topic.name, topic.id).as_bytes()))
}

impl Cursor {
    pub(super) fn new(topic: &Topic, partition: Option<i32>, start: Start, times: TimeRange) -> Cursor {
        let count = if partition.is_some() { 1 } else { topic.partitions.len() };
        Cursor {
            topic: checksum(topic),
            start,
            times,
            partition,
            positions: vec![None; count],
            skipped: Skipped::default(),
            history: History::default(),
        }
    }

    /// Returns the partition that is read, or `None` for all partitions.
    pub const fn partition(&self) -> Option<i32> {
        self.partition
    }

    /// Moves a forward read on, until about `left` offsets remain before `end`. Returns the number that it has skipped.
    pub fn skip_towards(&mut self, end: &Cursor, left: usize) -> u64 {
        let lag = |slot: usize| Some((*end.positions.get(slot)?)? - self.positions[slot]?).filter(|lag| *lag > 0);
        let behind = Vec::from_iter((0..self.positions.len()).filter_map(|slot| Some((slot, lag(slot)?))));
        let share = i64::try_from(left / behind.len().max(1)).unwrap_or(i64::MAX).max(1);

        let mut skipped = 0;
        for (slot, lag) in behind.into_iter().filter(|(_, lag)| *lag > share) {
            self.positions[slot] = end.positions[slot].map(|end| end - share);
            self.history.set_epoch(slot, end.history.epoch(slot));
            skipped += lag.abs_diff(share);
        }
        skipped
    }

    /// Checks that the cursor belongs to the topic, and adds the partitions that were created since.
    pub(super) fn resume(mut self, topic: &Topic) -> Result<Cursor, String> {
        if self.topic != checksum(topic) {
            return Err(format!(
                "the cursor belongs to another topic, or {} was deleted and created again: start again without a cursor",
                topic.name
            ));
        }
        if self.partition.is_none() && self.positions.len() < topic.partitions.len() {
            // All their records are newer than the first page: a forward read returns them, and a backward one does not.
            self.positions.resize(topic.partitions.len(), Some(0));
        }
        Ok(self)
    }

    fn slot(&self, partition: i32) -> Option<usize> {
        match self.partition {
            Some(only) => (only == partition).then_some(0),
            None => usize::try_from(partition).ok().filter(|slot| *slot < self.positions.len()),
        }
    }

    /// Returns whether a partition may have records for the next page.
    pub(super) fn needs(&self, partition: i32) -> bool {
        self.slot(partition).is_some() && !(self.start == Start::Newest && self.position(partition) == Some(0))
    }

    pub(super) fn position(&self, partition: i32) -> Option<i64> {
        self.positions[self.slot(partition)?]
    }

    /// Returns the position of a partition with its leader epoch, for validation.
    pub(super) fn fetch_position(&self, partition: i32) -> FetchPosition {
        let validated_in = self.slot(partition).map_or(-1, |slot| self.history.epoch(slot));
        FetchPosition { validated_in, ..FetchPosition::new(self.position(partition).unwrap_or(0)) }
    }

    /// Moves a partition to a position that its log has reached in `epoch`, which may be -1.
    pub(super) fn set_position(&mut self, partition: i32, position: i64, epoch: i32) {
        let Some(slot) = self.slot(partition) else { return };
        self.positions[slot] = Some(position);

        // A truncation cannot make a backward read miss or repeat a record.
        if self.start != Start::Newest {
            self.history.set_epoch(slot, epoch);
        }
    }

    fn from_numbers(numbers: &[i64]) -> Option<Cursor> {
        let (times, numbers) = match numbers {
            &[WITH_TIMES, since, until, ref rest @ ..] => {
                let time = |ms| (ms != NO_TIME).then_some(ms);
                (TimeRange::new(time(since), time(until)).ok()?, rest)
            }
            _ => (TimeRange::ALL, numbers),
        };
        let (history, numbers) = match numbers {
            [WITH_HISTORY, rest @ ..] => History::from_numbers(rest)?,
            _ => (History::default(), numbers),
        };
        let (skipped, numbers) = match numbers {
            [WITH_SKIPPED, rest @ ..] => {
                let (skipped, rest) = rest.split_first_chunk()?;
                (Skipped::from_numbers(skipped)?, rest)
            }
            _ => (Skipped::default(), numbers),
        };
        let &[VERSION, topic, kind, value @ 0..=i64::MAX, partition, count, ref deltas @ ..] = numbers else {
            return None;
        };
        let start = match kind {
            0 => Start::Newest,
            1 => Start::At(StartAt::Earliest),
            2 => Start::At(StartAt::Latest),
            3 => Start::At(StartAt::Offset(value)),
            4 => Start::At(StartAt::BeforeEnd(value)),
            5 => Start::At(StartAt::Time(TimestampMs(value))),
            _ => return None,
        };
        let partition = if partition == NONE { None } else { Some(i32::try_from(partition).ok()?) };
        let max_count = if partition.is_some() { 1 } else { MAX_PARTITIONS };
        if usize::try_from(count) != Ok(deltas.len()) || !(1..=max_count).contains(&deltas.len()) {
            return None;
        }
        let mut position = 0_i64;
        let positions = deltas.iter().map(|delta| {
            position = position.wrapping_add(*delta);
            (position >= 0).then_some(position)
        });
        Some(Cursor { topic, start, times, partition, positions: positions.collect(), skipped, history })
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, value) = match self.start {
            Start::Newest => (0, 0),
            Start::At(StartAt::Earliest) => (1, 0),
            Start::At(StartAt::Latest) => (2, 0),
            Start::At(StartAt::Offset(offset)) => (3, offset),
            Start::At(StartAt::BeforeEnd(count)) => (4, count),
            Start::At(StartAt::Time(time)) => (5, time.0),
        };
        let partition = self.partition.map_or(NONE, i64::from);
        let count = self.positions.len() as i64;
        let mut bytes = Vec::new();
        if !self.times.is_all() {
            for number in [Some(WITH_TIMES), self.times.since_ms(), self.times.until_ms()] {
                write_varint(&mut bytes, number.unwrap_or(NO_TIME));
            }
        }
        if self.history != History::default() {
            write_varint(&mut bytes, WITH_HISTORY);
            self.history.to_numbers().into_iter().for_each(|number| write_varint(&mut bytes, number));
        }
        if self.skipped != Skipped::default() {
            [WITH_SKIPPED]
                .into_iter()
                .chain(self.skipped.to_numbers())
                .for_each(|number| write_varint(&mut bytes, number));
        }
        for number in [VERSION, self.topic, kind, value.max(0), partition, count] {
            write_varint(&mut bytes, number);
        }
        // The partitions of a topic tend to have similar offsets, so their differences are short.
        let mut previous = 0;
        for position in self.positions.iter().map(|position| position.unwrap_or(NONE)) {
            write_varint(&mut bytes, position.wrapping_sub(previous));
            previous = position;
        }
        f.write_str(&base64_encode(&bytes).trim_end_matches('=').replace('+', "-").replace('/', "_"))
    }
}

impl FromStr for Cursor {
    type Err = String;

    fn from_str(text: &str) -> Result<Cursor, String> {
        let bytes = base64_decode(&text.replace('-', "+").replace('_', "/"));
        let cursor = bytes.and_then(|bytes| Cursor::from_numbers(&read_varints(&bytes)?));
        cursor.ok_or_else(|| "invalid cursor: send the cursor of the previous response unchanged".to_owned())
    }
}

/// Appends a zigzag varint.
fn write_varint(out: &mut Vec<u8>, number: i64) {
    let mut rest = ((number << 1) ^ (number >> 63)).cast_unsigned();
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

fn read_varints(bytes: &[u8]) -> Option<Vec<i64>> {
    let read = |varint: &[u8]| {
        let zigzag = varint.iter().rev().fold(0_u64, |high, byte| high << 7 | u64::from(byte & 0x7f));
        let is_valid = varint.len() <= 10 && varint.last().is_some_and(|last| *last < 0x80);
        is_valid.then_some((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
    };
    bytes.split_inclusive(|byte| *byte < 0x80).map(read).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_cursor_survives_a_url_and_a_shortened_one_is_rejected(
            positions in prop::collection::vec(prop::option::of(0..=i64::MAX), 1..20),
            time in 0..=i64::MAX,
            offsets in 0..3_u64,
            epochs in prop::collection::vec(-1..=i32::MAX, 0..3),
        ) {
            let mut skipped = Skipped { has_uncompared: offsets == 2, ..Skipped::default() };
            skipped.deleted.add(4, offsets);
            let last_truncation = (offsets == 1).then_some(Truncation { partition: 4, offset: time });
            let history = History { epochs, last_truncation };
            let start = Start::At(StartAt::Time(TimestampMs(time)));
            let times = TimeRange::new((offsets > 0).then_some(time), None).unwrap();
            let cursor = Cursor { topic: 7, start, times, partition: None, positions, skipped, history };
            let text = cursor.to_string();
            prop_assert!(text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b)));
            prop_assert_eq!(text.parse(), Ok(cursor));
            prop_assert!((0..text.len()).all(|length| text[..length].parse::<Cursor>().is_err()));
        }
    }

    #[test]
    fn the_longest_cursor_fits_in_a_url() {
        let positions = (0..MAX_PARTITIONS).map(|n| Some(if n % 2 == 0 { i64::MAX } else { 0 })).collect();
        let history = History { epochs: vec![50; MAX_PARTITIONS], last_truncation: None };
        let start = Start::At(StartAt::Earliest);
        let skipped = Skipped::default();
        let cursor = Cursor { topic: 7, start, times: TimeRange::ALL, partition: None, positions, skipped, history };
        assert!(cursor.to_string().len() < 60_000);
    }

    #[test]
    fn a_position_stays_within_the_log_unless_it_is_the_requested_offset() {
        let log = LogOffsets { start: 10, end: 20, found: None };
        let position = |start, saved| Start::At(start).position_in(&log, saved);
        assert_eq!(
            [None, Some(3), Some(15), Some(30)].map(|saved| position(StartAt::Earliest, saved)),
            [10, 10, 15, 20]
        );
        assert_eq!([None, Some(30), Some(31)].map(|saved| position(StartAt::Offset(30), saved)), [30, 30, 20]);
        assert_eq!(position(StartAt::Time(TimestampMs(5)), None), 20);
    }
}
