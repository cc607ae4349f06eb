//! The GSSAPI mechanism: its configs, and an async interface to the blocking calls of `logbus_kerberos`.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, oneshot};

use super::{Credentials, Sasl, java_property};
use crate::security::jaas::LoginModule;
use crate::security::tls::host_of;
use crate::{ClientError, Properties, Result};
use logbus_kerberos::{ClientExchange, Error, Initiator, LOGIN_MODULE, Login, Problem, RenewalPolicy, Tickets};

/// A client's Kerberos credentials. Clones share their tickets.
#[derive(Clone)]
pub(super) struct Kerberos(Arc<Mutex<Initiator>>);

impl Kerberos {
    pub(super) fn new(properties: &Properties, module: &LoginModule) -> Result<Kerberos> {
        let invalid = ClientError::Security;
        if module.simple_name() != LOGIN_MODULE {
            let default = if properties.get("sasl.mechanism").is_none() { ", the default," } else { "" };
            return Err(invalid(format!(
                "sasl.mechanism=GSSAPI{default} needs the login module {LOGIN_MODULE}, not {}",
                module.simple_name()
            )));
        }
        if java_property("java.security.krb5.kdc").is_some() {
            return Err(invalid(
                "-Djava.security.krb5.kdc in KAFKA_OPTS is not supported: set the realm and its kdc in krb5.conf"
                    .into(),
            ));
        }
        let login = Login::from_options(&module.options).map_err(invalid)?;
        let initiator = Initiator::new(login, service_name(properties, module)?, renewal_policy(properties)?);
        Ok(Kerberos(Arc::new(Mutex::new(initiator))))
    }

    /// Gets a ticket for the broker that advertises `address`, and returns the first message.
    pub(super) async fn start(
        &self,
        address: &str,
        timeout: Duration,
    ) -> Result<(ClientExchange, Vec<u8>, Tickets), Error> {
        let host = host_of(address).to_owned();
        let started = tokio::time::timeout(timeout, self.with_initiator(move |initiator| initiator.start(&host)));
        started.await.unwrap_or_else(|_| {
            Err(Error::new(
                Problem::KdcUnreachable,
                format!("no ticket within {}", humantime::format_duration(timeout)),
            ))
        })
    }

    /// Returns the error for a ticket that the broker has rejected with `message`.
    pub(super) async fn on_rejection(&self, tickets: &Tickets, message: &str) -> Error {
        // If the initiator is busy, it is getting new tickets anyway.
        if let Ok(mut initiator) = Arc::clone(&self.0).try_lock_owned() {
            let discard = move || {
                initiator.on_rejection();
                Ok(())
            };
            let _ = off_thread(discard).await;
        }
        Error::new(Problem::Rejected, message).about(format!("{} to {}", tickets.client, tickets.service))
    }

    /// Runs one call at a time, so that an unresponsive KDC occupies a single thread.
    async fn with_initiator<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Initiator) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let mut initiator = Arc::clone(&self.0).lock_owned().await;
        off_thread(move || call(&mut initiator)).await
    }
}

/// Verifies the broker's response to the first message, and returns the second message.
pub(super) async fn verify_broker(
    mut exchange: ClientExchange,
    response: bytes::Bytes,
) -> Result<(ClientExchange, Vec<u8>), Error> {
    off_thread(move || exchange.verify_server(&response).map(|message| (exchange, message))).await
}

/// Runs a blocking call on a thread of its own. A runtime would wait for its blocking pool at shutdown, so a command
/// could not exit while the KDC does not respond.
async fn off_thread<T: Send + 'static>(call: impl FnOnce() -> Result<T, Error> + Send + 'static) -> Result<T, Error> {
    let (sender, result) = oneshot::channel();
    let thread = std::thread::Builder::new().name("kerberos".to_owned()).spawn(move || drop(sender.send(call())));
    thread.map_err(|error| Error::new(Problem::Other, format!("cannot start a thread: {error}")))?;
    result.await.unwrap_or_else(|_| Err(Error::new(Problem::Other, "the Kerberos call did not return")))
}

