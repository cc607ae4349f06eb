//! Lists the nodes that did not respond in `Warning` headers (RFC 7234), so that clients can tell that a result may be
//! incomplete.

use std::time::{Duration, Instant};

use axum::extract::Request;
use axum::http::{HeaderValue, Method, header};
use axum::middleware::Next;
use axum::response::Response;
use tokio::sync::Mutex;

use super::{AdminState, Caller};
use logbus_ops::evidence::Evidence;

/// How long a result is cached for repeated requests.
const CACHE_TTL: Duration = Duration::from_secs(1);

/// The most recent result.
#[derive(Default)]
pub(super) struct EvidenceCache(Mutex<Option<(Instant, Vec<String>)>>);

impl EvidenceCache {
    /// Returns a description of each node that did not respond.
    pub(super) async fn missing(&self, state: &AdminState) -> Vec<String> {
        let mut last = self.0.lock().await;
        if let Some((_, missing)) = last.as_ref().filter(|(fetched_at, _)| fetched_at.elapsed() < CACHE_TTL) {
            return missing.clone();
        }
        let missing: Vec<String> = match Evidence::gather(&state.cluster).await {
            Ok(evidence) => evidence.missing.iter().map(ToString::to_string).collect(),
            Err(error) => vec![error.to_string()],
        };
        last.insert((Instant::now(), missing)).1.clone()
    }
}

/// Adds the `Warning` headers to responses to GET requests.
pub(super) async fn add_warnings(Caller(state): Caller, request: Request, next: Next) -> Response {
    if request.method() != Method::GET {
        return next.run(request).await;
    }
    let (missing, mut response) = tokio::join!(state.evidence.missing(&state), next.run(request));
    for description in missing {
        let text: String =
            description.chars().map(|c| if c.is_ascii_graphic() || c == ' ' { c } else { '?' }).collect();
        let text = text.replace(['"', '\\'], "'");
        if let Ok(value) = HeaderValue::from_str(&format!("199 logbus \"{text}\"")) {
            response.headers_mut().append(header::WARNING, value);
        }
    }
    response
}
