//! Tests of the checkpoint of synced replicas.

use super::*;

const TOPIC: Uuid = Uuid(7);

/// Starts a run with a broker epoch, after the registration with epoch `previous`.
fn start(root: &Path, previous: i64, epoch: i64) -> Arc<Replicas> {
    let replicas = open(root);
    replicas.dirs().compare_with_previous_run(Some((previous, &[])));
    replicas.synced.broker_epoch.set(epoch).unwrap();
    replicas
}

fn config_with(flush_messages: Option<u64>) -> Arc<PartitionConfig> {
    let log = Arc::new(LogConfig { flush_messages, ..LogConfig::default() });
    Arc::new(PartitionConfig { log, ..(*config()).clone() })
}

fn place_led_by(replicas: &Replicas, leader: BrokerId, flush_messages: Option<u64>) -> Arc<Partition> {
    let members = SmallVec::from([ME]);
    let assignment = Assignment {
        leader,
        leader_epoch: LeaderEpoch(1),
        partition_epoch: 1,
        replicas: members.clone(),
        isr: members,
    };
    let name = TopicPartition::new(TopicName::new("t").unwrap(), 0);
    let config = config_with(flush_messages);
    replicas.place(Placement { name, topic_id: TOPIC, assignment, directory: None, is_given_up: false, config });
    replicas.by_id(TOPIC, 0).unwrap()
}

/// Updates the checkpoint, and returns the replica's epoch in it.
fn checkpoint(replicas: &Replicas, root: &Path) -> Option<i64> {
    replicas.review_synced_replicas();
    replicas.checkpoint_synced_replicas();
    stored(root)
}

fn stored(root: &Path) -> Option<i64> {
    files::read_synced_replicas(root).unwrap().get(&(TOPIC, 0)).copied()
}

#[test]
fn a_replica_is_listed_after_its_earlier_records_are_synced() {
    let root = tempfile::tempdir().unwrap();
    let replicas = start(root.path(), 1, 5);
    let partition = place_led_by(&replicas, ME, None);
    partition.produce(batch(10), Acks::Leader, 9, NOW).unwrap();
    assert_eq!(checkpoint(&replicas, root.path()), None);
    assert_eq!(partition.inspect().log.recovery_point(), Offset::ZERO);

    partition.configure(config_with(Some(1)));
    assert_eq!(checkpoint(&replicas, root.path()), Some(5));
    assert_eq!(partition.inspect().log.recovery_point(), Offset(1));
}

#[test]
fn a_withdrawal_is_on_disk_when_it_returns_even_if_the_checkpoint_cannot_be_replaced() {
    for can_replace in [true, false] {
        let root = tempfile::tempdir().unwrap();
        let replicas = start(root.path(), 1, 5);
        place_led_by(&replicas, ME, Some(1));
        assert_eq!(checkpoint(&replicas, root.path()), Some(5));

        if !can_replace {
            std::fs::create_dir(root.path().join("logbus-synced-replicas.tmp")).unwrap();
        }
        drop(replicas.withdraw_synced_replicas(|_| false));
        assert_eq!(stored(root.path()), None);
        assert!(replicas.dirs().all_online());
    }
}

#[test]
fn without_a_leader_only_an_entry_of_the_previous_run_is_renewed() {
    for (previous, expected) in [(5, Some(9)), (7, None)] {
        let root = tempfile::tempdir().unwrap();
        files::write_synced_replicas(root.path(), &[((TOPIC, 0), 5)].into()).unwrap();

        let replicas = start(root.path(), previous, 9);
        place_led_by(&replicas, BrokerId::NONE, Some(1));
        assert_eq!(checkpoint(&replicas, root.path()).filter(|epoch| *epoch == 9), expected);
    }
}
