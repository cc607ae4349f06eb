//! Watches a node's disks, quorum and registration, and stops the node when it cannot continue. A disk that hangs may
//! return, so it only reports that to the controller, with the delays of the other brokers.
//!
//! It runs on the control plane and never waits for a disk or a partition's lock. It measures time in ticks, so a
//! suspended process or virtual machine does not time out when it resumes.

use std::collections::VecDeque;
use std::io;
use std::mem::discriminant;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use super::disk_probe::DiskProbe;
use super::health::NodeHealth;
use super::peer_probes::PeerProbes;
use super::withdrawal::{Disks, Withdrawal};
use crate::runtime::broker::Broker;
use crate::runtime::cluster::lifecycle::Lifecycle;
use crate::runtime::monitoring::metrics::Phase;
use crate::runtime::storage::log_dirs::LogDir;
use logbus_log::files::record_disk_failure;
use logbus_model::{Uuid, plural};
use logbus_state::node_health::{DelayWindow, DiskState, ExitReason, ExitRules, NodeDirectory, NodeStatus};
use logbus_tasks::spawn_blocking;
use logbus_wire::messages::replica_log_info::{DelayReport, DirDelay};

const TICK: Duration = Duration::from_secs(1);
/// How long a failed broker tries to move its leaderships. Without that, they move when it is fenced.
const LEAVE_TIMEOUT: Duration = Duration::from_millis(200);
/// A test write that takes this long is logged, because blocked appends are logged only when they end.
const STALL_TIME: Duration = Duration::from_secs(5);
/// The number of ticks over which the rate of appends is measured.
const RATE_TICKS: usize = 10;
const REGISTRATION_TIMEOUT: &str = "initial.broker.registration.timeout.ms";

/// How a disk responds to its test writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Responsiveness {
    Responsive,
    Stalled,
    /// It has been stalled for `logbus.log.dir.hang.timeout.ms`.
    Hung,
}

struct WatchedDirectory {
    path: PathBuf,
    probe: DiskProbe,
    responsiveness: Responsiveness,
    /// How long the current test write has been blocked.
    blocked_for: Duration,
    delays: DelayWindow,
    /// The error that it failed with, and the time since then.
    failure: Option<(String, Duration)>,
}

pub(super) struct Supervisor {
    broker: Arc<Broker>,
    lifecycle: Option<Arc<Lifecycle>>,
    health: Arc<NodeHealth>,
    rules: ExitRules,
    metadata_dir: PathBuf,
    dirs: Vec<WatchedDirectory>,
    probes: PeerProbes,
    /// The bytes that had been appended at each of the last ticks.
    appended: VecDeque<(Instant, u64)>,
    withdrawal: Withdrawal,
    registering_for: Duration,
    logged_status: NodeStatus,
}

impl Supervisor {
    /// Starts the task on the current runtime.
    pub(super) fn start(
        broker: &Arc<Broker>,
        lifecycle: Option<Arc<Lifecycle>>,
        health: &Arc<NodeHealth>,
    ) -> io::Result<()> {
        let metadata_dir = broker.config.metadata_log_dir();
        let mut paths: Vec<PathBuf> = broker.replicas.dirs().iter().map(|dir| dir.path().to_owned()).collect();
        if lifecycle.is_none() {
            // A dedicated controller has no replicas in its log directories.
            paths.clear();
        }
        if !paths.contains(&metadata_dir) {
            paths.push(metadata_dir.clone());
        }
        let supervisor = Supervisor {
            broker: Arc::clone(broker),
            lifecycle,
            health: Arc::clone(health),
            rules: ExitRules {
                report_timeout: millis(broker.config.log_dir_failure_timeout_ms()),
                hang_timeout: Some(millis(broker.config.log_dir_hang_timeout_ms())).filter(|limit| !limit.is_zero()),
            },
            metadata_dir,
            dirs: paths.into_iter().map(|path| WatchedDirectory::start(broker, path)).collect::<io::Result<_>>()?,
            probes: PeerProbes::default(),
            appended: VecDeque::new(),
            withdrawal: Withdrawal::default(),
            registering_for: Duration::ZERO,
            logged_status: NodeStatus::Ready,
        };
        logbus_tasks::spawn(supervisor.run());
        Ok(())
    }

