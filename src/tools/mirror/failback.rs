//! Empties the topics that have failed over, so that the cluster that took over can be copied back to them.
//!
//! `records` checks that this deletes no last copy of a record. `replacement` creates each topic again as it was.

mod records;
mod replacement;

use std::collections::BTreeMap;

pub use self::replacement::Replacement;
use crate::{Result, blocked, fence, notes};
use logbus_client::{At, Cluster, Isolation, LocalBoxFuture, glob_matches};
use logbus_ops::OpsError;
use logbus_ops::topics::{self, DescribedTopic};
use logbus_transfer::bounded::{Extents, Leaders};

const PARTITIONS_PER_REQUEST: i32 = 2_000;

/// A topic of the old cluster that has failed over.
struct FailedOver {
    old: DescribedTopic,
    /// Its copy in the active cluster.
    copy: DescribedTopic,
    /// The sum of the old topic's offsets up to which every record was copied.
    copied_offsets: i64,
}

/// Returns the topics of the `old` cluster that have failed over to the `active` one, as they will be created again.
/// `on_topic` gets the name of each topic before its records are compared.
///
/// # Errors
/// Fails if there is none, if one cannot be created again, or if one may have records that the active cluster lacks,
/// unless `discarded` matches it.
pub fn plan<'f>(
    old: &'f Cluster,
    active: &'f Cluster,
    discarded: &'f [String],
    on_topic: &'f mut dyn FnMut(&str),
) -> LocalBoxFuture<'f, Result<Vec<Replacement>>> {
    Box::pin(async move {
        let mut topics = failed_over(old, active).await?;
        let replacements = replacement::plan(old, &topics).await?;

        topics.retain(|topic| !discarded.iter().any(|pattern| glob_matches(pattern, &topic.old.name)));
        let mut losses = uncopied(old, &topics).await?;
        for topic in &topics {
            let name = &topic.old.name;
            if !losses.contains_key(name) {
                on_topic(name);
                losses.extend(records::find_loss(old, active, topic).await?.map(|loss| (name.clone(), loss)));
            }
        }
        // A producer may have written to the old cluster during the comparison.
        losses.extend(uncopied(old, &topics).await?);
        if losses.is_empty() {
            return Ok(replacements);
        }

        let hint = "save them first, as the failover runbook says; --discard TOPIC deletes a topic all the same";
        Err(OpsError::Blocked {
            message: "a fail back now could lose records".to_owned(),
            details: losses.into_values().collect(),
            hint: hint.to_owned(),
        }
        .into())
    })
}

async fn failed_over(old: &Cluster, active: &Cluster) -> Result<Vec<FailedOver>> {
    let mut fences = notes::read(active).await?;
    fences.retain(|_, note| note.failed_over_ms.is_some());
    let origins = Vec::from_iter(fences.values().filter_map(|note| Some(note.origins.first()?.topic.clone())));
    let existing = fence::identities(old, &origins).await?;

    // The name of each old topic, with that of its copy and the offsets that were copied.
    let mut copies = BTreeMap::new();
    for (copy, note) in fences {
        if let Some(origin) = note.origins.first()
            && existing.get(&origin.topic).is_some_and(|topic| topic.matches(origin))
        {
            copies.insert(origin.topic.clone(), (copy, note.source_offsets.unwrap_or(0)));
        }
    }
    if copies.is_empty() {
        let hint = "run this against the old cluster, and name the one that `logbus failover` has promoted with --from-profile";
        return Err(blocked("no topic of this cluster has failed over to the other one", hint));
    }

    let mut old_topics = describe(old, &Vec::from_iter(copies.keys().cloned())).await?;
    let mut active_topics = describe(active, &Vec::from_iter(copies.values().map(|(copy, _)| copy.clone()))).await?;
    let pair = |(name, (copy, copied_offsets)): (String, (String, i64))| {
        Some(FailedOver { old: old_topics.remove(&name)?, copy: active_topics.remove(&copy)?, copied_offsets })
    };
    Ok(copies.into_iter().filter_map(pair).collect())
}

async fn describe(cluster: &Cluster, names: &[String]) -> Result<BTreeMap<String, DescribedTopic>> {
    let mut described = BTreeMap::new();
    for (name, topic) in topics::describe(cluster, Some(names), PARTITIONS_PER_REQUEST).await? {
        let topic = topic.map_err(|refusal| refusal.about(&name))?;
        described.insert(name, topic);
    }
    Ok(described)
}

fn partitions(topic: &DescribedTopic) -> Vec<At> {
    topic.partitions.iter().map(|partition| (topic.name.clone(), partition.partition)).collect()
}

/// Returns a message for each topic that does not end where its copy or its recovery ended.
async fn uncopied(old: &Cluster, topics: &[FailedOver]) -> Result<BTreeMap<String, String>> {
    let all = Vec::from_iter(topics.iter().flat_map(|topic| partitions(&topic.old)));
    let extents = Extents::take(Leaders::All(old), &all, Isolation::ReadUncommitted, Default::default());
    let mut ends: BTreeMap<String, i64> = BTreeMap::new();
    for ((name, _), extent) in extents.await?.require_all()?.known() {
        *ends.entry(name.clone()).or_default() += extent.end;
    }

    let mut messages = BTreeMap::new();
    for FailedOver { old, copied_offsets, .. } in topics {
        if ends.get(&old.name) != Some(copied_offsets) {
            messages.insert(old.name.clone(), format!("{} may have records that the other cluster lacks", old.name));
        }
    }
    Ok(messages)
}
