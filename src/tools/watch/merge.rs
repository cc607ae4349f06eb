//! Merges a poll response into the snapshot. Each part replaces its own data and keeps that of the other parts.

use std::collections::HashMap;

use super::partition::down_brokers;
use super::parts::{Brokers, ByPartition, Groups, Node, PartData, Sizes};
use super::samples::{
    BrokerSample, BrokerStatus, GroupOffset, GroupSample, OutageCause, Since, Snapshot, TopicSample, Waiting,
};
use logbus_model::SortRows as _;
use logbus_ops::cluster::unlisted_brokers;
use logbus_ops::groups::Unavailable;

impl Snapshot {
    /// Merges the response to a request that was sent at `started`. Returns the topics that it replaced, if any.
    pub(super) fn merge(&mut self, look: PartData, started: i64) -> Option<Vec<TopicSample>> {
        match look {
            PartData::Brokers(brokers) => self.merge_brokers(brokers, started),
            PartData::Partitions(topics) => return Some(self.merge_partitions(topics, started)),
            PartData::Groups(groups) => self.merge_groups(groups, started),
            PartData::Ends(ends) => {
                for topic in &mut self.topics {
                    let ends = ends.get(&topic.name);
                    topic.partitions.iter_mut().for_each(|p| p.end = ends.and_then(|ends| ends.get(&p.index)).copied());
                }
            }
            PartData::Waiting(waiting) => self.merge_waiting(&waiting),
            PartData::Sizes(sizes) => self.merge_sizes(&sizes),
            PartData::Settings(min_isr) => {
                self.topics.iter_mut().for_each(|topic| topic.min_isr = min_isr.get(&topic.name).copied());
            }
            PartData::Moves(mut moves) => {
                // Keep the previous progress of a broker that did not respond this time.
                self.moves.iter().for_each(|before| moves.remember(before));
                self.moves = Some(moves);
            }
            PartData::Quorum(quorum) => self.quorum = Some(quorum),
            PartData::Transactions(transactions) => self.transactions = Some(transactions),
        }
        None
    }

    fn merge_brokers(&mut self, response: Brokers, started: i64) {
        if !response.cluster_id.is_empty() {
            self.cluster_id = response.cluster_id;
        }
        let is_first = self.brokers.is_empty();
        let since = |before: &Option<Since>, why, cause| match before {
            Some(since) => Since { why, cause, ..*since },
            None => Since { at: started, or_before: is_first, why, cause },
        };

        let cause = response.lacks_zookeeper.then_some(OutageCause::ZookeeperDown);
        self.leaderless = response.leaderless.map(|why| since(&self.leaderless, why, cause));
        self.controller = response.controller;
        let brokers = std::mem::take(&mut self.brokers);
        let sample = |node: Node| {
            let old = brokers.iter().find(|b| b.id == node.id).cloned().unwrap_or_default();
            BrokerSample {
                id: node.id,
                endpoint: node.endpoint,
                rack: node.rack,
                standing: node.standing,
                out: (node.standing != BrokerStatus::Serves).then(|| since(&old.out, node.why, node.cause)),
                ..old
            }
        };
        self.brokers = response.nodes.into_iter().map(sample).collect();
        self.add_unlisted(&brokers, started);
        self.classify_unreachable_leaders();
    }

    /// Decides why a leader did not report its offsets. Only a leader that is down stalls its groups. The lag behind any
    /// other is unknown.
    fn classify_unreachable_leaders(&mut self) {
        let down = down_brokers(&self.brokers);
        for offset in self.groups.iter_mut().flat_map(|group| &mut group.offsets) {
            let reason = offset.untold.as_deref().and_then(Unavailable::parse);
            if !matches!(reason, Some(Unavailable::LeaderUnreachable | Unavailable::LeaderUnreachableFromHere)) {
                continue;
            }

            let partitions = find_topic(&self.topics, &offset.topic).map_or(&[][..], |topic| &topic.partitions);
            let leader = partitions.iter().find(|p| p.index == offset.partition).and_then(|p| p.leader);
            let is_down = leader.is_none_or(|id| down.contains(&id));
            let reason = if is_down { Unavailable::LeaderUnreachable } else { Unavailable::LeaderUnreachableFromHere };
            offset.untold = Some(reason.name().to_owned());
        }
    }

