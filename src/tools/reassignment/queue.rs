//! Decides which of a job's moves start next. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::job::topics_of;
use crate::{Job, MoveState, State, blocked};
use logbus_client::{At, Metadata};
use logbus_model::{CollectRows as _, plural};
use logbus_ops::OpsError;
use logbus_ops::log_dirs::FULL_PERCENT;
use logbus_ops::reassign::requests::Moving;
use logbus_planner::schedule::next_batch;
use logbus_planner::{Disk, Move, Partition, Snapshot, Status};

/// The time that a broker may take to learn of the controller's changes.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(5);
/// The time to wait for the cluster, for a target broker, or for the delayed deletion of a removed replica's files.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(180);

/// The unfinished moves, as positions in the job.
pub(crate) struct Queue {
    job: Arc<Job>,
    pub pending: BTreeSet<usize>,
    pub running: BTreeSet<usize>,
    /// The moves that a user has cancelled, or has replaced with another. They never start again.
    pub cancelled: BTreeSet<usize>,
    /// The moves that were tried in vain. The stored plan has them as pending, so that they never count as finished.
    pub failed: BTreeSet<usize>,
    /// The moves that were made. A cancellation that comes after that is no failure.
    done: BTreeSet<usize>,
    /// The moves whose topic was deleted.
    pub obsolete: BTreeSet<usize>,
    /// The time since which the cluster reports a move in a state that this queue does not expect.
    unclear_since: BTreeMap<usize, Instant>,
    /// The reason why no move is running although some are pending, and since when.
    waiting: Option<(OpsError, Instant)>,
    /// The first reason to start nothing more. The running moves finish, so that their throttle can be removed.
    failure: Option<OpsError>,
    pub has_started: bool,
}

impl Queue {
    /// The moves that are not pending count as running, until the cluster shows that they have ended.
    pub(crate) fn new(job: Arc<Job>, state: &State) -> Queue {
        let running: BTreeSet<usize> =
            (0..job.moves.len()).filter(|position| !state.pending.contains(position)).collect();
        Queue {
            job,
            pending: state.pending.clone(),
            has_started: !running.is_empty(),
            running,
            cancelled: state.cancelled.clone(),
            failed: BTreeSet::new(),
            done: BTreeSet::new(),
            obsolete: BTreeSet::new(),
            unclear_since: BTreeMap::new(),
            waiting: None,
            failure: None,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.pending.len() + self.running.len()
    }

    pub(crate) fn moves<'a>(&self, positions: impl IntoIterator<Item = &'a usize>) -> Vec<Move> {
        positions.into_iter().map(|position| self.job.change(*position).clone()).collect()
    }

