//! The condition that `logbus health` passes.

use std::collections::BTreeSet;

use super::summarize;
use crate::{CheckId, GroupVerdict, Options, Report, checks, inspect};
use logbus_client::{ClientError, Cluster};
use logbus_lag::Policy;
use logbus_model::ErrorCode;
use logbus_ops::Result;
use logbus_ops::evidence::Evidence;
use logbus_ops::health::Level;

/// Repeats the default checks of `logbus health`, for a caller that waits until they pass.
#[derive(Debug, Default)]
pub struct HealthPoller {
    /// The groups that were healthy when last decided. Groups that commit rarely are seldom all decided at once.
    healthy_groups: BTreeSet<String>,
}

impl HealthPoller {
    /// Runs the checks once. The inner error says why the cluster is not known to be healthy.
    ///
    /// # Errors
    /// [`logbus_ops::OpsError`] if the cluster is unreachable, or ACLs hide a part of it.
    pub async fn poll(&mut self, cluster: &Cluster, policy: &Policy) -> Result<Result<(), String>> {
        // This is quicker, and does not wait for nodes that are down.
        let missing = Evidence::gather(cluster).await?.missing;
        if !missing.is_empty() {
            return Ok(summarize(missing.iter().map(ToString::to_string).collect()));
        }

        let report = report(cluster, policy).await?;
        let mut reasons = objections(&report)?;

        for group in &report.groups {
            match group.level() {
                Level::Ok => _ = self.healthy_groups.insert(group.group.clone()),
                Level::Warn | Level::Fail => _ = self.healthy_groups.remove(&group.group),
                Level::Unknown => {}
            }
        }
        let undecided = report.undecided_groups().filter(|group| group.doubt().is_none());
        let undecided = undecided.filter(|group| !self.healthy_groups.contains(&group.group));
        reasons.extend(undecided.map(GroupVerdict::sentence));
        Ok(summarize(reasons))
    }
}

/// Runs the checks for a caller that keeps no state, and so cannot wait for a verdict on each group in turn.
pub(super) async fn check_once(cluster: &Cluster, policy: &Policy) -> Result<Result<(), String>> {
    Ok(summarize(objections(&report(cluster, policy).await?)?))
}

async fn report(cluster: &Cluster, policy: &Policy) -> Result<Report> {
    inspect(cluster, None, &Options { policy: policy.clone(), ..Options::default() }).await
}

/// Returns the reasons why `logbus health` would not pass. It is an error if ACLs hide a part of the cluster.
fn objections(report: &Report) -> Result<Vec<String>> {
    if let Some(hidden) = checks::hidden(&report.checks) {
        let subject = "cannot tell whether the cluster is healthy".to_owned();
        return Err(
            ClientError::refused(subject, ErrorCode::ClusterAuthorizationFailed, Some(hidden.to_owned())).into()
        );
    }

    let failed = report.checks.iter().filter(|check| check.level == Level::Fail);
    let mut reasons = Vec::from_iter(failed.map(|check| format!("{}: {}", check.title(), check.detail)));
    if let Some(unknown) = report.unknown_about(CheckId::LostRecords) {
        reasons.push(format!("it is unknown whether records were lost: {}", unknown.reason));
    }
    reasons.extend(report.doubts.iter().cloned());
    Ok(reasons)
}
