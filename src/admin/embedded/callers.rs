//! The daemon's clients in a broker: its own, and one for each caller that acts as the caller's principal.

use std::sync::Arc;

use logbus_admin::access::KafkaUser;
use logbus_admin::{ApiResult, ClusterConfig, Problem};
use logbus_broker::Broker;
use logbus_broker::net::{ClientIdentity, connect_for, connect_in_process, connect_remote_for};
use logbus_broker::runtime::security::authentication::Outcome;
use logbus_broker::runtime::security::origin::{ListenerRole, Origin};
use logbus_client::{BoxFuture, ClientConfig, Cluster, InProcess};
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{SuggestedCommand, address};

/// Returns the name of the inter-broker listener, whose addresses the daemon uses for brokers.
fn inter_broker_listener(broker: &Broker) -> Arc<str> {
    broker.config.inter_broker_listener_name().into()
}

/// Returns the address under which the broker appears in its own Metadata responses.
pub(super) fn advertised_address(broker: &Broker) -> String {
    let own = broker.endpoint_of(broker.id.get(), &inter_broker_listener(broker));
    own.map(|(host, port, _)| address(&host, port)).unwrap_or_default()
}

/// Creates a client with the broker's own permissions.
pub(super) fn own_client(broker: &Arc<Broker>) -> Cluster {
    let connect = {
        let (broker, listener) = (Arc::clone(broker), inter_broker_listener(broker));
        Arc::new(move || connect_in_process(&broker, &listener))
    };
    let config = ClientConfig::in_process(InProcess { address: advertised_address(broker), connect, reach: None });
    Cluster::new(ClientConfig { security: broker.peers.security(), ..config.impatient() })
}

/// A caller that the broker has authenticated.
pub(super) struct BrokerUser {
    broker: Arc<Broker>,
    /// The listener that the caller authenticated against.
    listener: Arc<str>,
    client: Arc<ClientIdentity>,
}

impl BrokerUser {
    pub(super) fn new(broker: &Arc<Broker>, listener: &Arc<str>, client: ClientIdentity) -> BrokerUser {
        BrokerUser { broker: Arc::clone(broker), listener: Arc::clone(listener), client: Arc::new(client) }
    }

    /// Returns the request origin that the broker authorizes.
    fn origin(&self) -> Arc<Origin> {
        let ClientIdentity { principal, peer } = ClientIdentity::clone(&self.client);
        let listener = inter_broker_listener(&self.broker);
        let face = ListenerRole::Broker;
        Arc::new(Origin { principal, client_id: None, peer, listener, face, is_own: false, api: None })
    }
}

impl KafkaUser for BrokerUser {
    fn cache_key(&self) -> String {
        // ACLs may depend on the address as well as the principal.
        format!("{} {}", self.client.peer.ip().to_canonical(), self.client.principal)
    }

    fn connect(&self, _: &ClusterConfig) -> ApiResult<Cluster> {
        // HTTP sends credentials with every request, so count only a new caller as a successful authentication.
        self.broker.logins.tally.count(&self.listener, Outcome::In);
        let connect = {
            let broker = Arc::clone(&self.broker);
            let client = Arc::clone(&self.client);
            let listener = inter_broker_listener(&broker);
            Arc::new(move || connect_for(&broker, &listener, &client))
        };
        let broker = Arc::clone(&self.broker);
        let client = Arc::clone(&self.client);
        let reach = move |address: String| -> BoxFuture<'static, _> {
            let broker = Arc::clone(&broker);
            let client = Arc::clone(&client);
            Box::pin(async move { connect_remote_for(&broker, &client, &address).await })
        };
        let own = InProcess { address: advertised_address(&self.broker), connect, reach: Some(Arc::new(reach)) };
        Ok(Cluster::new(ClientConfig::in_process(own).impatient()))
    }

    fn is_unrestricted(&self) -> bool {
        !self.broker.permissions(&self.origin()).are_bounded()
    }

    fn authorize_cluster<'a>(&'a self, _: &'a Cluster, operation: Operation) -> BoxFuture<'a, ApiResult<()>> {
        let is_allowed = self.broker.permissions(&self.origin()).allow_cluster(operation);
        let denied = || {
            let principal = &self.client.principal;
            let word = operation.word().to_lowercase();
            Problem::forbidden(format!(
                "{principal} is not authorized to {word} the cluster; to grant access, run `{}`",
                SuggestedCommand::new("acls add --cluster").option("--allow", principal).option("--operation", &word)
            ))
        };
        Box::pin(std::future::ready(if is_allowed { Ok(()) } else { Err(denied()) }))
    }

    fn authorize_describe<'a>(
        &'a self,
        _: &'a Cluster,
        kind: ResourceType,
        name: &'a str,
    ) -> BoxFuture<'a, ApiResult<()>> {
        let is_allowed = self.broker.permissions(&self.origin()).grant(Operation::Describe, kind, name);
        // Omit the resource name, which the caller may not be allowed to know.
        let denied = || {
            let principal = &self.client.principal;
            Problem::forbidden(format!("{principal} is not authorized to describe everything that this request covers"))
        };
        Box::pin(std::future::ready(if is_allowed { Ok(()) } else { Err(denied()) }))
    }
}
