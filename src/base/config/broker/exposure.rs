//! Settings that leave a broker less protected than its operator is likely to expect.

use super::super::listener::SecurityProtocol;
use super::super::setting::{Scope, Setting};
use super::super::table;
use super::{BrokerConfig, ConfigError};

const PROTOCOL_MAP: &str = "listener.security.protocol.map";

impl BrokerConfig {
    /// Returns warnings about security settings that are accepted but probably not intended.
    pub fn security_warnings(&self) -> Vec<String> {
        let is_sensitive = |name: &str| {
            let base = table::listener_base_name(name).unwrap_or(name);
            table::find(Scope::Broker, base).is_some_and(Setting::is_sensitive)
        };
        let file = self.inner.file.literals().values;
        let unexpanded = file.iter().filter(|(name, value)| value.contains("${") && is_sensitive(name)).map(|(name, _)| {
            format!("{name} contains `${{` and is used literally: a placeholder needs a config provider, as in ${{env:NAME}}")
        });
        unexpanded.collect()
    }

    /// Rejects a controller listener that would be PLAINTEXT only by default. Kafka applies that default only if no
    /// listener uses SSL or SASL (`effectiveListenerSecurityProtocolMap`).
    pub(super) fn check_controller_listeners(&self) -> Result<(), ConfigError> {
        if self.inner.file.values.contains_key(PROTOCOL_MAP) {
            return Ok(());
        }

        let mut names: Vec<String> = self.listeners().iter().map(|listener| listener.name.clone()).collect();
        let Some(unmapped) = names.iter().find(|name| SecurityProtocol::from_name(name).is_none()).cloned() else {
            return Ok(());
        };
        for name in self.controller_listener_names().iter().map(|name| name.to_ascii_uppercase()) {
            if !names.contains(&name) {
                names.push(name);
            }
        }

        let mut protocols = names.iter().filter_map(|name| SecurityProtocol::from_name(name));
        let Some(secure) = protocols.find(|protocol| *protocol != SecurityProtocol::Plaintext) else { return Ok(()) };

        let entry = |name: &String| format!("{name}:{}", SecurityProtocol::from_name(name).unwrap_or(secure).name());
        let map = names.iter().map(entry).collect::<Vec<_>>().join(",");
        Err(ConfigError::Conflict(format!(
            "No security protocol defined for listener {unmapped}. Other listeners use SSL or SASL, so it does not \
             default to PLAINTEXT: set {PROTOCOL_MAP}={map} and give that listener its users or certificates \
             (docs/broker/security.md). In a cluster that already runs, write {unmapped}:PLAINTEXT in that line, which \
             stays open to everyone who can connect until you have secured it on all nodes"
        )))
    }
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
    fn rejects_plaintext_default_for_controller_listener_on_secured_broker() {
        for protocol in ["SASL_PLAINTEXT", "SASL_SSL", "ssl"] {
            for host in ["", "0.0.0.0", "[::]", "10.0.0.1", "kafka-1", "localhost", "127.0.0.1", "[::1]"] {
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
    fn the_error_for_an_unmapped_controller_listener_has_the_line_that_secures_it() {
        let listeners = "listeners=PLAINTEXT://:1,SASL_SSL://:2,CONTROLLER://localhost:3";
        let line = format!("{PROTOCOL_MAP}=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL");

        assert!(warnings(listeners).unwrap_err().contains(&format!("set {line} and")));
        assert_eq!(warnings(&format!("{listeners}\n{line}")), Ok(Vec::new()));
    }

    #[test]
    fn a_secured_node_without_a_controller_listener_needs_no_map() {
        assert_eq!(warnings("listeners=SASL_SSL://localhost:1"), Ok(Vec::new()));
    }

    #[test]
    fn warns_about_shell_variable_in_secret_without_printing_it() {
        let warnings =
            warnings("ssl.key.password=${KEY_PASSWORD}\nssl.principal.mapping.rules=RULE:(?<n>.*)/${n}/").unwrap();
        assert!(warnings.len() == 1 && warnings[0].starts_with("ssl.key.password contains"), "{warnings:?}");
        assert!(!warnings[0].contains("KEY_PASSWORD"));
    }
}
