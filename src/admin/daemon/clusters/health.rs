//! Runs the checks of `logbus health` repeatedly, so that the console and the metrics use its results and its words.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedMutexGuard, watch};
use tokio::time::{Instant, sleep, timeout};

use logbus_client::Cluster;
use logbus_findings::group_lag::{Reach, RecordLimits};
use logbus_findings::{
    Finding, FindingId, Kind, group_lag, notices, notices_after_checks, reassignment_checks, sampled,
};
use logbus_model::SortRows as _;
use logbus_ops::health::{self, Check, Inspection, Limits, Sampling};
use logbus_ops::transactions::HeldBack;
use logbus_tasks::JoinSet;
use logbus_watch::ClusterSnapshot;
use logbus_watch::findings as polled;
use logbus_watch::parts::Part;
use logbus_watch::poller::now_ms;
use logbus_watch::rows::GroupRow;

/// The sampling of `logbus health` without options.
const SAMPLING: Sampling = Sampling { sample: Duration::from_secs(1), network: None };
const CHECK_TIMEOUT: Duration = Duration::from_secs(60);
/// The shortest pause between two runs while the cluster's problems stay the same.
const MIN_PAUSE: Duration = Duration::from_secs(15);
/// A run fetches everything about every partition, so the pause is also one second for this many partitions.
const PARTITIONS_PER_SECOND: usize = 250;
/// A change in the cluster's problems divides the pause by this.
const HURRY: u32 = 10;
/// How long on-demand checks continue after the last request.
const WANTED_FOR: Duration = Duration::from_secs(60);
/// The number of partitions from which the checks and the polls run one at a time. Otherwise their peaks of memory use
/// would add up, and the checks would measure the polls as request latency.
pub(super) const LARGE_CLUSTER: usize = 10_000;
/// Maximum time to wait for a turn, so that a request that hangs delays nothing else for long.
const TURN_TIMEOUT: Duration = Duration::from_secs(3);

/// The result of one run of the checks.
pub(crate) struct HealthReport {
    /// When the run ended, in milliseconds since the epoch.
    pub(crate) at: i64,
    /// The checks, worst first, or the reason why they could not run.
    pub(crate) checks: Result<Vec<Check>, String>,
    /// When the next result is overdue.
    expires: Instant,
    /// The hanging transactions, of any age.
    pub(crate) hanging: Vec<HeldBack>,
    /// The findings that polls cannot measure.
    sampled: Vec<Finding>,
    /// The kinds of those findings in this run, including the ones that the next run has to confirm.
    seen: Vec<Kind>,
}

impl HealthReport {
    fn new(
        result: Result<Inspection, String>,
        snapshot: &ClusterSnapshot,
        before: Option<&HealthReport>,
        expires: Instant,
    ) -> HealthReport {
        let mut sampled = Vec::new();
        let mut hanging = Vec::new();
        let checks = result.map(|inspection| {
            let Inspection { checks, facts, .. } = with_polled_checks(inspection, snapshot);
            sampled = sampled::evaluate(&facts, &checks, &Limits::default());
            hanging.extend(facts.held_back.unwrap_or_default().held_back.into_iter().filter(HeldBack::is_hanging));
            checks
        });
        let seen = sampled.iter().map(|finding| finding.id.kind).collect();
        sampled.retain(|f| !sampled::is_noisy(f.id.kind) || before.is_some_and(|run| run.seen.contains(&f.id.kind)));
        HealthReport { at: now_ms(), checks, expires, hanging, sampled, seen }
    }
}

/// Returns the daemon's findings, worst first: those of its polls, and those of its last health checks.
pub(crate) fn findings(snapshot: &ClusterSnapshot, groups: &[GroupRow], report: Option<&HealthReport>) -> Vec<Finding> {
    sampled::merge(polled::all(snapshot, groups), report.map_or(&[], |report| &report.sampled))
}

/// Adds the checks of the groups and the uploads from the polls, which have observed them for longer than a sample would.
fn with_polled_checks(mut inspection: Inspection, snapshot: &ClusterSnapshot) -> Inspection {
    let is_complete = inspection.lag_coverage.is_complete() && snapshot.is_fresh(Part::Groups);
    let groups: Vec<_> = snapshot.group_verdicts().collect();
    let in_records = RecordLimits { limits: &Limits::default(), reach: Reach::Default, policy: snapshot.lag_policy() };
    let (lag_check, _) = in_records.evaluate(&inspection, &groups);
    inspection.checks.push(lag_check);
    inspection.checks.extend(group_lag::checks(&groups, is_complete));
    inspection.checks.extend(snapshot.tier_checks());
    inspection.checks.sort_rows_by_key(|check| check.level);
    inspection
}

