//! The changes made by a sequence of metadata records, and their effect on one broker.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use super::image::{ConfigResource, MetadataImage};
use super::topics::{PartitionImage, RecoveryState};
use logbus_model::{BrokerId, LeaderEpoch, PartitionId, TopicName, Uuid};

/// The parts of an image that differ from the previous image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataChanges {
    topics: BTreeMap<Uuid, (Option<TopicName>, BTreeSet<PartitionId>)>,
    /// The epoch and the log directories that each broker had before its latest registration.
    pub(super) replaced: BTreeMap<BrokerId, (i64, Vec<Uuid>)>,
    /// The leader epoch of each partition's latest election that was unclean, or that a snapshot hides.
    unclean_elections: BTreeMap<(Uuid, PartitionId), LeaderEpoch>,
    /// `true` for a replica that an unclean election has passed over, and `false` once it has joined the ISR.
    passed_over: BTreeMap<(Uuid, PartitionId, BrokerId), bool>,
    /// For a replica that left the ISR or the ELR while its partition had no leader, the leader epoch of that time.
    left_without_leader: BTreeMap<(Uuid, PartitionId, BrokerId), LeaderEpoch>,
    /// Resources whose dynamic config was changed or removed.
    pub configs: BTreeSet<ConfigResource>,
    /// Brokers that were registered, changed or unregistered.
    pub brokers: BTreeSet<BrokerId>,
    /// Whether a controller was registered or unregistered.
    pub controllers: bool,
    /// Whether a feature's level changed.
    pub features: bool,
    /// Whether client quotas changed.
    pub quotas: bool,
    /// Whether ACLs changed.
    pub acls: bool,
    /// Whether SCRAM credentials or delegation tokens changed.
    pub credentials: bool,
}

/// An action that a broker must take for one partition.
#[derive(Clone, Debug, PartialEq)]
pub enum LocalChange {
    /// The broker leads the partition, whose state changed. If `new_epoch` is set, it starts a leader epoch at its log
    /// end offset.
    Lead {
        /// Topic name.
        topic: TopicName,
        /// Topic id.
        topic_id: Uuid,
        /// Partition index.
        partition: PartitionId,
        /// New partition state.
        state: Arc<PartitionImage>,
        /// Whether the leader epoch is new to this broker.
        new_epoch: bool,
    },
    /// The broker follows another broker, or waits for a leader.
    Follow {
        /// Topic name.
        topic: TopicName,
        /// Topic id.
        topic_id: Uuid,
        /// Partition index.
        partition: PartitionId,
        /// New partition state.
        state: Arc<PartitionImage>,
    },
    /// The broker no longer hosts a replica.
    Remove {
        /// Topic name.
        topic: TopicName,
        /// Topic id.
        topic_id: Uuid,
        /// Partition index.
        partition: PartitionId,
    },
}

impl MetadataChanges {
    pub(super) fn topic(&mut self, id: Uuid, name: &TopicName) {
        self.topics.entry(id).or_default().0 = Some(name.clone());
    }

    pub(super) fn partition(&mut self, id: Uuid, name: &TopicName, partition: PartitionId) {
        let entry = self.topics.entry(id).or_default();
        if entry.0.is_none() {
            entry.0 = Some(name.clone());
        }
        entry.1.insert(partition);
    }

    /// Records the unclean election that a partition's new state shows, if any.
    pub(super) fn election(&mut self, id: Uuid, partition: PartitionId, state: &PartitionImage) {
        if state.recovery == RecoveryState::Recovering {
            self.unclean_elections.insert((id, partition), state.leader_epoch);
        }
    }

    /// Returns the leader epoch of a partition's latest election that may have been unclean.
    pub fn unclean_election(&self, id: Uuid, partition: PartitionId) -> Option<LeaderEpoch> {
        self.unclean_elections.get(&(id, partition)).copied()
    }

    /// Records which replicas a change of a partition passes over, and which it adds to the ISR.
    pub(super) fn membership(&mut self, id: Uuid, partition: PartitionId, old: &PartitionImage, new: &PartitionImage) {
        // The leader is down and will lead again. Kafka's controller does not record whether it has lost records by then.
        if new.last_isr_member() == Some(old.leader) {
            self.unclean_elections.insert((id, partition), new.leader_epoch);
        }

        let is_unclean =
            new.recovery == RecoveryState::Recovering && new.leader != BrokerId::NONE && !old.relies_on(new.leader);
        for broker in new.replicas.iter().copied() {
            if is_unclean && old.relies_on(broker) {
                self.passed_over.insert((id, partition, broker), true);
            } else if new.isr.contains(&broker) && !old.isr.contains(&broker) {
                self.passed_over.insert((id, partition, broker), false);
            }
        }
    }

