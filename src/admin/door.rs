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

use super::callers::{Callers, origin_of};
use super::error::Answer;
use super::listen::{Keys, Reached};
use super::{AdminState, Problem};
use logbus_broker::Broker;
use logbus_broker::net::Asker;
use logbus_broker::runtime::logins::{Outcome, Passwords, Refused, Rules, Way};
use logbus_config::{BrokerConfig, SecurityProtocol};
use logbus_model::SuggestedCommand;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{Principal, TimestampMs, base64_decode};

/// Maximum number of concurrent password checks. Each occupies a core for milliseconds.
const GUESSES: usize = 2;
/// The message that a client gets when authentication fails. The reason goes only to the broker's log.
const REFUSED: &str = "authentication failed";

/// The access control mode of the daemon.
#[derive(Default)]
pub(super) enum Door {
    /// No access control: every request runs with the broker's own permissions.
    #[default]
    Open,
    /// Every request runs as its caller's principal.
    Guarded(Guard),
}

/// Determines the principal of each request.
pub(super) struct Guard {
    broker: Arc<Broker>,
    /// The listener whose authentication config applies.
    listener: Arc<str>,
    /// Whether authentication is off, so that every caller is `User:ANONYMOUS`.
    takes_everybody: bool,
    passwords: Arc<Passwords>,
    guesses: Semaphore,
    pub(super) callers: Callers,
}

impl Door {
    /// Derives the mode from a broker's config. Only a daemon with neither authentication nor an authorizer is open.
    pub(super) fn of(broker: &Arc<Broker>) -> Door {
        let config = &broker.config;
        let Some(door) = config.admin_door() else { return Door::Open };
        let asks = config.admin_asks_for_logins();
        if !asks && !broker.access.is_on() {
            return Door::Open;
        }
        let listener: Arc<str> = door.name.as_str().into();
        Door::Guarded(Guard {
            broker: Arc::clone(broker),
            callers: Callers::new(broker, &listener),
            listener,
            takes_everybody: !asks,
            passwords: Arc::default(),
            guesses: Semaphore::new(GUESSES),
        })
    }

    /// Returns whether callers must authenticate.
    pub(super) const fn authenticates(&self) -> bool {
        matches!(self, Door::Guarded(Guard { takes_everybody: false, .. }))
    }
}

/// The TLS config of the admin listener.
pub(super) struct ListenerKeys {
    broker: Arc<Broker>,
    listener: Arc<str>,
}

impl ListenerKeys {
    /// Returns the TLS config of a broker's admin listener, or `None` if the daemon serves plain HTTP.
    pub(super) fn of(broker: &Arc<Broker>) -> Option<Arc<dyn Keys>> {
        let door = broker.config.admin_door()?;
        let is_secured = matches!(door.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl);
        let keys = || ListenerKeys { broker: Arc::clone(broker), listener: door.name.as_str().into() };
        is_secured.then(|| Arc::new(keys()) as Arc<dyn Keys>)
    }
}

impl Keys for ListenerKeys {
    fn config(&self) -> Option<Arc<ServerConfig>> {
        Some(Arc::clone(&self.broker.peers.tls_of(&self.listener)?.load().config))
    }

