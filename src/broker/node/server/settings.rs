//! Conversion of the broker config into the settings of each component.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tracing::info;

use super::registration::{Endpoints, controller_registration};
use crate::net::{ConnectionLimits, ListenerLimits, NetContext};
use crate::runtime::broker::Broker;
use crate::runtime::cluster::controller::ControllerSettings;
use crate::runtime::cluster::controller_link::OwnVote;
use crate::runtime::cluster::default_replication;
use crate::runtime::cluster::quorum::{QuorumSettings, Voter};
use crate::runtime::security::quotas;
use crate::runtime::storage::page_cache::{self, PageCacheBound};
use crate::runtime::support::memory;
use logbus_config::BrokerConfig;
use logbus_log::storage::VoterEndpoint;
use logbus_model::{BrokerId, Uuid};
use logbus_state::metadata::ConfigKind;
use logbus_wire::records::metadata::{ControllerEndpoint, RegisterControllerRecord};

/// Parses the `id@host:port` entries of `controller.quorum.voters`. The config table has already validated their
/// format.
fn static_voters(config: &BrokerConfig) -> Vec<Voter> {
    let listener = config.listeners().iter().find(|l| config.is_controller_listener(&l.name));
    let name = listener.map_or("CONTROLLER", |l| &l.name);
    let voter = |text: &String| {
        let (id, address) = text.split_once('@')?;
        let (host, port) = address.rsplit_once(':')?;
        let endpoint = VoterEndpoint { listener: name.to_owned(), host: host.to_owned(), port: port.parse().ok()? };
        Some(Voter { id: BrokerId(id.trim().parse().ok()?), directory_id: Uuid::ZERO, endpoints: vec![endpoint] })
    };
    config.controller_quorum_voters().iter().filter_map(voter).collect()
}

/// Returns the process's limit on open files.
pub(super) fn file_limit() -> usize {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current.unwrap_or(u64::MAX);
    usize::try_from(limit).unwrap_or(usize::MAX)
}

pub(super) fn page_cache_bound(config: &BrokerConfig) -> Option<Arc<PageCacheBound>> {
    let host_reclaims_memory =
        logbus_platform::system::virtio_devices().is_some_and(page_cache::host_takes_back_free_memory);
    let bytes = page_cache::bound(config.log_cache_bytes(), host_reclaims_memory, memory::available())?;
    if config.log_cache_bytes() < 0 {
        info!(
            bytes,
            "limiting page cache use because the VM host reclaims free memory; set log.cache.bytes=0 to leave it to \
             the kernel"
        );
    }
    Some(Arc::new(PageCacheBound::new(bytes)))
}

pub(super) fn controller_settings(
    config: &BrokerConfig,
    cluster_id: &str,
    metadata_dir: PathBuf,
    endpoints: &Endpoints,
) -> ControllerSettings {
    ControllerSettings {
        cluster_id: cluster_id.to_owned(),
        metadata_dir,
        registration: controller_registration(config, endpoints),
        defaults: default_replication::configured(config),
        session_timeout_ms: i64::from(config.broker_session_timeout_ms()),
    }
}

/// Returns this node's desired voter entry, with the endpoints of its controller registration.
pub(super) fn own_vote(config: &BrokerConfig, settings: &QuorumSettings, own: &RegisterControllerRecord) -> OwnVote {
    let endpoint =
        |e: &ControllerEndpoint| VoterEndpoint { listener: e.name.clone(), host: e.host.clone(), port: e.port };
    OwnVote {
        voter: Voter {
            id: settings.node_id,
            directory_id: settings.directory_id,
            endpoints: own.end_points.iter().map(endpoint).collect(),
        },
        is_stated: config.advertised_controller_listeners().iter().all(|l| !l.is_wildcard() && l.port != 0),
        joins: config.controller_quorum_auto_join_enable(),
        bootstrap: config.controller_quorum_bootstrap_servers().to_vec(),
        cluster_id: settings.cluster_id.clone(),
    }
}

