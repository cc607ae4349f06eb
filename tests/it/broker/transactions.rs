//! Transactions: their records are visible exactly once and atomically, or not at all.

use logbus_model::{ErrorCode, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use logbus_wire::messages::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use logbus_wire::messages::describe_transactions::DescribeTransactionsRequest;
use logbus_wire::messages::end_txn::EndTxnRequest;
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use logbus_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use serde_json::Value;

use super::clients::java_program;
use crate::support::apache_kafka::class_path;
use crate::support::harness::{Broker, CommandResult, command_result, logbus, wait_until};
use crate::support::http::metric_value;
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::TestClient;

/// The last version of AddPartitionsToTxn that producers send.
const ADD_PARTITIONS_VERSION: i16 = 3;
/// Last Produce version in which the producer must add partitions to the transaction first.
const EXPLICIT_ADD_VERSION: i16 = 11;
/// A Produce version that adds partitions to the transaction implicitly, and the matching EndTxn version.
const IMPLICIT_ADD_VERSIONS: (i16, i16) = (12, 5);

fn tool(broker: &Broker, command_line: &str) -> CommandResult {
    command_result(logbus(command_line.split_whitespace()).args(["-b", &broker.bootstrap()]).output().unwrap())
}

fn json(broker: &Broker, command_line: &str) -> Value {
    let outcome = tool(broker, &format!("{command_line} -o json"));
    assert_eq!(outcome.code, 0, "{command_line}: {}", outcome.err);
    serde_json::from_str::<Value>(&outcome.out).unwrap()["data"].take()
}

/// Initializes a transactional producer.
fn init_producer(client: &TestClient, id: &str, timeout_ms: i32) -> InitProducerIdResponse {
    let find = FindCoordinatorRequest { key_type: 1, coordinator_keys: vec![id.to_owned()], ..Default::default() };
    // The first FindCoordinator request creates the transaction state topic.
    assert!(wait_until(|| client.send(&find).coordinators[0].error_code == 0));
    let request = InitProducerIdRequest {
        transactional_id: Some(id.to_owned()),
        transaction_timeout_ms: timeout_ms,
        ..Default::default()
    };
    let mut begun = client.send(&request);
    assert!(wait_until(|| {
        begun = client.send(&request);
        begun.error_code == 0
    }));
    begun
}

/// Adds partition 0 of topic `t` to the producer's transaction.
fn join(client: &TestClient, id: &str, producer: &InitProducerIdResponse) -> ErrorCode {
    add_partition(client, id, producer, 0)
}

fn add_partition(client: &TestClient, id: &str, producer: &InitProducerIdResponse, partition: i32) -> ErrorCode {
    let request = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: id.to_owned(),
        v3_and_below_producer_id: producer.producer_id,
        v3_and_below_producer_epoch: producer.producer_epoch,
        v3_and_below_topics: vec![AddPartitionsToTxnTopic { name: "t".to_owned(), partitions: vec![partition] }],
        ..Default::default()
    };
    let response = client.send_version(&request, ADD_PARTITIONS_VERSION);
    ErrorCode::from_code(response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code)
}

/// Writes a record to partition 0 of topic `t`, in the producer's transaction.
fn write(client: &TestClient, id: &str, producer: &InitProducerIdResponse, sequence: i32) -> ErrorCode {
    write_in(client, EXPLICIT_ADD_VERSION, id, producer, sequence)
}

fn write_in(
    client: &TestClient,
    version: i16,
    id: &str,
    producer: &InitProducerIdResponse,
    sequence: i32,
) -> ErrorCode {
    codes(&client.send_version(&produce(id, producer, &[(0, sequence)]), version))[0]
}

fn codes(response: &ProduceResponse) -> Vec<ErrorCode> {
    response.responses[0].partition_responses.iter().map(|p| ErrorCode::from_code(p.error_code)).collect()
}

/// Builds a request with one record for each given partition of topic `t` and sequence number.
fn produce(id: &str, producer: &InitProducerIdResponse, records: &[(i32, i32)]) -> ProduceRequest {
    let partition = |&(index, sequence): &(i32, i32)| PartitionProduceData {
        index,
        records: Some(batch(producer, sequence).into()),
    };
    let partition_data = records.iter().map(partition).collect();
    let topic_data = vec![TopicProduceData { name: "t".to_owned(), partition_data, ..Default::default() }];
    ProduceRequest { transactional_id: Some(id.to_owned()), acks: -1, timeout_ms: 30_000, topic_data }
}

