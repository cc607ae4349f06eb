//! A client's tickets: from a ticket cache that `kinit` has filled, or from a keytab.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::acceptor::Acceptor;
use crate::error::{Error, Problem};
use crate::exchange::ClientExchange;
use crate::gss::{Credential, Usage};
use crate::krb5::{MemoryCache, default_keytab, default_realm, host_realm};
use crate::login::{Location, Login};
use crate::renewal::{CacheRenewer, RenewalPolicy};

/// Time for which a failed login is reported again without a retry, so that reconnecting clients do not flood the KDC.
const FAILURE_BACKOFF: Duration = Duration::from_secs(1);

/// The principals of an authentication.
#[derive(Clone, Debug)]
pub struct Tickets {
    /// The client's principal.
    pub client: String,
    /// The broker's principal.
    pub service: String,
    /// The time until the client's ticket-granting ticket expires.
    pub lifetime: Duration,
}

/// A credential whose ticket-granting ticket was valid a moment ago.
struct Valid {
    credential: Arc<Credential>,
    principal: String,
    lifetime: Duration,
}

impl Valid {
    fn check(credential: Arc<Credential>) -> Result<Valid, Error> {
        let (principal, lifetime) = credential.inquire()?;
        Ok(Valid { credential, principal, lifetime })
    }
}

/// The tickets that a keytab has produced.
struct KeytabLogin {
    credential: Arc<Credential>,
    /// The remaining lifetime at which to log in again. Unlike an `Instant`, it is still right after a suspend.
    renew_below: Duration,
    at: Instant,
    _cache: MemoryCache,
}

/// Gets tickets for a client, and renews them.
pub struct Initiator {
    login: Login,
    service_name: String,
    policy: RenewalPolicy,
    keytab_login: Option<KeytabLogin>,
    last_failure: Option<(Instant, Error)>,
    cache_renewer: Option<CacheRenewer>,
}

impl Initiator {
    /// Creates an initiator for brokers whose principals start with `service_name`. Does no I/O.
    pub fn new(login: Login, service_name: String, policy: RenewalPolicy) -> Initiator {
        Initiator { login, service_name, policy, keytab_login: None, last_failure: None, cache_renewer: None }
    }

    /// Starts to authenticate to a broker, and returns the first message. `host` is the name that the broker advertises.
    /// It is not looked up in DNS, which may be unavailable behind a tunnel and is not authenticated.
    ///
    /// # Errors
    /// Fails if there is no valid ticket, or the KDC issues none for the broker.
    pub fn start(&mut self, host: &str) -> Result<(ClientExchange, Vec<u8>, Tickets), Error> {
        let Valid { credential, principal: client, lifetime } = self.credential()?;
        let realm = match host_realm(host)? {
            Some(realm) => Some(realm),
            None => default_realm()?,
        };
        let realm = realm.as_deref().unwrap_or_else(|| client.rsplit('@').next().unwrap_or_default());
        let service = service_principal(&self.service_name, host, realm)?;
        let (exchange, token) = ClientExchange::start(credential, &service).map_err(|error| {
            // The KDC may end a ticket earlier than this machine's clock suggests, or may have changed its own key.
            if matches!(error.problem, Problem::TicketExpired | Problem::WrongKey) {
                self.on_rejection();
            }
            error.about(&service)
        })?;
        Ok((exchange, token, Tickets { client, service, lifetime }))
    }

    /// Checks that the keytab, if it is the only source of tickets, has a key for the principal.
    ///
    /// # Errors
    /// See [`Acceptor::check_keytab`].
    pub fn check_keytab(&self) -> Result<(), Error> {
        if self.login.ticket_cache.is_some() { Ok(()) } else { self.check_key() }
    }

    /// Discards the tickets from a keytab after one was rejected, because the key that protects it may have changed.
    pub fn on_rejection(&mut self) {
        self.keytab_login.take_if(|login| login.at.elapsed() >= self.policy.min_interval);
    }

    fn check_key(&self) -> Result<(), Error> {
        Acceptor::new(&self.login).map_or(Ok(()), |key| key.check_keytab())
    }

    /// Like Java, tries the ticket cache before the keytab.
    fn credential(&mut self) -> Result<Valid, Error> {
        match (self.login.ticket_cache.clone(), self.login.keytab.is_some()) {
            (Some(cache), true) => self.cached_credential(&cache).or_else(|_| self.keytab_credential()),
            (Some(cache), false) => self.cached_credential(&cache),
            (None, _) => self.keytab_credential(),
        }
    }

