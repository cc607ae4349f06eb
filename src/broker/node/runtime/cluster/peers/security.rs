//! Security of this node's outgoing connections to other nodes. It must match the remote listener, and is taken from
//! this node's config of the same listener.

use std::fmt;

use logbus_client::security::Tls;
use logbus_client::{Properties, Security};
use logbus_config::{BrokerConfig, Role};
use logbus_credentials::ListenerTls;

/// The kind of node that a connection goes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerKind {
    /// Other brokers, at the listener that `inter.broker.listener.name` or `security.inter.broker.protocol` names.
    Brokers,
    /// Controllers, at the first of `controller.listener.names`.
    Controllers,
}

/// The remote listener and the security settings of outgoing connections. The default is plaintext.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outbound {
    /// The name of the listener to connect to.
    pub listener: String,
    /// The TLS and SASL settings. Clones pick up reloaded certificates.
    pub security: Security,
}

impl PeerKind {
    /// Returns the kinds of node that a node with these roles connects to.
    pub fn all(config: &BrokerConfig) -> impl Iterator<Item = PeerKind> {
        config.has_role(Role::Broker).then_some(PeerKind::Brokers).into_iter().chain([PeerKind::Controllers])
    }

    /// Returns the name of the remote listener according to `config`.
    pub fn listener(self, config: &BrokerConfig) -> String {
        match self {
            PeerKind::Brokers => config.inter_broker_listener_name(),
            PeerKind::Controllers => logbus_client::node::controller_listener(config),
        }
    }

    /// Returns the client config for that listener.
    pub fn properties(self, config: &BrokerConfig) -> Properties {
        match self {
            PeerKind::Brokers => logbus_client::node::to_brokers(config),
            PeerKind::Controllers => logbus_client::node::to_controllers(config),
        }
    }

    /// Returns a warning if that listener uses SASL, and this node has no usable credentials for it.
    pub(crate) fn authentication_warning(self, config: &BrokerConfig) -> Option<String> {
        let mut properties = self.properties(config);
        let protocol = without_sasl(&properties)?;
        let error = Security::from_properties(&properties).err()?;

        // A problem with TLS is an error of `Outbound::new`.
        properties.set("security.protocol", protocol);
        Security::from_properties(&properties).ok()?;

        let listener = self.listener(config);
        let mechanism = properties.get("sasl.mechanism").unwrap_or_default();
        let setting = format!("listener.name.{listener}.{mechanism}.sasl.jaas.config").to_ascii_lowercase();
        Some(format!("this node cannot authenticate to other {self} on listener {listener} with {setting}: {error}"))
    }
}

impl Outbound {
    /// Builds the settings for connections to `kind`. `own` is the TLS state of this node's listener of the same name,
    /// used as a check: a node that does not trust its own certificate would not trust those of other nodes either.
    ///
    /// # Errors
    /// Returns a message that names the listener and the problem.
    pub fn new(kind: PeerKind, config: &BrokerConfig, own: Option<&ListenerTls>) -> Result<Outbound, String> {
        let listener = kind.listener(config);
        let properties = kind.properties(config);
        let wrong = |why: &dyn fmt::Display| format!("listener {listener}, used for connections to {kind}: {why}");
        let security = Security::from_properties(&properties).or_else(|error| {
            let Some(protocol) = without_sasl(&properties) else { return Err(wrong(&error)) };
            // This is only a warning, because a standalone node needs no credentials. A node that others reject logs
            // that repeatedly.
            let mut properties = properties.clone();
            properties.set("security.protocol", protocol);
            Security::from_properties(&properties).map_err(|error| wrong(&error))
        })?;
        if let (Some(_), Some(own)) = (&security.tls, own) {
            test_handshake(&properties, own).map_err(|error| wrong(&error))?;
        }
        Ok(Outbound { listener, security })
    }
}

impl fmt::Display for PeerKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            PeerKind::Brokers => "brokers",
            PeerKind::Controllers => "controllers",
        })
    }
}

/// Returns the equivalent of a SASL security protocol without SASL.
fn without_sasl(properties: &Properties) -> Option<&'static str> {
    match properties.get("security.protocol") {
        Some("SASL_SSL") => Some("SSL"),
        Some("SASL_PLAINTEXT") => Some("PLAINTEXT"),
        _ => None,
    }
}

/// Performs an in-memory TLS handshake with this node's own listener (`SslFactory.SslEngineValidator`).
fn test_handshake(properties: &Properties, own: &ListenerTls) -> Result<(), String> {
    let mut without_hostname_check = properties.clone();
    without_hostname_check.set("ssl.endpoint.identification.algorithm", "");
    let tls = Tls::from_properties(&without_hostname_check).map_err(|error| error.to_string())?;
    tls.test_handshake(&own.config).map_err(|failure| {
        format!(
            "a client with the listener's own ssl.truststore and ssl.keystore settings cannot connect to it: \
             {failure}"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model as model;

    fn client(kind: PeerKind, lines: &str) -> Properties {
        let text = format!("process.roles=broker\nnode.id=1\ncontroller.listener.names=CTL\n{lines}");
        kind.properties(&BrokerConfig::from_properties(&model::Properties::parse_str(&text)).unwrap().0)
    }

    #[test]
    fn outgoing_connections_use_the_config_of_the_remote_listener() {
        let lines = "listeners=IN://127.0.0.1:1\ninter.broker.listener.name=IN\n\
                     listener.security.protocol.map=IN:SASL_SSL,ctl:SSL\nssl.truststore.location=/all\n\
                     listener.name.in.ssl.truststore.location=/in\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
                     listener.name.in.plain.sasl.jaas.config=P required username=a password=b;\n\
                     sasl.jaas.config=of nobody\nlistener.name.in.ssl.endpoint.identification.algorithm=\n";
        let brokers = client(PeerKind::Brokers, lines);
        let get = |name| brokers.get(name).unwrap_or("none");
        assert_eq!([get("security.protocol"), get("sasl.mechanism")], ["SASL_SSL", "PLAIN"]);
        assert_eq!([get("ssl.truststore.location"), get("ssl.endpoint.identification.algorithm")], ["/in", ""]);
        assert_eq!(get("sasl.jaas.config"), "P required username=a password=b;");
        let controllers = client(PeerKind::Controllers, lines);
        let get = |name| controllers.get(name).unwrap_or("none");
        assert_eq!([get("security.protocol"), get("ssl.truststore.location")], ["SSL", "/all"]);
        assert_eq!([get("sasl.jaas.config"), get("ssl.endpoint.identification.algorithm")], ["none", "https"]);
    }

    #[test]
    fn without_a_protocol_map_the_listener_name_is_the_protocol_and_controllers_use_plaintext() {
        let lines = "listeners=SSL://127.0.0.1:1\nsecurity.inter.broker.protocol=SSL\n";
        assert_eq!(client(PeerKind::Brokers, lines).get("security.protocol"), Some("SSL"));
        assert_eq!(client(PeerKind::Controllers, lines).get("security.protocol"), Some("PLAINTEXT"));
    }
}
