//! Runs a plan: starts a few moves, and before each further batch checks the cluster again.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};

use crate::job::topics_of;
use crate::throttles::Throttles;
use crate::{Job, MoveState, ThrottleSwitch, at, blocked, survey};
use logbus_client::{At, Cluster, Metadata, Topics};
use logbus_model::CollectRows;
use logbus_model::plural;
use logbus_ops::log_dirs::FULL_PERCENT;
use logbus_ops::reassign::requests::{self, Moving};
use logbus_ops::reassign::throttle::{self, Limits};
use logbus_ops::reassign::{apply, name};
use logbus_ops::{OpsError, Result};
use logbus_planner::schedule::next_batch;
use logbus_planner::{Disk, Move, Snapshot, Status};

/// The shortest and the longest time between two polls. A poll takes at most a fifth of the time.
const POLL_INTERVAL: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));
/// The time over which the live traffic of a partition is measured.
const TRAFFIC_INTERVAL: Duration = Duration::from_secs(3);
/// The time between two adjustments of the allowance. ISRs need some time to show that a rate is too high.
const ADAPT_INTERVAL: Duration = Duration::from_secs(10);
/// The time that a broker may take to learn of the controller's changes.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(5);
/// The time to wait for the cluster, for a target broker, or for the delayed deletion of a removed replica's files.
const WAIT_TIMEOUT: Duration = Duration::from_secs(180);

/// A plan that is being run. If it is dropped, the started moves go on with their throttle, and the others do not start.
pub struct Execution {
    job: Job,
    pending: Vec<Move>,
    running: Vec<Move>,
    /// The time since which the cluster reports a started move neither as running nor as done.
    unclear_since: BTreeMap<At, Instant>,
    obsolete: Vec<String>,
    throttles: Option<Throttles>,
    switch: ThrottleSwitch,
    live: LiveTraffic,
    /// The reason why no move is running although some are pending, and since when.
    waiting: Option<(OpsError, Instant)>,
    /// The first reason to start nothing more. The running moves finish, so that their throttle can be removed.
    failure: Option<OpsError>,
    /// The reason why a running move cannot copy.
    stall: Option<String>,
    has_started: bool,
    bytes_left: u64,
}

/// The progress of an execution.
#[derive(Clone, Debug)]
pub struct Update {
    /// The number of moves that are running.
    pub running: usize,
    /// The number of moves that have not started.
    pub pending: usize,
    /// The bytes that all of those still have to copy.
    pub bytes_left: u64,
    /// The bytes per second that each broker may copy now.
    pub throttle: Option<u64>,
    /// The time since the bytes left last fell.
    pub stalled_for: Duration,
    /// The reason why no move can start, or a running one cannot copy.
    pub waiting: Option<String>,
}

/// The end of an execution.
#[derive(Debug)]
pub struct Outcome {
    /// The throttles that were removed.
    pub cleared: Limits,
    /// The partitions that were not moved, because their topic was deleted.
    pub obsolete: Vec<String>,
    /// The reason why other moves were not made.
    pub failure: Option<OpsError>,
}

impl Execution {
    /// Prepares a job that an earlier execution has started.
    pub fn resume(job: Job) -> Execution {
        Execution { has_started: true, ..Execution::new(job) }
    }

    /// Prepares a job that was just planned.
    pub fn new(job: Job) -> Execution {
        Execution {
            pending: job.moves.clone(),
            running: Vec::new(),
            unclear_since: BTreeMap::new(),
            obsolete: Vec::new(),
            throttles: job.throttle.clone().map(|(rate, prior)| Throttles::new(rate, prior)),
            switch: ThrottleSwitch::default(),
            live: LiveTraffic::default(),
            waiting: None,
            failure: None,
            stall: None,
            has_started: false,
            bytes_left: 0,
            job,
        }
    }

    /// Returns the switch for its throttles.
    pub fn switch(&self) -> ThrottleSwitch {
        self.switch.clone()
    }

    /// Returns the moves that have not started.
    pub fn pending(&self) -> &[Move] {
        &self.pending
    }

    /// Returns whether any move was started, or may have been.
    pub const fn has_started(&self) -> bool {
        self.has_started
    }

    /// Starts the first batch. If that fails and nothing has started, it restores the throttles.
    pub async fn start(&mut self, cluster: &Cluster) -> Result<()> {
        let result = Box::pin(self.step(cluster)).await.and_then(|()| self.failure.take().map_or(Ok(()), Err));
        if result.is_err() && !self.has_started {
            // The reason why nothing has started matters more. `status` removes a throttle that remains.
            let _ = self.restore_throttles(cluster).await;
        }
        result
    }

