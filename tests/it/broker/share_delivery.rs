//! Which records the members of a share group get, and in which fetch.

use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::FileExt as _;

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BatchHeader, BuilderOptions, RecordToWrite};

use super::group_types::tool;
use crate::support::harness::{Broker, wait_until};
use crate::support::share_member::{ACCEPT, RELEASE, ShareMember};
use crate::support::test_client::{TestClient, batch_of};

/// Starts a broker with an empty topic `t`, and a member that reads it from the start.
fn start(partitions: i32) -> (Broker, ShareMember) {
    let broker = Broker::with(&[
        "offsets.topic.num.partitions=1",
        "share.coordinator.state.topic.num.partitions=1",
        "log.cleaner.backoff.ms=50",
    ]);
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

#[test]
fn a_member_gets_only_the_records_before_a_corrupt_batch() {
    let mut broker =
        Broker::with(&["offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1"]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    tool(&broker, "configs set --group g share.auto.offset.reset=earliest");
    for _ in 0..2 {
        assert_eq!(client.produce("t", 0, batch_of(&vec![b'x'; 100_000], TimestampMs::now())).error_code, 0);
    }
    // The restart ends the time in which the records are not verified.
    broker.terminate();
    broker.restart();
    assert_eq!(TestClient::connect(&broker.bootstrap()).read("t", 0, 2).len(), 2);

    let segment = broker.data().join("t-0/00000000000000000000.log");
    File::options().write(true).open(segment).unwrap().write_all_at(b"y", 150_000).unwrap();
    assert_eq!(ShareMember::join(&broker.bootstrap(), "a").fetch(500), [(0, 0)]);
}

/// Appends one batch of records, each a key and a value, to partition 0.
fn produce_batch(client: &TestClient, timestamp: TimestampMs, records: &[(Option<&str>, &str)]) {
    let mut batch = BatchBuilder::new(BuilderOptions::default());
    for (key, value) in records {
        batch.append(&RecordToWrite {
            timestamp,
            key: key.map(str::as_bytes),
            value: Some(value.as_bytes()),
            headers: &[],
        });
    }
    assert_eq!(client.produce("t", 0, batch.build().unwrap()).error_code, 0);
}

/// Gives the group the dead-letter topic `dlq.g`, and two attempts for each record.
fn enable_dead_letters(broker: &Broker, cleanup_policy: &str) -> TestClient {
    let client = TestClient::connect(&broker.bootstrap());
    client.create(
        "dlq.g",
        1,
        &["errors.deadletterqueue.group.enable=true", &format!("cleanup.policy={cleanup_policy}")],
    );
    let configs = "errors.deadletterqueue.topic.name=dlq.g errors.deadletterqueue.copy.record.enable=true";
    tool(broker, &format!("configs set --group g share.delivery.count.limit=2 {configs}"));
    client
}

fn release_until_archived(member: &mut ShareMember, offsets: usize) {
    let mut deliveries = 0;
    while deliveries < 2 * offsets {
        let records = member.fetch(500);
        member.acknowledge(&records, RELEASE).unwrap();
        deliveries += records.len();
    }
}

#[test]
fn a_compacted_dead_letter_topic_gets_records_without_a_key() {
    let (broker, mut member) = start(1);
    let client = enable_dead_letters(&broker, "compact");
    produce_batch(&client, TimestampMs::now(), &[(Some("a"), "0"), (None, "1"), (Some("b"), "2")]);
    release_until_archived(&mut member, 3);
    assert_eq!(client.read("dlq.g", 0, 3), [b"0", b"1", b"2"]);
}

#[test]
fn offsets_that_compaction_removed_get_no_dead_letters() {
    let (broker, mut member) = start(1);
    let client = enable_dead_letters(&broker, "delete");
    tool(&broker, "configs set --topic t cleanup.policy=compact segment.ms=60000 --yes");
    produce_batch(&client, TimestampMs::now() + -600_000, &[(Some("a"), "0"), (Some("b"), "1"), (Some("b"), "2")]);
    produce_batch(&client, TimestampMs::now(), &[(Some("c"), "3")]);
    assert!(wait_until(|| BatchHeader::parse(&client.fetch("t", 0, 0).records.unwrap()).unwrap().record_count == 2));
    release_until_archived(&mut member, 4);
    assert_eq!(client.read("dlq.g", 0, 3), [b"0", b"2", b"3"]);
}
