//! Authentication of HTTP requests, using the users, tokens and certificates of a Kafka listener. An authenticated
//! request is authorized like a request from the same principal to that listener.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::http::StatusCode;
use tokio::sync::Semaphore;
use tokio_rustls::rustls::ServerConfig;

use super::callers::BrokerUser;
use logbus_admin::access::{Attempt, Authenticator, Credentials, Identity, SignInMethod, unauthorized};
use logbus_admin::{ApiResult, ConnectionInfo, Problem, TlsProvider};
use logbus_broker::Broker;
use logbus_broker::net::ClientIdentity;
use logbus_broker::runtime::security::authentication::{CredentialSource, Outcome, Passwords, Refused, Rules};
use logbus_client::BoxFuture;
use logbus_config::SecurityProtocol;
use logbus_model::{Principal, TimestampMs};

/// Maximum number of concurrent password checks. Each occupies a core for milliseconds.
const MAX_CONCURRENT_PASSWORD_CHECKS: usize = 2;
/// The message that a client gets when authentication fails. The reason goes only to the broker's log.
const AUTHENTICATION_FAILED: &str = "authentication failed";

/// Determines the principal of each request.
pub(super) struct ListenerAuthenticator {
    broker: Arc<Broker>,
    /// The listener whose authentication config applies.
    listener: Arc<str>,
    /// Whether authentication is off, so that every caller is `User:ANONYMOUS`.
    is_anonymous: bool,
    passwords: Arc<Passwords>,
    password_checks: Semaphore,
}

impl Authenticator for ListenerAuthenticator {
    fn authenticate<'a>(&'a self, attempt: Attempt<'a>) -> BoxFuture<'a, ApiResult<Identity>> {
        let Attempt { credentials, connection, path } = attempt;
        Box::pin(async move {
            if self.bypasses_acls(connection, path) {
                return Ok(Identity::unrestricted());
            }
            let Authenticated { principal, expires_at } = self.identify(credentials, connection).await?;
            let user = Some(principal.to_string());
            let client = ClientIdentity { principal, peer: connection.peer_addr };
            let kafka_user = Arc::new(BrokerUser::new(&self.broker, &self.listener, client));
            // The broker's ACLs decide, so the daemon adds no restriction.
            Ok(Identity { user, expires_at, kafka_user: Some(kafka_user), ..Identity::unrestricted() })
        })
    }

    fn requires_credentials(&self) -> bool {
        !self.is_anonymous
    }

    fn methods(&self) -> Vec<SignInMethod> {
        let Some(rules) = self.rules().filter(|_| !self.is_anonymous) else { return Vec::new() };
        let method = |source: &CredentialSource| match source {
            CredentialSource::Plain(_) | CredentialSource::Scram(_) => SignInMethod::Password,
            CredentialSource::Bearer(_) => SignInMethod::Token,
        };
        let is_enabled = |wanted: &SignInMethod| rules.mechanisms.iter().any(|one| method(&one.way) == *wanted);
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
        Some(Arc::clone(&self.broker.peers.tls_of(&self.listener)?.load().config))
    }

    fn handshake_failed(&self, peer: SocketAddr, reason: &str) {
        let listener = &self.listener;
        let mechanism = "TLS";
        self.broker.logins.tally.log(&Refused { peer, listener, mechanism, user: None, why: reason });
    }
}

/// An authenticated principal.
struct Authenticated {
    principal: Principal,
    /// Expiry time of the credentials.
    expires_at: Option<TimestampMs>,
}

impl From<Principal> for Authenticated {
    fn from(principal: Principal) -> Authenticated {
        Authenticated { principal, expires_at: None }
    }
}

impl ListenerAuthenticator {
    /// Returns the authenticator for a broker's config, or `None` if it has neither authentication nor an authorizer.
    pub(super) fn from_broker(broker: &Arc<Broker>) -> Option<Arc<dyn Authenticator>> {
        let listener = broker.config.admin_security_listener()?;
        let authenticates = broker.config.admin_requires_authentication();
        if !authenticates && !broker.access.is_on() {
            return None;
        }
        Some(Arc::new(ListenerAuthenticator {
            broker: Arc::clone(broker),
            listener: listener.name.as_str().into(),
            is_anonymous: !authenticates,
            passwords: Arc::default(),
            password_checks: Semaphore::new(MAX_CONCURRENT_PASSWORD_CHECKS),
        }))
    }

