//! Whether the writes to a directory have stopped, as opposed to being slow.

use std::time::Duration;

/// A directory is stalled if a write has waited this long, and no other one has ended meanwhile.
const STALL_TIME: Duration = Duration::from_secs(5);
/// After this time, it is stalled even if others end. That is a producer's default `request.timeout.ms`.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// The progress of one kind of write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriteProgress {
    /// The age of the oldest write in progress, or zero.
    pub oldest: Duration,
    /// The time since the last one ended.
    pub since_last_end: Duration,
}

impl Default for WriteProgress {
    fn default() -> WriteProgress {
        WriteProgress { oldest: Duration::ZERO, since_last_end: Duration::MAX }
    }
}

impl WriteProgress {
    fn is_stalled(self) -> bool {
        self.oldest >= MAX_WAIT || self.oldest.min(self.since_last_end) >= STALL_TIME
    }
}

/// The unfinished writes of a directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WaitingWrites {
    /// The appends. They go to the page cache, so they can continue while all syncs hang.
    pub appends: WriteProgress,
    /// The syncs that acknowledgements wait for.
    pub syncs: WriteProgress,
    /// The age of the oldest other sync. No client waits for it, and a busy disk can need a long time for it.
    pub background_sync: Duration,
    /// The age of the node's test write.
    pub test_write: Duration,
}

impl WaitingWrites {
    /// Returns the age of the oldest one.
    pub fn oldest(&self) -> Duration {
        self.appends.oldest.max(self.syncs.oldest).max(self.background_sync).max(self.test_write)
    }

    /// Returns whether writes wait and none completes.
    pub fn is_stalled(&self) -> bool {
        // The test write stands in for absent clients. On a busy disk, it can take long while their writes complete.
        let since_last_end = self.appends.since_last_end.min(self.syncs.since_last_end);
        let test_write = WriteProgress { oldest: self.test_write, since_last_end };

        [self.appends, self.syncs, test_write].into_iter().any(WriteProgress::is_stalled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn progress(oldest: u64, since_last_end: u64) -> WriteProgress {
        WriteProgress { oldest: Duration::from_secs(oldest), since_last_end: Duration::from_secs(since_last_end) }
    }

    fn with_syncs(syncs: WriteProgress) -> WaitingWrites {
        WaitingWrites { appends: progress(0, 0), syncs, ..WaitingWrites::default() }
    }

    #[test]
    fn hung_syncs_stall_a_directory_whose_appends_continue() {
        assert!(with_syncs(progress(5, 5)).is_stalled());
        assert!(!with_syncs(progress(4, 600)).is_stalled(), "the first sync after a pause");
    }

    #[test]
    fn one_write_may_wait_longer_while_others_complete() {
        assert!(!with_syncs(progress(29, 1)).is_stalled());
        assert!(with_syncs(progress(30, 1)).is_stalled());
    }

    #[test]
    fn a_blocked_test_write_stalls_an_idle_directory_and_not_a_busy_one() {
        let idle = WaitingWrites { test_write: STALL_TIME, ..WaitingWrites::default() };
        assert!(idle.is_stalled());
        assert!(!WaitingWrites { appends: progress(0, 0), ..idle }.is_stalled());
    }

    #[test]
    fn a_long_background_sync_is_no_stall() {
        let waiting = WaitingWrites { background_sync: MAX_WAIT, ..WaitingWrites::default() };
        assert_eq!((waiting.oldest(), waiting.is_stalled()), (MAX_WAIT, false));
    }
}
