//! Tables of the decisions of broker 1 about one partition.

use std::sync::Arc;

use super::*;
use crate::metadata::MetadataLoader;
use logbus_model::LeaderEpoch;
use logbus_wire::records::metadata::{
    MetadataRecord, PartitionChangeRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord,
};

const TOPIC: Uuid = Uuid(1001);
const OWN: Uuid = Uuid(801);
const GONE: Uuid = Uuid(802);
const OTHER: Uuid = Uuid(803);
const LOST: Uuid = DirectoryId::LOST;

fn disks(log: LocalLog) -> Disks<'static> {
    Disks { directories: &[OWN], are_all_online: true, log, is_older_copy: false, has_only_unfinished_move: false }
}

/// Returns an update that changes the leader of a leaderless partition whose ISR is broker 1. Brokers 1, 2 and so on have
/// their replicas in `directories`.
fn election(directories: &[Uuid], leader: i32, recovery: RecoveryState) -> MetadataUpdate {
    let mut loader = MetadataLoader::default();
    let mut publish = |record: MetadataRecord| {
        loader.load(loader.last().offset.next(), LeaderEpoch(1), &record).unwrap();
        loader.publish().unwrap()
    };

    let broker = RegisterBrokerRecord { broker_id: 1, log_dirs: vec![OWN], ..Default::default() };
    publish(MetadataRecord::RegisterBrokerRecord(broker));
    publish(MetadataRecord::TopicRecord(TopicRecord { name: "t".into(), topic_id: TOPIC }));
    publish(MetadataRecord::PartitionRecord(PartitionRecord {
        topic_id: TOPIC,
        partition_id: 0,
        replicas: (1..).take(directories.len()).collect(),
        directories: directories.to_vec(),
        isr: vec![1],
        leader: -1,
        ..Default::default()
    }));

    publish(MetadataRecord::PartitionChangeRecord(PartitionChangeRecord {
        topic_id: TOPIC,
        partition_id: 0,
        leader,
        isr: (leader >= 0).then(|| vec![leader]),
        leader_recovery_state: recovery.code(),
        ..Default::default()
    }))
}

fn clean(directories: &[Uuid], leader: i32) -> MetadataUpdate {
    election(directories, leader, RecoveryState::Recovered)
}

fn unclean(directories: &[Uuid], leader: i32) -> MetadataUpdate {
    election(directories, leader, RecoveryState::Recovering)
}

fn at_startup(update: MetadataUpdate) -> MetadataUpdate {
    MetadataUpdate { old: Arc::default(), ..update }
}

fn decide(update: &MetadataUpdate, disks: Disks<'_>, allows_unclean: bool) -> Decision {
    let state = update.new.partition("t", 0).unwrap();
    AssignedReplica { me: BrokerId(1), key: (TOPIC, 0), state, update }.decide(&disks, &|| allows_unclean)
}

#[test]
fn a_missing_log_stays_offline_while_a_replica_with_records_could_lead() {
    for (case, update, expected) in [
        ("no leader", clean(&[OWN, OTHER], -1), Placement::AwaitOtherLeader),
        ("elected cleanly", clean(&[OWN, OTHER], 1), Placement::AwaitOtherLeader),
        ("elected before its report", unclean(&[OWN, OTHER], 1), Placement::AwaitOtherLeader),
        ("elected by an operator", unclean(&[LOST, OTHER], 1), Placement::GivenUp),
        ("another leader", clean(&[LOST, OTHER], 2), Placement::Normal),
        ("the other log is lost too", clean(&[OWN, LOST], -1), Placement::Normal),
        ("the only replica", clean(&[OWN], 1), Placement::Normal),
    ] {
        assert_eq!(decide(&update, disks(LocalLog::Missing), false).placement, expected, "{case}");
    }
}

#[test]
fn a_missing_or_ambiguous_log_is_reported_once() {
    for (directory, disks, expected) in [
        (OWN, disks(LocalLog::Present), false),
        (OWN, disks(LocalLog::Absent), false),
        (OWN, disks(LocalLog::Missing), true),
        (LOST, disks(LocalLog::Missing), false),
        (OWN, disks(LocalLog::Ambiguous), true),
        (LOST, disks(LocalLog::Ambiguous), false),
        (OWN, Disks { are_all_online: false, ..disks(LocalLog::Ambiguous) }, false),
    ] {
        let decision = decide(&clean(&[directory, OTHER], -1), disks, false);
        assert_eq!(decision.reports_lost_directory, expected, "{directory:?} {disks:?}");
    }
}

#[test]
fn a_stale_log_is_a_loss_when_the_only_replica_starts() {
    let older = Disks { is_older_copy: true, ..disks(LocalLog::Present) };
    let moved = Disks { has_only_unfinished_move: true, ..disks(LocalLog::Absent) };

    for (disks, expected) in [
        (disks(LocalLog::Present), None),
        (older, Some(Loss::OlderCopy)),
        (moved, Some(Loss::UnfinishedMove)),
        (Disks { is_older_copy: true, ..moved }, Some(Loss::UnfinishedMove)),
    ] {
        assert_eq!(decide(&at_startup(clean(&[OWN], 1)), disks, false).loss, expected, "{disks:?}");
        assert_eq!(decide(&at_startup(clean(&[OWN, OTHER], 1)), disks, false).loss, None, "{disks:?}");
        assert_eq!(decide(&clean(&[OWN], 1), disks, false).loss, None, "{disks:?}");
    }
}

#[test]
fn a_replaced_disk_is_a_loss_once_an_unclean_election_gives_it_up() {
    let lost = Some(Loss::DiskGone);

    for (case, update, allows_unclean, expected) in [
        ("elected by an operator", unclean(&[GONE, OTHER], 1), false, lost),
        ("passed over while running", unclean(&[GONE, OTHER], 2), false, lost),
        ("passed over by the config while down", at_startup(unclean(&[GONE, OTHER], 2)), true, lost),
        ("passed over by an operator while down", at_startup(unclean(&[GONE, OTHER], 2)), false, None),
        ("a clean election", clean(&[GONE, OTHER], 2), true, None),
        ("the same disk", unclean(&[OWN, OTHER], 2), true, None),
    ] {
        assert_eq!(decide(&update, disks(LocalLog::Absent), allows_unclean).loss, expected, "{case}");
        assert_eq!(decide(&update, disks(LocalLog::Present), allows_unclean).loss, None, "{case}");
    }
}
