//! The TLS config of listeners, and validation of changes to it.

use super::Peers;
use super::stores::allows_change;
use logbus_config::{BrokerConfig, Listener, SecurityProtocol};
use logbus_credentials::{LISTENER_SETTINGS, ListenerTls};
use logbus_model::Properties;

/// Returns the TLS config of a listener.
pub(crate) fn settings_of(listener: &Listener, config: &BrokerConfig) -> Properties {
    let mut settings = Properties::new();
    settings.set("security.protocol", listener.protocol.name());
    for name in LISTENER_SETTINGS {
        if let Some(value) = config.listener_value(&listener.name, name) {
            settings.set(name, value);
        }
    }
    if listener.protocol == SecurityProtocol::SaslSsl {
        // Clients authenticate with SASL here. Only a listener-specific setting also requires client certificates
        // (KIP-684).
        let own = format!("listener.name.{}.ssl.client.auth", listener.name.to_ascii_lowercase());
        settings.set("ssl.client.auth", config.raw(&own).unwrap_or("none"));
    }
    settings
}

/// Reloads the keystore and truststore of a listener, and returns its new TLS state. While the listener accepts clients
/// (`is_open`), the certificate's DN and SANs may change only if the config allows it.
///
/// # Errors
/// Returns a message that explains why the stores cannot be used.
pub(crate) fn renewed(
    listener: &str,
    settings: &Properties,
    config: &BrokerConfig,
    current: &ListenerTls,
    is_open: bool,
) -> Result<ListenerTls, String> {
    let is_allowed = |setting| !is_open || allows_change(config, listener, setting);
    let dn = is_allowed("ssl.allow.dn.changes");
    let san = is_allowed("ssl.allow.san.changes");
    let new = ListenerTls::new(settings).and_then(|new| new.ensure_compatible(current, dn, san).map(|()| new));
    new.map_err(|error| config.redact("ssl.", error.to_string()))
}

impl Peers {
    /// Validates a change of TLS config for this node's listeners (`SslFactory`), including those that the configs in
    /// `edited` belong to. Kafka's users set a store's location to its current value to reload the file, and expect an
    /// error if that fails.
    pub(crate) fn check_tls_change(
        &self,
        current: &BrokerConfig,
        proposed: &BrokerConfig,
        edited: &[&str],
    ) -> Result<(), String> {
        for stores in self.stores.get().into_iter().flatten() {
            let prefix = format!("listener.name.{}.ssl.", stores.name.to_ascii_lowercase());
            let is_changed = stores.settings(proposed) != stores.settings(current);
            if !is_changed && !edited.iter().any(|name| name.starts_with(&prefix)) {
                continue;
            }

            let with_name = |cause| format!("listener {}: {cause}", stores.name);
            let replacement = stores.prepare(proposed, true).map_err(with_name)?;
            if is_changed {
                stores.verify_overlap(&replacement, proposed).map_err(with_name)?;
            }
        }
        Ok(())
    }
}