    /// Runs the rest of the plan and restores the throttles. It fails only if the cluster stays unavailable.
    pub async fn finish(&mut self, cluster: &Cluster, mut watch: impl FnMut(&Update)) -> Result<Outcome> {
        let (mut pause, mut succeeded, mut adapted) = (POLL_INTERVAL.0, Instant::now(), Instant::now());
        let (mut lowest, mut lagged) = ((u64::MAX, Instant::now()), None);
        loop {
            let (started, unfinished) = (Instant::now(), self.pending.len() + self.running.len());
            let result = async {
                if lagged.is_none() || adapted.elapsed() >= ADAPT_INTERVAL {
                    self.adapt(cluster, &mut lagged).await?;
                    adapted = Instant::now();
                }
                Box::pin(self.step(cluster)).await?;
                if self.pending.is_empty() && self.running.is_empty() {
                    self.restore_throttles(cluster).await.map(Some)
                } else {
                    Ok(None)
                }
            };
            match result.await {
                Ok(Some(cleared)) => {
                    return Ok(Outcome {
                        cleared,
                        obsolete: std::mem::take(&mut self.obsolete),
                        failure: self.failure.take(),
                    });
                }
                Ok(None) => succeeded = Instant::now(),
                // Brokers may restart during a reassignment.
                Err(error) if error.is_retriable() && succeeded.elapsed() < WAIT_TIMEOUT => {}
                Err(error) if error.is_retriable() || self.failure.is_some() => return Err(error),
                Err(error) => self.fail(error),
            }
            let has_changed = self.pending.len() + self.running.len() < unfinished;
            if self.bytes_left < lowest.0 || has_changed {
                lowest = (self.bytes_left, Instant::now());
            }
            watch(&Update {
                running: self.running.len(),
                pending: self.pending.len(),
                bytes_left: self.bytes_left,
                throttle: self.throttles.as_ref().map(|throttles| throttles.allowance),
                stalled_for: lowest.1.elapsed(),
                waiting: self.waiting.as_ref().map(|(reason, _)| reason.to_string()).or_else(|| self.stall.clone()),
            });
            pause = if has_changed { POLL_INTERVAL.0 } else { POLL_INTERVAL.1.min(pause * 2) };
            tokio::time::sleep(pause.max(started.elapsed().min(POLL_INTERVAL.1) * 4)).await;
        }
    }

    async fn restore_throttles(&self, cluster: &Cluster) -> Result<Limits> {
        match self.throttles.as_ref().filter(|_| !self.switch.is_off()) {
            Some(throttles) => throttles.prior.restore(cluster).await,
            None => Ok(Limits::default()),
        }
    }

    /// Lowers the allowance while other partitions fall out of sync. Those in `lagged` were behind from the start.
    async fn adapt(&mut self, cluster: &Cluster, lagged: &mut Option<BTreeSet<At>>) -> Result<()> {
        let Some(throttles) = &mut self.throttles else { return Ok(()) };
        let behind = apply::out_of_sync(cluster, &self.job.moves.iter().map(at).collect()).await?;
        let is_lagging = !behind.is_subset(lagged.get_or_insert_with(|| behind.clone()));
        throttles.allowance = throttle::adapted(throttles.allowance, throttles.ceiling, is_lagging);
        Ok(())
    }

    fn fail(&mut self, error: OpsError) {
        self.failure.get_or_insert(error);
        self.pending.clear();
    }

    /// Reads the cluster, and starts the moves that can start.
    async fn step(&mut self, cluster: &Cluster) -> Result<()> {
        let moving = requests::moving(cluster, None).await?;
        let metadata = cluster.metadata(Topics::Named(&topics_of(self.running.iter().chain(&self.pending)))).await?;
        self.update_states(&metadata, &moving);
        if self.running.is_empty() && self.pending.is_empty() {
            return Ok(());
        }
        let snapshot = survey::placement(cluster, &metadata, self.job.disk_size).await;
        self.bytes_left = self.running.iter().chain(&self.pending).map(|m| bytes_left(&snapshot, m)).sum();
        self.stall = self.running.iter().find_map(|m| stall(&snapshot, m));
        self.live.update(&snapshot);
        self.cancel_onto_full_disks(cluster, &snapshot).await?;
        let batch = self.choose(&snapshot);
        if let Some(throttles) = self.throttles.as_mut().filter(|_| !self.switch.is_off()) {
            // A move that may have been cancelled must not get its throttle back, which would replace a user's new one.
            let copying = Vec::from_iter(self.running.iter().filter(|m| moving.contains_key(&at(m))).cloned());
            if copying.is_empty() {
                throttles.forget();
            }
            let is_checked = !batch.is_empty();
            let result = throttles.set(cluster, &[&copying[..], &batch].concat(), &snapshot, &self.live.rates).await;
            // The running moves go on with the rate that they have.
            result.or_else(|error| if is_checked { Err(error) } else { Ok(()) })?;
        }
        if batch.is_empty() { Ok(()) } else { self.send(cluster, batch).await }
    }