    /// Returns whether these changes elect a replica that was behind while the partition relied on that of `broker`,
    /// which has not joined the ISR since.
    pub(crate) fn is_passed_over(&self, id: Uuid, partition: PartitionId, broker: BrokerId) -> bool {
        self.passed_over.get(&(id, partition, broker)) == Some(&true)
    }

    /// Records the replicas that one record removes from the ISR or the ELR of a partition that then has no leader.
    pub(super) fn departures(&mut self, id: Uuid, partition: PartitionId, old: &PartitionImage, new: &PartitionImage) {
        if new.leader != BrokerId::NONE {
            return;
        }
        for broker in new.replicas.iter().copied() {
            if old.is_known_complete(broker) && !new.is_known_complete(broker) {
                self.left_without_leader.insert((id, partition, broker), new.leader_epoch);
            }
        }
    }

    /// Returns the leader epoch in which `broker`'s replica left the ISR or the ELR of a partition without a leader. While
    /// that epoch lasts, the replica has acknowledged every committed record.
    pub fn left_without_leader(&self, id: Uuid, partition: PartitionId, broker: BrokerId) -> Option<LeaderEpoch> {
        self.left_without_leader.get(&(id, partition, broker)).copied()
    }

    /// Returns whether nothing relevant to a broker changed.
    pub fn is_empty(&self) -> bool {
        *self == MetadataChanges::default()
    }

    /// Returns the topics that were created, deleted or changed.
    pub fn topics(&self) -> impl Iterator<Item = Uuid> {
        self.topics.keys().copied()
    }

    /// Returns a topic's partitions that were created or changed.
    pub fn partitions_of(&self, topic: Uuid) -> impl Iterator<Item = PartitionId> {
        self.topics.get(&topic).into_iter().flat_map(|(_, partitions)| partitions.iter().copied())
    }

    /// Merges in the changes of later records.
    pub fn merge(&mut self, later: MetadataChanges) {
        for (id, (name, partitions)) in later.topics {
            let entry = self.topics.entry(id).or_default();
            entry.0 = name.or(entry.0.take());
            entry.1.extend(partitions);
        }
        self.replaced.extend(later.replaced);
        self.unclean_elections.extend(later.unclean_elections);
        self.passed_over.extend(later.passed_over);
        self.left_without_leader.extend(later.left_without_leader);
        self.configs.extend(later.configs);
        self.brokers.extend(later.brokers);
        self.controllers |= later.controllers;
        self.features |= later.features;
        self.quotas |= later.quotas;
        self.acls |= later.acls;
        self.credentials |= later.credentials;
    }

    /// Computes the changes for a node that skips the records between two images, because it has fetched a snapshot.
    /// A snapshot does not show how a leader was elected, so any of those elections may have been unclean.
    pub fn skipped(old: &MetadataImage, new: &MetadataImage) -> MetadataChanges {
        let mut changes = MetadataChanges::between(old, new);
        for (id, (_, partitions)) in &changes.topics {
            for index in partitions {
                let epoch_in = |image: &MetadataImage| Some(image.topics.get(id)?.partition(*index)?.leader_epoch);
                if let Some(epoch) = epoch_in(new).filter(|epoch| Some(*epoch) != epoch_in(old)) {
                    changes.unclean_elections.insert((*id, *index), epoch);
                }
            }
        }
        changes
    }

    /// Computes all differences between two images.
    pub fn between(old: &MetadataImage, new: &MetadataImage) -> MetadataChanges {
        let mut changes = MetadataChanges::default();
        for (id, topic) in new.topics.differences(&old.topics).chain(old.topics.differences(&new.topics)) {
            changes.topic(*id, &topic.name);
            let before = old.topics.get(id);
            for (index, partition) in topic.iter() {
                let previous = before.and_then(|t| t.partition(index));
                if previous != Some(partition) {
                    changes.partition(*id, &topic.name, index);
                    changes.election(*id, index, partition);
                    if let Some(previous) = previous {
                        changes.membership(*id, index, previous, partition);
                    }
                }
            }
        }
        for (resource, _) in new.configs.differences(&old.configs).chain(old.configs.differences(&new.configs)) {
            changes.configs.insert(resource.clone());
        }
        for id in old.brokers.keys().chain(new.brokers.keys()) {
            if old.brokers.get(id) != new.brokers.get(id) {
                changes.brokers.insert(*id);
            }
        }
        changes.controllers = old.controllers != new.controllers;
        changes.features = old.features != new.features;
        changes.quotas = old.quotas != new.quotas;
        changes.acls = old.acls != new.acls;
        changes.credentials = old.scram != new.scram || old.tokens != new.tokens;
        changes
    }

