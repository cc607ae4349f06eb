//! Assignment of replicas to log directories (KIP-858).

use super::broker_epoch::check_epoch;
use super::decision::{Context, Decision, Refusal};
use super::edits::{TopicEdits, is_acceptable_leader};
use super::elections::{PartitionEdit, Target};
use crate::metadata::{BrokerRegistration, DirectoryId, PartitionImage};
use logbus_model::{BrokerId, ErrorCode, SortRows as _, Uuid};
use logbus_wire::messages::assign_replicas_to_dirs::{
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, AssignReplicasToDirsResponseDirectoryData,
    AssignReplicasToDirsResponsePartitionData, AssignReplicasToDirsResponseTopicData,
};
use logbus_wire::records::metadata::{BrokerRegistrationChangeRecord, MetadataRecord};

/// Handles AssignReplicasToDirs, in which a broker reports the log directories of its replicas. A replica assigned to
/// an offline directory leaves the ISR and loses leadership.
///
/// # Errors
/// UNSUPPORTED_VERSION if `metadata.version` does not support directory assignment, and STALE_BROKER_EPOCH if the
/// sender's epoch does not match its registration. All other errors are per partition.
pub fn assign_replicas_to_dirs(
    ctx: &Context<'_>,
    request: &AssignReplicasToDirsRequest,
) -> Result<Decision<AssignReplicasToDirsResponse>, Refusal> {
    if !ctx.image.features().assigns_directories() {
        return Err(Refusal::new(ErrorCode::UnsupportedVersion, "Directory assignment is not supported yet."));
    }
    let id = BrokerId(request.broker_id);
    let broker = check_epoch(ctx.image, id, request.broker_epoch)?;
    let mut records = Vec::new();
    let mut directories = Vec::new();
    for requested in &request.directories {
        let online = broker.has_online_dir(requested.id);
        let acceptable = |partition: &PartitionImage, other: BrokerId| {
            (online || other != id) && is_acceptable_leader(ctx.image, partition, other)
        };
        let mut topics = Vec::new();
        for requested_topic in &requested.topics {
            let topic = ctx.image.topic_by_id(requested_topic.topic_id);
            let edits = topic.map(|topic| TopicEdits::new(ctx, topic));
            let partitions = requested_topic.partitions.iter().map(|requested_partition| {
                let index = requested_partition.partition_index;
                let mut decide = || {
                    let (Some(topic), Some(edits)) = (topic, &edits) else { return Err(ErrorCode::UnknownTopicId) };
                    let partition = topic.partition(index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
                    if !partition.has_replica(id) {
                        return Err(ErrorCode::NotLeaderOrFollower);
                    }
                    let mut target = Target::of(partition);
                    target.directories.push((id, requested.id));
                    if !online {
                        target.isr.retain(|member| *member != id);
                    }
                    // A log reported as lost will be truncated, so its replica must not enter the ELR. The last ISR
                    // member is exempt.
                    let is_lost = requested.id == DirectoryId::LOST && !target.isr.is_empty();
                    let edit = edits.edit(index, partition, &acceptable);
                    let record = PartitionEdit { unclean_shutdown: is_lost.then_some(id), ..edit }.change(target);
                    records.extend(record.map(MetadataRecord::PartitionChangeRecord));
                    Ok(())
                };
                let code = decide().err().unwrap_or(ErrorCode::None);
                AssignReplicasToDirsResponsePartitionData { partition_index: index, error_code: code.code() }
            });
            topics.push(AssignReplicasToDirsResponseTopicData {
                topic_id: requested_topic.topic_id,
                partitions: partitions.collect(),
            });
        }
        directories.push(AssignReplicasToDirsResponseDirectoryData { id: requested.id, topics });
    }
    let response = AssignReplicasToDirsResponse { directories, ..AssignReplicasToDirsResponse::default() };
    Ok(Decision { records, answer: response })
}

/// Returns the records for the log directories in a heartbeat. Replicas in newly failed directories leave the ISR and
/// lose leadership, and the registration is updated with the remaining and the cordoned directories.
pub(super) fn heartbeat_directories(
    ctx: &Context<'_>,
    broker: &BrokerRegistration,
    offline: &[Uuid],
    cordoned: Option<&[Uuid]>,
) -> Vec<MetadataRecord> {
    let features = ctx.image.features();
    let mut records = Vec::new();
    let change = BrokerRegistrationChangeRecord {
        broker_id: broker.id.get(),
        broker_epoch: broker.epoch,
        ..BrokerRegistrationChangeRecord::default()
    };
    let failed: Vec<Uuid> = broker.log_dirs.iter().copied().filter(|dir| offline.contains(dir)).collect();
    if features.assigns_directories() && !failed.is_empty() && !has_no_directory_left(broker, offline) {
        records = remove_failed_replicas(ctx, broker.id, &failed);
        let log_dirs = broker.log_dirs.iter().copied().filter(|dir| !failed.contains(dir)).collect();
        records.push(MetadataRecord::BrokerRegistrationChangeRecord(BrokerRegistrationChangeRecord {
            log_dirs,
            ..change.clone()
        }));
    }
    if let Some(cordoned) = cordoned.filter(|_| features.cordons_directories()) {
        let sorted = |dirs: &[Uuid]| {
            let mut dirs = dirs.to_vec();
            dirs.sort_rows();
            dirs
        };
        if sorted(cordoned) != sorted(broker.cordoned_log_dirs.as_deref().unwrap_or_default()) {
            records.push(MetadataRecord::BrokerRegistrationChangeRecord(BrokerRegistrationChangeRecord {
                cordoned_log_dirs: Some(cordoned.to_vec()),
                ..change
            }));
        }
    }
    records
}

/// Returns whether all of a broker's log directories have failed. No record can store that, because an empty list means
/// "no change", so the broker is fenced instead.
pub(super) fn has_no_directory_left(broker: &BrokerRegistration, offline: &[Uuid]) -> bool {
    !broker.log_dirs.is_empty() && broker.log_dirs.iter().all(|dir| offline.contains(dir))
}

fn remove_failed_replicas(ctx: &Context<'_>, id: BrokerId, failed: &[Uuid]) -> Vec<MetadataRecord> {
    let acceptable =
        |partition: &PartitionImage, other: BrokerId| other != id && is_acceptable_leader(ctx.image, partition, other);
    let in_failed_dir =
        |partition: &PartitionImage| partition.directory_of(id).is_some_and(|dir| failed.contains(&dir));
    let mut records = Vec::new();
    for topic in ctx.image.topics() {
        if !topic.partitions.iter().any(|partition| in_failed_dir(partition)) {
            continue;
        }
        let edits = TopicEdits::new(ctx, topic);
        for (index, partition) in topic.iter().filter(|(_, partition)| in_failed_dir(partition)) {
            let isr = partition.isr.iter().copied().filter(|other| *other != id).collect();
            let record = edits.edit(index, partition, &acceptable).record(isr);
            records.extend(record.map(MetadataRecord::PartitionChangeRecord));
        }
    }
    records
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::super::{
        BrokerSessions, balance_leaders, broker_heartbeat, elect_leaders, elect_unclean_leaders, register_broker,
    };
    use super::*;
    use crate::metadata::{ELR_FEATURE, RecoveryState};
    use logbus_model::TimestampMs;
    use logbus_wire::messages::assign_replicas_to_dirs::{
        AssignReplicasToDirsRequestDirectoryData, AssignReplicasToDirsRequestPartitionData,
        AssignReplicasToDirsRequestTopicData,
    };
    use logbus_wire::messages::broker_heartbeat::BrokerHeartbeatRequest;
    use logbus_wire::messages::broker_registration::BrokerRegistrationRequest;
    use logbus_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
    use logbus_wire::records::metadata::{FeatureLevelRecord, PartitionChangeRecord};

    const SECOND: Uuid = Uuid(901);

    /// Creates brokers 1 and 2, with a second directory on broker 1. `orders` has two partitions on both brokers, led
    /// by broker 1, with partition 0 in its first directory and partition 1 in its second.
    fn cluster() -> Cluster {
        let mut cluster = Cluster::with_brokers(2);
        let broker_epoch = epoch(&cluster, 1);
        cluster.apply(&[MetadataRecord::BrokerRegistrationChangeRecord(BrokerRegistrationChangeRecord {
            broker_id: 1,
            broker_epoch,
            log_dirs: vec![Uuid(801), SECOND],
            ..BrokerRegistrationChangeRecord::default()
        })]);
        cluster.create("orders", 2, 2);
        let topic_id = cluster.image.topic_id("orders").unwrap();
        for (partition_id, dir) in [(0, Uuid(801)), (1, SECOND)] {
            cluster.apply(&[MetadataRecord::PartitionChangeRecord(PartitionChangeRecord {
                topic_id,
                partition_id,
                replicas: Some(vec![1, 2]),
                directories: Some(vec![dir, Uuid(802)]),
                leader: 1,
                ..PartitionChangeRecord::default()
            })]);
        }
        cluster
    }

    fn epoch(cluster: &Cluster, id: i32) -> i64 {
        cluster.image.broker(BrokerId(id)).unwrap().epoch
    }

    fn assign(cluster: &mut Cluster, dir: Uuid, topic_id: Uuid, index: i32) -> ErrorCode {
        let partitions = vec![AssignReplicasToDirsRequestPartitionData { partition_index: index }];
        let request = AssignReplicasToDirsRequest {
            broker_id: 1,
            broker_epoch: epoch(cluster, 1),
            directories: vec![AssignReplicasToDirsRequestDirectoryData {
                id: dir,
                topics: vec![AssignReplicasToDirsRequestTopicData { topic_id, partitions }],
            }],
        };
        let decision = assign_replicas_to_dirs(&cluster.ctx(), &request).unwrap();
        cluster.apply(&decision.records);
        ErrorCode::from_code(decision.answer.directories[0].topics[0].partitions[0].error_code)
    }

    fn heartbeat(cluster: &mut Cluster, id: i32, offline: Vec<Uuid>, cordoned: Option<Vec<Uuid>>) {
        let request = BrokerHeartbeatRequest {
            broker_id: id,
            broker_epoch: epoch(cluster, id),
            current_metadata_offset: cluster.image.offset().get(),
            offline_log_dirs: offline,
            cordoned_log_dirs: cordoned,
            ..BrokerHeartbeatRequest::default()
        };
        let mut sessions = BrokerSessions::new(9_000);
        let end = cluster.next_offset();
        let decision = broker_heartbeat(&cluster.ctx(), &mut sessions, &request, end, TimestampMs(0)).unwrap();
        cluster.apply(&decision.records);
    }

    fn partition(cluster: &Cluster, index: i32) -> PartitionImage {
        (**cluster.image.partition("orders", index).unwrap()).clone()
    }

    #[test]
    fn assigns_replica_to_the_reported_directory() {
        let mut cluster = cluster();
        let topic = cluster.image.topic_id("orders").unwrap();
        let before = partition(&cluster, 0);
        assert_eq!(assign(&mut cluster, SECOND, topic, 0), ErrorCode::None);
        let after = partition(&cluster, 0);
        assert_eq!(after.directories.as_slice(), [SECOND, Uuid(802)]);
        assert_eq!((after.leader, after.leader_epoch), (before.leader, before.leader_epoch));
    }

    #[test]
    fn rejects_invalid_assignments() {
        let mut cluster = cluster();
        cluster.create("single", 1, 1);
        let orders = cluster.image.topic_id("orders").unwrap();
        let single = cluster.image.topic_id("single").unwrap();
        cluster.apply(&[MetadataRecord::PartitionChangeRecord(PartitionChangeRecord {
            topic_id: single,
            partition_id: 0,
            replicas: Some(vec![2]),
            directories: Some(vec![Uuid(802)]),
            isr: Some(vec![2]),
            leader: 2,
            ..PartitionChangeRecord::default()
        })]);
        assert_eq!(assign(&mut cluster, SECOND, Uuid(404), 0), ErrorCode::UnknownTopicId);
        assert_eq!(assign(&mut cluster, SECOND, orders, 7), ErrorCode::UnknownTopicOrPartition);
        assert_eq!(assign(&mut cluster, SECOND, single, 0), ErrorCode::NotLeaderOrFollower);
        let stale = AssignReplicasToDirsRequest { broker_id: 1, broker_epoch: -5, directories: vec![] };
        let refused = assign_replicas_to_dirs(&cluster.ctx(), &stale).unwrap_err();
        assert_eq!(refused.code, ErrorCode::StaleBrokerEpoch);
    }

    #[test]
    fn replica_in_lost_directory_loses_leadership() {
        let mut cluster = cluster();
        let topic = cluster.image.topic_id("orders").unwrap();
        assert_eq!(assign(&mut cluster, DirectoryId::LOST, topic, 0), ErrorCode::None);
        let after = partition(&cluster, 0);
        assert_eq!((after.leader, after.isr.as_slice()), (BrokerId(2), &[BrokerId(2)][..]));
        assert_eq!(after.directories.as_slice(), [DirectoryId::LOST, Uuid(802)]);
    }

    #[test]
    fn lost_replica_stays_out_of_elr_unless_it_is_the_last() {
        let mut cluster = cluster();
        cluster.set_topic_config("orders", "min.insync.replicas", "2");
        let topic = cluster.image.topic_id("orders").unwrap();
        for dir in [DirectoryId::LOST, Uuid(801)] {
            assign(&mut cluster, dir, topic, 0);
            let after = partition(&cluster, 0);
            assert_eq!((after.isr.as_slice(), after.elr()), (&[BrokerId(2)][..], &[][..]), "in {dir}");
        }
        let decision = super::super::fence_broker(&cluster.ctx(), BrokerId(2));
        cluster.apply(&decision.records);
        assert_eq!(partition(&cluster, 0).leader, BrokerId::NONE, "the log may have been truncated");
        assert_eq!(partition(&cluster, 1).isr.as_slice(), [BrokerId(1)]);
        assign(&mut cluster, DirectoryId::LOST, topic, 1);
        assert_eq!(partition(&cluster, 1).elr(), [BrokerId(1), BrokerId(2)], "no other replica is in the ISR");
    }

    #[test]
    fn failed_directory_affects_only_its_own_replicas() {
        let mut cluster = cluster();
        heartbeat(&mut cluster, 1, vec![SECOND], None);
        let kept = partition(&cluster, 0);
        let moved = partition(&cluster, 1);
        assert_eq!((kept.leader, kept.isr.len()), (BrokerId(1), 2));
        assert_eq!((moved.leader, moved.isr.as_slice()), (BrokerId(2), &[BrokerId(2)][..]));
        assert_eq!(cluster.image.broker(BrokerId(1)).unwrap().log_dirs, [Uuid(801)]);
        let before = cluster.image.clone();
        heartbeat(&mut cluster, 1, vec![SECOND], None);
        assert_eq!(cluster.image, before, "a repeated report changes nothing");
        let decision = super::super::fence_broker(&cluster.ctx(), BrokerId(2));
        cluster.apply(&decision.records);
        assert_eq!(
            partition(&cluster, 1).leader,
            BrokerId::NONE,
            "the last ISR member is fenced, and the replica on broker 1 is lost"
        );
        assert_eq!(partition(&cluster, 0).leader, BrokerId(1));
    }

    #[test]
    fn broker_without_an_online_directory_is_fenced_and_stays_fenced() {
        let mut cluster = cluster();
        heartbeat(&mut cluster, 1, vec![Uuid(801), SECOND], None);
        assert!(cluster.image.broker(BrokerId(1)).unwrap().fenced);
        assert_eq!(partition(&cluster, 0).isr.as_slice(), [BrokerId(2)]);
        let before = cluster.image.clone();
        heartbeat(&mut cluster, 1, vec![Uuid(801), SECOND], None);
        assert_eq!(cluster.image, before, "a repeated report changes nothing");
    }

    /// Creates topic `single` with its only replica in broker 1's second directory, then restarts the broker with
    /// `dirs`.
    fn single_replica_restarted_with(dirs: &[Uuid], elr: bool) -> Cluster {
        let mut cluster = cluster();
        if !elr {
            let record = FeatureLevelRecord { name: ELR_FEATURE.to_owned(), feature_level: 0 };
            cluster.apply(&[MetadataRecord::FeatureLevelRecord(record)]);
        }
        cluster.create_as("single", 1, 1, 9_100);
        cluster.apply(&[MetadataRecord::PartitionChangeRecord(PartitionChangeRecord {
            topic_id: cluster.image.topic_id("single").unwrap(),
            partition_id: 0,
            replicas: Some(vec![1]),
            directories: Some(vec![SECOND]),
            isr: Some(vec![1]),
            leader: 1,
            ..PartitionChangeRecord::default()
        })]);
        restart(&mut cluster, 555, dirs);
        cluster
    }

    fn restart(cluster: &mut Cluster, incarnation: u128, dirs: &[Uuid]) {
        let request = BrokerRegistrationRequest { log_dirs: dirs.to_vec(), ..registration(1, incarnation) };
        let sessions = BrokerSessions::new(9_000);
        let end = cluster.next_offset();
        let now = TimestampMs(20_000);
        let decision = register_broker(&cluster.ctx(), &sessions, CLUSTER, &request, end, now).unwrap();
        cluster.commit(&decision.records);
        cluster.unfence(1);
    }

    fn elect(cluster: &mut Cluster, requested: Option<&str>) {
        let requested = requested.map(|topic| vec![TopicPartitions { topic: topic.to_owned(), partitions: vec![0] }]);
        let request = ElectLeadersRequest { election_type: 1, topic_partitions: requested, ..Default::default() };
        let decision = elect_leaders(&cluster.ctx(), &request).unwrap();
        cluster.apply(&decision.records);
    }

    #[test]
    fn replica_in_missing_directory_is_not_elected_until_it_returns() {
        for elr in [true, false] {
            let mut cluster = single_replica_restarted_with(&[Uuid(801)], elr);
            cluster.set_topic_config("single", "unclean.leader.election.enable", "true");
            for sweep in [balance_leaders, elect_unclean_leaders] {
                let records = sweep(&cluster.ctx()).records;
                cluster.apply(&records);
            }
            elect(&mut cluster, None);
            assert_eq!(cluster.image.partition("single", 0).unwrap().leader, BrokerId::NONE, "elr: {elr}");

            restart(&mut cluster, 556, &[Uuid(801), SECOND]);
            let back = cluster.image.partition("single", 0).unwrap();
            assert_eq!((back.leader, back.directories.as_slice()), (BrokerId(1), &[SECOND][..]), "elr: {elr}");
        }
    }

    #[test]
    fn explicit_unclean_election_recreates_the_only_replica() {
        for elr in [true, false] {
            let mut cluster = single_replica_restarted_with(&[Uuid(801)], elr);
            elect(&mut cluster, Some("single"));
            let recreated = cluster.image.partition("single", 0).unwrap();
            assert_eq!((recreated.leader, recreated.isr.as_slice()), (BrokerId(1), &[BrokerId(1)][..]), "elr: {elr}");
            assert_eq!(
                (recreated.directories.as_slice(), recreated.recovery),
                (&[Uuid(801)][..], RecoveryState::Recovering)
            );
        }
    }

    #[test]
    fn only_replica_is_not_recreated_while_its_broker_is_down() {
        for elr in [true, false] {
            let mut cluster = single_replica_restarted_with(&[Uuid(801), SECOND], elr);
            let decision = super::super::fence_broker(&cluster.ctx(), BrokerId(1));
            cluster.apply(&decision.records);
            let before = cluster.image.partition("single", 0).unwrap().clone();
            elect(&mut cluster, Some("single"));
            let after = cluster.image.partition("single", 0).unwrap();
            assert_eq!((after, after.leader), (&before, BrokerId::NONE), "elr: {elr}");
        }
    }

    #[test]
    fn an_empty_replica_is_elected_only_once_the_broker_that_is_down_is_unregistered() {
        let mut cluster = cluster();
        let decision = super::super::fence_broker(&cluster.ctx(), BrokerId(2));
        cluster.apply(&decision.records);
        heartbeat(&mut cluster, 1, vec![Uuid(801)], None);
        assert_eq!(partition(&cluster, 0).leader, BrokerId::NONE);
        elect(&mut cluster, Some("orders"));
        assert_eq!(partition(&cluster, 0).leader, BrokerId::NONE, "broker 2 may come back with its records");
        let decision = super::super::unregister_broker(&cluster.ctx(), BrokerId(2)).unwrap();
        cluster.apply(&decision.records);
        elect(&mut cluster, None);
        assert_eq!(partition(&cluster, 0).leader, BrokerId::NONE, "the request does not name the partition");
        elect(&mut cluster, Some("orders"));
        let elected = partition(&cluster, 0);
        assert_eq!((elected.leader, elected.isr.as_slice()), (BrokerId(1), &[BrokerId(1)][..]));
        assert_eq!((elected.directories[0], elected.recovery), (SECOND, RecoveryState::Recovering));
    }

    #[test]
    fn records_cordoned_directories_only_on_change() {
        let mut cluster = cluster();
        let cordoned = |cluster: &Cluster| cluster.image.broker(BrokerId(1)).unwrap().cordoned_log_dirs.clone();
        heartbeat(&mut cluster, 1, vec![], Some(vec![SECOND]));
        assert_eq!(cordoned(&cluster), Some(vec![SECOND]));
        let before = cluster.image.clone();
        heartbeat(&mut cluster, 1, vec![], Some(vec![SECOND]));
        assert_eq!(cluster.image, before);
        heartbeat(&mut cluster, 1, vec![], Some(vec![]));
        assert_eq!(cordoned(&cluster), Some(vec![]));
    }
}