/// The health checks of one cluster.
pub(crate) struct HealthChecks {
    shared: Arc<Shared>,
    task: Mutex<JoinSet<()>>,
}

struct Shared {
    client: Cluster,
    report: Mutex<Option<Arc<HealthReport>>>,
    demand: Mutex<Demand>,
    /// Held during a run of the checks, and during each poll of a large cluster.
    turn: Arc<tokio::sync::Mutex<()>>,
}

enum Demand {
    Always,
    Until(Instant),
}

impl HealthChecks {
    pub(super) fn new(client: Cluster) -> HealthChecks {
        let demand = Mutex::new(Demand::Until(Instant::now()));
        let shared = Shared { client, report: Mutex::default(), demand, turn: Arc::default() };
        HealthChecks { shared: Arc::new(shared), task: Mutex::default() }
    }

    /// Waits briefly for the current run or poll to finish, and returns a guard that delays the next one.
    pub(super) fn take_turn(&self) -> impl Future<Output = Option<OwnedMutexGuard<()>>> + use<> {
        let turn = Arc::clone(&self.shared.turn);
        async { timeout(TURN_TIMEOUT, turn.lock_owned()).await.ok() }
    }

    pub(super) fn run_continuously(&self, snapshots: watch::Receiver<ClusterSnapshot>) {
        *self.shared.demand.lock() = Demand::Always;
        self.run_on_demand(snapshots);
    }

    /// Keeps the checks running for a while.
    pub(crate) fn run_on_demand(&self, snapshots: watch::Receiver<ClusterSnapshot>) {
        if let Demand::Until(until) = &mut *self.shared.demand.lock() {
            *until = Instant::now() + WANTED_FOR;
        }
        let mut task = self.task.lock();
        if task.try_join_next().is_some() || task.is_empty() {
            task.spawn(Arc::clone(&self.shared).run(snapshots));
        }
    }

    pub(super) fn stop(&self) {
        self.task.lock().abort_all();
    }

    /// Returns the latest result, unless it is too old to be evidence.
    pub(crate) fn latest(&self) -> Option<Arc<HealthReport>> {
        self.shared.report.lock().clone().filter(|report| Instant::now() < report.expires)
    }
}

impl Shared {
    fn is_wanted(&self) -> bool {
        match *self.demand.lock() {
            Demand::Always => true,
            Demand::Until(until) => Instant::now() < until,
        }
    }

    async fn inspect(&self) -> logbus_ops::Result<Inspection> {
        let mut inspection = health::inspect(&self.client, SAMPLING, &Limits::default()).await?;
        let fetched = notices_after_checks(&self.client, &inspection.facts).await;
        inspection.checks.extend(notices::checks(&fetched.notices));
        inspection.checks.extend(inspection.unprotected.check(fetched.has_logbus_broker));
        inspection.checks.extend(reassignment_checks(&self.client, &inspection.facts).await);
        Ok(inspection)
    }

    async fn run(self: Arc<Self>, mut snapshots: watch::Receiver<ClusterSnapshot>) {
        // The first polls take no turns, because the size of the cluster is not known yet. This part is the last.
        let is_polled =
            |s: &ClusterSnapshot| s.seen.last(Part::Waiting).is_some() || s.seen.failing(Part::Waiting).is_some();
        let _ = timeout(TURN_TIMEOUT, snapshots.wait_for(is_polled)).await;
        while self.is_wanted() {
            let turn = timeout(TURN_TIMEOUT, self.turn.lock()).await;
            let before = problems(&snapshots.borrow());
            let result = match timeout(CHECK_TIMEOUT, self.inspect()).await {
                Ok(result) => result.map_err(|error| error.to_string()),
                Err(_) => Err(format!("the checks did not finish within {} s", CHECK_TIMEOUT.as_secs())),
            };
            drop(turn);
            let partitions: usize = snapshots.borrow().snapshot.topics.iter().map(|t| t.partitions.len()).sum();
            let pause = MIN_PAUSE.max(Duration::from_secs((partitions / PARTITIONS_PER_SECOND) as u64));
            let expires = Instant::now() + pause + CHECK_TIMEOUT;
            let report = HealthReport::new(result, &snapshots.borrow(), self.report.lock().as_deref(), expires);
            *self.report.lock() = Some(Arc::new(report));
            for _ in 0..HURRY {
                sleep(pause / HURRY).await;
                if problems(&snapshots.borrow()) != before {
                    break;
                }
            }
        }
    }
}

/// Returns the IDs of the cluster's problems. When they change, the last result is out of date.
fn problems(snapshot: &ClusterSnapshot) -> Vec<FindingId> {
    polled::of_cluster(snapshot).into_iter().map(|finding| finding.id).collect()
}