    /// Returns whether a group's coordinator, or the leader of one of its partitions, is unreachable or down. That broker
    /// has its own finding.
    pub(super) fn lacks_broker_of(&self, group: &GroupSample) -> bool {
        let is_missing = |broker: &&BrokerSample| broker.standing != BrokerStatus::Serves;
        let is_unreachable =
            |offset: &GroupOffset| offset.untold.as_deref() == Some(Unavailable::LeaderUnreachableFromHere.name());

        let mut missing = self.brokers.iter().filter(is_missing);
        let has_unreachable_leader = group.offsets.iter().any(is_unreachable);
        missing.any(|broker| has_unreachable_leader || group.coordinator == Some(broker.id))
    }

    /// Adds brokers that appear only in replica lists. Brokers older than KIP-1073 do not list fenced brokers.
    fn add_unlisted(&mut self, before: &[BrokerSample], started: i64) {
        let replicas = self.topics.iter().flat_map(|t| &t.partitions).flat_map(|p| &p.replicas);
        for id in unlisted_brokers(self.brokers.iter().map(|b| b.id), replicas.copied()) {
            let old = before.iter().find(|b| b.id == id).cloned().unwrap_or_default();
            let out = old.out.clone().unwrap_or_else(|| Since {
                at: started,
                or_before: before.is_empty(),
                why: "not listed".to_owned(),
                cause: Some(OutageCause::NotRegistered),
            });
            self.brokers.push(BrokerSample { id, standing: BrokerStatus::Fenced, out: Some(out), ..old });
        }
        self.brokers.sort_rows_by_key(|b| b.id);
    }

    fn merge_partitions(&mut self, mut topics: Vec<TopicSample>, started: i64) -> Vec<TopicSample> {
        for topic in &mut topics {
            let Some(old) = find_topic(&self.topics, &topic.name).filter(|old| old.id == topic.id) else { continue };
            topic.min_isr = old.min_isr;
            for (p, q) in topic.partitions.iter_mut().zip(&old.partitions).filter(|(p, q)| p.index == q.index) {
                (p.start, p.end) = (q.start, q.end);
                // The replica of a new leader may have a different size.
                p.size = q.size.filter(|_| p.leader == q.leader);
            }
        }
        let before = std::mem::replace(&mut self.topics, topics);
        if !self.brokers.is_empty() {
            let brokers = self.brokers.clone();
            self.add_unlisted(&brokers, started);
        }
        self.classify_unreachable_leaders();
        before
    }

    fn merge_groups(&mut self, response: Groups, started: i64) {
        let before = std::mem::take(&mut self.groups);
        let unavailable_since = |old: Option<&GroupSample>, why: String| {
            let known = old.and_then(|old| old.untold.as_ref());
            Some(
                known.map_or(Since { at: started, or_before: old.is_none(), why: why.clone(), cause: None }, |since| {
                    Since { why, ..since.clone() }
                }),
            )
        };
        let mut groups = response.groups;
        for group in &mut groups {
            let old = find_group(&before, &group.id);
            match group.untold.take() {
                // Only the group's name was returned, so keep its last known state.
                Some(since) => {
                    let why = unavailable_since(old, since.why);
                    if let Some(old) = old {
                        *group = old.clone();
                    }
                    group.untold = why;
                }
                None => {
                    for offset in &mut group.offsets {
                        let old = old.and_then(|old| find_offset(&old.offsets, &offset.topic, offset.partition));
                        offset.waiting = old.and_then(|old| old.waiting.clone());
                    }
                }
            }
        }
        for old in &before {
            let has_responded = |id: i32| response.told_by.contains(&id);
            let Some(coordinator) = old.coordinator.filter(|id| !has_responded(*id)) else { continue };
            if find_group(&groups, &old.id).is_none() {
                let why =
                    unavailable_since(Some(old), format!("its coordinator, broker {coordinator}, is unreachable"));
                let at = groups.partition_point(|g| g.id < old.id);
                groups.insert(at, GroupSample { untold: why, ..old.clone() });
            }
        }
        self.groups = groups;
        self.classify_unreachable_leaders();
    }

