//! Connects to other nodes with the settings in a node's `server.properties`. The node itself does that, and so do the
//! tools that run on its machine while it is stopped.

mod controllers;
mod jaas_file;

use crate::Properties;
use logbus_config::{BrokerConfig, Scope, SecurityProtocol, table};

pub use controllers::{RunningController, other_controllers, refuse_second_quorum, running_controllers};

/// Returns the name of the listener at which a node connects to controllers.
pub fn controller_listener(config: &BrokerConfig) -> String {
    config.controller_listener_names().first().map(|name| name.to_ascii_uppercase()).unwrap_or_default()
}

/// Returns the client config for connections to controllers.
pub fn to_controllers(config: &BrokerConfig) -> Properties {
    to_listener(config, &controller_listener(config), "sasl.mechanism.controller.protocol")
}

/// Returns the client config for connections to other brokers.
pub fn to_brokers(config: &BrokerConfig) -> Properties {
    to_listener(config, &config.inter_broker_listener_name(), "sasl.mechanism.inter.broker.protocol")
}

/// Returns the client config for a remote listener, from this node's config of the same listener.
fn to_listener(config: &BrokerConfig, listener: &str, mechanism_setting: &str) -> Properties {
    let mechanism = config.listener_value(listener, mechanism_setting).unwrap_or("GSSAPI").trim();
    let mut properties = Properties::default();
    properties.set("security.protocol", protocol_of(config, listener).name());
    for name in table::all(Scope::Broker).map(|setting| setting.name) {
        let value = match name {
            _ if name.starts_with("ssl.") => config.listener_value(listener, name),
            // JAAS config is per mechanism, as in `listener.name.internal.plain.sasl.jaas.config`.
            _ if name.starts_with("sasl.") => {
                let own = format!("{}.{name}", mechanism.to_ascii_lowercase());
                let shared = || config.listener_value(listener, name).filter(|_| name != "sasl.jaas.config");
                config.listener_value(listener, &own).or_else(shared)
            }
            _ => None,
        };
        if let Some(value) = value {
            properties.set(name, value);
        }
    }
    if properties.get("sasl.jaas.config").is_none()
        && let Some(login) = jaas_file::own_login(listener, mechanism)
    {
        properties.set("sasl.jaas.config", &login);
    }
    properties.set("sasl.mechanism", mechanism);
    properties
}

/// Returns the security protocol of a listener, which need not belong to this node.
fn protocol_of(config: &BrokerConfig, listener: &str) -> SecurityProtocol {
    let map = config.raw("listener.security.protocol.map").unwrap_or_default();
    let parse_entry = |entry: &str| {
        let (name, protocol) = entry.trim().rsplit_once(':')?;
        name.trim().eq_ignore_ascii_case(listener).then(|| SecurityProtocol::from_name(protocol.trim()))?
    };
    // Without the map, a listener's name is its protocol, and controller listeners use PLAINTEXT.
    let named = || SecurityProtocol::from_name(listener).filter(|_| map.is_empty());
    map.split(',').find_map(parse_entry).or_else(named).unwrap_or(SecurityProtocol::Plaintext)
}
