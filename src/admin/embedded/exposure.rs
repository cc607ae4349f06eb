//! Decides whom a broker's admin daemon admits. Unless access is configured, it gives a local caller what the client
//! listeners give, and other machines only the probes and `/metrics`.

use logbus_config::{BrokerConfig, Listener, SecurityProtocol};
use logbus_model::address;

/// The line that opens the daemon, for a config file and for the image.
const ALLOW_EVERYONE: &str = "logbus.admin.allow.everyone=true (KAFKA_LOGBUS_ADMIN_ALLOW_EVERYONE in a container)";

/// The facts about a request that decide its [`Admission`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    /// Whether the client connected over loopback.
    pub(super) is_local: bool,
    /// Whether the daemon listens only on loopback.
    pub(super) is_on_loopback: bool,
    pub(super) has_credentials: bool,
    pub(super) is_scrape: bool,
}

/// How a request is treated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    /// It runs with the broker's own permissions.
    Unrestricted,
    /// It runs as `User:ANONYMOUS`.
    Anonymous,
    /// It runs as `User:ANONYMOUS` if it comes from the broker's own user, and is refused otherwise.
    SameUserOnly,
    /// It must authenticate with one of the [`login_listeners`].
    Authenticated,
    /// It is refused, whatever its credentials.
    Remote,
}

/// Decides how a request is treated.
pub(super) fn admit(config: &BrokerConfig, request: Request) -> Admission {
    if config.admin_requires_authentication() {
        return Admission::Authenticated;
    }
    if request.is_scrape {
        return Admission::Unrestricted;
    }
    if config.admin_allow_everyone() {
        return if request.is_on_loopback { Admission::Unrestricted } else { Admission::Anonymous };
    }
    if !request.is_local {
        return Admission::Remote;
    }

    // Credentials that no listener could verify are meant for a proxy in front of the daemon.
    let signs_in = request.has_credentials && !login_listeners(config).is_empty();
    if signs_in || !admits_anonymous(config) {
        return Admission::Authenticated;
    }

    // The open listener would not give a caller this password.
    let holds_password = config.admin_schema_registry_url().is_some_and(|url| url.contains('@'));
    if holds_password { Admission::SameUserOnly } else { Admission::Anonymous }
}

/// Returns whether a local caller needs no credentials.
pub(super) fn admits_anonymous(config: &BrokerConfig) -> bool {
    let has_open_listener = client_listeners(config).any(|listener| !authenticates(config, listener));
    !config.admin_requires_authentication() && (config.admin_allow_everyone() || has_open_listener)
}

/// Returns the listeners whose users can authenticate with the daemon.
pub(super) fn login_listeners(config: &BrokerConfig) -> Vec<&Listener> {
    if config.admin_requires_authentication() {
        return config.admin_security_listener().into_iter().collect();
    }
    if config.admin_allow_everyone() {
        return Vec::new();
    }

    // A password alone must not replace a password and a certificate.
    client_listeners(config).filter(|listener| uses_sasl(listener) && !requires_certificate(config, listener)).collect()
}

/// Returns the config lines that would admit a caller whom the daemon cannot authenticate.
pub(super) fn remedy(config: &BrokerConfig) -> String {
    let is_encrypted =
        |listener: &&Listener| matches!(listener.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl);
    let secured = client_listeners(config).filter(|listener| authenticates(config, listener)).max_by_key(is_encrypted);

    match (secured, config.admin_listener()) {
        (Some(Listener { name, .. }), Some((host, port))) => format!(
            "set logbus.admin.listener={name}://{} to use the TLS and authentication of that listener, or let everyone \
             in with {ALLOW_EVERYONE}",
            address(host, port)
        ),
        _ => format!("to let everyone in, set {ALLOW_EVERYONE}"),
    }
}

fn client_listeners(config: &BrokerConfig) -> impl Iterator<Item = &Listener> {
    config.listeners().iter().filter(|listener| !config.is_controller_listener(&listener.name))
}

fn authenticates(config: &BrokerConfig, listener: &Listener) -> bool {
    uses_sasl(listener) || requires_certificate(config, listener)
}

