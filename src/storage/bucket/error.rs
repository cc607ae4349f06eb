//! The error of a request to a bucket.

use std::fmt::Display;
use std::time::Duration;

/// The class of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BucketErrorKind {
    /// The bucket exists, but the object does not.
    NotFound,
    /// A conditional write found another object than it expected.
    AlreadyExists,
    /// There are no credentials, or the store rejected them.
    Denied,
    /// The deadline passed. A write may still take effect.
    TimedOut,
    /// The store is unreachable or failing, or the bucket does not exist.
    Unavailable,
    /// The URL, a setting or the request is invalid, or the object has an unexpected size.
    Invalid,
}

/// A failed request. The message names the object's URL and contains no secrets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct BucketError {
    kind: BucketErrorKind,
    message: String,
    is_outage: bool,
}

impl BucketError {
    pub(crate) fn invalid_url(problem: &str) -> BucketError {
        BucketError {
            kind: BucketErrorKind::Invalid,
            message: format!("invalid bucket URL: {problem}"),
            is_outage: false,
        }
    }

    /// Returns the class of the failure.
    pub const fn kind(&self) -> BucketErrorKind {
        self.kind
    }

    /// Returns whether the store was unreachable, too slow, throttling or failing, so that waiting can help. A missing
    /// bucket or an untrusted certificate is no outage.
    pub const fn is_outage(&self) -> bool {
        self.is_outage
    }
}

/// The cause of an error, without the URL.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{cause}")]
pub(crate) struct Failure {
    pub(crate) kind: BucketErrorKind,
    pub(crate) cause: String,
    is_outage: bool,
}

impl Failure {
    pub(crate) fn new(kind: BucketErrorKind, cause: impl Into<String>) -> Failure {
        Failure { kind, cause: cause.into(), is_outage: kind == BucketErrorKind::TimedOut }
    }

    pub(crate) fn outage(cause: impl Into<String>) -> Failure {
        Failure { is_outage: true, ..Failure::unavailable(cause) }
    }

    pub(crate) fn invalid(cause: impl Into<String>) -> Failure {
        Failure::new(BucketErrorKind::Invalid, cause)
    }

    pub(crate) fn unavailable(cause: impl Into<String>) -> Failure {
        Failure::new(BucketErrorKind::Unavailable, cause)
    }

    pub(crate) fn not_found() -> Failure {
        Failure::new(BucketErrorKind::NotFound, "the object does not exist")
    }

    pub(crate) fn conflict() -> Failure {
        Failure::new(BucketErrorKind::AlreadyExists, "another writer has written the object")
    }

    pub(crate) fn timed_out(timeout: Duration) -> Failure {
        let timeout = logbus_model::format::duration(timeout);
        Failure::new(BucketErrorKind::TimedOut, format!("the request did not finish within {timeout}"))
    }

    pub(crate) fn too_large(size: u64, max_bytes: u64) -> Failure {
        Failure::invalid(format!("the object has {size} bytes, more than the limit of {max_bytes}"))
    }

    pub(crate) fn too_short(size: u64, end: u64) -> Failure {
        Failure::invalid(format!("the object has only {size} of at least {end} bytes"))
    }

    pub(crate) fn about(self, action: &str, url: &dyn Display) -> BucketError {
        let message = format!("cannot {action} {url}: {}", self.cause);
        let message = logbus_model::visible_line(&message).into_owned();
        BucketError { kind: self.kind, message, is_outage: self.is_outage }
    }
}
