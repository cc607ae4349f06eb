//! Connections to other brokers, for requests between coordinators and partition leaders, and the TLS state of this
//! node's listeners.

pub(crate) mod adaptive_timeout;
pub(crate) mod channel;
pub(crate) mod connector;
mod controller_certificates;
mod failure_log;
pub mod listeners;
mod pool;
pub mod security;
pub(crate) mod stores;

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use parking_lot::Mutex;

use self::channel::Channel;
use self::connector::Connector;
use self::pool::{Pool, State};
use self::security::{Outbound, PeerKind};
use self::stores::Stores;
use super::metadata::MetadataCache;
use logbus_client::{BoxFuture, ClientError, Connection, Security};
use logbus_config::BrokerConfig;
use logbus_credentials::{Certificate, ListenerTls};
use logbus_model::{BrokerId, address};
use logbus_wire::api::ApiKey;
use logbus_wire::schema::Request;

/// The TLS state of this node's listeners, by name. An entry is replaced when its certificate is reloaded.
pub(crate) type ListenersTls = Vec<(String, Arc<ArcSwap<ListenerTls>>)>;

/// Connections to other brokers.
#[derive(Debug)]
pub struct Peers {
    metadata: Arc<MetadataCache>,
    connector: Connector,
    /// By broker and API key, so that stuck markers cannot use up the connections for verifications.
    channels: Mutex<HashMap<(BrokerId, i16), Pool<Channel>>>,
    listener_tls: OnceLock<ListenersTls>,
    stores: OnceLock<Vec<Arc<Stores>>>,
    controller_certificates: Mutex<Vec<(BrokerId, Certificate)>>,
}

impl Peers {
    /// Creates an instance without any connections.
    pub(crate) fn with_security(config: &BrokerConfig, security: Security, metadata: Arc<MetadataCache>) -> Peers {
        let outbound = Outbound { listener: config.inter_broker_listener_name(), security };
        let mut connector = Connector::new(PeerKind::Brokers, &outbound, config);
        connector.client.client_id = format!("broker-{}", config.node_id());
        Peers {
            metadata,
            connector,
            channels: Mutex::default(),
            listener_tls: OnceLock::new(),
            stores: OnceLock::new(),
            controller_certificates: Mutex::default(),
        }
    }

    /// Returns the settings for connections to other brokers.
    pub(crate) const fn connector(&self) -> &Connector {
        &self.connector
    }

    /// Sets the TLS state of this node's listeners. Only the first call takes effect.
    pub(crate) fn set_listener_tls(&self, listeners: ListenersTls) {
        let _ = self.listener_tls.set(listeners);
    }

    /// Sets the stores against which config changes are validated. Only the first call takes effect.
    pub(crate) fn set_stores(&self, stores: Vec<Arc<Stores>>) {
        let _ = self.stores.set(stores);
    }

    /// Returns the current certificate of each TLS listener.
    pub fn certificates(&self) -> Vec<(String, Certificate)> {
        let listeners = self.listener_tls.get().into_iter().flatten();
        listeners.map(|(name, tls)| (name.clone(), tls.load().certificate.clone())).collect()
    }

    /// Returns the TLS state of one of this node's listeners, or `None` if it does not use TLS.
    pub fn tls_of(&self, listener: &str) -> Option<Arc<ArcSwap<ListenerTls>>> {
        self.listener_tls.get()?.iter().find(|(name, _)| name == listener).map(|(_, tls)| Arc::clone(tls))
    }

    /// Returns the security settings for connections to other brokers.
    pub fn security(&self) -> Security {
        self.connector.client.security.clone()
    }

    /// Sends a request to a broker.
    ///
    /// # Errors
    /// Fails if the broker is unreachable or does not respond.
    pub(crate) async fn send<R: Request>(&self, id: BrokerId, request: &R) -> Result<R::Response, ClientError> {
        self.send_keyed(id, (), request).await
    }

    /// Sends a request that can wait for `subject` at the broker, such as a set of partitions. Responses arrive in order, so
    /// requests share a connection only if they have the same subject.
    pub(crate) async fn send_keyed<R: Request>(
        &self,
        id: BrokerId,
        subject: impl Hash,
        request: &R,
    ) -> Result<R::Response, ClientError> {
        let mut hasher = DefaultHasher::new();
        subject.hash(&mut hasher);
        let channel = self.lease(id, R::KEY, hasher.finish())?;
        self.connect(id, &channel).await?.send(request).await
    }

    /// Returns an open connection to a broker, for requests of one kind that never wait there.
    ///
    /// # Errors
    /// Fails if the broker is unreachable.
    pub(crate) async fn connection(&self, id: BrokerId, api: ApiKey) -> Result<Connection, ClientError> {
        let channel = self.lease(id, api, 0)?;
        self.connect(id, &channel).await
    }

    /// Returns a channel to a broker. It counts as busy with `subject` for as long as the caller holds it.
    fn lease(&self, id: BrokerId, api: ApiKey, subject: u64) -> Result<Arc<Channel>, ClientError> {
        let image = self.metadata.peek();
        let Some(endpoint) = image.broker(id).and_then(|broker| broker.endpoint(&self.connector.listener)) else {
            return Err(unreachable(id, "it has no registered endpoint for the inter-broker listener"));
        };
        let endpoint = address(&endpoint.host, endpoint.port);
        let is_usable = |channel: &Channel| {
            let is_blocked = channel.current().is_some_and(|connection| connection.has_abandoned_request());
            channel.address() == endpoint && !is_blocked
        };

        let mut channels = self.channels.lock();
        let key = (id, api.code());
        if !channels.contains_key(&key) {
            channels.retain(|(broker, _), _| image.broker(*broker).is_some());
        }
        let pool = channels.entry(key).or_default();
        pool.retain(is_usable);

        // Requests avoid these channels, so nothing else would find out that connecting works again.
        for channel in pool.iter().filter(|channel| channel.is_failing()) {
            channel.connect_in_background();
        }
        Ok(pool.lease(subject, state_of, || Channel::new(&self.connector, &endpoint)))
    }

    /// Waits for the channel's connection, but not for a broker that gets fenced. Its partitions have new leaders then.
    fn connect<'a>(&'a self, id: BrokerId, channel: &'a Channel) -> BoxFuture<'a, Result<Connection, ClientError>> {
        Box::pin(async move {
            tokio::select! {
                biased;
                connected = channel.connection() => connected,
                () = self.metadata.wait_fenced(id) => Err(unreachable(id, "it is fenced")),
            }
        })
    }
}

fn state_of(channel: &Channel) -> State {
    match channel.current() {
        Some(_) => State::Open,
        None if channel.is_failing() => State::Failing,
        None => State::Closed,
    }
}

fn unreachable(id: BrokerId, reason: &str) -> ClientError {
    ClientError::unreachable(format!("broker {id}"), reason)
}
