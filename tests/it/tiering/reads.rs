//! Consumers of the remote part.

use super::*;
use crate::support::share_member::ShareMember;
use logbus_model::{ProducerEpoch, ProducerId, Sequence};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use logbus_wire::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};

#[test]
fn records_and_offsets_come_from_both_tiers_also_after_a_kill() {
    let (mut tiered, mut client) = Tiered::filled();
    for _ in 0..2 {
        assert_eq!(tiered.local_segments(0), [20]);
        assert_reads(&client, 0..23);
        let offset = |timestamp| list_offset(&client, timestamp).unwrap();
        let special = [EARLIEST, EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING_UPLOAD].map(offset);
        assert_eq!(special, [(0, 0), (20, 0), (19, 0), (20, 0)]);
        let by_time = [0, timestamp_of(7), timestamp_of(9) + 1, timestamp_of(21), timestamp_of(23)].map(offset);
        assert_eq!(by_time, [(0, 0), (7, 0), (10, 0), (21, 0), (-1, -1)]);
        tiered.cluster.nodes[0].kill();
        tiered.cluster.nodes[0].restart();
        tiered.cluster.nodes[0].wait_for_status("ready");
        client = tiered.cluster.client(0);
        wait_for_leader(&client);
    }
    tiered.wait_for_objects(&[0, 5, 10, 15]);
}

#[test]
fn a_read_that_outlasts_its_fetch_serves_a_later_one() {
    let (_tiered, client) = Tiered::filled();
    let impatient = FetchRequest { max_wait_ms: 0, ..fetch_request(&[(0, 7)]) };
    let first = fetch(&client, &impatient).remove(0);
    assert_eq!((first.error_code, first.high_watermark, offsets_in(&first)), (0, 23, vec![]));
    assert!(wait_until(|| offsets_in(&fetch(&client, &impatient)[0]) == [7, 8, 9]));
}

#[test]
fn one_fetch_returns_many_remote_partitions_within_its_limit() {
    let tiered = Tiered::start(1, "");
    tiered.create("t", &format!("-p 3 {ONLY_REMOTE}"));
    let client = tiered.cluster.client(0);
    (0..3).for_each(|partition| produce(&client, partition, 0..6));
    let request = FetchRequest { max_bytes: 12 * BATCH_BYTES as i32, ..fetch_request(&[(0, 0), (1, 0), (2, 0)]) };
    let deleted = || tiered.cluster.nodes[0].log().matches("local retention").count();
    assert!(wait_until(|| deleted() == 3));
    let counts = || fetch(&client, &request).iter().map(|data| offsets_in(data).len()).collect::<Vec<_>>();
    assert!(wait_until(|| counts() == [5, 5, 2]), "{:?}", counts());
}

pub(super) fn transactional(client: &TestClient, producer: i64, sequence: i32) {
    let mut batch = BatchBuilder::new(BuilderOptions {
        producer_id: ProducerId(producer),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(sequence),
        transactional: true,
        ..BuilderOptions::default()
    });
    batch.append(&RecordToWrite {
        timestamp: TimestampMs(FIRST_TIMESTAMP),
        value: Some(&[0; 203]),
        ..Default::default()
    });
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.build().unwrap().into()) }];
    let topic_data = vec![TopicProduceData { name: "t".to_owned(), partition_data, ..Default::default() }];
    let request = ProduceRequest { transactional_id: Some("x".to_owned()), acks: -1, timeout_ms: 30_000, topic_data };
    assert_eq!(client.send_version(&request, 11).responses[0].partition_responses[0].error_code, 0);
}

pub(super) fn abort(client: &TestClient, producer_id: i64) {
    let topics = vec![WritableTxnMarkerTopic { name: "t".to_owned(), partition_indexes: vec![0] }];
    let markers = vec![WritableTxnMarker { producer_id, topics, ..Default::default() }];
    let response = client.send_version(&WriteTxnMarkersRequest { markers }, 1);
    assert_eq!(response.markers[0].topics[0].partitions[0].error_code, 0);
}

#[test]
fn read_committed_learns_of_aborts_in_later_remote_and_local_segments() {
    let tiered = Tiered::start(1, "transaction.partition.verification.enable=false\n");
    tiered.create("t", &format!("-p 1 {ONLY_REMOTE}"));
    let client = tiered.cluster.client(0);
    produce(&client, 0, 0..1);
    transactional(&client, 7, 0);
    transactional(&client, 8, 0);
    produce(&client, 0, 3..12);
    abort(&client, 7);
    produce(&client, 0, 13..22);
    assert_eq!(list_offset(&client, LATEST_TIERED), Ok((-1, -1)), "an open transaction holds back the copies");
    abort(&client, 8);
    wait_for_offset(&client, EARLIEST_LOCAL, 22);
    let data = fetch(&client, &FetchRequest { isolation_level: 1, ..fetch_request(&[(0, 0)]) }).remove(0);
    let aborted: Vec<_> =
        data.aborted_transactions.iter().flatten().map(|txn| (txn.producer_id, txn.first_offset)).collect();
    assert_eq!((offsets_in(&data), aborted), (vec![0, 1, 2, 3, 4], vec![(7, 1), (8, 2)]));
}

#[test]
fn a_topic_that_once_was_compacted_is_read_across_its_gaps() {
    let tiered = Tiered::start(1, "log.cleaner.backoff.ms=50\n");
    let segment = format!("-c internal.segment.bytes={}", BATCH_BYTES * PER_SEGMENT);
    tiered
        .cluster
        .tool(&format!("topics create t -p 1 -c cleanup.policy=compact -c min.cleanable.dirty.ratio=0 {segment}"));
    let client = tiered.cluster.client(0);
    produce(&client, 0, 0..16);
    let first = || offsets_in(&fetch(&client, &fetch_request(&[(0, 0)]))[0])[0];
    assert!(wait_until(|| first() == 14));
    tiered.cluster.tool("configs set --topic t retention.ms=-1 cleanup.policy=delete --yes");
    tiered.cluster.tool("configs set --topic t remote.storage.enable=true local.retention.bytes=1 --yes");
    wait_for_offset(&client, EARLIEST_LOCAL, 15);
    assert_reads(&client, 14..16);
}

#[test]
fn a_share_group_receives_remote_records() {
    let (tiered, _client) = Tiered::filled();
    tiered.cluster.tool("configs set --group g share.auto.offset.reset=by_duration:P9000D --yes");
    let mut member = ShareMember::join(tiered.cluster.address(0), "m");
    let mut offsets = Vec::new();
    while offsets.len() < 23 {
        offsets.extend(member.fetch(100).into_iter().map(|(_, offset)| offset));
    }
    assert_eq!(offsets, (0..23).collect::<Vec<_>>());
}

#[test]
fn a_fetch_over_the_quota_gets_no_records_and_no_error() {
    let (tiered, client) = Tiered::filled();
    tiered.cluster.tool("configs set --broker 0 remote.log.manager.fetch.max.bytes.per.second=1 --yes");
    let request = FetchRequest { max_wait_ms: 100, ..fetch_request(&[(0, 0)]) };
    assert_eq!(offsets_in(&fetch(&client, &fetch_request(&[(0, 0)]))[0]).len(), 5);
    let limited = fetch(&client, &request).remove(0);
    assert_eq!((limited.error_code, offsets_in(&limited)), (0, vec![]));
    assert_eq!(offsets_in(&fetch(&client, &fetch_request(&[(0, 20)]))[0]), [20, 21, 22]);
}
