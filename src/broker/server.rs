//! Broker startup and shutdown: log directories, the metadata quorum, partitions and listeners.

mod assignors;
mod authorizer;
mod certificates;
mod control_plane;
pub mod preflight;
mod registration;
mod settings;
mod sockets;
mod zookeeper;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle as ThreadHandle;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tracing::{info, warn};

use self::assignors::validate_assignors;
use self::authorizer::validate_authorizer;
use self::certificates::Certificates;
use self::control_plane::ControlPlane;
pub use self::registration::host_name;
use self::registration::{advertised, broker_registration};
use self::settings::{
    connection_limits, controller_settings, file_limit, follow_connection_limits, own_vote, page_cache_bound,
    quorum_settings, static_voter_entry,
};
use self::sockets::{Bound, addresses_of, bind};
use self::zookeeper::refuse_zookeeper_mode;
use super::net::{KernelTls, Listener, NetContext};
use super::runtime::access::Access;
use super::runtime::audit::Audit;
use super::runtime::authentication::{Authenticator, TokenSecret};
use super::runtime::broker::{Broker, RACK_AWARE_SELECTOR, Settings};
use super::runtime::cleaner::{self, Cleaner};
use super::runtime::config_rules::{TableRules, with_dynamic};
use super::runtime::controller::Controller;
use super::runtime::controller_link::ControllerLink;
use super::runtime::coordinator::PartitionLog;
use super::runtime::directory_reports::{self, DirectoryReports};
use super::runtime::groups::{CoordinatorSettings, GroupCoordinator};
use super::runtime::housekeeping;
use super::runtime::lifecycle::{BrokerState, Lifecycle, LifecycleSettings};
use super::runtime::log_dirs::{LogDirError, LogDirs, refuse_tiered_topics};
use super::runtime::metadata::MetadataCache;
use super::runtime::metrics::Metrics;
use super::runtime::moves::mover::Mover;
use super::runtime::peers::Peers;
use super::runtime::producer_ids::ProducerIdManager;
use super::runtime::quorum::{self, OnKafkaVoters, Quorum, QuorumError};
use super::runtime::quotas::Quotas;
use super::runtime::replicas::Replicas;
use super::runtime::replication::{Replication, ReplicationSettings, isr};
use super::runtime::response_cache::ResponseCache;
use super::runtime::share_state::ShareCoordinator;
use super::runtime::transactions::{TransactionCoordinator, end_decided};
use crate::runtime::peers::security::PeerKind;
use logbus_config::{BrokerConfig, Role};
use logbus_log::set_max_open_files;
use logbus_model::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC, TimestampMs, Uuid, address};
use logbus_state::fetch_session::{FetchSessions, full_scan_interval_ms};
use logbus_state::metadata::{MetadataChanges, MetadataImage, MetadataUpdate};