    fn merge_waiting(&mut self, response: &HashMap<String, ByPartition<Waiting>>) {
        for group in &mut self.groups {
            let response = response.get(&group.id);
            for offset in &mut group.offsets {
                let waiting =
                    response.and_then(|response| response.get(&offset.topic)?.get(&offset.partition)).cloned();

                // Not every record is fetched on each poll. Its timestamp cannot change, and a transaction blocks it
                // until a poll shows otherwise.
                let is_still_valid = |old: &Waiting| offset.committed == Some(old.committed) && old.written.is_some();
                let before = offset.waiting.take().filter(is_still_valid);
                offset.waiting = match (waiting, before) {
                    (Some(new), Some(old)) if new.lacks_record => {
                        let held_by = new.held_by.or(old.held_by);
                        Some(Waiting { written: old.written, lacks_record: false, held_by, ..new })
                    }
                    (new, old) => new.or(old),
                };
            }
        }
    }

    fn merge_sizes(&mut self, response: &Sizes) {
        for topic in &mut self.topics {
            let replicas = response.replicas.get(&topic.name);
            let starts = response.starts.get(&topic.name);
            for p in &mut topic.partitions {
                p.start = starts.and_then(|starts| starts.get(&p.index)).copied();
                let sizes = replicas.and_then(|replicas| replicas.get(&p.index));
                p.size = sizes.and_then(|s| s.iter().find(|(id, _)| Some(*id) == p.leader)).map(|(_, bytes)| *bytes);
            }
        }
        for broker in &mut self.brokers {
            let disk = response.disks.get(&broker.id);
            broker.log_bytes = disk.map(|disk| disk.logs);
            broker.disk_total = disk.and_then(|disk| disk.total);
            broker.disk_free = disk.and_then(|disk| disk.free);
            broker.full_disk = disk.and_then(|disk| disk.full);
            broker.failed_dirs = disk.map_or(0, |disk| disk.failed_dirs);
        }
    }
}

/// Finds a topic by binary search. Topics, groups and offsets are sorted by name.
pub(super) fn find_topic<'a>(topics: &'a [TopicSample], name: &str) -> Option<&'a TopicSample> {
    topics.binary_search_by(|t| t.name.as_str().cmp(name)).ok().map(|at| &topics[at])
}

pub(super) fn find_group<'a>(groups: &'a [GroupSample], id: &str) -> Option<&'a GroupSample> {
    groups.binary_search_by(|g| g.id.as_str().cmp(id)).ok().map(|at| &groups[at])
}

fn find_offset<'a>(offsets: &'a [GroupOffset], topic: &str, partition: i32) -> Option<&'a GroupOffset> {
    let at = offsets.binary_search_by(|o| (o.topic.as_str(), o.partition).cmp(&(topic, partition)));
    at.ok().map(|at| &offsets[at])
}

#[cfg(test)]
mod tests {
    use super::super::samples::PartitionSample;
    use super::*;

    fn node(id: i32, standing: BrokerStatus) -> Node {
        Node { id, standing, why: "no response".into(), ..Node::default() }
    }

    fn brokers(nodes: Vec<Node>) -> PartData {
        PartData::Brokers(Brokers { nodes, ..Brokers::default() })
    }

    fn topic(id: u128, leader: i32) -> PartData {
        let partition = PartitionSample { leader: Some(leader), replicas: vec![1, 7], ..Default::default() };
        let id = logbus_model::Uuid(id);
        PartData::Partitions(vec![TopicSample {
            name: "t".into(),
            id,
            partitions: vec![partition],
            ..Default::default()
        }])
    }

    fn group_sample(id: &str, coordinator: i32) -> GroupSample {
        GroupSample { id: id.into(), coordinator: Some(coordinator), members: 3, ..Default::default() }
    }

