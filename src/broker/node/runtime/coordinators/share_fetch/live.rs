//! A share partition at run time: its state machine, the requests that wait on it, and its lock timer.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{DeliveryConfig, ShareLeader};
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::Partition;
use crate::runtime::partitions::waiters::FetchWaiter;
use logbus_model::{ErrorCode, LeaderEpoch, TimestampMs};
use logbus_state::share_partition::{Acknowledgements, DeliveryRules, LeaderLease, ShareError, SharePartition};

/// Completes a request's acknowledgements when they are stored, or cannot be.
pub(super) type Confirmation = oneshot::Sender<Result<(), ShareError>>;

/// A share partition within one leader epoch.
#[derive(Debug)]
pub(crate) struct LiveSharePartition {
    pub(super) broker: Weak<Broker>,
    leader: Weak<ShareLeader>,
    pub(super) group: Arc<str>,
    pub(super) partition: Arc<Partition>,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
pub(super) enum Phase {
    /// The next fetch loads the state.
    #[default]
    Unloaded,
    Loading,
    Loaded(SharePartition),
    /// The state could not be loaded, and the next attempt is not due yet.
    Failed(ShareError),
    /// The share partition has been dropped.
    Closed,
}

#[derive(Debug, Default)]
pub(super) struct Inner {
    pub(super) phase: Phase,
    /// Counts the wakeups, so that a fetch that is about to wait can detect one that it missed.
    pub(super) wakeups: u64,
    pub(super) fetches: Vec<Arc<FetchWaiter>>,
    /// The lease without which no record is delivered.
    pub(super) lease: LeaderLease,
    /// Whether the lease is to be renewed although no delivery waits for it.
    pub(super) is_lease_stale: bool,
    /// The acknowledgements that the next write includes.
    pub(super) confirmations: Vec<Confirmation>,
    /// Whether the task that loads and writes the state is running.
    pub(super) is_persisting: bool,
    /// Whether the task that writes to the dead-letter topic is running.
    pub(super) is_dead_lettering: bool,
    /// When the earliest lock timer fires.
    timer: Option<TimestampMs>,
    /// Number of deliveries that were not a record's first.
    pub(super) redelivered: u64,
}

impl Inner {
    pub(super) fn wake_fetches(&mut self) {
        self.wakeups += 1;
        self.fetches.drain(..).for_each(|fetch| fetch.wake());
    }

    pub(super) fn renew_lease(&mut self, request_sent_at: TimestampMs) {
        if self.lease.needs_renewal() {
            self.wake_fetches();
        }
        self.lease.renew(request_sent_at, TimestampMs::steady());
        self.is_lease_stale = false;
    }

    /// Ends the lease. Only a fetch that is still waiting, or a later one, has it renewed.
    pub(super) fn revoke_lease(&mut self) {
        self.lease.revoke();
        self.is_lease_stale = false;
        self.wake_fetches();
    }

    pub(super) fn set_phase(&mut self, phase: Phase) {
        if !matches!(self.phase, Phase::Closed) {
            self.phase = phase;
            // The records of these acknowledgements are no longer locked. Dropping the senders fails them.
            self.confirmations.clear();
            self.wake_fetches();
        }
    }

    fn is_idle(&self) -> bool {
        !self.is_persisting && !matches!(&self.phase, Phase::Loaded(state) if !state.is_idle())
    }
}

impl LiveSharePartition {
    pub(super) fn new(
        broker: &Arc<Broker>,
        group: Arc<str>,
        partition: Arc<Partition>,
        leader_epoch: LeaderEpoch,
    ) -> Arc<LiveSharePartition> {
        let leader = Arc::downgrade(broker.groups.share_leader());
        let broker = Arc::downgrade(broker);
        Arc::new(LiveSharePartition { broker, leader, group, partition, leader_epoch, inner: Mutex::default() })
    }

    pub(super) fn config(&self) -> Arc<DeliveryConfig> {
        self.leader.upgrade().map(|leader| leader.config(&self.group)).unwrap_or_default()
    }

