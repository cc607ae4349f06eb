//! The logs of one directory that wait for a sync: which of them the next round takes, and when another thread starts one.
//! This module does no I/O or locking. `group_commit` decides which appends of a log a sync covers.
//!
//! A round of many logs syncs their whole file system, so its cost does not grow with their number. Otherwise a thread
//! takes as many logs as it can sync in about a millisecond. So one thread serves a fast disk, and is rarely woken, while
//! the syncs of a slow disk overlap.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The time for which a log may wait behind the syncs of other logs, before it gets a thread of its own.
const ROUND_TIME: Duration = Duration::from_millis(1);
/// The minimum number of logs for which the file system is synced.
const MIN_LOGS_FOR_FILE_SYSTEM: usize = 8;
/// The number of bytes that a disk writes in the time of one sync.
const BYTES_PER_SYNC: u64 = 256 << 10;
/// The maximum number of unwritten bytes that a round waits for, however many logs it has.
const MAX_DIRTY_BYTES: u64 = 64 << 20;
/// The maximum number of logs in a round that syncs files. Each keeps its files open meanwhile.
const MAX_LOGS_FOR_FILES: usize = 16;

/// The logs that one thread syncs together.
#[derive(Debug, PartialEq, Eq)]
pub enum Round<T> {
    /// The thread syncs their file system.
    FileSystem(Vec<T>),
    /// The thread syncs their files.
    Files(Vec<T>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FileSystem {
    Idle,
    Syncing,
    Unusable,
}

/// The waiting logs, and the threads that sync them.
#[derive(Debug)]
pub struct SyncQueue<T> {
    ready: VecDeque<T>,
    /// Logs that expect more appends, each with the time at which it becomes ready without them.
    lingering: Vec<(Instant, T)>,
    /// The number of threads that are in a round, or will ask for one.
    busy_threads: usize,
    max_threads: usize,
    last_round_start: Option<Instant>,
    /// The estimated time of one log's sync.
    sync_time: Option<Duration>,
    file_system: FileSystem,
}

impl<T> SyncQueue<T> {
    /// Creates an empty queue, for at most `max_threads` concurrent rounds.
    pub const fn new(max_threads: usize) -> SyncQueue<T> {
        SyncQueue {
            ready: VecDeque::new(),
            lingering: Vec::new(),
            busy_threads: 0,
            max_threads,
            last_round_start: None,
            sync_time: None,
            file_system: FileSystem::Idle,
        }
    }

    /// Returns the number of waiting logs.
    pub fn waiting(&self) -> usize {
        self.ready.len() + self.lingering.len()
    }

    /// Adds a log to the next round.
    pub fn push(&mut self, log: T) {
        self.ready.push_back(log);
    }

    /// Adds a log that waits for more appends, at most until the given time.
    pub fn push_lingering(&mut self, log: T, until: Instant) {
        self.lingering.push((until, log));
    }

    /// Adds a lingering log to the next round, unless a round has already taken it.
    pub fn end_linger(&mut self, is_log: impl Fn(&T) -> bool) {
        if let Some(index) = self.lingering.iter().position(|(_, log)| is_log(log)) {
            self.ready.push_back(self.lingering.swap_remove(index).1);
        }
    }

    /// Returns whether another thread is needed. It then counts as busy until it calls [`SyncQueue::release_thread`].
    pub fn claim_thread(&mut self, now: Instant) -> bool {
        let is_held_up = || {
            let has_long_round = self.last_round_start.is_some_and(|start| now >= start + ROUND_TIME);
            has_long_round || self.is_slow() || self.ready.len() > self.logs_per_round()
        };
        let is_needed = self.waiting() > 0
            && self.file_system != FileSystem::Syncing
            && self.busy_threads < self.max_threads
            && (self.busy_threads == 0 || is_held_up());

        if is_needed {
            self.busy_threads += 1;
            self.last_round_start = Some(now);
        }
        is_needed
    }

    /// Returns whether a log is ready, and a thread could start its round now.
    pub fn has_round(&self) -> bool {
        !self.ready.is_empty() && self.file_system != FileSystem::Syncing
    }

    /// Records that a thread has no more rounds. Returns the time at which a lingering log needs it again.
    pub fn release_thread(&mut self) -> Option<Instant> {
        self.busy_threads -= 1;
        let linger_end = self.lingering.iter().map(|(until, _)| *until).min();
        linger_end.filter(|_| self.file_system != FileSystem::Syncing)
    }

    /// Records that a thread has woken up by itself.
    pub const fn resume_thread(&mut self) {
        self.busy_threads += 1;
    }

    /// Returns whether the next round depends on the number of unwritten bytes.
    pub fn may_sync_file_system(&self) -> bool {
        self.file_system == FileSystem::Idle && self.waiting() >= MIN_LOGS_FOR_FILE_SYSTEM
    }

    /// Takes the logs of the next round. `dirty_bytes` is the amount that a sync of the file system may have to write, if
    /// that is known. It includes the data of unsynced topics and of other programs, for which no producer should wait.
    pub fn next_round(&mut self, now: Instant, dirty_bytes: Option<u64>) -> Option<Round<T>> {
        // The thread that syncs the file system takes the new logs next.
        if self.file_system == FileSystem::Syncing {
            return None;
        }

        let max_dirty_bytes = (self.waiting() as u64 * BYTES_PER_SYNC).min(MAX_DIRTY_BYTES);
        if self.may_sync_file_system() && dirty_bytes.is_some_and(|bytes| bytes <= max_dirty_bytes) {
            self.file_system = FileSystem::Syncing;
            let lingering = self.lingering.drain(..).map(|(_, log)| log);
            return Some(Round::FileSystem(self.ready.drain(..).chain(lingering).collect()));
        }

        self.ready.extend(self.lingering.extract_if(.., |(until, _)| *until <= now).map(|(_, log)| log));
        if self.ready.is_empty() {
            return None;
        }

        self.last_round_start = Some(now);
        let count = self.ready.len().min(self.logs_per_round());
        Some(Round::Files(self.ready.drain(..count).collect()))
    }

    /// Ends a [`Round::FileSystem`]. After a failure there is no other, because the kernel reports each error only once.
    pub const fn file_system_round_ended(&mut self, has_succeeded: bool) {
        self.file_system = if has_succeeded { FileSystem::Idle } else { FileSystem::Unusable };
    }

    /// Records the time of one log's sync. The estimate rises slowly, because a busy processor delays some syncs too.
    pub fn record_sync_time(&mut self, time: Duration) {
        self.sync_time = Some(self.sync_time.map_or(time, |estimate| time.min(estimate + estimate / 8)));
    }

    /// Returns whether a single sync takes so long that nothing else should wait for it.
    pub fn is_slow(&self) -> bool {
        self.sync_time.is_some_and(|time| time >= ROUND_TIME)
    }

    fn logs_per_round(&self) -> usize {
        let fitting = ROUND_TIME.as_nanos() / self.sync_time.unwrap_or(ROUND_TIME).as_nanos().max(1);
        (fitting as usize).clamp(1, MAX_LOGS_FOR_FILES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAST: Duration = Duration::from_micros(250);
    const SLOW: Duration = Duration::from_millis(10);

    fn queue(sync_time: Duration, logs: u32) -> SyncQueue<u32> {
        let mut queue = SyncQueue::new(4);
        queue.record_sync_time(sync_time);
        (0..logs).for_each(|log| queue.push(log));
        queue
    }

    #[test]
    fn one_thread_syncs_the_few_logs_of_a_fast_disk_in_one_round() {
        let now = Instant::now();
        let mut queue = queue(FAST, 3);
        assert!(queue.claim_thread(now));
        assert!(!queue.claim_thread(now));
        assert_eq!(queue.next_round(now, None), Some(Round::Files(vec![0, 1, 2])));

        queue.push(3);
        assert!(!queue.claim_thread(now + FAST), "the running thread takes it next");
        assert!(queue.claim_thread(now + ROUND_TIME), "a long round holds back no other log");
    }

    #[test]
    fn the_syncs_of_a_slow_disk_overlap_up_to_the_limit_of_threads() {
        let now = Instant::now();
        let mut queue = queue(SLOW, 6);
        for log in 0..4 {
            assert!(queue.claim_thread(now));
            assert_eq!(queue.next_round(now, None), Some(Round::Files(vec![log])));
        }
        assert!(!queue.claim_thread(now));
    }

    #[test]
    fn many_logs_share_one_sync_of_the_file_system() {
        let now = Instant::now();
        let mut queue = queue(SLOW, 999);
        queue.push_lingering(999, now + SLOW);
        assert_eq!(queue.next_round(now, Some(4 << 20)), Some(Round::FileSystem(Vec::from_iter(0..1000))));

        queue.push(7);
        assert!(!queue.claim_thread(now + SLOW));
        assert_eq!(queue.next_round(now, Some(0)), None);
        queue.file_system_round_ended(true);
        assert_eq!(queue.next_round(now, Some(0)), Some(Round::Files(vec![7])));
    }

    #[test]
    fn no_round_waits_for_much_unrelated_data() {
        let now = Instant::now();
        for (logs, dirty_bytes) in [(10, Some(3 << 20)), (10_000, Some(1 << 30)), (10, None)] {
            assert_eq!(queue(SLOW, logs).next_round(now, dirty_bytes), Some(Round::Files(vec![0])));
        }
    }

    #[test]
    fn the_file_system_is_not_synced_again_after_a_failure() {
        let now = Instant::now();
        let mut queue = queue(SLOW, 10);
        assert!(matches!(queue.next_round(now, Some(0)), Some(Round::FileSystem(_))));
        queue.file_system_round_ended(false);

        (0..10).for_each(|log| queue.push(log));
        assert_eq!(queue.next_round(now, Some(0)), Some(Round::Files(vec![0])));
    }

    #[test]
    fn a_lingering_log_is_taken_when_its_appends_have_arrived_or_its_time_is_up() {
        let now = Instant::now();
        let mut queue = queue(FAST, 0);
        queue.push_lingering(1, now + FAST);
        queue.push_lingering(2, now + SLOW);
        assert!(queue.claim_thread(now));
        assert_eq!(queue.next_round(now, None), None);
        assert_eq!(queue.release_thread(), Some(now + FAST));

        queue.end_linger(|log| *log == 2);
        assert_eq!(queue.next_round(now, None), Some(Round::Files(vec![2])));
        assert_eq!(queue.next_round(now + FAST, None), Some(Round::Files(vec![1])));
    }

    #[test]
    fn a_disk_counts_as_slow_only_after_several_slow_syncs() {
        let mut queue = queue(FAST, 0);
        queue.record_sync_time(SLOW);
        assert!(!queue.is_slow());
        (0..20).for_each(|_| queue.record_sync_time(SLOW));
        assert!(queue.is_slow());
        queue.record_sync_time(FAST);
        assert!(!queue.is_slow());
    }
}
