//! SaslHandshake (17) and SaslAuthenticate (36): SASL authentication of a connection (`SaslServerAuthenticator`).
//!
//! Each connection to a SASL listener has an [`Authenticator`], which sees every frame before the API table does. Until
//! the client has authenticated, it lets only ApiVersions through. `exchange` and `kerberos` implement the mechanisms.
//!
//! # Security overview
//!
//! 1. `net/listener` runs the TLS handshake in the connection's own task (`net/tls`, with the keystores that
//!    `credentials/store` reads). `net/connection` then uses a `net/transport`, which is plaintext or TLS.
//! 2. On a SASL listener, this module consumes frames until it has verified the credentials against `runtime/security/authentication`,
//!    and stores the principal in the request's `Origin`.
//! 3. `runtime/security/access` derives the principal's `Permissions` from the ACLs in the metadata image (`state/access`), once per
//!    request.
//! 4. The pipeline authorizes the cluster operation listed in the API table. Handlers authorize topics and groups, and
//!    `api/screening` authorizes requests for the controller.
//! 5. `admin/auth` authenticates HTTP clients by the same rules. Their requests then pass through the pipeline under
//!    their principal: locally through `net/in_process`, and on other brokers in an Envelope that `api/on_behalf`
//!    unwraps.

mod bearer_message;
mod exchange;
mod kerberos;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use smallvec::SmallVec;
use tokio::time::Instant;

use self::exchange::{AuthFailure, Exchange, Identity, Step};
use self::kerberos::KerberosExchange;
use super::call::{Call, Dispatched, Reply, Service, close, now, unsupported_version};
use super::response::{Chunk, Response};
use crate::runtime::broker::Broker;
use crate::runtime::security::audit;
use crate::runtime::security::authentication::{GSSAPI, KerberosRules, Outcome, Refused, Rules};
use crate::runtime::security::origin::{ListenerRole, Origin};
use logbus_model::{ErrorCode, Principal, TimestampMs};
use logbus_wire::api::ApiKey;
use logbus_wire::codec::Reader;
use logbus_wire::header::HeaderView;
use logbus_wire::messages::api_versions::ApiVersionsResponse;
use logbus_wire::messages::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use logbus_wire::messages::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use logbus_wire::schema::Message;

/// Time allowed for authentication, measured from when the connection was accepted.
const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(10);
/// Minimum time between re-authentications on a connection (`KafkaChannel.MIN_REAUTH_INTERVAL_ONE_SECOND_NANOS`).
const MIN_REAUTH_INTERVAL: Duration = Duration::from_secs(1);

/// The SASL state of one connection.
pub(crate) struct Authenticator {
    rules: Arc<Rules>,
    stage: Stage,
    /// Whether SASL messages are wrapped in SaslAuthenticate requests. After a version 0 handshake they are sent raw.
    is_wrapped: bool,
    /// Start time of the connection, or of the current re-authentication.
    pub(super) started_at: Instant,
    session: Option<Session>,
}

/// The message that is expected next.
enum Stage {
    /// ApiVersions or SaslHandshake.
    Initial,
    /// SaslHandshake.
    Handshake,
    /// The messages of the chosen mechanism.
    Exchange(&'static str, Exchange),
    /// The Kerberos ticket.
    KerberosTicket(Arc<KerberosRules>),
    /// The messages that follow the Kerberos ticket, with the maximum session lifetime in milliseconds.
    Kerberos(KerberosExchange, Option<i64>),
    /// The client started to re-authenticate with a different mechanism, so its next message fails.
    MechanismChanged(&'static str),
    /// Any request: the client is authenticated.
    Authenticated,
    /// Nothing: the connection is closing.
    Closed,
}

impl Stage {
    const fn is_exchange(&self) -> bool {
        matches!(self, Stage::Exchange(..) | Stage::KerberosTicket(_) | Stage::Kerberos(..))
    }
}

/// Everything needed to fail an authentication, so that a barrier can do that without the [`Authenticator`].
struct Attempt {
    broker: Arc<Broker>,
    origin: Arc<Origin>,
    mechanism: &'static str,
    is_reauthentication: bool,
    failure_delay: Duration,
}

/// An authenticated session.
struct Session {
    principal: Principal,
    mechanism: &'static str,
    is_token: bool,
    expires_at: Option<Instant>,
    reauthenticated_at: Option<Instant>,
}

impl std::fmt::Debug for Authenticator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").field("is_in", &matches!(self.stage, Stage::Authenticated)).finish_non_exhaustive()
    }
}

