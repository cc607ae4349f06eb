//! `logbus doctor --node`: derives a node's connections to other nodes from its config file.

use std::path::Path;

use crate::error::{CliError, Exit};
use logbus_broker::runtime::cluster::peers::security::PeerKind;
use logbus_client::text_file::not_text;
use logbus_client::{ClientConfig, Properties, Security, parse_bootstrap};
use logbus_config::{BrokerConfig, Role};
use logbus_model::address;
use logbus_ops::cluster::Side;
use logbus_ops::doctor::node::PeerLink;

/// Reads a node's configuration, as `logbus broker --config` does.
pub(super) fn read(path: &Path) -> Result<BrokerConfig, CliError> {
    let bytes = std::fs::read(path).map_err(|e| CliError::file("read", path, &e))?;
    let properties =
        logbus_model::Properties::read_of_node(&bytes).map_err(|e| CliError::file("read", path, &not_text(e)))?;
    let (config, _) = BrokerConfig::from_properties(&properties).map_err(|e| {
        CliError::failed(format!("{}: {e}", path.display()))
            .with_exit(Exit::ConditionFails)
            .with_hint("see docs/reference/settings.md for all configs")
    })?;
    Ok(config)
}

/// Returns the node's links to the controllers and, if it is a broker, to other brokers.
///
/// # Errors
/// Fails if the security configuration or an address is invalid.
pub(super) fn peer_links(node: &BrokerConfig, client: &ClientConfig) -> Result<Vec<PeerLink>, CliError> {
    let mut peer_kind: Vec<PeerKind> = PeerKind::all(node).collect();
    // Check the controllers first: a node cannot join without them, so other problems are secondary.
    peer_kind.reverse();
    let mut links = Vec::new();
    for peer_kind in peer_kind {
        let addresses = match peer_kind {
            PeerKind::Controllers => controllers(node)?,
            PeerKind::Brokers => {
                let listener = peer_kind.listener(node);
                let own = node.advertised_listeners().iter().filter(|own| own.name == listener);
                own.map(|own| address(&own.host, i32::from(own.port))).collect()
            }
        };
        // A single-node cluster has no other controllers.
        if !addresses.is_empty() {
            links.push(peer_link(peer_kind, addresses, node, client)?);
        }
    }
    Ok(links)
}

fn peer_link(
    peer_kind: PeerKind,
    addresses: Vec<String>,
    node: &BrokerConfig,
    client: &ClientConfig,
) -> Result<PeerLink, CliError> {
    let listener = peer_kind.listener(node);
    let side = match peer_kind {
        PeerKind::Controllers => Side::Controllers,
        PeerKind::Brokers => Side::Brokers,
    };
    let properties = peer_kind.properties(node);
    let (security, without_login) = match Security::from_properties(&properties) {
        Ok(security) => (security, None),
        Err(error) if is_valid_without_sasl(&properties) => (Security::default(), Some(error.to_string())),
        Err(error) => {
            let failed = CliError::failed(format!(
                "invalid configuration of listener {listener}, which is used to connect to {peer_kind}: {error}"
            ));
            return Err(failed
                .with_exit(Exit::ConditionFails)
                .with_hint("correct the setting in the node's config file"));
        }
    };
    Ok(PeerLink {
        side,
        listener,
        config: ClientConfig { bootstrap: addresses, security, ..client.clone() },
        without_login,
    })
}

/// Returns whether the security configuration is valid except for SASL.
fn is_valid_without_sasl(properties: &Properties) -> bool {
    let protocol = match properties.get("security.protocol") {
        Some("SASL_SSL") => "SSL",
        Some("SASL_PLAINTEXT") => "PLAINTEXT",
        _ => return false,
    };
    let mut properties = properties.clone();
    properties.set("security.protocol", protocol);
    Security::from_properties(&properties).is_ok()
}

/// Returns the controller addresses from `controller.quorum.bootstrap.servers` or `controller.quorum.voters`.
fn controllers(node: &BrokerConfig) -> Result<Vec<String>, CliError> {
    let servers = node.raw("controller.quorum.bootstrap.servers").filter(|list| !list.trim().is_empty());
    let voters = || {
        let voters = node.raw("controller.quorum.voters").unwrap_or_default();
        voters.split(',').map(|voter| voter.rsplit('@').next().unwrap_or_default()).collect::<Vec<_>>().join(",")
    };
    let list = servers.map_or_else(voters, str::to_owned);
    if list.is_empty() && node.has_role(Role::Controller) {
        return Ok(Vec::new());
    }
    parse_bootstrap(&list).map_err(|_| {
        CliError::failed("the node's configuration has no valid controller address")
            .with_exit(Exit::ConditionFails)
            .with_hint("set controller.quorum.bootstrap.servers=HOST:PORT,… in the node's config file")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(lines: &str) -> BrokerConfig {
        let text = format!("process.roles=broker\nnode.id=2\ncontroller.listener.names=CTL\n{lines}");
        BrokerConfig::from_properties(&logbus_model::Properties::parse_str(&text)).unwrap().0
    }

    #[test]
    fn links_to_controllers_first_then_to_brokers_on_the_inter_broker_listener() {
        let node = config(
            "listeners=IN://b:9,OUT://b:8\ninter.broker.listener.name=IN\ncontroller.quorum.voters=1@a:7,3@c:7\n\
             listener.security.protocol.map=IN:SASL_PLAINTEXT,OUT:PLAINTEXT,CTL:PLAINTEXT\n",
        );
        let ways = peer_links(&node, &ClientConfig::new(Vec::new())).unwrap();
        let actual: Vec<_> =
            ways.iter().map(|way| (way.side, way.listener.as_str(), &way.config.bootstrap[..])).collect();
        assert_eq!(
            actual,
            [
                (Side::Controllers, "CTL", &["a:7".to_owned(), "c:7".to_owned()][..]),
                (Side::Brokers, "IN", &["b:9".to_owned()][..])
            ]
        );
        assert!(ways[0].without_login.is_none() && ways[1].without_login.is_some());
    }
}