    fn cached_credential(&mut self, cache: &Location) -> Result<Valid, Error> {
        let found = read_cache(self.login.principal.as_deref(), cache).map_err(|error| {
            match self.cache_renewer.as_ref().and_then(CacheRenewer::failure) {
                Some(failure) => error.and(&failure),
                None => error,
            }
        })?;
        if !self.cache_renewer.as_ref().is_some_and(CacheRenewer::is_running) {
            let principal = self.login.principal.clone();
            let location = cache.clone();
            let lifetime = move || read_cache(principal.as_deref(), &location).ok().map(|valid| valid.lifetime);
            let name = cache.name().map(str::to_owned);
            self.cache_renewer = Some(CacheRenewer::start(self.policy.clone(), name, lifetime)?);
        }
        Ok(found)
    }

    fn keytab_credential(&mut self) -> Result<Valid, Error> {
        let current = self.keytab_login.as_ref().and_then(|login| {
            let valid = Valid::check(Arc::clone(&login.credential)).ok()?;
            Some((valid.lifetime <= login.renew_below, valid))
        });
        match current {
            None => self.log_in(),
            Some((false, valid)) => Ok(valid),
            // If the renewal fails, the old ticket is still good. The error is reported once that has expired.
            Some((true, valid)) => self.log_in().or_else(|_| {
                if let Some(login) = &mut self.keytab_login {
                    login.renew_below = valid.lifetime.saturating_sub(self.policy.min_interval);
                }
                Ok(valid)
            }),
        }
    }

    /// Gets a new ticket-granting ticket with the keytab.
    fn log_in(&mut self) -> Result<Valid, Error> {
        if let Some((_, error)) = self.last_failure.as_ref().filter(|(at, _)| at.elapsed() < FAILURE_BACKOFF) {
            return Err(error.clone());
        }
        let cache = MemoryCache::new();
        let valid = self.request_ticket(&cache).inspect_err(|error| {
            self.last_failure = Some((Instant::now(), error.clone()));
        })?;
        self.keytab_login = Some(KeytabLogin {
            credential: Arc::clone(&valid.credential),
            renew_below: valid.lifetime.saturating_sub(self.policy.delay(valid.lifetime)),
            at: Instant::now(),
            _cache: cache,
        });
        Ok(valid)
    }

    fn request_ticket(&self, cache: &MemoryCache) -> Result<Valid, Error> {
        // Without this check, the library would report a missing key as a missing ticket cache.
        self.check_key()?;
        let principal = self.login.principal.as_deref();
        let keytab = match self.login.keytab.as_ref().and_then(Location::name) {
            Some(name) => name.to_owned(),
            // The library's default keytab for clients differs from the one that Java uses.
            None => default_keytab()?,
        };
        let store = [(c"ccache", cache.name.as_str()), (c"client_keytab", keytab.as_str())];
        let valid = Credential::acquire(principal, Usage::Initiate, &store).map(Arc::new).and_then(Valid::check);
        valid.map_err(|error| {
            let error = match error.problem {
                Problem::TicketExpired => Error::new(
                    Problem::ClockSkew,
                    "a new ticket has already expired, according to this machine's clock",
                ),
                _ => error,
            };
            error.about(principal.unwrap_or_default())
        })
    }
}

/// Reads the cache for every connection, so that a new ticket from `kinit` takes effect.
fn read_cache(principal: Option<&str>, cache: &Location) -> Result<Valid, Error> {
    let store = cache.name().map(|name| (c"ccache", name));
    let valid = Credential::acquire(principal, Usage::Initiate, store.as_slice()).map(Arc::new).and_then(Valid::check);
    valid.map_err(|error| match error.problem {
        Problem::Library | Problem::Config => error,
        _ => error.about(cache.name().unwrap_or("the default ticket cache")),
    })
}

/// Returns `service/host@REALM`. The host comes from a broker, so it must not be able to change the other parts.
fn service_principal(service: &str, host: &str, realm: &str) -> Result<String, Error> {
    let host = host.strip_suffix('.').unwrap_or(host);
    if host.is_empty() || !host.chars().all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c)) {
        return Err(Error::new(Problem::UnknownService, format!("{host:?} is not a valid host name")));
    }
    Ok(format!("{service}/{}@{realm}", host.to_ascii_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_service_principal_has_the_advertised_host_in_lower_case() {
        assert_eq!(service_principal("kafka", "K1.Example.com.", "A.B").unwrap(), "kafka/k1.example.com@A.B");
    }

    #[test]
    fn a_host_name_cannot_select_another_service_or_realm() {
        for host in ["", "k1@OTHER", "k1/admin", "k1\\", "k1\0"] {
            assert!(service_principal("kafka", host, "A.B").is_err(), "{host:?}");
        }
    }
}
