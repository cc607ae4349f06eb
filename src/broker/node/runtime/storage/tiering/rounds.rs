//! Plans every tiered partition at an interval, applies the local steps, and starts a task for the remote ones.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tracing::info;

use super::notices::{MIN_FAILURES, Problem};
use super::{StepError, Tiering, TieringMetrics, duration, remote_name, resume, snapshots};
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::{Partition, PlannedLog, run_blocking};
use crate::runtime::support::log_limit::limited;
use logbus_model::{Offset, TimestampMs, Uuid};
use logbus_tiering::{LocalSegment, LostRange, Plan, Rules, plan};

/// The least time between two rounds, however often one is requested.
const MIN_INTERVAL: Duration = Duration::from_millis(50);
/// The pause after a failure doubles up to this.
const MAX_BACKOFF: Duration = Duration::from_secs(5);
const INITIAL_BACKOFF: Duration = Duration::from_millis(250);

/// The kinds of work that need requests. They have separate tasks, so that a slow copy does not delay retention.
#[derive(Clone, Copy, Debug)]
pub(super) enum Work {
    Copy,
    Delete,
    DeleteLocal,
    Bridge,
    Resume,
    Complete,
}

#[derive(Clone, Copy, Debug, Default)]
struct TaskState {
    is_running: bool,
    failures: u32,
    retry_at: Option<Instant>,
}

/// What a replica has left to do for a partition.
#[derive(Debug, Default)]
pub(super) struct Progress {
    tasks: [TaskState; 6],
    pub(super) is_tiered: bool,
    metrics: TieringMetrics,
    /// The unfinished copies that are due for deletion, and since when.
    pub(super) obsolete_attempts: HashMap<Uuid, Instant>,
}

impl Progress {
    pub(super) const fn add_to(&self, total: &mut TieringMetrics) {
        total.copy_lag_bytes += self.metrics.copy_lag_bytes;
        total.copy_lag_segments += self.metrics.copy_lag_segments;
        total.delete_lag_segments += self.metrics.delete_lag_segments;
        total.remote_bytes += self.metrics.remote_bytes;
        total.remote_segments += self.metrics.remote_segments;
    }
}

/// A plan whose local steps are done, except for local retention.
pub(super) struct Planned {
    pub(super) rules: Rules,
    pub(super) log: PlannedLog,
    pub(super) plan: Plan,
    pub(super) gap: Option<LostRange>,
}

impl Planned {
    /// Returns the local segments that are past local retention. Their copies must be confirmed before they are deleted.
    pub(super) fn expired(&self) -> impl Iterator<Item = &LocalSegment> {
        let closed = self.log.local.closed().iter();
        closed.filter(|segment| self.plan.log_start < segment.end && segment.end <= self.plan.local_start)
    }
}

impl Tiering {
    pub(super) async fn run_rounds(self: Arc<Self>) {
        while let Some(broker) = self.broker() {
            let interval = duration(&broker.config, "remote.log.manager.task.interval.ms");
            run_blocking(|| self.run_round(&broker));
            drop(broker);
            tokio::time::sleep(MIN_INTERVAL).await;
            let _ = tokio::time::timeout(interval.saturating_sub(MIN_INTERVAL), self.next_round.notified()).await;
        }
    }

