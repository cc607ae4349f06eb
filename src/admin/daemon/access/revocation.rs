//! Ends a stream when its caller loses access.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::response::Response;
use futures_util::StreamExt as _;
use tokio::time::sleep;

use super::{Identity, identify_again, unauthorized};
use crate::{ApiResult, Daemon, Problem};
use logbus_model::TimestampMs;

/// Maximum time that a stream outlives the access of its caller.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The means to authenticate a request again. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Revocation(Arc<(Daemon, Parts, Identity)>);

impl Revocation {
    pub(crate) fn new(daemon: &Daemon, request: &Parts, identity: &Identity) -> Revocation {
        Revocation(Arc::new((daemon.clone(), request.clone(), identity.clone())))
    }

    /// Resolves as soon as the same request would no longer get the same access.
    pub(crate) async fn wait(self) -> Problem {
        let (daemon, request, identity) = &*self.0;
        loop {
            let left_ms = identity.expires_at.map_or(i64::MAX, |at| at - TimestampMs::now());
            // Even a sleep of zero would let a waiting record go first.
            let Ok(left_ms @ 1..) = u64::try_from(left_ms) else { return unauthorized("the credentials have expired") };
            sleep(CHECK_INTERVAL.min(Duration::from_millis(left_ms))).await;
            match identify_again(daemon, request, identity).await {
                Ok(now) if now.has_same_access(identity) => {}
                // Without its session, a caller may still be anonymous.
                Ok(_) => return unauthorized("the access of this caller has changed"),
                Err(problem) => return problem,
            }
        }
    }

    /// Makes a streamed response end with the access of its caller.
    pub(crate) fn limit(self, response: Response) -> Response {
        let is_stream = response.headers().get("content-type").is_some_and(|kind| kind == "text/event-stream");
        if !is_stream || response.body().size_hint().exact().is_some() {
            return response;
        }
        response.map(|body| Body::from_stream(body.into_data_stream().take_until(self.wait())))
    }
}

impl<S: Sync> FromRequestParts<S> for Revocation {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> ApiResult<Revocation> {
        let found = parts.extensions.get().cloned();
        found.ok_or_else(|| Problem::internal("internal error: the request was not authenticated"))
    }
}