    async fn run(mut self) {
        let mut dir_failures = self.broker.replicas.dir_failures();
        let mut quorum_failed = self.broker.controller.quorum().failed();
        // Read errors count once per tick, so that a client's retries cannot stop the clock.
        let mut has_ticked = true;
        let (reason, suspect_dir) = loop {
            let elapsed = tokio::select! {
                () = sleep(TICK) => TICK,
                _ = dir_failures.changed() => Duration::ZERO,
                () = self.broker.replicas.wait_for_read_error(), if has_ticked => {
                    self.dirs.iter_mut().for_each(|dir| dir.probe.expedite());
                    Duration::ZERO
                }
                reason = &mut quorum_failed => {
                    if self.health.is_stopping() {
                        quorum_failed = Box::pin(std::future::pending());
                        continue;
                    }
                    break (reason, Some(self.metadata_dir.clone()));
                }
            };
            has_ticked = !elapsed.is_zero();
            if let Some((reason, dir)) = self.check_disks(elapsed) {
                break (reason, Some(dir));
            }
            if let Some(reason) = self.check_registration(elapsed) {
                break (reason, None);
            }
            if has_ticked {
                self.report_delays();
                self.withdraw_if_sick();
            }
            self.log_status();
        };
        let recorded = spawn_blocking(move || suspect_dir.as_deref().map(record_disk_failure));
        let leave = async {
            if let Some(lifecycle) = &self.lifecycle {
                self.broker.metrics.enter(Phase::PendingControlledShutdown);
                lifecycle.leave().await;
            }
        };
        let hand_over = self.broker.controller.quorum().hand_over();
        let _ = timeout(LEAVE_TIMEOUT, async { tokio::join!(recorded, hand_over, leave) }).await;
        self.health.fail(reason);
    }

    /// Returns the fatal error and its directory, if there is one.
    fn check_disks(&mut self, elapsed: Duration) -> Option<(String, PathBuf)> {
        let describe = |dir: &mut WatchedDirectory| {
            let log_dir = self.broker.replicas.dirs().at(&dir.path);
            let state = dir.advance(elapsed, log_dir.and_then(LogDir::failure));
            dir.update_responsiveness(state, self.rules.hang_timeout);
            NodeDirectory { id: log_dir.map(LogDir::id), has_metadata_log: dir.path == self.metadata_dir, state }
        };
        let dirs: Vec<NodeDirectory> = self.dirs.iter_mut().map(describe).collect();

        // A shutdown would wait for a hung disk forever.
        let hang_timeout = self.rules.hang_timeout.filter(|_| self.health.is_stopping());
        let rules = ExitRules { hang_timeout, ..self.rules };
        let image = self.broker.metadata.image();
        let epoch = self.lifecycle.as_deref().map(Lifecycle::epoch);
        let registration = image.broker(self.broker.id).filter(|broker| Some(broker.epoch) == epoch);
        let (index, reason) = rules.check(&dirs, registration.map(Arc::as_ref))?;
        Some((self.dirs[index].explain(reason), self.dirs[index].path.clone()))
    }

    /// Ends a second, and gives the recent delays of the disks and of the other brokers to the next heartbeat.
    fn report_delays(&mut self) {
        let replicas = &self.broker.replicas;
        let is_withdrawn = *replicas.withdrawn().borrow();

        let mut dirs = Vec::new();
        for dir in &mut self.dirs {
            replicas.set_test_write_age(&dir.path, dir.blocked_for);
            let test_write = dir.probe.take_write_time().max(dir.blocked_for);
            dir.delays.push(replicas.take_write_delay(&dir.path).max(test_write));

            // A broker that cannot apply metadata cannot serve its other directories either.
            let stops_broker = dir.is_stalled() && (is_withdrawn || dir.path == self.metadata_dir);
            let id = if stops_broker { Some(Uuid::ZERO) } else { replicas.dirs().at(&dir.path).map(LogDir::id) };
            if let Some(directory_id) = id.filter(|_| dir.failure.is_none()) {
                let is_hung = dir.responsiveness == Responsiveness::Hung;
                dirs.push(DirDelay { directory_id, delay: dir.delays.delay(), is_hung });
            }
        }

        let Some(lifecycle) = &self.lifecycle else { return };
        let appended = self.broker.metrics.produced_bytes() + self.broker.replication.stats().appended_bytes();
        self.appended.push_back((Instant::now(), appended));
        if self.appended.len() > RATE_TICKS {
            self.appended.pop_front();
        }
        let (since, earlier) = self.appended[0];
        let recent_bytes = appended.saturating_sub(earlier);

        let peers = self.probes.tick(&self.broker, recent_bytes > 0);
        let bytes_per_second = (recent_bytes / since.elapsed().as_secs().max(1)).cast_signed();
        lifecycle.report_delays(DelayReport { bytes_per_second, dirs, peers });
    }

    fn withdraw_if_sick(&mut self) {
        let hangs = |dir: &WatchedDirectory| dir.responsiveness == Responsiveness::Hung;
        let metadata_dir = self.dirs.iter().find(|dir| dir.path == self.metadata_dir);
        let disks = Disks {
            any_is_stalled: self.dirs.iter().any(WatchedDirectory::is_stalled),
            any_hangs: self.dirs.iter().any(hangs),
            metadata_log_is_stalled: metadata_dir.is_some_and(WatchedDirectory::is_stalled),
            metadata_log_hangs: metadata_dir.is_some_and(hangs),
        };
        self.withdrawal.tick(&self.broker, self.lifecycle.as_ref(), disks);
    }

