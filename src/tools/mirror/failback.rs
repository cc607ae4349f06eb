//! Finds the topics that a cluster must give up before the cluster that took over can be copied back to it.

use std::collections::BTreeMap;

use crate::{Result, blocked, fence, notes};
use logbus_client::{At, Cluster, Isolation, LocalBoxFuture, Topics, glob_matches};
use logbus_ops::OpsError;
use logbus_transfer::bounded::{Extents, Leaders};

/// Returns the topics of the `old` cluster that have failed over to the `active` one.
///
/// # Errors
/// Fails if there is none, or if one may have records that were never copied, unless `discarded` matches it.
pub fn topics<'f>(
    old: &'f Cluster,
    active: &'f Cluster,
    discarded: &'f [String],
) -> LocalBoxFuture<'f, Result<Vec<String>>> {
    Box::pin(async move {
        let fenced = notes::read(active).await?.into_values().filter(|note| note.failed_over_ms.is_some());
        let origins =
            Vec::from_iter(fenced.filter_map(|note| Some((note.origins.into_iter().next()?, note.source_offsets))));
        let names = Vec::from_iter(origins.iter().map(|(origin, _)| origin.topic.clone()));
        let existing = fence::identities(old, &names).await?;
        let copied: BTreeMap<String, Option<i64>> = (origins.into_iter())
            .filter(|(origin, _)| existing.get(&origin.topic).is_some_and(|topic| topic.matches(origin)))
            .map(|(origin, offsets)| (origin.topic, offsets))
            .collect();
        if copied.is_empty() {
            let hint = "run this against the old cluster, and name the one that `logbus failover` has promoted with --from-profile";
            return Err(blocked("no topic of this cluster has failed over to the other one", hint));
        }
        let names = Vec::from_iter(copied.keys().cloned());
        let is_kept = |name: &&String| !discarded.iter().any(|pattern| glob_matches(pattern, name));
        let ends = end_offsets(old, &Vec::from_iter(names.iter().filter(is_kept).cloned())).await?;
        let uncopied = ends.iter().filter(|(name, end)| copied[*name].unwrap_or(0) != **end);
        let details =
            Vec::from_iter(uncopied.map(|(name, _)| format!("{name} may have records that the other cluster lacks")));
        if details.is_empty() {
            return Ok(names);
        }
        let hint =
            "recover them first, as the failover runbook says; --discard TOPIC deletes a topic all the same".to_owned();
        Err(OpsError::Blocked { message: "a fail back now could lose records".to_owned(), details, hint }.into())
    })
}

/// Returns the sum of the end offsets of each topic.
async fn end_offsets(cluster: &Cluster, names: &[String]) -> Result<BTreeMap<String, i64>> {
    let mut ends = BTreeMap::new();
    if names.is_empty() {
        return Ok(ends);
    }
    let metadata = cluster.metadata(Topics::Named(names)).await?;
    let partitions = metadata.topics.values().flat_map(|t| t.partitions.iter().map(|p| (t.name.clone(), p.index)));
    let partitions: Vec<At> = partitions.collect();
    let extents = Extents::take(Leaders::All(cluster), &partitions, Isolation::ReadUncommitted, Default::default());
    for ((name, _), extent) in extents.await?.require_all()?.known() {
        *ends.entry(name.clone()).or_default() += extent.end;
    }
    Ok(ends)
}