fn batch(producer: &InitProducerIdResponse, sequence: i32) -> Vec<u8> {
    let mut batch = BatchBuilder::new(BuilderOptions {
        producer_id: ProducerId(producer.producer_id),
        producer_epoch: ProducerEpoch(producer.producer_epoch),
        base_sequence: Sequence(sequence),
        transactional: true,
        ..BuilderOptions::default()
    });
    batch.append(&RecordToWrite { timestamp: TimestampMs::now(), value: Some(b"v"), ..Default::default() });
    batch.build().unwrap()
}

fn end(client: &TestClient, id: &str, producer: &InitProducerIdResponse, committed: bool) -> ErrorCode {
    let request = EndTxnRequest {
        transactional_id: id.to_owned(),
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        committed,
    };
    ErrorCode::from_code(client.send_version(&request, 4).error_code)
}

#[test]
fn the_state_and_offsets_of_a_transaction_are_synced_although_its_topic_is_not() {
    let broker = Broker::with(&[
        "log.initial.task.delay.ms=3600000",
        "offsets.topic.num.partitions=1",
        "transaction.state.log.num.partitions=1",
    ]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &["flush.messages=9223372036854775807"]);
    let synced = |topic: &str| metric_value(&broker, &format!("logbus_log_recoverypoint{{topic=\"{topic}\","));

    let producer = init_producer(&client, "id", 60_000);
    let initialized = synced("__transaction_state");
    assert_eq!(join(&client, "id", &producer), ErrorCode::None);
    assert_eq!(synced("__transaction_state"), initialized + 1.0);

    assert_eq!(write(&client, "id", &producer, 0), ErrorCode::None);
    commit_offset_in(&client, "id", &producer);
    let offsets = synced("__consumer_offsets");
    assert!(offsets > 0.0);

    // The state has gained the offsets partition, the decision and the completion, and the offsets their marker.
    commit_and_wait(&client, "id", &producer);
    assert_eq!(["__transaction_state", "__consumer_offsets", "t"].map(synced), [initialized + 4.0, offsets + 1.0, 0.0]);
}

/// Commits the transaction, and waits until its markers are written.
fn commit_and_wait(client: &TestClient, id: &str, producer: &InitProducerIdResponse) {
    assert_eq!(end(client, id, producer, true), ErrorCode::None);

    let request = DescribeTransactionsRequest { transactional_ids: vec![id.to_owned()] };
    assert!(wait_until(|| client.send(&request).transaction_states[0].transaction_state == "CompleteCommit"));
}

/// Commits an offset of `t-0` for the group `g`, with version 1 of the transaction protocol.
fn commit_offset_in(client: &TestClient, id: &str, producer: &InitProducerIdResponse) {
    let find = FindCoordinatorRequest { key: "g".to_owned(), ..Default::default() };
    assert!(wait_until(|| client.send_version(&find, 3).error_code == 0));

    let add = AddOffsetsToTxnRequest {
        transactional_id: id.to_owned(),
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        group_id: "g".to_owned(),
    };
    assert_eq!(client.send_version(&add, 3).error_code, 0);

    let partitions = vec![TxnOffsetCommitRequestPartition { committed_offset: 1, ..Default::default() }];
    let commit = TxnOffsetCommitRequest {
        transactional_id: id.to_owned(),
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        group_id: "g".to_owned(),
        topics: vec![TxnOffsetCommitRequestTopic { name: "t".to_owned(), partitions, ..Default::default() }],
        ..Default::default()
    };
    assert!(wait_until(|| client.send_version(&commit, 2).topics[0].partitions[0].error_code == 0));
}

