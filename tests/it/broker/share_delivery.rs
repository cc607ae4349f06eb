//! Which records the members of a share group get, and in which fetch.

use std::collections::BTreeSet;

use logbus::model::{ErrorCode, TimestampMs};

use super::group_types::tool;
use crate::support::harness::Broker;
use crate::support::share_member::{ACCEPT, RELEASE, ShareMember};
use crate::support::test_client::{TestClient, batch_of};

/// Starts a broker with an empty topic `t`, and a member that reads it from the start.
fn start(partitions: i32) -> (Broker, ShareMember) {
    let broker = Broker::with(&["offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1"]);
    TestClient::connect(&broker.bootstrap()).create("t", partitions, &[]);
    tool(&broker, "configs set --group g share.auto.offset.reset=earliest");
    let member = ShareMember::join(&broker.bootstrap(), "a");
    (broker, member)
}

/// Appends `records` batches of one record to each of the member's partitions.
fn produce(broker: &Broker, member: &ShareMember, records: usize) {
    let client = TestClient::connect(&broker.bootstrap());
    for partition in member.partitions.repeat(records) {
        assert_eq!(client.produce("t", partition, batch_of(b"v", TimestampMs::now())).error_code, 0);
    }
}

#[test]
fn a_member_that_acknowledges_after_each_fetch_reads_all_partitions_during_a_backlog() {
    let (broker, mut member) = start(6);
    let mut read = BTreeSet::new();
    for _ in 0..1_000 {
        produce(&broker, &member, 1);
        let records = member.fetch(1);
        member.acknowledge(&records, ACCEPT).unwrap();
        // A partition's first records may be delivered only because the others are still loading.
        read.extend(records.iter().filter(|(_, offset)| *offset == 5).map(|(partition, _)| *partition));
        if read.len() == 6 {
            return;
        }
    }
    panic!("only partitions {read:?} were read");
}

#[test]
fn a_bad_record_does_not_use_up_the_attempts_of_records_in_any_partition() {
    const BAD: (i32, i64) = (0, 2);
    for limit in [2, 3, 5] {
        let (broker, mut member) = start(6);
        tool(&broker, &format!("configs set --group g share.delivery.count.limit={limit}"));
        // Load the share partitions, so that the first fetch with records has some of each.
        assert_eq!(member.try_fetch(500), []);
        produce(&broker, &member, 6);
        let (mut accepted, mut failures) = (0, 0);
        while accepted < 35 || failures < limit {
            let records = member.fetch(500);
            if records.contains(&BAD) {
                failures += 1;
                assert!(failures < limit || records == [BAD], "the last of {limit} attempts has {records:?}");
                member.acknowledge(&records, RELEASE).unwrap();
            } else {
                accepted += records.len();
                member.acknowledge(&records, ACCEPT).unwrap();
            }
        }
    }
}

#[test]
fn a_member_that_keeps_its_share_session_gets_the_records_after_a_reset() {
    let (broker, mut member) = start(1);
    produce(&broker, &member, 10);
    let records = member.fetch(500);
    member.acknowledge(&records, ACCEPT).unwrap();
    member.leave();
    let reset = "kafka-share-groups --reset-offsets --group g --topic t --to-earliest --execute --bootstrap-server";
    assert!(
        crate::support::harness::logbus(reset.split(' ')).arg(broker.bootstrap()).output().unwrap().status.success()
    );
    member.rejoin();
    assert_eq!(member.fetch(500), records);
}

#[test]
fn a_lock_from_a_deleted_group_does_not_hide_records_from_a_new_group_with_its_id() {
    for acknowledges_late in [false, true] {
        let (broker, mut old) = start(1);
        produce(&broker, &old, 11);
        let records = old.fetch(500);
        old.acknowledge(&records[..10], ACCEPT).unwrap();
        old.leave();
        tool(&broker, "groups delete g --yes");
        let mut new = ShareMember::join(&broker.bootstrap(), "b");
        if acknowledges_late {
            assert_eq!(old.acknowledge(&records[10..], ACCEPT), Err(ErrorCode::NotLeaderOrFollower));
        }
        assert_eq!(new.fetch(500), records);
    }
}

#[test]
fn the_share_coordinator_applies_the_max_message_bytes_of_its_topic() {
    let (broker, mut member) = start(1);
    tool(&broker, "configs set --topic __share_group_state max.message.bytes=1000 --yes");
    produce(&broker, &member, 120);
    let records = member.fetch(500);
    let scattered: Vec<_> = records.iter().copied().step_by(2).collect();
    assert_eq!(member.acknowledge(&scattered, ACCEPT), Err(ErrorCode::UnknownServerError));
    assert_eq!(member.fetch(500), records);
    member.acknowledge(&records, ACCEPT).unwrap();
}