    /// Changes the state if it is loaded, and starts the work that follows from the change.
    pub(super) fn change<R>(
        self: &Arc<Self>,
        inner: &mut Inner,
        rules: &DeliveryRules,
        change: impl FnOnce(&mut SharePartition) -> R,
    ) -> Option<R> {
        let Phase::Loaded(state) = &mut inner.phase else { return None };
        let before = state.next_fetch(1, rules);
        let result = change(state);
        let has_other_records = state.next_fetch(1, rules).is_some_and(|after| Some(after) != before);
        let needs_write = state.needs_write();
        let has_dead_letters = !state.dead_letters(1).is_empty();
        if let Some(deadline) = state.next_lock_deadline()
            && inner.timer.is_none_or(|timer| deadline < timer)
        {
            inner.timer = Some(deadline);
            logbus_tasks::spawn(expire_locks_at(Arc::downgrade(self), deadline));
        }
        if has_other_records {
            inner.wake_fetches();
        }
        if needs_write {
            self.start_persisting(inner);
        }
        if has_dead_letters && !std::mem::replace(&mut inner.is_dead_lettering, true) {
            self.start_dead_lettering();
        }
        Some(result)
    }

    /// Applies a member's acknowledgements. The future resolves when they are stored.
    pub(crate) fn acknowledge(
        self: &Arc<Self>,
        member: &str,
        acknowledgements: Acknowledgements,
        rules: &DeliveryRules,
    ) -> impl Future<Output = Result<(), ShareError>> + use<> {
        let mut inner = self.inner.lock();
        let now = TimestampMs::steady();
        let applied = self.change(&mut inner, rules, |state| state.acknowledge(member, &acknowledgements, rules, now));
        let applied = applied.unwrap_or(match inner.phase {
            Phase::Closed => Err(ErrorCode::NotLeaderOrFollower.into()),
            _ => Err(ErrorCode::InvalidRecordState.into()),
        });
        let stored = (applied.is_ok() && acknowledgements.must_be_stored()).then(|| {
            let (confirmation, stored) = oneshot::channel();
            inner.confirmations.push(confirmation);
            self.start_persisting(&mut inner);
            stored
        });
        let leader = Weak::clone(&self.leader);
        async move {
            applied?;
            if let Some(stored) = stored {
                stored.await.unwrap_or(Err(ErrorCode::NotLeaderOrFollower.into()))?;
            }
            leader.upgrade().inspect(|leader| leader.counters.acknowledged(&acknowledgements));
            Ok(())
        }
    }

    pub(super) fn release_member(self: &Arc<Self>, member: &str) {
        let rules = self.config().rules;
        self.change(&mut self.inner.lock(), &rules, |state| state.release_member(member, &rules));
    }

    /// Has the next fetch load the state again if that loses nothing, or else compare it with the stored state.
    ///
    /// The leader is not notified when a group's offsets are reset or deleted, and may have nothing to write that the
    /// coordinator could fence. Both need an empty group, so this is called when a member starts to fetch. A member that
    /// has kept its session relies on the next renewal of the lease.
    pub(crate) fn revalidate(&self) {
        let mut inner = self.inner.lock();
        if matches!(inner.phase, Phase::Loaded(_)) && inner.is_idle() {
            inner.set_phase(Phase::Unloaded);
        } else {
            inner.revoke_lease();
        }
    }

    /// Closes the share partition if that loses nothing, and returns whether it did.
    pub(super) fn close_if_idle(&self) -> bool {
        let mut inner = self.inner.lock();
        let is_idle = inner.is_idle();
        if is_idle {
            inner.set_phase(Phase::Closed);
        }
        is_idle
    }

    pub(super) fn close(&self) {
        self.inner.lock().set_phase(Phase::Closed);
    }

    pub(super) fn wake_fetches(&self) {
        self.inner.lock().wake_fetches();
    }
}

/// Releases the expired locks at `deadline`. Acknowledgements do not cancel the timer, so a busy share partition starts
/// only one per lock duration.
async fn expire_locks_at(share: Weak<LiveSharePartition>, deadline: TimestampMs) {
    tokio::time::sleep(Duration::from_millis(u64::try_from(deadline - TimestampMs::steady()).unwrap_or(0))).await;
    let Some(share) = share.upgrade() else { return };
    let rules = share.config().rules;
    let mut inner = share.inner.lock();
    inner.timer.take_if(|timer| *timer == deadline);
    let now = TimestampMs::steady().max(deadline);
    let expired = share.change(&mut inner, &rules, |state| state.expire_locks(&rules, now));
    if let (Some(expired), Some(leader)) = (expired, share.leader.upgrade()) {
        leader.counters.lock_timeouts.fetch_add(expired.unsigned_abs(), Ordering::Relaxed);
    }
}
