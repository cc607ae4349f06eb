//! Which partitions have maintenance due: told by the partitions themselves, so that nobody walks over those at rest.

use std::sync::Weak;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use super::partition::Partition;
use super::replicas::Replicas;
use logbus_log::Log;
use logbus_model::{PartitionId, Uuid};

/// A partition by its topic's id and its index.
pub type PartitionKey = (Uuid, PartitionId);

/// What has come up since it was last taken.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Due {
    /// Partitions that were written or read for the first time since they came to rest.
    pub stirred: Vec<PartitionKey>,
    /// Partitions with so much behind their last mark that they need another.
    pub unmarked: Vec<PartitionKey>,
}

#[derive(Debug, Default)]
struct State {
    due: Due,
    stopping: bool,
}

/// The way from partitions to the thread that does their pending.
#[derive(Debug, Default)]
pub struct PendingMaintenance {
    state: Mutex<State>,
    wake: Condvar,
    replicas: Weak<Replicas>,
}

impl PendingMaintenance {
    /// Creates the queue for the partitions of `replicas`.
    pub(super) fn of(replicas: Weak<Replicas>) -> PendingMaintenance {
        PendingMaintenance { replicas, ..PendingMaintenance::default() }
    }

    /// Lowers a partition's checkpoints to the log that was just opened. This cannot be queued, because it must be on disk
    /// before the first append.
    pub(super) fn opened(&self, partition: &Partition, log: &mut Log) {
        if let Some(replicas) = self.replicas.upgrade() {
            replicas.lower_checkpoints(&partition.log_dir(), partition.name(), log);
        }
    }

    /// Tells of a partition that was at rest and is not any more.
    pub fn stirred(&self, partition: PartitionKey) {
        self.state.lock().due.stirred.push(partition);
    }

    /// Asks for a mark, soon.
    pub fn unmarked(&self, partition: PartitionKey) {
        self.state.lock().due.unmarked.push(partition);
        self.wake.notify_one();
    }

    /// Takes what has come up.
    pub fn take(&self) -> Due {
        std::mem::take(&mut self.state.lock().due)
    }

    /// Waits until `until`, or less long if a partition asks for a mark. `false` when it is time to stop.
    pub fn wait(&self, until: Instant) -> bool {
        let mut state = self.state.lock();
        while !state.stopping && state.due.unmarked.is_empty() {
            if self.wake.wait_until(&mut state, until).timed_out() {
                break;
            }
        }
        !state.stopping
    }

    /// Sleeps, unless it is time to stop; `false` then.
    pub fn pause(&self, pause: Duration) -> bool {
        let until = Instant::now() + pause;
        let mut state = self.state.lock();
        while !state.stopping {
            if self.wake.wait_until(&mut state, until).timed_out() {
                break;
            }
        }
        !state.stopping
    }

    /// Whether it is time to stop.
    pub fn is_stopping(&self) -> bool {
        self.state.lock().stopping
    }

    /// Ends the waits.
    pub fn stop(&self) {
        self.state.lock().stopping = true;
        self.wake.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_for_a_mark_ends_the_wait_and_a_stop_does() {
        let pending = PendingMaintenance::default();
        let far = Instant::now() + Duration::from_secs(3600);
        pending.stirred((Uuid(1), 0));
        pending.unmarked((Uuid(1), 0));
        assert!(pending.wait(far));
        let due = Due { stirred: vec![(Uuid(1), 0)], unmarked: vec![(Uuid(1), 0)] };
        assert_eq!((pending.take(), pending.take()), (due, Due::default()));
        pending.stop();
        assert!(!pending.wait(far));
        assert!(!pending.pause(Duration::from_secs(3600)));
    }
}
