//! Tests of unclean recovery, on `orders-0` with replicas 1, 2 and 3, which broker 1 has led.

use super::super::testing::*;
use super::super::{balance_leaders, fence_broker, register_broker, unregister_broker};
use super::*;
use crate::metadata::{DirectoryId, ELR_FEATURE, RecoveryState};
use logbus_model::{LeaderEpoch, Offset, Uuid};
use logbus_wire::records::metadata::{FeatureLevelRecord, UnfenceBrokerRecord};

const TIMEOUT_MS: i64 = 60_000;

struct Outage {
    cluster: Cluster,
    manager: UncleanRecoveryManager,
    now: TimestampMs,
    /// The end offset of each running broker's log, or `None` if it cannot report it.
    running: BTreeMap<i32, Option<i64>>,
    /// The brokers that report their logs as complete.
    complete: Vec<i32>,
}

impl Outage {
    /// Returns a cluster in which all brokers were fenced: first 3, and then 2 and 1, which are in the ELR.
    fn new() -> Outage {
        Outage::at_elr_level(1)
    }

    /// Like [`Outage::new`]. At level 0, broker 1 stays in the ISR instead.
    fn at_elr_level(feature_level: i16) -> Outage {
        let mut cluster = Cluster::with_brokers(3);
        cluster.apply(&[FeatureLevelRecord { name: ELR_FEATURE.to_owned(), feature_level }.into()]);
        cluster.create("orders", 1, 3);
        cluster.set_topic_config("orders", "min.insync.replicas", "2");
        cluster.apply(&[MetadataRecord::PartitionChangeRecord(PartitionChangeRecord {
            topic_id: cluster.image.topic_id("orders").unwrap(),
            partition_id: 0,
            replicas: Some(vec![1, 2, 3]),
            directories: Some(vec![Uuid(801), Uuid(802), Uuid(803)]),
            leader: 1,
            ..PartitionChangeRecord::default()
        })]);
        for id in [3, 2, 1] {
            let records = fence_broker(&cluster.ctx(), BrokerId(id)).records;
            cluster.apply(&records);
        }
        let manager = UncleanRecoveryManager::new(TIMEOUT_MS);
        Outage { cluster, manager, now: TimestampMs(0), running: BTreeMap::new(), complete: Vec::new() }
    }

    fn allow_unclean_elections(&mut self) {
        self.cluster.set_topic_config("orders", "unclean.leader.election.enable", "true");
    }

    fn register(&mut self, id: i32) {
        let request = registration(id, 9_000 + id as u128);
        let next = self.cluster.next_offset();
        let cluster = &mut self.cluster;
        let decision = register_broker(&cluster.ctx(), &cluster.sessions, CLUSTER, &request, next, self.now).unwrap();
        cluster.commit(&decision.records);
        cluster.sessions.touch(BrokerId(id), true, Offset::NONE, self.now);
    }

    /// Starts a broker after an unclean shutdown, and returns the leader.
    fn start(&mut self, id: i32, end: Option<i64>) -> i32 {
        self.register(id);
        self.running.insert(id, end);
        self.pass(0)
    }

    fn log(&self, end: i64) -> ReplicaLogInfo {
        ReplicaLogInfo {
            topic_id: self.cluster.image.topic_id("orders").unwrap(),
            partition_epoch: self.partition().partition_epoch,
            ..log_info(Offset(end), &[(LeaderEpoch(0), Offset(0))])
        }
    }

    fn heartbeat(&mut self, id: i32, logs: Option<Vec<ReplicaLogInfo>>) {
        let epoch = self.cluster.image.broker(BrokerId(id)).unwrap().epoch;
        self.manager.report(&self.cluster.image, BrokerId(id), epoch, logs, self.now);
        self.cluster.unfence(id);
        let records = self.manager.recover(&self.cluster.ctx(), &self.cluster.sessions, self.now);
        self.cluster.apply(&records);
    }

    /// Lets time pass, sends a heartbeat of each running broker, and returns the leader.
    fn pass(&mut self, ms: i64) -> i32 {
        self.now = self.now + ms;
        for (id, end) in self.running.clone() {
            let is_complete = self.complete.contains(&id);
            self.heartbeat(id, end.map(|end| vec![ReplicaLogInfo { is_complete, ..self.log(end) }]));
        }
        self.partition().leader.get()
    }

