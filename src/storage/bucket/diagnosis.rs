//! Turns an error of `object_store` into its likely cause.
//!
//! Of a response, only the status and the error code are reported. Its body can repeat the request's credentials.

use std::error::Error;

use object_store::RetryError;

use crate::error::{BucketErrorKind, Failure};

/// Returns an error and its causes, including those that an I/O error wraps.
pub(crate) fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| match error.downcast_ref::<std::io::Error>() {
        Some(io) => io.get_ref().map(|inner| inner as &(dyn Error + 'static)),
        None => error.source(),
    })
}

/// Returns the status and the error code of the response, if there was one. The code may be empty.
fn response(error: &object_store::Error) -> Option<(u16, &str)> {
    let failed = causes(error).find_map(|cause| cause.downcast_ref::<RetryError>())?;
    let code = failed.body().and_then(|body| body.split_once("<Code>")?.1.split_once("</Code>"));
    let is_code = |code: &&str| code.len() < 64 && code.chars().all(|c| c.is_alphanumeric() || c == '.');
    let code = code.map(|(code, _)| code).filter(is_code);
    Some((failed.status()?.as_u16(), code.unwrap_or_default()))
}

pub(crate) fn is_unexplained_404(error: &object_store::Error) -> bool {
    matches!(error, object_store::Error::NotFound { .. }) && response(error).is_none_or(|(_, code)| code.is_empty())
}

/// Returns whether this is how S3 or MinIO rejects an upload without a checksum to a bucket with Object Lock.
pub(crate) fn may_require_checksum(error: &object_store::Error) -> bool {
    matches!(response(error), Some((400, "InvalidRequest" | "MissingContentMD5")))
}

pub(crate) fn diagnose(error: &object_store::Error) -> Failure {
    if let Some(failure) = causes(error).find_map(|cause| cause.downcast_ref::<Failure>()) {
        return failure.clone();
    }
    match (error, response(error)) {
        // S3 responds so if the object that a write should replace was deleted.
        (object_store::Error::Precondition { .. }, Some((404, "NoSuchKey"))) => Failure::conflict(),
        (_, Some((status, code))) => of_response(status, code),
        (object_store::Error::Precondition { .. } | object_store::Error::AlreadyExists { .. }, None) => {
            Failure::conflict()
        }
        _ => Failure::unavailable(innermost(error)),
    }
}

/// Returns the start of the innermost cause. The outer ones quote URLs, which can contain a signature.
pub(crate) fn innermost(error: &(dyn Error + 'static)) -> String {
    const MAX_LEN: usize = 200;
    let text = causes(error).last().map(ToString::to_string).unwrap_or_default();
    let line = text.lines().next().unwrap_or_default().split(" (os error").next().unwrap_or_default();
    line[..line.floor_char_boundary(MAX_LEN)].to_owned()
}

fn of_response(status: u16, code: &str) -> Failure {
    use BucketErrorKind::{Denied, Invalid, Unavailable};
    let (kind, cause) = match (status, code) {
        (_, "NoSuchKey" | "BlobNotFound") => return Failure::not_found(),
        (_, "NoSuchBucket" | "ContainerNotFound") => (Unavailable, "the bucket does not exist"),
        (_, "InvalidAccessKeyId") => (Denied, "the store does not know the access key"),
        (_, "SignatureDoesNotMatch" | "AuthenticationFailed") => (Denied, "the secret key is wrong"),
        (_, "ExpiredToken" | "InvalidToken") => (Denied, "the session token is invalid or has expired"),
        (_, "RequestTimeTooSkewed") => (Denied, "this machine's clock differs from the store's"),
        (_, "InvalidObjectState" | "BlobArchived") => (Unavailable, "the object is archived"),
        (301 | 307, _) | (_, "AuthorizationHeaderMalformed") => (Invalid, "the bucket is in another region"),
        (304 | 412, _) | (_, "BlobAlreadyExists" | "ConditionalRequestConflict") => return Failure::conflict(),
        (401 | 403, _) => (Denied, "access is denied; check the credentials and the bucket's policy"),
        (404, "") => (Unavailable, "the bucket does not exist, or the endpoint is not an object store"),
        (416, _) => (Invalid, "the object ends before the requested range"),
        (429, _) | (_, "SlowDown") => (Unavailable, "the store is throttling requests"),
        (501, _) => (Invalid, "the store does not support the request"),
        (400, _) if code != "RequestTimeout" => (Invalid, "the store rejected the request"),
        _ => (Unavailable, "the store failed"),
    };
    let cause = format!("{cause} (HTTP {})", format!("{status} {code}").trim_end());
    // S3 can report the failure of a multipart upload in a response with status 200.
    let is_passing = matches!(status, 200 | 408 | 429 | 500..) || matches!(code, "SlowDown" | "RequestTimeout");
    if kind == Unavailable && is_passing { Failure::outage(cause) } else { Failure::new(kind, cause) }
}
