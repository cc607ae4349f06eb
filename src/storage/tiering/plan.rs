//! Decides what a replica of a tiered partition copies and deletes (`RemoteLogManager`, `UnifiedLog.deleteOldSegments`).

use std::collections::BTreeSet;
use std::ops::Range;

use crate::missing::overlaps;
use crate::remote_log::{History, RemoteLog};
use crate::rules::{Limits, Rules};
use crate::segment::{RemoteSegment, SegmentState};
use logbus_model::{CollectRows as _, LeaderEpoch, Offset, SortRows as _, TimestampMs, Uuid};

/// A segment on a replica's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalSegment {
    /// Its base offset.
    pub base: Offset,
    /// The next segment's base offset, or the log end offset.
    pub end: Offset,
    /// The size of its `.log` file.
    pub size: u64,
    /// The timestamp that retention uses.
    pub timestamp: TimestampMs,
    /// The same, or the time of the last write if that timestamp is in the future. It would otherwise stay on disk.
    pub local_timestamp: TimestampMs,
}

/// A replica's log at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalLog {
    /// The leader epoch, if this replica is the leader.
    pub leads: Option<LeaderEpoch>,
    /// The log start offset, which may be in the bucket.
    pub start: Offset,
    /// The high watermark.
    pub high_watermark: Offset,
    /// The last stable offset.
    pub last_stable: Offset,
    /// The segments in order. The last one is the active segment.
    pub segments: Vec<LocalSegment>,
    /// The leader epochs since the log start offset.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
}

impl LocalLog {
    /// Returns the first offset that is served from disk.
    pub fn local_start(&self) -> Offset {
        self.segments.first().map_or(self.start, |first| first.base.max(self.start))
    }

    /// Returns the log's history.
    pub fn history(&self) -> History<'_> {
        History { epochs: &self.epochs, end: self.segments.last().map_or(self.start, |active| active.end) }
    }

    /// Returns all segments but the active one.
    pub fn closed(&self) -> &[LocalSegment] {
        self.segments.split_last().map_or(&[], |(_, closed)| closed)
    }
}

/// The next steps of a replica. They are valid only while its log has not been truncated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// Raise the log start offset to this, and checkpoint it before any remote segment is deleted.
    pub log_start: Offset,
    /// Delete the local segments that end at or below this offset, each after finding its copies in the bucket.
    pub local_start: Offset,
    /// The local segments that end at or below this offset may be deleted early, if the disk is short of space.
    pub deletable_end: Offset,
    /// Roll the active segment, so that it can be copied.
    pub roll: bool,
    /// The local segments that are due to be copied, oldest first. Copy the first one, then plan again. A follower has
    /// only those whose copies are missing.
    pub copy: Vec<LocalSegment>,
    /// The remote segments to delete, oldest first.
    pub delete: Vec<Uuid>,
}

/// A range of the whole log that retention deletes at once.
struct Span {
    end: Offset,
    size: u64,
    timestamp: TimestampMs,
}

