//! Middleware for request ids, security headers and request timeouts.

use std::time::Duration;

use axum::extract::Request;
use axum::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};

use crate::Problem;
use logbus_model::Uuid;

pub(crate) const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// Maximum length of a request id from a client. Longer ids are replaced.
const MAX_REQUEST_ID_LEN: usize = 200;
/// Timeout of a whole request. Calls to unresponsive brokers time out sooner; this bounds their sum.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Adds the client's request id to the response, or generates one.
pub(crate) async fn add_request_id(mut request: Request, next: Next) -> Response {
    let sent = request.headers().get(REQUEST_ID).filter(|id| !id.is_empty() && id.len() <= MAX_REQUEST_ID_LEN).cloned();
    let id = sent.or_else(|| HeaderValue::from_str(&Uuid::random().to_string()).ok());
    // The audit log reads it from the request.
    request.headers_mut().extend(id.clone().map(|id| (REQUEST_ID, id)));
    let mut response = next.run(request).await;
    if let Some(id) = id {
        response.headers_mut().insert(REQUEST_ID, id);
    }
    response
}

/// Keeps browsers from storing, reinterpreting or framing a response, unless its handler chose a header itself.
pub(crate) async fn add_security_headers(request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    for (name, value) in [
        (CACHE_CONTROL, "no-store"),
        (CONTENT_SECURITY_POLICY, "default-src 'none'; frame-ancestors 'none'"),
        // With `no-referrer`, browsers may send `Origin: null` even to the same origin.
        (REFERRER_POLICY, "same-origin"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ] {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// Responds with 504 if a request takes too long.
pub(crate) async fn enforce_timeout(request: Request, next: Next) -> Response {
    let timed_out = || {
        let text = format!(
            "the request timed out after {} s because brokers are slow or down; a requested change may still be \
             applied",
            REQUEST_TIMEOUT.as_secs()
        );
        Problem::new(StatusCode::GATEWAY_TIMEOUT, 50401, text).into_response()
    };
    tokio::time::timeout(REQUEST_TIMEOUT, next.run(request)).await.unwrap_or_else(|_| timed_out())
}
