//! Broker startup and shutdown: log directories, the metadata quorum, partitions and listeners.

mod assignors;
mod authorizer;
mod catch_up;
mod certificates;
mod components;
mod control_plane;
mod disk_probe;
mod health;
mod host_name;
mod listeners;
mod metadata_plane;
mod peer_probes;
pub mod preflight;
mod registration;
mod settings;
mod sockets;
mod storage;
mod supervisor;
mod threads;
mod withdrawal;
mod zookeeper;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use tracing::{info, warn};

use self::assignors::validate_assignors;
use self::authorizer::validate_authorizer;
use self::certificates::Certificates;
use self::control_plane::ControlPlane;
pub use self::health::NodeHealth;
pub use self::host_name::canonical_host_name;
pub use self::host_name::host_name;
use self::listeners::Listeners;
use self::metadata_plane::MetadataPlane;
use self::registration::{Endpoints, advertised, broker_registration};
use self::sockets::{Bound, Listening, addresses_of, bind, listen};
use self::supervisor::Supervisor;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::config_warnings;
use crate::runtime::cluster::lifecycle::{BrokerState, Lifecycle, LifecycleSettings};
use crate::runtime::cluster::peers::connector::Connector;
use crate::runtime::cluster::peers::security::PeerKind;
use crate::runtime::cluster::quorum::{Quorum, QuorumError};
use crate::runtime::monitoring::metrics::Phase;
use crate::runtime::partitions::replication::isr;
use crate::runtime::security::audit::Audit;
use crate::runtime::storage::log_dirs::LogDirError;
use crate::runtime::storage::{directory_reports, housekeeping};
use logbus_config::{BrokerConfig, Role};
use logbus_model::{Uuid, address};
pub use logbus_state::node_health::NodeStatus;

