//! Tracking of quorum leadership from the Raft engine's metrics, and leadership transfer on shutdown.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::type_config::alias::VoteOf;
use openraft::{Instant as _, Raft, RaftMetrics, ServerState};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::Leadership;
use super::machine::StateMachine;
use super::types::Types;
use logbus_model::{BrokerId, LeaderEpoch};

/// How long a leader that is shutting down waits for another voter to take over.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// Margin added to the leader timeout, so that the check runs after it has expired.
const CHECK_MARGIN: Duration = Duration::from_millis(5);

/// The time of a follower's last contact with the leader. The Raft engine tracks only votes, so it keeps reporting a
/// dead leader for as long as no majority can elect a new one.
#[derive(Debug)]
pub(super) struct LeaderContact {
    timeout: Duration,
    last: Mutex<Option<Instant>>,
    regained: Notify,
}

impl LeaderContact {
    /// Creates a tracker that considers the leader lost after `timeout` without contact.
    pub(super) fn new(timeout: Duration) -> Arc<LeaderContact> {
        Arc::new(LeaderContact { timeout, last: Mutex::default(), regained: Notify::new() })
    }

    /// Records contact with the leader.
    pub(super) fn record(&self) {
        let before = self.last.lock().replace(Instant::now());
        if before.is_none_or(|at| at.elapsed() > self.timeout) {
            self.regained.notify_one();
        }
    }

    /// Returns the time left until the leader is considered lost.
    fn time_left(&self) -> Option<Duration> {
        self.timeout.checked_sub((*self.last.lock())?.elapsed())
    }
}

/// Publishes every change of leadership until the Raft engine stops. A leader without acknowledgements from a majority
/// for `timeout` no longer counts as leader: it cannot commit, and the other voters may have elected a new one.
/// Likewise, a follower reports no leader once it has lost contact.
pub(super) async fn watch_leadership(
    raft: Raft<Types, StateMachine>,
    leadership_tx: watch::Sender<Leadership>,
    timeout: Duration,
    contact: Arc<LeaderContact>,
) {
    let mut metrics = raft.metrics();
    let mut tracker = LeadershipTracker::default();
    let mut is_ticking = true;
    loop {
        let (now, is_sole_voter) = {
            let m = metrics.borrow_and_update();
            let is_sole_voter = m.membership_config.membership().voter_ids().count() == 1;
            let lost_majority = !is_sole_voter && m.last_quorum_acked.as_ref().is_none_or(|at| at.elapsed() > timeout);
            let mut now = tracker.update(&m, lost_majority);
            if m.state != ServerState::Leader && contact.time_left().is_none() {
                now.leader = None;
            }
            (now, is_sole_voter)
        };

        // A sole voter that leads has no followers to send heartbeats to, and no voter that could take over. Ten ticks
        // a second would only keep an idle machine awake.
        let needs_ticks = !(now.active && is_sole_voter);
        // Setting it wakes the Raft engine, whose new metrics would wake this loop.
        if std::mem::replace(&mut is_ticking, needs_ticks) != needs_ticks {
            raft.runtime_config().tick(needs_ticks);
        }

        let is_leader = now.active || tracker.is_suspended();
        leadership_tx.send_if_modified(|before| std::mem::replace(before, now) != now);
        // Loss of contact does not change any metric, so it needs a timer.
        let next_check = match contact.time_left() {
            _ if is_leader && !is_sole_voter => timeout / 4,
            Some(left) if !is_leader => left + CHECK_MARGIN,
            _ => Duration::from_hours(1),
        };
        tokio::select! {
            changed = metrics.changed() => if changed.is_err() { return },
            () = contact.regained.notified() => {}
            () = tokio::time::sleep(next_check) => {}
        }
    }
}

/// Derives leadership from the Raft metrics and from earlier observations.
#[derive(Debug, Default)]
struct LeadershipTracker {
    /// The vote under which this node was leader when it lost contact with the majority.
    suspended: Option<VoteOf<Types>>,
}

impl LeadershipTracker {
    fn is_suspended(&self) -> bool {
        self.suspended.is_some()
    }

    fn update(&mut self, m: &RaftMetrics<Types>, lost_majority: bool) -> Leadership {
        let is_leader = m.running_state.is_ok() && m.state == ServerState::Leader;
        // Applying an entry of the current term implies that all earlier entries are applied, because the blank entry
        // follows them.
        let applied_current_term = m.last_applied.as_ref().is_some_and(|id| id.leader_id.term == m.current_term);
        if !is_leader || self.suspended.as_ref().is_some_and(|vote| *vote != m.vote) {
            self.suspended = None;
        }
        if is_leader && applied_current_term && lost_majority {
            self.suspended = Some(m.vote);
        }
        // After regaining contact in the same term, wait until earlier proposals are applied, so that the image
        // contains them.
        let all_applied = m.last_applied.as_ref().map(|id| id.index) == m.last_log_index;
        if !lost_majority && all_applied {
            self.suspended = None;
        }
        let suspended = self.is_suspended();
        Leadership {
            leader: m.current_leader.map(BrokerId).filter(|_| !suspended),
            epoch: LeaderEpoch(m.current_term),
            active: is_leader && applied_current_term && !suspended,
        }
    }
}

/// If this node is the leader, transfers leadership to the most up-to-date voter and waits for the transfer to
/// complete.
pub(super) async fn transfer_leadership(raft: &Raft<Types, StateMachine>) {
    let mut metrics = raft.metrics();
    let target = {
        let m = metrics.borrow_and_update();
        if m.state != ServerState::Leader {
            return;
        }
        // An unresponsive voter cannot take over.
        let last_heartbeat = |id: &i32| m.heartbeat.as_ref()?.get(id).cloned().flatten();
        let is_responsive = |id: &i32| last_heartbeat(id).is_some_and(|at| at.elapsed() < TRANSFER_TIMEOUT);
        let others = m.membership_config.membership().voter_ids().filter(|id| *id != m.id);
        let voters: Vec<i32> = others.filter(is_responsive).collect();
        let matched = |id: &i32| m.replication.as_ref().and_then(|r| r.get(id).copied().flatten());
        voters.into_iter().max_by_key(|id| matched(id).map(|id| id.index))
    };
    let Some(target) = target else { return };
    if raft.trigger().transfer_leader(target).await.is_err() {
        return;
    }
    let deadline = Instant::now() + TRANSFER_TIMEOUT;
    loop {
        {
            let m = metrics.borrow_and_update();
            if m.state != ServerState::Leader && m.current_leader.is_some() {
                tracing::info!(leader = target, "transferred leadership of the metadata quorum");
                return;
            }
        }
        match tokio::time::timeout_at(deadline, metrics.changed()).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => return,
            Err(_) => {
                tracing::warn!("timed out transferring leadership of the metadata quorum");
                return;
            }
        }
    }
}