/// Creates the authenticator for a new connection, or returns `None` if the listener does not use SASL.
pub(crate) fn begin(broker: &Broker, origin: &Origin) -> Option<Box<Authenticator>> {
    let rules = broker.logins.listener_rules(&broker.in_force.load_full(), &origin.listener)?;
    let stage = Stage::Initial;
    let began = Instant::now();
    Some(Box::new(Authenticator { rules, stage, is_wrapped: false, started_at: began, session: None }))
}

/// Writes a successful or failed certificate authentication to the audit log.
pub(crate) fn audit_certificate_authentication(
    broker: &Broker,
    listener: &Arc<str>,
    peer: SocketAddr,
    outcome: Result<&Principal, &str>,
) {
    if !broker.audit.wants(audit::Kind::Logins) {
        return;
    }
    let principal = outcome.map_or_else(|_| Principal::anonymous(), Principal::clone);
    let listener = Arc::clone(listener);
    let role = ListenerRole::Broker;
    let origin = Origin { principal, client_id: None, peer, listener, face: role, is_own: false, api: None };
    let refusal = outcome.err().map(str::to_owned);
    broker.audit.login(&Arc::new(origin), audit::Login { mechanism: "SSL", refusal, user: None });
}

/// Sends a final response, if any, and closes the connection. Later requests get no response.
const fn close_after(response: Option<Response>) -> Reply {
    Reply::Last(response)
}

impl Authenticator {
    /// Returns the time at which the connection is closed if it has not authenticated.
    pub fn deadline(&self) -> Option<Instant> {
        (!matches!(self.stage, Stage::Authenticated)).then(|| self.started_at + AUTHENTICATION_TIMEOUT)
    }

    /// Returns the maximum frame size during authentication (`sasl.server.max.receive.size`), or `None` afterwards.
    pub fn max_frame_bytes(&self) -> Option<usize> {
        (!matches!(self.stage, Stage::Authenticated)).then_some(self.rules.most_bytes)
    }

