//! Authentication of HTTP requests, using the users, tokens and certificates of a Kafka listener. An authenticated
//! request is authorized like a request from the same principal to that listener.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::{ConnectInfo, FromRequestParts, Request, State};
use axum::http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use tokio::sync::Semaphore;
use tokio_rustls::rustls::ServerConfig;

use super::callers::{Callers, request_origin};
use super::error::ApiResult;
use super::listen::{ConnectionInfo, TlsProvider};
use super::{AdminState, Problem};
use logbus_broker::Broker;
use logbus_broker::net::ClientIdentity;
use logbus_broker::runtime::authentication::{CredentialSource, Outcome, Passwords, Refused, Rules};
use logbus_config::{BrokerConfig, SecurityProtocol};
use logbus_model::SuggestedCommand;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{Principal, TimestampMs, base64_decode};

/// Maximum number of concurrent password checks. Each occupies a core for milliseconds.
const MAX_CONCURRENT_PASSWORD_CHECKS: usize = 2;
/// The message that a client gets when authentication fails. The reason goes only to the broker's log.
const AUTHENTICATION_FAILED: &str = "authentication failed";

/// The access control mode of the daemon.
#[derive(Default)]
pub(super) enum AccessMode {
    /// No access control: every request runs with the broker's own permissions.
    #[default]
    Open,
    /// Every request runs as its caller's principal.
    Guarded(Authenticator),
}

/// Determines the principal of each request.
pub(super) struct Authenticator {
    broker: Arc<Broker>,
    /// The listener whose authentication config applies.
    listener: Arc<str>,
    /// Whether authentication is off, so that every caller is `User:ANONYMOUS`.
    is_anonymous: bool,
    passwords: Arc<Passwords>,
    password_checks: Semaphore,
    pub(super) callers: Callers,
}

impl AccessMode {
    /// Derives the mode from a broker's config. Only a daemon with neither authentication nor an authorizer is open.
    pub(super) fn from_broker(broker: &Arc<Broker>) -> AccessMode {
        let config = &broker.config;
        let Some(admin_listener) = config.admin_security_listener() else { return AccessMode::Open };
        let authenticates = config.admin_requires_authentication();
        if !authenticates && !broker.access.is_on() {
            return AccessMode::Open;
        }
        let listener: Arc<str> = admin_listener.name.as_str().into();
        AccessMode::Guarded(Authenticator {
            broker: Arc::clone(broker),
            callers: Callers::new(broker, &listener),
            listener,
            is_anonymous: !authenticates,
            passwords: Arc::default(),
            password_checks: Semaphore::new(MAX_CONCURRENT_PASSWORD_CHECKS),
        })
    }

    /// Returns whether callers must authenticate.
    pub(super) const fn authenticates(&self) -> bool {
        matches!(self, AccessMode::Guarded(Authenticator { is_anonymous: false, .. }))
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
        let (listener, mechanism) = (&self.listener, "TLS");
        self.broker.logins.tally.log(&Refused { peer, listener, mechanism, user: None, why: reason });
    }
}

/// An extractor for the daemon state, scoped to the caller's permissions.
#[derive(Clone)]
pub(super) struct Caller(pub(super) AdminState);

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Caller, Problem> {
        // `authenticate` sets this for every protected route. If it is missing, never fall back to the broker's own
        // permissions.
        let missing = || {
            Problem::new(StatusCode::INTERNAL_SERVER_ERROR, 50002, "internal error: the request was not authenticated")
        };
        parts.extensions.get::<Caller>().cloned().ok_or_else(missing)
    }
}

/// Returns whether a path needs no authentication: static content that reveals nothing about the cluster, and health
/// probes.
fn is_public(path: &str) -> bool {
    matches!(path, "/healthz" | "/readyz" | "/openapi.json" | "/" | "/web/page.js" | "/web/page.css")
}