    /// Returns whether a request runs with the broker's own permissions. This requires a daemon on loopback without
    /// authentication, and either a metrics scrape or `logbus.admin.allow.everyone`.
    fn bypasses_acls(&self, connection: &ConnectionInfo, path: &str) -> bool {
        self.is_anonymous
            && connection.is_on_loopback
            && (path == "/metrics" || self.broker.config.admin_allow_everyone())
    }

    fn rules(&self) -> Option<Arc<Rules>> {
        self.broker.logins.listener_rules(&self.broker.in_force.load_full(), &self.listener)
    }

    async fn identify(
        &self,
        credentials: Option<&Credentials>,
        connection: &ConnectionInfo,
    ) -> ApiResult<Authenticated> {
        if self.is_anonymous {
            return Ok(Principal::anonymous().into());
        }
        let rules = self.rules();
        let Some(credentials) = credentials else {
            let certificate = connection.certificate.as_ref().ok_or_else(|| self.problem("authentication required"))?;
            let owner = self.certificate_principal(certificate);
            return owner.map(Authenticated::from).map_err(|reason| self.reject(&reason, None, "TLS", connection));
        };
        let (mechanism, user, checked) = match (credentials, &rules) {
            (Credentials::Password { user, password }, Some(rules)) => {
                let checked = self.check_password(rules, user.clone(), password.clone()).await;
                ("Basic", Some(user.as_str()), checked.map(Authenticated::from))
            }
            (Credentials::Token(token), Some(rules)) => ("Bearer", None, check_token(rules, token)),
            (Credentials::Malformed, _) => {
                ("HTTP", None, Err("the Authorization header has no valid Basic or Bearer credentials".to_owned()))
            }
            (_, None) => ("HTTP", None, Err("the listener accepts only client certificates".to_owned())),
        };
        match checked {
            Ok(login) => Ok(login),
            Err(reason) => {
                // Slow down password guessing.
                if let Some(rules) = &rules {
                    tokio::time::sleep(rules.refusal_delay).await;
                }
                Err(self.reject(&reason, user, mechanism, connection))
            }
        }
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

    async fn check_password(&self, rules: &Arc<Rules>, user: String, password: String) -> Result<Principal, String> {
        let principal = Principal { kind: "User".to_owned(), name: user.clone() };
        if self.passwords.are_known(&self.broker, rules, &user, &password) {
            return Ok(principal);
        }
        let _permit = self.password_checks.acquire().await;
        let broker = Arc::clone(&self.broker);
        let rules = Arc::clone(rules);
        let passwords = Arc::clone(&self.passwords);
        let check = move || passwords.check(&broker, &rules, &user, &password);
        let checked =
            logbus_tasks::spawn_blocking(check).await.map_err(|_| "the password could not be verified".to_owned())?;
        checked.map(|()| principal).map_err(str::to_owned)
    }

    fn reject(&self, reason: &str, user: Option<&str>, mechanism: &str, connection: &ConnectionInfo) -> Problem {
        let tally = &self.broker.logins.tally;
        let listener = &self.listener;
        tally.count(listener, Outcome::Refused);
        tally.log(&Refused { peer: connection.peer_addr, listener, mechanism, user, why: reason });
        self.problem(AUTHENTICATION_FAILED)
    }

    /// Builds an error that explains how to authenticate.
    fn problem(&self, what: &str) -> Problem {
        if self.methods().is_empty() {
            // HTTP has no challenge scheme for client certificates.
            let text = match self.rules() {
                None => format!("{what}: the admin daemon requires a client certificate"),
                Some(_) => format!(
                    "{what}: listener {} enables only GSSAPI, which the admin daemon does not support; use a client \
                     certificate, or enable another SASL mechanism",
                    self.listener
                ),
            };
            return Problem::new(StatusCode::FORBIDDEN, 403, text);
        }
        unauthorized(format!("{what}: the admin daemon accepts the credentials of listener {}", self.listener))
    }
}

fn check_token(rules: &Rules, token: &str) -> Result<Authenticated, String> {
    let bearer = rules.mechanisms.iter().find_map(|mechanism| match &mechanism.way {
        CredentialSource::Bearer(bearer) => Some(bearer),
        CredentialSource::Plain(_) | CredentialSource::Scram(_) => None,
    });
    let bearer = bearer.ok_or("OAUTHBEARER is not in sasl.enabled.mechanisms")?;
    let verified = bearer.validate(token, TimestampMs::now()).map_err(|refusal| refusal.why)?;
    let principal = Principal { kind: "User".to_owned(), name: verified.name };
    Ok(Authenticated { principal, expires_at: Some(verified.ends) })
}