    /// Returns whether the client authenticated with a delegation token.
    pub(super) fn is_by_token(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.is_token)
    }

    /// Handles a frame that is part of authentication. Returns `None` for a frame that should be dispatched normally.
    pub fn intercept(&mut self, service: &Service, origin: &mut Arc<Origin>, frame: &Bytes) -> Option<Dispatched> {
        if matches!(self.stage, Stage::Authenticated) {
            return self.check_session(service, origin, frame);
        }
        if matches!(&self.stage, Stage::Kerberos(exchange, _) if exchange.is_rejected()) {
            self.stage = Stage::Closed;
        }
        if matches!(self.stage, Stage::Closed) {
            return Some(Dispatched::Now(close_after(None)));
        }
        if self.deadline().is_some_and(|deadline| Instant::now() > deadline) {
            return Some(self.fail(service, origin, &AuthFailure::new("authentication timed out"), None));
        }
        if self.max_frame_bytes().is_some_and(|max| frame.len() > max) {
            let reason = AuthFailure::new("the message is larger than sasl.server.max.receive.size");
            return Some(self.fail(service, origin, &reason, None));
        }
        if let Stage::MechanismChanged(other) = self.stage {
            let original = self.session.as_ref().map_or("", |session| session.mechanism);
            let reason = format!("the client tried to re-authenticate with {other}, but originally used {original}");
            return Some(self.fail(service, origin, &AuthFailure::new(reason), None));
        }
        if self.stage.is_exchange() && !self.is_wrapped {
            return Some(self.authenticate(service, origin, None, frame));
        }
        self.handle_unauthenticated(service, origin, frame)
    }

    /// Checks a frame from an authenticated client for re-authentication and session expiry.
    fn check_session(&mut self, service: &Service, origin: &mut Arc<Origin>, frame: &Bytes) -> Option<Dispatched> {
        let session = self.session.as_mut()?;
        let key = frame.first_chunk().map(|key| i16::from_be_bytes(*key));
        if let Some(ends) = session.expires_at {
            let now = Instant::now();
            let may_renew =
                session.reauthenticated_at.is_none_or(|last| now.duration_since(last) >= MIN_REAUTH_INTERVAL);
            if key == Some(ApiKey::SaslHandshake.code()) && may_renew {
                session.reauthenticated_at = Some(now);
                (self.stage, self.is_wrapped, self.started_at) = (Stage::Handshake, false, now);
                if let Some(rules) =
                    service.broker.logins.listener_rules(&service.broker.in_force.load_full(), &origin.listener)
                {
                    self.rules = rules;
                }
                return self.handle_unauthenticated(service, origin, frame);
            }
            if now > ends {
                self.stage = Stage::Closed;
                service.broker.logins.tally.count(&origin.listener, Outcome::Expired);
                return Some(Dispatched::Now(close_after(None)));
            }
        }
        None
    }

    /// Handles a request from a client that is not yet authenticated.
    fn handle_unauthenticated(
        &mut self,
        service: &Service,
        origin: &mut Arc<Origin>,
        frame: &Bytes,
    ) -> Option<Dispatched> {
        let mut input = Reader::new(frame.clone());
        let header = match HeaderView::read(&mut input) {
            Ok(header) => header,
            Err(e) => return Some(close(format!("invalid request header: {e}"))),
        };
        // Record the client id, so that the log line for the closed connection includes it.
        let mut reject = |closed: Dispatched| {
            let client_id = header.client_id.as_deref().map(|id| String::from_utf8_lossy(id).into_owned());
            Arc::make_mut(origin).client_id = client_id;
            Some(closed)
        };
        let Some(key) = ApiKey::from_code(header.api_key) else {
            return reject(close(format!("unexpected API key {} before SASL authentication", header.api_key)));
        };
        let version = header.api_version;
        let is_supported = key.versions().contains(&version);
        match (key, &self.stage) {
            (ApiKey::ApiVersions, Stage::Initial) => {
                if is_supported {
                    self.stage = Stage::Handshake;
                }
                return None;
            }
            (ApiKey::SaslHandshake, Stage::Initial | Stage::Handshake) => {}
            (ApiKey::SaslAuthenticate | ApiKey::SaslHandshake | ApiKey::ApiVersions, stage) if stage.is_exchange() => {}
            _ => return reject(close(format!("unexpected {key} request before SASL authentication"))),
        }
        if !is_supported {
            return reject(unsupported_version(key, version));
        }
        service.broker.metrics.request(key);
        let call = Call { key, version, correlation_id: header.correlation_id, origin: Arc::clone(origin) };
        let is_exchange = self.stage.is_exchange();
        Some(match key {
            ApiKey::SaslHandshake if !is_exchange => match SaslHandshakeRequest::read(&mut input, version) {
                Ok(request) => self.handshake(service, origin, &call, &request),
                Err(e) => close(format!("{key} version {version}: {e}")),
            },
            ApiKey::SaslAuthenticate => match SaslAuthenticateRequest::read(&mut input, version) {
                Ok(request) => self.authenticate(service, origin, Some(call), &request.auth_bytes),
                Err(e) => close(format!("{key} version {version}: {e}")),
            },
            _ => {
                let error_code = ErrorCode::IllegalSaslState.code();
                let response = if key == ApiKey::SaslHandshake {
                    encode(&call, &SaslHandshakeResponse { error_code, ..Default::default() })
                } else {
                    encode(&call, &ApiVersionsResponse { error_code, ..Default::default() })
                };
                let reason = AuthFailure::new(format!("unexpected {key} request during the SASL exchange"));
                self.fail(service, origin, &reason, Some(response))
            }
        })
    }

    fn handshake(
        &mut self,
        service: &Service,
        origin: &mut Arc<Origin>,
        call: &Call,
        request: &SaslHandshakeRequest,
    ) -> Dispatched {
        let mechanisms = self.rules.mechanism_names().map(str::to_owned).collect();
        let Some(name) = self.rules.mechanism_names().find(|name| *name == request.mechanism) else {
            let error_code = ErrorCode::UnsupportedSaslMechanism.code();
            let response = encode(call, &SaslHandshakeResponse { error_code, mechanisms });
            let requested: String = request.mechanism.chars().take(32).collect();
            let reason = AuthFailure::new(format!("mechanism {requested:?} is not in sasl.enabled.mechanisms"));
            return self.fail(service, origin, &reason, Some(response));
        };
        self.is_wrapped = call.version >= 1;
        self.stage = match (&self.session, &self.rules.kerberos) {
            (Some(session), _) if session.mechanism != name => Stage::MechanismChanged(name),
            (_, Some(rules)) if name == GSSAPI => Stage::KerberosTicket(Arc::clone(rules)),
            _ => Stage::Exchange(name, Exchange::Start),
        };
        now(call, &SaslHandshakeResponse { error_code: 0, mechanisms })
    }

    /// Handles a SASL message. `call` is its SaslAuthenticate request, or `None` if the message was sent raw.
    fn authenticate(
        &mut self,
        service: &Service,
        origin: &mut Arc<Origin>,
        call: Option<Call>,
        message: &Bytes,
    ) -> Dispatched {
        if let Stage::KerberosTicket(rules) = &self.stage {
            let exchange = KerberosExchange::default();
            let attempt = self.attempt(service, origin);
            let accepted = exchange.clone().accept(Arc::clone(rules), message.clone());
            self.stage = Stage::Kerberos(exchange, rules.max_session_ms);
            return Dispatched::First(Box::pin(async move {
                match accepted.await {
                    Ok(challenge) => respond(call.as_ref(), challenge, 0),
                    Err(refusal) => attempt.reject_message(call.as_ref(), &refusal),
                }
            }));
        }
        let is_kerberos = matches!(self.stage, Stage::Kerberos(..));
        match self.step(service, origin, message) {
            // GSSAPI ends with the client's message, so a raw client expects no frame.
            Ok(_) if is_kerberos && call.is_none() && matches!(self.stage, Stage::Authenticated) => {
                Dispatched::Now(Reply::Nothing)
            }
            Ok((message, session_lifetime_ms)) => respond(call.as_ref(), message, session_lifetime_ms),
            Err(refusal) => {
                let attempt = self.attempt(service, origin);
                self.stage = Stage::Closed;
                attempt.reject_message(call.as_ref(), &refusal)
            }
        }
    }

    /// Returns the mechanism of the current exchange.
    fn mechanism(&self) -> &'static str {
        match self.stage {
            Stage::Exchange(name, _) | Stage::MechanismChanged(name) => name,
            Stage::KerberosTicket(_) | Stage::Kerberos(..) => GSSAPI,
            _ => "none",
        }
    }

    /// Processes one SASL message. Returns the server's message and, on success, the session lifetime in milliseconds.
    fn step(
        &mut self,
        service: &Service,
        origin: &mut Arc<Origin>,
        message: &[u8],
    ) -> Result<(Vec<u8>, i64), AuthFailure> {
        let name = self.mechanism();
        let (step, max_session_ms) = match &mut self.stage {
            Stage::Exchange(_, exchange) => {
                let mechanism = self.rules.mechanism(name);
                let mechanism = mechanism.ok_or_else(|| AuthFailure::new("the mechanism is not enabled"))?;
                (exchange.step(mechanism, &service.broker, message)?, mechanism.longest_session_ms)
            }
            Stage::Kerberos(exchange, max_session_ms) => (exchange.step(message)?, *max_session_ms),
            _ => return Err(AuthFailure::new("no SASL exchange is in progress")),
        };
        let (proof, message) = match step {
            Step::Challenge(message) => return Ok((message, 0)),
            Step::Success(proof, message) => (proof, message),
        };
        let Identity { user, is_token, expires_at: ends } = proof;
        let principal = Principal { kind: "User".to_owned(), name: user };
        if let Some(Session { principal: before, .. }) = &self.session
            && *before != principal
        {
            let client_message = format!(
                "Cannot change principals during re-authentication from {}.{}: {}.{}",
                before.kind, before.name, principal.kind, principal.name
            );
            return Err(AuthFailure {
                client_message: Some(client_message),
                ..AuthFailure::new("the principal changed during re-authentication")
            });
        }
        let left = ends.map(|ends| (ends - TimestampMs::now()).max(0));
        let lifetime = [left, max_session_ms].into_iter().flatten().min();
        let ends = lifetime.map(|ms| Instant::now() + Duration::from_millis(u64::try_from(ms).unwrap_or(0)));
        let before = self.session.take();
        let outcome = if before.is_some() { Outcome::Renewed } else { Outcome::In };
        service.broker.logins.tally.count(&origin.listener, outcome);
        *origin = Arc::new(Origin { principal: principal.clone(), ..(**origin).clone() });
        if before.is_none() {
            service.broker.audit.login(origin, audit::Login { mechanism: name, refusal: None, user: None });
        }
        let renewed = before.and_then(|before| before.reauthenticated_at);
        self.session =
            Some(Session { principal, mechanism: name, is_token, expires_at: ends, reauthenticated_at: renewed });
        self.stage = Stage::Authenticated;
        Ok((message, lifetime.unwrap_or(0)))
    }

    fn attempt(&self, service: &Service, origin: &Arc<Origin>) -> Attempt {
        Attempt {
            broker: Arc::clone(&service.broker),
            origin: Arc::clone(origin),
            mechanism: self.mechanism(),
            is_reauthentication: self.session.is_some(),
            failure_delay: self.rules.refusal_delay,
        }
    }

    fn fail(
        &mut self,
        service: &Service,
        origin: &Arc<Origin>,
        refusal: &AuthFailure,
        response: Option<Response>,
    ) -> Dispatched {
        let attempt = self.attempt(service, origin);
        self.stage = Stage::Closed;
        attempt.fail(refusal, response)
    }
}