/// Returns what a replica does next. `remote` is `None` until the partition's metadata has loaded.
pub fn plan(rules: &Rules, local: &LocalLog, remote: Option<&RemoteLog>, now: TimestampMs) -> Plan {
    let mut plan = Plan {
        log_start: local.start,
        local_start: Offset::ZERO,
        deletable_end: Offset::ZERO,
        roll: false,
        copy: Vec::new(),
        delete: Vec::new(),
    };
    if !rules.is_enabled {
        if let (Some(epoch), Some(remote)) = (local.leads, remote) {
            let is_ordered = |segment: &&RemoteSegment| {
                segment.state >= SegmentState::DeleteStarted
                    || (rules.deletes_on_disable && segment.last_epoch() <= epoch)
            };
            plan.delete = remote.segments().filter(is_ordered).map(|segment| segment.id).collect();
        }
        return plan;
    }
    if let Some(remote) = remote {
        // An earlier leader may have deleted segments before this replica learned the log start offset.
        let first_remote = match local.epochs[..] {
            // Without leader epochs, no segment can be ruled out.
            [] => remote.finished_after(local.start).next().map(|segment| segment.start),
            _ => remote.pieces(local.history(), local.start).next().map(|piece| piece.from),
        };
        // If nothing shows that the records were deleted, their metadata is lost, and readers must get an error.
        let first_epoch = local.epochs.first().map_or(local.local_start(), |(_, first)| *first);
        let first = first_remote.unwrap_or(local.local_start()).min(remote.deleted_end().max(first_epoch));
        plan.log_start = first.clamp(local.start, local.local_start());
    }
    if local.leads.is_some() {
        plan.log_start = plan.log_start.max(expired_end(rules.retention, local, remote, now));
    }
    let Some(remote) = remote else { return plan };

    let from = local.local_start().max(plan.log_start);
    // A follower cannot start after a segment with a diverged tail, so its records stay on disk and are copied again.
    let copied_end = remote.whole_end(local.history(), from);
    let missing = remote.missing_offsets(local.history(), plan.log_start);
    let intact_end =
        missing.iter().find(|range| range.end > from).map_or(copied_end, |range| range.start.min(copied_end));
    if intact_end > from {
        plan.deletable_end = intact_end.min(local.high_watermark);
    }
    if rules.copies {
        apply_local_retention(&mut plan, rules.local_retention, local, now);
    }
    copy_again(&mut plan, local, remote, &missing);
    if let Some(epoch) = local.leads {
        if rules.copies {
            let planned_end = plan.copy.last().map_or(copied_end, |last| last.end.max(copied_end));
            plan.copy.extend(due_copies(rules.copy_lag, local, planned_end, now));
            plan.roll |= plan.copy.is_empty() && strands_followers(local, remote, plan.log_start);
        }
        let discarded = expired_discarded(rules.retention, local, remote, plan.log_start, now);
        // Below the local log, an unfinished copy may be the only one of its offsets, as that of a `LostRange` is.
        let has_other_copy = |segment: &RemoteSegment| {
            let mut pieces = remote.contiguous(local.history(), segment.start.max(plan.log_start));
            pieces.any(|piece| piece.to >= segment.end) && !overlaps(&missing, &(segment.start..segment.end))
        };
        let is_obsolete = |segment: &&RemoteSegment| match segment.state {
            SegmentState::DeleteStarted | SegmentState::DeleteFinished => true,
            // This replica may have been replaced by a leader whose log it does not know.
            _ if segment.last_epoch() > epoch => false,
            _ if segment.end <= plan.log_start || discarded.contains(&segment.id) => true,
            // The record that finishes it may still arrive, so replicas must not depend on it by then.
            SegmentState::CopyStarted => segment.end <= copied_end && has_other_copy(segment),
            SegmentState::CopyFinished => false,
        };
        // In any other order, an interrupted deletion of overlapping segments could leave a hole.
        let mut obsolete: Vec<_> = remote.segments().filter(is_obsolete).collect();
        obsolete.sort_rows_by_key(|segment| segment.end);
        plan.delete = obsolete.iter().map(|segment| segment.id).collect();
    }
    plan
}

/// Returns the copies that an unclean election discarded, and that are past `retention.ms`. On a quiet partition, the
/// log start offset never reaches them.
fn expired_discarded(
    limits: Limits,
    local: &LocalLog,
    remote: &RemoteLog,
    log_start: Offset,
    now: TimestampMs,
) -> BTreeSet<Uuid> {
    let (Some(ms), Some(first_epoch)) = (limits.ms, local.history().epoch_at(log_start)) else {
        return BTreeSet::new();
    };
    // Every record that the log still has is from a later epoch than these.
    let discarded = remote.segments().filter(|segment| segment.end > log_start && segment.last_epoch() < first_epoch);
    // The replica that wrote them may lead again, so they expire in order, as its log would.
    discarded.take_while(|segment| now.0.saturating_sub(segment.max_timestamp.0) > ms).map(|s| s.id).to_set()
}

/// Returns the offset below which the whole log is past its retention. This needs no request to the bucket.
fn expired_end(limits: Limits, local: &LocalLog, remote: Option<&RemoteLog>, now: TimestampMs) -> Offset {
    let spans = spans(local, remote);
    let mut remaining: u64 = spans.iter().map(|span| span.size).sum();
    // Unknown remote segments may be newer than the local ones, but cannot make the log smaller.
    let knows_ages = remote.is_some() || local.start == local.local_start();
    let limits = Limits { ms: limits.ms.filter(|_| knows_ages), ..limits };
    let mut end = local.start;
    for span in spans.iter().take_while(|span| span.end <= local.high_watermark) {
        if !exceeds(limits, remaining, span.size, span.timestamp, now) {
            break;
        }
        (remaining, end) = (remaining - span.size, span.end);
    }
    end
}

