//! Refreshes a cluster's costly facts while they are wanted.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedMutexGuard, watch};
use tokio::time::{Instant, timeout};

use logbus_client::Cluster;
use logbus_findings::probe::Probing;
use logbus_tasks::JoinSet;
use logbus_watch::ClusterSnapshot;
use logbus_watch::inventory::survey::{self, LastPolls, SurveyPoller};
use logbus_watch::parts::Part;
use logbus_watch::poller::now_ms;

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
    /// The reason why the checks could not run.
    pub(crate) error: Option<String>,
    /// When the next result is overdue.
    expires_ms: i64,
}

/// The health checks of one cluster.
pub(crate) struct HealthChecks {
    shared: Arc<Shared>,
    task: Mutex<JoinSet<()>>,
}

struct Shared {
    client: Cluster,
    last_polls: LastPolls,
    report: Mutex<Option<Arc<HealthReport>>>,
    demand: Mutex<Demand>,
    probing: Mutex<Probing>,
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
        let shared = Shared {
            client,
            last_polls: LastPolls::default(),
            report: Mutex::default(),
            demand,
            probing: Mutex::default(),
            turn: Arc::default(),
        };
        HealthChecks { shared: Arc::new(shared), task: Mutex::default() }
    }

    /// Returns the place where the monitor's polls leave their responses for the checks.
    pub(super) fn last_polls(&self) -> LastPolls {
        self.shared.last_polls.clone()
    }

    /// Waits briefly for the current run or poll to finish, and returns a guard that delays the next one.
    pub(super) fn take_turn(&self) -> impl Future<Output = Option<OwnedMutexGuard<()>>> + use<> {
        let turn = Arc::clone(&self.shared.turn);
        async { timeout(TURN_TIMEOUT, turn.lock_owned()).await.ok() }
    }

    /// Adds the results of a probe to the checks that start afterwards.
    pub(super) fn set_probing(&self, probing: Probing) {
        *self.shared.probing.lock() = probing;
    }

    pub(crate) fn probing(&self) -> Probing {
        self.shared.probing.lock().clone()
    }

    pub(super) fn run_continuously(&self, snapshots: watch::Sender<ClusterSnapshot>) {
        *self.shared.demand.lock() = Demand::Always;
        self.run_on_demand(snapshots);
    }

    /// Keeps the checks running for a while.
    pub(crate) fn run_on_demand(&self, snapshots: watch::Sender<ClusterSnapshot>) {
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
        self.shared.report.lock().clone().filter(|report| now_ms() < report.expires_ms)
    }
}

impl Shared {
    fn is_wanted(&self) -> bool {
        match *self.demand.lock() {
            Demand::Always => true,
            Demand::Until(until) => Instant::now() < until,
        }
    }

    async fn run(self: Arc<Self>, snapshots: watch::Sender<ClusterSnapshot>) {
        // The first polls take no turns, because the size of the cluster is not known yet. This part is the last.
        let is_polled =
            |s: &ClusterSnapshot| s.seen.last(Part::Waiting).is_some() || s.seen.failing(Part::Waiting).is_some();
        let _ = timeout(TURN_TIMEOUT, snapshots.subscribe().wait_for(is_polled)).await;

        let probing = self.probing.lock().clone();
        let thresholds = snapshots.borrow().thresholds();
        let poller = SurveyPoller::new(self.client.clone(), self.last_polls.clone());
        let mut poller = poller.with_thresholds(thresholds).with_probing(probing);
        while self.is_wanted() {
            let turn = timeout(TURN_TIMEOUT, self.turn.lock()).await;
            let before = survey::polled_problems(&snapshots.borrow());
            let result = poller.poll().await;
            drop(turn);

            let expires_ms = result.expires_ms;
            let error = result.collected.as_ref().err().cloned();
            // Views do not get this result. Each takes its own surveys, with a client that has its grants.
            snapshots.send_modify(|snapshot| snapshot.take_survey(result));
            let has_failed = error.is_some();
            *self.report.lock() = Some(Arc::new(HealthReport { at: now_ms(), error, expires_ms }));

            poller.pause(|| has_failed || survey::polled_problems(&snapshots.borrow()) != before).await;
        }
    }
}
