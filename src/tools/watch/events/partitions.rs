//! Events of leaders, ISRs and replicas. The controller has committed these changes, so each is reported at once.

use std::collections::BTreeMap;

use super::Batch;
use super::topics::is_other_topic;
use crate::merge::find_topic;
use crate::samples::{PartitionSample, TopicSample};

pub(super) fn report(old: &[TopicSample], new: &[TopicSample], batch: &mut Batch) {
    // Losing one broker changes thousands of partitions, so report once per cause instead of once per partition.
    let mut changes: BTreeMap<Change, Vec<String>> = BTreeMap::new();
    for topic in new {
        let Some(was) = find_topic(old, &topic.name).filter(|was| !is_other_topic(was.id, topic.id)) else { continue };
        for (p, q) in was.partitions.iter().zip(&topic.partitions).filter(|(p, q)| p.index == q.index) {
            // An older epoch comes from a broker with stale metadata.
            if (0..p.leader_epoch).contains(&q.leader_epoch) {
                continue;
            }
            for change in changes_of(p, q) {
                changes.entry(change).or_default().push(format!("{}-{}", topic.name, q.index));
            }
        }
    }
    for (change, partitions) in &changes {
        batch.push(matches!(change, Change::LeaderLost | Change::IsrLeft(_)), change.text(partitions));
    }
}

/// A change to a partition. Events are logged in the order of the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    LeaderLost,
    LeaderElected(i32),
    LeaderMoved(i32, i32),
    IsrLeft(i32),
    IsrJoined(i32),
    ReplicaAdded(i32),
    ReplicaRemoved(i32),
}

fn changes_of(p: &PartitionSample, q: &PartitionSample) -> Vec<Change> {
    let leader = match (p.leader, q.leader) {
        (Some(_), None) => Some(Change::LeaderLost),
        (None, Some(id)) => Some(Change::LeaderElected(id)),
        (Some(a), Some(b)) if a != b => Some(Change::LeaderMoved(a, b)),
        _ => None,
    };
    // Compare the ISR as a set, because its order does not matter. A replica that a reassignment removed has not fallen
    // out of sync, and a newly added replica has not rejoined.
    let left = p.isr.iter().filter(|id| !q.isr.contains(id));
    let left = left.map(|id| if q.replicas.contains(id) { Change::IsrLeft(*id) } else { Change::ReplicaRemoved(*id) });
    let joined = q.isr.iter().filter(|id| !p.isr.contains(id));
    let is_new = |id: &i32| p.made.contains(id) || !p.replicas.contains(id);
    let joined = joined.map(|id| if is_new(id) { Change::ReplicaAdded(*id) } else { Change::IsrJoined(*id) });
    leader.into_iter().chain(left).chain(joined).collect()
}

impl Change {
    fn text(self, partitions: &[String]) -> String {
        let affected = match partitions {
            [] => String::new(),
            [one] => one.clone(),
            [first, second] => format!("{first}, {second}"),
            _ => format!("{} partitions", partitions.len()),
        };
        match self {
            Change::LeaderLost => format!("no leader: {affected}"),
            Change::LeaderElected(id) => format!("broker {id} elected leader: {affected}"),
            Change::LeaderMoved(from, to) => format!("leader moved {from} → {to}: {affected}"),
            Change::IsrLeft(id) => format!("broker {id} fell out of the ISR: {affected}"),
            Change::IsrJoined(id) => format!("broker {id} rejoined the ISR: {affected}"),
            Change::ReplicaAdded(id) => format!("replica added on broker {id}: {affected}"),
            Change::ReplicaRemoved(id) => format!("replica removed from broker {id}: {affected}"),
        }
    }
}
