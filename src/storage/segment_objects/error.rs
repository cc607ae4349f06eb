//! Errors of remote segments.

use logbus_bucket::{BucketError, BucketErrorKind};

/// The reason that a segment's objects cannot be read, written or deleted. Every message names an object's URL.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ObjectError {
    /// A request failed, or an object is missing or too short.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// An object is malformed, or contradicts the segment's metadata.
    #[error("{url} is damaged: {reason}")]
    Damaged {
        /// The object.
        url: String,
        /// What is wrong with it.
        reason: String,
    },
    /// An object uses a feature that logbus lacks, or exceeds a limit.
    #[error("{url} is not supported: {reason}")]
    Unsupported {
        /// The object.
        url: String,
        /// The feature or limit.
        reason: String,
    },
}

impl ObjectError {
    /// Returns whether the bucket has responded that the object does not exist.
    pub fn is_missing(&self) -> bool {
        matches!(self, ObjectError::Bucket(error) if error.kind() == BucketErrorKind::NotFound)
    }

    /// Returns whether the store failed to respond, which says nothing about the object.
    pub fn is_outage(&self) -> bool {
        let outages = [BucketErrorKind::TimedOut, BucketErrorKind::Unavailable];
        matches!(self, ObjectError::Bucket(error) if outages.contains(&error.kind()))
    }
}

/// An [`ObjectError`] without its URL, from code that only sees bytes.
#[derive(Debug)]
pub(crate) enum Invalid {
    Damaged(String),
    Unsupported(String),
}

impl Invalid {
    /// Attributes the error to the object at `url`.
    pub(crate) fn at(self, url: String) -> ObjectError {
        match self {
            Invalid::Damaged(reason) => ObjectError::Damaged { url, reason },
            Invalid::Unsupported(reason) => ObjectError::Unsupported { url, reason },
        }
    }
}

/// Returns [`Invalid::Damaged`] as an error.
pub(crate) fn damaged<T>(reason: impl Into<String>) -> Result<T, Invalid> {
    Err(Invalid::Damaged(reason.into()))
}

/// Returns [`Invalid::Unsupported`] as an error.
pub(crate) fn unsupported<T>(reason: impl Into<String>) -> Result<T, Invalid> {
    Err(Invalid::Unsupported(reason.into()))
}
