//! Access control: identifies the caller of each request, and decides what they may do.
//!
//! An [`Authenticator`] turns [`Credentials`] into an [`Identity`]. They come from the `Authorization` header or from one
//! of the console's `sessions`. `permissions` lists what each route requires, and `audit` records changes and denials.
//! `logbus admin` uses [`AccessPolicy`], or [`LocalAccess`] while no access is configured. A broker has its own authenticator.

pub(crate) mod audit;
mod cookies;
mod credentials;
mod grants;
mod identity;
mod kafka_login;
mod ldap;
mod local;
mod login;
mod login_cache;
mod mcp_tokens;
mod oidc;
mod password_file;
pub(crate) mod permissions;
mod policy;
mod revocation;
mod sessions;
pub(crate) mod sign_in;

use axum::extract::ConnectInfo;
use axum::http::header::WWW_AUTHENTICATE;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};

pub use audit::{AuditEvent, AuditFile, AuditSink, ClientChange, EventKind, Outcome};
pub use credentials::Credentials;
pub use grants::{ClusterGrant, GrantTable, UserOrigin};
pub(crate) use identity::ANONYMOUS;
pub use identity::{Identity, KafkaUser};
pub use kafka_login::KafkaLogin;
pub use ldap::{LdapConfig, LdapLogin};
pub use local::LocalAccess;
pub use logbus_grants::Role;
pub use login::Login;
pub(crate) use mcp_tokens::ToolRequest;
pub use mcp_tokens::{McpTokenFile, NewMcpToken};
pub use oidc::{Oidc, OidcConfig};
pub use password_file::PasswordFile;
#[cfg(test)]
pub(crate) use permissions::is_query;
pub use permissions::protected_routes;
pub(crate) use permissions::{Permission, is_query_request};
pub use policy::AccessPolicy;
pub(crate) use revocation::Revocation;
pub(crate) use sessions::Sessions;

use self::audit::Audit;
use self::login::Via;
use self::sessions::Proof;
use crate::{ApiResult, ConnectionInfo, Daemon, Problem};
use logbus_client::BoxFuture;

/// The header that the console sends with every request. Another site cannot make a browser send it.
const REQUESTED_WITH: &str = "x-requested-with";

/// A cause for state that this process does not have.
pub(crate) const OTHER_PROCESS: &str =
    "the daemon may have restarted, or another replica has it: replicas need sticky sessions";

/// Identifies callers.
pub trait Authenticator: Send + Sync {
    /// Returns the caller of a request. An error with status 401 ends the session that the credentials came from.
    fn authenticate<'a>(&'a self, attempt: Attempt<'a>) -> BoxFuture<'a, ApiResult<Identity>>;

    /// Returns the name of an MCP token with the grants of its user, which the daemon then makes read-only.
    ///
    /// # Errors
    /// Fails if the token is unknown, or its user cannot have one.
    fn check_mcp_token(&self, _token: &str) -> ApiResult<Identity> {
        Err(mcp_tokens::not_configured())
    }

    /// Returns the user of credentials that start a session.
    fn sign_in<'a>(&'a self, attempt: Attempt<'a>) -> BoxFuture<'a, ApiResult<Identity>> {
        self.authenticate(attempt)
    }

    /// Returns the current identity for the [`Identity::login`] of an earlier one. Status 401 means that it has ended.
    fn resume<'a>(&'a self, _login: &'a Login) -> BoxFuture<'a, ApiResult<Identity>> {
        Box::pin(async { Err(policy::login_ended()) })
    }

    /// Returns whether requests without credentials are rejected.
    fn requires_credentials(&self) -> bool;

    /// Returns the ways in which a user can sign in.
    fn methods(&self) -> Vec<SignInMethod>;

    /// Returns the OpenID Connect client, if [`SignInMethod::Oidc`] is among the methods.
    fn oidc(&self) -> Option<&Oidc> {
        None
    }

    /// Returns the grants of all callers, if they are known in advance.
    fn grant_table(&self) -> Option<&GrantTable> {
        None
    }
}

/// A request to authenticate.
#[derive(Clone, Copy)]
pub struct Attempt<'a> {
    /// The credentials, if the caller has any.
    pub credentials: Option<&'a Credentials>,
    /// The connection of the request.
    pub connection: &'a ConnectionInfo,
    /// The path of the request, without the daemon's prefix.
    pub path: &'a str,
}

/// A way to sign in to the console.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum SignInMethod {
    /// A user name and a password.
    Password,
    /// A bearer token.
    Token,
    /// A redirect to an OpenID Connect provider.
    Oidc,
}

/// The caller of a request.
pub(crate) struct Identified {
    pub(crate) identity: Identity,
    /// Whether the session cookie identified the caller.
    pub(crate) has_session: bool,
}

