//! Connections to other brokers, for requests between coordinators and partition leaders, and the TLS state of this
//! node's listeners.

pub mod listeners;
mod pool;
pub mod security;

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;

use self::pool::{Lease, Pool};

use super::metadata::MetadataCache;
use logbus_client::{ClientConfig, ClientError, Connection, Security};
use logbus_config::BrokerConfig;
use logbus_credentials::{Certificate, ListenerTls};
use logbus_model::{BrokerId, address};
use logbus_wire::api::ApiKey;
use logbus_wire::schema::Request;

/// The TLS state of this node's listeners, by name. An entry is replaced when its certificate is reloaded.
pub type ListenersTls = Vec<(String, Arc<ArcSwap<ListenerTls>>)>;

/// Connections to other brokers.
#[derive(Debug)]
pub struct Peers {
    metadata: Arc<MetadataCache>,
    listener: String,
    client: ClientConfig,
    /// By broker and API key, so that stuck markers cannot use up the connections for verifications.
    connections: Mutex<HashMap<(BrokerId, i16), Pool<Connection>>>,
    listener_tls: OnceLock<ListenersTls>,
}

impl Peers {
    /// Creates an instance without any connections.
    pub fn with_security(config: &BrokerConfig, security: Security, metadata: Arc<MetadataCache>) -> Peers {
        let timeout = Duration::from_millis(u64::try_from(config.request_timeout_ms()).unwrap_or(0));
        let client = ClientConfig {
            client_id: format!("broker-{}", config.node_id()),
            connect_timeout: timeout.min(Duration::from_secs(2)),
            request_timeout: timeout,
            security,
            ..ClientConfig::new(Vec::new())
        };
        let listener = config.inter_broker_listener_name();
        Peers { metadata, listener, client, connections: Mutex::default(), listener_tls: OnceLock::new() }
    }

    /// Sets the TLS state of this node's listeners. Only the first call takes effect.
    pub fn set_listener_tls(&self, listeners: ListenersTls) {
        let _ = self.listener_tls.set(listeners);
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
        self.client.security.clone()
    }

    /// Sends a request to a broker.
    ///
    /// # Errors
    /// Fails if the broker is unreachable or does not respond.
    pub async fn send<R: Request>(&self, id: BrokerId, request: &R) -> Result<R::Response, ClientError> {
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
        let (lease, connection) = self.lease(id, R::KEY, hasher.finish()).await?;
        let response = connection.send(request).await?;
        lease.release();
        Ok(response)
    }

    /// Leases a connection to a broker, and opens it if it is new.
    async fn lease(
        &self,
        id: BrokerId,
        api: ApiKey,
        subject: u64,
    ) -> Result<(Lease<Connection>, Connection), ClientError> {
        let endpoint = {
            let image = self.metadata.peek();
            let endpoint = image.broker(id).and_then(|broker| broker.endpoint(&self.listener));
            endpoint.map(|endpoint| address(&endpoint.host, endpoint.port))
        };
        let unknown = || ClientError::Unreachable {
            tried: vec![(
                format!("broker {id}"),
                "it has no registered endpoint for the inter-broker listener".to_owned(),
            )],
        };
        let endpoint = endpoint.ok_or_else(unknown)?;
        let is_usable = |connection: &Connection| !connection.is_closed() && connection.address() == endpoint;
        let lease = self.connections.lock().entry((id, api.code())).or_default().lease(subject, is_usable);
        let open = || Connection::open(&endpoint, &self.client);
        let connection = lease.connection().get_or_try_init(open).await?.clone();
        Ok((lease, connection))
    }
}