    fn update_states(&mut self, metadata: &Metadata, moving: &BTreeMap<At, Moving>) {
        let (mut diverged, started) = (Vec::new(), self.running.len());
        let all = [std::mem::take(&mut self.running), std::mem::take(&mut self.pending)].concat();
        let unclear_before = std::mem::take(&mut self.unclear_since);
        for (position, m) in all.into_iter().enumerate() {
            let since = unclear_before.get(&at(&m)).copied().unwrap_or_else(Instant::now);
            match self.job.state(&m, metadata, moving) {
                MoveState::Done => {}
                MoveState::Running => self.running.push(m),
                MoveState::NotStarted if position >= started => self.pending.push(m),
                _ if since.elapsed() < PROPAGATION_TIMEOUT => {
                    self.unclear_since.insert(at(&m), since);
                    if position < started { self.running.push(m) } else { self.pending.push(m) }
                }
                MoveState::Obsolete => self.obsolete.push(name(&at(&m))),
                MoveState::NotStarted | MoveState::Diverged => diverged.push(name(&at(&m))),
            }
        }
        if !diverged.is_empty() {
            self.fail(OpsError::Blocked {
                message: format!(
                    "{} of {} did not reach the planned assignment",
                    diverged.len(),
                    plural(self.job.moves.len(), "partition")
                ),
                details: diverged,
                hint: "the reassignment was cancelled or replaced by another one; run the command again to continue"
                    .into(),
            });
        }
    }

    /// Returns the next batch. While a move may have been cancelled, nothing starts.
    fn choose(&mut self, snapshot: &Snapshot) -> Vec<Move> {
        if !self.unclear_since.is_empty() || self.pending.is_empty() {
            return Vec::new();
        }
        // The first batch follows the plan's own checks at once, and a user may mean to give up an in-sync replica.
        let obstacle = |m: &Move| obstacle(snapshot, m).filter(|_| self.has_started || !self.running.is_empty());
        let ready = Vec::from_iter(self.pending.iter().filter(|m| obstacle(m).is_none()).cloned());
        let share = self.throttles.as_ref().map_or(1.0, |t| t.allowance as f64 / t.ceiling as f64);
        let window = self.job.moves_per_broker.map(|most| (f64::from(most) * share).ceil() as u32);
        let batch = next_batch(snapshot, &self.running, &ready, self.job.disk_limit, window);
        if batch.moves.is_empty() && self.running.is_empty() {
            let since = self.waiting.take().map_or_else(Instant::now, |(_, since)| since);
            match batch.lack_of_space.map(blocked).or_else(|| self.pending.iter().find_map(obstacle)) {
                Some(reason) if since.elapsed() >= WAIT_TIMEOUT => self.fail(reason),
                reason => self.waiting = reason.map(|reason| (reason, since)),
            }
            return Vec::new();
        }
        self.waiting = None;
        batch.moves.iter().map(|position| ready[*position].clone()).collect()
    }

    async fn send(&mut self, cluster: &Cluster, batch: Vec<Move>) -> Result<()> {
        let log_dirs = batch.iter().flat_map(|m| m.log_dirs.iter().map(|(id, path)| ((at(m), *id), path.clone())));
        let log_dirs: requests::LogDirs = log_dirs.to_map();
        // A broker refuses this for a replica that it does not have yet, but remembers the directory.
        requests::alter_log_dirs(cluster, &log_dirs).await?;
        let wanted: BTreeMap<_, _> = batch.iter().map(|m| (at(m), Some(m.to.clone()))).to_map();
        let result = requests::alter(cluster, &wanted, true).await;
        // A request whose response was lost may have started moves, which the next poll then finds.
        self.has_started |= result.as_ref().map_or_else(OpsError::is_retriable, |refused| refused.len() < wanted.len());
        let refused = result?;
        self.pending.retain(|m| !wanted.contains_key(&at(m)));
        self.running.extend(batch.into_iter().filter(|m| !refused.contains_key(&at(m))));
        if !refused.is_empty() {
            self.fail(OpsError::Blocked {
                message: format!(
                    "{} of {} cannot be reassigned",
                    refused.len(),
                    plural(self.job.moves.len(), "partition")
                ),
                details: refused.iter().map(|(at, refusal)| format!("{}: {}", name(at), refusal.text())).collect(),
                hint: "`logbus partitions reassign status` shows the moves that have started".to_owned(),
            });
        }
        Ok(())
    }