    /// Returns the fatal error of a broker that did not register in time.
    fn check_registration(&mut self, elapsed: Duration) -> Option<String> {
        self.lifecycle.as_ref().filter(|lifecycle| lifecycle.epoch() < 0)?;
        let config = &self.broker.config;
        let has_controller = self.broker.controller.leadership().borrow().working_leader(self.broker.id).is_some();
        // Voters that exit while they wait for each other may never run at the same time.
        if has_controller || config.non_default_u32(REGISTRATION_TIMEOUT).is_some() {
            self.registering_for += elapsed;
        }
        let limit = config.initial_broker_registration_timeout_ms();
        let advice = if has_controller {
            "see the controller's responses in the log above"
        } else {
            "check that a majority of the controllers is running and reachable"
        };
        (self.registering_for >= millis(limit.into()))
            .then(|| format!("the broker did not register within {limit} ms ({REGISTRATION_TIMEOUT}); {advice}"))
    }

    /// Logs why the node is not ready, when that changes.
    fn log_status(&mut self) {
        let Some(status) = self.health.status() else { return };
        if discriminant(&std::mem::replace(&mut self.logged_status, status)) == discriminant(&status) {
            return;
        }
        match status {
            NodeStatus::Ready => info!("the node passes health checks"),
            NodeStatus::CatchingUp { replicas } => {
                info!("not ready: waiting for {} to rejoin the ISR", plural(replicas, "replica"));
            }
            NodeStatus::NoController => warn!("not ready: the metadata quorum has no reachable leader"),
            NodeStatus::Fenced => warn!("not ready: waiting to be unfenced"),
            NodeStatus::Demoted => warn!("not ready: this broker is demoted until it has kept up for a while"),
            NodeStatus::Stalled => warn!("not ready: writes wait for a disk, and none completes"),
            NodeStatus::Unregistered => error!(
                "this broker was unregistered, or another process uses its node.id; restart it to register again"
            ),
        }
    }
}

impl WatchedDirectory {
    fn start(broker: &Broker, path: PathBuf) -> io::Result<WatchedDirectory> {
        let replicas = Arc::downgrade(&broker.replicas);
        let log_dir = path.clone();
        let probe = DiskProbe::start(path.clone(), move |error| {
            if let Some(replicas) = replicas.upgrade() {
                replicas.fail_dir(&log_dir, error);
            }
        })?;
        Ok(WatchedDirectory {
            path,
            probe,
            responsiveness: Responsiveness::Responsive,
            blocked_for: Duration::ZERO,
            delays: DelayWindow::default(),
            failure: None,
        })
    }

    fn is_stalled(&self) -> bool {
        self.responsiveness != Responsiveness::Responsive
    }

    /// Advances the directory's clock. `error` is the one that took it offline, if any.
    fn advance(&mut self, elapsed: Duration, error: Option<&str>) -> DiskState {
        if let Some((_, since)) = &mut self.failure {
            *since += elapsed;
            return DiskState::Failed { since: *since };
        }
        let error = match (error, self.probe.advance(elapsed)) {
            (None, Ok(blocked_for)) => return DiskState::Online { blocked_for },
            (Some(error), _) => error.to_owned(),
            (None, Err(error)) => error.to_string(),
        };
        self.failure = Some((error, Duration::ZERO));
        DiskState::Failed { since: Duration::ZERO }
    }

    /// Classifies the disk by its current test write, and logs a change.
    fn update_responsiveness(&mut self, state: DiskState, hang_timeout: Option<Duration>) {
        let DiskState::Online { blocked_for } = state else {
            self.responsiveness = Responsiveness::Responsive;
            self.blocked_for = Duration::ZERO;
            return;
        };
        self.blocked_for = blocked_for;

        let responsiveness = if hang_timeout.is_some_and(|timeout| blocked_for >= timeout) {
            Responsiveness::Hung
        } else if blocked_for >= STALL_TIME {
            Responsiveness::Stalled
        } else {
            Responsiveness::Responsive
        };
        if std::mem::replace(&mut self.responsiveness, responsiveness) == responsiveness {
            return;
        }

        let dir = self.path.display();
        match responsiveness {
            Responsiveness::Responsive => info!(%dir, "the disk responds again"),
            Responsiveness::Stalled => {
                warn!(%dir, "a test write has been blocked for {} s; check the disk", blocked_for.as_secs());
            }
            Responsiveness::Hung => error!(
                %dir,
                "the disk did not complete a write within logbus.log.dir.hang.timeout.ms; other nodes take over until it \
                 responds, if they can"
            ),
        }
    }

    fn explain(&self, reason: ExitReason) -> String {
        let what = match reason {
            ExitReason::LastDirectory => "failed, and no other log directory is online",
            ExitReason::MetadataDirectory => "failed, and it holds the metadata log",
            ExitReason::Unreportable => "failed, and the controller tracks directories only from metadata.version 3.7",
            ExitReason::Unreported => "failed, and no controller recorded that within log.dir.failure.timeout.ms",
            ExitReason::Hung => "did not complete a write within logbus.log.dir.hang.timeout.ms",
        };
        let cause = self.failure.as_ref().map(|(error, _)| format!(" ({error})")).unwrap_or_default();
        format!("directory {} {what}{cause}; repair or replace its disk, then start the node", self.path.display())
    }
}

fn millis(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}
