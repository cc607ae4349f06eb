//! Compares the offsets and the replicas of a recorded change with those that the cluster has now.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::step::{OffsetStep, Step};
use super::store::{Entry, Journal};
use crate::resources::{Resources, TopicIds};
use crate::{Result, list, metadata};
use logbus_client::{At, Cluster};
use logbus_model::Warning;
use logbus_ops::cluster_identity::ClusterIdentity;
use logbus_ops::groups::saved::{self, SavedOffsets};
use logbus_ops::reassign::{name, requests};
use logbus_text::display;

/// Returns the topics of a change that were deleted or recreated since, and whether each exists now.
pub(crate) async fn replaced_topics(cluster: &Cluster, entry: &Entry) -> Result<BTreeMap<String, bool>> {
    let topics = Resources::topics(entry.steps.iter().filter_map(Step::topic)).topics;
    let current = TopicIds::read(cluster, &topics).await?.into_text();

    let mut replaced = BTreeMap::new();
    for topic in topics {
        if current.get(&topic) != entry.cluster.topic_ids.get(&topic) {
            let exists = current.contains_key(&topic);
            replaced.insert(topic, exists);
        }
    }
    Ok(replaced)
}

/// The steps that changed the offsets of one group, and the offsets that it has now.
pub(crate) struct GroupOffsets<'a> {
    pub(crate) steps: Vec<&'a OffsetStep>,
    pub(crate) current: SavedOffsets,
    /// The sentence that lists the offsets that have changed again, if any have.
    pub(crate) later_change: Option<String>,
    /// Whether one of them has moved back.
    pub(crate) has_moved_back: bool,
}

/// Reads the offsets of each group that the steps changed.
pub(crate) async fn offsets<'a>(cluster: &Cluster, steps: &[&'a Step]) -> Result<Vec<GroupOffsets<'a>>> {
    let mut by_group: BTreeMap<&str, Vec<&OffsetStep>> = BTreeMap::new();
    for step in steps {
        if let Step::Offset(offset) = step
            && offset.old_offset() != offset.new
        {
            by_group.entry(&offset.group).or_default().push(offset);
        }
    }

    let mut groups = Vec::new();
    for (group, steps) in by_group {
        let partitions = Vec::from_iter(steps.iter().map(|step| step.at()));
        let current = saved::save(cluster, group, Some(&partitions)).await?;

        let text = |offset: Option<i64>| offset.map_or_else(|| "none".to_owned(), display::grouped);
        let mut moves = Vec::new();
        let mut has_moved_back = false;
        for (step, now) in steps.iter().zip(&current.offsets) {
            if now.offset != step.new && now.offset != step.old_offset() {
                moves.push(format!("{} from {} to {}", name(&step.at()), text(step.new), text(now.offset)));
                has_moved_back |= now.offset < step.new;
            }
        }

        let later_change = (!moves.is_empty())
            .then(|| format!("the offsets of group {group} have changed again since ({})", list(moves)));
        groups.push(GroupOffsets { steps, current, later_change, has_moved_back });
    }
    Ok(groups)
}

/// The partitions that have been reassigned again.
pub(crate) struct MovedAgain {
    pub(crate) partitions: BTreeSet<At>,
    /// The sentence that lists them.
    pub(crate) later_change: String,
}

/// Reads the replicas of the partitions that the steps reassigned.
pub(crate) async fn replicas(cluster: &Cluster, steps: &[&Step]) -> Result<Option<MovedAgain>> {
    let mut assignments = Vec::new();
    for step in steps {
        if let Step::Assignment { topic, partition, old, new } = step {
            assignments.push(((topic.clone(), *partition), old, new));
        }
    }
    if assignments.is_empty() {
        return Ok(None);
    }

    // The reassignment itself waits for a partition that is moving, or resumes its move.
    let moving = requests::moving(cluster, None).await?;
    let current = metadata::partitions(cluster, assignments.iter().map(|(at, ..)| at.clone()).collect()).await?;

    let mut partitions = BTreeSet::new();
    let mut places = Vec::new();
    for ((at, old, new), partition) in assignments.into_iter().zip(current) {
        let now = partition.map(|partition| partition.replicas).unwrap_or_default();
        if !moving.contains_key(&at) && now != *old && now != *new {
            places.push(format!("{} (now on {})", name(&at), display::ids(&now)));
            partitions.insert(at);
        }
    }

    if partitions.is_empty() {
        return Ok(None);
    }
    let later_change = format!("the replicas of {} have changed again since", list(places));
    Ok(Some(MovedAgain { partitions, later_change }))
}

/// Returns the warning that a later change is overwritten.
pub(crate) fn overwrite_warning(later_change: &str) -> Warning {
    Warning::effect(format!("{later_change}, and this overwrites that"))
}

/// Returns a warning for each later change that applying an undo file overwrites.
pub(crate) async fn overwritten_by(cluster: &Cluster, journal: Option<&Journal>, file: &Path) -> Result<Vec<Warning>> {
    let Some(entry) = journal.and_then(|journal| journal.entry_of(file)) else { return Ok(Vec::new()) };
    let replaced = replaced_topics(cluster, &entry).await?;
    let is_current = |step: &&Step| step.topic().is_none_or(|topic| !replaced.contains_key(topic));
    let steps = Vec::from_iter(entry.steps.iter().filter(is_current));

    let of_offsets = offsets(cluster, &steps).await?.into_iter().filter_map(|group| group.later_change);
    let of_replicas = replicas(cluster, &steps).await?.map(|moved| moved.later_change);
    Ok(of_offsets.chain(of_replicas).map(|change| overwrite_warning(&change)).collect())
}

/// Returns whether recorded changes have left a group at all of these offsets, which explains their commits.
pub(crate) async fn has_committed(
    cluster: &Cluster,
    journal: Option<&Journal>,
    group: &str,
    offsets: &[(At, Option<i64>)],
) -> bool {
    let Some(journal) = journal else { return false };
    let Ok(identity) = ClusterIdentity::of(cluster).await else { return false };
    let (entries, _) = journal.of_cluster(&identity).unwrap_or_default();

    let of_group = |step| match step {
        Step::Offset(offset) if offset.group == group => Some((offset.at(), offset.new)),
        _ => None,
    };
    let committed = BTreeSet::from_iter(entries.into_iter().flat_map(|entry| entry.steps).filter_map(of_group));
    offsets.iter().all(|offset| committed.contains(offset))
}