/// How long controlled shutdown may take before the broker stops without having moved its leaderships.
const CONTROLLED_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// Idle time after which a fetch session may be evicted for a new one (`FetchSession.scala`).
const FETCH_SESSION_EVICTION_MS: i64 = 120_000;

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
    #[error("{} is not formatted: run `logbus storage format --config FILE --cluster-id $(logbus storage random-uuid)`", .0.display())]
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
    stop: watch::Sender<bool>,
    listeners: Vec<JoinHandle<()>>,
    threads: Vec<ThreadHandle<()>>,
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
        let config = Arc::new(config);
        limit_open_log_files();
        refuse_zookeeper_mode(&config).map_err(StartError::Unsupported)?;
        let metadata_dir = config.metadata_log_dir();
        let meta = logbus_log::files::MetaProperties::read(&metadata_dir)
            .map_err(LogDirError::from)?
            .ok_or_else(|| StartError::NotFormatted(metadata_dir.clone()))?;
        refuse_tiered_topics(&config).map_err(StartError::Unsupported)?;
        let mut certificates = Certificates::open(&config)?;
        let to_controllers = certificates.outbound(PeerKind::Controllers);
        let to_brokers = certificates.outbound(PeerKind::Brokers);
        let settings = quorum_settings(&config, &meta.cluster_id, meta.directory_id.unwrap_or(Uuid::ZERO));
        let servers = config.controller_quorum_bootstrap_servers().to_vec();
        let on_kafka_voters =
            if config.quorum_handover_enable() { OnKafkaVoters::HandOver } else { OnKafkaVoters::Exit };
        if config.has_role(Role::Controller) && on_kafka_voters == OnKafkaVoters::Exit {
            quorum::refuse_kafka_voters(&settings, &to_controllers, &servers).await.map_err(StartError::Unsupported)?;
        }
        let dirs = LogDirs::open(&config.log_dirs(), &metadata_dir, config.node_id(), &meta.cluster_id)?;
        // The metadata directory may be separate from the log directories.
        logbus_log::files::free_space_for_startup(&metadata_dir);
        validate_authorizer(&config)?;
        validate_assignors(&config)?;
        for warning in config.security_warnings() {
            warn!("{warning}");
        }
        let audit = Audit::begin(&config).map_err(StartError::Unsupported)?;
        let (controller_sockets, sockets) = bind(&config).await?;
        let (controller_addresses, mut addresses) = (addresses_of(&controller_sockets)?, addresses_of(&sockets)?);
        let control_plane = ControlPlane::start()?;
        let controller_sockets = control_plane.adopt(controller_sockets)?;
        let is_broker = config.has_role(Role::Broker);

        let metadata = MetadataCache::new(meta.cluster_id.clone(), MetadataImage::default());
        let publisher = Arc::clone(&metadata);
        let publish = move |update| publisher.publish(update);
        let mut registration = None;
        let (quorum, local): (Arc<dyn Quorum>, _) = if config.has_role(Role::Controller) {
            let starting =
                quorum::start_controller_with(on_kafka_voters, &settings, &to_controllers, servers, Arc::new(publish));
            let (adaptive, image) = control_plane.enter_async(starting).await?;
            metadata.seed(image);
            let quorum: Arc<dyn Quorum> = adaptive;
            let rules = TableRules::new((*config).clone());
            let settings = controller_settings(&config, &meta.cluster_id, metadata_dir, &controller_addresses);
            registration = Some(settings.registration.clone());
            let (controller, _) =
                control_plane.enter(|| Controller::start(settings, rules, Arc::clone(&quorum), Arc::clone(&metadata)));
            (quorum, Some(controller.with_token_secret(TokenSecret::from_config(&config))))
        } else {
            let (observer, image) =
                control_plane.enter(|| quorum::start_observer(&settings, &to_controllers, servers, publish))?;
            metadata.seed(image);
            let quorum: Arc<dyn Quorum> = observer;
            (quorum, None)
        };
        let request_timeout =
            Duration::from_millis(u64::try_from(config.broker_session_timeout_ms() / 2).unwrap_or(4500));
        let controller =
            ControllerLink::open(local, Arc::clone(&quorum), &to_controllers, config.node_id(), request_timeout);
        tokio::spawn(controller.clone().monitor_outages());

        let replicas = Replicas::new(config.node_id(), dirs, page_cache_bound(&config));
        let replication = Replication::with_security(
            ReplicationSettings::from_config(&config),
            to_brokers.security.clone(),
            Arc::clone(&replicas),
            Arc::clone(&metadata),
        );
        let reports = Arc::<DirectoryReports>::default();
        let mover = Mover {
            me: config.node_id(),
            replicas: Arc::clone(&replicas),
            metadata: Arc::clone(&metadata),
            news: Arc::clone(&reports),
        };
        let offsets_log = PartitionLog::new(Arc::clone(&replicas), OFFSETS_TOPIC, config.offsets_load_buffer_size());
        let groups = GroupCoordinator::new(Arc::new(offsets_log), CoordinatorSettings::from_config(&config));
        let transactions_log =
            PartitionLog::new(Arc::clone(&replicas), TRANSACTIONS_TOPIC, config.transactions_load_buffer_size());
        let transactions = TransactionCoordinator::new(Arc::new(transactions_log), &config);
        let slots = usize::try_from(config.max_fetch_sessions()).unwrap_or(1000);
        let fetch_wait = i64::from(config.replica_fetch_wait_max_ms());
        let full_scan_ms = full_scan_interval_ms(config.replica_lag_time_max_ms(), fetch_wait);
        let broker = Arc::new(Broker {
            id: config.node_id(),
            cluster_id: meta.cluster_id,
            settings: Settings {
                fetch_max_bytes: usize::try_from(config.fetch_max_bytes()).unwrap_or(0),
                rack_aware: config.replica_selector_class() == Some(RACK_AWARE_SELECTOR),
            },
            replicas,
            replication,
            metadata: Arc::clone(&metadata),
            controller: controller.clone(),
            directories: reports,
            mover,
            cleaner: Cleaner::default(),
            groups,
            transactions,
            peers: Peers::with_security(&config, to_brokers.security, Arc::clone(&metadata)),
            producer_ids: ProducerIdManager::new(config.node_id()),
            fetch_sessions: Mutex::new(FetchSessions::new(slots, FETCH_SESSION_EVICTION_MS, full_scan_ms)),
            access: Access::new(&config, Arc::clone(&audit)),
            audit,
            quotas: Quotas::new(&config),
            logins: Authenticator::begin(&config).await.map_err(StartError::Unsupported)?,
            metrics: Arc::new(Metrics::default()),
            response_cache: ResponseCache::default(),
            started: TimestampMs::now(),
            in_force: ArcSwap::from(Arc::clone(&config)),
            config: Arc::clone(&config),
        });
        broker.configure_directories(&broker.metadata.peek());
        ShareCoordinator::start(&broker);
        let weak_broker = Arc::downgrade(&broker);
        broker
            .transactions
            .engine()
            .on_served(move |shard| drop(tokio::spawn(end_decided(weak_broker.clone(), shard))));
        follow_metadata(&broker)?;

        let (stop, stopped) = watch::channel(false);
        let context = Arc::new(NetContext::new(
            connection_limits(&config),
            Arc::clone(&broker.metrics),
            broker.replicas.page_cache().cloned(),
        ));
        tokio::spawn(follow_connection_limits(Arc::clone(&broker), Arc::clone(&context)));
        // Apply dynamic TLS configs before the first connection, because they override the properties file.
        certificates.reload_if_changed(&with_dynamic(&config, &broker.metadata.peek(), broker.id), false);
        broker.peers.set_listener_tls(certificates.all());
        let listeners_tls = certificates.all();
        tokio::spawn(certificates.watch(Arc::clone(&broker)));
        let kernel_tls = if config.ssl_ktls_enable() && !listeners_tls.is_empty() { KernelTls::probe() } else { None };
        if kernel_tls.is_some() {
            info!("using kernel TLS (kTLS) for outgoing TLS 1.3 data");
        }
        let listen = |sockets: Bound| {
            let serve = |(name, socket): (String, _)| {
                let tls = listeners_tls.iter().find(|(known, _)| *known == name).map(|(_, tls)| Arc::clone(tls));
                let listener = Listener::new(name, socket).with_tls(tls).with_kernel_tls(kernel_tls);
                tokio::spawn(listener.run(Arc::clone(&broker), Arc::clone(&context), stopped.clone()))
            };
            sockets.into_iter().map(serve).collect::<Vec<_>>()
        };
        let advertised = if is_broker {
            advertised(&config, &addresses).iter().map(|l| address(&l.host, l.port)).collect()
        } else {
            registration.iter().flat_map(|own| &own.end_points).map(|e| address(&e.host, e.port)).collect()
        };
        // Start the controller listeners first. Other voters and brokers need them before this node can become ready.
        let mut listeners = control_plane.enter(|| listen(controller_sockets));
        if let Some(own) = registration {
            tokio::spawn(controller.clone().keep_vote(own_vote(&config, &settings, &own)));
            if let Some(voter) = static_voter_entry(&settings) {
                let id = broker.cluster_id.clone();
                tokio::spawn(controller.clone().report_directory_id(voter, id, Arc::clone(&metadata)));
            }
            tokio::spawn(controller.clone().keep_registered(own, Arc::clone(&metadata)));
        }
        let lifecycle = if is_broker {
            let registration = broker_registration(&broker, &addresses);
            let heartbeat_interval =
                Duration::from_millis(u64::try_from(config.broker_heartbeat_interval_ms()).unwrap_or(2000));
            let settings = LifecycleSettings { heartbeat_interval, registration };
            let (lifecycle, _) = control_plane
                .enter(|| Lifecycle::start(settings, controller, metadata, Some(Arc::clone(&broker.replicas))));
            let mut state = lifecycle.state();
            unless_failed(&*quorum, async { _ = state.wait_for(|state| *state == BrokerState::Running).await }).await?;
            broker.metadata.wait_unfenced(broker.id).await;
            broker.replicas.started();
            broker.replication.start();
            let reports = Arc::clone(&broker.directories);
            let (id, link) = (broker.id, broker.controller.clone());
            tokio::spawn(directory_reports::run(reports, id, Arc::clone(&broker.metadata), link));
            tokio::spawn(isr::run(broker.isr_context(), Arc::new(broker.controller.clone())));
            listeners.extend(listen(sockets));
            Some(lifecycle)
        } else {
            addresses.clear();
            let mut leadership = quorum.leadership();
            unless_failed(&*quorum, async { _ = leadership.wait_for(|now| now.leader.is_some()).await }).await?;
            None
        };
        crate::runtime::config_warnings::start(&broker);
        let mut threads = vec![start_housekeeping(&broker)?];
        threads.push(start_cleaner(&broker)?);
        threads.extend(start_movers(&broker)?);
        Ok(Server {
            broker,
            addresses,
            controller_addresses,
            advertised,
            lifecycle,
            quorum,
            stop,
            listeners,
            threads,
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

    /// Resolves with the reason when the broker has failed permanently.
    pub async fn failed(&self) -> String {
        self.quorum.failed().await
    }

    /// Performs a controlled shutdown: moves leadership away, closes client connections, then closes the logs and marks
    /// the shutdown as clean.
    pub async fn stop(mut self) {
        info!("shutting down");
        if let Some(lifecycle) = &self.lifecycle
            && self.broker.config.controlled_shutdown_enable()
        {
            match tokio::time::timeout(CONTROLLED_SHUTDOWN_TIMEOUT, lifecycle.leave()).await {
                Ok(_) => info!("controlled shutdown finished"),
                Err(_) => info!("controlled shutdown timed out; shutting down anyway"),
            }
        }
        // Transfer quorum leadership while the listeners are open, because the new leader announces itself through
        // them.
        self.quorum.hand_over().await;
        let _ = self.stop.send(true);
        for listener in self.listeners.drain(..) {
            let _ = listener.await;
        }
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
            let _ = tokio::task::spawn_blocking(move || thread.join()).await;
        }
        let broker = Arc::clone(&self.broker);
        let close_logs = move || {
            housekeeping::close(&broker);
            broker.audit.stop();
        };
        let _ = tokio::task::spawn_blocking(close_logs).await;
        self.quorum.shutdown().await;
        info!("shutdown completed");
    }
}

