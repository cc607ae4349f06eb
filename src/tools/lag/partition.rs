//! What is remembered about a group in one partition, and how a poll changes it.

use crate::readers::{Membership, Readers};
use crate::rhythm::SeenCommit;
use crate::trend::{Sample, Trend};
use crate::{Assessment, Condition, Loss, NextRecord, Offsets, PartitionPoll};

/// How long a rewind is reported, unless the group has read those records again.
const REWIND_MS: i64 = 5 * 60_000;
/// How long a loss is reported after the group has moved on.
const LOSS_MS: i64 = 10 * 60_000;
/// A group that has fallen behind for `SUSTAINED_MS` has recovered when it has caught up, or gained for `RECOVERY_MS`.
const SUSTAINED_MS: i64 = 60_000;
const RECOVERY_MS: i64 = 10 * 60_000;

/// Records that wait while the committed offset stays the same.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Wait {
    /// The time for which polls have seen it. Outages do not count.
    pub(crate) observed_ms: i64,
    pub(crate) start: Start,
    /// Whether it became an incident, so that it says nothing about the commit interval.
    is_overdue: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Start {
    /// It began before the first poll.
    #[default]
    Unseen,
    /// It began with a commit, or with the first record after all were read.
    Seen,
    /// The clock was restarted for a consumer that has yet to show progress.
    Restarted,
}

impl Wait {
    pub(crate) const fn new(start: Start) -> Wait {
        Wait { observed_ms: 0, start, is_overdue: false }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct PartitionState {
    /// The last poll with offsets, and the committed offset then.
    pub(crate) last: Option<(Sample, Option<i64>)>,
    /// Whether polls have failed since.
    pub(crate) is_interrupted: bool,
    pub(crate) wait: Option<Wait>,
    pub(crate) trend: Trend,
    /// Whether the previous wait was overdue. Two in a row are a new commit interval.
    was_overdue: bool,
    /// The offsets from the committed one up to this are transaction markers or aborted records.
    markers_until: i64,
    /// Without a commit: an offset that the group has to read, whatever its `auto.offset.reset`.
    first_new: Option<i64>,
    was_assigned: bool,
    pub(crate) readers: Readers,
    /// Whether it was added to a topic of which the group read every partition.
    pub(crate) is_added: bool,
    events: Option<Box<Events>>,
}

/// Recent events, each with its time. Most partitions have none.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Events {
    /// The committed offsets before and after.
    rewind: Option<(i64, i64, i64)>,
    loss: Option<(i64, Loss)>,
    behind_since: Option<i64>,
    sustained_behind_at: Option<i64>,
}

impl PartitionState {
    pub(crate) fn added() -> PartitionState {
        PartitionState { is_added: true, ..PartitionState::default() }
    }

    pub(crate) fn has_commit(&self) -> bool {
        matches!(self.last, Some((_, Some(_))))
    }

    /// Applies a poll. Returns the commit that it shows.
    pub(crate) fn observe(&mut self, seen: &PartitionPoll<'_>, group: Membership, at: i64) -> Option<SeenCommit> {
        let had_stopped = self.readers.have_stopped();
        self.readers = self.readers.after(group, seen.logged.subscription, at);
        let has_returned = group.has_returned || had_stopped && !self.readers.have_stopped();
        let Ok(offsets) = seen.offsets else {
            self.is_interrupted = true;
            return None;
        };
        let now = Sample { at, position: offsets.committed.unwrap_or(offsets.start), end: offsets.end };
        // After these, the offsets are no longer those of the same log or the same consumer.
        let is_comparable = |(before, committed): &(Sample, Option<i64>)| {
            before.end <= now.end
                && *committed <= Some(before.end)
                && (committed.is_none() || offsets.committed.is_some())
        };
        let is_interrupted = std::mem::take(&mut self.is_interrupted);
        let is_new_owner = seen.owner.is_some() && !std::mem::replace(&mut self.was_assigned, true);
        let Some((before, committed)) = self.last.replace((now, offsets.committed)).filter(is_comparable) else {
            self.begin(seen, offsets, now);
            self.observe_first_new(seen, offsets, group);
            return None;
        };
        let step_ms = if is_interrupted { 0 } else { (at - before.at).max(0) };
        self.observe_markers(seen, offsets, committed != offsets.committed);
        let mut commit = None;
        match (committed, offsets.committed) {
            (Some(from), Some(to)) if to < from => {
                self.events.get_or_insert_default().rewind = Some((at, from, to));
                (self.trend, self.wait) = (Trend::new(now), Some(Wait::new(Start::Restarted)));
            }
            (from, to) if from != to => commit = Some(self.observe_commit(before, now, step_ms)),
            (_, None) if self.wait.is_none() => {
                let start = if before.position < before.end { Start::Unseen } else { Start::Seen };
                self.wait = (now.end > before.end).then(|| Wait::new(start));
                self.first_new = self.first_new.or((now.end > before.end).then_some(before.end));
            }
            _ => self.wait.iter_mut().for_each(|wait| wait.observed_ms += step_ms),
        }
        self.observe_first_new(seen, offsets, group);
        match (self.has_unread(seen, offsets), offsets.committed) {
            (true, Some(_)) => _ = self.wait.get_or_insert(Wait::new(Start::Seen)),
            // Without a commit, only this poll shows that records have arrived. What is known of them may be older.
            (has_unread, None) if has_unread || offsets.lag > 0 => {}
            _ => {
                self.wait = None;
                self.trend.add_idle(now);
            }
        }
        // A consumer that has just started gets its full time, but one in a crash loop only once.
        if commit.is_none() && (has_returned || is_new_owner && offsets.committed.is_none()) {
            self.wait =
                self.wait.map(|wait| if wait.start == Start::Restarted { wait } else { Wait::new(Start::Restarted) });
        }
        commit
    }

