//! Distinguishes advertised addresses that do not work from this machine from brokers that are down.
//!
//! A bootstrap server that responds is one of the listed brokers. If none of their addresses accepts a connection, the
//! fault is in the way to them, and neither waiting nor a restart helps.

use std::time::{Duration, Instant};

use super::Cluster;
use crate::unresponsive::DEFAULT_RESPONSE_TIMEOUT;
use crate::{At, ClientError, Connection, Result, Target, Topics};
use logbus_tasks::JoinSet;

/// Time for which a failed search is not repeated.
const RECHECK_DELAY: Duration = Duration::from_secs(5);

/// What is known about the advertised addresses.
#[derive(Default)]
pub(super) enum Advertised {
    #[default]
    Unknown,
    /// At least one has accepted a connection, so a later failure is an outage.
    Reachable,
    /// None accepted a connection at this time.
    Unreachable(Instant),
}

impl Cluster {
    /// Fails if the leader of one of these partitions is unreachable only from this machine. This finds the cause after
    /// a lookup has reported the partitions as unavailable.
    pub async fn check_way_to_leaders(&self, partitions: &[At]) -> Result<()> {
        for leader in self.by_leader(partitions, |(topic, index)| (topic, *index)).0.into_keys() {
            match self.connection(Target::Broker(leader)).await {
                Err(error) if error.is_unreachable_from_here() => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Fails if the user has mapped the address of broker `id` to another broker, for example by swapping two ports.
    pub(super) async fn check_mapping(&self, id: i32, connection: Connection) -> Result<Connection> {
        let config = &self.inner.config;
        let cluster_id = config.network().origin.as_ref().and_then(|origin| origin.cluster_id());
        if connection.accepts_mapping(id, cluster_id).await? {
            return Ok(connection);
        }
        let address = connection.address();
        let why = format!("it is mapped to {}, which is not broker {id}", config.route().target(address));
        Err(ClientError::unreachable_from_here(address, &why))
    }

    /// Adds the diagnosis to the failure of a connection to the advertised `address`.
    pub(super) async fn explain_unreachable(&self, address: &str, error: ClientError) -> ClientError {
        if !error.is_outage() || self.inner.config.in_process.is_some() {
            return error;
        }
        let mut advertised = self.inner.advertised.lock().await;
        match *advertised {
            Advertised::Reachable => {}
            Advertised::Unreachable(at) if at.elapsed() < RECHECK_DELAY => {}
            _ => *advertised = self.try_advertised().await.unwrap_or_default(),
        }
        match *advertised {
            Advertised::Unreachable(_) => ClientError::unreachable_from_here(address, &error.failure_reason().error),
            _ => error,
        }
    }

    /// Returns `None` if the cluster does not respond either.
    async fn try_advertised(&self) -> Option<Advertised> {
        let preferred = {
            let cache = self.inner.cache.lock();
            let preferred = cache.preferred_address.clone()?;
            if cache.brokers.values().any(|broker| broker.address() == preferred) {
                return Some(Advertised::Reachable);
            }
            preferred
        };
        let entry = self.open(&preferred).await.ok()?;
        let brokers = self.fetch_metadata_from(&entry, Topics::None).await.ok()?.brokers;
        let timeouts = self.inner.config.socket_timeouts(self.inner.config.patience.or(Some(DEFAULT_RESPONSE_TIMEOUT)));
        let mut attempts = JoinSet::new();
        for broker in brokers.values() {
            let route = self.inner.config.route().clone();
            let address = broker.address();
            attempts.spawn(async move { route.connect(&address, timeouts).await.is_ok() });
        }
        while let Some(is_open) = attempts.join_next().await {
            if is_open.ok()? {
                return Some(Advertised::Reachable);
            }
        }
        // A response on the same connection shows that its broker was running all along.
        let now = self.fetch_metadata_from(&entry, Topics::None).await.ok()?.brokers;
        (!now.is_empty() && now == brokers).then(|| Advertised::Unreachable(Instant::now()))
    }
}
