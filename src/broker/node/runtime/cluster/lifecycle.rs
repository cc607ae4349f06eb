//! The broker lifecycle: registration, unfencing, heartbeats and controlled shutdown.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;

use super::controller_link::ControllerLink;
use super::metadata::MetadataCache;
use crate::runtime::partitions::partition::run_blocking;
use crate::runtime::partitions::replicas::Replicas;
use logbus_model::{BrokerId, ErrorCode, Offset};
use logbus_state::controller::{Refusal, has_lasting_delay};
use logbus_state::metadata::MetadataImage;
use logbus_wire::messages::broker_heartbeat::BrokerHeartbeatRequest;
use logbus_wire::messages::broker_registration::BrokerRegistrationRequest;
use logbus_wire::messages::replica_log_info::{DelayReport, HeartbeatWithLogInfo, ReplicaLogInfo};

/// The longest time between heartbeats while the controller waits for the report of a log that is being recovered.
const RECOVERY_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

/// What follows a heartbeat.
enum Next {
    /// Another heartbeat, after this time.
    HeartbeatAfter(Duration),
    /// Controlled shutdown is complete.
    Stop,
}

/// The lifecycle state of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BrokerState {
    /// Not registered yet, or fenced. The broker serves no partitions.
    Starting,
    /// Unfenced. The broker can lead partitions and serve clients.
    Running,
    /// Controlled shutdown is complete. The broker may close its logs and stop.
    MayStop,
}

/// Config for registration and heartbeats.
#[derive(Clone, Debug)]
pub(crate) struct LifecycleSettings {
    /// `broker.heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// The registration request.
    pub registration: BrokerRegistrationRequest,
}

/// This broker's registration with the controller, maintained by a background task.
#[derive(Debug)]
pub(crate) struct Lifecycle {
    id: BrokerId,
    epoch: AtomicI64,
    state: watch::Sender<BrokerState>,
    /// Whether the broker has applied its own registration. It then requests to be unfenced.
    is_caught_up: watch::Sender<bool>,
    shutdown_requested: AtomicBool,
    wake: Notify,
    /// When the controller last responded to a heartbeat.
    last_heartbeat: Mutex<Instant>,
    /// What the next heartbeat reports.
    delays: Mutex<Option<DelayReport>>,
    /// Whether the broker is demoted according to the last heartbeat. Its metadata may not show that yet.
    is_demoted: AtomicBool,
    /// The source of log directory failures. `None` in tests.
    replicas: Option<Arc<Replicas>>,
}

impl Lifecycle {
    /// Starts registration and heartbeats. The task ends when controlled shutdown completes.
    pub fn start(
        settings: LifecycleSettings,
        controller: ControllerLink,
        metadata: Arc<MetadataCache>,
        replicas: Option<Arc<Replicas>>,
    ) -> (Arc<Lifecycle>, JoinHandle<()>) {
        let lifecycle = Arc::new(Lifecycle {
            id: BrokerId(settings.registration.broker_id),
            epoch: AtomicI64::new(-1),
            state: watch::Sender::new(BrokerState::Starting),
            is_caught_up: watch::Sender::new(false),
            shutdown_requested: AtomicBool::new(false),
            wake: Notify::new(),
            last_heartbeat: Mutex::new(Instant::now()),
            delays: Mutex::default(),
            is_demoted: AtomicBool::new(false),
            replicas,
        });
        #[allow(clippy::disallowed_methods)] // the public signature has tokio's handle
        let task = tokio::spawn(Arc::clone(&lifecycle).run(settings, controller, metadata));
        (lifecycle, task)
    }

    /// Returns the broker epoch, or -1 before registration.
    pub fn epoch(&self) -> i64 {
        self.epoch.load(Ordering::Acquire)
    }

    /// Subscribes to the broker's state.
    pub fn state(&self) -> watch::Receiver<BrokerState> {
        self.state.subscribe()
    }

    /// Returns the time since the controller last responded to a heartbeat.
    pub(crate) fn time_without_heartbeat(&self) -> Duration {
        self.last_heartbeat.lock().elapsed()
    }

    /// Sets the delays that heartbeats report, and sends one now if they may demote a broker.
    pub(crate) fn report_delays(&self, report: DelayReport) {
        let is_urgent = has_lasting_delay(&report);
        *self.delays.lock() = Some(report);
        if is_urgent {
            self.wake.notify_one();
        }
    }

    /// Returns whether the controller has demoted this broker.
    pub(crate) fn is_demoted(&self) -> bool {
        self.is_demoted.load(Ordering::Relaxed)
    }

    /// Waits until the broker has registered and caught up with the metadata log.
    pub(crate) async fn wait_until_caught_up(&self) {
        let _ = self.is_caught_up.subscribe().wait_for(|is_caught_up| *is_caught_up).await;
    }

    /// Starts controlled shutdown, in which the controller moves partition leadership away, and waits for it to
    /// complete. The caller applies a timeout.
    pub async fn leave(&self) {
        self.shutdown_requested.store(true, Ordering::Release);
        self.wake.notify_one();
        let _ = self.state.subscribe().wait_for(|state| *state == BrokerState::MayStop).await;
    }