/// Identifies a caller by the `Authorization` header, or else by the session cookie.
pub(crate) async fn identify(daemon: &Daemon, request: &Parts) -> ApiResult<Identified> {
    if let Some(credentials) = Credentials::from_headers(&request.headers) {
        let identity = authenticate(daemon, request, Some(&credentials), Via::Header).await?;
        return Ok(Identified { identity, has_session: false });
    }

    let Some(session) = daemon.sessions().find(&request.headers) else {
        return match authenticate(daemon, request, None, Via::Header).await {
            Ok(identity) => Ok(Identified { identity, has_session: false }),
            Err(problem) if daemon.sessions().has_only_foreign_cookie(&request.headers) => {
                Err(problem.with_hint(format!("the session is unknown here; {OTHER_PROCESS}")))
            }
            Err(problem) => Err(problem),
        };
    };

    let identity = match &session.proof {
        Proof::Verified(identity) => Ok(identity.clone()),
        Proof::Credentials(credentials) => authenticate(daemon, request, Some(credentials), Via::Header).await,
        Proof::Login(login) => resume(daemon, request, login).await,
    };
    let mut identity = identity.inspect_err(|problem| {
        if problem.status() == StatusCode::UNAUTHORIZED {
            daemon.sessions().end(&request.headers);
        }
    })?;

    identity.expires_at = Some(identity.expires_at.map_or(session.expires_at, |at| at.min(session.expires_at)));
    Ok(Identified { identity, has_session: true })
}

/// Identifies the caller of a running request again. A password in its header is not verified a second time.
async fn identify_again(daemon: &Daemon, request: &Parts, earlier: &Identity) -> ApiResult<Identity> {
    match &earlier.login {
        Some(login) if Credentials::from_headers(&request.headers).is_some() => resume(daemon, request, login).await,
        _ => Ok(identify(daemon, request).await?.identity),
    }
}

/// Verifies a login, and audits its rejection.
async fn resume(daemon: &Daemon, request: &Parts, login: &Login) -> ApiResult<Identity> {
    let authenticator = daemon.config().authenticator.as_ref().ok_or_else(policy::login_ended)?;
    authenticator.resume(login).await.inspect_err(|problem| {
        Audit::of_session(daemon, request, EventKind::SignIn, "password", None).deny(problem);
    })
}

/// Verifies credentials, and audits their rejection.
async fn authenticate(
    daemon: &Daemon,
    request: &Parts,
    credentials: Option<&Credentials>,
    via: Via,
) -> ApiResult<Identity> {
    let Some(authenticator) = &daemon.config().authenticator else { return Ok(Identity::unrestricted()) };
    let Some(ConnectInfo(connection)) = request.extensions.get::<ConnectInfo<ConnectionInfo>>() else {
        return Err(Problem::internal("internal error: the client address is unknown"));
    };

    let attempt = Attempt { credentials, connection, path: request.uri.path() };
    let checked = match mcp_tokens::find(credentials) {
        Some(token) => mcp_tokens::authenticate(daemon, &**authenticator, request, token),
        None if via == Via::Form => authenticator.sign_in(attempt).await,
        None => authenticator.authenticate(attempt).await,
    };
    checked.inspect_err(|problem| {
        if let Some(credentials) = credentials {
            // The name is left out, because it may be a password that was typed into the wrong field.
            Audit::of_session(daemon, request, EventKind::SignIn, credentials.kind(), None).deny(problem);
        }
    })
}

/// Protects a change that a cookie authenticates against cross-site request forgery.
pub(crate) fn check_requested_with(headers: &HeaderMap) -> ApiResult<()> {
    if headers.get(REQUESTED_WITH).is_some_and(|value| value == "logbus") {
        return Ok(());
    }
    let text = "a change that is authenticated by a session cookie needs the header `X-Requested-With: logbus`";
    Err(Problem::new(StatusCode::FORBIDDEN, 403, text))
}

/// Creates a 401 error.
pub fn unauthorized(message: impl Into<String>) -> Problem {
    Problem::new(StatusCode::UNAUTHORIZED, 401, message)
}

/// Creates the error for credentials that cannot be checked now.
fn unavailable(message: impl Into<String>) -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, 50301, message)
}

fn methods(daemon: &Daemon) -> Vec<SignInMethod> {
    daemon.config().authenticator.as_ref().map(|authenticator| authenticator.methods()).unwrap_or_default()
}

/// Builds the response to a failed authentication, with a challenge for each method (RFC 7235).
pub(crate) fn reject(daemon: &Daemon, request: &HeaderMap, problem: Problem) -> Response {
    let mut response = problem.into_response();
    if response.status() == StatusCode::UNAUTHORIZED {
        for method in methods(daemon) {
            let challenge = match method {
                // `Basic` would make the browser show its own prompt in front of the console's form.
                SignInMethod::Password if request.contains_key(REQUESTED_WITH) => "Form realm=\"logbus\"",
                SignInMethod::Password => "Basic realm=\"logbus\", charset=\"UTF-8\"",
                SignInMethod::Token | SignInMethod::Oidc => "Bearer realm=\"logbus\"",
            };
            response.headers_mut().append(WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
        }
    }
    response
}