    /// Starts a broker whose log does not open because of a corrupt batch at `valid_end`, and returns the leader.
    fn start_corrupt(&mut self, id: i32, valid_end: i64) -> i32 {
        self.register(id);
        self.lose_directory(id);
        self.report_valid_prefix(id, valid_end)
    }

    fn lose_directory(&mut self, id: i32) {
        let mut directories = self.partition().directories.to_vec();
        directories[id as usize - 1] = DirectoryId::LOST;
        self.cluster.apply(&[MetadataRecord::PartitionChangeRecord(PartitionChangeRecord {
            topic_id: self.cluster.image.topic_id("orders").unwrap(),
            directories: Some(directories),
            partition_id: 0,
            ..PartitionChangeRecord::default()
        })]);
    }

    fn report_valid_prefix(&mut self, id: i32, valid_end: i64) -> i32 {
        let prefix = ReplicaLogInfo {
            error_code: ErrorCode::KafkaStorageError.code(),
            is_corrupt: true,
            valid_end_offset: valid_end,
            ..self.log(valid_end)
        };
        self.heartbeat(id, Some(vec![prefix]));
        self.pass(0)
    }

    fn request_election(&mut self) -> i32 {
        let request = ElectLeadersRequest { election_type: 1, topic_partitions: None, ..Default::default() };
        let records = self.manager.elect_leaders(&self.cluster.ctx(), &request).unwrap().records;
        self.cluster.apply(&records);
        self.partition().leader.get()
    }

    fn partition(&self) -> &PartitionImage {
        self.cluster.image.partition("orders", 0).unwrap()
    }
}

#[test]
fn the_longest_replica_leads_in_any_start_order_with_and_without_elr() {
    for order in [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]] {
        for (elr_level, longest) in [(0, 1), (0, 2), (0, 3), (1, 1), (1, 2), (1, 3)] {
            let mut outage = Outage::at_elr_level(elr_level);
            let leaders = order.map(|id| outage.start(id, Some(if id == longest { 300 } else { 100 })));
            assert_eq!(leaders, [-1, -1, longest], "{order:?}");
            assert_eq!(outage.partition().isr.as_slice(), [BrokerId(longest)]);
            assert_eq!(outage.partition().recovery, RecoveryState::Recovering);
        }
    }
}

#[test]
fn a_complete_replica_is_elected_cleanly_without_the_brokers_that_are_down() {
    for (elr_level, id) in [(0, 1), (0, 2), (1, 1), (1, 2)] {
        let mut outage = Outage::at_elr_level(elr_level);
        outage.complete = vec![id];
        assert_eq!(outage.start(id, Some(100)), id);

        let partition = outage.partition();
        assert_eq!((partition.isr.as_slice(), partition.recovery), (&[BrokerId(id)][..], RecoveryState::Recovered));
        assert_eq!(partition.elr(), if elr_level == 1 { vec![BrokerId(3 - id)] } else { Vec::new() });
    }
}

#[test]
fn a_complete_replica_waits_for_a_running_one_whose_log_may_be_longer() {
    let mut outage = Outage::new();
    outage.complete = vec![1, 2];
    outage.register(2);
    assert_eq!(outage.start(1, Some(100)), -1);

    let described = outage.manager.describe(&outage.cluster.ctx(), outage.now).remove(0);
    assert_eq!((described.candidate, described.is_candidate_complete), (1, true));

    outage.running.insert(2, Some(200));
    assert_eq!(outage.pass(0), 2);
}

#[test]
fn a_longer_log_without_proof_does_not_replace_a_complete_one() {
    let mut outage = Outage::new();
    outage.complete = vec![2];
    assert_eq!([outage.start(3, Some(200)), outage.start(2, Some(100))], [-1, 2]);
}

#[test]
fn a_replica_outside_the_elr_is_awaited_until_the_timeout() {
    let mut outage = Outage::new();
    outage.start(1, Some(100));
    outage.start(2, Some(200));
    assert_eq!([outage.pass(TIMEOUT_MS - 1), outage.pass(1)], [-1, 2]);
}