#[test]
#[ignore = "slow: make test-full"]
fn java_program_copies_each_record_once_when_every_third_transaction_aborts() {
    let Some(libs) = class_path("Java consume-transform-produce") else { return };
    let broker = Broker::with(&["group.initial.rebalance.delay.ms=0"]);
    let client = TestClient::connect(&broker.bootstrap());
    for topic in ["from", "to"] {
        client.create(topic, 3, &[]);
    }
    let lines: String = (0..2_000).map(|n| format!("k{n},v{n}\n")).collect();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), lines).unwrap();
    let sent = tool(&broker, &format!("produce from -k , -f {}", file.path().display()));
    assert_eq!(sent.code, 0, "{}", sent.err);
    let printed = java_program(&libs, "ConsumeTransformProduce", &[&broker.bootstrap(), "from", "to", "2000"]);
    assert!(printed.ends_with(" aborted\n") && !printed.contains(", 0 aborted"), "{printed}");
    let read = |isolation: &str| {
        let command_line = format!("consume to --from-beginning --until end -q -X isolation.level={isolation}");
        let mut values: Vec<String> = tool(&broker, &command_line).out.lines().map(str::to_owned).collect();
        values.sort();
        values
    };
    let mut expected: Vec<String> = (0..2_000).map(|n| format!("V{n}")).collect();
    expected.sort();
    assert_eq!(read("read_committed"), expected);
    assert!(read("read_uncommitted").len() > 2_000, "aborted records are in the log, but hidden from read_committed");
    let behind = json(&broker, "lag copies-to --sample 0s");
    assert!(!behind.to_string().contains("\"lag\":1"), "{behind}");
}

#[test]
fn open_transaction_holds_back_the_lso_until_it_ends_or_times_out() {
    let broker = Broker::with(&["transaction.abort.timed.out.transaction.cleanup.interval.ms=100"]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    let stable = || {
        let fetched = client.fetch("t", 0, 0);
        (fetched.last_stable_offset, fetched.high_watermark)
    };
    let producer = init_producer(&client, "patient", 60_000);
    assert_eq!(
        write(&client, "patient", &producer, 0),
        ErrorCode::TransactionAbortable,
        "the partition was not added to the transaction"
    );
    assert_eq!(join(&client, "patient", &producer), ErrorCode::None);
    assert_eq!(write(&client, "patient", &producer, 0), ErrorCode::None);
    assert_eq!(stable(), (0, 1));
    let listed = json(&broker, "transactions list --state Ongoing");
    assert_eq!(listed[0]["transactional_id"], "patient");
    assert_eq!(end(&client, "patient", &producer, true), ErrorCode::None);
    assert!(wait_until(|| stable() == (2, 2)), "the marker is written: {:?}", stable());

    let hasty = init_producer(&client, "hasty", 1);
    assert_eq!(join(&client, "hasty", &hasty), ErrorCode::None);
    // The transaction may already have timed out.
    write(&client, "hasty", &hasty, 0);
    assert!(wait_until(|| json(&broker, "transactions describe hasty")[0]["state"] == "CompleteAbort"));
    assert_eq!(end(&client, "hasty", &hasty, true), ErrorCode::ProducerFenced);
    let (stable, end) = stable();
    assert_eq!(stable, end);
}

#[test]
fn transaction_survives_a_coordinator_kill_and_a_second_producer_aborts_it() {
    let mut broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    let first = init_producer(&client, "one", 60_000);
    assert_eq!((join(&client, "one", &first), write(&client, "one", &first, 0)), (ErrorCode::None, ErrorCode::None));
    broker.kill();
    broker.restart();
    let client = TestClient::connect(&broker.bootstrap());
    assert_eq!(json(&broker, "transactions describe one")[0]["state"], "Ongoing");
    let second = init_producer(&client, "one", 60_000);
    assert_eq!(second.producer_id, first.producer_id);
    assert!(second.producer_epoch > first.producer_epoch);
    assert_eq!(end(&client, "one", &first, true), ErrorCode::ProducerFenced);
    let fetched = client.fetch("t", 0, 0);
    assert_eq!((fetched.last_stable_offset, fetched.high_watermark), (2, 2), "aborted, with its marker");
}

#[test]
fn batch_does_not_overtake_one_that_waits_for_coordinator_verification() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 2, &[]);
    for n in 0..20 {
        let id = format!("pipelined-{n}");
        let producer = init_producer(&client, &id, 60_000);
        assert_eq!(write_in(&client, IMPLICIT_ADD_VERSIONS.0, &id, &producer, 0), ErrorCode::None);
        // The first request adds partition 1 to the transaction, and also carries the earlier batch of partition 0.
        let (first, second) = (produce(&id, &producer, &[(0, 1), (1, 0)]), produce(&id, &producer, &[(0, 2)]));
        let responses = client.send_pipelined([&first, &second], IMPLICIT_ADD_VERSIONS.0);
        let outcome: Vec<ErrorCode> = responses.iter().flat_map(codes).collect();
        assert_eq!(outcome, [ErrorCode::None; 3]);
    }
}

