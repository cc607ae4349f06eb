//! Counts the records that are deleted because tiered storage is switched off.

use super::{Cause, Effective, Impact, ValueChange, count};
use crate::replica_offsets::ReplicaOffsets;
use logbus_client::{Cluster, OffsetAt, Partition, Topic, Topics};
use logbus_model::plural;

/// Adds the effect on each topic whose `remote.storage.enable` changes to `false`.
pub(super) async fn count_remote_records(cluster: &Cluster, impact: &mut Impact) {
    let names: Vec<String> =
        impact.values.iter().filter(|change| switches_off(change)).map(|change| change.resource.name.clone()).collect();
    for name in names {
        let Some(topic) = count_on_leaders(cluster, &name, impact).await else {
            impact
                .uncounted
                .push(format!("{name}: the records that are only in remote storage, which cannot be counted now"));
            continue;
        };
        let lacking = match lacking_on_followers(cluster, &topic).await {
            Ok(lacking) => lacking,
            Err(denial) => {
                impact.uncounted.push(format!("{name}: the records that followers lack, because {denial}"));
                continue;
            }
        };
        if lacking > 0 {
            let records = plural(lacking, "record");
            impact.uncounted.push(format!(
                "{name}: up to {records} on the leaders' disks, if a follower that lacks them is elected first"
            ));
        } else if !impact.at_risk.iter().any(|risk| risk.topic == name && risk.cause == Cause::RemoteStorageDisabled) {
            impact.notes.push(format!(
                "{name}: switching tiered storage off deletes no records; the leaders have all of them on disk"
            ));
        }
    }
}

fn switches_off(change: &ValueChange) -> bool {
    let is =
        |value: &Option<Effective>, flag| value.as_ref().is_some_and(|one| one.value.trim().eq_ignore_ascii_case(flag));
    change.name == "remote.storage.enable" && is(&change.old, "true") && is(&change.new, "false")
}

/// Counts the records that the leaders have only in remote storage. Returns the topic if that succeeds.
async fn count_on_leaders(cluster: &Cluster, name: &str, impact: &mut Impact) -> Option<Topic> {
    let metadata = cluster.metadata(Topics::Named(&[name.to_owned()])).await.ok()?;
    let topic = metadata.topics.get(name).filter(|topic| !topic.partitions.is_empty())?;
    let exposed: Vec<_> =
        topic.partitions.iter().map(|p| ((name.to_owned(), p.index), Cause::RemoteStorageDisabled)).collect();
    count(cluster, &exposed, &[], impact).await.ok()?;
    Some(topic.clone())
}

/// Returns the number of records that a leader has on disk, and one of its in-sync followers does not, or the ACL
/// that is missing to count them.
async fn lacking_on_followers(cluster: &Cluster, topic: &Topic) -> Result<usize, &'static str> {
    let at = |partition: &Partition| (topic.name.clone(), partition.index);
    let replicas = topic.partitions.iter().flat_map(|p| p.isr.iter().map(move |id| (*id, at(p)))).collect();
    let starts = ReplicaOffsets::read(cluster, replicas, OffsetAt::EarliestLocal).await;
    if let Some(denial) = starts.denial() {
        return Err(denial);
    }

    let lacking = |partition: &Partition| {
        let start = |id: &i32| starts.get(*id, &at(partition));
        usize::try_from(partition.isr.iter().filter_map(start).max()? - start(&partition.leader)?).ok()
    };
    Ok(topic.partitions.iter().filter_map(lacking).sum())
}