/// How long controlled shutdown may take before the broker stops without having moved its leaderships.
const CONTROLLED_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// The reason that a broker failed to start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A log directory is unusable.
    #[error(transparent)]
    LogDirs(#[from] LogDirError),
    /// The metadata quorum failed to start.
    #[error(transparent)]
    Quorum(#[from] QuorumError),
    /// A listener cannot bind to its address.
    #[error("cannot listen on {address}: {source}; is another broker running there?")]
    Bind {
        /// The address.
        address: String,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// The metadata directory has no cluster id.
    #[error("{} is not formatted: mount its disk, or format it with the ID of this node's cluster", .0.display())]
    NotFormatted(PathBuf),
    /// The config is invalid or needs a feature that this version does not support.
    #[error("{0}")]
    Unsupported(String),
    /// The security config of a listener, or of connections to other nodes, is unusable.
    #[error("{0}")]
    Security(String),
    /// Any other operating system error.
    #[error("cannot start: {0}")]
    Io(#[from] io::Error),
}

/// A running broker.
pub struct Server {
    broker: Arc<Broker>,
    addresses: Vec<(String, SocketAddr)>,
    controller_addresses: Vec<(String, SocketAddr)>,
    advertised: Vec<String>,
    lifecycle: Option<Arc<Lifecycle>>,
    quorum: Arc<dyn Quorum>,
    health: Arc<NodeHealth>,
    listeners: Listeners,
    threads: Vec<JoinHandle<()>>,
    _shared_worker: Option<logbus_task_group::Started>,
    _control_plane: ControlPlane,
}

impl std::fmt::Debug for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Server").field("addresses", &self.addresses).finish_non_exhaustive()
    }
}

impl Server {
    /// Starts a broker on formatted directories, and returns once it is serving requests.
    ///
    /// # Errors
    /// Fails if a directory, the quorum or a listener is unavailable.
    pub async fn start(config: BrokerConfig) -> Result<Server, StartError> {
        Server::start_boxed(config).await
    }

    /// An `async fn` is compiled in the crate that polls it, with every task that it spawns. The box keeps them in this one.
    #[inline(never)]
    fn start_boxed(config: BrokerConfig) -> Pin<Box<dyn Future<Output = Result<Server, StartError>>>> {
        Box::pin(Server::start_all(config))
    }

    async fn start_all(config: BrokerConfig) -> Result<Server, StartError> {
        let config = Arc::new(config);
        let quorum_settings = storage::read_identity(&config)?;
        let certificates = Certificates::open_at_startup(&config)?;
        let to_controllers =
            Connector::new(PeerKind::Controllers, &certificates.outbound(PeerKind::Controllers), &config);
        metadata_plane::refuse_kafka_voters(&config, &quorum_settings, &to_controllers).await?;
        let dirs = storage::open(&config, &quorum_settings.cluster_id)?;
        validate_config(&config)?;
        let audit = Audit::begin(&config).map_err(StartError::Unsupported)?;

        let (controller_sockets, sockets) = bind(&config).await?;
        let controller_addresses = addresses_of(&controller_sockets)?;
        let addresses = addresses_of(&sockets)?;
        let endpoints = Endpoints::new(&config, [controller_addresses.as_slice(), &addresses].concat()).await;
        let control_plane = ControlPlane::start()?;
        let joining = MetadataPlane::start(&config, quorum_settings, &to_controllers, &endpoints);
        let (metadata_plane, history) = control_plane.enter_async(joining).await?;

        let to_brokers = certificates.outbound(PeerKind::Brokers);
        let broker = components::assemble(&config, dirs, &metadata_plane, to_brokers, audit).await?;
        broker.metrics.enter(Phase::Starting);
        let health = Arc::new(NodeHealth::new(&broker));
        let is_broker = config.has_role(Role::Broker);
        let incarnation = is_broker.then(Uuid::random);
        threads::follow_metadata(&broker, &health, history, incarnation)?;

        // Other voters and brokers need the controller listeners before this node can become ready.
        let mut listeners = Listeners::new(&broker, certificates);
        let controller_sockets = control_plane.enter(|| listen(controller_sockets, &config))?;
        control_plane.enter(|| listeners.serve(controller_sockets, None));
        metadata_plane.register_controller(&config);
        let lifecycle = incarnation.map(|id| control_plane.enter(|| start_lifecycle(&broker, &endpoints, id)));
        control_plane.enter(|| Supervisor::start(&broker, lifecycle.clone(), &health))?;
        let sockets = tokio::select! {
            sockets = join_cluster(&broker, lifecycle.as_deref(), sockets) => sockets?,
            reason = health.failed() => return Err(io::Error::other(reason).into()),
            reason = metadata_plane.quorum.failed() => return Err(QuorumError::Engine(reason).into()),
        };

        let task_group = broker.replication.task_group();
        let has_spare_workers = tokio::runtime::Handle::current().metrics().num_workers() > 1;
        let shared_worker = (is_broker && has_spare_workers).then(|| task_group.start()).transpose()?;
        listeners.serve(sockets, Some(task_group));
        config_warnings::start(&broker);
        if let Some(tiering) = broker.replicas.tiering() {
            tiering.start(&broker);
        }
        let threads = threads::start_maintenance(&broker, &health)?;
        broker.metrics.enter(Phase::Running);
        health.started(lifecycle.as_ref().map(|lifecycle| (broker.id, lifecycle.epoch())));
        let advertised = if is_broker {
            advertised(&config, &endpoints).iter().map(|l| address(&l.host, l.port)).collect()
        } else {
            metadata_plane.advertised()
        };
        Ok(Server {
            broker,
            addresses,
            controller_addresses,
            advertised,
            lifecycle,
            quorum: metadata_plane.quorum,
            health,
            listeners,
            threads,
            _shared_worker: shared_worker,
            _control_plane: control_plane,
        })
    }

    /// Returns the broker's shared state.
    pub const fn broker(&self) -> &Arc<Broker> {
        &self.broker
    }

    /// Returns the name and address of each controller listener, if the node has that role.
    pub fn controller_addresses(&self) -> &[(String, SocketAddr)] {
        &self.controller_addresses
    }

    /// Returns the name and bound address of each broker listener. Empty on a dedicated controller.
    pub fn addresses(&self) -> &[(String, SocketAddr)] {
        &self.addresses
    }

    /// Returns the advertised `host:port` of each broker listener, or of each controller listener on a dedicated
    /// controller.
    pub fn advertised(&self) -> &[String] {
        &self.advertised
    }

    /// Returns the node's health, which stays available during the shutdown.
    pub fn health(&self) -> Arc<NodeHealth> {
        Arc::clone(&self.health)
    }

    /// Performs a controlled shutdown: moves leadership away, closes client connections, then closes the logs and marks
    /// the shutdown as clean.
    pub async fn stop(self) {
        self.stop_boxed().await;
    }

    #[inline(never)]
    fn stop_boxed(self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(self.stop_all())
    }

    async fn stop_all(mut self) {
        info!("shutting down");
        self.health.stopping();
        if let Some(lifecycle) = &self.lifecycle
            && self.broker.config.controlled_shutdown_enable()
        {
            self.broker.metrics.enter(Phase::PendingControlledShutdown);
            match tokio::time::timeout(CONTROLLED_SHUTDOWN_TIMEOUT, lifecycle.leave()).await {
                Ok(_) => info!("controlled shutdown finished"),
                Err(_) => info!("controlled shutdown timed out; shutting down anyway"),
            }
        }
        self.broker.metrics.enter(Phase::ShuttingDown);
        if let Some(tiering) = self.broker.replicas.tiering().cloned() {
            let _ = logbus_tasks::spawn_blocking(move || tiering.stop()).await;
        }
        // Transfer quorum leadership while the listeners are open, because the new leader announces itself through
        // them.
        self.quorum.hand_over().await;
        self.listeners.stop().await;
        self.broker.groups.share_leader().shutdown();
        self.broker.replication.shutdown().await;
        self.broker.groups.engine().shutdown();
        self.broker.transactions.engine().shutdown();
        if let Ok(coordinator) = self.broker.groups.share_coordinator() {
            coordinator.shutdown();
        }
        self.broker.replicas.maintenance().stop();
        self.broker.replicas.futures().stop();
        self.broker.cleaner.stop();
        for thread in self.threads.drain(..) {
            let _ = logbus_tasks::spawn_blocking(move || thread.join()).await;
        }
        let broker = Arc::clone(&self.broker);
        let close_logs = move || {
            broker.replicas.wait_for_appends();
            housekeeping::close(&broker);
            broker.audit.stop();
        };
        let _ = logbus_tasks::spawn_blocking(close_logs).await;
        self.quorum.shutdown().await;
        info!("shutdown completed");
    }
}

/// Refuses configs that this broker cannot honor, and warns about risky ones.
fn validate_config(config: &BrokerConfig) -> Result<(), StartError> {
    validate_authorizer(config)?;
    validate_assignors(config)?;
    for warning in preflight::security_warnings(config) {
        warn!("{warning}");
    }
    Ok(())
}

/// Starts the broker's registration and heartbeats.
fn start_lifecycle(broker: &Broker, endpoints: &Endpoints, incarnation: Uuid) -> Arc<Lifecycle> {
    let interval_ms = u64::try_from(broker.config.broker_heartbeat_interval_ms()).unwrap_or(2000);
    let settings = LifecycleSettings {
        heartbeat_interval: Duration::from_millis(interval_ms),
        registration: broker_registration(broker, endpoints, incarnation),
    };
    let metadata = Arc::clone(&broker.metadata);
    let replicas = Arc::clone(&broker.replicas);
    Lifecycle::start(settings, broker.controller.clone(), metadata, Some(replicas)).0
}

/// Waits until a broker is unfenced, and starts its replication. Returns its sockets, which listen by then. A dedicated
/// controller only waits for a quorum leader.
async fn join_cluster(broker: &Broker, lifecycle: Option<&Lifecycle>, sockets: Bound) -> Result<Listening, StartError> {
    let Some(lifecycle) = lifecycle else {
        _ = broker.controller.leadership().wait_for(|now| now.leader.is_some()).await;
        return Ok(Listening::new());
    };
    let reports = Arc::clone(&broker.directories);
    let metadata = Arc::clone(&broker.metadata);
    logbus_tasks::spawn(directory_reports::run(reports, broker.id, metadata, broker.controller.clone()));
    // Clients and followers connect as soon as they see that the broker is unfenced, which can be before it does.
    lifecycle.wait_until_caught_up().await;
    let sockets = listen(sockets, &broker.config)?;
    _ = lifecycle.state().wait_for(|state| *state == BrokerState::Running).await;
    broker.metadata.wait_unfenced(broker.id).await;
    broker.replicas.started();
    broker.replication.start();
    logbus_tasks::spawn(isr::run(broker.isr_context(), Arc::new(broker.controller.clone())));
    Ok(sockets)
}
