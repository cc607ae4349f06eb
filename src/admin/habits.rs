//! What every answer has: the id of its request, and a time by which it is there.

use std::time::Duration;

use axum::extract::Request;
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};

use super::Problem;
use logbus_model::Uuid;

pub(super) const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// Longer ones are somebody's mistake.
const LONGEST_ID: usize = 200;
/// Brokers that hang are found out before; this is for all that adds up.
const PATIENCE: Duration = Duration::from_secs(30);

/// Gives the answer the id that the client sent, or a new one.
pub(super) async fn identify(request: Request, next: Next) -> Response {
    let sent = request.headers().get(REQUEST_ID).filter(|id| !id.is_empty() && id.len() <= LONGEST_ID).cloned();
    let id = sent.or_else(|| HeaderValue::from_str(&Uuid::random().to_string()).ok());
    let mut response = next.run(request).await;
    if let Some(id) = id {
        response.headers_mut().insert(REQUEST_ID, id);
    }
    response
}

/// Says so where an answer takes too long.
pub(super) async fn bound(request: Request, next: Next) -> Response {
    let late = || {
        let text = format!(
            "no answer within {} s: brokers are slow or down; a change that was asked for may still be made",
            PATIENCE.as_secs()
        );
        Problem::new(StatusCode::GATEWAY_TIMEOUT, 50401, text).into_response()
    };
    tokio::time::timeout(PATIENCE, next.run(request)).await.unwrap_or_else(|_| late())
}