    #[test]
    fn broker_outage_keeps_its_start_time_when_the_status_changes() {
        let mut s = Snapshot::default();
        s.merge(brokers(vec![node(1, BrokerStatus::Serves)]), 1);
        s.merge(brokers(vec![node(1, BrokerStatus::Silent)]), 2);
        s.merge(brokers(vec![node(1, BrokerStatus::Fenced)]), 3);
        assert_eq!(s.brokers[0].out.as_ref().map(|since| since.at), Some(2));
        s.merge(brokers(vec![node(1, BrokerStatus::Serves)]), 4);
        assert_eq!(s.brokers[0].out, None);
    }

    #[test]
    fn only_a_leader_that_is_down_stalls_its_groups() {
        let untold = Some(Unavailable::LeaderUnreachable.name().to_owned());
        let offsets = vec![GroupOffset { topic: "t".into(), untold, ..Default::default() }];
        let groups = vec![GroupSample { offsets, ..group_sample("g", 2) }];
        let reason = |s: &Snapshot| Unavailable::parse(s.groups[0].offsets[0].untold.as_deref()?);

        let mut s = Snapshot::default();
        s.merge(topic(1, 1), 1);
        s.merge(brokers(vec![node(1, BrokerStatus::Serves)]), 1);
        s.merge(PartData::Groups(Groups { groups, told_by: vec![2], caveats: Vec::new() }), 2);
        assert_eq!(reason(&s), Some(Unavailable::LeaderUnreachableFromHere));

        s.merge(brokers(vec![node(1, BrokerStatus::Silent)]), 3);
        assert_eq!(reason(&s), Some(Unavailable::LeaderUnreachable));

        let cause = Some(OutageCause::UnreachableFromHere);
        s.merge(brokers(vec![Node { cause, ..node(1, BrokerStatus::Silent) }]), 4);
        assert_eq!(reason(&s), Some(Unavailable::LeaderUnreachableFromHere));
        assert!(s.lacks_broker_of(&s.groups[0]));
    }

    #[test]
    fn broker_named_only_by_replicas_is_fenced() {
        let mut s = Snapshot::default();
        s.merge(topic(1, 1), 1);
        s.merge(brokers(vec![node(1, BrokerStatus::Serves)]), 2);
        assert_eq!(s.brokers.iter().map(|b| (b.id, b.standing)).collect::<Vec<_>>()[1], (7, BrokerStatus::Fenced));
    }

    #[test]
    fn recreated_topic_drops_old_data_and_new_leader_drops_the_size() {
        let mut s = Snapshot::default();
        s.merge(topic(1, 1), 1);
        (s.topics[0].partitions[0].end, s.topics[0].partitions[0].size) = (Some(9), Some(90));
        s.merge(topic(1, 7), 2);
        assert_eq!((s.topics[0].partitions[0].end, s.topics[0].partitions[0].size), (Some(9), None));
        s.merge(topic(2, 7), 3);
        assert_eq!(s.topics[0].partitions[0].end, None);
    }

    #[test]
    fn group_with_unreachable_coordinator_keeps_its_last_state() {
        let mut s = Snapshot::default();
        let all = vec![group_sample("a", 1), group_sample("b", 2), group_sample("c", 1)];
        s.merge(PartData::Groups(Groups { groups: all, told_by: vec![1, 2], caveats: Vec::new() }), 1);
        let one = Groups { groups: vec![group_sample("c", 1)], told_by: vec![1], caveats: Vec::new() };
        s.merge(PartData::Groups(one.clone()), 2);
        s.merge(PartData::Groups(one), 3);
        let shown: Vec<_> = s.groups.iter().map(|g| (g.id.as_str(), g.untold.as_ref().map(|u| u.at))).collect();
        assert_eq!(shown, [("b", Some(2)), ("c", None)], "a is gone: its coordinator would have listed it");
        let bare = GroupSample { untold: Some(Since::default()), members: 0, ..group_sample("c", 1) };
        s.merge(PartData::Groups(Groups { groups: vec![bare], told_by: vec![1, 2], caveats: Vec::new() }), 4);
        assert_eq!((s.groups.len(), s.groups[0].members), (1, 3));
    }
}
