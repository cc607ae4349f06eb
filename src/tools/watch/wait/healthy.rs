//! The condition that `logbus health` passes.

use super::summarize;
use crate::diagnosis::{self, Request};
use crate::{ClusterSnapshot, ClusterSource};
use logbus_client::{BoxFuture, ClientError, Cluster};
use logbus_findings::{Evaluation, UnknownKind};
use logbus_model::ErrorCode;
use logbus_ops::Result;
use logbus_ops::evidence::Evidence;
use logbus_ops::health::Level;

/// Repeats the checks of `logbus health`, for a caller that waits until they pass.
pub struct HealthPoller {
    request: Request,
    source: ClusterSource,
    /// The rounds share their history, because a group that commits rarely needs more than one.
    snapshot: ClusterSnapshot,
}

impl HealthPoller {
    /// Creates a poller, which has sent no request yet.
    pub fn new(cluster: &Cluster, request: Request) -> HealthPoller {
        HealthPoller { source: diagnosis::source(cluster, &request), request, snapshot: ClusterSnapshot::default() }
    }

    /// Runs the checks once. The inner error says why the cluster is not known to be healthy.
    ///
    /// # Errors
    /// [`logbus_ops::OpsError`] if the cluster is unreachable, or ACLs hide a part of it.
    pub async fn poll(&mut self) -> Result<Result<(), String>> {
        // This is quicker, and does not wait for nodes that are down.
        let missing = Evidence::gather(self.source.client()).await?.missing;
        if !missing.is_empty() {
            return Ok(summarize(missing.iter().map(ToString::to_string).collect()));
        }

        let evaluation = self.evaluate().await?;
        let mut reasons = reasons_to_wait(&evaluation)?;
        let undecided = evaluation.unknown.into_iter().filter(|unknown| unknown.kind == UnknownKind::Undecided);
        reasons.extend(undecided.map(|unknown| unknown.text));
        Ok(summarize(reasons))
    }

    /// Runs the checks for a caller that keeps no state, and so cannot wait for a verdict on each group.
    pub(super) async fn poll_once(mut self) -> Result<Result<(), String>> {
        Ok(summarize(reasons_to_wait(&self.evaluate().await?)?))
    }

    fn evaluate(&mut self) -> BoxFuture<'_, Result<Evaluation>> {
        Box::pin(async {
            diagnosis::run(&self.source, &self.request, &mut self.snapshot).await?;
            let (evaluation, _) = self.snapshot.advance_open_findings();
            Ok(evaluation)
        })
    }
}

/// Describes an overall level of fail or unknown. It is an error if ACLs hide a part of the cluster, because waiting
/// does not help then.
fn reasons_to_wait(evaluation: &Evaluation) -> Result<Vec<String>> {
    let overall = evaluation.overall(false);
    if let Some(hidden) = overall.unknown_of(UnknownKind::Hidden).next() {
        let subject = "cannot tell whether the cluster is healthy".to_owned();
        let error = ClientError::refused(subject, ErrorCode::ClusterAuthorizationFailed, Some(hidden.text.clone()));
        return Err(error.into());
    }

    Ok(match overall.level {
        Level::Fail => {
            let failed = evaluation.checks.iter().filter(|check| check.is_failure(false));
            failed.map(|check| format!("{}: {}", check.title(), check.detail)).collect()
        }
        Level::Unknown => overall.unknown.into_iter().map(|unknown| unknown.text).collect(),
        Level::Warn | Level::Ok => Vec::new(),
    })
}