/// Waits for a step of the startup that needs the quorum.
async fn unless_failed(quorum: &dyn Quorum, step: impl Future<Output = ()>) -> Result<(), StartError> {
    tokio::select! {
        () = step => Ok(()),
        reason = quorum.failed() => Err(QuorumError::Engine(reason).into()),
    }
}

fn metadata_update(old: &MetadataImage, new: MetadataImage) -> MetadataUpdate {
    let changes = MetadataChanges::between(old, &new);
    MetadataUpdate { old: Arc::new(old.clone()), new: Arc::new(new), changes }
}

/// Applies the initial image and then every metadata update, on a dedicated thread because opening logs does disk I/O.
fn follow_metadata(broker: &Arc<Broker>) -> io::Result<()> {
    let (image, mut updates) = broker.metadata.subscribe();
    let broker = Arc::clone(broker);
    let runtime = tokio::runtime::Handle::current();
    std::thread::Builder::new().name("metadata".to_owned()).spawn(move || {
        let _runtime = runtime.enter();
        let offset = image.offset();
        broker.apply(&metadata_update(&MetadataImage::default(), (*image).clone()));
        broker.metadata.served_up_to(offset);
        while let Some(update) = updates.blocking_recv() {
            broker.apply(&update);
            broker.metadata.served_up_to(update.new.offset());
        }
    })?;
    Ok(())
}