/// Authenticates a request and attaches its [`Caller`].
pub(super) async fn authenticate(State(state): State<AdminState>, mut request: Request, next: Next) -> Response {
    let caller = match &*state.access {
        AccessMode::Open => state.clone(),
        AccessMode::Guarded(_) if is_public(request.uri().path()) => return next.run(request).await,
        AccessMode::Guarded(guard) => {
            let Some(ConnectInfo(connection)) = request.extensions().get::<ConnectInfo<ConnectionInfo>>().cloned()
            else {
                return Problem::new(
                    StatusCode::INTERNAL_SERVER_ERROR,
                    50002,
                    "internal error: the client address is unknown",
                )
                .into_response();
            };
            if guard.bypasses_acls(&connection, request.uri().path()) {
                request.extensions_mut().insert(Caller(state.clone()));
                return next.run(request).await;
            }
            match guard.identify(request.headers(), &connection).await {
                Ok(Identity { principal, expires_at: ends }) => AdminState {
                    expires_at: ends,
                    ..guard.callers.state_for(&state, ClientIdentity { principal, peer: connection.peer_addr })
                },
                Err(refusal) => return refusal,
            }
        }
    };
    let is_anonymous = caller.caller.is_some() && !state.access.authenticates();
    request.extensions_mut().insert(Caller(caller));
    let mut response = next.run(request).await;
    if is_anonymous {
        // Lists omit what the ACLs hide, so clients need to know whose view they have.
        response.headers_mut().insert("logbus-principal", HeaderValue::from_static("User:ANONYMOUS"));
    }
    response
}

/// An authenticated principal.
struct Identity {
    principal: Principal,
    /// Expiry time of the credentials.
    expires_at: Option<TimestampMs>,
}

impl From<Principal> for Identity {
    fn from(principal: Principal) -> Identity {
        Identity { principal, expires_at: None }
    }
}

/// The credentials in an `Authorization` header.
#[derive(Debug, PartialEq, Eq)]
enum Credentials {
    Password { user: String, password: String },
    Token(String),
}

impl Credentials {
    fn parse(header: &HeaderValue) -> Option<Credentials> {
        let (scheme, encoded) = header.to_str().ok()?.trim().split_once(' ')?;
        let encoded = encoded.trim();
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(Credentials::Token(encoded.to_owned()));
        }
        let text = base64_decode(encoded).filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
        let text = String::from_utf8(text).ok()?;
        let (user, password) = text.split_once(':')?;
        Some(Credentials::Password { user: user.to_owned(), password: password.to_owned() })
    }
}

impl Authenticator {
    /// Returns whether a request runs with the broker's own permissions. This requires a daemon on loopback without
    /// authentication, and either a metrics scrape or `logbus.admin.allow.everyone`.
    fn bypasses_acls(&self, connection: &ConnectionInfo, path: &str) -> bool {
        self.is_anonymous
            && connection.is_on_loopback
            && (path == "/metrics" || self.broker.config.admin_allow_everyone())
    }

    /// Checks that the caller is authorized to describe a resource.
    pub(super) fn authorize_describe(&self, caller: &ClientIdentity, kind: ResourceType, name: &str) -> ApiResult<()> {
        if self.broker.permissions(&request_origin(&self.broker, caller)).grant(Operation::Describe, kind, name) {
            return Ok(());
        }
        // Omit the resource name, which the caller may not be allowed to know.
        let message = format!("{} is not authorized to describe everything that this request covers", caller.principal);
        Err(Problem::new(StatusCode::FORBIDDEN, 40301, message))
    }

    fn rules(&self) -> Option<Arc<Rules>> {
        self.broker.logins.of(&self.broker.in_force.load_full(), &self.listener)
    }

    async fn identify(&self, headers: &HeaderMap, connection: &ConnectionInfo) -> Result<Identity, Response> {
        if self.is_anonymous {
            return Ok(Principal::anonymous().into());
        }
        let rules = self.rules();
        let Some(header) = headers.get(AUTHORIZATION) else {
            return match &connection.certificate {
                Some(certificate) => {
                    let owner = self.certificate_principal(certificate);
                    owner.map(Identity::from).map_err(|reason| self.reject(&reason, None, "TLS", connection, headers))
                }
                None => Err(self.challenge("authentication required", rules.as_deref(), headers)),
            };
        };
        let (mechanism, user, checked) = match (Credentials::parse(header), &rules) {
            (Some(Credentials::Password { user, password }), Some(rules)) => {
                let checked = self.check_password(rules, user.clone(), password).await;
                ("Basic", checked.is_err().then_some(user), checked.map(Identity::from))
            }
            (Some(Credentials::Token(token)), Some(rules)) => ("Bearer", None, check_token(rules, &token)),
            (Some(_), None) => ("HTTP", None, Err("the listener accepts only client certificates".to_owned())),
            (None, _) => {
                ("HTTP", None, Err("the Authorization header has no valid Basic or Bearer credentials".to_owned()))
            }
        };
        match checked {
            Ok(login) => Ok(login),
            Err(reason) => {
                // Slow down password guessing.
                if let Some(rules) = &rules {
                    tokio::time::sleep(rules.refusal_delay).await;
                }
                Err(self.reject(&reason, user.as_deref(), mechanism, connection, headers))
            }
        }
    }

