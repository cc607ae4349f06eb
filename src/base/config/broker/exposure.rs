//! Settings that leave a broker less protected than its operator is likely to expect.

use std::net::IpAddr;

use super::super::listener::{Listener, SecurityProtocol};
use super::super::setting::{Scope, Setting};
use super::super::table;
use super::{BrokerConfig, ConfigError};

const PROTOCOL_MAP: &str = "listener.security.protocol.map";

impl BrokerConfig {
    /// Returns warnings about security settings that are accepted but probably not intended.
    pub fn security_warnings(&self) -> Vec<String> {
        let unmapped = self.unmapped_controller_listeners().map(|listener| {
            format!(
                "controller listener {listener} accepts unauthenticated PLAINTEXT connections from any local user, \
                 although other listeners are secured, and Apache Kafka would refuse to start: {}",
                mapping_advice(listener)
            )
        });
        let is_sensitive = |name: &str| {
            let base = table::listener_base_name(name).unwrap_or(name);
            table::find(Scope::Broker, base).is_some_and(Setting::is_sensitive)
        };
        let file = self.inner.file.literals().values;
        let unexpanded = file.iter().filter(|(name, value)| value.contains("${") && is_sensitive(name)).map(|(name, _)| {
            format!("{name} contains `${{` and is used literally: a placeholder needs a config provider, as in ${{env:NAME}}")
        });
        unmapped.chain(unexpanded).collect()
    }

    /// Returns whether no broker listener requires its clients to authenticate.
    pub fn has_no_authentication(&self) -> bool {
        let authenticates = |listener: &Listener| match listener.protocol {
            SecurityProtocol::Plaintext => false,
            SecurityProtocol::Ssl => {
                self.listener_value(&listener.name, "ssl.client.auth").map(str::trim) == Some("required")
            }
            SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl => true,
        };
        !self.listeners().iter().any(|listener| !self.is_controller_listener(&listener.name) && authenticates(listener))
    }

    /// Rejects a controller listener that is PLAINTEXT only by default and is reachable from other machines.
    pub(super) fn check_controller_listeners(&self) -> Result<(), ConfigError> {
        match self.unmapped_controller_listeners().find(|listener| !is_loopback(&listener.host)) {
            Some(listener) => Err(ConfigError::Conflict(format!(
                "No security protocol defined for listener {}. Other listeners use SSL or SASL, so it does not default to \
                 PLAINTEXT: {}",
                listener.name,
                mapping_advice(listener)
            ))),
            None => Ok(()),
        }
    }

    /// Returns the controller listeners that are PLAINTEXT only by default. Kafka applies that default only if no listener
    /// uses SSL or SASL (`effectiveListenerSecurityProtocolMap`).
    fn unmapped_controller_listeners(&self) -> impl Iterator<Item = &Listener> {
        let names = self.listeners().iter().map(|listener| &listener.name).chain(self.controller_listener_names());
        let mut protocols = names.filter_map(|name| SecurityProtocol::from_name(name));
        let needs_map = !self.inner.file.values.contains_key(PROTOCOL_MAP)
            && protocols.any(|protocol| protocol != SecurityProtocol::Plaintext);
        self.listeners()
            .iter()
            .filter(move |listener| needs_map && SecurityProtocol::from_name(&listener.name).is_none())
    }
}

fn mapping_advice(listener: &Listener) -> String {
    let name = &listener.name;
    format!(
        "list all listeners in {PROTOCOL_MAP}, with {name}:SSL or {name}:SASL_SSL, or {name}:PLAINTEXT to leave it open"
    )
}

/// An empty host means every interface, and any other name may resolve to an address that other machines reach.
fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Properties;

    fn warnings(text: &str) -> Result<Vec<String>, String> {
        let read = BrokerConfig::from_properties(&Properties::parse_str(text));
        read.map(|(config, _)| config.security_warnings()).map_err(|error| error.to_string())
    }

    #[test]
    fn rejects_reachable_plaintext_default_for_controller_listener_on_secured_broker() {
        for protocol in ["SASL_PLAINTEXT", "SASL_SSL", "ssl"] {
            for host in ["", "0.0.0.0", "[::]", "10.0.0.1", "kafka-1"] {
                let listeners = format!("listeners={protocol}://localhost:1,CONTROLLER://{host}:2");
                let error = warnings(&listeners).unwrap_err();
                assert!(error.starts_with("No security protocol defined for listener CONTROLLER."), "{error}");
                let map = format!("{PROTOCOL_MAP}={protocol}:{protocol},CONTROLLER:PLAINTEXT");
                assert_eq!(warnings(&format!("{listeners}\n{map}")), Ok(Vec::new()));
            }
        }
        let controller =
            "process.roles=controller\ncontroller.listener.names=CONTROLLER,SSL\nlisteners=CONTROLLER://:1,SSL://:2";
        assert!(warnings(controller).is_err());
        assert_eq!(warnings("listeners=PLAINTEXT://:1,CONTROLLER://:2"), Ok(Vec::new()));
    }

    #[test]
    fn warns_about_plaintext_default_for_controller_listener_on_loopback() {
        for host in ["localhost", "127.0.0.1", "[::1]"] {
            let warnings = warnings(&format!("listeners=SASL_SSL://:1,CONTROLLER://{host}:2")).unwrap();
            assert!(warnings.len() == 1 && warnings[0].contains(PROTOCOL_MAP), "{warnings:?}");
        }
    }

    #[test]
    fn warns_about_shell_variable_in_secret_without_printing_it() {
        let warnings =
            warnings("ssl.key.password=${KEY_PASSWORD}\nssl.principal.mapping.rules=RULE:(?<n>.*)/${n}/").unwrap();
        assert!(warnings.len() == 1 && warnings[0].starts_with("ssl.key.password contains"), "{warnings:?}");
        assert!(!warnings[0].contains("KEY_PASSWORD"));
    }
}
