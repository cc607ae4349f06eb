//! Lists the nodes that did not respond in `Warning` headers (RFC 7234), so that clients can tell that a result may be
//! incomplete.

use std::time::{Duration, Instant};

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, Method, header};
use axum::middleware::Next;
use axum::response::Response;
use tokio::sync::Mutex;

use crate::ApiResult;
use crate::clusters::{Caller, ClusterContext};
use logbus_ops::evidence::Evidence;

/// How long a result is cached for repeated requests.
const CACHE_TTL: Duration = Duration::from_secs(1);

/// The most recent result.
#[derive(Default)]
pub(crate) struct EvidenceCache(Mutex<Option<(Instant, Vec<String>)>>);

impl EvidenceCache {
    /// Returns a description of each node that did not respond.
    pub(crate) async fn missing(&self, state: &ClusterContext) -> Vec<String> {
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
pub(crate) async fn add_warnings(caller: ApiResult<Caller>, request: Request, next: Next) -> Response {
    let (Ok(Caller(state)), &Method::GET) = (caller, request.method()) else { return next.run(request).await };
    let (missing, mut response) = tokio::join!(state.data.evidence.missing(&state), next.run(request));
    response.headers_mut().extend(warnings(missing));
    response
}

/// Converts descriptions to `Warning` headers.
pub(crate) fn warnings(descriptions: Vec<String>) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for description in descriptions {
        let text: String =
            description.chars().map(|c| if c.is_ascii_graphic() || c == ' ' { c } else { '?' }).collect();
        let text = text.replace(['"', '\\'], "'");
        if let Ok(value) = HeaderValue::from_str(&format!("199 logbus \"{text}\"")) {
            headers.append(header::WARNING, value);
        }
    }
    headers
}