    /// Returns the IDs of the deleted topics by name, including topics without local replicas. `self` must be the
    /// changes from `old` to `new`.
    pub fn deleted_topics(&self, old: &MetadataImage, new: &MetadataImage) -> HashMap<TopicName, Uuid> {
        let deleted = self.topics().filter(|id| new.topic_by_id(*id).is_none());
        deleted.filter_map(|id| Some((old.topic_by_id(id)?.name.clone(), id))).collect()
    }

    /// Returns the epoch and the log directories that a broker had before its latest registration, if these changes include
    /// that record.
    pub fn replaced_registration(&self, broker: BrokerId) -> Option<(i64, &[Uuid])> {
        self.replaced.get(&broker).map(|(epoch, dirs)| (*epoch, &dirs[..]))
    }

    /// Returns the names of all topics that these changes delete, by ID, including those that they also create.
    pub fn removed_topics(&self, new: &MetadataImage) -> HashMap<Uuid, TopicName> {
        let removed = self.topics.iter().filter(|(id, _)| new.topic_by_id(**id).is_none());
        removed.filter_map(|(id, (name, _))| Some((*id, name.clone()?))).collect()
    }

    /// Returns the actions that take `broker` from `old` to `new`. `self` must be the changes between them. Removals
    /// come first, so that a topic recreated under the same name can reuse its directory name.
    pub fn for_broker(&self, broker: BrokerId, old: &MetadataImage, new: &MetadataImage) -> Vec<LocalChange> {
        let mut removals = Vec::new();
        let mut rest = Vec::new();
        for (id, (_, partitions)) in &self.topics {
            match (old.topic_by_id(*id), new.topic_by_id(*id)) {
                (Some(deleted), None) => {
                    removals.extend(deleted.iter().filter(|(_, p)| p.has_replica(broker)).map(|(partition, _)| {
                        LocalChange::Remove { topic: deleted.name.clone(), topic_id: *id, partition }
                    }))
                }
                (before, Some(topic)) => {
                    for partition in partitions.iter().copied() {
                        let Some(state) = topic.partition(partition) else { continue };
                        let previous = before.and_then(|t| t.partition(partition));
                        let topic = topic.name.clone();
                        let topic_id = *id;
                        if !state.has_replica(broker) {
                            if previous.is_some_and(|p| p.has_replica(broker)) {
                                removals.push(LocalChange::Remove { topic, topic_id, partition });
                            }
                        } else if state.leader == broker {
                            let new_epoch = previous.is_none_or(|p| p.leader_epoch != state.leader_epoch);
                            let state = Arc::clone(state);
                            rest.push(LocalChange::Lead { topic, topic_id, partition, state, new_epoch });
                        } else {
                            rest.push(LocalChange::Follow { topic, topic_id, partition, state: Arc::clone(state) });
                        }
                    }
                }
                (None, None) => {} // created and deleted in between
            }
        }
        removals.append(&mut rest);
        removals
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::{MetadataLoader, MetadataUpdate};
    use logbus_model::LeaderEpoch;
    use logbus_wire::records::metadata::{
        MetadataRecord, PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord,
    };

    fn created(name: &str, id: u128) -> MetadataRecord {
        MetadataRecord::TopicRecord(TopicRecord { name: name.into(), topic_id: Uuid(id) })
    }

    fn removed(id: u128) -> MetadataRecord {
        MetadataRecord::RemoveTopicRecord(RemoveTopicRecord { topic_id: Uuid(id) })
    }

    fn step(loader: &mut MetadataLoader, records: &[MetadataRecord]) -> MetadataUpdate {
        for record in records {
            loader.load(loader.last().offset.next(), LeaderEpoch(1), record).unwrap();
        }
        loader.publish().unwrap()
    }

    #[test]
    fn a_replica_is_passed_over_from_an_unclean_election_until_it_joins_the_isr() {
        let topic_id = Uuid(1001);
        let partition = PartitionRecord {
            topic_id,
            partition_id: 0,
            replicas: vec![1, 2, 3],
            isr: vec![1],
            leader: 1,
            ..Default::default()
        };
        let change = |leader: i32, isr: &[i32], recovery: RecoveryState| {
            MetadataRecord::PartitionChangeRecord(PartitionChangeRecord {
                topic_id,
                partition_id: 0,
                leader,
                isr: Some(isr.to_vec()),
                leader_recovery_state: recovery.code(),
                ..Default::default()
            })
        };
        let passed_over =
            |changes: &MetadataChanges| [1, 2, 3].map(|id| changes.is_passed_over(topic_id, 0, BrokerId(id)));
        let mut loader = MetadataLoader::default();
        let mut changes = step(&mut loader, &[created("t", 1001), MetadataRecord::PartitionRecord(partition)]).changes;

        changes.merge(step(&mut loader, &[change(2, &[2], RecoveryState::Recovering)]).changes);
        assert_eq!(passed_over(&changes), [true, false, false]);
        changes.merge(step(&mut loader, &[change(3, &[2, 3], RecoveryState::Recovered)]).changes);
        assert_eq!(passed_over(&changes), [true, false, false]);
        changes.merge(step(&mut loader, &[change(3, &[1, 2, 3], RecoveryState::Recovered)]).changes);
        assert_eq!(passed_over(&changes), [false; 3]);
    }

    #[test]
    fn the_last_isr_member_may_lose_records_only_if_it_goes_down_as_the_leader() {
        let topic_id = Uuid(1001);
        for (last_member, expected) in [(1, Some(LeaderEpoch(1))), (2, None)] {
            let partition = PartitionRecord {
                topic_id,
                partition_id: 0,
                replicas: vec![1, 2],
                isr: vec![1, 2],
                leader: 1,
                leader_epoch: 0,
                ..Default::default()
            };
            let change = |leader: i32| {
                let isr = Some(vec![last_member]);
                let record = PartitionChangeRecord { topic_id, partition_id: 0, leader, isr, ..Default::default() };
                MetadataRecord::PartitionChangeRecord(record)
            };
            let mut loader = MetadataLoader::default();
            step(&mut loader, &[created("t", 1001), MetadataRecord::PartitionRecord(partition)]);

            let update = step(&mut loader, &[change(-1), change(last_member)]);
            assert_eq!(update.changes.unclean_election(topic_id, 0), expected, "broker {last_member}");
        }
    }

    #[test]
    fn only_a_record_shows_that_a_replica_left_the_isr_when_nothing_could_be_committed() {
        let topic_id = Uuid(1001);
        let partition = PartitionRecord {
            topic_id,
            partition_id: 0,
            replicas: vec![1, 2, 3, 4],
            isr: vec![1, 2, 3, 4],
            leader: 4,
            leader_epoch: 0,
            ..Default::default()
        };
        let change = |leader: i32, isr: &[i32]| {
            let isr = Some(isr.to_vec());
            let record = PartitionChangeRecord { topic_id, partition_id: 0, leader, isr, ..Default::default() };
            MetadataRecord::PartitionChangeRecord(record)
        };
        let epochs =
            |changes: &MetadataChanges| [1, 2, 3, 4].map(|id| changes.left_without_leader(topic_id, 0, BrokerId(id)));
        let mut loader = MetadataLoader::default();
        step(&mut loader, &[created("t", 1001), MetadataRecord::PartitionRecord(partition)]);

        let update = step(&mut loader, &[change(-2, &[2, 3, 4]), change(-1, &[3, 4]), change(-2, &[4])]);
        assert_eq!(epochs(&update.changes), [None, Some(LeaderEpoch(1)), Some(LeaderEpoch(1)), None]);
        assert_eq!(epochs(&MetadataChanges::skipped(&update.old, &update.new)), [None; 4]);
    }

    #[test]
    fn an_election_that_a_snapshot_hides_may_have_been_unclean() {
        let topic_id = Uuid(1001);
        let partition = PartitionRecord {
            topic_id,
            partition_id: 0,
            replicas: vec![1, 2],
            isr: vec![1, 2],
            leader: 1,
            leader_epoch: 0,
            ..Default::default()
        };
        let election = PartitionChangeRecord { topic_id, partition_id: 0, leader: 2, ..Default::default() };
        let mut running = MetadataLoader::default();
        let before = step(&mut running, &[created("t", 1001), MetadataRecord::PartitionRecord(partition)]).new;
        let replayed = step(&mut running, &[MetadataRecord::PartitionChangeRecord(election)]);
        assert_eq!(replayed.changes.unclean_election(topic_id, 0), None);

        for known in [MetadataImage::default(), MetadataImage::clone(&before)] {
            let fetched = MetadataLoader::new(known).replace(MetadataImage::clone(&replayed.new));
            assert_eq!(fetched.changes.unclean_election(topic_id, 0), Some(LeaderEpoch(1)));
        }
    }

    #[test]
    fn reports_deleted_topics_without_local_replicas_or_recreated() {
        let mut loader = MetadataLoader::default();
        let first = step(&mut loader, &[created("t", 1001), created("u", 1002)]);
        assert!(first.changes.deleted_topics(&first.old, &first.new).is_empty());
        let next = step(&mut loader, &[removed(1001), created("t", 1003), created("short", 1004), removed(1004)]);
        assert!(next.changes.for_broker(BrokerId(1), &next.old, &next.new).is_empty());
        let deleted = next.changes.deleted_topics(&next.old, &next.new);
        assert_eq!(deleted, HashMap::from([(TopicName::new("t").unwrap(), Uuid(1001))]));
        let last = step(&mut loader, &[removed(1003)]);
        let deleted = last.changes.deleted_topics(&last.old, &last.new);
        assert_eq!(deleted, HashMap::from([(TopicName::new("t").unwrap(), Uuid(1003))]));
    }
}
