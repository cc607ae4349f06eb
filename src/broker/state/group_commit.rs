//! Group commit for `flush.messages`: tracks which appends wait for an fsync, which sync covers them, and how far a
//! replica's log counts towards the high watermark meanwhile. This module does no I/O or locking.
//!
//! A log has at most one sync in progress. It covers the appends made before it began. Later appends wait for the next
//! sync, which covers them all.
//!
//! An acknowledged producer usually sends again immediately, so the next sync lingers for those appends. Otherwise half of
//! the requests in flight would always wait for the other half's sync. The followers get the appends together too, so that
//! they also need only one sync. Lingering only delays producers that do not wait for acknowledgements, so it backs off.

use std::time::{Duration, Instant};

use logbus_model::Offset;

/// Maximum linger time, even after a disk stall.
const MAX_LINGER: Duration = Duration::from_millis(20);
/// A sync lingers for at most this many times as long as the last commit took.
const LINGER_COMMIT_TIMES: u32 = 4;

/// Contiguous offset range from the first to the last waiting append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PendingRange {
    first: Offset,
    end: Offset,
    /// Bytes that become visible to consumers when the range is synced.
    bytes: usize,
    /// Number of waiting appends of producers and coordinators.
    appends: u32,
}

impl PendingRange {
    const fn followed_by(self, later: PendingRange) -> PendingRange {
        PendingRange {
            first: self.first,
            end: later.end,
            bytes: self.bytes + later.bytes,
            appends: self.appends + later.appends,
        }
    }
}

/// An append that was just made.
#[derive(Clone, Copy, Debug)]
pub struct Append {
    /// Offset of the first record.
    pub first: Offset,
    /// Offset after the last record.
    pub end: Offset,
    /// Size in bytes.
    pub bytes: usize,
    /// Number of earlier appends that have not been acknowledged yet.
    pub unacknowledged: u32,
}

/// The appends that a completed sync made durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Covered {
    /// Every append that ends at or below this offset is durable.
    pub up_to: Offset,
    /// Bytes that become visible to consumers.
    pub bytes: usize,
}

/// The appends of one partition that are acknowledged only once durable. It is a single null pointer until the first
/// append, because many partitions of a large broker are idle.
#[derive(Clone, Debug, Default)]
pub struct GroupCommit {
    commits: Option<Box<Commits>>,
}

#[derive(Clone, Debug, Default)]
struct Commits {
    /// Appends that no sync covers yet.
    waiting: Option<PendingRange>,
    /// Appends covered by the sync in progress.
    syncing: Option<PendingRange>,
    stage: Stage,
    /// Whether the followers have not been notified of the last append.
    holds_back_followers: bool,
    /// End offset of the last append that requested a sync. `flush.messages` counts from here.
    sync_requested_at: Offset,
    linger: Linger,
}

/// The place of a log in its flusher.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Idle,
    /// The log is queued, and waits for the expected appends until this time.
    Lingering(Instant),
    /// The log is queued for the next round, and the expected appends have arrived.
    Gathered,
    /// The log is queued for the next round without lingering.
    Ready,
    Syncing,
}

/// State for delaying the next sync until the expected appends arrive.
#[derive(Clone, Copy, Debug, Default)]
struct Linger {
    /// Number of appends that the next sync waits for.
    expected: u32,
    /// The highest number of unacknowledged appends since the last sync began.
    peak: u32,
    /// The end offset and the start time of a sync whose appends are not committed yet.
    committing: Option<(Offset, Instant)>,
    /// The time from the start of a sync to the commit of its appends.
    commit_time: Duration,
    /// The time of the last sync or commit.
    last_progress: Option<Instant>,
    /// Number of syncs that will skip lingering.
    skipped_syncs: u8,
    /// Grows each time that lingering is wasted, and shrinks each time that it pays.
    backoff: u8,
}

/// The notification that a log's flusher needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Announcement {
    /// Queue the log for the next round.
    Ready,
    /// Queue the log, but let it wait for more appends until this time.
    Linger(Instant),
    /// Stop waiting, because the last expected append has arrived.
    Gathered,
}

impl GroupCommit {
    fn get_or_init(&mut self) -> &mut Commits {
        self.commits.get_or_insert_default()
    }

