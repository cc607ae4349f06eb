//! What is remembered about a group in one partition, and how a poll changes it.

use crate::arrivals::Arrivals;
use crate::loss::Loss;
use crate::progress::{Progress, Step};
use crate::rhythm::PROMPT_MS;
use crate::trend::{Sample, Trend};
use crate::{GroupPoll, NextRecord, Offsets, PartitionPoll};

/// How long a rewind is reported, unless the group has read those records again.
const REWIND_MS: i64 = 5 * 60_000;
/// A longer time without offsets was an outage, which may have kept the consumer from committing too.
const MAX_POLL_GAP_MS: i64 = 2 * 60_000;
/// A consumer may have read this many times its usual rate since its last commit.
const MAX_SPEEDUP: f64 = 2.0;

/// What a group has left to read in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    None,
    /// One offset that could not be fetched. It may be a transaction marker.
    MaybeMarker,
    /// Records from before the first consumer, which `auto.offset.reset=latest` skips.
    MaybeSkipped,
    Records,
}

/// A commit that polls have seen.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SeenCommit {
    /// How long records waited for it.
    pub(crate) wait_ms: i64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct PartitionState {
    /// The last poll with offsets, and the committed offset then.
    pub(crate) last: Option<(Sample, Option<i64>)>,
    /// The first poll after the last outage, if there was one.
    pub(crate) resumed_at: Option<i64>,
    /// The first poll.
    pub(crate) first_at: i64,
    /// The last poll that saw the committed offset change.
    pub(crate) moved_at: Option<i64>,
    /// The earliest time since which the offsets topic has shown no progress. A later scan may not reach as far back.
    pub(crate) unchanged_since: Option<i64>,
    /// Whether the last commit left only records that had just arrived.
    pub(crate) was_caught_up: bool,
    pub(crate) arrivals: Arrivals,
    pub(crate) trend: Trend,
    /// The offsets from the committed one up to this are transaction markers or aborted records.
    markers_until: i64,
    /// Without a commit: an offset from which the group has to read, whatever its `auto.offset.reset`.
    first_new: Option<i64>,
    /// Whether it was added to a topic of which the group read every partition.
    is_added: bool,
    events: Option<Box<Events>>,
}

/// Recent events, each with its time. Most partitions have none.
#[derive(Clone, Copy, Debug, Default)]
struct Events {
    /// The committed offsets before and after.
    rewind: Option<(i64, i64, i64)>,
    loss: Option<Loss>,
    progress: Progress,
}

impl PartitionState {
    pub(crate) fn added() -> PartitionState {
        PartitionState { is_added: true, ..PartitionState::default() }
    }

    pub(crate) fn has_commit(&self) -> bool {
        matches!(self.last, Some((_, Some(_))))
    }

    /// Applies a poll, at which a member had the partition if `is_assigned`. Returns the commit that it shows.
    pub(crate) fn observe(
        &mut self,
        seen: &PartitionPoll<'_>,
        is_assigned: bool,
        poll: &GroupPoll<'_>,
        overdue_ms: i64,
    ) -> Option<SeenCommit> {
        let at = poll.at;
        let expectation = poll.expectation;
        let offsets = seen.offsets.ok()?;
        let position = offsets.committed.filter(|_| !offsets.is_past_end()).unwrap_or(offsets.start);
        let now = Sample { at, position, end: offsets.end };
        // After these, the offsets are no longer those of the same log or the same consumer.
        let is_comparable = |(before, committed): &(Sample, Option<i64>)| {
            before.end <= now.end && (committed.is_none() || offsets.committed.is_some())
        };
        let previous = self.last.filter(is_comparable);
        let (before, committed) = previous.unwrap_or((now, offsets.committed));
        if previous.is_none() {
            self.begin(offsets, now);
        } else if at - before.at > MAX_POLL_GAP_MS {
            self.resumed_at = Some(at);
        }
        self.last = Some((now, offsets.committed));
        let idle_ms = self.arrivals.min_age_ms(at).min(self.moved_at.map_or(i64::MAX, |then| at - then));
        let has_moved = committed != offsets.committed;
        let logged_since = seen.logged.commits.map(|commits| at - commits.unchanged_ms);
        self.unchanged_since =
            if has_moved { None } else { self.unchanged_since.into_iter().chain(logged_since).min() };
        if committed.is_some() {
            self.observe_deletion(before, offsets, at);
        }
        self.observe_markers(seen, offsets, has_moved);
        let step = has_moved.then(|| match committed {
            Some(_) => self.step(before.position, position, poll),
            None if position < self.first_new.unwrap_or(i64::MAX) => Step::Back,
            None => Step::Forward,
        });
        if step == Some(Step::Back) {
            self.arrivals = Arrivals::default();
        }
        self.first_new = self.first_new.or(is_assigned.then_some(offsets.end)).filter(|_| offsets.committed.is_none());
        match self.work(seen, offsets) {
            Work::Records => self.arrivals.add(at, self.first_new.unwrap_or(position), offsets.end),
            // Some of these records may have arrived after the consumer.
            Work::MaybeSkipped if previous.is_none() => {}
            _ => self.arrivals.add_idle(at),
        }
        let has_jumped = has_moved && self.follow_loss(before, now, offsets, overdue_ms);
        let step = step.filter(|step| *step != Step::Repeat)?;
        self.moved_at = Some(at);
        if step == Step::Back && committed.is_some() {
            (self.trend, self.was_caught_up) = (Trend::new(now), false);
            return None;
        }
        if idle_ms > expectation.limit_ms || committed.is_none() || has_jumped {
            self.trend = Trend::new(now);
        } else if idle_ms >= overdue_ms {
            self.trend.resume(now);
        }
        self.was_caught_up = self.is_caught_up(at);
        self.trend.add_commit(now, !self.was_caught_up, expectation.window_ms());
        Some(SeenCommit { wait_ms: idle_ms.max(at - before.at) })
    }