#[test]
fn transaction_can_begin_while_the_previous_one_is_completing() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    let mut producer = init_producer(&client, "quick", 60_000);
    for _ in 0..200 {
        assert_eq!(write_in(&client, IMPLICIT_ADD_VERSIONS.0, "quick", &producer, 0), ErrorCode::None);
        let request = EndTxnRequest {
            transactional_id: "quick".to_owned(),
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            committed: true,
        };
        let ended = client.send_version(&request, IMPLICIT_ADD_VERSIONS.1);
        assert_eq!(ended.error_code, 0);
        (producer.producer_id, producer.producer_epoch) = (ended.producer_id, ended.producer_epoch);
    }
}

#[test]
fn a_marker_that_one_partition_rejects_is_written_once_to_the_others() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 2, &[]);
    let producer = init_producer(&client, "fenced", 600_000);
    for partition in [0, 1] {
        assert_eq!(add_partition(&client, "fenced", &producer, partition), ErrorCode::None);
    }
    assert_eq!(write(&client, "fenced", &producer, 0), ErrorCode::None);
    let mut higher_epoch = BatchBuilder::new(BuilderOptions {
        producer_id: ProducerId(producer.producer_id),
        producer_epoch: ProducerEpoch(producer.producer_epoch + 1),
        base_sequence: Sequence(0),
        ..BuilderOptions::default()
    });
    higher_epoch.append(&RecordToWrite { timestamp: TimestampMs::now(), value: Some(b"v"), ..Default::default() });
    assert_eq!(client.produce("t", 1, higher_epoch.build().unwrap()).error_code, 0);
    assert_eq!(end(&client, "fenced", &producer, true), ErrorCode::None);
    let is_complete = || json(&broker, "transactions describe fenced")[0]["state"] == "CompleteCommit";
    assert!(wait_until(|| client.fetch("t", 0, 0).high_watermark > 2 || is_complete()));
    assert_eq!(client.fetch("t", 0, 0).high_watermark, 2, "one record and one marker");
    broker.wait_for_log("marker for partition t-1 has permanently failed with error INVALID_PRODUCER_EPOCH");
}

#[test]
fn a_stuck_marker_does_not_delay_other_transactions_between_the_same_brokers() {
    // The first marker must stay pending, so no timeout may expire.
    let settings = [
        "request.timeout.ms=600000",
        "broker.session.timeout.ms=600000",
        "replica.lag.time.max.ms=600000",
        "transaction.state.log.min.isr=1",
    ];
    let cluster = LocalCluster::start(3, &settings);
    let coordinator = cluster.controller();
    let (leader, paused) = (coordinator % 3 + 1, (coordinator + 1) % 3 + 1);
    cluster.tool(&format!("topics create __transaction_state --assignment {coordinator}"));
    cluster.tool(&format!("topics create t --assignment {leader}:{paused},{leader}:{coordinator}"));
    cluster.wait_until_in_sync();
    let connect_to = |id: i32| TestClient::connect(cluster.bootstrap().split(',').nth(id as usize - 1).unwrap());
    let (client, leader) = (connect_to(coordinator), connect_to(leader));
    let (stuck, other) = (init_producer(&client, "stuck", 600_000), init_producer(&client, "other", 600_000));
    assert_eq!(add_partition(&client, "stuck", &stuck, 0), ErrorCode::None);
    assert!(wait_until(|| leader.fetch("t", 0, 0).error_code == 0));
    cluster.run_ok(&format!("pause {paused}"));
    assert_eq!(end(&client, "stuck", &stuck, true), ErrorCode::None);
    assert!(wait_until(|| leader.fetch("t", 0, 1).error_code == 0), "the marker is appended");

    assert_eq!(add_partition(&client, "other", &other, 1), ErrorCode::None);
    assert_eq!(end(&client, "other", &other, true), ErrorCode::None);
    assert!(wait_until(|| end(&client, "other", &other, true) == ErrorCode::None), "the second transaction completes");
    assert_eq!(end(&client, "stuck", &stuck, true), ErrorCode::ConcurrentTransactions);
}
