//! Acquisition: selects the records that a ShareFetch delivers, and locks them.

use std::ops::Range;
use std::sync::Arc;

use super::window::{Delivery, RecordState};
use super::{DeliveryRules, SharePartition};
use logbus_model::TimestampMs;
use logbus_wire::messages::share_fetch::AcquiredRecords;

/// `share.acquire.mode` of the consumer (KIP-1206).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcquireMode {
    /// The limits are exceeded if that avoids splitting a record batch.
    BatchOptimized,
    /// The limits are exact.
    RecordLimit,
}

/// The parameters of a ShareFetch for one partition.
#[derive(Clone, Debug)]
pub struct AcquireRequest {
    /// The member id.
    pub member: Arc<str>,
    /// The acquire mode.
    pub mode: AcquireMode,
    /// The number of records to acquire.
    pub max_records: i64,
    /// The number of records after which a range in the response ends, at the next batch boundary.
    pub batch_size: i64,
}

/// A record batch in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogBatch {
    /// Its offsets.
    pub offsets: Range<i64>,
    /// False for a control batch, an empty batch, and an aborted batch that the group must not see.
    pub is_deliverable: bool,
}

impl DeliveryRules {
    /// Returns the number of failed deliveries from which a record is delivered apart from others.
    fn throttled_from(&self) -> i16 {
        (self.delivery_count_limit.saturating_add(1) / 2).max(1)
    }

    /// Returns whether these records have failed so often that their fetch must not acquire any others.
    pub fn ends_fetch(&self, acquired: &[AcquiredRecords]) -> bool {
        acquired.iter().any(|records| records.delivery_count > self.throttled_from())
    }
}

/// The records that one acquisition has selected so far.
struct Selection<'a> {
    request: &'a AcquireRequest,
    rules: &'a DeliveryRules,
    acquired: Vec<AcquiredRecords>,
    count: i64,
    /// The maximum for `count`, if the first record has failed often.
    throttle: Option<i64>,
    /// Whether the fetch already has records of another partition.
    follows_others: bool,
}

impl<'a> Selection<'a> {
    const fn new(request: &'a AcquireRequest, rules: &'a DeliveryRules, follows_others: bool) -> Selection<'a> {
        Selection { request, rules, acquired: Vec::new(), count: 0, throttle: None, follows_others }
    }

    /// Returns how many more records with this history may be selected.
    ///
    /// A record that has used up half of its deliveries may be what crashes the consumers. It is delivered apart from
    /// other records, in a group that halves each time, and alone at the last attempt. Its neighbours then survive it.
    fn allowance(&mut self, delivery: &Delivery) -> i64 {
        let limit = self.rules.delivery_count_limit;
        let throttled_from = self.rules.throttled_from();
        let is_throttled = delivery.count >= throttled_from;
        let is_last_attempt = is_throttled && delivery.count >= limit - 1;
        if self.count == 0 && !self.follows_others && is_throttled {
            let halvings = (delivery.count - throttled_from + 1).min(62);
            self.throttle = Some(if is_last_attempt { 1 } else { (delivery.batch_len >> halvings).max(1) });
        } else if is_last_attempt || is_throttled != self.throttle.is_some() {
            return 0;
        }
        let requested = match self.request.mode {
            AcquireMode::BatchOptimized => i64::MAX,
            AcquireMode::RecordLimit => self.request.max_records,
        };
        requested.min(self.throttle.unwrap_or(i64::MAX)) - self.count
    }

    /// Selects as many of `offsets` as are allowed, and returns whether that was all of them.
    fn take(&mut self, offsets: Range<i64>, delivery: &Delivery, starts_batch: bool) -> bool {
        let len = (offsets.end - offsets.start).min(self.allowance(delivery));
        if len <= 0 {
            return false;
        }
        let last_offset = offsets.start + len - 1;
        let delivery_count = delivery.count.saturating_add(1);
        let may_split = starts_batch && self.request.mode == AcquireMode::BatchOptimized;
        match self.acquired.last_mut() {
            Some(last)
                if (last.last_offset + 1, last.delivery_count) == (offsets.start, delivery_count)
                    && !(may_split && offsets.start - last.first_offset >= self.request.batch_size) =>
            {
                last.last_offset = last_offset;
            }
            _ => self.acquired.push(AcquiredRecords { first_offset: offsets.start, last_offset, delivery_count }),
        }
        self.count += len;
        last_offset + 1 == offsets.end
    }
}

impl SharePartition {
    /// Returns the offset from which the limit of in-flight records stops further acquisitions.
    fn acquirable_end(&self, rules: &DeliveryRules) -> i64 {
        self.window.start().saturating_add(i64::from(rules.max_record_locks)).max(self.window.end())
    }