    fn refused(&self, peer: SocketAddr, why: &str) {
        let (listener, mechanism) = (&self.listener, "TLS");
        self.broker.logins.tally.log(&Refused { peer, listener, mechanism, user: None, why });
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
fn is_for_everybody(path: &str) -> bool {
    matches!(path, "/healthz" | "/readyz" | "/openapi.json" | "/" | "/web/page.js" | "/web/page.css")
}

/// Authenticates a request and attaches its [`Caller`].
pub(super) async fn admit(State(state): State<AdminState>, mut request: Request, next: Next) -> Response {
    let caller = match &*state.door {
        Door::Open => state.clone(),
        Door::Guarded(_) if is_for_everybody(request.uri().path()) => return next.run(request).await,
        Door::Guarded(guard) => {
            let Some(ConnectInfo(reached)) = request.extensions().get::<ConnectInfo<Reached>>().cloned() else {
                return Problem::new(
                    StatusCode::INTERNAL_SERVER_ERROR,
                    50002,
                    "internal error: the client address is unknown",
                )
                .into_response();
            };
            if guard.bypasses_acls(&reached, request.uri().path()) {
                request.extensions_mut().insert(Caller(state.clone()));
                return next.run(request).await;
            }
            match guard.find_out(request.headers(), &reached).await {
                Ok(Login { principal, ends }) => {
                    AdminState { ends, ..guard.callers.state_of(&state, Asker { principal, peer: reached.from }) }
                }
                Err(refusal) => return refusal,
            }
        }
    };
    let is_anonymous = caller.asker.is_some() && !state.door.authenticates();
    request.extensions_mut().insert(Caller(caller));
    let mut response = next.run(request).await;
    if is_anonymous {
        // Lists omit what the ACLs hide, so clients need to know whose view they have.
        response.headers_mut().insert("logbus-principal", HeaderValue::from_static("User:ANONYMOUS"));
    }
    response
}

/// An authenticated principal.
struct Login {
    principal: Principal,
    /// Expiry time of the credentials.
    ends: Option<TimestampMs>,
}

impl From<Principal> for Login {
    fn from(principal: Principal) -> Login {
        Login { principal, ends: None }
    }
}

/// The credentials in an `Authorization` header.
#[derive(Debug, PartialEq, Eq)]
enum Shown {
    Password { user: String, password: String },
    Token(String),
}

impl Shown {
    fn read(header: &HeaderValue) -> Option<Shown> {
        let (scheme, shown) = header.to_str().ok()?.trim().split_once(' ')?;
        let shown = shown.trim();
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(Shown::Token(shown.to_owned()));
        }
        let text = base64_decode(shown).filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
        let text = String::from_utf8(text).ok()?;
        let (user, password) = text.split_once(':')?;
        Some(Shown::Password { user: user.to_owned(), password: password.to_owned() })
    }
}

impl Guard {
    /// Returns whether a request runs with the broker's own permissions. This requires a daemon on loopback without
    /// authentication, and either a metrics scrape or `logbus.admin.allow.everyone`.
    fn bypasses_acls(&self, reached: &Reached, path: &str) -> bool {
        self.takes_everybody
            && reached.is_on_loopback
            && (path == "/metrics" || self.broker.config.admin_allow_everyone())
    }

    /// Checks that the caller is authorized to describe a resource.
    pub(super) fn authorize_describe(&self, asker: &Asker, kind: ResourceType, name: &str) -> Answer<()> {
        if self.broker.rights(&origin_of(&self.broker, asker)).grant(Operation::Describe, kind, name) {
            return Ok(());
        }
        // Omit the resource name, which the caller may not be allowed to know.
        let message = format!("{} is not authorized to describe everything that this request covers", asker.principal);
        Err(Problem::new(StatusCode::FORBIDDEN, 40301, message))
    }

    fn rules(&self) -> Option<Arc<Rules>> {
        self.broker.logins.of(&self.broker.in_force.load_full(), &self.listener)
    }

    async fn find_out(&self, headers: &HeaderMap, reached: &Reached) -> Result<Login, Response> {
        if self.takes_everybody {
            return Ok(Principal::anonymous().into());
        }
        let rules = self.rules();
        let Some(header) = headers.get(AUTHORIZATION) else {
            return match &reached.certificate {
                Some(certificate) => {
                    let owner = self.owner(certificate);
                    owner.map(Login::from).map_err(|why| self.refuse(&why, None, "TLS", reached, headers))
                }
                None => Err(self.challenge("authentication required", rules.as_deref(), headers)),
            };
        };
        let (mechanism, user, checked) = match (Shown::read(header), &rules) {
            (Some(Shown::Password { user, password }), Some(rules)) => {
                let checked = self.check_password(rules, user.clone(), password).await;
                ("Basic", checked.is_err().then_some(user), checked.map(Login::from))
            }
            (Some(Shown::Token(token)), Some(rules)) => ("Bearer", None, check_token(rules, &token)),
            (Some(_), None) => ("HTTP", None, Err("the listener accepts only client certificates".to_owned())),
            (None, _) => {
                ("HTTP", None, Err("the Authorization header has no valid Basic or Bearer credentials".to_owned()))
            }
        };
        match checked {
            Ok(login) => Ok(login),
            Err(why) => {
                // Slow down password guessing.
                if let Some(rules) = &rules {
                    tokio::time::sleep(rules.refusal_delay).await;
                }
                Err(self.refuse(&why, user.as_deref(), mechanism, reached, headers))
            }
        }
    }

    /// Checks that the caller is authorized for an operation on the cluster resource.
    pub(super) fn check_right(&self, asker: &Asker, operation: Operation) -> Answer<()> {
        let rights = self.broker.rights(&origin_of(&self.broker, asker));
        if rights.allow_cluster(operation) {
            return Ok(());
        }
        let (who, word) = (&asker.principal, operation.word().to_lowercase());
        let text = format!(
            "{who} is not authorized to {word} the cluster; to grant access, run `{}`",
            SuggestedCommand::new("acls add --cluster").option("--allow", who).option("--operation", &word)
        );
        Err(Problem::new(StatusCode::FORBIDDEN, 40301, text))
    }

