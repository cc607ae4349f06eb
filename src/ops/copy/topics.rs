//! Resolves a pattern to the topics to copy, and creates their destinations.

use std::collections::BTreeMap;

use super::job::Job;
use crate::destination_topic::{self, Hints};
use crate::topic_patterns::{Rename, TopicSelection, rename_all};
use crate::topics::{self, NewTopic};
use crate::{OpsError, Result, fetch};
use logbus_client::{Cluster, OffsetAt, Topics};
use logbus_model::{ErrorCode, plural};

const PARTITIONS_PER_REQUEST: i32 = 2_000;
const HINTS: Hints<'_> = Hints {
    replication_factor: "create it with `logbus topics create --replication-factor N`, and run the copy again",
    config: "create it with `logbus topics create` and the configs that the destination accepts, and run the copy again",
};

/// The result of [`prepare_destinations_with_known_configs`].
#[doc(hidden)]
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Prepared {
    /// The topics that were created.
    pub created: Vec<String>,
    /// The configs that the destination does not know, each with the source topics that have it.
    pub left_out: BTreeMap<String, Vec<String>>,
}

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
    selection.check_not_hidden(source, &metadata).await?;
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
    Ok(prepare(job, pairs, create, false).await?.created)
}

/// Like [`prepare_destinations`], but leaves out the configs that the destination's release does not have.
///
/// # Errors
/// See [`prepare_destinations`].
#[doc(hidden)]
pub async fn prepare_destinations_with_known_configs(
    job: &Job,
    pairs: &[(String, String)],
    create: bool,
) -> Result<Prepared> {
    prepare(job, pairs, create, true).await
}

async fn prepare(job: &Job, pairs: &[(String, String)], create: bool, only_known_configs: bool) -> Result<Prepared> {
    let names: Vec<String> = pairs.iter().map(|(_, to)| to.clone()).collect();
    let existing = job.destination.metadata(Topics::Named(&names)).await?.topics;
    let is_missing = |name: &String| existing.get(name).is_none_or(|t| t.error == ErrorCode::UnknownTopicOrPartition);
    let (sources, missing): (Vec<String>, Vec<String>) = pairs.iter().filter(|(_, to)| is_missing(to)).cloned().unzip();
    let Some(first) = missing.first() else { return Ok(Prepared::default()) };
    if !create {
        return Err(OpsError::Blocked {
            message: format!("the destination lacks {}", plural(missing.len(), "topic")),
            details: missing,
            hint: "add --create-topics to create them like their sources".to_owned(),
        });
    }
    // If the destination reports no names, all configs are sent, and it rejects those that it does not know.
    let mut known = BTreeMap::new();
    if only_known_configs {
        let plain = NewTopic { name: first.clone(), partitions: Some(1), ..NewTopic::default() };
        known =
            destination_topic::validate(&job.destination, &plain, &BTreeMap::new(), &HINTS).await.unwrap_or_default();
    }
    let (mut new, mut partitions, mut left_out) = (Vec::new(), Vec::new(), BTreeMap::<_, Vec<_>>::new());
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
        for (name, _) in configs.extract_if(.., |name, _| !known.is_empty() && !known.contains_key(name)) {
            left_out.entry(name).or_default().push(from.clone());
        }
        partitions.extend(source.partitions.iter().map(|partition| (to.clone(), partition.partition)));
        let (count, configs) = (i32::try_from(source.partitions.len()).ok(), configs.into_iter().collect());
        new.push(NewTopic { name: to.clone(), partitions: count, configs, ..NewTopic::default() });
    }
    for outcome in topics::create(&job.destination, &new, job.dry_run).await? {
        outcome.result.map_err(|refusal| HINTS.error(&outcome.name, refusal))?;
    }
    if !job.dry_run {
        fetch::log_offsets(&job.destination, &partitions, OffsetAt::Latest).await?;
    }
    Ok(Prepared { created: missing, left_out })
}