impl Attempt {
    /// Fails because of a SASL message. Only a SaslAuthenticate request gets an error response.
    fn reject_message(self, call: Option<&Call>, refusal: &AuthFailure) -> Dispatched {
        let response = call.map(|call| {
            let client_message = refusal.client_message.clone().unwrap_or_else(|| {
                let again = if self.is_reauthentication { "re-" } else { "" };
                let mechanism = self.mechanism;
                format!(
                    "Authentication failed during {again}authentication due to invalid credentials with SASL mechanism \
                     {mechanism}"
                )
            });
            let error_code = ErrorCode::SaslAuthenticationFailed.code();
            let error_message = Some(client_message);
            encode(call, &SaslAuthenticateResponse { error_code, error_message, ..Default::default() })
        });
        self.fail(refusal, response)
    }

    /// Fails authentication and closes the connection, after a delay that slows down password guessing.
    fn fail(self, refusal: &AuthFailure, response: Option<Response>) -> Dispatched {
        let Attempt { broker, origin, mechanism, is_reauthentication, failure_delay } = self;
        let tally = &broker.logins.tally;
        tally.count(&origin.listener, if is_reauthentication { Outcome::RefusedAgain } else { Outcome::Refused });
        tally.log(&Refused {
            peer: origin.peer,
            listener: &origin.listener,
            mechanism,
            user: refusal.user.as_deref(),
            why: &refusal.reason,
        });
        let login = audit::Login { mechanism, refusal: Some(refusal.reason.clone()), user: refusal.user.clone() };
        broker.audit.login(&origin, login);
        broker.blocked_clients().failed_authentication(&origin, refusal.user.as_deref());
        Dispatched::Later(Box::pin(async move {
            tokio::time::sleep(failure_delay).await;
            close_after(response)
        }))
    }
}

