//! Decides whether a produce request is a stream.
//!
//! Many HTTP clients send every body in chunks, and rely on the status to learn that their record was rejected. So a
//! chunked body is a stream only if it stays open, or is too large for an ordinary request.

use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::rejection::JsonRejection;
use axum::extract::{FromRequest as _, Request};
use axum::http::StatusCode;
use axum::http::header::TRANSFER_ENCODING;
use futures_util::{StreamExt as _, stream};
use tokio::time::{Instant, timeout_at};

use super::request;
use crate::error::ApiResult;
use crate::http::BODY_LIMIT;
use crate::http::server::BodyStatus;
use crate::idempotency;

/// The time after which a chunked body that has not ended is a stream. The first receipts wait this long.
const OPEN_AFTER: Duration = Duration::from_millis(500);

/// The body of a produce request.
pub(super) enum Received {
    Whole(Bytes),
    Stream(Body),
}

pub(super) async fn receive(request: Request) -> ApiResult<Received> {
    // The server accepts only transfer encodings that end with `chunked`. A response that may have to be replayed must be
    // complete.
    if !request.headers().contains_key(TRANSFER_ENCODING) || request.headers().contains_key(idempotency::KEY) {
        return Ok(Received::Whole(Bytes::from_request(request, &()).await.map_err(JsonRejection::from)?));
    }
    request.extensions().get::<BodyStatus>().into_iter().for_each(BodyStatus::remove_deadline);
    let mut chunks = request.into_body().into_data_stream().fuse();
    let deadline = Instant::now() + OPEN_AFTER;
    let mut start = Vec::new();
    let mut error = None;
    while start.len() <= BODY_LIMIT && error.is_none() {
        match timeout_at(deadline, chunks.next()).await {
            Ok(Some(Ok(chunk))) => start.extend_from_slice(&chunk),
            Ok(Some(Err(broken))) => error = Some(Err(broken)),
            Ok(None) if !has_too_many_records(&start) => return Ok(Received::Whole(start.into())),
            Ok(None) | Err(_) => break,
        }
    }
    let received = stream::iter(std::iter::once(Ok(Bytes::from(start))).chain(error));
    Ok(Received::Stream(Body::from_stream(received.chain(chunks))))
}

fn has_too_many_records(body: &[u8]) -> bool {
    request::parse(body).is_err_and(|problem| problem.status() == StatusCode::PAYLOAD_TOO_LARGE)
}