    fn begin(&mut self, seen: &PartitionPoll<'_>, offsets: Offsets, now: Sample) {
        // One offset that was deleted unread is most likely the marker of the last transaction.
        let is_marker = offsets.committed.is_some_and(|committed| offsets.start.saturating_sub(committed) == 1);
        (self.trend, self.wait, self.markers_until) =
            (Trend::new(now), None, if is_marker { offsets.start } else { 0 });
        self.first_new = self.is_added.then_some(offsets.start);
        self.observe_markers(seen, offsets, false);
        if !self.has_unread(seen, offsets) {
            self.trend.add_idle(now);
        } else if offsets.committed.is_some() || self.is_added {
            self.wait = Some(Wait::new(Start::Unseen));
        }
    }

    fn observe_first_new(&mut self, seen: &PartitionPoll<'_>, offsets: Offsets, group: Membership) {
        let logged = seen.logged.new_record_ms.filter(|_| offsets.lag > 0).map(|_| offsets.end - 1);
        // With `assign()`, a consumer may read only some partitions.
        let is_expected = self.is_added || matches!(self.readers, Readers::Present { .. }) || group.members > 0;
        self.first_new = self.first_new.or(logged).filter(|_| offsets.committed.is_none() && is_expected);
    }

    fn observe_markers(&mut self, seen: &PartitionPoll<'_>, offsets: Offsets, has_moved: bool) {
        let is_retained = offsets.lag > 0 && offsets.committed >= Some(offsets.start);
        if is_retained && seen.next == NextRecord::Nothing {
            self.markers_until = offsets.end;
        } else if is_retained || has_moved {
            self.markers_until = 0;
        }
    }

    fn observe_commit(&mut self, before: Sample, now: Sample, step_ms: i64) -> SeenCommit {
        let wait = self.wait.take().unwrap_or_default();
        let is_usual = !wait.is_overdue || self.was_overdue;
        let wait_ms = (is_usual && step_ms > 0).then_some(wait.observed_ms + step_ms);
        let gap_ms = self.trend.committed_at().map(|previous| now.at - previous);
        self.was_overdue = wait.is_overdue;
        if wait.is_overdue || wait.start == Start::Restarted {
            self.trend.restart(now);
        }
        self.trend.add_commit(before, now);
        SeenCommit { wait_ms, gap_ms, is_undated: step_ms == 0 }
    }

    /// Returns the number of records that are gone, and that the group has not committed.
    pub(crate) fn deleted(&self, offsets: Offsets) -> i64 {
        let next = offsets.committed.or(self.first_new);
        next.map_or(0, |next| offsets.start.saturating_sub(next.max(self.markers_until)).max(0))
    }

    /// Returns whether the group has yet to move past some record. Deleting the record does not change that.
    pub(crate) fn has_unread(&self, seen: &PartitionPoll<'_>, offsets: Offsets) -> bool {
        offsets.lag > 0 && seen.next != NextRecord::Nothing || self.deleted(offsets) > 0
    }

    /// Remembers what later verdicts need of this one.
    pub(crate) fn remember(&mut self, verdict: &Assessment, offsets: Option<Offsets>, at: i64) {
        if let Some(wait) = &mut self.wait {
            let is_stopped = verdict.condition == Condition::BetweenRuns;
            wait.is_overdue |= is_stopped || verdict.condition.is_standstill() && !verdict.is_presumed;
        }
        let mut events = self.events.as_deref().copied().unwrap_or_default();
        events.rewind = events.rewind.filter(|_| verdict.rewound.is_some());
        let is_current = offsets.is_some_and(|offsets| self.deleted(offsets) > 0) && !verdict.is_presumed;
        events.loss = verdict.loss.and_then(|loss| if is_current { Some((at, loss)) } else { events.loss });
        events.behind_since =
            (verdict.condition == Condition::FallingBehind).then(|| events.behind_since.unwrap_or(at));
        let is_sustained = events.behind_since.is_some_and(|since| at - since >= SUSTAINED_MS);
        let earlier = events.sustained_behind_at.filter(|then| at - then < RECOVERY_MS);
        events.sustained_behind_at = is_sustained.then_some(at).or(earlier);
        self.events = (events != Events::default()).then(|| Box::new(events));
    }

    pub(crate) fn recent_rewind(&self, at: i64) -> Option<i64> {
        let ((then, from, to), (now, _)) = (self.events.as_ref()?.rewind?, self.last?);
        (at - then < REWIND_MS && now.position < from).then_some(from.saturating_sub(to))
    }

    pub(crate) fn recent_loss(&self, at: i64) -> Option<Loss> {
        self.events.as_ref()?.loss.filter(|(then, _)| at - then < LOSS_MS).map(|(_, loss)| loss)
    }

    pub(crate) fn was_falling_behind(&self) -> bool {
        self.events.as_ref().is_some_and(|events| events.sustained_behind_at.is_some())
    }
}
