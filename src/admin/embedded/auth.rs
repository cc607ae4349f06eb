//! Authentication of HTTP requests, using the users, tokens and certificates of the Kafka listeners. An
//! authenticated request is authorized like a request from the same principal to such a listener.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::http::StatusCode;
use tokio::sync::Semaphore;
use tokio_rustls::rustls::ServerConfig;

use super::callers::BrokerUser;
use super::exposure::{self, Admission, Request};
use logbus_admin::access::{Attempt, Authenticator, Credentials, Identity, SignInMethod, unauthorized};
use logbus_admin::{ApiResult, ConnectionInfo, Problem, TlsProvider};
use logbus_broker::Broker;
use logbus_broker::net::ClientIdentity;
use logbus_broker::runtime::security::authentication::{CredentialSource, Outcome, Passwords, Refused, Rules};
use logbus_client::BoxFuture;
use logbus_config::{Listener, SecurityProtocol};
use logbus_model::{Principal, TimestampMs};

/// Maximum number of concurrent password checks. Each occupies a core for milliseconds.
const MAX_CONCURRENT_PASSWORD_CHECKS: usize = 2;
/// The message that a client gets when authentication fails. The reason goes only to the broker's log.
const AUTHENTICATION_FAILED: &str = "authentication failed";

/// Determines the principal of each request.
pub(super) struct ListenerAuthenticator {
    broker: Arc<Broker>,
    /// The name of the daemon's own listener.
    listener: Arc<str>,
    passwords: Arc<Passwords>,
    password_checks: Semaphore,
}

impl Authenticator for ListenerAuthenticator {
    fn authenticate<'a>(&'a self, attempt: Attempt<'a>) -> BoxFuture<'a, ApiResult<Identity>> {
        Box::pin(self.identify(attempt))
    }

    fn requires_credentials(&self) -> bool {
        !exposure::admits_anonymous(&self.broker.in_force.load())
    }

    fn methods(&self) -> Vec<SignInMethod> {
        let method = |source: &CredentialSource| match source {
            CredentialSource::Plain(_) | CredentialSource::Scram(_) => SignInMethod::Password,
            CredentialSource::Bearer(_) => SignInMethod::Token,
        };
        let logins = self.logins();
        let mechanisms = || logins.iter().flat_map(|login| &login.rules.mechanisms);
        let is_enabled = |wanted: &SignInMethod| mechanisms().any(|one| method(&one.way) == *wanted);
        [SignInMethod::Password, SignInMethod::Token].into_iter().filter(is_enabled).collect()
    }
}

/// The TLS config of the admin listener.
pub(super) struct ListenerTls {
    broker: Arc<Broker>,
    listener: Arc<str>,
}

impl ListenerTls {
    /// Returns the TLS config of a broker's admin listener, or `None` if the daemon serves plain HTTP.
    pub(super) fn from_broker(broker: &Arc<Broker>) -> Option<Arc<dyn TlsProvider>> {
        let admin_listener = broker.config.admin_security_listener()?;
        let is_secured = matches!(admin_listener.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl);
        let keys = || ListenerTls { broker: Arc::clone(broker), listener: admin_listener.name.as_str().into() };
        is_secured.then(|| Arc::new(keys()) as Arc<dyn TlsProvider>)
    }
}

impl TlsProvider for ListenerTls {
    fn config(&self) -> Option<Arc<ServerConfig>> {
        Some(Arc::clone(&self.broker.peers.tls_of(&self.listener)?.load().http_config))
    }

    fn handshake_failed(&self, peer: SocketAddr, reason: &str) {
        let listener = &self.listener;
        let mechanism = "TLS";
        self.broker.logins.tally.log(&Refused { peer, listener, mechanism, user: None, why: reason });
    }
}

/// A SASL listener whose users can authenticate with the daemon.
struct Login {
    listener: Arc<str>,
    rules: Arc<Rules>,
}

/// An authenticated principal.
struct Authenticated {
    principal: Principal,
    /// The listener that accepted the credentials.
    listener: Arc<str>,
    /// Expiry time of the credentials.
    expires_at: Option<TimestampMs>,
}

