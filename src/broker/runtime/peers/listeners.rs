//! What a listener speaks TLS with by its settings, and whether it could with others.

use super::Peers;
use logbus_config::{BrokerConfig, Listener, SecurityProtocol};
use logbus_credentials::{LISTENER_SETTINGS, ListenerTls};
use logbus_model::Properties;

/// The settings of a listener's TLS.
pub fn settings_of(listener: &Listener, config: &BrokerConfig) -> Properties {
    let mut settings = Properties::new();
    settings.set("security.protocol", listener.protocol.name());
    for name in LISTENER_SETTINGS {
        if let Some(value) = config.of_listener(&listener.name, name) {
            settings.set(name, value);
        }
    }
    if listener.protocol == SecurityProtocol::SaslSsl {
        // Clients log in there. They are asked for certificates, too, only by a setting of this very listener (KIP-684).
        let own = format!("listener.name.{}.ssl.client.auth", listener.name.to_ascii_lowercase());
        settings.set("ssl.client.auth", config.raw(&own).unwrap_or("none"));
    }
    settings
}

/// Reads the stores of a listener anew, to take the place of what it has. While clients come (`is_open`), the certificate keeps
/// its names.
///
/// # Errors
/// Why they cannot be used, in words.
pub fn renewed(
    listener: &str,
    settings: &Properties,
    config: &BrokerConfig,
    before: &ListenerTls,
    is_open: bool,
) -> Result<ListenerTls, String> {
    let is_allowed =
        |setting| config.of_listener(listener, setting).is_some_and(|text| !is_open || text.trim() == "true");
    let (dn, san) = (is_allowed("ssl.allow.dn.changes"), is_allowed("ssl.allow.san.changes"));
    let new = ListenerTls::new(settings).and_then(|new| new.may_follow(before, dn, san).map(|()| new));
    new.map_err(|error| config.redact("ssl.", error.to_string()))
}

impl Peers {
    /// Checks that the listeners of this node could speak TLS with other settings than they have (`SslFactory`). Reads files.
    ///
    /// # Errors
    /// Which listener could not, and why.
    pub fn check_listeners(&self, now: &BrokerConfig, then: &BrokerConfig) -> Result<(), String> {
        for (name, tls) in self.shown.get().into_iter().flatten() {
            let Some(listener) = then.listeners().iter().find(|listener| listener.name == *name) else { continue };
            let settings = settings_of(listener, then);
            if settings != settings_of(listener, now) {
                renewed(name, &settings, then, &tls.load(), true).map_err(|why| format!("listener {name}: {why}"))?;
            }
        }
        Ok(())
    }
}
