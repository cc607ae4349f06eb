//! Incidents of open transactions.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use logbus_model::{ErrorCode, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::batch::BuilderOptions;
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus_wire::messages::init_producer_id::InitProducerIdRequest;
use logbus_wire::messages::list_offsets::ListOffsetsRequest;
use logbus_wire::messages::list_transactions::ListTransactionsRequest;
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use super::frontends::{Frontend, Frontends, Outcome};
use super::traffic::{Member, STEADY, Script, Traffic, batch};
use super::{HOUR_MS, start};
use crate::support::faults::{proxied_broker, rewrite_responses, when_enabled};
use crate::support::harness::wait_until;
use crate::support::test_client::TestClient;
use crate::support::tiered_broker::TieredBroker;

const TRANSACTIONAL_ID: &str = "checkout";

/// Produces three records of this age. From version 12 on, the broker adds the partition to the transaction.
fn write_in_transaction(client: &TestClient, topic: &str, (id, epoch): (i64, i16), age_ms: i64, version: i16) {
    let options = BuilderOptions {
        producer_id: ProducerId(id),
        producer_epoch: ProducerEpoch(epoch),
        base_sequence: Sequence(0),
        transactional: true,
        ..BuilderOptions::default()
    };
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch(options, 3, age_ms).into()) }];
    let topic_data = vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }];
    let transactional_id = Some(TRANSACTIONAL_ID.into());
    let request = ProduceRequest { transactional_id, acks: -1, timeout_ms: 30_000, topic_data };
    assert_eq!(client.send_version(&request, version).responses[0].partition_responses[0].error_code, 0);
}

/// Returns a new producer ID and epoch.
fn init_producer(client: &TestClient) -> (i64, i16) {
    let find = FindCoordinatorRequest { key: TRANSACTIONAL_ID.into(), key_type: 1, ..Default::default() };
    let transactional_id = Some(TRANSACTIONAL_ID.into());
    let init = InitProducerIdRequest { transactional_id, transaction_timeout_ms: 900_000, ..Default::default() };

    let mut producer = (-1, -1);
    assert!(wait_until(|| {
        // The first FindCoordinator request creates the transaction state topic.
        client.send_version(&find, 3);
        let response = client.send_version(&init, 4);
        producer = (response.producer_id, response.producer_epoch);
        response.error_code == 0
    }));
    producer
}

pub fn a_young_hanging_transaction_is_named_everywhere() -> Outcome {
    let (broker, frontends) = start();
    let _traffic = Traffic::start(&broker.bootstrap(), "g", Script { produced: |_| 0.0, ..STEADY });
    write_in_transaction(&TestClient::connect(&broker.bootstrap()), "g", (7, 0), 120_000, 11);
    let compared = frontends.agree_on(&["warn group-held-back:g", "warn hanging-transaction:g-0"]);
    let frame = frontends.run("top --once").out;
    assert!(frame.contains("g-0 has a hanging transaction") && !frame.contains("Healthy"), "{frame}");
    let out = frontends.run("transactions find-hanging").out;
    assert!(out.starts_with("No hanging transactions older than 15m") && out.contains("g-0: producer 7"), "{out}");
    assert_eq!(frontends.daemon.get("/api/clusters/c/transactions").json()["rows"][0]["state"], "Hanging");
    Some(compared)
}

#[test]
#[ignore = "slow: make test-full"]
fn a_group_is_held_back_and_told_to_skip_nothing_while_the_transaction_coordinator_is_unavailable() {
    let is_unavailable = rewrite_responses::<ListTransactionsRequest>(|response| {
        response.error_code = ErrorCode::CoordinatorNotAvailable.code();
        response.transaction_states.clear();
    });
    let (_broker, bootstrap) =
        proxied_broker(&["transaction.partition.verification.enable=false"], vec![is_unavailable]);
    let _traffic = Traffic::start(&bootstrap, "g", Script { produced: |_| 0.0, ..STEADY });
    write_in_transaction(&TestClient::connect(&bootstrap), "g", (7, 0), 120_000, 11);

    let frontends = Frontends::start(&bootstrap);
    for frontend in [Frontend::Lag, Frontend::Console] {
        let mut found = None;
        let is_held_back = wait_until(|| {
            found = frontends.read(frontend);
            found.as_ref().is_some_and(|found| found.contains("warn group-held-back:g"))
        });
        assert!(is_held_back, "{frontend:?}: {found:?}");
    }

    let out = frontends.run("lag g -o json").out;
    assert!(out.contains("an open transaction in g-0") && !out.contains("reset-offsets"), "{out}");
}

#[test]
#[ignore = "slow: make test-full"]
fn a_group_is_told_to_skip_nothing_while_the_last_stable_offset_is_unavailable() {
    const STABLE_OFFSET: i64 = 2;
    let is_unavailable = rewrite_responses::<ListOffsetsRequest>(|response| {
        let partitions = response.topics.iter_mut().filter(|topic| topic.name == "g").flat_map(|t| &mut t.partitions);
        for partition in partitions.filter(|partition| partition.offset == STABLE_OFFSET) {
            partition.error_code = ErrorCode::KafkaStorageError.code();
        }
    });
    let fails = Arc::new(AtomicBool::new(false));
    let rules = vec![when_enabled(&fails, is_unavailable)];
    let (_broker, bootstrap) = proxied_broker(&["transaction.partition.verification.enable=false"], rules);

    let client = TestClient::connect(&bootstrap);
    client.create("g", 1, &[]);
    assert_eq!(client.produce("g", 0, batch(BuilderOptions::default(), STABLE_OFFSET, 120_000)).error_code, 0);
    write_in_transaction(&client, "g", (7, 0), 120_000, 11);
    let mut member = Member::join(&bootstrap, "g", "g");
    let _traffic = Traffic::repeat(move || {
        member.commit("g", STABLE_OFFSET);
        member.poll();
    });

    let frontends = Frontends::start(&bootstrap);
    let status = || frontends.daemon.get("/api/clusters/c/status").body;
    assert!(wait_until(|| status().contains("group-held-back:g")), "{}", status());
    fails.store(true, Ordering::Relaxed);

    // A single run has no earlier evidence.
    let out = frontends.run("lag g").out;
    assert!(out.contains("its next record could not be read") && !out.contains("reset-offsets"), "{out}");

    assert!(wait_until(|| status().contains("status unknown for 1 partition")), "{}", status());
    let status = status();
    assert!(status.contains("group-held-back:g") && !status.contains("reset-offsets"), "{status}");
}

pub fn an_abandoned_transaction_holds_back_uploads() -> Outcome {
    let tiered = TieredBroker::start();
    tiered.create("t");
    write_in_transaction(&tiered.client, "t", init_producer(&tiered.client), 0, 12);
    tiered.produce_at("t", 25, TimestampMs::now() + -HOUR_MS);

    let frontends = Frontends::start(&tiered.broker.bootstrap());
    Some(frontends.agree_on(&["warn long-transaction:checkout", "warn uploads-held-back"]))
}
