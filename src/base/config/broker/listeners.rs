//! The configured listeners, including the admin daemon's.

use super::super::listener::{self, Listener, ListenerError, SecurityProtocol};
use super::super::value::Value;
use super::{BrokerConfig, ConfigError, Inner};

impl BrokerConfig {
    /// Returns the listeners to bind, including controller listeners.
    pub fn listeners(&self) -> &[Listener] {
        &self.inner.listeners
    }

    /// Returns the address to advertise for each broker listener. The caller replaces an empty host with the machine's
    /// host name, and port 0 with the bound port.
    pub fn advertised_listeners(&self) -> &[Listener] {
        &self.inner.advertised
    }

    /// Returns the addresses to advertise to other controllers (Kafka's `effectiveAdvertisedControllerListeners`).
    /// Falls back to the bound listeners, whose host may be empty.
    pub fn advertised_controller_listeners(&self) -> Vec<&Listener> {
        let controllers = |all| self.controllers_among(all).collect::<Vec<_>>();
        let advertised = controllers(self.advertised_listeners());
        if advertised.is_empty() { controllers(self.listeners()) } else { advertised }
    }

    fn controllers_among<'a>(&self, listeners: &'a [Listener]) -> impl Iterator<Item = &'a Listener> {
        listeners.iter().filter(|l| self.is_controller_listener(&l.name))
    }

    /// Returns whether a listener is a controller listener.
    pub fn is_controller_listener(&self, name: &str) -> bool {
        self.controller_listener_names().iter().any(|known| known.eq_ignore_ascii_case(name))
    }

    /// Returns the name of the inter-broker listener.
    pub fn inter_broker_listener_name(&self) -> String {
        match self.text("inter.broker.listener.name") {
            Some(name) => name.to_ascii_uppercase(),
            None => self.text("security.inter.broker.protocol").unwrap_or("PLAINTEXT").to_owned(),
        }
    }

    /// Returns the admin daemon's host and port, or `None` if it is disabled.
    pub fn admin_listener(&self) -> Option<(&str, u16)> {
        self.inner.admin.as_ref().map(|listener| (listener.host.as_str(), listener.port))
    }

    /// Returns the listener whose TLS and authentication settings the admin daemon uses. It is a PLAINTEXT listener if
    /// `logbus.admin.listener` has no listener name.
    pub fn admin_security_listener(&self) -> Option<&Listener> {
        self.inner.admin.as_ref()
    }

    /// Returns the admin listener if no other listener of this node has its name, so that its keystores and users are
    /// only for the admin daemon.
    pub fn admin_own_listener(&self) -> Option<&Listener> {
        self.admin_security_listener()
            .filter(|admin| self.listeners().iter().all(|listener| listener.name != admin.name))
    }

    /// Returns whether the admin daemon authenticates its clients.
    pub fn admin_requires_authentication(&self) -> bool {
        let Some(listener) = self.admin_security_listener() else { return false };
        match listener.protocol {
            SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl => true,
            SecurityProtocol::Ssl => {
                let client_auth = self.listener_value(&listener.name, "ssl.client.auth").map(str::trim);
                matches!(client_auth, Some("required" | "requested"))
            }
            SecurityProtocol::Plaintext => false,
        }
    }

    /// Returns whether other machines may use an admin daemon that has no authentication.
    pub fn admin_allow_everyone(&self) -> bool {
        self.boolean("logbus.admin.allow.everyone")
    }
}

impl Inner {
    pub(super) fn read_listeners(&mut self) -> Result<(), ConfigError> {
        let list = |name: &str| match self.values.get(name) {
            Some(Value::List(items)) => items.clone(),
            _ => Vec::new(),
        };
        let text = |name: &str| match self.values.get(name) {
            Some(Value::Text(text)) => text.clone(),
            _ => String::new(),
        };
        let mut protocols = listener::parse_protocol_map(&text("listener.security.protocol.map"))?;
        let controllers = list("controller.listener.names");
        // Without the map, controller listeners default to PLAINTEXT. `check_controller_listeners` limits where that is allowed.
        if !self.file.values.contains_key("listener.security.protocol.map") {
            for name in controllers.iter().map(|name| name.to_ascii_uppercase()) {
                if !protocols.iter().any(|(known, _)| *known == name) {
                    protocols.push((name, SecurityProtocol::Plaintext));
                }
            }
        }
        let listeners = listener::parse_all(&list("listeners"), &protocols)?;
        listener::check_ports(&listeners)?;
        let is_controller = |l: &Listener| controllers.iter().any(|name| name.eq_ignore_ascii_case(&l.name));
        let advertised = match list("advertised.listeners") {
            own if own.is_empty() => {
                let broker_listeners: Vec<Listener> = listeners.iter().filter(|l| !is_controller(l)).cloned().collect();
                let is_broker = list("process.roles").iter().any(|role| role == "broker");
                if let Some(l) = broker_listeners.iter().find(|l| is_broker && l.is_wildcard()) {
                    return Err(ListenerError::NothingToAdvertise(l.clone()).into());
                }
                broker_listeners
            }
            own => {
                let advertised = listener::parse_all(&own, &protocols)?;
                for l in &advertised {
                    if l.is_wildcard() {
                        return Err(ListenerError::AdvertisedWildcard(l.clone()).into());
                    }
                    if !listeners.iter().any(|known| known.name == l.name) {
                        return Err(ListenerError::AdvertisedUnknown(l.name.clone()).into());
                    }
                }
                advertised
            }
        };
        let inter_broker = text("inter.broker.listener.name").to_ascii_uppercase();
        if !inter_broker.is_empty() && !protocols.iter().any(|(name, _)| *name == inter_broker) {
            return Err(ConfigError::UnknownListener("inter.broker.listener.name", inter_broker));
        }
        self.admin = match text("logbus.admin.listener") {
            none if none.is_empty() => None,
            named if named.contains("://") => Some(listener::parse(&named, &protocols)?),
            address => Some(plaintext_admin_listener(&address).ok_or(ConfigError::AdminListener(address))?),
        };
        self.listeners = listeners;
        self.advertised = advertised;
        Ok(())
    }
}

/// Parses a `logbus.admin.listener` without a listener name into a PLAINTEXT listener.
fn plaintext_admin_listener(address: &str) -> Option<Listener> {
    let (host, port) = address.rsplit_once(':')?;
    Some(Listener {
        name: "ADMIN".to_owned(),
        protocol: SecurityProtocol::Plaintext,
        host: host.trim_start_matches('[').trim_end_matches(']').to_owned(),
        port: port.parse().ok()?,
    })
}
