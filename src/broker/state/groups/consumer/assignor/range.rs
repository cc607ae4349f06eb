//! The `range` assignor. Without racks, its result is Kafka's.

use std::collections::BTreeMap;

use super::super::member::Partition;
use super::racks::{RackSet, swap_into_racks};
use super::{Problem, Topic};

/// Returns the owner of each partition. Topics with the same subscribers and partition count get the same owners.
pub(super) fn assign(problem: &Problem) -> Vec<(Partition, usize)> {
    let mut assigned = Vec::new();
    for pool in &problem.pools {
        let mut copartitioned: BTreeMap<usize, Vec<&Topic>> = BTreeMap::new();
        for topic in &pool.topics {
            copartitioned.entry(topic.racks.len()).or_default().push(topic);
        }
        for (count, topics) in copartitioned {
            let quota = count / pool.members.len();
            let extra = count % pool.members.len();
            let ranges = pool.members.iter().enumerate();
            let mut owners: Vec<usize> = ranges
                .flat_map(|(rank, member)| std::iter::repeat_n(*member, quota + usize::from(rank < extra)))
                .collect();
            let common_racks = |index: usize| topics.iter().fold(RackSet::MAX, |set, topic| set & topic.racks[index]);
            swap_into_racks(&mut owners, &(0..count).map(common_racks).collect::<Vec<_>>(), &problem.racks);
            for topic in topics {
                assigned.extend((0..).zip(&owners).map(|(index, owner)| ((topic.id, index), *owner)));
            }
        }
    }
    assigned
}