    /// Returns the available records in `offsets`, including those above the window.
    fn available_in(&self, offsets: Range<i64>) -> impl Iterator<Item = (Range<i64>, &Delivery)> {
        static UNDELIVERED: Delivery = Delivery::UNDELIVERED;
        let new = Some(offsets.start.max(self.window.end())..offsets.end).filter(|new| !new.is_empty());
        let in_flight = self.window.spans_in(offsets).filter(|(_, delivery)| delivery.state == RecordState::Available);
        in_flight.chain(new.map(|new| (new, &UNDELIVERED)))
    }

    /// Returns the offsets to read from the log for up to `max_records` records, or `None` if none can be acquired.
    pub fn next_fetch(&self, max_records: i64, rules: &DeliveryRules) -> Option<Range<i64>> {
        let mut found = None::<Range<i64>>;
        let mut missing = max_records;
        for (offsets, _) in self.available_in(self.window.start()..self.acquirable_end(rules)) {
            if missing <= 0 {
                break;
            }
            let len = (offsets.end - offsets.start).min(missing);
            found = Some(found.map_or(offsets.start, |found| found.start)..offsets.start + len);
            missing -= len;
        }
        found
    }

    /// Acquires records from `batches`, which are what the log has from offset `from` on. Offsets among them that have
    /// nothing to deliver are archived.
    ///
    /// The state may have changed since [`SharePartition::next_fetch`], so the log can be read without a lock.
    pub fn acquire(
        &mut self,
        request: &AcquireRequest,
        from: i64,
        batches: &[LogBatch],
        rules: &DeliveryRules,
        now: TimestampMs,
    ) -> Vec<AcquiredRecords> {
        self.lock(Selection::new(request, rules, false), from, batches, now)
    }

    /// Like [`SharePartition::acquire`], for a fetch that already has records of another partition. Records that have
    /// failed often are left for a fetch of their own.
    pub fn acquire_more(
        &mut self,
        request: &AcquireRequest,
        from: i64,
        batches: &[LogBatch],
        rules: &DeliveryRules,
        now: TimestampMs,
    ) -> Vec<AcquiredRecords> {
        self.lock(Selection::new(request, rules, true), from, batches, now)
    }

    fn lock(
        &mut self,
        mut selection: Selection<'_>,
        from: i64,
        batches: &[LogBatch],
        now: TimestampMs,
    ) -> Vec<AcquiredRecords> {
        if from > self.window.end() {
            return Vec::new();
        }
        let Selection { request, rules, .. } = selection;
        for gap in self.select(&mut selection, from, batches) {
            self.window.update(gap, |delivery| {
                if delivery.state == RecordState::Available {
                    delivery.change_to(RecordState::Archived);
                }
            });
        }
        let lock = RecordState::Acquired { member: Arc::clone(&request.member), deadline: rules.lock_deadline(now) };
        for acquired in &selection.acquired {
            self.window.update(acquired.first_offset..acquired.last_offset + 1, |delivery| {
                if delivery.count == 0 {
                    delivery.batch_len = acquired.last_offset + 1 - acquired.first_offset;
                }
                (delivery.state, delivery.count) = (lock.clone(), acquired.delivery_count);
            });
        }
        self.window.compact();
        selection.acquired
    }

    /// Fills `selection`, and returns the offsets without deliverable records that it passed.
    fn select(&self, selection: &mut Selection<'_>, from: i64, batches: &[LogBatch]) -> Vec<Range<i64>> {
        let limit = self.acquirable_end(selection.rules);
        let mut gaps: Vec<Range<i64>> = Vec::new();
        let mut next = from.max(self.window.start());
        for LogBatch { offsets, is_deliverable } in batches {
            if offsets.end <= next {
                continue;
            }
            let first = if *is_deliverable { offsets.start.max(next) } else { offsets.end };
            match gaps.last_mut() {
                Some(gap) if gap.end == next => gap.end = first,
                _ if first > next => gaps.push(next..first),
                _ => {}
            }
            if selection.count >= selection.request.max_records || first >= limit {
                break;
            }
            let end = match selection.request.mode {
                AcquireMode::BatchOptimized => offsets.end,
                AcquireMode::RecordLimit => offsets.end.min(limit),
            };
            for (available, delivery) in self.available_in(first..end) {
                let starts_batch = available.start == offsets.start;
                if !selection.take(available, delivery, starts_batch) {
                    return gaps;
                }
            }
            if end < offsets.end {
                break;
            }
            next = end;
        }
        gaps
    }
}