    /// Cancels the copies to a disk that has filled up meanwhile. That is safe while an original replica leads.
    async fn cancel_onto_full_disks(&mut self, cluster: &Cluster, snapshot: &Snapshot) -> Result<()> {
        let limit = self.job.disk_limit.max(FULL_PERCENT.into());
        let is_full = |disk: &Disk| disk.headroom(limit) < 0.0;
        let full_target = |m: &Move| {
            let partition = snapshot
                .partition(&m.topic, m.partition)
                .filter(|p| p.leader.is_some_and(|id| m.from.contains(&id)))?;
            let mut copies =
                partition.replicas.iter().filter(|replica| !replica.is_in_sync && !m.from.contains(&replica.broker));
            let disk = |id: i32, disk: usize| snapshot.broker(id)?.disks.get(disk);
            copies
                .find(|copy| copy.bytes.is_some() && disk(copy.broker, copy.disk).is_some_and(is_full))
                .map(|copy| (at(m), copy.broker))
        };
        let full: BTreeMap<At, i32> = self.running.iter().filter_map(full_target).to_map();
        let Some(broker) = full.values().next() else { return Ok(()) };
        let refused = requests::alter(cluster, &full.keys().map(|at| (at.clone(), None)).to_map(), true).await?;
        self.running.retain(|m| !full.contains_key(&at(m)) || refused.contains_key(&at(m)));
        self.fail(OpsError::Blocked {
            message: format!("a disk of broker {broker} has passed {limit}%, so the copies to it were cancelled"),
            details: full.keys().map(name).collect(),
            hint: "free some space with `logbus runbook disk-full`, and run the command again".to_owned(),
        });
        Ok(())
    }
}

/// Returns the reason why a move should wait.
fn obstacle(snapshot: &Snapshot, m: &Move) -> Option<OpsError> {
    let is_unavailable = |id: &i32| snapshot.broker(*id).is_none_or(|broker| broker.status != Status::Up);
    let replicas = &snapshot.partition(&m.topic, m.partition)?.replicas;
    let in_sync =
        |ids: &[i32]| replicas.iter().filter(|replica| replica.is_in_sync && ids.contains(&replica.broker)).count();
    let reason = match m.adding().find(is_unavailable) {
        Some(id) => format!("broker {id} is down or cordoned"),
        None if in_sync(&m.to) + m.adding().count() < in_sync(&m.from).min(m.to.len()) => {
            "a replica that stays is out of sync".to_owned()
        }
        None => return None,
    };
    let (message, hint) =
        (format!("{} cannot move: {reason}", name(&at(m))), "run the command again for a new plan".to_owned());
    Some(OpsError::Blocked { message, details: Vec::new(), hint })
}

fn stall(snapshot: &Snapshot, m: &Move) -> Option<String> {
    let is_down = |id: &i32| snapshot.broker(*id).is_none_or(|broker| broker.status == Status::Down);
    let reason = match m.adding().find(is_down) {
        Some(id) => format!("waits for broker {id}, which is down"),
        None => snapshot.partition(&m.topic, m.partition)?.leader.is_none().then(|| "has no leader".to_owned())?,
    };
    Some(format!("{} {reason}; `logbus partitions reassign cancel` gives up", name(&at(m))))
}

fn bytes_left(snapshot: &Snapshot, m: &Move) -> u64 {
    let Some(partition) = snapshot.partition(&m.topic, m.partition) else { return 0 };
    let copied =
        |id: i32| partition.replicas.iter().find(|replica| replica.broker == id).and_then(|replica| replica.bytes);
    m.adding().map(|id| partition.bytes().unwrap_or(0).saturating_sub(copied(id).unwrap_or(0))).sum()
}

/// The bytes per second that producers write, from the growth of the logs.
#[derive(Default)]
struct LiveTraffic {
    sizes: HashMap<At, u64>,
    measured: Option<Instant>,
    rates: BTreeMap<At, f64>,
}

impl LiveTraffic {
    fn update(&mut self, snapshot: &Snapshot) {
        let elapsed = self.measured.map_or(TRAFFIC_INTERVAL, |measured| measured.elapsed());
        if elapsed < TRAFFIC_INTERVAL {
            return;
        }
        self.measured = Some(Instant::now());
        for (partition, bytes) in snapshot.partitions.iter().filter_map(|p| Some((p, p.bytes()?))) {
            let at = (partition.topic.clone(), partition.partition);
            // A log that retention has shortened keeps its rate.
            if let Some(growth) = self.sizes.insert(at.clone(), bytes).and_then(|before| bytes.checked_sub(before)) {
                let rate = growth as f64 / elapsed.as_secs_f64();
                self.rates.entry(at).and_modify(|old| *old = (*old + rate) / 2.0).or_insert(rate);
            }
        }
    }
}
