//! The contents of a node's registration: its advertised endpoints and supported features.

use super::sockets::Address;
use crate::runtime::broker::Broker;
use logbus_config::{self as config, BrokerConfig};
use logbus_model::Uuid;
use logbus_state::metadata::SUPPORTED_FEATURES;
use logbus_wire::messages::broker_registration::{self, BrokerRegistrationRequest};
use logbus_wire::records::metadata::{ControllerEndpoint, ControllerFeature, RegisterControllerRecord};

/// Returns this machine's host name, which is advertised for listeners that have no host or a wildcard address.
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Returns the advertised host and port of a listener. Port 0 is replaced with the bound port.
fn advertised_endpoint(listener: &config::Listener, bound: &[Address]) -> (String, u16) {
    let has_host = !listener.host.is_empty() && !listener.is_wildcard();
    let bound_port = bound.iter().find(|(name, _)| *name == listener.name).map_or(0, |(_, address)| address.port());
    let port = if listener.port == 0 { bound_port } else { listener.port };
    (if has_host { listener.host.clone() } else { host_name() }, port)
}

pub(super) fn controller_registration(config: &BrokerConfig, bound: &[Address]) -> RegisterControllerRecord {
    let endpoint = |l: &config::Listener| {
        let (host, port) = advertised_endpoint(l, bound);
        ControllerEndpoint { name: l.name.clone(), host, port, security_protocol: l.protocol.id() }
    };
    let controllers = config.advertised_controller_listeners().into_iter();
    RegisterControllerRecord {
        controller_id: config.node_id().get(),
        incarnation_id: Uuid::random(),
        zk_migration_ready: false,
        end_points: controllers.map(endpoint).collect(),
        features: SUPPORTED_FEATURES
            .iter()
            .map(|f| ControllerFeature {
                name: f.name.to_owned(),
                min_supported_version: f.min,
                max_supported_version: f.max,
            })
            .collect(),
    }
}

/// Returns the broker's advertised listeners (`ListenerInfo.withWildcardHostnamesResolved`).
pub(super) fn advertised(config: &BrokerConfig, bound: &[Address]) -> Vec<broker_registration::Listener> {
    let listeners = config.advertised_listeners().iter().filter(|l| !config.is_controller_listener(&l.name));
    let listener = |l: &config::Listener| {
        let (host, port) = advertised_endpoint(l, bound);
        broker_registration::Listener { name: l.name.clone(), host, port, security_protocol: l.protocol.id() }
    };
    listeners.map(listener).collect()
}

/// Builds the broker's registration request.
pub(super) fn broker_registration(
    broker: &Broker,
    bound: &[Address],
    incarnation_id: Uuid,
) -> BrokerRegistrationRequest {
    let config = &broker.config;
    BrokerRegistrationRequest {
        broker_id: config.node_id().get(),
        cluster_id: broker.cluster_id.clone(),
        incarnation_id,
        listeners: advertised(config, bound),
        features: SUPPORTED_FEATURES
            .iter()
            .map(|f| broker_registration::Feature {
                name: f.name.to_owned(),
                min_supported_version: f.min,
                max_supported_version: f.max,
            })
            .collect(),
        rack: config.rack().map(str::to_owned),
        log_dirs: broker.replicas.dirs().iter().map(|dir| dir.id()).collect(),
        previous_broker_epoch: broker.replicas.dirs().clean_epoch(),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Properties;
    use logbus_model::address;

    fn config(listeners: &str) -> BrokerConfig {
        let file = Properties::parse_str(&format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n{listeners}\n"
        ));
        BrokerConfig::from_properties(&file).unwrap().0
    }

    fn bound(name: &str, port: u16) -> Vec<Address> {
        vec![(name.to_owned(), ([0, 0, 0, 0], port).into())]
    }

    fn advertised_addresses(config: &BrokerConfig, bound: &[Address]) -> Vec<String> {
        advertised(config, bound).iter().map(|l| address(&l.host, l.port)).collect()
    }

    #[test]
    fn listener_without_a_host_advertises_the_host_name_and_bound_port() {
        let config = config("listeners=PLAINTEXT://:0,CONTROLLER://:9093");
        assert_eq!(advertised_addresses(&config, &bound("PLAINTEXT", 4711)), [format!("{}:4711", host_name())]);
        assert!(!host_name().is_empty());
    }

    #[test]
    fn advertised_listeners_override_listeners() {
        let config = config(
            "listeners=PLAINTEXT://0.0.0.0:9092,CONTROLLER://[::]:0\nadvertised.listeners=PLAINTEXT://[fd00::7]:19092",
        );
        assert_eq!(advertised_addresses(&config, &bound("PLAINTEXT", 9092)), ["[fd00::7]:19092"]);
        let endpoints = controller_registration(&config, &bound("CONTROLLER", 9093)).end_points;
        assert_eq!(endpoints.iter().map(|e| (e.host.clone(), e.port)).collect::<Vec<_>>(), [(host_name(), 9093)]);
    }
}