impl ListenerAuthenticator {
    pub(super) fn new(broker: &Arc<Broker>) -> ListenerAuthenticator {
        ListenerAuthenticator {
            broker: Arc::clone(broker),
            listener: broker.config.admin_security_listener().map_or("", |listener| &listener.name).into(),
            passwords: Arc::default(),
            password_checks: Semaphore::new(MAX_CONCURRENT_PASSWORD_CHECKS),
        }
    }

    async fn identify(&self, Attempt { credentials, connection, path }: Attempt<'_>) -> ApiResult<Identity> {
        // The handshake lets this pass, for the probes.
        if connection.is_tls && connection.certificate.is_none() && self.requires_certificate() {
            return Err(forbidden(
                "authentication required: the admin daemon requires a client certificate".to_owned(),
            ));
        }

        let request = Request {
            is_local: connection.is_local(),
            is_on_loopback: connection.is_on_loopback,
            has_credentials: credentials.is_some(),
            is_scrape: path == "/metrics",
        };
        let config = self.broker.in_force.load_full();
        let Authenticated { principal, listener, expires_at } = match exposure::admit(&config, request) {
            Admission::Unrestricted => return Ok(Identity::unrestricted()),
            Admission::SameUserOnly if !matches!(connection.is_same_user().await, Ok(true)) => {
                let rule = "this admin daemon holds the password of a Schema Registry, so without credentials it serves \
                            only the user who runs the broker";
                return Err(forbidden(format!("{rule}; {}", exposure::remedy(&config))));
            }
            Admission::Anonymous | Admission::SameUserOnly if !self.broker.access.is_on() => {
                return Ok(Identity::unrestricted());
            }
            Admission::Anonymous | Admission::SameUserOnly => self.on_own_listener(Principal::anonymous()),
            Admission::Authenticated => match credentials {
                Some(credentials) => self.check_credentials(credentials, connection).await?,
                None => self.check_certificate(connection)?,
            },
            Admission::Remote => {
                let rule = "this admin daemon serves other machines only /metrics, /healthz and /readyz";
                return Err(forbidden(format!("{rule}; {}", exposure::remedy(&config))));
            }
        };

        let user = Some(principal.to_string());
        let client = ClientIdentity { principal, peer: connection.peer_addr };
        let kafka_user = Arc::new(BrokerUser::new(&self.broker, &listener, client));
        // The broker's ACLs decide, so the daemon adds no restriction.
        Ok(Identity { user, expires_at, kafka_user: Some(kafka_user), ..Identity::unrestricted() })
    }

    fn requires_certificate(&self) -> bool {
        self.broker.peers.tls_of(&self.listener).is_some_and(|tls| tls.load().requires_certificate)
    }

    fn on_own_listener(&self, principal: Principal) -> Authenticated {
        Authenticated { principal, listener: Arc::clone(&self.listener), expires_at: None }
    }

    fn logins(&self) -> Vec<Login> {
        let config = self.broker.in_force.load_full();
        let login = |Listener { name, .. }: &Listener| {
            Some(Login { listener: name.as_str().into(), rules: self.broker.logins.listener_rules(&config, name)? })
        };
        exposure::login_listeners(&config).into_iter().filter_map(login).collect()
    }

    fn check_certificate(&self, connection: &ConnectionInfo) -> ApiResult<Authenticated> {
        let certificate = connection.certificate.as_ref().ok_or_else(|| self.problem("authentication required"))?;
        match self.certificate_principal(certificate) {
            Ok(principal) => Ok(self.on_own_listener(principal)),
            Err(why) => {
                let peer = connection.peer_addr;
                Err(self.reject(&Refused { peer, listener: &self.listener, mechanism: "TLS", user: None, why: &why }))
            }
        }
    }