    /// Checks that the caller is authorized for an operation on the cluster resource.
    pub(super) fn authorize_cluster(&self, caller: &ClientIdentity, operation: Operation) -> ApiResult<()> {
        let permissions = self.broker.permissions(&request_origin(&self.broker, caller));
        if permissions.allow_cluster(operation) {
            return Ok(());
        }
        let (principal, word) = (&caller.principal, operation.word().to_lowercase());
        let text = format!(
            "{principal} is not authorized to {word} the cluster; to grant access, run `{}`",
            SuggestedCommand::new("acls add --cluster").option("--allow", principal).option("--operation", &word)
        );
        Err(Problem::new(StatusCode::FORBIDDEN, 40301, text))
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
        let (broker, rules, passwords) = (Arc::clone(&self.broker), Arc::clone(rules), Arc::clone(&self.passwords));
        let check = move || passwords.check(&broker, &rules, &user, &password);
        let checked =
            tokio::task::spawn_blocking(check).await.map_err(|_| "the password could not be verified".to_owned())?;
        checked.map(|()| principal).map_err(str::to_owned)
    }

    fn reject(
        &self,
        reason: &str,
        user: Option<&str>,
        mechanism: &str,
        connection: &ConnectionInfo,
        headers: &HeaderMap,
    ) -> Response {
        let (tally, listener) = (&self.broker.logins.tally, &self.listener);
        tally.count(listener, Outcome::Refused);
        tally.log(&Refused { peer: connection.peer_addr, listener, mechanism, user, why: reason });
        self.challenge(AUTHENTICATION_FAILED, self.rules().as_deref(), headers)
    }

    /// Builds a response that tells the client how to authenticate.
    fn challenge(&self, what: &str, rules: Option<&Rules>, headers: &HeaderMap) -> Response {
        let schemes = rules.map(|rules| challenges(rules, headers)).unwrap_or_default();
        if schemes.is_empty() {
            // HTTP has no challenge scheme for client certificates.
            let text = format!("{what}: the admin daemon requires a client certificate");
            return Problem::new(StatusCode::FORBIDDEN, 403, text).into_response();
        }
        let text = format!("{what}: the admin daemon accepts the credentials of listener {}", self.listener);
        let mut response = Problem::new(StatusCode::UNAUTHORIZED, 401, text).into_response();
        for scheme in schemes {
            response.headers_mut().append(WWW_AUTHENTICATE, HeaderValue::from_static(scheme));
        }
        response
    }
}

/// Returns the challenges for a listener's SASL mechanisms (RFC 7235).
///
/// A `Basic` challenge makes a browser show its own password prompt. The web UI has a login form instead, so requests
/// with `X-Requested-With` get a `Form` challenge.
fn challenges(rules: &Rules, headers: &HeaderMap) -> Vec<&'static str> {
    let has = |is_one: fn(&CredentialSource) -> bool| rules.mechanisms.iter().any(|mechanism| is_one(&mechanism.way));
    let has_passwords = has(|way| matches!(way, CredentialSource::Plain(_) | CredentialSource::Scram(_)));
    let has_tokens = has(|way| matches!(way, CredentialSource::Bearer(_)));
    let basic = if headers.contains_key("x-requested-with") {
        "Form realm=\"logbus\""
    } else {
        "Basic realm=\"logbus\", charset=\"UTF-8\""
    };
    let schemes = [has_passwords.then_some(basic), has_tokens.then_some("Bearer realm=\"logbus\"")];
    schemes.into_iter().flatten().collect()
}

fn check_token(rules: &Rules, token: &str) -> Result<Identity, String> {
    let bearer = rules.mechanisms.iter().find_map(|mechanism| match &mechanism.way {
        CredentialSource::Bearer(bearer) => Some(bearer),
        CredentialSource::Plain(_) | CredentialSource::Scram(_) => None,
    });
    let bearer = bearer.ok_or("OAUTHBEARER is not in sasl.enabled.mechanisms")?;
    let verified = bearer.validate(token, TimestampMs::now()).map_err(|refusal| refusal.why)?;
    let principal = Principal { kind: "User".to_owned(), name: verified.name };
    Ok(Identity { principal, expires_at: Some(verified.ends) })
}