/// Sends the server's SASL message, in the form in which the client's arrived.
fn respond(call: Option<&Call>, message: Vec<u8>, session_lifetime_ms: i64) -> Dispatched {
    let Some(call) = call else { return Dispatched::Now(Reply::Send(raw_frame(message))) };
    now(call, &SaslAuthenticateResponse { auth_bytes: message.into(), session_lifetime_ms, ..Default::default() })
}

fn encode<M: Message>(call: &Call, message: &M) -> Response {
    Response::encode(message, call.key, call.version, call.correlation_id)
}

/// Frames a raw SASL message with a length prefix.
fn raw_frame(message: Vec<u8>) -> Response {
    // The cast is safe: a server message has at most a few kilobytes more than the frame that it responds to.
    let len = (message.len() as u32).to_be_bytes();
    Response { chunks: SmallVec::from([Chunk::Bytes([&len[..], &message].concat().into())]), errors: None }
}

/// Handles SaslHandshake on a connection that does not use SASL or is not due to re-authenticate.
pub(crate) async fn no_handshake(_: Arc<Broker>, _: Call, _: SaslHandshakeRequest) -> SaslHandshakeResponse {
    SaslHandshakeResponse { error_code: ErrorCode::IllegalSaslState.code(), mechanisms: Vec::new() }
}

/// Handles SaslAuthenticate on a connection that does not use SASL or is already authenticated.
pub(crate) async fn no_authentication(_: Arc<Broker>, _: Call, _: SaslAuthenticateRequest) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse {
        error_code: ErrorCode::IllegalSaslState.code(),
        error_message: Some("SaslAuthenticate request received after successful authentication".to_owned()),
        ..SaslAuthenticateResponse::default()
    }
}
