//! Connection selection, and failover when brokers are unreachable.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{Cluster, GROUP, MetadataCache, TRANSACTION, Target};
use crate::metadata::{Broker, Topics};
use crate::unresponsive::{DEFAULT_RESPONSE_TIMEOUT, NO_FALLBACK_FACTOR};
use crate::{BoxFuture, Capability, ClientConfig, ClientError, Connection, Result};
use logbus_model::ErrorCode;
use logbus_tasks::JoinSet;

impl Cluster {
    /// Returns the connection for requests to `target`.
    ///
    /// # Errors
    /// [`ClientError`] if the broker cannot be found or reached.
    pub fn connection<'a>(&'a self, target: Target<'a>) -> BoxFuture<'a, Result<Connection>> {
        Box::pin(self.connect_to(target))
    }

    async fn connect_to(&self, target: Target<'_>) -> Result<Connection> {
        match target {
            Target::Any => self.any().await,
            Target::Controller => self.controller().await,
            Target::Broker(id) => self.broker(id).await,
            Target::Group(group) => {
                let id = self.find_coordinator(GROUP, group).await?;
                self.broker(id).await
            }
            Target::Transaction(transactional_id) => {
                let id = self.find_coordinator(TRANSACTION, transactional_id).await?;
                self.broker(id).await
            }
        }
    }
}

impl Cluster {
    pub(super) async fn dedicated_connection(&self, target: Target<'_>) -> Result<Connection> {
        let address = self.connection(target).await?.address().to_owned();
        let known =
            self.inner.dedicated.lock().get(&address).filter(|c| !c.is_closed() && !c.has_abandoned_request()).cloned();
        if let Some(connection) = known {
            return Ok(connection);
        }

        let cluster = self.clone();
        let target = address.clone();
        let opening = async move {
            let connection = Connection::open(&target, cluster.config()).await?;
            cluster.inner.dedicated.lock().insert(target, connection.clone());
            Ok(connection)
        };
        detached(&address, Box::pin(opening)).await
    }
}

impl Cluster {
    /// Returns the connection for admin requests, which go to the broker that Metadata reports as controller. In a
    /// KRaft cluster every broker forwards them, so the first connection is used until a response has NOT_CONTROLLER.
    /// With ZooKeeper, only the controller accepts them.
    pub(super) async fn controller(&self) -> Result<Connection> {
        let entry = self.any().await?;
        let controller = {
            let view = self.inner.cache.lock();
            // A client that waits for unresponsive brokers must not pick one at random.
            let prefers_entry = view.brokers.is_empty() || self.inner.config.retries_outages();
            if prefers_entry && !view.must_find_controller && entry.versions().supports(Capability::KRaft) {
                return Ok(entry);
            }
            view.controller
        };
        let controller =
            if controller < 0 { self.fetch_metadata_from(&entry, Topics::None).await?.controller } else { controller };
        if controller < 0 {
            return Ok(entry);
        }
        match self.broker(controller).await {
            // In a KRaft cluster the reported controller is a random broker, which may be down or unresponsive by now.
            Err(e) if e.is_outage() && self.inner.config.patience.is_some() => Ok(entry),
            Err(e) if e.is_unreachable_from_here() && entry.versions().supports(Capability::KRaft) => Ok(entry),
            response => response,
        }
    }

    pub(super) async fn any(&self) -> Result<Connection> {
        if self.inner.config.retries_outages() { self.wait_for_any().await } else { self.find_any().await }
    }

    pub(super) async fn find_any(&self) -> Result<Connection> {
        let entry = self.inner.cache.lock().preferred_address.clone();
        if let Some(address) = entry
            && let Ok(connection) = self.open(&address).await
        {
            return Ok(connection);
        }
        let known: Vec<String> = self.inner.cache.lock().brokers.values().map(Broker::address).collect();
        let mut addresses = self.inner.config.bootstrap.clone();
        addresses.extend(known.into_iter().filter(|known| !self.inner.config.bootstrap.contains(known)));
        let response_timeout = self.inner.config.patience;
        let retries_timeouts = response_timeout.is_none() && !self.inner.config.retries_outages();
        let mut backoff = self.backoff();
        let (address, connection) = loop {
            let found = match addresses.len() {
                0 | 1 => self.connect_in_order(addresses.clone()).await,
                _ => {
                    self.connect_staggered(addresses.clone(), response_timeout.unwrap_or(DEFAULT_RESPONSE_TIMEOUT))
                        .await
                }
            };
            match found {
                Err(ClientError::TimedOut { .. }) if retries_timeouts && backoff.pause().await => {}
                found => break found?,
            }
        };
        self.inner.cache.lock().preferred_address = Some(address);
        Ok(connection)
    }

    /// Tries the addresses in order and returns the first connection that succeeds.
    async fn connect_in_order(&self, addresses: Vec<String>) -> Result<(String, Connection)> {
        let mut failures = Failures::default();
        // Wait longer when there is no other broker to fall back to.
        let response_timeout = self.inner.config.patience.map(|response_timeout| response_timeout * NO_FALLBACK_FACTOR);
        for address in addresses {
            match self.open_within(&address, response_timeout).await {
                Ok(connection) => return Ok((address, connection)),
                Err(e) => failures.add(e)?,
            }
        }
        Err(failures.into())
    }

