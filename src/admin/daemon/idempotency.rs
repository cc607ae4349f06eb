//! Idempotent retries. A change that is resent after a lost response is applied only once.
//!
//! The client marks retries with an `Idempotency-Key` header, because nothing else distinguishes a resent record from a
//! second, identical one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{ConnectInfo, Request, State};
use axum::http::{Extensions, HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use parking_lot::Mutex;

use crate::access::{ANONYMOUS, Identity, is_query_request};
use crate::clusters::SelectedEntry;
use crate::http::REPLAYED;
use crate::http::server::BodyStatus;
use crate::{ConnectionInfo, Problem};

pub(crate) const KEY: HeaderName = HeaderName::from_static("idempotency-key");
const MAX_KEY_LEN: usize = 200;
/// How long a response is cached for retries.
const CACHE_TTL: Duration = Duration::from_secs(600);
/// Maximum number of cached responses.
const MAX_ENTRIES: usize = 1_000;
const MAX_BODY_BYTES: usize = 64 << 10;

/// A buffered response that can be replayed.
#[derive(Clone)]
struct CachedResponse {
    status: StatusCode,
    headers: HeaderMap,
    /// The notes for the audit log.
    extensions: Extensions,
    body: Bytes,
}

impl CachedResponse {
    async fn read(response: Response) -> Option<CachedResponse> {
        let (parts, body) = response.into_parts();
        let body = to_bytes(body, usize::MAX).await.ok()?;
        Some(CachedResponse { status: parts.status, headers: parts.headers, extensions: parts.extensions, body })
    }

    /// Returns the response to cache for retries, if any.
    async fn cacheable(&self) -> Option<CachedResponse> {
        if self.status.is_server_error() {
            // Do not cache server errors, so that a retry runs again.
            return None;
        }
        if self.body.len() <= MAX_BODY_BYTES {
            return Some(self.clone());
        }
        let text = "the request was already processed, but its response was too large to replay: check the affected \
             resources";
        CachedResponse::read(Problem::new(StatusCode::CONFLICT, 409, text).into_response()).await
    }

    fn response(self) -> Response {
        (self.status, self.headers, self.extensions, Body::from(self.body)).into_response()
    }
}

/// The cached response for one key. Locked while the request runs, so that concurrent retries wait for it.
type CacheEntry = Arc<tokio::sync::Mutex<Option<CachedResponse>>>;

/// Recent responses by key, oldest first.
#[derive(Default)]
pub(crate) struct IdempotencyCache(Mutex<VecDeque<(String, Instant, CacheEntry)>>);

impl IdempotencyCache {
    fn entry(&self, name: &str, now: Instant) -> CacheEntry {
        let mut entries = self.0.lock();
        while entries.len() >= MAX_ENTRIES || entries.front().is_some_and(|(_, at, _)| now - *at > CACHE_TTL) {
            entries.pop_front();
        }
        if let Some((.., place)) = entries.iter().find(|(known, ..)| known == name) {
            return Arc::clone(place);
        }
        let place = CacheEntry::default();
        entries.push_back((name.to_owned(), now, Arc::clone(&place)));
        place
    }
}

/// Replays the response to the first request with the same caller, key, method and path.
pub(crate) async fn deduplicate(State(cache): State<Arc<IdempotencyCache>>, request: Request, next: Next) -> Response {
    let is_read = request.method() == Method::GET || is_query_request(request.extensions());
    let key = request.headers().get(KEY).filter(|_| !is_read).cloned();
    let Some(key) = key else { return next.run(request).await };
    let Some(key) = key.to_str().ok().filter(|key| (1..=MAX_KEY_LEN).contains(&key.len())) else {
        return Problem::bad_request(format!("the Idempotency-Key header must have 1 to {MAX_KEY_LEN} characters"))
            .into_response();
    };
    let user = request.extensions().get::<Arc<Identity>>().and_then(|identity| identity.user.as_deref());
    // Anonymous callers differ only by their address, and ACLs may depend on it.
    let connection = request.extensions().get::<ConnectInfo<ConnectionInfo>>().filter(|_| user == Some(ANONYMOUS));
    let host = connection.map(|connection| connection.peer_addr.ip().to_canonical());
    let cluster = request.extensions().get::<SelectedEntry>().map(|entry| &entry.name);
    // Quote the user, so that no name can make its keys collide with another caller's.
    let scope = format!("{user:?} {host:?} {cluster:?}");
    let place = cache.entry(&format!("{scope} {} {} {key}", request.method(), request.uri()), Instant::now());
    let mut cached = place.lock_owned().await;
    if let Some(before) = cached.clone() {
        let mut response = before.response();
        response.headers_mut().insert(REPLAYED, HeaderValue::from_static("true"));
        return response;
    }
    let body = request.extensions().get::<BodyStatus>().cloned().unwrap_or_default();
    // Run in a separate task, so that the response is cached even if the client disconnects.
    let task = logbus_tasks::spawn(async move {
        let now = CachedResponse::read(next.run(request).await).await?;
        // A request that never arrived in full changed nothing, so its retry must run.
        if !body.is_incomplete() {
            *cached = now.cacheable().await;
        }
        Some(now.response())
    });
    let failed = || Problem::new(StatusCode::INTERNAL_SERVER_ERROR, 50002, "the request failed").into_response();
    task.await.ok().flatten().unwrap_or_else(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_evicted_by_age_and_by_count() {
        let changes = IdempotencyCache::default();
        let start = Instant::now();
        let first = changes.entry("POST /a 1", start);
        assert!(Arc::ptr_eq(&first, &changes.entry("POST /a 1", start + CACHE_TTL)));
        assert!(!Arc::ptr_eq(&first, &changes.entry("POST /b 1", start)));
        assert!(!Arc::ptr_eq(&first, &changes.entry("POST /a 1", start + CACHE_TTL * 2)));
        let last = changes.entry("POST /a 2", start);
        (0..MAX_ENTRIES).for_each(|n| drop(changes.entry(&format!("POST /c {n}"), start)));
        assert!(!Arc::ptr_eq(&last, &changes.entry("POST /a 2", start)));
    }
}