    pub(crate) fn names<'a>(&self, positions: impl IntoIterator<Item = &'a usize>) -> Vec<String> {
        positions.into_iter().map(|position| self.job.change(*position).name()).collect()
    }

    fn unfinished(&self) -> impl Iterator<Item = &Move> {
        self.running.iter().chain(&self.pending).map(|position| self.job.change(*position))
    }

    pub(crate) fn topics(&self) -> Vec<String> {
        topics_of(self.unfinished())
    }

    /// Takes over what other processes have cancelled.
    pub(crate) fn adopt(&mut self, state: &State) {
        self.pending.retain(|position| state.pending.contains(position));
        self.cancelled.extend(&state.cancelled);
    }

    pub(crate) fn fail(&mut self, error: OpsError) {
        self.failure.get_or_insert(error);
    }

    /// Returns whether no move is running, and none will start.
    pub(crate) fn is_over(&self) -> bool {
        self.running.is_empty() && (self.pending.is_empty() || self.has_failed())
    }

    /// Returns whether the cluster reports a move in an unexpected state, which may only be out of date.
    pub(crate) fn is_unclear(&self) -> bool {
        !self.unclear_since.is_empty()
    }

    /// Returns whether moves remain that were neither made nor cancelled.
    pub(crate) fn has_remainder(&self) -> bool {
        !self.pending.is_empty() || !self.failed.is_subset(&self.cancelled)
    }

    pub(crate) const fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// Returns the reason why moves were not made.
    pub(crate) fn failure(&self) -> Option<OpsError> {
        let hint = "run the command again to move them";
        let what = "did not move as planned, because a user cancelled or replaced that";
        let cancelled = self.names(self.cancelled.difference(&self.done));
        self.failure.clone().or_else(|| (!cancelled.is_empty()).then(|| self.error(cancelled, what, hint)))
    }

    pub(crate) fn error(&self, details: Vec<String>, what: &str, hint: &str) -> OpsError {
        let message = format!("{} of {} {what}", details.len(), plural(self.job.moves.len(), "partition"));
        OpsError::Blocked { message, details, hint: hint.to_owned() }
    }

    /// Removes the moves that have ended. If another client has cancelled or replaced one, nothing more starts.
    pub(crate) fn observe(&mut self, metadata: &Metadata, moving: &BTreeMap<At, Moving>) {
        let running = std::mem::take(&mut self.running);
        let pending = std::mem::take(&mut self.pending);
        let unclear_before = std::mem::take(&mut self.unclear_since);
        let mut diverged = Vec::new();
        for &position in running.union(&pending) {
            let since = unclear_before.get(&position).copied().unwrap_or_else(Instant::now);
            match self.job.state(self.job.change(position), metadata, moving) {
                MoveState::Done => _ = self.done.insert(position),
                MoveState::Running => _ = self.running.insert(position),
                _ if self.cancelled.contains(&position) => {}
                MoveState::NotStarted if pending.contains(&position) => _ = self.pending.insert(position),
                _ if since.elapsed() < PROPAGATION_TIMEOUT => {
                    self.unclear_since.insert(position, since);
                    if pending.contains(&position) { &mut self.pending } else { &mut self.running }.insert(position);
                }
                MoveState::Obsolete => _ = self.obsolete.insert(position),
                MoveState::NotStarted => diverged.push(position),
                MoveState::Diverged => {
                    self.cancelled.insert(position);
                    diverged.push(position);
                }
            }
        }
        if !diverged.is_empty() {
            self.failed.extend(&diverged);
            let next = if self.has_started && self.has_remainder() {
                "`logbus partitions reassign resume` goes on, and `… cancel` gives the plan up"
            } else {
                "run the command again"
            };
            let hint = format!("another tool has cancelled or replaced these moves; {next}");
            self.fail(self.error(self.names(&diverged), "did not reach the planned assignment", &hint));
        }
    }

    /// Returns the next batch. While a move may have been cancelled, nothing starts.
    pub(crate) fn choose(&mut self, snapshot: &Snapshot, moves_per_broker: Option<u32>) -> Vec<usize> {
        if self.is_unclear() || self.pending.is_empty() || self.has_failed() {
            return Vec::new();
        }
        let obstacle = |position: &usize| obstacle(snapshot, self.job.change(*position), !self.has_started);
        let ready = Vec::from_iter(self.pending.iter().copied().filter(|position| obstacle(position).is_none()));
        let batch = next_batch(
            snapshot,
            &self.moves(&self.running),
            &self.moves(&ready),
            self.job.disk_limit,
            moves_per_broker,
        );
        if batch.moves.is_empty() && self.running.is_empty() {
            let reason = batch.lack_of_space.map(blocked).or_else(|| self.pending.iter().find_map(obstacle));
            let since = self.waiting.take().map_or_else(Instant::now, |(_, since)| since);
            match reason {
                Some(reason) if since.elapsed() >= WAIT_TIMEOUT => self.fail(reason),
                reason => self.waiting = reason.map(|reason| (reason, since)),
            }
            return Vec::new();
        }
        self.waiting = None;
        batch.moves.iter().map(|index| ready[*index]).collect()
    }

    /// Returns the copies to a disk that has filled up meanwhile, with their broker. Cancelling them is safe, because
    /// an original replica leads.
    pub(crate) fn onto_full_disks(&self, snapshot: &Snapshot) -> BTreeMap<usize, i32> {
        let is_full = |disk: &Disk| disk.headroom(self.full_percent()) < 0.0;
        let full_target = |position: &usize| {
            let m = self.job.change(*position);
            let partition = snapshot
                .partition(&m.topic, m.partition)
                .filter(|p| p.leader.is_some_and(|id| m.from.contains(&id)))?;
            let mut copies =
                partition.replicas.iter().filter(|replica| !replica.is_in_sync && !m.from.contains(&replica.broker));
            let disk = |id: i32, disk: usize| snapshot.broker(id)?.disks.get(disk);
            let full = copies.find(|copy| copy.bytes.is_some() && disk(copy.broker, copy.disk).is_some_and(is_full))?;
            Some((*position, full.broker))
        };
        self.running.iter().filter_map(full_target).to_map()
    }

    pub(crate) fn full_percent(&self) -> f64 {
        self.job.disk_limit.max(FULL_PERCENT.into())
    }

    pub(crate) fn bytes_left(&self, snapshot: &Snapshot) -> u64 {
        self.unfinished().map(|m| bytes_left(snapshot, m)).sum()
    }

    /// Returns the reason why no move can start, or a running one cannot copy.
    pub(crate) fn hindrance(&self, snapshot: &Snapshot) -> Option<String> {
        let stalled = || self.running.iter().find_map(|position| stall(snapshot, self.job.change(*position)));
        self.waiting.as_ref().map(|(reason, _)| reason.to_string()).or_else(stalled)
    }
}

