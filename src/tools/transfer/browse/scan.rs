//! Decides what to fetch from one partition, and passes the fetched records to the merge.
//!
//! Kafka reads only forward, so a backward scan fetches a window of offsets that ends at its position. The window grows
//! to cross compacted and aborted ranges, and shrinks if one fetch cannot cover it.

use std::collections::VecDeque;

use super::merge::Merge;
use super::requests::LogOffsets;
use logbus_client::{AbortedTransactions, ClientError, PartitionFetch, for_each_record};
use logbus_wire::messages::fetch::PartitionData;

/// The first fetch size. It holds two batches of the Java producer's default size.
const MIN_FETCH_BYTES: usize = 32 << 10;
pub(super) const MAX_FETCH_BYTES: usize = 8 << 20;
/// The factor by which fetch sizes and windows change.
const GROWTH: u8 = 4;

/// The progress of reading one partition for one page.
#[derive(Debug)]
pub(super) struct Scan {
    partition: i32,
    /// The position at the start of the page.
    start: i64,
    /// The offset between the records that were offered to the merge and the others.
    position: i64,
    /// The log start offset for a backward scan, otherwise the last stable offset.
    limit: i64,
    /// The number of offsets to fetch before the position, or `None` for a forward scan.
    window: Option<i64>,
    fetch_bytes: usize,
    max_fetch_bytes: usize,
    /// Whether no batch is known to follow the position.
    is_at_tail: bool,
    is_cut_short: bool,
}

impl Scan {
    /// Starts a scan of one of `partitions` partitions.
    pub(super) fn new(partition: i32, position: i64, log: &LogOffsets, partitions: usize, merge: &Merge) -> Scan {
        // One record more than its share shows that the partition has no more for this page.
        let share = merge.limits.records / partitions.max(1) + 1;
        Scan {
            partition,
            start: position,
            position,
            limit: if merge.is_backward { log.start } else { log.end },
            window: merge.is_backward.then_some(share as i64),
            fetch_bytes: (share << 10).max(MIN_FETCH_BYTES),
            max_fetch_bytes: MAX_FETCH_BYTES,
            is_at_tail: position >= log.end,
            is_cut_short: false,
        }
    }

    pub(super) fn with_max_fetch_bytes(self, max_fetch_bytes: usize) -> Scan {
        Scan { fetch_bytes: self.fetch_bytes.min(max_fetch_bytes), max_fetch_bytes, ..self }
    }

    /// Returns whether a forward scan has found a record beyond the range of its search.
    pub(super) const fn is_cut_short(&self) -> bool {
        self.is_cut_short
    }

    pub(super) fn needs_data(&self, merge: &Merge) -> bool {
        let has_unread = if self.window.is_some() { self.position > self.limit } else { self.position < self.limit };
        has_unread && merge.left_out(self.partition).is_none()
    }

    /// Returns the position for the next page.
    pub(super) fn resume_at(&self, merge: &Merge) -> i64 {
        merge.left_out(self.partition).map_or(self.position, |offset| offset + i64::from(self.window.is_some()))
    }

    /// Returns the number of offsets that this page has advanced by, and the number that are left.
    pub(super) fn progress(&self, merge: &Merge) -> (u64, u64) {
        let position = self.resume_at(merge);
        let left = if self.window.is_some() { position - self.limit } else { self.limit - position };
        (position.abs_diff(self.start), left.max(0).unsigned_abs())
    }

    pub(super) const fn fetch_bytes(&self) -> usize {
        self.fetch_bytes
    }

    fn fetch_offset(&self) -> i64 {
        self.window.map_or(self.position, |window| self.position.saturating_sub(window).max(self.limit))
    }

    pub(super) fn next_fetch(&self, topic: &str) -> PartitionFetch {
        let max_bytes = i32::try_from(self.fetch_bytes).unwrap_or(i32::MAX);
        PartitionFetch::new((topic.to_owned(), self.partition), self.fetch_offset(), max_bytes)
    }

    fn grow_fetch(&mut self) {
        self.fetch_bytes = (self.fetch_bytes * usize::from(GROWTH)).min(self.max_fetch_bytes);
    }

    /// Reads the response to [`Scan::next_fetch`]. `is_first` means that the broker ignored the fetch size if it had to,
    /// so that an empty response proves that there is no batch.
    pub(super) fn read(
        &mut self,
        topic: &str,
        data: &PartitionData,
        is_first: bool,
        merge: &mut Merge,
    ) -> Result<(), ClientError> {
        let bytes = data.records.as_deref().unwrap_or_default();
        if bytes.is_empty() && is_first {
            // Compaction has removed the last batches.
            match self.window {
                Some(_) if self.is_at_tail => self.cover(self.fetch_offset()),
                Some(_) => {}
                None => self.limit = self.position,
            }
            return Ok(());
        }
        let name = format!("{topic}-{}", self.partition);
        let aborted = AbortedTransactions::new(data.aborted_transactions.as_deref().unwrap_or_default());
        if self.window.is_some() {
            return self.read_backward(topic, &name, bytes, &aborted, merge);
        }
        let mut buffer = Vec::new();
        let next = for_each_record(&name, bytes, self.position, &aborted, |record| {
            if merge.view.ends_before(record) {
                (self.limit, self.is_cut_short) = (record.offset.0, true);
                return false;
            }
            // A corrupt batch may follow, and the next page must not repeat this record.
            self.position = record.offset.0.saturating_add(1);
            merge.select(topic, self.partition, record, &mut buffer).is_none_or(|record| merge.offer(record))
        });
        self.position = next?.min(self.limit.max(self.position));
        self.grow_fetch();
        Ok(())
    }