fn start_housekeeping(broker: &Arc<Broker>) -> io::Result<ThreadHandle<()>> {
    let (broker, runtime) = (Arc::clone(broker), tokio::runtime::Handle::current());
    std::thread::Builder::new().name("housekeeping".to_owned()).spawn(move || housekeeping::run(&broker, &runtime))
}

fn start_cleaner(broker: &Arc<Broker>) -> io::Result<ThreadHandle<()>> {
    let broker = Arc::clone(broker);
    std::thread::Builder::new().name("cleaner".to_owned()).spawn(move || cleaner::threads::run(&broker))
}

/// Starts the threads that move replicas between log directories: one per directory unless configured otherwise
/// (`ReplicaManager.getNumAlterLogDirsThreads`), and none if there is only one directory.
fn start_movers(broker: &Arc<Broker>) -> io::Result<Vec<ThreadHandle<()>>> {
    let has_multiple_dirs = broker.replicas.dirs().iter().nth(1).is_some();
    let threads = if has_multiple_dirs { broker.config.num_replica_alter_log_dirs_threads() } else { 0 };
    let start = |_| {
        let mover = broker.mover.clone();
        std::thread::Builder::new().name("mover".to_owned()).spawn(move || mover.run())
    };
    (0..threads).map(start).collect()
}

/// Limits idle log files to half of the process's open file limit, leaving the rest for connections.
fn limit_open_log_files() {
    set_max_open_files(file_limit() / 2);
}