/// Checks at startup who could use an admin daemon that does not authenticate, and logs a warning if that exposure is
/// allowed.
///
/// # Errors
/// Returns the problem and a hint if the daemon would expose a secured broker to other machines.
pub async fn check_openness(config: &BrokerConfig) -> Result<(), (String, String)> {
    let Some((host, port)) = config.admin_listener() else { return Ok(()) };
    if config.admin_requires_authentication() {
        return Ok(());
    }
    let address = logbus_model::address(if host.is_empty() { "0.0.0.0" } else { host }, port);
    let has_authorizer = config.authorizer_class_name().is_some_and(|class| !class.is_empty());
    let (is_local, is_allowed) = (is_loopback(host, port).await, config.admin_allow_everyone());
    let hint = format!(
        "set logbus.admin.listener=SASL_SSL://{address} to use the TLS and authentication of the listener SASL_SSL \
         (docs/security.md)"
    );
    if !is_local && !is_allowed && (has_authorizer || !config.has_no_authentication()) {
        return Err((
            format!(
                "the admin daemon at {address} would accept unauthenticated requests from other machines on a secured broker"
            ),
            format!("{hint}, or logbus.admin.allow.everyone=true to leave it open"),
        ));
    }
    let exposure = match (has_authorizer, is_local) {
        (true, true) if is_allowed => "any local user bypasses the ACLs (logbus.admin.allow.everyone=true)",
        (true, _) => "its requests are authorized as User:ANONYMOUS",
        (false, false) => "anyone who can reach it has full access to the cluster",
        (false, true) if !config.has_no_authentication() => "any local user has full access to the cluster",
        (false, true) => return Ok(()),
    };
    tracing::warn!("the admin daemon at {address} does not authenticate requests: {exposure}; {hint}");
    Ok(())
}

/// Returns whether a host resolves only to loopback addresses.
async fn is_loopback(host: &str, port: u16) -> bool {
    if host.is_empty() {
        return false;
    }
    match tokio::net::lookup_host((host, port)).await {
        Ok(mut found) => found.all(|at| at.ip().to_canonical().is_loopback()),
        // Binding the listener reports this error later.
        Err(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_basic_and_bearer_credentials() {
        let read = |text: &str| Credentials::parse(&HeaderValue::from_str(text).unwrap());
        let password =
            |user: &str, password: &str| Credentials::Password { user: user.into(), password: password.into() };
        assert_eq!(read("Basic YWxpY2U6YTpi"), Some(password("alice", "a:b")));
        assert_eq!(read("basic  w6Q6"), Some(password("ä", "")));
        assert_eq!(read("BEARER a.b.c"), Some(Credentials::Token("a.b.c".to_owned())));
        for bad in ["", "Basic", "Basic ?", "Basic YWxpY2U=", "Digest a", "Basic /w=="] {
            assert_eq!(read(bad), None, "{bad}");
        }
    }

    #[tokio::test]
    async fn rejects_remote_unauthenticated_daemon_only_on_secured_broker() {
        let refused = async |text: &str| {
            let properties = logbus_model::Properties::parse_str(text);
            check_openness(&BrokerConfig::from_properties(&properties).unwrap().0).await.err()
        };
        for fine in [
            "",
            "logbus.admin.listener=",
            "logbus.admin.listener=localhost:1",
            "logbus.admin.listener=[::1]:1",
            "logbus.admin.listener=SASL_SSL://:1",
            "logbus.admin.listener=SSL://:1\nssl.client.auth=required",
            "logbus.admin.listener=:1\nlogbus.admin.allow.everyone=true\nauthorizer.class.name=a.B",
            "logbus.admin.listener=0.0.0.0:8082",
            "logbus.admin.listener=0.0.0.0:8082\nlisteners=SSL://:9092",
            "authorizer.class.name=a.B\nlisteners=SASL_SSL://:9092",
        ] {
            assert_eq!(refused(fine).await, None, "{fine}");
        }
        for open in [
            "logbus.admin.listener=0.0.0.0:8082\nauthorizer.class.name=a.B",
            "logbus.admin.listener=0.0.0.0:8082\nlisteners=PLAINTEXT://localhost:1,SASL_SSL://:2",
            "logbus.admin.listener=0.0.0.0:8082\nlisteners=SSL://:1\nssl.client.auth=required",
            "logbus.admin.listener=SSL://:8082\nlisteners=SASL_SSL://:1",
        ] {
            let (what, hint) = refused(open).await.unwrap();
            assert!(what.contains("0.0.0.0:8082"), "{what}");
            assert!(hint.contains("SASL_SSL://0.0.0.0:8082") && hint.contains("allow.everyone=true"), "{hint}");
        }
    }
}
