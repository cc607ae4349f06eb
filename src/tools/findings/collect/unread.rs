//! The reason why a fetcher has no evidence.

use std::time::Duration;

use crate::Unknown;
use logbus_client::{Cluster, ErrorKind, error_text};
use logbus_model::ErrorCode;
use logbus_ops::OpsError;

const TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why a fetcher has no evidence.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Unread {
    /// No request was sent.
    Skipped,
    /// The cluster does not offer it, or not to this principal, so its check does not apply.
    NotOffered(String),
    /// A request failed.
    Failed(Unknown),
}

impl Unread {
    pub(super) fn of(kind: ErrorKind, why: String) -> Unread {
        match kind {
            ErrorKind::Unsupported | ErrorKind::Denied => Unread::NotOffered(why),
            _ => Unread::Failed(Unknown::error(why)),
        }
    }

    /// Converts the error of a topic or a partition, unless that has been deleted.
    pub(super) fn of_code(what: &str, code: ErrorCode) -> Option<Unread> {
        let kind = ErrorKind::of(code);
        (kind != ErrorKind::Absent).then(|| Unread::of(kind, format!("cannot read {what}: {}", error_text(code, None))))
    }
}

/// Waits for a response, but not for so long that it would hold up the other fetchers.
pub(super) async fn response<T, E: Into<OpsError>>(
    cluster: &Cluster,
    request: impl Future<Output = Result<T, E>>,
) -> Result<T, Unread> {
    response_within(cluster.extend_for_latency(TIMEOUT), request).await
}

pub(super) async fn response_within<T, E: Into<OpsError>>(
    timeout: Duration,
    request: impl Future<Output = Result<T, E>>,
) -> Result<T, Unread> {
    let Ok(result) = tokio::time::timeout(timeout, request).await else {
        return Err(Unread::Failed(Unknown::error("the cluster did not respond in time")));
    };
    result.map_err(|error| {
        let error: OpsError = error.into();
        Unread::of(error.kind(), error.to_string())
    })
}
