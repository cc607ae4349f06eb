//! Access control: identifies the caller of each request, and decides what they may do.

pub(crate) mod audit;
mod identity;

use std::sync::Arc;

use axum::extract::{ConnectInfo, Request, State};
use axum::http::HeaderValue;
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};

pub use identity::{ANONYMOUS, Identity, KafkaUser, Role};

use crate::{ConnectionInfo, Daemon, Problem};
use logbus_client::BoxFuture;

/// Identifies callers.
pub trait Authenticator: Send + Sync {
    /// Returns the caller of a request, or the response that rejects it.
    fn authenticate<'a>(
        &'a self,
        request: &'a Parts,
        connection: &'a ConnectionInfo,
    ) -> BoxFuture<'a, Result<Identity, Response>>;

    /// Returns whether requests without credentials are rejected.
    fn requires_credentials(&self) -> bool;
}

/// Returns whether a path needs no authentication: static content that reveals nothing about a cluster, and health
/// probes.
fn is_public(path: &str) -> bool {
    matches!(path, "/healthz" | "/readyz" | "/openapi.json" | "/") || path.starts_with("/web/")
}

/// Authenticates a request and attaches its [`Identity`].
pub(crate) async fn authenticate(State(daemon): State<Daemon>, request: Request, next: Next) -> Response {
    let (mut parts, body) = request.into_parts();
    let identity = match &daemon.config().authenticator {
        None => Identity::unrestricted(),
        Some(_) if is_public(parts.uri.path()) => return next.run(Request::from_parts(parts, body)).await,
        Some(authenticator) => {
            let Some(ConnectInfo(connection)) = parts.extensions.get::<ConnectInfo<ConnectionInfo>>() else {
                return Problem::internal("internal error: the client address is unknown").into_response();
            };
            match authenticator.authenticate(&parts, connection).await {
                Ok(identity) => identity,
                Err(rejection) => return rejection,
            }
        }
    };
    let is_anonymous = identity.user.as_deref() == Some(ANONYMOUS) && !daemon.requires_credentials();
    parts.extensions.insert(Arc::new(identity));
    let mut response = next.run(Request::from_parts(parts, body)).await;
    if is_anonymous {
        // Lists omit what the ACLs hide, so clients need to know whose view they have.
        response.headers_mut().insert("logbus-principal", HeaderValue::from_static(ANONYMOUS));
    }
    response
}
