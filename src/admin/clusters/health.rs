//! Runs the checks of `logbus health` repeatedly, so that the console and the metrics use its results and its words.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedMutexGuard, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use logbus_client::Cluster;
use logbus_ops::health::{self, Check, Level, Limits, Sampling, Unit};
use logbus_watch::ClusterSnapshot;
use logbus_watch::findings::findings;
use logbus_watch::parts::Part;
use logbus_watch::poller::now_ms;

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
    /// The checks that failed or warned in the run before.
    failed_before: Vec<&'static str>,
}

impl HealthReport {
    /// Returns whether a result is more than noise. One slow request fails a short sample, so those checks count only
    /// if they fail twice in a row.
    pub(crate) fn is_confirmed(&self, check: &Check) -> bool {
        !matches!(check.unit, Unit::Ms | Unit::PerMinute) || self.failed_before.contains(&check.check)
    }

    fn failed(&self) -> Vec<&'static str> {
        self.checks.iter().flatten().filter(|check| check.level <= Level::Warn).map(|check| check.check).collect()
    }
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

    async fn run(self: Arc<Self>, mut snapshots: watch::Receiver<ClusterSnapshot>) {
        // The first polls take no turns, because the size of the cluster is not known yet. This part is the last.
        let is_polled =
            |s: &ClusterSnapshot| s.seen.last(Part::Waiting).is_some() || s.seen.failing(Part::Waiting).is_some();
        let _ = timeout(TURN_TIMEOUT, snapshots.wait_for(is_polled)).await;
        while self.is_wanted() {
            let turn = timeout(TURN_TIMEOUT, self.turn.lock()).await;
            let before = problems(&snapshots.borrow());
            let checks = match timeout(CHECK_TIMEOUT, health::check(&self.client, SAMPLING, &Limits::default())).await {
                Ok(checks) => checks.map_err(|error| error.to_string()),
                Err(_) => Err(format!("the checks did not finish within {} s", CHECK_TIMEOUT.as_secs())),
            };
            drop(turn);
            let partitions: usize = snapshots.borrow().snapshot.topics.iter().map(|t| t.partitions.len()).sum();
            let pause = MIN_PAUSE.max(Duration::from_secs((partitions / PARTITIONS_PER_SECOND) as u64));
            let expires = Instant::now() + pause + CHECK_TIMEOUT;
            let failed_before = self.report.lock().as_deref().map(HealthReport::failed).unwrap_or_default();
            *self.report.lock() = Some(Arc::new(HealthReport { at: now_ms(), checks, expires, failed_before }));
            for _ in 0..HURRY {
                sleep(pause / HURRY).await;
                if problems(&snapshots.borrow()) != before {
                    break;
                }
            }
        }
    }
}

/// Returns the causes of the cluster's problems. When they change, the last result is out of date.
fn problems(snapshot: &ClusterSnapshot) -> Vec<String> {
    findings(snapshot).into_iter().map(|finding| finding.cause).collect()
}
