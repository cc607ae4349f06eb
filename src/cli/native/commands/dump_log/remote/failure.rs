//! Failures of a dump from a bucket, and its exit code.

use std::io;

use super::ShowError;
use crate::error::{CliError, Exit};
use logbus_bucket::{BucketError, BucketErrorKind};
use logbus_segment_objects::ObjectError;

/// The reason that a segment was not dumped completely.
#[derive(Debug)]
pub(super) enum Failure {
    /// An object is missing, damaged or unsupported, or a request failed.
    Object(ObjectError),
    /// A batch, a record or an index cannot be decoded. The message names the object.
    Dump(String),
    /// The output, a temporary file or an option failed.
    Local(ShowError),
}

impl Failure {
    pub(super) fn damaged(url: String, reason: impl Into<String>) -> Failure {
        Failure::Object(ObjectError::Damaged { url, reason: reason.into() })
    }

    /// Returns whether the remaining segments would fail in the same way.
    pub(super) fn ends_the_dump(&self) -> bool {
        match self {
            Failure::Object(ObjectError::Bucket(error)) => is_unreachable(error),
            Failure::Object(_) | Failure::Dump(_) => false,
            Failure::Local(_) => true,
        }
    }
}

fn is_unreachable(error: &BucketError) -> bool {
    matches!(error.kind(), BucketErrorKind::TimedOut | BucketErrorKind::Unavailable)
}

impl From<Failure> for CliError {
    fn from(failure: Failure) -> CliError {
        let error = match failure {
            Failure::Local(ShowError::Cli(error)) => return error,
            Failure::Local(other) => return CliError::failed(other.to_string()),
            Failure::Dump(message) => return CliError::failed(message),
            Failure::Object(error) => error,
        };
        let failed = CliError::failed(error.to_string());
        match error {
            ObjectError::Bucket(error) if is_unreachable(&error) => failed.with_exit(Exit::Unreachable),
            ObjectError::Bucket(error) if matches!(error.kind(), BucketErrorKind::NotFound) => failed
                .with_hint("retention may have deleted the segment; run dump-log on its directory's URL to list it"),
            _ => failed,
        }
    }
}

impl From<ObjectError> for Failure {
    fn from(error: ObjectError) -> Failure {
        Failure::Object(error)
    }
}

impl From<ShowError> for Failure {
    fn from(error: ShowError) -> Failure {
        Failure::Local(error)
    }
}

impl From<CliError> for Failure {
    fn from(error: CliError) -> Failure {
        Failure::Local(error.into())
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        Failure::Local(error.into())
    }
}

/// What has gone wrong so far.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// An object is missing, damaged or unsupported.
    pub(super) failed: bool,
    /// Records may be missing, or an index could not be verified.
    pub(super) incomplete: bool,
}

impl Outcome {
    pub(super) const fn exit(&self) -> Exit {
        match (self.failed, self.incomplete) {
            (true, _) => Exit::Failed,
            (false, true) => Exit::Partly,
            (false, false) => Exit::Done,
        }
    }
}
