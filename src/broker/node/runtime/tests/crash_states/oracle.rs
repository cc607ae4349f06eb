//! What a recovered log may contain, from what the steps wrote, synced and ordered.

use std::collections::BTreeMap;

use super::disk::Crash;
use super::node::Node;

/// What a step wrote at one offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    /// A key with a unique value or a tombstone, in a producer's transaction or outside any.
    Data {
        key: u8,
        value: Option<u32>,
        producer: Option<i64>,
    },
    Marker {
        producer: i64,
        commits: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Written {
    pub(super) offset: i64,
    pub(super) starts_batch: bool,
    pub(super) timestamp: i64,
    pub(super) epoch: i32,
    pub(super) content: Content,
}

/// The limits within which a log must be after a crash.
#[derive(Clone, Debug, Default)]
pub(super) struct Allowed {
    /// The log is a prefix of these records.
    pub(super) records: Vec<Written>,
    /// The lowest log end offset after a power cut and after a kill, and the highest.
    pub(super) synced: i64,
    pub(super) written: i64,
    pub(super) end: i64,
    /// The log start offset that was acknowledged, and the highest that was ordered.
    pub(super) min_start: i64,
    pub(super) max_start: i64,
    /// The offset below which records have a remote copy.
    pub(super) copied: i64,
    /// The log end offset when the cleaner last ran.
    pub(super) cleaned: i64,
    pub(super) epoch: i32,
    pub(super) now: i64,
}

impl Allowed {
    /// Returns the limits in the middle of a step that leads from `self` to `next`. A step appends or truncates, not both.
    pub(super) fn until(&self, next: &Allowed) -> Allowed {
        Allowed {
            records: if self.end > next.end { self.records.clone() } else { next.records.clone() },
            synced: self.synced.min(next.synced),
            written: self.written.min(next.written),
            end: self.end.max(next.end),
            min_start: self.min_start.min(next.min_start),
            ..next.clone()
        }
    }

    pub(super) fn after(&self, crash: Crash) -> Allowed {
        Allowed { written: if crash == Crash::Kill { self.written } else { self.synced }, ..self.clone() }
    }

    /// Records that the log ends at `end`.
    pub(super) fn truncate(&mut self, end: i64) {
        self.records.retain(|record| record.offset < end);
        (self.synced, self.written, self.end) = (self.synced.min(end), end, end);
    }

    /// Records where the recovered log ends. One that has lost all of its unsynced records continues after them.
    pub(super) fn recovered(&mut self, node: &Node) {
        let ((start, local_start), end) = (node.starts(), node.end());
        if local_start == end {
            let first_lost = self.written.max(self.copied).max(self.max_start);
            self.records.retain(|record| record.offset < first_lost);
            self.max_start = if self.max_start.max(self.copied) >= self.written {
                self.max_start.max(start)
            } else {
                self.max_start
            };
        }
        self.truncate(end);
    }

    /// Allows retention to delete the records that are older than `retention_ms`.
    pub(super) fn expire(&mut self, retention_ms: i64) {
        let kept = self.records.iter().find(|record| self.now - record.timestamp <= retention_ms);
        self.max_start = self.max_start.max(kept.map_or(self.end, |record| record.offset));
    }

    /// Returns the producers that have an open transaction.
    pub(super) fn open_transactions(&self) -> Vec<i64> {
        let mut open = Vec::new();
        for record in &self.records {
            match record.content {
                Content::Data { producer: Some(producer), .. } if !open.contains(&producer) => open.push(producer),
                Content::Marker { producer, .. } => open.retain(|other| *other != producer),
                Content::Data { .. } => {}
            }
        }
        open
    }

    /// Returns the records from `start` on that a `read_committed` consumer may get. A producer has one transaction.
    fn committed(&self, start: i64) -> Vec<Consumed> {
        let has_committed =
            |producer| self.records.iter().any(|r| r.content == Content::Marker { producer, commits: true });
        let visible = |record: &Written| match record.content {
            Content::Data { key, value, producer } if record.offset >= start && producer.is_none_or(has_committed) => {
                Some(Consumed { offset: record.offset, key, value })
            }
            _ => None,
        };
        self.records.iter().filter_map(visible).collect()
    }
}

/// A record as a consumer gets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Consumed {
    pub(super) offset: i64,
    pub(super) key: u8,
    pub(super) value: Option<u32>,
}

