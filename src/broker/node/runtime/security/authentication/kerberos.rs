//! The GSSAPI configuration of a listener, and verification of Kerberos tickets away from the async threads.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::Semaphore;

use super::rules::{enabled_mechanisms, jaas_config_name, login_modules, max_session_ms, reject_handler};
use logbus_config::BrokerConfig;
use logbus_credentials::KerberosMapping;
use logbus_kerberos::{Acceptor, Error, LOGIN_MODULE, Login, Problem, ServerExchange, default_realm};

/// The name of the mechanism.
pub(crate) const GSSAPI: &str = "GSSAPI";
const MAPPING_CONFIG: &str = "sasl.kerberos.principal.to.local.rules";

/// Limits the blocking threads that unauthenticated clients can occupy, because the log needs them too.
static VERIFICATIONS: Semaphore = Semaphore::const_new(4);

/// The Kerberos settings of a listener.
pub(crate) struct KerberosRules {
    acceptor: Acceptor,
    mapping: KerberosMapping,
    /// `connections.max.reauth.ms`. As in Kafka, a session does not end with its ticket.
    pub(crate) max_session_ms: Option<i64>,
}

/// A valid ticket. The client has yet to prove that it has the session key.
pub(crate) struct AcceptedTicket {
    pub(crate) exchange: ServerExchange,
    /// The username, or the reason why the principal has none.
    pub(crate) user: Result<String, String>,
    pub(crate) challenge: Vec<u8>,
}

impl KerberosRules {
    /// Reads the settings of a listener, or returns `None` if it does not enable GSSAPI.
    pub(super) fn of(config: &BrokerConfig, listener: &str) -> Result<Option<KerberosRules>, String> {
        let is_enabled = enabled_mechanisms(config, listener).any(|name| name == GSSAPI);
        let rules = is_enabled.then(|| KerberosRules::read(config, listener));
        rules.transpose().map_err(|why| format!("listener {listener}: {why}"))
    }

    fn read(config: &BrokerConfig, listener: &str) -> Result<KerberosRules, String> {
        reject_handler(config, listener, GSSAPI)?;
        let modules = login_modules(config, listener, GSSAPI, LOGIN_MODULE)?;
        let module = modules.first().ok_or_else(|| {
            format!(
                "GSSAPI, the default of sasl.enabled.mechanisms, has no keytab: enable other mechanisms, or set \
                 {}=com.sun.security.auth.module.{LOGIN_MODULE} required useKeyTab=true storeKey=true keyTab=\"PATH\" \
                 principal=\"kafka/HOST@REALM\";",
                jaas_config_name(listener, GSSAPI)
            )
        })?;
        let mapping = KerberosMapping::parse(config.listener_value(listener, MAPPING_CONFIG).unwrap_or_default());
        Ok(KerberosRules {
            acceptor: Acceptor::new(&Login::from_options(&module.options)?)?,
            mapping: mapping.map_err(|why| format!("{MAPPING_CONFIG} has an {why}"))?,
            max_session_ms: max_session_ms(config, listener, GSSAPI),
        })
    }

    /// Returns the listener's principal.
    pub(crate) fn principal(&self) -> &str {
        self.acceptor.principal()
    }

    /// Checks that the Kerberos library can be loaded, and that the keytab has the listener's key.
    pub(crate) async fn check_keytab(self: Arc<Self>) -> Result<(), Error> {
        blocking(move || self.acceptor.check_keytab()).await
    }

    /// Verifies a client's first token. This reads the keytab and writes to the replay cache.
    pub(crate) async fn accept(self: Arc<Self>, token: Bytes) -> Result<AcceptedTicket, Error> {
        blocking(move || {
            let (exchange, challenge) = self.acceptor.accept(&token)?;
            let user = self.mapping.apply(exchange.client(), default_realm()?.as_deref());
            let user = user.map_err(|why| format!("{MAPPING_CONFIG} does not map {}: {why}", exchange.client()));
            Ok(AcceptedTicket { exchange, user, challenge })
        })
        .await
    }
}

async fn blocking<T: Send + 'static>(call: impl FnOnce() -> Result<T, Error> + Send + 'static) -> Result<T, Error> {
    // The thread keeps the permit, even if the client disconnects.
    let permit = VERIFICATIONS.acquire().await;
    let task = logbus_tasks::spawn_blocking(move || {
        let _permit = permit;
        call()
    });
    task.await.unwrap_or_else(|error| Err(Error::new(Problem::Other, error.to_string())))
}

#[cfg(test)]
mod tests {
    use super::*;

    const JAAS: &str = "listener.name.a.gssapi.sasl.jaas.config=a.Krb5LoginModule required";
    const KEYTAB: &str = "useKeyTab=true keyTab=\"/k1.keytab\" principal=\"kafka/k1@A\";";

    fn rules(text: &str) -> Result<Option<KerberosRules>, String> {
        let properties = logbus_model::Properties::parse_str(text);
        KerberosRules::of(&BrokerConfig::from_properties(&properties).unwrap().0, "A")
    }

    #[test]
    fn a_listener_reads_its_principal_and_session_lifetime_without_the_library() {
        let found = rules(&format!("{JAAS} {KEYTAB}\nlistener.name.a.gssapi.connections.max.reauth.ms=5"));
        let found = found.unwrap().unwrap();
        assert_eq!((found.principal(), found.max_session_ms), ("kafka/k1@A", Some(5)));
        assert!(rules("sasl.enabled.mechanisms=PLAIN").unwrap().is_none());
    }

    #[test]
    fn an_unusable_config_names_the_setting() {
        let handler = "listener.name.a.gssapi.sasl.server.callback.handler.class=a.B";
        for (text, expected) in [
            (String::new(), "has no keytab: enable other mechanisms, or set listener.name.a.gssapi.sasl.jaas.config="),
            (format!("{JAAS} useTicketCache=true;"), "needs useKeyTab=true"),
            (format!("{JAAS} {KEYTAB}\n{MAPPING_CONFIG}=RULE:x"), "local.rules has an invalid rule `RULE:x`"),
            (format!("{JAAS} {KEYTAB}\n{handler}"), "a.B is a Java class"),
        ] {
            let why = rules(&text).err().unwrap();
            assert!(why.starts_with("listener A: ") && why.contains(expected), "{why}");
        }
    }
}
