//! Creates the components of a [`Broker`] and connects them.

use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;

use super::StartError;
use super::metadata_plane::MetadataPlane;
use super::settings::page_cache_bound;
use crate::runtime::broker::{Broker, RACK_AWARE_SELECTOR, Settings};
use crate::runtime::cluster::peers::Peers;
use crate::runtime::cluster::peers::security::Outbound;
use crate::runtime::coordinators::coordinator::PartitionLog;
use crate::runtime::coordinators::groups::{CoordinatorSettings, GroupCoordinator};
use crate::runtime::coordinators::producer_ids::ProducerIdManager;
use crate::runtime::coordinators::share_state::ShareCoordinator;
use crate::runtime::coordinators::transactions::{TransactionCoordinator, end_decided};
use crate::runtime::monitoring::clients;
use crate::runtime::monitoring::metrics::Metrics;
use crate::runtime::partitions::replicas::Replicas;
use crate::runtime::partitions::replication::{Replication, ReplicationSettings, fetchers_per_leader};
use crate::runtime::security::access::Access;
use crate::runtime::security::audit::Audit;
use crate::runtime::security::authentication::Authenticator;
use crate::runtime::security::quotas::Quotas;
use crate::runtime::storage::cleaner::Cleaner;
use crate::runtime::storage::directory_reports::DirectoryReports;
use crate::runtime::storage::log_dirs::LogDirs;
use crate::runtime::storage::moves::mover::Mover;
use crate::runtime::storage::tiering::Tiering;
use crate::runtime::support::response_cache::ResponseCache;
use logbus_config::{BrokerConfig, Role};
use logbus_model::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC, TimestampMs};
use logbus_state::fetch_session::{FetchSessions, full_scan_interval_ms, quiet_scan_interval_ms};

/// Idle time after which a fetch session may be evicted for a new one (`FetchSession.scala`).
const FETCH_SESSION_EVICTION_MS: i64 = 120_000;

/// Returns a broker that hosts no partitions yet.
pub(super) async fn assemble(
    config: &Arc<BrokerConfig>,
    dirs: LogDirs,
    metadata_plane: &MetadataPlane,
    to_brokers: Outbound,
    audit: Arc<Audit>,
) -> Result<Arc<Broker>, StartError> {
    let MetadataPlane { metadata, controller, .. } = metadata_plane;
    let replicas = Replicas::new(config.node_id(), dirs, page_cache_bound(config), config.log_writeback_enable());
    if config.has_role(Role::Broker)
        && let Some(tiering) = Tiering::open(config).map_err(StartError::Unsupported)?
    {
        replicas.set_tiering(tiering);
    }
    let peers = Peers::with_security(config, to_brokers.security, Arc::clone(metadata));
    let replication = Replication::with_connector(
        ReplicationSettings { fetchers: fetchers_per_leader(config), ..ReplicationSettings::from_config(config) },
        peers.connector().clone(),
        Arc::clone(&replicas),
        Arc::clone(metadata),
    );
    let reports = Arc::<DirectoryReports>::default();
    let mover = Mover {
        me: config.node_id(),
        replicas: Arc::clone(&replicas),
        metadata: Arc::clone(metadata),
        news: Arc::clone(&reports),
    };
    let offsets_log = PartitionLog::new(Arc::clone(&replicas), OFFSETS_TOPIC, config.offsets_load_buffer_size());
    let groups = GroupCoordinator::new(Arc::new(offsets_log), CoordinatorSettings::from_config(config));
    let transactions_log =
        PartitionLog::new(Arc::clone(&replicas), TRANSACTIONS_TOPIC, config.transactions_load_buffer_size());
    let transactions = TransactionCoordinator::new(Arc::new(transactions_log), config);
    let slots = usize::try_from(config.max_fetch_sessions()).unwrap_or(1000);
    let fetch_wait = i64::from(config.replica_fetch_wait_max_ms());
    let full_scan_ms = full_scan_interval_ms(config.replica_lag_time_max_ms(), fetch_wait);
    let quiet_scan_ms = quiet_scan_interval_ms(config.replica_lag_time_max_ms(), fetch_wait);
    let broker = Arc::new(Broker {
        id: config.node_id(),
        cluster_id: metadata.cluster_id().to_owned(),
        settings: Settings {
            fetch_max_bytes: usize::try_from(config.fetch_max_bytes()).unwrap_or(0),
            rack_aware: config.replica_selector_class() == Some(RACK_AWARE_SELECTOR),
        },
        replicas,
        replication,
        metadata: Arc::clone(metadata),
        controller: controller.clone(),
        directories: reports,
        mover,
        cleaner: Cleaner::default(),
        groups,
        transactions,
        peers,
        producer_ids: ProducerIdManager::new(config.node_id()),
        fetch_sessions: Mutex::new(
            FetchSessions::new(slots, FETCH_SESSION_EVICTION_MS, full_scan_ms).with_quiet_scans(quiet_scan_ms),
        ),
        access: Access::new(config, Arc::clone(&audit)),
        audit,
        quotas: Quotas::new(config),
        logins: Authenticator::begin(config).await.map_err(StartError::Unsupported)?,
        metrics: Arc::new(Metrics::default()),
        response_cache: ResponseCache::default(),
        started: TimestampMs::now(),
        in_force: ArcSwap::from(Arc::clone(config)),
        config: Arc::clone(config),
    });
    broker.configure_directories(&broker.metadata.peek());
    ShareCoordinator::start(&broker);
    logbus_tasks::spawn(clients::run(Arc::downgrade(&broker.metrics)));
    let weak_broker = Arc::downgrade(&broker);
    broker
        .transactions
        .engine()
        .on_served(move |shard| drop(logbus_tasks::spawn(end_decided(weak_broker.clone(), shard))));
    Ok(broker)
}