    fn run_round(self: &Arc<Self>, broker: &Arc<Broker>) {
        self.reader.release_idle();
        let with_segments: HashSet<Uuid> =
            self.metadata.read().catalog.partitions().map(|(name, _)| name.topic_id).collect();
        let image = broker.metadata.image();
        let mut rules = HashMap::new();
        let mut work_due = HashMap::new();
        for partition in broker.replicas.all() {
            if partition.is_resuming() {
                self.start_task(broker, &partition, Work::Resume);
            } else if partition.has_left_tiering() {
                self.start_task(broker, &partition, Work::Complete);
            }
            let topic_id = partition.topic_id();
            if !broker.replicas.is_tiered(topic_id) && !with_segments.contains(&topic_id) {
                continue;
            }
            let Some(topic) = image.topic_by_id(topic_id) else { continue };
            let rules = *rules.entry(topic_id).or_insert_with(|| self.rules_of(broker, &image, topic));
            let Some(planned) = self.plan_with(broker, &partition, rules) else { continue };
            let leads = planned.log.local.leads.is_some();
            let deletes = !planned.plan.delete.is_empty();
            work_due.insert(partition.key(), (leads, deletes));
            for (work, is_due) in [
                (Work::Copy, !planned.plan.copy.is_empty()),
                (Work::Delete, deletes),
                (Work::DeleteLocal, planned.expired().next().is_some()),
                (Work::Bridge, planned.gap.is_some()),
            ] {
                if is_due {
                    self.start_task(broker, &partition, work);
                }
            }
        }
        self.progress
            .lock()
            .retain(|key, progress| work_due.contains_key(key) || progress.tasks.iter().any(|task| task.is_running));
        self.notices.retain(|problem, key| {
            let (leads, deletes) = work_due.get(&key).copied().unwrap_or_default();
            match problem {
                Problem::Unreadable => work_due.contains_key(&key) && broker.replicas.is_tiered(key.0),
                Problem::Unrecorded => leads && broker.replicas.is_tiered(key.0),
                Problem::Overdue => deletes || image.topic_by_id(key.0).is_none(),
                Problem::WrongBucket | Problem::Unreachable | Problem::Orphaned => true,
            }
        });
    }

    /// Plans a partition and applies the local steps. `None` if its log is unusable, or changed meanwhile.
    pub(super) fn plan(&self, broker: &Broker, partition: &Arc<Partition>) -> Option<Planned> {
        let image = broker.metadata.image();
        let rules = self.rules_of(broker, &image, image.topic_by_id(partition.topic_id())?);
        run_blocking(|| self.plan_with(broker, partition, rules))
    }

    fn plan_with(&self, broker: &Broker, partition: &Arc<Partition>, rules: Rules) -> Option<Planned> {
        let attempt = || {
            let now = TimestampMs::now();
            let Some(log) = partition.planned_log(rules.is_enabled, now)? else { return Ok(None) };
            let state = self.metadata.read();
            let remote = state.log(partition.key());
            let mut plan = plan(&rules, &log.local, remote, now);
            let gap =
                remote.filter(|_| rules.is_enabled).and_then(|remote| resume::gap_of(partition, &log.local, remote));
            let mut all_progress = self.progress.lock();
            let progress = all_progress.entry(partition.key()).or_default();
            (progress.is_tiered, progress.metrics) = (rules.is_enabled, TieringMetrics::default());
            if log.local.leads.is_some() {
                // Without the metadata, no closed segment is known to have a copy.
                let waiting = if remote.is_some() || !rules.is_enabled { &plan.copy } else { log.local.closed() };
                progress.metrics = TieringMetrics {
                    copy_lag_bytes: waiting.iter().map(|segment| segment.size).sum(),
                    copy_lag_segments: waiting.len() as u64,
                    delete_lag_segments: plan.delete.len() as u64,
                    remote_bytes: remote.map_or(0, |remote| remote.size()),
                    remote_segments: remote.map_or(0, |remote| remote.segments().count() as u64),
                    ..TieringMetrics::default()
                };
            }
            drop((all_progress, state));
            let start = log.local.start;
            if plan.deletable_end > Offset::ZERO
                && let Err(error) =
                    snapshots::mark(&partition.log_dir()).and_then(|()| self.sync_metadata_of(broker, partition.key()))
            {
                // Retention of the whole log must go on, because it frees a full disk.
                limited!(warn, partition = %partition.name(), %error, "copied segments stay on disk");
                (plan.local_start, plan.deletable_end) = (Offset::ZERO, Offset::ZERO);
            }
            let without_deletions = Plan { local_start: Offset::ZERO, ..plan.clone() };
            if partition.apply_plan(&log, &without_deletions, now)?.is_none() {
                return Ok(None);
            }
            if plan.log_start > start {
                broker.replicas.note_log_starts([&**partition]);
                info!(partition = %partition.name(), from = %start, to = %plan.log_start, "advanced the log start offset");
            }
            if rules.is_enabled {
                crate::runtime::storage::housekeeping::retain(partition, now)?;
            }
            Ok(Some(Planned { rules, log, plan, gap }))
        };
        attempt().unwrap_or_else(|error| {
            broker.replicas.handle_log_error(partition, &error);
            None
        })
    }