    /// Returns the offset up to which the log counts towards the high watermark. It stops at the first append
    /// that must be durable and is not yet.
    pub fn counted_end(&self, log_end: Offset) -> Offset {
        let first = self.commits.as_ref().and_then(|commits| commits.syncing.or(commits.waiting));
        first.map_or(log_end, |range| range.first.min(log_end))
    }

    /// Records an append and returns whether its response must wait for a sync. A sync is due after `every`
    /// (`flush.messages`) messages, counted from `durable` or from the last sync request, whichever is later.
    pub fn appended(&mut self, append: Append, durable: Offset, every: Option<u64>) -> bool {
        if let Some(every) = every {
            let commits = self.get_or_init();
            let range = PendingRange { first: append.first, end: append.end, bytes: append.bytes, appends: 1 };
            if commits.request_sync(range, durable, every) {
                let unsynced = [commits.syncing, commits.waiting].iter().flatten().map(|range| range.appends).sum();
                commits.linger.peak = commits.linger.peak.max(append.unacknowledged + 1).max(unsynced);
                return true;
            }
        }

        // This append needs no sync, but it becomes visible only after the earlier appends that do.
        if let Some(commits) = &mut self.commits
            && let Some(range) = commits.waiting.as_mut().or(commits.syncing.as_mut())
        {
            range.bytes += append.bytes;
        }
        false
    }

    /// Records that the log ends at `end`, with records from another replica. If a sync is due, none of the records
    /// since the last one count until it ends.
    pub fn replicated(&mut self, end: Offset, durable: Offset, every: Option<u64>) {
        let Some(every) = every.filter(|_| durable < end) else { return };
        let commits = self.get_or_init();

        let range = PendingRange { first: commits.sync_requested_at.max(durable), end, bytes: 0, appends: 0 };
        if commits.request_sync(range, durable, every) {
            commits.linger = Linger::default();
        }
    }

    /// Returns whether records already in the log are still waiting for a sync. Used for producer retries.
    pub fn is_waiting(&self, first: Offset, end: Offset) -> bool {
        let ranges = self.commits.iter().flat_map(|commits| [commits.waiting, commits.syncing]);
        ranges.flatten().any(|range| range.first < end && first < range.end)
    }

    /// Returns whether the followers should hear of the last append only later, together with the expected ones.
    pub fn hold_back_followers(&mut self) -> bool {
        let Some(commits) = &mut self.commits else { return false };
        commits.holds_back_followers = commits.stage != Stage::Ready && commits.expects_more();
        commits.holds_back_followers
    }

    /// Returns whether the followers must now hear of the appends that were held back.
    pub fn release_followers(&mut self) -> bool {
        let Some(commits) = &mut self.commits else { return false };
        let is_gathering = commits.stage != Stage::Ready && commits.expects_more();
        !is_gathering && std::mem::take(&mut commits.holds_back_followers)
    }

    /// Returns whether any append waits for a sync that has not begun.
    pub fn has_waiting_appends(&self) -> bool {
        self.commits.as_ref().is_some_and(|commits| commits.waiting.is_some())
    }

    /// Returns the notification that the waiting appends need. A log is queued once, and the end of a running sync
    /// announces the appends that have arrived during it.
    pub fn announce(&mut self, now: Instant) -> Option<Announcement> {
        let commits = self.commits.as_mut().filter(|commits| commits.waiting.is_some())?;
        let linger = commits.linger;

        // Appends that come long after the last commit are no reaction to it.
        let is_prompt = linger.last_progress.is_some_and(|time| now <= time + MAX_LINGER);
        let until = now + (linger.commit_time * LINGER_COMMIT_TIMES).min(MAX_LINGER);

        let (stage, announcement) = match commits.stage {
            Stage::Idle if is_prompt && commits.expects_more() => {
                (Stage::Lingering(until), Announcement::Linger(until))
            }
            Stage::Idle => (Stage::Ready, Announcement::Ready),
            Stage::Lingering(_) if !commits.expects_more() => (Stage::Gathered, Announcement::Gathered),
            Stage::Lingering(_) | Stage::Gathered | Stage::Ready | Stage::Syncing => return None,
        };
        commits.stage = stage;
        Some(announcement)
    }

