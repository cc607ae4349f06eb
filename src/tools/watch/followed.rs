//! Collects the partitions of the groups that have a finding, or had one.

use std::collections::BTreeSet;

use super::findings::unavailable_offsets_partitions;
use super::merge::{find_group, find_topic};
use super::partition::Trust;
use super::parts::Part;
use super::samples::{GroupOffset, GroupSample};
use super::snapshot::ClusterSnapshot;
use logbus_findings::followed::{Followed, FollowedGroup, FollowedPartition};
use logbus_findings::{Finding, GroupVerdict, Subject};
use logbus_lag::Assessment;
use logbus_model::{OFFSETS_TOPIC, partition_for_coordinator};

impl ClusterSnapshot {
    /// Returns what the rules need to know about the groups that have a finding in a verdict, or an `open` one.
    pub(crate) fn follow_groups(&self, verdicts: &[GroupVerdict], open: &[Finding]) -> Followed {
        let with_problem = verdicts.iter().filter(|verdict| !verdict.findings.is_empty());
        let mut ids = BTreeSet::from_iter(with_problem.map(|verdict| verdict.group.as_str()));
        ids.extend(open.iter().filter_map(|finding| match &finding.id.subject {
            Subject::Group(id) => Some(id.as_str()),
            _ => None,
        }));
        let groups = ids.into_iter().filter_map(|id| find_group(&self.snapshot.groups, id));

        let topics = open.iter().filter_map(|finding| Some(finding.partition()?.0));
        let missing_topics = topics.filter(|topic| find_topic(&self.snapshot.topics, topic).is_none());

        let is_current = |part| self.is_fresh(part) && self.seen.failing(part).is_none();
        Followed {
            groups: groups.map(|group| (group.id.clone(), self.follow(group))).collect(),
            missing_topics: missing_topics.map(str::to_owned).collect(),
            is_listing_complete: is_current(Part::Groups)
                && self.seen.shortfalls_of(Part::Groups).is_empty()
                && Trust::of(self).is_vouched
                && unavailable_offsets_partitions(self) == 0,
            is_partial_view: self.is_partial_view(),
            are_backlogs_current: is_current(Part::Waiting) && is_current(Part::Sizes),
        }
    }

    fn follow(&self, group: &GroupSample) -> FollowedGroup {
        let partitions_of = |topic: &str| find_topic(&self.snapshot.topics, topic).map(|topic| &topic.partitions);
        let partition = |(offset, assessment): (&GroupOffset, Assessment)| {
            let sample = partitions_of(&offset.topic).and_then(|all| all.get(usize::try_from(offset.partition).ok()?));
            FollowedPartition {
                topic: offset.topic.clone(),
                index: offset.partition,
                leader: sample.and_then(|sample| sample.leader),
                committed: offset.committed,
                start: offset.start,
                has_lag: offset.lag.is_some(),
                assessment,
            }
        };

        let offsets_partitions = partitions_of(OFFSETS_TOPIC).map_or(0, Vec::len);
        FollowedGroup {
            is_described: group.untold.is_none(),
            has_members: group.members > 0,
            coordinator: group.coordinator,
            offsets_partition: partition_for_coordinator(&group.id, offsets_partitions.try_into().unwrap_or(i32::MAX)),
            partitions: group.offsets.iter().zip(self.assessments(group)).map(partition).collect(),
        }
    }
}