    pub(super) fn start_task(self: &Arc<Self>, broker: &Arc<Broker>, partition: &Arc<Partition>, work: Work) {
        let mut progress = self.progress.lock();
        let task = &mut progress.entry(partition.key()).or_default().tasks[work as usize];
        if task.is_running || task.retry_at.is_some_and(|at| Instant::now() < at) {
            return;
        }
        task.is_running = true;
        let tiering = Arc::clone(self);
        let broker = Arc::clone(broker);
        let partition = Arc::clone(partition);
        self.tasks.spawn(async move {
            let result = match work {
                Work::Copy => tiering.copy_segments(&broker, &partition).await,
                Work::Delete => tiering.delete_segments(&broker, &partition).await,
                Work::DeleteLocal => tiering.delete_local_segments(&broker, &partition).await,
                Work::Bridge => tiering.bridge_gap(&broker, &partition).await,
                Work::Resume => tiering.resume(&broker, &partition).await,
                Work::Complete => tiering.complete_replica(&broker, &partition).await,
            };
            tiering.end_task(&broker, &partition, work, result);
            if matches!(work, Work::Resume) {
                // The leader may have a gap to bridge, or may have been elected again while this task ended.
                tiering.next_round.notify_one();
            }
        });
    }

    fn end_task(&self, broker: &Broker, partition: &Arc<Partition>, work: Work, result: Result<(), StepError>) {
        let mut progress = self.progress.lock();
        let task = &mut progress.entry(partition.key()).or_default().tasks[work as usize];
        let (error, failures) = match result {
            Ok(()) | Err(StepError::Superseded) => {
                if matches!(work, Work::Delete) {
                    self.notices.clear(Problem::Overdue, partition.key());
                }
                return *task = TaskState::default();
            }
            Err(error) => (error, task.failures.saturating_add(1)),
        };
        let backoff = (INITIAL_BACKOFF * (1 << task.failures.min(8))).min(MAX_BACKOFF);
        *task = TaskState { is_running: false, failures, retry_at: Some(Instant::now() + backoff) };
        drop(progress);
        if matches!(work, Work::Delete)
            && failures >= MIN_FAILURES
            && let Some(planned) = self.plan(broker, partition)
        {
            self.note_overdue(&remote_name(partition), &planned.plan.delete, &error);
        }
        let partition = partition.name();
        match work {
            // These retry by themselves.
            Work::Resume | Work::Complete => {}
            Work::DeleteLocal => {
                limited!(warn, %partition, failures, %error, "cannot read the copy of a local segment; it stays on disk");
            }
            Work::Bridge => {
                self.counters.copy_errors.fetch_add(1, Ordering::Relaxed);
                limited!(warn, %partition, failures, %error, "cannot record the lost offsets in tiered storage; consumers wait before them");
            }
            Work::Copy => {
                self.counters.copy_errors.fetch_add(1, Ordering::Relaxed);
                limited!(warn, %partition, failures, %error, "cannot copy a segment to tiered storage; it stays on disk, and the copy is retried");
            }
            Work::Delete => {
                self.counters.delete_errors.fetch_add(1, Ordering::Relaxed);
                limited!(warn, %partition, failures, %error, "cannot delete a remote segment; retrying");
            }
        }
    }
}