    /// Starts a sync, which covers everything now in the log. It replaces one that was begun and never made.
    pub fn sync_begins(&mut self, now: Instant) {
        let Some(commits) = &mut self.commits else { return };

        let stage = std::mem::replace(&mut commits.stage, Stage::Syncing);
        let Some(waiting) = commits.waiting.take() else { return };
        commits.syncing = Some(commits.syncing.map_or(waiting, |earlier| earlier.followed_by(waiting)));

        let linger = &mut commits.linger;
        linger.update_backoff(stage, now);
        linger.expected = std::mem::take(&mut linger.peak);
        if waiting.appends > 0 {
            linger.committing.get_or_insert((waiting.end, now));
        }
    }

    /// Completes a successful sync, and returns the appends that waited for it. Call [`GroupCommit::announce`] next. After
    /// a failed sync no method is called again, so its appends stay invisible and unacknowledged.
    pub fn sync_succeeded(&mut self, now: Instant) -> Option<Covered> {
        let commits = self.commits.as_mut()?;
        commits.stage = Stage::Idle;
        commits.linger.last_progress = Some(now);

        commits.syncing.take().map(|range| Covered { up_to: range.end, bytes: range.bytes })
    }

    /// Returns whether [`GroupCommit::committed`] needs to know of this high watermark.
    pub fn awaits_commit(&self, high_watermark: Offset) -> bool {
        let committing = self.commits.as_ref().and_then(|commits| commits.linger.committing);
        committing.is_some_and(|(end, _)| end <= high_watermark)
    }

    /// Records that all in-sync replicas have the appends of an earlier sync.
    pub fn committed(&mut self, now: Instant) {
        let linger = &mut self.get_or_init().linger;
        if let Some((_, started)) = linger.committing.take() {
            linger.commit_time = now.saturating_duration_since(started);
            linger.last_progress = Some(now);
        }
    }

    /// Handles a truncation to `end`. Records written at or above it later are not covered by an earlier sync.
    pub fn truncated(&mut self, end: Offset) {
        let Some(commits) = &mut self.commits else { return };
        commits.sync_requested_at = commits.sync_requested_at.min(end);
        commits.linger = Linger::default();
        for pending in [&mut commits.waiting, &mut commits.syncing] {
            *pending = match *pending {
                Some(range) if range.first < end => Some(PendingRange { end: range.end.min(end), ..range }),
                _ => None,
            };
        }
    }
}

impl Commits {
    /// Adds a range to the waiting appends if `every` records have been appended since the last sync, and returns whether so.
    fn request_sync(&mut self, range: PendingRange, durable: Offset, every: u64) -> bool {
        let unsynced = u64::try_from(range.end - self.sync_requested_at.max(durable)).unwrap_or(0);
        if unsynced < every {
            return false;
        }

        self.sync_requested_at = range.end;
        self.waiting = Some(self.waiting.map_or(range, |earlier| earlier.followed_by(range)));
        true
    }

    fn expects_more(&self) -> bool {
        self.linger.skipped_syncs == 0 && self.missing_appends() > 0
    }

    /// Returns the number of expected appends that have not arrived yet.
    fn missing_appends(&self) -> u32 {
        self.waiting.map_or(0, |range| self.linger.expected.saturating_sub(range.appends))
    }
}