/// Returns the first part of the brokers' principals, from the config or from the login module.
fn service_name(properties: &Properties, module: &LoginModule) -> Result<String> {
    let configured = properties.get("sasl.kerberos.service.name").map(str::trim).filter(|name| !name.is_empty());
    match (configured, module.option("serviceName")) {
        (Some(config), Some(option)) if config != option => Err(format!(
            "sasl.kerberos.service.name={config} differs from serviceName={option} in the JAAS config: remove one"
        )),
        (Some(name), _) | (None, Some(name)) if name.contains(['/', '@']) => Err(format!(
            "the Kerberos service name {name} is a principal: use only the part before the slash, such as kafka"
        )),
        (Some(name), _) | (None, Some(name)) => Ok(name.to_owned()),
        (None, None) => {
            Err("sasl.kerberos.service.name is not set: use the first part of the brokers' principals, usually kafka"
                .into())
        }
    }
    .map_err(ClientError::Security)
}

fn renewal_policy(properties: &Properties) -> Result<RenewalPolicy> {
    let fraction = |name: &str, default: f64| match properties.number(name)?.unwrap_or(default) {
        value if (0.0..=1.0).contains(&value) => Ok(value),
        value => Err(ClientError::Security(format!("{name}={value} is not between 0 and 1"))),
    };
    Ok(RenewalPolicy {
        window_factor: fraction("sasl.kerberos.ticket.renew.window.factor", 0.8)?,
        jitter: fraction("sasl.kerberos.ticket.renew.jitter", 0.05)?,
        min_interval: properties.millis("sasl.kerberos.min.time.before.relogin")?.unwrap_or(Duration::from_secs(60)),
        kinit: properties.get("sasl.kerberos.kinit.cmd").unwrap_or("/usr/bin/kinit").to_owned(),
    })
}

impl Sasl {
    /// Returns the principals with which the client authenticates to `address`, or `None` without Kerberos.
    pub async fn kerberos_tickets(&self, address: &str, timeout: Duration) -> Option<Result<Tickets, Error>> {
        let Credentials::Kerberos(kerberos) = &self.credentials else { return None };
        Some(kerberos.start(address, timeout).await.map(|(_, _, tickets)| tickets))
    }

    /// Returns whether the credentials need a Kerberos key that is not on this machine.
    pub async fn lacks_keytab(&self) -> bool {
        let Credentials::Kerberos(kerberos) = &self.credentials else { return false };
        let checked = kerberos.with_initiator(|initiator| initiator.check_keytab()).await;
        checked.is_err_and(|error| error.problem == Problem::Keytab)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::SaslFailure;

    fn sasl(options: &str, configs: &[(&str, &str)]) -> Result<Sasl> {
        let mut properties = Properties::default();
        properties.set("sasl.jaas.config", format!("a.Krb5LoginModule required useTicketCache=true {options};"));
        configs.iter().for_each(|(name, value)| properties.set(name, value));
        Sasl::from_properties(&properties)
    }

    #[test]
    fn the_service_name_comes_from_the_config_or_from_the_login_module() {
        let configured = [("sasl.kerberos.service.name", "kafka")];
        for valid in [sasl("", &configured), sasl("serviceName=kafka", &[]), sasl("serviceName=kafka", &configured)] {
            assert_eq!(valid.unwrap().mechanism(), "GSSAPI");
        }
        for (invalid, expected) in [
            (sasl("", &[]), "sasl.kerberos.service.name is not set"),
            (sasl("serviceName=other", &configured), "differs from serviceName=other"),
            (sasl("serviceName=\"kafka/k1@A\"", &[]), "is a principal"),
        ] {
            assert!(invalid.unwrap_err().to_string().contains(expected), "{expected}");
        }
    }

    #[test]
    fn renewal_configs_are_validated() {
        for value in ["-0.1", "1.5", "NaN", "soon"] {
            let error = sasl("serviceName=kafka", &[("sasl.kerberos.ticket.renew.window.factor", value)]).unwrap_err();
            assert!(error.to_string().contains("sasl.kerberos.ticket.renew.window.factor"), "{error}");
        }
    }

    #[test]
    fn a_kerberos_failure_gets_the_hint_of_its_cause() {
        let failure = SaslFailure::Refused(Error::new(Problem::TicketExpired, "").to_string());
        assert!(failure.hint().starts_with("run `kinit`"), "{}", failure.hint());
    }
}