/// Checks a recovered log. It then aborts the open transactions and applies retention, as a running broker would.
pub(super) fn check(node: &Node, allowed: &Allowed) -> Result<(), String> {
    let end = node.end();
    if end < allowed.written || end > allowed.end {
        return Err(format!("wrong end: the log ends at {end}, not within {} to {}", allowed.written, allowed.end));
    }
    let mut truth = allowed.clone();
    truth.recovered(node);
    for producer in truth.open_transactions() {
        node.end_transaction(producer, false, truth.now);
    }
    node.retain(truth.now);
    node.policy.retention_ms().into_iter().for_each(|ms| truth.expire(ms));

    let (start, local_start) = node.starts();
    if start < truth.min_start {
        return Err(format!("deletion undone: the log starts at {start}, not at {}", truth.min_start));
    }
    let is_ordered =
        |limit: i64, start: i64| !truth.records.iter().any(|record| (limit..start).contains(&record.offset));
    // The start of a compacted log may pass records that the cleaner removed. Those are checked below.
    let deletable = truth.max_start.max(truth.copied);
    if !node.policy.is_compacted() && (!is_ordered(truth.max_start, start) || !is_ordered(deletable, local_start)) {
        return Err(format!("deleted without an order: the log starts at {start}, and locally at {local_start}"));
    }
    let has_wrong_epoch = |record: &&Written| node.epoch_at(record.offset) != record.epoch;
    if let Some(record) = truth
        .records
        .iter()
        .filter(|r| (start.max(truth.max_start)..local_start).contains(&r.offset))
        .find(has_wrong_epoch)
    {
        return Err(format!("wrong epoch in the remote part: {} for {record:?}", node.epoch_at(record.offset)));
    }
    let expected = truth.committed(local_start.min(deletable));
    let consumed = node.consume()?;
    let wrong_epoch = |record: &&Written| record.offset >= local_start.max(deletable) && has_wrong_epoch(record);
    if let Some(record) =
        truth.records.iter().filter(|r| consumed.iter().any(|c| c.offset == r.offset)).find(wrong_epoch)
    {
        return Err(format!("wrong epoch: {} for {record:?}", node.epoch_at(record.offset)));
    }
    if let Some(record) = consumed.iter().find(|record| !expected.contains(record)) {
        let written = truth.records.iter().find(|written| written.offset == record.offset);
        let is_aborted = !expected.iter().any(|committed| committed.offset == record.offset);
        return Err(format!(
            "{}: {record:?}, written as {written:?}",
            if is_aborted { "aborted record" } else { "wrong record" }
        ));
    }
    if !consumed.is_sorted_by(|a, b| a.offset < b.offset) {
        return Err("duplicate records".to_owned());
    }
    // A follower that crashed while it emptied its log has a prefix of it, without the records that replaced others.
    let is_being_emptied = allowed.max_start > end;
    let is_replaced = |old: &Consumed| {
        let by_later = expected.iter().any(|new| new.key == old.key && new.offset > old.offset);
        let may_go = by_later || old.value.is_none() || is_being_emptied;
        node.policy.is_compacted() && old.offset < truth.cleaned && may_go
    };
    if let Some(record) = expected.iter().find(|record| !consumed.contains(record) && !is_replaced(record)) {
        return Err(format!("hole: {record:?} is missing"));
    }
    if !is_being_emptied && latest_values(&consumed) != latest_values(&expected) {
        return Err(format!(
            "deleted key: the keys are {:?}, not {:?}",
            latest_values(&consumed),
            latest_values(&expected)
        ));
    }
    Ok(())
}

fn latest_values(records: &[Consumed]) -> BTreeMap<u8, u32> {
    let latest: BTreeMap<_, _> = records.iter().map(|record| (record.key, record.value)).collect();
    latest.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}
