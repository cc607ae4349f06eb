//! Queue of partitions that need maintenance. Partitions add themselves, so maintenance never has to scan the idle
//! ones.

use std::fmt::Debug;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use logbus_log::{Log, LogError, RecoverySpec};
use logbus_model::{Offset, PartitionId, TopicPartition, Uuid};

/// A partition's topic id and index.
pub(crate) type PartitionKey = (Uuid, PartitionId);

/// The maintenance requests since the last [`PendingMaintenance::take`].
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Due {
    /// Partitions that were written or read for the first time since they became idle.
    pub stirred: Vec<PartitionKey>,
    /// Partitions that have written enough to need a new written-offset checkpoint.
    pub unmarked: Vec<PartitionKey>,
}

#[derive(Debug, Default)]
struct State {
    due: Due,
    stopping: bool,
    /// Whether a full disk has rejected an append since the last handover.
    has_rejection: bool,
    /// Whether a corrupt log waits for its repair.
    has_repair: bool,
    /// Whether a broker has been fenced, unfenced or registered since the last check.
    has_broker_change: bool,
}

/// The owner of the log directories, which handles the events that cannot wait in the queue.
pub(in crate::runtime) trait LogDirOwner: Debug + Send + Sync {
    /// Lowers a partition's checkpoints in `dir` to match its log.
    fn log_opened(&self, dir: &Path, name: &TopicPartition, log: &mut Log);

    /// Reports and expires what was set aside in `dir`. The caller may hold a partition's lock.
    fn records_set_aside(&self, dir: &Path);

    /// Returns a partition's entries in the checkpoints of `dir`.
    fn checkpointed(&self, dir: &Path, name: &TopicPartition) -> RecoverySpec;

    /// Returns the offset up to which a partition's log in `dir` was compacted.
    fn cleaner_checkpoint(&self, dir: &Path, name: &TopicPartition) -> Offset;

    /// Takes `dir` offline. The caller may hold a partition's lock.
    fn disk_failed(&self, dir: &Path, cause: &LogError);

    /// Schedules the repair of a corrupt log.
    fn log_broken(&self, partition: PartitionKey);
}

/// The queue from partitions to the maintenance thread.
#[derive(Debug, Default)]
pub(crate) struct PendingMaintenance {
    state: Mutex<State>,
    wake: Condvar,
    rejected: Condvar,
    broker_change: Condvar,
    owner: Option<Weak<dyn LogDirOwner>>,
}

impl PendingMaintenance {
    /// Creates the queue for the partitions of `owner`.
    pub(in crate::runtime) fn new(owner: Weak<impl LogDirOwner + 'static>) -> PendingMaintenance {
        PendingMaintenance { owner: Some(owner), ..PendingMaintenance::default() }
    }

    /// Returns the owner of the log directories, unless it was dropped.
    pub(in crate::runtime) fn owner(&self) -> Option<Arc<dyn LogDirOwner>> {
        self.owner.as_ref()?.upgrade()
    }

    /// Reports that an idle partition became active.
    pub fn stirred(&self, partition: PartitionKey) {
        self.state.lock().due.stirred.push(partition);
    }

    /// Requests a written-offset checkpoint and wakes the maintenance thread.
    pub fn unmarked(&self, partition: PartitionKey) {
        self.state.lock().due.unmarked.push(partition);
        self.wake.notify_one();
    }

    /// Wakes the maintenance thread for the repair of a corrupt log, whose clients wait for it.
    pub(in crate::runtime) fn repair_requested(&self) {
        self.state.lock().has_repair = true;
        self.wake.notify_one();
    }

    /// Reports that a full disk rejected an append.
    pub(in crate::runtime) fn append_rejected(&self) {
        self.state.lock().has_rejection = true;
        self.rejected.notify_one();
    }

    /// Waits for [`PendingMaintenance::append_rejected`]. Returns `false` on shutdown.
    pub(in crate::runtime) fn wait_for_rejection(&self) -> bool {
        let mut state = self.state.lock();
        while !state.stopping && !std::mem::take(&mut state.has_rejection) {
            self.rejected.wait(&mut state);
        }
        !state.stopping
    }

    /// Reports that the registration of a broker has changed.
    pub(in crate::runtime) fn broker_changed(&self) {
        self.state.lock().has_broker_change = true;
        self.broker_change.notify_one();
    }

    /// Waits up to `timeout` for [`PendingMaintenance::broker_changed`]. Returns `false` on shutdown.
    pub(in crate::runtime) fn wait_for_broker_change(&self, timeout: Duration) -> bool {
        let mut state = self.state.lock();
        self.broker_change.wait_while_for(&mut state, |state| !state.stopping && !state.has_broker_change, timeout);
        state.has_broker_change = false;
        !state.stopping
    }

    /// Takes all pending requests.
    pub fn take(&self) -> Due {
        std::mem::take(&mut self.state.lock().due)
    }

    /// Waits until `until`, or until a partition requests a checkpoint or a repair. Returns `false` on shutdown.
    pub fn wait(&self, until: Instant) -> bool {
        let mut state = self.state.lock();
        while !state.stopping && state.due.unmarked.is_empty() && !std::mem::take(&mut state.has_repair) {
            if self.wake.wait_until(&mut state, until).timed_out() {
                break;
            }
        }
        !state.stopping
    }

    /// Sleeps for `pause`. Returns `false` on shutdown.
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

    /// Returns whether the broker is shutting down.
    pub fn is_stopping(&self) -> bool {
        self.state.lock().stopping
    }

    /// Signals shutdown and wakes all waiting threads.
    pub fn stop(&self) {
        self.state.lock().stopping = true;
        self.wake.notify_all();
        self.rejected.notify_all();
        self.broker_change.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_ends_on_a_checkpoint_request_or_shutdown() {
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