/// Splits the whole log into spans, and counts the records that are in both tiers once.
fn spans(local: &LocalLog, remote: Option<&RemoteLog>) -> Vec<Span> {
    let mut spans = Vec::new();
    let mut cursor = local.start;
    let mut add = |base: Offset, end: Offset, size: u64, timestamp: TimestampMs, to: Offset, cursor: &mut Offset| {
        let from = if spans.is_empty() { base } else { base.max(*cursor) };
        let share = u128::from(size) * (to - from) as u128 / (end - base).max(1) as u128;
        spans.push(Span { end: to, size: share as u64, timestamp });
        *cursor = to;
    };
    for piece in remote.iter().flat_map(|remote| remote.pieces(local.history(), local.start)) {
        // After a hole that the disk covers, the rest comes from the disk.
        if piece.from > cursor.max(local.local_start()) {
            break;
        }
        let RemoteSegment { start, end, size, max_timestamp, .. } = *piece.segment;
        add(start, end, size, max_timestamp, piece.to, &mut cursor);
    }
    for segment in &local.segments {
        if segment.size > 0 && segment.end > cursor {
            add(segment.base, segment.end, segment.size, segment.timestamp, segment.end, &mut cursor);
        }
    }
    spans
}

/// Returns whether the oldest part of a log of `total` bytes is past a limit.
fn exceeds(limits: Limits, total: u64, size: u64, timestamp: TimestampMs, now: TimestampMs) -> bool {
    limits.bytes.is_some_and(|max| total >= max && total - max >= size)
        || limits.ms.is_some_and(|ms| now.0.saturating_sub(timestamp.0) > ms)
}

fn apply_local_retention(plan: &mut Plan, limits: Limits, local: &LocalLog, now: TimestampMs) {
    let mut remaining: u64 = local.segments.iter().map(|segment| segment.size).sum();
    for (i, segment) in local.segments.iter().enumerate() {
        let is_active = i + 1 == local.segments.len();
        let is_due =
            segment.end <= plan.log_start || exceeds(limits, remaining, segment.size, segment.local_timestamp, now);
        if !is_due || segment.end > local.high_watermark || (is_active && segment.size == 0) {
            return;
        }
        if is_active {
            plan.roll = segment.end > plan.log_start;
            return;
        }
        if segment.end > plan.deletable_end.max(plan.log_start) {
            return;
        }
        (remaining, plan.local_start) = (remaining - segment.size, segment.end);
    }
}

/// Plans the upload of the local segments that have `missing` offsets, whatever the configs say about new copies.
fn copy_again(plan: &mut Plan, local: &LocalLog, remote: &RemoteLog, missing: &[Range<Offset>]) {
    if missing.is_empty() {
        return;
    }
    let is_missing = |segment: &LocalSegment| overlaps(missing, &(segment.base..segment.end));
    // Only stable records are uploaded. A follower that was away may not know that from its high watermark.
    let copied_end = remote.copied_end(local.history(), local.local_start().max(plan.log_start));
    let stable_end = local.last_stable.max(copied_end);
    plan.copy.extend(local.closed().iter().filter(|segment| segment.end <= stable_end && is_missing(segment)));
    plan.roll |= local.segments.last().is_some_and(|active| active.size > 0 && is_missing(active));
}

fn due_copies(lag: Limits, local: &LocalLog, copied_end: Offset, now: TimestampMs) -> Vec<LocalSegment> {
    let mut newer_bytes: u64 = local.segments.iter().map(|segment| segment.size).sum();
    let mut due = Vec::new();
    for segment in local.closed() {
        newer_bytes -= segment.size;
        if segment.end <= copied_end {
            continue;
        }
        let has_lagged = lag == Limits::default()
            || lag.ms.is_some_and(|ms| ms == 0 || now.0.saturating_sub(segment.local_timestamp.0) >= ms)
            || lag.bytes.is_some_and(|bytes| newer_bytes >= bytes);
        if !has_lagged || segment.end > local.last_stable {
            break;
        }
        due.push(*segment);
    }
    due
}

/// Returns whether a new follower has no remote segment to start after. An unclean election can cut the last one.
fn strands_followers(local: &LocalLog, remote: &RemoteLog, log_start: Offset) -> bool {
    log_start < local.local_start()
        && local.segments.len() == 1
        && local.segments[0].size > 0
        && !remote.has_follower_start(local.history(), local.local_start())
}