/// Returns the reason why a move should wait.
fn obstacle(snapshot: &Snapshot, m: &Move, is_first_batch: bool) -> Option<OpsError> {
    let is_unavailable = |id: &i32| snapshot.broker(*id).is_none_or(|broker| broker.status != Status::Up);
    let Partition { replicas, leader, .. } = snapshot.partition(&m.topic, m.partition)?;
    let in_sync =
        |ids: &[i32]| replicas.iter().filter(|replica| replica.is_in_sync && ids.contains(&replica.broker)).count();
    let reason = match m.adding().find(is_unavailable) {
        Some(id) => format!("broker {id} is down or cordoned"),
        None if leader.is_none() => "it has no leader".to_owned(),
        // The first batch follows the plan's own checks at once, and a user may mean to give up an in-sync replica.
        None if !is_first_batch && in_sync(&m.to) + m.adding().count() < in_sync(&m.from).min(m.to.len()) => {
            "a replica that stays is out of sync".to_owned()
        }
        None => return None,
    };
    let hint = "`logbus partitions reassign resume` goes on when that is resolved, and `… cancel` gives the plan up";
    Some(OpsError::blocked(format!("{} cannot move: {reason}", m.name()), hint))
}

fn stall(snapshot: &Snapshot, m: &Move) -> Option<String> {
    let is_down = |id: &i32| snapshot.broker(*id).is_none_or(|broker| broker.status == Status::Down);
    let reason = match m.adding().find(is_down) {
        Some(id) => format!("waits for broker {id}, which is down"),
        None => snapshot.partition(&m.topic, m.partition)?.leader.is_none().then(|| "has no leader".to_owned())?,
    };
    Some(format!(
        "{} {reason}; to give that move up: logbus partitions reassign cancel --partition {}:{}",
        m.name(),
        m.topic,
        m.partition
    ))
}

fn bytes_left(snapshot: &Snapshot, m: &Move) -> u64 {
    let Some(partition) = snapshot.partition(&m.topic, m.partition) else { return 0 };
    let copied =
        |id: i32| partition.replicas.iter().find(|replica| replica.broker == id).and_then(|replica| replica.bytes);
    m.adding().map(|id| partition.bytes().unwrap_or(0).saturating_sub(copied(id).unwrap_or(0))).sum()
}