#[test]
fn a_replica_whose_disk_is_offline_is_awaited_like_a_broker_that_is_down() {
    for directory in [Uuid(999), DirectoryId::LOST] {
        let mut outage = Outage::new();
        outage.cluster.apply(&[MetadataRecord::PartitionChangeRecord(PartitionChangeRecord {
            topic_id: outage.cluster.image.topic_id("orders").unwrap(),
            partition_id: 0,
            directories: Some(vec![Uuid(801), Uuid(802), directory]),
            ..PartitionChangeRecord::default()
        })]);
        outage.start(3, Some(0));
        outage.start(1, Some(100));
        assert_eq!(outage.start(2, Some(200)), -1);
        assert_eq!(outage.pass(TIMEOUT_MS), 2);
    }
}

#[test]
fn a_log_that_cannot_be_opened_is_awaited_until_the_timeout() {
    let mut outage = Outage::new();
    outage.start(1, Some(100));
    outage.start(2, Some(200));
    outage.register(3);
    let offline = ReplicaLogInfo { error_code: ErrorCode::KafkaStorageError.code(), ..outage.log(0) };
    outage.heartbeat(3, Some(vec![offline]));
    assert_eq!([outage.pass(TIMEOUT_MS - 1), outage.pass(1)], [-1, 2]);
}

#[test]
fn an_unregistered_broker_is_not_awaited() {
    let mut outage = Outage::new();
    let records = unregister_broker(&outage.cluster.ctx(), BrokerId(3)).unwrap().records;
    outage.cluster.apply(&records);
    assert_eq!([outage.start(1, Some(100)), outage.start(2, Some(200))], [-1, 2]);
}

#[test]
fn an_eligible_replica_is_awaited_until_an_election_is_requested() {
    let mut outage = Outage::new();
    outage.start(1, Some(100));
    outage.start(3, Some(200));
    assert_eq!(outage.pass(10 * TIMEOUT_MS), -1);
    let described = outage.manager.describe(&outage.cluster.ctx(), outage.now);
    let replicas = Vec::from_iter(described[0].replicas.iter().map(|each| (each.is_awaited, each.log_end_offset)));
    assert_eq!((described[0].candidate, described[0].remaining_ms), (3, -1));
    assert_eq!(replicas, [(false, 100), (true, -1), (false, 200)]);
    assert_eq!(outage.request_election(), 3);
}

#[test]
fn a_preview_does_not_count_on_an_eligible_replica_that_is_silent() {
    let mut outage = Outage::new();
    outage.start(1, Some(100));
    outage.start(3, Some(200));
    let broker_epoch = outage.cluster.image.broker(BrokerId(2)).unwrap().epoch;
    let unfence = UnfenceBrokerRecord { id: 2, epoch: broker_epoch };
    outage.cluster.apply(&[MetadataRecord::UnfenceBrokerRecord(unfence)]);
    assert_eq!(outage.manager.describe(&outage.cluster.ctx(), outage.now)[0].candidate, 3);
}

#[test]
fn a_replica_that_returns_after_a_long_wait_has_time_to_recover_its_log() {
    let mut outage = Outage::new();
    outage.start(1, Some(100));
    outage.start(3, Some(100));
    outage.pass(10 * TIMEOUT_MS);
    outage.register(2);
    assert_eq!(outage.pass(0), -1);
    let recovering = ReplicaLogInfo { error_code: ErrorCode::ReplicaNotAvailable.code(), ..outage.log(0) };
    outage.heartbeat(2, Some(vec![recovering]));
    assert!(outage.manager.expects_reports(&outage.cluster.image));
    assert_eq!(outage.pass(TIMEOUT_MS - 1), -1);
    outage.running.insert(2, Some(300));
    assert_eq!(outage.pass(0), 2);
}

#[test]
fn no_other_replica_leads_without_consent_if_the_last_leader_has_lost_its_log() {
    let mut outage = Outage::new();
    outage.start(2, Some(100));
    outage.start(3, Some(200));
    outage.register(1);
    let offline = ReplicaLogInfo { error_code: ErrorCode::KafkaStorageError.code(), ..outage.log(0) };
    outage.heartbeat(1, Some(vec![offline]));
    assert_eq!([outage.pass(0), outage.pass(10 * TIMEOUT_MS)], [-1, -1]);
    assert_eq!(outage.request_election(), 3);
}

#[test]
fn with_unclean_elections_enabled_only_running_brokers_are_awaited() {
    let mut outage = Outage::new();
    outage.allow_unclean_elections();
    outage.register(3);
    assert_eq!(outage.start(2, Some(100)), -1, "broker 3 is starting");
    outage.running.insert(3, Some(200));
    assert_eq!(outage.pass(0), 3);
}

