//! The checks before a reassignment, its cancellation, and the removal of its throttle.

use std::collections::{BTreeMap, BTreeSet};

use super::prior_throttles::PriorThrottles;
use super::{name, requests, throttle};
use crate::{OpsError, Refusal, Result};
use logbus_client::{At, Cluster, ErrorKind, Topics};
use logbus_model::{CollectRows as _, ErrorCode, plural};

/// Fails if a reassignment is in progress, because a new plan would start from an outdated layout.
///
/// # Errors
/// [`OpsError::Blocked`] with the partitions that are being reassigned.
pub async fn nothing_moves(cluster: &Cluster) -> Result<()> {
    let moving = requests::moving(cluster, None).await?;
    if moving.is_empty() {
        return Ok(());
    }
    Err(OpsError::Blocked {
        message: format!("a reassignment of {} is already in progress", plural(moving.len(), "partition")),
        details: moving.keys().take(10).map(name).collect(),
        hint: "`logbus partitions reassign status --keep-throttle` shows its progress, and `… cancel` stops it"
            .to_owned(),
    })
}

/// Returns the ID of each of the topics that has one.
pub async fn topic_ids<'a>(
    cluster: &Cluster,
    names: impl Iterator<Item = &'a String>,
) -> Result<BTreeMap<String, String>> {
    let names: Vec<String> = std::collections::BTreeSet::from_iter(names).into_iter().cloned().collect();
    let topics = cluster.metadata(logbus_client::Topics::Named(&names)).await?.topics.into_values();
    Ok(topics
        .filter(|topic| topic.id != logbus_model::Uuid::ZERO)
        .map(|topic| (topic.name, topic.id.to_string()))
        .to_map())
}

/// Returns the partitions outside the reassignment that have out-of-sync replicas on live brokers.
pub async fn out_of_sync(cluster: &Cluster, moving: &BTreeSet<At>) -> Result<BTreeSet<At>> {
    let metadata = cluster.metadata(Topics::All).await?;
    let others = metadata.topics.values().flat_map(|t| t.partitions.iter().map(|p| ((t.name.clone(), p.index), p)));
    let alive = |id: &i32| metadata.brokers.contains_key(id);
    let behind = others.filter(|(_, p)| p.replicas.iter().any(|id| alive(id) && !p.isr.contains(id)));
    Ok(behind.map(|(at, _)| at).filter(|at| !moving.contains(at)).collect())
}

/// Cancels the reassignment of some or all partitions, which return to their original replicas. Returns these
/// partitions, and leaves the throttles alone.
pub async fn cancel_moves(cluster: &Cluster, only: Option<&BTreeSet<At>>) -> Result<Vec<At>> {
    let mut moving = requests::moving(cluster, None).await?;
    moving.retain(|at, _| only.is_none_or(|only| only.contains(at)));
    let mut wanted: BTreeMap<At, Option<Vec<i32>>> = moving.into_keys().map(|at| (at, None)).to_map();
    if !wanted.is_empty() {
        let mut refused = requests::alter(cluster, &wanted, true).await?;
        // These have finished since they were listed.
        let has_ended = |refusal: &Refusal| {
            refusal.code == ErrorCode::NoReassignmentInProgress || refusal.kind() == ErrorKind::Absent
        };
        refused.extract_if(.., |_, refusal| has_ended(refusal)).for_each(|(at, _)| drop(wanted.remove(&at)));
        if !refused.is_empty() {
            return Err(OpsError::Blocked {
                message: format!("{} of {} cannot be cancelled", refused.len(), plural(wanted.len(), "reassignment")),
                details: refused.iter().map(|(at, refusal)| format!("{}: {}", name(at), refusal.text())).collect(),
                hint: "`logbus partitions reassign status --keep-throttle` shows the reassignments in progress"
                    .to_owned(),
            });
        }
    }
    Ok(wanted.into_keys().collect())
}

/// Removes leftover reassignment throttles if no reassignment is in progress. Restores the earlier throttles if they
/// are known.
///
/// # Errors
/// [`OpsError`] if the cluster is unreachable or rejects a request.
pub async fn settle(cluster: &Cluster, prior: Option<&PriorThrottles>) -> Result<throttle::Limits> {
    if !requests::moving(cluster, None).await?.is_empty() {
        return Ok(throttle::Limits::default());
    }
    match prior {
        Some(prior) => prior.restore(cluster).await,
        None => throttle::clear_leftovers(cluster).await,
    }
}