impl Linger {
    /// Evaluates the wait before a sync that begins in this stage.
    fn update_backoff(&mut self, stage: Stage, now: Instant) {
        let is_wasted = match stage {
            Stage::Lingering(until) if now >= until => true,
            // The producers have sent more without an acknowledgement, so they were not waiting for one.
            Stage::Gathered => self.peak > self.expected + self.expected / 4,
            _ => {
                self.skipped_syncs = self.skipped_syncs.saturating_sub(1);
                return;
            }
        };

        if is_wasted {
            self.backoff = self.backoff.saturating_mul(4).max(1);
            self.skipped_syncs = self.backoff;
        } else {
            self.backoff /= 2;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EACH: Option<u64> = Some(1);

    fn append(first: i64, end: i64) -> Append {
        Append { first: Offset(first), end: Offset(end), bytes: (end - first) as usize * 10, unacknowledged: 0 }
    }

    fn now() -> Instant {
        Instant::now()
    }

    fn covered(up_to: i64, bytes: usize) -> Option<Covered> {
        Some(Covered { up_to: Offset(up_to), bytes })
    }

    #[test]
    fn sync_covers_appends_made_before_it_began() {
        let mut commits = GroupCommit::default();
        assert!(commits.appended(append(0, 1), Offset(0), EACH));
        assert!(commits.appended(append(1, 3), Offset(0), EACH));
        commits.sync_begins(now());
        assert!(commits.appended(append(3, 4), Offset(0), EACH), "appended after the sync began");
        assert_eq!(commits.sync_succeeded(now()), covered(3, 30));
        commits.sync_begins(now());
        assert_eq!(commits.sync_succeeded(now()), covered(4, 10));
    }

    #[test]
    fn flusher_is_notified_once() {
        let mut commits = GroupCommit::default();
        assert_eq!(commits.announce(now()), None, "no append is waiting");
        commits.appended(append(0, 1), Offset(0), EACH);
        assert_eq!(commits.announce(now()), Some(Announcement::Ready));
        commits.appended(append(1, 2), Offset(0), EACH);
        assert_eq!(commits.announce(now()), None, "the flusher was already notified");

        commits.sync_begins(now());
        commits.appended(append(2, 3), Offset(0), EACH);
        assert_eq!(commits.announce(now()), None, "the end of the running sync announces it");
        commits.sync_succeeded(now());
        assert!(commits.announce(now()).is_some());

        commits.sync_begins(now());
        commits.sync_succeeded(now());
        assert_eq!(commits.announce(now()), None);
    }

    #[test]
    fn a_sync_that_was_never_made_counts_for_nothing() {
        let mut commits = GroupCommit::default();
        commits.appended(append(0, 1), Offset(0), EACH);
        commits.sync_begins(now());
        commits.appended(append(1, 2), Offset(0), EACH);
        commits.sync_begins(now());
        assert_eq!(commits.counted_end(Offset(2)), Offset(0));
        assert_eq!(commits.sync_succeeded(now()), covered(2, 20));
    }

    #[test]
    fn a_follower_counts_what_each_sync_has_covered_while_it_appends_more() {
        let mut commits = GroupCommit::default();
        commits.replicated(Offset(20), Offset(10), EACH);
        assert_eq!(commits.announce(now()), Some(Announcement::Ready));
        commits.sync_begins(now());
        commits.replicated(Offset(30), Offset(10), EACH);
        assert_eq!(commits.counted_end(Offset(30)), Offset(10));

        commits.sync_succeeded(now());
        assert_eq!(commits.counted_end(Offset(30)), Offset(20));
        assert_eq!(commits.announce(now()), Some(Announcement::Ready), "a follower never lingers");
        commits.sync_begins(now());
        commits.sync_succeeded(now());

        // An index that waits for free space holds back the recovery point.
        commits.replicated(Offset(30), Offset(10), EACH);
        assert_eq!(commits.counted_end(Offset(30)), Offset(30));
    }

    #[test]
    fn appends_are_invisible_until_durable() {
        let mut commits = GroupCommit::default();
        assert_eq!(commits.counted_end(Offset(5)), Offset(5));
        commits.appended(append(5, 7), Offset(5), EACH);
        assert_eq!(commits.counted_end(Offset(7)), Offset(5));
        commits.sync_begins(now());
        commits.appended(append(7, 9), Offset(5), EACH);
        assert_eq!(commits.counted_end(Offset(9)), Offset(5));
        commits.sync_succeeded(now());
        assert_eq!(commits.counted_end(Offset(9)), Offset(7));
        commits.sync_begins(now());
        commits.sync_succeeded(now());
        assert_eq!(commits.counted_end(Offset(9)), Offset(9));
    }

    #[test]
    fn appends_stay_invisible_after_a_failed_sync() {
        let mut commits = GroupCommit::default();
        commits.appended(append(0, 2), Offset(0), EACH);
        commits.sync_begins(now());
        assert_eq!(commits.announce(now()), None);
        assert_eq!(commits.counted_end(Offset(2)), Offset(0));
        assert!(commits.is_waiting(Offset(0), Offset(2)), "a retry is not acknowledged either");
    }

    #[test]
    fn with_flush_messages_of_n_every_nth_message_waits_and_holds_back_what_follows() {
        let mut commits = GroupCommit::default();
        let every = Some(3);
        assert!(!commits.appended(append(0, 2), Offset(0), every));
        assert_eq!(commits.counted_end(Offset(2)), Offset(2), "visible, as in Kafka, though not durable");
        assert!(commits.appended(append(2, 4), Offset(0), every));
        assert!(!commits.appended(append(4, 5), Offset(0), every), "the count restarts at the last sync request");
        assert_eq!(commits.counted_end(Offset(5)), Offset(2));
        commits.sync_begins(now());
        assert_eq!(commits.sync_succeeded(now()), covered(4, 30), "includes the bytes of the append behind it");
        assert_eq!(commits.counted_end(Offset(5)), Offset(5));
        assert!(commits.appended(append(5, 8), Offset(5), every));
    }

    #[test]
    fn without_flush_messages_nothing_waits() {
        let mut commits = GroupCommit::default();
        assert!(!commits.appended(append(0, 100), Offset(0), None));
        assert_eq!(commits.announce(now()), None);
        assert_eq!(commits.counted_end(Offset(100)), Offset(100));
        commits.sync_begins(now());
        assert_eq!(commits.sync_succeeded(now()), None);
    }

    #[test]
    fn retry_waits_for_the_original_append() {
        let mut commits = GroupCommit::default();
        commits.appended(append(4, 6), Offset(4), EACH);
        assert!(commits.is_waiting(Offset(4), Offset(6)));
        assert!(!commits.is_waiting(Offset(2), Offset(4)));
        commits.sync_begins(now());
        assert!(commits.is_waiting(Offset(5), Offset(6)));
        commits.sync_succeeded(now());
        assert!(!commits.is_waiting(Offset(4), Offset(6)));
    }

    #[test]
    fn a_sync_that_began_before_a_truncation_covers_nothing_written_after_it() {
        let mut commits = GroupCommit::default();
        commits.appended(append(0, 5), Offset(0), EACH);
        commits.appended(append(5, 9), Offset(0), EACH);
        commits.sync_begins(now());
        commits.truncated(Offset(5));
        assert!(commits.appended(append(5, 7), Offset(0), EACH));
        assert_eq!(commits.sync_succeeded(now()).unwrap().up_to, Offset(5));
        assert_eq!(commits.counted_end(Offset(7)), Offset(5));
        commits.truncated(Offset(3));
        assert_eq!(commits.counted_end(Offset(3)), Offset(3));
        assert!(!commits.is_waiting(Offset(0), Offset(7)));
    }

    const MS: Duration = Duration::from_millis(1);

    /// A log with producers that wait for their acknowledgements.
    #[derive(Default)]
    struct Producers {
        commits: GroupCommit,
        end: i64,
        unacknowledged: u32,
    }

    impl Producers {
        /// Returns the state after four appends, whose commit ended at `now` and lasted `took`.
        fn after_commit(now: Instant, took: Duration) -> Producers {
            let mut producers = Producers::default();
            producers.send(4, now - took);
            producers.sync(now - took);
            producers.commit(4, now);
            producers
        }

        /// Returns the announcement for the last append.
        fn send(&mut self, count: usize, now: Instant) -> Option<Announcement> {
            let mut announcement = None;
            for _ in 0..count {
                let next = Append { unacknowledged: self.unacknowledged, ..append(self.end, self.end + 1) };
                self.commits.appended(next, Offset(0), EACH);
                self.end += 1;
                self.unacknowledged += 1;
                self.commits.hold_back_followers();
                announcement = self.commits.announce(now);
            }
            announcement
        }

        fn sync(&mut self, now: Instant) {
            self.commits.sync_begins(now);
            self.commits.sync_succeeded(now);
        }

        fn commit(&mut self, appends: u32, now: Instant) {
            self.unacknowledged -= appends;
            self.commits.committed(now);
        }
    }

    #[test]
    fn sync_and_followers_wait_for_acknowledged_producers() {
        let now = now() + 10 * MS;
        let mut producers = Producers::after_commit(now, 2 * MS);
        assert_eq!(producers.send(1, now), Some(Announcement::Linger(now + 8 * MS)));
        assert_eq!(producers.send(2, now), None);
        assert!(producers.commits.hold_back_followers() && !producers.commits.release_followers());

        assert_eq!(producers.send(1, now), Some(Announcement::Gathered), "all four producers appended again");
        assert!(!producers.commits.hold_back_followers());
    }

    #[test]
    fn requests_in_flight_come_to_share_a_sync_although_the_followers_are_slower_than_the_leader() {
        let now = now();
        let mut producers = Producers::default();
        producers.send(1, now);
        producers.sync(now);
        producers.send(4, now);
        producers.sync(now);

        producers.commit(1, now + 5 * MS);
        assert_eq!(producers.send(1, now + 5 * MS), Some(Announcement::Linger(now + 25 * MS)));
        producers.commit(4, now + 6 * MS);
        assert_eq!(producers.send(4, now + 6 * MS), Some(Announcement::Gathered));
    }

    #[test]
    fn one_late_producer_ends_the_lingering_only_briefly() {
        let now = now() + 10 * MS;
        let mut producers = Producers::after_commit(now, MS);
        producers.send(1, now);
        let late = now + 4 * MS;
        producers.commits.sync_begins(late);
        assert!(producers.commits.release_followers(), "the followers get what has arrived");
        producers.commits.sync_succeeded(late);

        assert_eq!(producers.send(1, late), Some(Announcement::Ready));
        producers.send(2, late);
        producers.sync(late);
        producers.commit(4, late + MS);
        assert!(matches!(producers.send(1, late + MS), Some(Announcement::Linger(_))));
    }

    /// Each sync takes 100 ticks, and the appends arrive at random, whether or not the earlier ones are acknowledged.
    #[test]
    fn producers_that_do_not_wait_for_acknowledgements_are_rarely_delayed() {
        let start = now();
        for mean_gap in [10, 50, 100, 250, 1000] {
            let mut producers = Producers::default();
            let mut random = 1_u64;
            let mut sync_at = None;
            let mut syncing = None;
            let mut syncs = 0;
            let mut lingers = 0;

            for tick in 0..500_000 {
                let now = start + Duration::from_micros(10 * tick);
                let mut announcement = None;
                if let Some((_, appends)) = syncing.take_if(|(end, _)| *end == tick) {
                    producers.commits.sync_succeeded(now);
                    producers.commit(appends, now);
                    announcement = producers.commits.announce(now);
                }

                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                if (random >> 33).is_multiple_of(mean_gap) {
                    announcement = producers.send(1, now).or(announcement);
                }

                match announcement {
                    Some(Announcement::Linger(until)) => {
                        lingers += 1;
                        sync_at = Some(until);
                    }
                    Some(Announcement::Ready | Announcement::Gathered) => sync_at = Some(now),
                    None => {}
                }
                if sync_at.take_if(|at| *at <= now).is_some() {
                    producers.commits.sync_begins(now);
                    syncing = Some((tick + 100, producers.unacknowledged));
                    syncs += 1;
                }
            }
            assert!(lingers * 10 < syncs, "{lingers} of {syncs} syncs lingered with a mean gap of {mean_gap}");
        }
    }

    #[test]
    fn single_or_late_producer_does_not_linger() {
        let now = now() + 10 * MS;
        let mut producers = Producers::default();
        for _ in 0..3 {
            assert_eq!(producers.send(1, now), Some(Announcement::Ready));
            producers.sync(now);
            producers.commit(1, now + MS);
        }

        let mut producers = Producers::after_commit(now, 10 * MS);
        assert_eq!(producers.send(1, now + 1000 * MS), Some(Announcement::Ready));
        assert!(producers.commits.release_followers());
    }

    #[test]
    fn a_disk_stall_does_not_extend_the_linger_time() {
        let now = now() + 5000 * MS;
        let mut producers = Producers::after_commit(now, 5000 * MS);
        assert_eq!(producers.send(1, now), Some(Announcement::Linger(now + MAX_LINGER)));
    }
}