#[test]
fn enabling_unclean_elections_takes_effect_with_the_next_heartbeat() {
    for end in [Some(100), None] {
        let mut outage = Outage::new();
        assert_eq!(outage.start(3, end), -1);
        outage.allow_unclean_elections();
        assert_eq!(outage.pass(0), 3);
    }
}

#[test]
fn the_last_leader_is_elected_at_once_if_a_broker_cannot_report_its_log() {
    for ends in [[None, Some(300)], [Some(100), None]] {
        let mut outage = Outage::new();
        assert_eq!([outage.start(2, ends[1]), outage.start(1, ends[0])], [-1, 1]);
    }
}

#[test]
fn a_report_from_an_earlier_partition_epoch_does_not_count() {
    let mut outage = Outage::new();
    let stale = outage.log(900);
    outage.start(1, Some(100));
    outage.start(2, Some(200));
    outage.register(3);
    outage.heartbeat(3, Some(vec![stale]));
    assert_eq!([outage.pass(0), outage.request_election()], [-1, 2]);
}

#[test]
fn without_elr_the_wait_is_a_state_that_kafka_can_continue_from() {
    let mut outage = Outage::at_elr_level(0);
    assert_eq!(outage.start(1, Some(100)), -1);
    assert_eq!(outage.partition().isr.as_slice(), [BrokerId(1)]);
    assert_eq!(outage.partition().exceptions, None);
    assert_eq!(balance_leaders(&outage.cluster.ctx()).records, []);
}

#[test]
fn without_elr_the_last_isr_member_leads_at_once_if_it_has_not_crashed_or_cannot_report() {
    let mut outage = Outage::at_elr_level(0);
    outage.heartbeat(1, Some(Vec::new()));
    assert_eq!(outage.partition().leader, BrokerId(1));

    let mut outage = Outage::at_elr_level(0);
    assert_eq!(outage.start(1, None), 1);
    assert_eq!(outage.manager.brokers_without_log_info(&outage.cluster.image), [1]);
}

#[test]
fn a_broker_whose_records_the_last_leader_has_synced_is_not_awaited() {
    for elr_level in [0, 1] {
        let mut outage = Outage::at_elr_level(elr_level);
        outage.start(2, Some(200));
        assert_eq!(outage.start(1, Some(100)), -1);

        let log = ReplicaLogInfo { superseded_brokers: vec![3], ..outage.log(100) };
        outage.heartbeat(1, Some(vec![log]));
        assert_eq!(outage.partition().leader, BrokerId(2));
    }
}

#[test]
fn a_log_that_does_not_open_competes_with_its_valid_prefix() {
    for (valid_end, leader) in [(900, 3), (180, 1), (50, 1)] {
        let mut outage = Outage::new();
        outage.start(1, Some(180));
        outage.start(2, Some(100));
        assert_eq!(outage.start_corrupt(3, valid_end), leader);
        assert!(outage.cluster.image.is_replica_online(outage.partition(), BrokerId(leader)));
    }
}

#[test]
fn an_automatic_unclean_election_waits_for_the_valid_prefix_of_a_running_broker() {
    let mut outage = Outage::new();
    outage.allow_unclean_elections();
    outage.register(3);
    outage.cluster.unfence(3);
    outage.lose_directory(3);

    assert_eq!(outage.start(1, Some(180)), -1);
    assert_eq!(outage.report_valid_prefix(3, 900), 3);
}

#[test]
fn the_valid_prefix_of_the_last_leader_leads_only_on_request() {
    for elr_level in [0, 1] {
        let mut outage = Outage::at_elr_level(elr_level);
        outage.start(2, Some(180));
        outage.start(3, Some(100));
        assert_eq!(outage.start_corrupt(1, 900), -1);
        assert_eq!(outage.request_election(), 1);
    }
}

#[test]
fn only_an_in_sync_replica_of_a_partition_with_a_leader_can_supersede_a_fenced_broker() {
    let can_supersede =
        |outage: &Outage, id| logs_to_supersede(&outage.cluster.image, BrokerId(id), BrokerId(3)).is_some();
    let mut outage = Outage::at_elr_level(0);
    outage.start(1, Some(200));
    outage.start(2, Some(100));
    assert!(!can_supersede(&outage, 1));

    assert_eq!(outage.pass(TIMEOUT_MS), 1);
    assert!(can_supersede(&outage, 1));
    assert!(!can_supersede(&outage, 2));
}