    /// Returns the principal from the first listener that accepts the credentials.
    async fn check_credentials(
        &self,
        credentials: &Credentials,
        connection: &ConnectionInfo,
    ) -> ApiResult<Authenticated> {
        let logins = self.logins();
        let mut why = "the daemon accepts neither passwords nor tokens".to_owned();
        for login in &logins {
            let checked = match credentials {
                Credentials::Password { user, password } => self.check_password(login, user, password).await,
                Credentials::Token(token) => check_token(login, token),
                Credentials::Malformed => {
                    Err("the Authorization header has no valid Basic or Bearer credentials".to_owned())
                }
            };
            match checked {
                Ok(authenticated) => return Ok(authenticated),
                Err(reason) => why = reason,
            }
        }

        // Slow down password guessing.
        tokio::time::sleep(logins.iter().map(|login| login.rules.refusal_delay).max().unwrap_or_default()).await;

        let (mechanism, user) = match credentials {
            Credentials::Password { user, .. } => ("Basic", Some(user.as_str())),
            Credentials::Token(_) => ("Bearer", None),
            Credentials::Malformed => ("HTTP", None),
        };
        let listener = logins.last().map_or(&self.listener, |login| &login.listener);
        Err(self.reject(&Refused { peer: connection.peer_addr, listener, mechanism, user, why: &why }))
    }

    /// Maps a client certificate to its principal.
    fn certificate_principal(&self, certificate: &[u8]) -> Result<Principal, String> {
        let tls = self
            .broker
            .peers
            .tls_of(&self.listener)
            .ok_or("the listener has no TLS config to map certificates to principals")?;
        tls.load().owner(certificate).map_err(|error| error.to_string())
    }

    async fn check_password(&self, login: &Login, user: &str, password: &str) -> Result<Authenticated, String> {
        let principal = Principal { kind: "User".to_owned(), name: user.to_owned() };
        let authenticated = Authenticated { principal, listener: Arc::clone(&login.listener), expires_at: None };
        if self.passwords.are_known(&self.broker, &login.rules, user, password) {
            return Ok(authenticated);
        }

        let _permit = self.password_checks.acquire().await;
        let broker = Arc::clone(&self.broker);
        let rules = Arc::clone(&login.rules);
        let passwords = Arc::clone(&self.passwords);
        let (user, password) = (user.to_owned(), password.to_owned());
        let check = move || passwords.check(&broker, &rules, &user, &password);
        let checked =
            logbus_tasks::spawn_blocking(check).await.map_err(|_| "the password could not be verified".to_owned())?;
        checked.map(|()| authenticated).map_err(str::to_owned)
    }

    fn reject(&self, refused: &Refused<'_>) -> Problem {
        let tally = &self.broker.logins.tally;
        tally.count(refused.listener, Outcome::Refused);
        tally.log(refused);
        self.problem(AUTHENTICATION_FAILED)
    }

    /// Builds an error that explains how to authenticate.
    fn problem(&self, what: &str) -> Problem {
        let listeners = self.logins().iter().map(|login| &*login.listener).collect::<Vec<_>>().join(" or ");
        if !self.methods().is_empty() {
            return unauthorized(format!("{what}: the admin daemon accepts the credentials of listener {listeners}"));
        }

        let config = self.broker.in_force.load();
        let reason = if !listeners.is_empty() {
            format!(
                "listener {listeners} enables only GSSAPI, which the admin daemon does not support; use a client \
                 certificate, or enable another SASL mechanism"
            )
        } else if config.admin_requires_authentication() {
            "the admin daemon requires a client certificate".to_owned()
        } else {
            format!("the broker requires client certificates; {}", exposure::remedy(&config))
        };
        // HTTP has no challenge scheme for client certificates.
        forbidden(format!("{what}: {reason}"))
    }
}

fn forbidden(message: String) -> Problem {
    Problem::new(StatusCode::FORBIDDEN, 403, message)
}

fn check_token(Login { listener, rules }: &Login, token: &str) -> Result<Authenticated, String> {
    let bearer = rules.mechanisms.iter().find_map(|mechanism| match &mechanism.way {
        CredentialSource::Bearer(bearer) => Some(bearer),
        CredentialSource::Plain(_) | CredentialSource::Scram(_) => None,
    });
    let bearer = bearer.ok_or("OAUTHBEARER is not in sasl.enabled.mechanisms")?;
    let verified = bearer.validate(token, TimestampMs::now()).map_err(|refusal| refusal.why)?;
    let principal = Principal { kind: "User".to_owned(), name: verified.name };
    Ok(Authenticated { principal, listener: Arc::clone(listener), expires_at: Some(verified.ends) })
}