    /// Returns the first connection that succeeds. Each address gets a head start before the next is tried in parallel.
    async fn connect_staggered(
        &self,
        addresses: Vec<String>,
        response_timeout: Duration,
    ) -> Result<(String, Connection)> {
        let mut failures = Failures::default();
        let mut waiting = addresses.into_iter();
        let mut attempts = JoinSet::new();
        loop {
            if let Some(address) = waiting.next() {
                let cluster = self.clone();
                attempts.spawn(async move {
                    let opened = cluster.open(&address).await;
                    (address, opened)
                });
            }
            let head_start =
                if waiting.len() > 0 { response_timeout / NO_FALLBACK_FACTOR } else { self.inner.config.api_timeout };
            let done = match tokio::time::timeout(head_start, attempts.join_next()).await {
                Err(_) if waiting.len() > 0 => continue,
                Ok(Some(Ok(done))) => done,
                _ => return Err(failures.into()),
            };
            match done {
                (address, Ok(connection)) => {
                    // Let the other attempts finish. They detect unresponsive brokers, which later requests need to
                    // know.
                    attempts.detach_all();
                    return Ok((address, connection));
                }
                (_, Err(e)) => failures.add(e)?,
            }
        }
    }

    pub(super) async fn broker(&self, id: i32) -> Result<Connection> {
        let known = |view: &MetadataCache| view.brokers.get(&id).map(Broker::address);
        let mut address = known(&self.inner.cache.lock());
        let origin = self.inner.config.network().origin.as_ref();
        if address.as_ref().is_none_or(|address| origin.is_some_and(|origin| origin.needs_cluster_id(address))) {
            self.fetch_metadata_from(&self.any().await?, Topics::None).await?;
            address = known(&self.inner.cache.lock()).or(address);
        }
        let address = address.ok_or_else(|| {
            let message = Some(format!("broker {id} is not registered or is fenced"));
            ClientError::refused(
                format!("cannot send a request to broker {id}"),
                ErrorCode::BrokerNotAvailable,
                message,
            )
        })?;
        match self.unless_fenced(&address, Box::pin(self.open(&address))).await {
            Err(error) => Err(Box::pin(self.explain_unreachable(&address, error)).await),
            Ok(connection) if self.inner.config.route().is_mapped(&address) => {
                Box::pin(self.check_mapping(id, connection)).await
            }
            opened => opened,
        }
    }

    pub(super) async fn open(&self, address: &str) -> Result<Connection> {
        self.open_within(address, self.inner.config.patience).await
    }

    async fn open_within(&self, address: &str, response_timeout: Option<Duration>) -> Result<Connection> {
        let slot = Arc::clone(self.inner.slots.lock().entry(address.to_owned()).or_default());
        let mut slot = slot.lock_owned().await;
        let may_queue = response_timeout.is_none() && !self.inner.config.retries_outages();
        if let Some(connection) = slot.as_ref().filter(|c| !c.is_closed() && (may_queue || !c.has_abandoned_request()))
        {
            return Ok(connection.clone());
        }

        let cluster = self.clone();
        let target = address.to_owned();
        detached(address, Box::pin(async move { cluster.reconnect(&mut slot, &target, response_timeout).await })).await
    }

    /// Opens a connection and stores it in `slot`, unless the broker was recently found unresponsive.
    async fn reconnect(
        &self,
        slot: &mut Option<Connection>,
        address: &str,
        response_timeout: Option<Duration>,
    ) -> Result<Connection> {
        let Some(response_timeout) = response_timeout else {
            return Ok(slot.insert(Connection::open(address, &self.inner.config).await?).clone());
        };
        if let Some(since) = slot.take().and_then(|connection| connection.unresponsive_since()) {
            self.inner.unresponsive.mark_unresponsive(address, since);
        }
        if let Some(silent) = self.inner.unresponsive.recent_error(address) {
            return Err(silent);
        }
        let started = Instant::now();
        let config = ClientConfig { patience: Some(response_timeout), ..self.inner.config.clone() };
        let opened = Connection::open(address, &config).await;
        self.inner.unresponsive.record_attempt(address, started, response_timeout.min(config.connect_timeout), &opened);
        Ok(slot.insert(opened?).clone())
    }
}

/// Opens a connection in a task. On a slow link, a caller may give up first, and the next one must not start from scratch.
async fn detached(address: &str, opening: BoxFuture<'static, Result<Connection>>) -> Result<Connection> {
    let opened = logbus_tasks::spawn(opening).await;
    opened.map_err(|error| ClientError::unreachable(address, error.to_string()))?
}

/// The errors from trying several addresses.
#[derive(Default)]
struct Failures {
    tried: Vec<(String, crate::FailureReason)>,
    unresponsive: Option<ClientError>,
}

impl Failures {
    /// Records a failure. Returns the error at once if trying another address would not help.
    fn add(&mut self, error: ClientError) -> Result<()> {
        match error {
            ClientError::Unreachable { tried } => self.tried.extend(tried),
            // The broker accepts connections but does not respond, or it disconnects. Another broker may be healthy.
            e if e.is_unreachable() => self.unresponsive = Some(e),
            e => return Err(e),
        }
        Ok(())
    }
}

impl From<Failures> for ClientError {
    fn from(failures: Failures) -> ClientError {
        failures.unresponsive.unwrap_or(ClientError::Unreachable { tried: failures.tried })
    }
}