pub(super) fn quorum_settings(config: &BrokerConfig, cluster_id: &str, directory_id: Uuid) -> QuorumSettings {
    let unsigned = |n: i64| u64::try_from(n).unwrap_or(0);
    QuorumSettings {
        cluster_id: cluster_id.to_owned(),
        node_id: config.node_id(),
        directory_id,
        metadata_dir: config.metadata_log_dir(),
        static_voters: static_voters(config),
        segment_bytes: unsigned(i64::from(config.metadata_log_segment_bytes())),
        snapshot_after_bytes: unsigned(config.metadata_log_max_record_bytes_between_snapshots()),
        snapshot_after_ms: unsigned(config.metadata_log_max_snapshot_interval_ms()),
        election_timeout_ms: unsigned(i64::from(config.controller_quorum_election_timeout_ms())),
        fetch_timeout_ms: unsigned(i64::from(config.controller_quorum_fetch_timeout_ms())),
    }
}

/// Returns this node's static voter entry with its directory id, if it is a static voter.
pub(super) fn static_voter_entry(settings: &QuorumSettings) -> Option<Voter> {
    let own = settings.static_voters.iter().find(|voter| voter.id == settings.node_id)?;
    Some(Voter { directory_id: settings.directory_id, ..own.clone() })
}

pub(super) fn connection_limits(config: &BrokerConfig) -> ConnectionLimits {
    let count = |n: i32| usize::try_from(n).unwrap_or(usize::MAX);
    let rate = |n: i32| u32::try_from(n).ok().filter(|n| *n < i32::MAX as u32);
    // Keep some file descriptors for logs, because failing to open a log counts as a disk failure.
    let connection_cap = file_limit() / 8 * 7;
    let broker_listeners = config.listeners().iter().filter(|l| !config.is_controller_listener(&l.name)).count();
    let inter_broker = config.inter_broker_listener_name();
    let listener = |l: &logbus_config::Listener| {
        let number =
            |name| config.listener_value(&l.name, name).and_then(|text| text.trim().parse().ok()).unwrap_or(i32::MAX);
        ListenerLimits {
            name: l.name.clone(),
            max_connections: count(number("max.connections")).min(connection_cap),
            max_creation_rate: rate(number("max.connection.creation.rate")),
            is_for_nodes: config.is_controller_listener(&l.name)
                || (broker_listeners > 1 && l.name.eq_ignore_ascii_case(&inter_broker)),
        }
    };
    // In Kafka, -1 means unlimited request memory. Here it means at most 256 MiB, so that no load can grow the process
    // without bound.
    let memory = u64::try_from(config.queued_max_request_bytes())
        .unwrap_or_else(|_| memory::default_request_bytes(memory::available()));
    ConnectionLimits {
        max_frame_bytes: config.socket_request_max_bytes(),
        max_connections: count(config.max_connections()).min(connection_cap),
        max_connections_per_ip: count(config.max_connections_per_ip()),
        max_creation_rate: rate(config.max_connection_creation_rate()),
        listeners: config.listeners().iter().map(listener).collect(),
        span: quotas::span(config),
        max_idle: Duration::from_millis(u64::try_from(config.connections_max_idle_ms()).unwrap_or(u64::MAX >> 20)),
        request_memory: usize::try_from(memory).unwrap_or(usize::MAX),
    }
}

/// Interval between lookups of the host names in `max.connections.per.ip.overrides`.
const HOST_REFRESH_INTERVAL: Duration = Duration::from_secs(30);

/// Applies dynamic changes to the connection limits, and to the addresses of the hosts that they name.
pub(super) async fn follow_connection_limits(broker: Arc<Broker>, context: Arc<NetContext>) {
    let (image, mut updates) = broker.metadata.subscribe();
    let mut offset = image.offset();
    drop(image);
    let mut next_refresh = tokio::time::Instant::now() + HOST_REFRESH_INTERVAL;
    loop {
        broker.metadata.wait_served(offset).await;
        let limits = connection_limits(&broker.in_force.load());
        context.per_ip.configure(&broker.in_force).await;
        context.set_connections(&limits);
        offset = loop {
            let Ok(update) = tokio::time::timeout_at(next_refresh, updates.recv()).await else {
                context.per_ip.refresh().await;
                next_refresh = tokio::time::Instant::now() + HOST_REFRESH_INTERVAL;
                continue;
            };
            let Some(update) = update else { return };
            if update.changes.configs.iter().any(|resource| resource.kind == ConfigKind::Broker) {
                break update.new.offset();
            }
        };
    }
}