    fn step(&mut self, from: i64, to: i64, poll: &GroupPoll<'_>) -> Step {
        if to < from {
            self.events.get_or_insert_default().rewind = Some((poll.at, from, to));
        }
        let step = |events: &mut Events| events.progress.step(from, to, poll.at, poll.expectation.limit_ms);
        self.events.as_deref_mut().map_or(Step::Forward, step)
    }

    fn begin(&mut self, offsets: Offsets, now: Sample) {
        // One offset that was deleted unread is most likely the marker of the last transaction.
        let is_marker = offsets.committed.is_some_and(|committed| offsets.start.saturating_sub(committed) == 1);
        *self = PartitionState {
            first_at: now.at,
            trend: Trend::new(now),
            markers_until: if is_marker { offsets.start } else { 0 },
            first_new: self.is_added.then_some(offsets.start),
            events: self.events.take().map(|events| Box::new(Events { progress: Progress::default(), ..*events })),
            ..PartitionState::default()
        };
    }

    /// Records a loss if more was deleted ahead of a backlog than the consumer can have read. It soon commits past that.
    fn observe_deletion(&mut self, before: Sample, offsets: Offsets, at: i64) {
        let deleted = offsets.start.saturating_sub(before.position.max(self.markers_until));
        let Some(commit) = self.trend.last_commit.filter(|_| deleted > 0 && !self.was_caught_up) else { return };
        let Some(rates) = self.trend.recent(commit) else { return };
        if deleted as f64 > MAX_SPEEDUP * rates.consumed * (at - commit.at) as f64 / 1000.0 {
            self.add_loss(deleted, at);
        }
    }

    /// Applies a new committed offset to a recent loss. Returns whether the group has jumped to the log end.
    fn follow_loss(&mut self, before: Sample, now: Sample, offsets: Offsets, overdue_ms: i64) -> bool {
        let readable = self.trend.last_rate.unwrap_or(0.0) * overdue_ms as f64 / 1000.0;
        // A transaction marker may follow the last record.
        let is_at_end = now.position >= before.end - 1 || self.is_caught_up(now.at);
        let Some(loss) = self.events.as_mut().and_then(|events| events.loss.as_mut()) else { return false };

        if now.position < before.position {
            loss.rewind(now.position.max(offsets.start));
            return false;
        }
        if loss.ahead == 0 || now.position < offsets.start {
            return false;
        }

        let has_jumped = is_at_end && now.position.saturating_sub(offsets.start) as f64 > readable;
        if has_jumped {
            loss.jump(before.position, now.position);
        } else {
            loss.resume();
        }
        has_jumped
    }

    /// Returns whether all unread records have just arrived.
    fn is_caught_up(&self, at: i64) -> bool {
        self.arrivals.max_age_ms(at).is_some() && self.arrivals.min_age_ms(at) <= PROMPT_MS
    }

    fn observe_markers(&mut self, seen: &PartitionPoll<'_>, offsets: Offsets, has_moved: bool) {
        let is_retained = offsets.lag > 0 && offsets.committed >= Some(offsets.start);
        if is_retained && self.work(seen, offsets) != Work::Records {
            self.markers_until = offsets.end;
        } else if is_retained || has_moved {
            self.markers_until = 0;
        }
    }

    /// Returns the number of records that are gone, and that the group has not committed.
    pub(crate) fn deleted(&self, offsets: Offsets) -> i64 {
        let next = offsets.committed.or(self.first_new);
        next.map_or(0, |next| offsets.start.saturating_sub(next.max(self.markers_until)).max(0))
    }

    /// Returns what the group has yet to move past. Deleting a record does not change that.
    pub(crate) fn work(&self, seen: &PartitionPoll<'_>, offsets: Offsets) -> Work {
        let has_new = self.first_new.is_some_and(|first| first < offsets.end) || seen.logged.new_record_ms.is_some();
        match offsets.committed {
            _ if self.deleted(offsets) > 0 || offsets.is_past_end() && offsets.start < offsets.end => Work::Records,
            _ if offsets.lag == 0 || seen.next == NextRecord::Nothing => Work::None,
            Some(_) if offsets.lag == 1 && seen.next == NextRecord::Unknown => Work::MaybeMarker,
            None if !has_new => Work::MaybeSkipped,
            _ => Work::Records,
        }
    }

    /// Records that this many records ahead of the committed offset were deleted unread.
    pub(crate) fn add_loss(&mut self, records: i64, at: i64) {
        let mut loss = self.recent_loss(at);
        loss.add_deleted(records, at);
        self.events.get_or_insert_default().loss = Some(loss);
    }

    /// Returns the losses that are still reported. They are zero if there are none.
    pub(crate) fn recent_loss(&self, at: i64) -> Loss {
        self.events.as_ref().and_then(|events| events.loss).filter(|loss| loss.is_recent(at)).unwrap_or_default()
    }

    /// Returns the time since a rewind, while the group is reading those records again.
    pub(crate) fn replay_ms(&self, at: i64) -> Option<i64> {
        let (then, from, _) = self.events.as_ref()?.rewind?;
        let (now, _) = self.last?;
        (now.position < from).then_some(at - then)
    }

    pub(crate) fn recent_rewind(&self, at: i64) -> Option<i64> {
        let (_, from, to) = self.events.as_ref()?.rewind?;
        (self.replay_ms(at)? < REWIND_MS).then_some(from.saturating_sub(to))
    }
}
