//! Producer ids and transactions.

use logbus_broker::runtime::security::origin::ListenerRole::Broker;
use logbus_model::{ProducerEpoch, ProducerId, Sequence, TimestampMs, Uuid};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use logbus_wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use logbus_wire::messages::describe_transactions::DescribeTransactionsRequest;
use logbus_wire::messages::end_txn::EndTxnRequest;
use logbus_wire::messages::init_producer_id::InitProducerIdRequest;
use logbus_wire::messages::list_transactions::ListTransactionsRequest;
use logbus_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use logbus_wire::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};

use super::{Probe, codes, join, probe, probe_with};

/// A producer id that was never assigned.
const UNKNOWN_PRODUCER: i64 = 987_654;

/// Returns a request for a producer id.
pub fn init(transactional_id: Option<&str>) -> InitProducerIdRequest {
    InitProducerIdRequest {
        transactional_id: transactional_id.map(str::to_owned),
        transaction_timeout_ms: 60_000,
        ..InitProducerIdRequest::default()
    }
}

fn add(topics: &[&str], version: i16) -> AddPartitionsToTxnRequest {
    let topic = |name: &&str| AddPartitionsToTxnTopic { name: (*name).into(), partitions: vec![0] };
    let topics: Vec<_> = topics.iter().map(topic).collect();
    if version < 4 {
        return AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: "m-txn".into(),
            v3_and_below_producer_id: UNKNOWN_PRODUCER,
            v3_and_below_topics: topics,
            ..AddPartitionsToTxnRequest::default()
        };
    }
    let transaction = AddPartitionsToTxnTransaction {
        transactional_id: "m-txn".into(),
        producer_id: UNKNOWN_PRODUCER,
        verify_only: true,
        topics,
        ..AddPartitionsToTxnTransaction::default()
    };
    AddPartitionsToTxnRequest { transactions: vec![transaction], ..AddPartitionsToTxnRequest::default() }
}

/// Returns a batch from a transaction that was never started.
fn batch() -> Vec<u8> {
    let mut builder = BatchBuilder::new(BuilderOptions {
        producer_id: ProducerId(UNKNOWN_PRODUCER),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(0),
        transactional: true,
        ..BuilderOptions::default()
    });
    let timestamp = TimestampMs(1_700_000_000_000);
    builder.append(&RecordToWrite { timestamp, value: Some(b"value"), ..RecordToWrite::default() });
    builder.build().unwrap()
}

pub fn probes() -> Vec<Probe> {
    vec![
        probe(Broker, 4, "idempotent", |_| init(None)),
        probe(Broker, 4, "transactional", |_| init(Some("m-txn"))),
        probe(Broker, 3, "known", |_| add(&["m-topic"], 3)),
        probe(Broker, 3, "both", |_| add(&["m-topic", "m-none"], 3)),
        probe(Broker, 3, "internal", |_| add(&["m-topic", "__consumer_offsets"], 3)),
        probe(Broker, 5, "leader", |_| add(&["m-topic"], 5)),
        probe(Broker, 4, "nobody", |_| AddOffsetsToTxnRequest {
            transactional_id: "m-txn".into(),
            producer_id: UNKNOWN_PRODUCER,
            producer_epoch: 0,
            group_id: "m-group".into(),
        }),
        probe(Broker, 4, "nobody", |_| EndTxnRequest {
            transactional_id: "m-txn".into(),
            producer_id: UNKNOWN_PRODUCER,
            producer_epoch: 0,
            committed: false,
        }),
        probe(Broker, 1, "unknown", |_| {
            let topics = vec![WritableTxnMarkerTopic { name: "m-none".into(), partition_indexes: vec![0] }];
            let marker = WritableTxnMarker { producer_id: UNKNOWN_PRODUCER, topics, ..WritableTxnMarker::default() };
            WriteTxnMarkersRequest { markers: vec![marker] }
        }),
        probe(Broker, 3, "unknown", |_| {
            let partition = TxnOffsetCommitRequestPartition::default();
            let topic = |name: &str| TxnOffsetCommitRequestTopic {
                name: name.into(),
                topic_id: Uuid::ZERO,
                partitions: vec![partition.clone()],
            };
            TxnOffsetCommitRequest {
                transactional_id: "m-txn".into(),
                group_id: "m-group".into(),
                producer_id: UNKNOWN_PRODUCER,
                topics: vec![topic("m-none")],
                ..TxnOffsetCommitRequest::default()
            }
        }),
        probe_with(
            Broker,
            0,
            "both",
            |_| DescribeTransactionsRequest { transactional_ids: vec!["m-txn".into(), "m-none".into()] },
            |response| join(response.transaction_states.iter().map(|state| state.error_code.to_string())),
        ),
        probe_with(
            Broker,
            0,
            "all",
            |_| ListTransactionsRequest::default(),
            |response| {
                let ids = response.transaction_states.iter().map(|state| state.transactional_id.clone());
                join([codes(response)].into_iter().chain(ids))
            },
        ),
        probe(Broker, 9, "transaction", |_| {
            use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
            let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch().into()) }];
            let topic = TopicProduceData { name: "m-none".into(), partition_data, ..TopicProduceData::default() };
            let transactional_id = Some("m-txn".to_owned());
            ProduceRequest { transactional_id, acks: -1, timeout_ms: 30_000, topic_data: vec![topic] }
        }),
    ]
}
