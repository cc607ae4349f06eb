//! Resolves a pattern to the topics to copy, and creates their destinations.

use super::job::Job;
use crate::topic_patterns::{Rename, TopicSelection, rename_all};
use crate::topics::{self, NewTopic};
use crate::{OpsError, Result, fetch};
use logbus_client::{Cluster, OffsetAt, Topics};
use logbus_model::{ErrorCode, plural};

const PARTITIONS_PER_REQUEST: i32 = 2_000;

/// Returns the source topics that match the pattern `from`, each with its destination topic according to `to`.
///
/// # Errors
/// Fails if no topic matches, or if the patterns do not give each topic a valid name of its own.
pub async fn match_topics(
    source: &Cluster,
    destination: &Cluster,
    from: &str,
    to: &str,
) -> Result<Vec<(String, String)>> {
    let rule = Rename::new(from, to).map_err(OpsError::Invalid)?;
    let metadata = source.metadata(Topics::All).await?;
    let selection = TopicSelection { include: vec![from.to_owned()], exclude: Vec::new() };
    let mut pairs = rename_all(selection.select_in_cluster(&metadata)?, &[rule])?;
    if from != to && metadata.cluster_id == destination.metadata(Topics::None).await?.cluster_id {
        // The pattern may also match the copies that an earlier run has made.
        let destinations: Vec<String> = pairs.iter().map(|(_, to)| to.clone()).collect();
        pairs.retain(|(from, _)| !destinations.contains(from));
    }
    Ok(pairs)
}

/// Checks that every destination topic exists, before anything is copied. With `create`, missing topics are created
/// with the partition count and configs of their sources, or only validated in a dry run. Returns their names.
///
/// # Errors
/// Fails if a topic is missing and `create` is not set, or if it cannot be created.
pub async fn prepare_destinations(job: &Job, pairs: &[(String, String)], create: bool) -> Result<Vec<String>> {
    let names: Vec<String> = pairs.iter().map(|(_, to)| to.clone()).collect();
    let existing = job.destination.metadata(Topics::Named(&names)).await?.topics;
    let is_missing = |name: &String| existing.get(name).is_none_or(|t| t.error == ErrorCode::UnknownTopicOrPartition);
    let (sources, missing): (Vec<String>, Vec<String>) = pairs.iter().filter(|(_, to)| is_missing(to)).cloned().unzip();
    if missing.is_empty() {
        return Ok(missing);
    }
    if !create {
        return Err(OpsError::Blocked {
            message: format!("the destination lacks {}", plural(missing.len(), "topic")),
            details: missing,
            hint: "add --create-topics to create them like their sources".to_owned(),
        });
    }
    let (mut new, mut partitions) = (Vec::new(), Vec::new());
    for (from, described) in topics::describe(&job.source, Some(&sources), PARTITIONS_PER_REQUEST).await? {
        let source = described.map_err(|refusal| refusal.about(&from))?;
        if source.configs.is_empty() {
            let hint = "use a principal that has DescribeConfigs, or create the destination topic yourself";
            return Err(OpsError::blocked(format!("cannot read the configs of topic {from}"), hint));
        }
        let Some((_, to)) = pairs.iter().find(|(name, _)| *name == from) else { continue };
        let mut configs = source.portable_overrides();
        // The topic gets the destination's default replication factor, so the source's minimum may not fit.
        configs.remove("min.insync.replicas");
        partitions.extend(source.partitions.iter().map(|partition| (to.clone(), partition.partition)));
        let (count, configs) = (i32::try_from(source.partitions.len()).ok(), configs.into_iter().collect());
        new.push(NewTopic { name: to.clone(), partitions: count, configs, ..NewTopic::default() });
    }
    for outcome in topics::create(&job.destination, &new, job.dry_run).await? {
        outcome.result.map_err(|refusal| refusal.about(format!("cannot create topic {}", outcome.name)))?;
    }
    if !job.dry_run {
        fetch::log_offsets(&job.destination, &partitions, OffsetAt::Latest).await?;
    }
    Ok(missing)
}