    fn read_backward(
        &mut self,
        topic: &str,
        name: &str,
        bytes: &[u8],
        aborted: &AbortedTransactions,
        merge: &mut Merge,
    ) -> Result<(), ClientError> {
        let from = self.fetch_offset();
        let limits = merge.limits;
        let mut last_records = VecDeque::new();
        let mut weight = 0;
        let mut covered_from = from;
        let mut buffer = Vec::new();
        let reached = for_each_record(name, bytes, from, aborted, |record| {
            if record.offset.0 < self.position
                && let Some(record) = merge.select(topic, self.partition, record, &mut buffer)
            {
                weight += record.weight;
                last_records.push_back(record);
            }
            // Keep only as many as overflow a page.
            while let Some(first) = last_records.front()
                && (last_records.len() > limits.records + 1 || weight - first.weight > limits.bytes)
            {
                (weight, covered_from) = (weight - first.weight, first.offset + 1);
                last_records.pop_front();
            }
            record.offset.0 < self.position - 1
        })?;
        if reached >= self.position {
            last_records.into_iter().rev().all(|record| merge.offer(record));
            self.is_at_tail = false;
            self.cover(covered_from);
        } else if reached == from || self.fetch_bytes < self.max_fetch_bytes {
            self.grow_fetch();
        } else {
            self.window = Some(((self.position - reached) / 2).max(1));
        }
        Ok(())
    }

    /// Moves a backward scan to the start of a range that it has read completely.
    fn cover(&mut self, from: i64) {
        // At the largest fetch size the window is known to be nearly too large.
        let factor = if self.fetch_bytes < self.max_fetch_bytes { GROWTH } else { 2 };
        self.window = Some((self.position - from).saturating_mul(factor.into()));
        self.position = from;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::browse::Limits;
    use logbus_model::{Offset, TimestampMs};
    use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};

    /// A batch, and the offsets of its records.
    type Batch = (std::ops::Range<i64>, Vec<u8>);

    fn batch(base: i64, records: i64, value_bytes: usize) -> Batch {
        let mut builder = BatchBuilder::new(BuilderOptions { base_offset: Offset(base), ..BuilderOptions::default() });
        let value = vec![0; value_bytes];
        for _ in 0..records {
            builder.append(&RecordToWrite { timestamp: TimestampMs(1), value: Some(&value), ..Default::default() });
        }
        (base..base + records, builder.build().unwrap())
    }

    /// Responds as a broker does to the first partition of a request.
    fn fetch(log: &[Batch], request: &PartitionFetch) -> PartitionData {
        let mut bytes = Vec::new();
        for (_, batch) in log.iter().filter(|(offsets, _)| offsets.end > request.offset) {
            if !bytes.is_empty() && bytes.len() + batch.len() > request.max_bytes as usize {
                break;
            }
            bytes.extend(batch);
        }
        PartitionData { records: Some(bytes.into()), ..Default::default() }
    }

    /// Returns the offsets of all pages, and the highest number of fetches for one page.
    fn page_through(log: &[Batch], end: i64, records: usize, is_backward: bool) -> (Vec<i64>, usize) {
        let limits = Limits { records, bytes: 1 << 20, field_bytes: 1 << 18, weigh: <[u8]>::len };
        let mut offsets = Vec::new();
        let mut max_fetches = 0;
        let mut position = if is_backward { end } else { 0 };
        loop {
            let mut merge = Merge::new(limits, is_backward);
            let mut scan = Scan::new(0, position, &LogOffsets { start: 0, end, found: None }, 1, &merge);
            let mut fetches = 0;
            while scan.needs_data(&merge) {
                scan.read("t", &fetch(log, &scan.next_fetch("t")), true, &mut merge).unwrap();
                fetches += 1;
                assert!(fetches < 1_000, "{scan:?}");
            }
            (position, max_fetches) = (scan.resume_at(&merge), max_fetches.max(fetches));
            let has_more = merge.has_overflowed();
            offsets.extend(merge.into_records().iter().map(|record| record.offset));
            if !has_more {
                return (offsets, max_fetches);
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn pages_hold_every_record_of_a_compacted_log_once(
            batches in prop::collection::vec((prop::sample::select(&[0_i64, 0, 3, 1 << 30][..]), 1..5_i64, 0..30_000_usize), 0..12),
            tail in prop::sample::select(&[0_i64, 1, 500][..]),
            records in 1..9_usize,
        ) {
            let mut log: Vec<Batch> = Vec::new();
            for (gap, count, value_bytes) in batches {
                log.push(batch(log.last().map_or(0, |(offsets, _)| offsets.end) + gap, count, value_bytes));
            }
            let end = log.last().map_or(0, |(offsets, _)| offsets.end) + tail;
            let mut expected: Vec<i64> = log.iter().flat_map(|(offsets, _)| offsets.clone()).collect();
            prop_assert_eq!(&page_through(&log, end, records, false).0, &expected);
            expected.reverse();
            prop_assert_eq!(&page_through(&log, end, records, true).0, &expected);
        }
    }

    #[test]
    fn a_backward_scan_finds_the_end_of_a_dense_range_behind_a_gap() {
        let mut log: Vec<Batch> = (0..24).map(|offset| batch(offset, 1, 1 << 20)).collect();
        log.push(batch(10_000, 1, 1));
        let (offsets, fetches) = page_through(&log, 10_001, 100, true);
        assert_eq!(offsets, [10_000].into_iter().chain((0..24).rev()).collect::<Vec<_>>());
        assert!(fetches < 50, "{fetches}");
    }
}