const fn uses_sasl(listener: &Listener) -> bool {
    matches!(listener.protocol, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
}

fn requires_certificate(config: &BrokerConfig, listener: &Listener) -> bool {
    let client_auth = match listener.protocol {
        SecurityProtocol::Ssl => config.listener_value(&listener.name, "ssl.client.auth"),
        // As in Kafka, only the prefixed config applies to a SASL_SSL listener.
        SecurityProtocol::SaslSsl => {
            config.raw(&format!("listener.name.{}.ssl.client.auth", listener.name.to_ascii_lowercase()))
        }
        SecurityProtocol::Plaintext | SecurityProtocol::SaslPlaintext => None,
    };
    client_auth.is_some_and(|value| value.trim().eq_ignore_ascii_case("required"))
}

#[cfg(test)]
mod tests {
    use super::Admission::{Anonymous, Authenticated, Remote, SameUserOnly, Unrestricted};
    use super::*;

    const LOCAL: Request = Request { is_local: true, is_on_loopback: false, has_credentials: false, is_scrape: false };

    fn config(listeners: &str, more: &str) -> BrokerConfig {
        let text = format!(
            "listeners={listeners}\ninter.broker.listener.name={}\nlogbus.admin.listener=:8082\n{more}",
            listeners.split(':').next().unwrap()
        );
        BrokerConfig::from_properties(&logbus_model::Properties::parse_str(&text)).unwrap().0
    }

    /// Returns the admissions of a local caller without and with credentials, of a remote one, and of a remote scrape.
    fn admissions(listeners: &str, more: &str) -> [Admission; 4] {
        let remote = Request { is_local: false, has_credentials: true, ..LOCAL };
        [LOCAL, Request { has_credentials: true, ..LOCAL }, remote, Request { is_scrape: true, ..remote }]
            .map(|request| admit(&config(listeners, more), request))
    }

    #[test]
    fn a_local_caller_gets_what_the_client_listeners_give_and_a_remote_one_only_metrics() {
        for (listeners, more, local) in [
            ("PLAINTEXT://:1", "", [Anonymous, Anonymous]),
            ("SSL://:1", "ssl.client.auth=requested", [Anonymous, Anonymous]),
            ("PLAINTEXT://:1,SASL_SSL://:2", "", [Anonymous, Authenticated]),
            ("PLAINTEXT://:1", "logbus.admin.schema.registry.url=http://ann:secret@r", [SameUserOnly, SameUserOnly]),
            ("SASL_PLAINTEXT://:1", "", [Authenticated, Authenticated]),
            ("SSL://:1", "ssl.client.auth=required", [Authenticated, Authenticated]),
            ("SASL_SSL://:1", "logbus.admin.listener=SSL://:8082", [Authenticated, Authenticated]),
        ] {
            assert_eq!(admissions(listeners, more), [local[0], local[1], Remote, Unrestricted], "{listeners} {more}");
        }
    }

    #[test]
    fn a_named_listener_authenticates_every_request_even_if_everyone_is_allowed() {
        let more = "logbus.admin.listener=SASL_SSL://:8082\nlogbus.admin.allow.everyone=true";
        assert_eq!(admissions("PLAINTEXT://:1,SASL_SSL://:2", more), [Authenticated; 4]);
    }

    #[test]
    fn allowing_everyone_bypasses_the_acls_only_on_loopback() {
        let more = "logbus.admin.allow.everyone=true";
        assert_eq!(admissions("SASL_SSL://:1", more), [Anonymous, Anonymous, Anonymous, Unrestricted]);
        assert_eq!(admit(&config("SASL_SSL://:1", more), Request { is_on_loopback: true, ..LOCAL }), Unrestricted);
    }

    #[test]
    fn a_password_does_not_replace_a_required_certificate() {
        assert_eq!(login_listeners(&config("SASL_SSL://:1", "ssl.client.auth=required")).len(), 1);

        let both = config("SASL_SSL://:1", "listener.name.sasl_ssl.ssl.client.auth=required");
        assert!(login_listeners(&both).is_empty() && !admits_anonymous(&both));
    }

    #[test]
    fn the_remedy_names_an_encrypted_listener_if_there_is_one() {
        let secured = remedy(&config("SASL_SSL://:1,SASL_PLAINTEXT://:2", ""));
        assert!(secured.starts_with("set logbus.admin.listener=SASL_SSL://:8082 "), "{secured}");
        assert!(remedy(&config("PLAINTEXT://:1", "")).starts_with("to let everyone in, set logbus.admin.allow"));
    }
}