    /// Maps a client certificate to its principal.
    fn owner(&self, certificate: &[u8]) -> Result<Principal, String> {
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
        let _turn = self.guesses.acquire().await;
        let (broker, rules, passwords) = (Arc::clone(&self.broker), Arc::clone(rules), Arc::clone(&self.passwords));
        let check = move || passwords.check(&broker, &rules, &user, &password);
        let checked =
            tokio::task::spawn_blocking(check).await.map_err(|_| "the password could not be verified".to_owned())?;
        checked.map(|()| principal).map_err(str::to_owned)
    }

    fn refuse(
        &self,
        why: &str,
        user: Option<&str>,
        mechanism: &str,
        reached: &Reached,
        headers: &HeaderMap,
    ) -> Response {
        let (tally, listener) = (&self.broker.logins.tally, &self.listener);
        tally.count(listener, Outcome::Refused);
        tally.log(&Refused { peer: reached.from, listener, mechanism, user, why });
        self.challenge(REFUSED, self.rules().as_deref(), headers)
    }

    /// Builds a response that tells the client how to authenticate.
    fn challenge(&self, what: &str, rules: Option<&Rules>, headers: &HeaderMap) -> Response {
        let ways = rules.map(|rules| challenges(rules, headers)).unwrap_or_default();
        if ways.is_empty() {
            // HTTP has no challenge scheme for client certificates.
            let text = format!("{what}: the admin daemon requires a client certificate");
            return Problem::new(StatusCode::FORBIDDEN, 403, text).into_response();
        }
        let text = format!("{what}: the admin daemon accepts the credentials of listener {}", self.listener);
        let mut response = Problem::new(StatusCode::UNAUTHORIZED, 401, text).into_response();
        for way in ways {
            response.headers_mut().append(WWW_AUTHENTICATE, HeaderValue::from_static(way));
        }
        response
    }
}

/// Returns the challenges for a listener's SASL mechanisms (RFC 7235).
///
/// A `Basic` challenge makes a browser show its own password prompt. The web UI has a login form instead, so requests
/// with `X-Requested-With` get a `Form` challenge.
fn challenges(rules: &Rules, headers: &HeaderMap) -> Vec<&'static str> {
    let has = |is_one: fn(&Way) -> bool| rules.mechanisms.iter().any(|mechanism| is_one(&mechanism.way));
    let has_passwords = has(|way| matches!(way, Way::Plain(_) | Way::Scram(_)));
    let has_tokens = has(|way| matches!(way, Way::Bearer(_)));
    let basic = if headers.contains_key("x-requested-with") {
        "Form realm=\"logbus\""
    } else {
        "Basic realm=\"logbus\", charset=\"UTF-8\""
    };
    let ways = [has_passwords.then_some(basic), has_tokens.then_some("Bearer realm=\"logbus\"")];
    ways.into_iter().flatten().collect()
}

fn check_token(rules: &Rules, token: &str) -> Result<Login, String> {
    let bearer = rules.mechanisms.iter().find_map(|mechanism| match &mechanism.way {
        Way::Bearer(bearer) => Some(bearer),
        Way::Plain(_) | Way::Scram(_) => None,
    });
    let bearer = bearer.ok_or("OAUTHBEARER is not in sasl.enabled.mechanisms")?;
    let proved = bearer.judge(token, TimestampMs::now()).map_err(|refusal| refusal.why)?;
    let principal = Principal { kind: "User".to_owned(), name: proved.name };
    Ok(Login { principal, ends: Some(proved.ends) })
}

/// Checks at startup who could use an admin daemon that does not authenticate, and logs a warning if that exposure is
/// allowed.
///
/// # Errors
/// Returns the problem and a hint if the daemon would expose a secured broker to other machines.
pub async fn check_openness(config: &BrokerConfig) -> Result<(), (String, String)> {
    let Some((host, port)) = config.admin_listener() else { return Ok(()) };
    if config.admin_asks_for_logins() {
        return Ok(());
    }
    let address = logbus_model::address(if host.is_empty() { "0.0.0.0" } else { host }, port);
    let has_authorizer = config.authorizer_class_name().is_some_and(|class| !class.is_empty());
    let (is_local, is_allowed) = (is_here(host, port).await, config.admin_allow_everyone());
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
async fn is_here(host: &str, port: u16) -> bool {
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
        let read = |text: &str| Shown::read(&HeaderValue::from_str(text).unwrap());
        let password = |user: &str, password: &str| Shown::Password { user: user.into(), password: password.into() };
        assert_eq!(read("Basic YWxpY2U6YTpi"), Some(password("alice", "a:b")));
        assert_eq!(read("basic  w6Q6"), Some(password("ä", "")));
        assert_eq!(read("BEARER a.b.c"), Some(Shown::Token("a.b.c".to_owned())));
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
