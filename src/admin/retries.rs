//! Idempotent retries. A change that is resent after a lost response is applied only once.
//!
//! The client marks retries with an `Idempotency-Key` header, because nothing else distinguishes a resent record from a
//! second, identical one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use parking_lot::Mutex;

use super::server::BodyStatus;
use super::{Caller, Problem};
use logbus_model::Principal;

const KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// The header that marks a replayed response.
const REPLAYED: HeaderName = HeaderName::from_static("idempotent-replayed");
const LONGEST_KEY: usize = 200;
/// How long a response is cached for retries.
const KEPT_FOR: Duration = Duration::from_secs(600);
/// Maximum number of cached responses.
const KEPT: usize = 1_000;
const LONGEST: usize = 64 << 10;

/// A buffered response that can be replayed.
#[derive(Clone)]
struct Answered {
    status: StatusCode,
    headers: HeaderMap,
    body: Bytes,
}

impl Answered {
    async fn read(response: Response) -> Option<Answered> {
        let (parts, body) = response.into_parts();
        let body = to_bytes(body, usize::MAX).await.ok()?;
        Some(Answered { status: parts.status, headers: parts.headers, body })
    }

    /// Returns the response to cache for retries, if any.
    async fn kept(&self) -> Option<Answered> {
        if self.status.is_server_error() {
            // Do not cache server errors, so that a retry runs again.
            return None;
        }
        if self.body.len() <= LONGEST {
            return Some(self.clone());
        }
        let text = "the request was already processed, but its response was too large to replay: check the affected \
             resources";
        Answered::read(Problem::new(StatusCode::CONFLICT, 409, text).into_response()).await
    }

    fn response(self) -> Response {
        (self.status, self.headers, Body::from(self.body)).into_response()
    }
}

/// The cached response for one key. Locked while the request runs, so that concurrent retries wait for it.
type Place = Arc<tokio::sync::Mutex<Option<Answered>>>;

/// Recent responses by key, oldest first.
#[derive(Default)]
pub(super) struct Changes(Mutex<VecDeque<(String, Instant, Place)>>);

impl Changes {
    fn place(&self, name: &str, now: Instant) -> Place {
        let mut kept = self.0.lock();
        while kept.len() >= KEPT || kept.front().is_some_and(|(_, at, _)| now - *at > KEPT_FOR) {
            kept.pop_front();
        }
        if let Some((.., place)) = kept.iter().find(|(known, ..)| known == name) {
            return Arc::clone(place);
        }
        let place = Place::default();
        kept.push_back((name.to_owned(), now, Arc::clone(&place)));
        place
    }
}

/// Replays the response to the first request with the same caller, key, method and path.
pub(super) async fn once(State(changes): State<Arc<Changes>>, request: Request, next: Next) -> Response {
    let key = request.headers().get(KEY).filter(|_| request.method() != Method::GET).cloned();
    let Some(key) = key else { return next.run(request).await };
    let Some(key) = key.to_str().ok().filter(|key| (1..=LONGEST_KEY).contains(&key.len())) else {
        return Problem::bad_request(format!("the Idempotency-Key header must have 1 to {LONGEST_KEY} characters"))
            .into_response();
    };
    let asker = request.extensions().get::<Caller>().and_then(|caller| caller.0.asker.as_ref());
    // Quote the principal, so that no name can make its keys collide with another caller's.
    let who = asker.map(|asker| {
        // Anonymous callers differ only by their address, and ACLs may depend on it.
        let host = (asker.principal == Principal::anonymous()).then(|| asker.peer.ip().to_canonical());
        format!("{:?} {host:?}", asker.principal.to_string())
    });
    let who = who.unwrap_or_default();
    let place = changes.place(&format!("{who} {} {} {key}", request.method(), request.uri()), Instant::now());
    let mut answered = place.lock_owned().await;
    if let Some(before) = answered.clone() {
        let mut response = before.response();
        response.headers_mut().insert(REPLAYED, HeaderValue::from_static("true"));
        return response;
    }
    let body = request.extensions().get::<BodyStatus>().cloned().unwrap_or_default();
    // Run in a separate task, so that the response is cached even if the client disconnects.
    let made = tokio::spawn(async move {
        let now = Answered::read(next.run(request).await).await?;
        // A request that never arrived in full changed nothing, so its retry must run.
        if !body.is_incomplete() {
            *answered = now.kept().await;
        }
        Some(now.response())
    });
    let failed = || Problem::new(StatusCode::INTERNAL_SERVER_ERROR, 50002, "the request failed").into_response();
    made.await.ok().flatten().unwrap_or_else(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_evicted_by_age_and_by_count() {
        let (changes, start) = (Changes::default(), Instant::now());
        let first = changes.place("POST /a 1", start);
        assert!(Arc::ptr_eq(&first, &changes.place("POST /a 1", start + KEPT_FOR)));
        assert!(!Arc::ptr_eq(&first, &changes.place("POST /b 1", start)));
        assert!(!Arc::ptr_eq(&first, &changes.place("POST /a 1", start + KEPT_FOR * 2)));
        let last = changes.place("POST /a 2", start);
        (0..KEPT).for_each(|n| drop(changes.place(&format!("POST /c {n}"), start)));
        assert!(!Arc::ptr_eq(&last, &changes.place("POST /a 2", start)));
    }
}
