//! Group commit for `flush.messages`: tracks which appends wait for an fsync, which sync covers them, and how far the
//! leader's log counts towards the high watermark meanwhile. This module does no I/O or locking.
//!
//! A log has at most one sync in progress. It covers the appends made before it began. Later appends wait for the next
//! sync, which covers them all.
//!
//! An acknowledged producer usually sends again immediately, so the next sync lingers for those appends, at most as
//! long as the last sync took. Otherwise half of the producers would always wait for the other half's sync.

use std::time::{Duration, Instant};

use logbus_model::Offset;

/// Maximum linger time, even after a disk stall.
const MAX_LINGER: Duration = Duration::from_millis(20);
/// Number of syncs that skip lingering after more than a quarter of the expected appends failed to arrive.
const LINGER_BACKOFF_SYNCS: u8 = 32;

/// Contiguous offset range from the first to the last waiting append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PendingRange {
    first: Offset,
    end: Offset,
    /// Bytes that become visible to consumers when the range is synced.
    bytes: usize,
    /// Number of waiting appends.
    appends: u32,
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
}

/// The appends that a completed sync made durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Covered {
    /// Every append that ends at or below this offset is durable. `None` if no append was waiting.
    pub up_to: Option<Offset>,
    /// Bytes that become visible to consumers.
    pub bytes: usize,
    /// Whether more appends arrived during the sync, so the log must be queued for the flusher again. Reported once.
    pub again: bool,
}

/// The appends of one partition that are acknowledged only once durable. It is a single null pointer until the first
/// sync, because most partitions of a large broker are never synced this way.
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
    /// Whether a flusher was notified of `waiting`, or a running sync will report it on completion.
    announced: bool,
    /// End offset of the last append that requested a sync. `flush.messages` counts from here.
    sync_requested_at: Offset,
    linger: Linger,
}

/// State for delaying the next sync until the expected appends arrive.
#[derive(Clone, Copy, Debug, Default)]
struct Linger {
    /// Start time of the last sync.
    sync_started: Option<Instant>,
    /// Linger deadline.
    until: Option<Instant>,
    /// Number of appends that the last sync covered, plus those that arrived during it.
    expected: u32,
    /// Whether a flusher is lingering.
    is_active: bool,
    /// Number of syncs that will skip lingering.
    backoff_syncs: u8,
}

/// The notification that an append requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Announcement {
    /// None is needed, or it was already sent.
    Nobody,
    /// Queue the log for a flusher.
    Flusher,
    /// Wake the lingering flusher, because the last expected append has arrived.
    Gathered,
}

impl GroupCommit {
    fn get_or_init(&mut self) -> &mut Commits {
        self.commits.get_or_insert_default()
    }