    async fn run(
        self: Arc<Self>,
        settings: LifecycleSettings,
        controller: ControllerLink,
        metadata: Arc<MetadataCache>,
    ) {
        let mut leadership = controller.leadership();
        loop {
            // Wait until there is a controller.
            if leadership.wait_for(|now| now.leader.is_some()).await.is_err() {
                return;
            }
            let pause = match self.send_heartbeat(&settings, &controller, &metadata).await {
                Ok(Next::Stop) => return,
                Ok(Next::HeartbeatAfter(pause)) => pause,
                Err(refusal) => {
                    // The controller becomes active shortly after the quorum elects it, so retry soon.
                    if refusal.code == ErrorCode::NotController {
                        Duration::from_millis(10)
                    } else {
                        tracing::warn!(
                            "the active controller rejected this broker's registration or heartbeat: {}",
                            refusal.text()
                        );
                        Duration::from_millis(500)
                    }
                }
            };
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                () = self.wake.notified() => {}
                () = self.partitions_need_leaders() => {}
            }
        }
    }

    /// Waits until a log directory fails or a partition loses its leader. The election then depends on a heartbeat.
    async fn partitions_need_leaders(&self) {
        let Some(replicas) = &self.replicas else { return std::future::pending().await };
        tokio::select! {
            () = replicas.wait_for_failed_dir() => {}
            () = replicas.wait_for_leaderless() => {}
        }
    }

    /// Returns whether `metadata.version` was upgraded to one with log directories after this broker registered.
    fn must_register_directories(&self, image: &MetadataImage) -> bool {
        image.features().assigns_directories()
            && image.broker(self.id).is_some_and(|broker| broker.epoch == self.epoch() && broker.log_dirs.is_empty())
    }

    /// Registers if necessary and sends one heartbeat.
    async fn send_heartbeat(
        &self,
        settings: &LifecycleSettings,
        controller: &ControllerLink,
        metadata: &MetadataCache,
    ) -> Result<Next, Refusal> {
        if self.epoch() < 0 || self.must_register_directories(&metadata.peek()) {
            let epoch = controller.register_broker(settings.registration.clone()).await?;
            self.epoch.store(epoch, Ordering::Release);
            tracing::info!(broker = self.id.get(), epoch, "registered with the active controller");
        }
        // The broker's partitions must be open before it asks to be unfenced.
        let starting = *self.state.borrow() == BrokerState::Starting;
        if starting {
            metadata.wait_served(Offset(self.epoch())).await;
            if let Some(replicas) = self.replicas.as_ref().filter(|replicas| !replicas.dirs().allows_writes()) {
                run_blocking(|| replicas.allow_writes());
            }
            self.is_caught_up.send_replace(true);
        }
        // Below that level, the controller may be too old for a request that has them.
        let cordoning = self.replicas.as_ref().filter(|_| metadata.peek().features().cordons_directories());
        let request = BrokerHeartbeatRequest {
            broker_id: self.id.get(),
            broker_epoch: self.epoch(),
            current_metadata_offset: metadata.peek().offset().get(),
            want_fence: false,
            want_shut_down: self.shutdown_requested.load(Ordering::Acquire),
            cordoned_log_dirs: cordoning.map(|replicas| replicas.cordoned_dirs()),
            offline_log_dirs: self.replicas.as_ref().map(|replicas| replicas.failed_dirs()).unwrap_or_default(),
        };
        let log_infos = self.replicas.as_ref().map(|replicas| replicas.log_infos(&metadata.peek()));
        let is_recovering = |log: &ReplicaLogInfo| log.error_code == ErrorCode::ReplicaNotAvailable.code();
        let has_logs_to_report = log_infos.iter().flatten().any(is_recovering);
        let delays = self.delays.lock().clone();

        let response = controller
            .heartbeat(HeartbeatWithLogInfo { delays, ..HeartbeatWithLogInfo::new(request, log_infos) })
            .await?;
        if response.should_shut_down {
            self.state.send_replace(BrokerState::MayStop);
            return Ok(Next::Stop);
        }
        *self.last_heartbeat.lock() = Instant::now();
        self.is_demoted.store(response.is_demoted, Ordering::Relaxed);

        let next = if response.is_fenced { BrokerState::Starting } else { BrokerState::Running };
        if *self.state.borrow() != next {
            self.state.send_replace(next);
            let fencing = if response.is_fenced { "fenced" } else { "unfenced" };
            tracing::info!(broker = self.id.get(), state = ?next, "broker is {fencing}");
        }
        let pause = if response.is_fenced {
            Duration::from_millis(1)
        } else if self.shutdown_requested.load(Ordering::Acquire) {
            Duration::from_millis(10)
        } else if has_logs_to_report {
            settings.heartbeat_interval.min(RECOVERY_HEARTBEAT_INTERVAL)
        } else {
            settings.heartbeat_interval
        };
        Ok(Next::HeartbeatAfter(pause))
    }
}