    /// Returns the offset up to which the leader's log counts towards the high watermark. It stops at the first append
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
            let unsynced = u64::try_from(append.end - commits.sync_requested_at.max(durable)).unwrap_or(0);
            if unsynced >= every {
                commits.sync_requested_at = append.end;
                let empty = PendingRange { first: append.first, end: append.end, bytes: 0, appends: 0 };
                let range = commits.waiting.get_or_insert(empty);
                range.end = append.end;
                range.bytes += append.bytes;
                range.appends += 1;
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

    /// Returns whether records already in the log are still waiting for a sync. Used for producer retries.
    pub fn is_waiting(&self, first: Offset, end: Offset) -> bool {
        let ranges = self.commits.iter().flat_map(|commits| [commits.waiting, commits.syncing]);
        ranges.flatten().any(|range| range.first < end && first < range.end)
    }

    /// Returns the notification needed for the last append. A log is queued for a flusher once, and the running or
    /// queued sync handles later appends.
    pub fn announce(&mut self) -> Announcement {
        let Some(commits) = &mut self.commits else { return Announcement::Nobody };
        if commits.linger.is_active && commits.missing_appends() == 0 {
            commits.linger.is_active = false;
            return Announcement::Gathered;
        }
        if commits.waiting.is_some() && !std::mem::replace(&mut commits.announced, true) {
            return Announcement::Flusher;
        }
        Announcement::Nobody
    }

    /// Returns the time until which the next sync should linger for more appends, or `None` if it should start.
    pub fn linger_until(&mut self, now: Instant) -> Option<Instant> {
        let commits = self.get_or_init();
        let missing = commits.missing_appends();
        let linger = &mut commits.linger;
        let was_active = std::mem::take(&mut linger.is_active);
        if linger.backoff_syncs > 0 || missing == 0 {
            return None;
        }

        let until = linger.until?;
        if now < until {
            linger.is_active = true;
            return Some(until);
        }

        // The time is up. Lingering was a waste if many of the appends did not come.
        if was_active && missing > linger.expected / 4 {
            linger.backoff_syncs = LINGER_BACKOFF_SYNCS;
        }
        None
    }

    /// Starts a sync, which covers everything now in the log.
    pub fn sync_begins(&mut self, now: Instant) {
        let commits = self.get_or_init();
        commits.syncing = commits.waiting.take();
        commits.announced = true;
        commits.linger.sync_started = Some(now);
    }

    /// Completes a successful sync. After a failed sync no method is called again, so its appends stay invisible and
    /// unacknowledged.
    pub fn sync_succeeded(&mut self, now: Instant) -> Covered {
        let commits = self.get_or_init();
        let covered = commits.syncing.take();
        commits.announced = commits.waiting.is_some();

        let expected_appends = [covered, commits.waiting].iter().flatten().map(|range| range.appends).sum();
        commits.linger.on_sync_completed(now, expected_appends);

        Covered {
            up_to: covered.map(|range| range.end),
            bytes: covered.map_or(0, |range| range.bytes),
            again: commits.announced,
        }
    }

    /// Handles a truncation to `end`. Records written at or above it later are not covered by an earlier sync.
    pub fn truncated(&mut self, end: Offset) {
        let Some(commits) = &mut self.commits else { return };
        commits.sync_requested_at = commits.sync_requested_at.min(end);
        for pending in [&mut commits.waiting, &mut commits.syncing] {
            *pending = match *pending {
                Some(range) if range.first < end => Some(PendingRange { end: range.end.min(end), ..range }),
                _ => None,
            };
        }
    }
}

impl Commits {
    /// Returns the number of expected appends that have not arrived yet.
    fn missing_appends(&self) -> u32 {
        self.waiting.map_or(0, |range| self.linger.expected.saturating_sub(range.appends))
    }
}

impl Linger {
    fn on_sync_completed(&mut self, now: Instant, expected: u32) {
        self.until = self.sync_started.map(|started| now + now.saturating_duration_since(started).min(MAX_LINGER));
        self.expected = expected;
        self.backoff_syncs = self.backoff_syncs.saturating_sub(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EACH: Option<u64> = Some(1);

    fn append(first: i64, end: i64) -> Append {
        Append { first: Offset(first), end: Offset(end), bytes: (end - first) as usize * 10 }
    }

    fn now() -> Instant {
        Instant::now()
    }

    fn covered(up_to: i64, bytes: usize, again: bool) -> Covered {
        Covered { up_to: Some(Offset(up_to)), bytes, again }
    }

    #[test]
    fn sync_covers_appends_made_before_it_began() {
        let mut commits = GroupCommit::default();
        assert!(commits.appended(append(0, 1), Offset(0), EACH));
        assert!(commits.appended(append(1, 3), Offset(0), EACH));
        commits.sync_begins(now());
        assert!(commits.appended(append(3, 4), Offset(0), EACH), "appended after the sync began");
        assert_eq!(commits.sync_succeeded(now()), covered(3, 30, true));
        commits.sync_begins(now());
        assert_eq!(commits.sync_succeeded(now()), covered(4, 10, false));
    }

    #[test]
    fn flusher_is_notified_once() {
        let mut commits = GroupCommit::default();
        assert_eq!(commits.announce(), Announcement::Nobody, "no append is waiting");
        commits.appended(append(0, 1), Offset(0), EACH);
        assert_eq!(commits.announce(), Announcement::Flusher);
        commits.appended(append(1, 2), Offset(0), EACH);
        assert_eq!(commits.announce(), Announcement::Nobody, "the flusher was already notified");
        commits.sync_begins(now());
        commits.appended(append(2, 3), Offset(0), EACH);
        assert_eq!(commits.announce(), Announcement::Nobody, "the running sync reports it on completion");
        assert!(commits.sync_succeeded(now()).again);
        assert_eq!(commits.announce(), Announcement::Nobody);
        commits.sync_begins(now());
        assert!(!commits.sync_succeeded(now()).again);
        commits.appended(append(3, 4), Offset(3), EACH);
        assert_eq!(commits.announce(), Announcement::Flusher);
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
        assert_eq!(commits.announce(), Announcement::Nobody);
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
        assert_eq!(commits.sync_succeeded(now()), covered(4, 30, false), "includes the bytes of the append behind it");
        assert_eq!(commits.counted_end(Offset(5)), Offset(5));
        assert!(commits.appended(append(5, 8), Offset(5), every));
    }

    #[test]
    fn without_flush_messages_nothing_waits() {
        let mut commits = GroupCommit::default();
        assert!(!commits.appended(append(0, 100), Offset(0), None));
        assert_eq!(commits.announce(), Announcement::Nobody);
        assert_eq!(commits.counted_end(Offset(100)), Offset(100));
        commits.sync_begins(now());
        assert_eq!(commits.sync_succeeded(now()), Covered { up_to: None, bytes: 0, again: false });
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
        assert_eq!(commits.sync_succeeded(now()).up_to, Some(Offset(5)));
        assert_eq!(commits.counted_end(Offset(7)), Offset(5));
        commits.truncated(Offset(3));
        assert_eq!(commits.counted_end(Offset(3)), Offset(3));
        assert!(!commits.is_waiting(Offset(0), Offset(7)));
    }

    /// Returns the state after a sync that lasted `took` and acknowledged four producers.
    fn after_sync(began: Instant, took: Duration) -> GroupCommit {
        let mut commits = GroupCommit::default();
        (0..4).for_each(|n| _ = commits.appended(append(n, n + 1), Offset(0), EACH));
        commits.announce();
        commits.sync_begins(began);
        commits.sync_succeeded(began + took);
        commits
    }

    #[test]
    fn sync_lingers_for_acknowledged_producers() {
        let began = now();
        let at = |tenths: u64| began + Duration::from_micros(100 * tenths);
        let mut commits = after_sync(began, Duration::from_millis(10));
        commits.appended(append(4, 5), Offset(4), EACH);
        assert_eq!(commits.announce(), Announcement::Flusher);
        assert_eq!(commits.linger_until(at(110)), Some(at(200)));
        (5..7).for_each(|n| _ = commits.appended(append(n, n + 1), Offset(4), EACH));
        assert_eq!(commits.announce(), Announcement::Nobody);
        commits.appended(append(7, 8), Offset(4), EACH);
        assert_eq!(commits.announce(), Announcement::Gathered, "all four producers appended again");
        assert_eq!(commits.linger_until(at(120)), None);
        commits.sync_begins(at(120));
        assert_eq!(commits.sync_succeeded(at(220)), covered(8, 40, false));
    }

    #[test]
    fn lingering_is_bounded_and_backs_off() {
        let began = now();
        let at = |tenths: u64| began + Duration::from_micros(100 * tenths);
        let mut commits = after_sync(began, Duration::from_millis(10));
        let mut offsets = 4..;
        let mut more = |commits: &mut GroupCommit, count| {
            offsets.by_ref().take(count).for_each(|n| _ = commits.appended(append(n, n + 1), Offset(4), EACH));
        };
        more(&mut commits, 1);
        assert_eq!(commits.linger_until(at(110)), Some(at(200)));
        assert_eq!(commits.linger_until(at(200)), None);
        for sync in 1..=u64::from(LINGER_BACKOFF_SYNCS) {
            commits.sync_begins(at(200 * sync));
            commits.sync_succeeded(at(200 * sync + 100));
            let is_last = sync == u64::from(LINGER_BACKOFF_SYNCS);
            more(&mut commits, 1);
            assert_eq!(commits.linger_until(at(200 * sync + 101)), None);
            more(&mut commits, if is_last { 3 } else { 0 });
        }
        commits.sync_begins(at(10_000));
        commits.sync_succeeded(at(10_100));
        more(&mut commits, 1);
        assert!(commits.linger_until(at(10_101)).is_some(), "lingering is retried periodically");
    }

    #[test]
    fn single_or_late_producer_does_not_linger() {
        let began = now();
        let mut commits = GroupCommit::default();
        for n in 0..3 {
            commits.appended(append(n, n + 1), Offset(n), EACH);
            assert_eq!(commits.linger_until(began), None);
            commits.sync_begins(began);
            commits.sync_succeeded(began + Duration::from_millis(100));
        }
        let mut commits = after_sync(began, Duration::from_millis(10));
        commits.appended(append(4, 5), Offset(4), EACH);
        assert_eq!(commits.linger_until(began + Duration::from_secs(1)), None);
        let mut commits = after_sync(began, Duration::from_secs(5));
        let ended = began + Duration::from_secs(5);
        commits.appended(append(4, 5), Offset(4), EACH);
        assert_eq!(
            commits.linger_until(ended),
            Some(ended + MAX_LINGER),
            "a disk stall does not extend the linger time"
        );
    }
}
