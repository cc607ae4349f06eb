//! Consumer, share and streams groups over the wire, and in the commands. `tests/suites/groups` has the tests with real clients.

use std::ops::RangeInclusive;

use logbus_model::{ErrorCode, TimestampMs, Uuid};
use logbus_wire::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus_wire::messages::share_fetch::{AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest};
use logbus_wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use logbus_wire::messages::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, Subtopology, TopicInfo, Topology};

use crate::support::harness::{Broker, command_result, logbus, wait_until};
use crate::support::http::get;
use crate::support::share_member::{ACCEPT, RELEASE};
use crate::support::test_client::{TestClient, batch_of};

pub(super) fn tool(broker: &Broker, words: &str) -> String {
    let ran = command_result(logbus(words.split(' ')).args(["-b", &broker.bootstrap()]).output().unwrap());
    assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
    ran.out
}

/// Starts a broker whose topic `t` has one partition with five records.
fn start() -> (Broker, TestClient) {
    let broker = Broker::with(&[
        "offsets.topic.num.partitions=1",
        "share.coordinator.state.topic.num.partitions=1",
        "group.streams.initial.rebalance.delay.ms=0",
    ]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    for _ in 0..5 {
        assert_eq!(client.produce("t", 0, batch_of(b"v", TimestampMs::now())).error_code, 0);
    }
    let find = FindCoordinatorRequest { coordinator_keys: vec!["g".into()], ..Default::default() };
    assert!(wait_until(|| client.send(&find).coordinators[0].error_code == 0));
    (broker, client)
}

pub(super) fn consumer_join() -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 600_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}

#[test]
fn a_consumer_group_keeps_its_offsets_and_members_across_a_crash() {
    let (mut broker, client) = start();
    let read = tool(&broker, "consume t -g g -X group.protocol=consumer --from-beginning -n 3");
    assert_eq!(read.lines().count(), 3);
    let epoch = client.send(&consumer_join()).member_epoch;
    broker.wait_for_log("(reason: member m joined with the consumer protocol)");
    broker.kill();
    broker.restart();

    let client = TestClient::connect(&broker.bootstrap());
    let heartbeat = ConsumerGroupHeartbeatRequest { member_epoch: epoch, ..consumer_join() };
    assert!(wait_until(|| client.send(&heartbeat).assignment.is_some_and(|a| a.topic_partitions.len() == 1)));
    assert_eq!(tool(&broker, "groups describe g -o csv --columns topic,p,committed --no-headers"), "t,0,3\n");
    assert!(tool(&broker, "explain group g --sample 0s").contains("is Stable with 1 member (consumer protocol)"));
}

#[test]
fn a_disabled_consumer_protocol_names_the_command_that_enables_it() {
    let (broker, client) = start();
    tool(&broker, "features downgrade group.version=0 --execute");
    assert!(wait_until(|| client.send(&consumer_join()).error_code == ErrorCode::UnsupportedVersion.code()));
    let message = client.send(&consumer_join()).error_message.unwrap();
    let command = message.split('`').nth(1).unwrap().strip_prefix("logbus ").unwrap();
    tool(&broker, command);
    assert!(wait_until(|| client.send(&consumer_join()).error_code == 0));
}

/// A member of share group `g`, which reads `t`.
struct ShareMember {
    client: TestClient,
    topic_id: Uuid,
    session_epoch: i32,
}

impl ShareMember {
    fn join(broker: &Broker) -> ShareMember {
        let client = TestClient::connect(&broker.bootstrap());
        let join = ShareGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: "AAAAAAAAAAAAAAAAAAAAAg".into(),
            subscribed_topic_names: Some(vec!["t".into()]),
            ..Default::default()
        };
        let mut topic_id = None;
        assert!(wait_until(|| {
            topic_id = client.send(&join).assignment.and_then(|a| Some(a.topic_partitions.first()?.topic_id));
            topic_id.is_some()
        }));
        ShareMember { client, topic_id: topic_id.unwrap(), session_epoch: 0 }
    }

    /// Acknowledges records, then fetches until some arrive. Returns their offsets with their delivery counts.
    fn fetch(&mut self, acknowledged: &[(RangeInclusive<i64>, i8)]) -> Vec<(i64, i16)> {
        let batch = |(offsets, kind): &(RangeInclusive<i64>, i8)| AcknowledgementBatch {
            first_offset: *offsets.start(),
            last_offset: *offsets.end(),
            acknowledge_types: vec![*kind],
        };
        let (mut batches, mut records) = (acknowledged.iter().map(batch).collect(), Vec::new());
        assert!(wait_until(|| {
            let partition =
                FetchPartition { partition_index: 0, acknowledgement_batches: std::mem::take(&mut batches) };
            let response = self.client.send(&ShareFetchRequest {
                group_id: Some("g".into()),
                member_id: Some("AAAAAAAAAAAAAAAAAAAAAg".into()),
                share_session_epoch: self.session_epoch,
                max_wait_ms: 100,
                min_bytes: 1,
                max_records: 100,
                batch_size: 100,
                topics: vec![FetchTopic { topic_id: self.topic_id, partitions: vec![partition] }],
                ..Default::default()
            });
            self.session_epoch += 1;
            for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
                assert_eq!((response.error_code, partition.acknowledge_error_code), (0, 0));
                for acquired in &partition.acquired_records {
                    records
                        .extend((acquired.first_offset..=acquired.last_offset).map(|o| (o, acquired.delivery_count)));
                }
            }
            !records.is_empty()
        }));
        records
    }
}

#[test]
fn a_share_group_reports_its_deliveries_and_never_repeats_an_accepted_record() {
    let (mut broker, _client) = start();
    tool(&broker, "configs set --group g share.auto.offset.reset=earliest");
    let mut member = ShareMember::join(&broker);
    assert_eq!(member.fetch(&[]), [(0, 1), (1, 1), (2, 1), (3, 1), (4, 1)]);
    assert_eq!(member.fetch(&[(0..=1, ACCEPT), (2..=2, RELEASE), (3..=4, ACCEPT)]), [(2, 2)]);

    let lag: serde_json::Value = serde_json::from_str(&tool(&broker, "lag g --sample 0s -o json")).unwrap();
    let expected = serde_json::json!({"in_flight": 3, "acquired": 1, "redelivered": 1});
    assert_eq!((&lag["data"][0]["lag"], &lag["data"][0]["deliveries"]), (&1.into(), &expected));
    assert!(tool(&broker, "explain group g --sample 0s").contains("Topic t: 3 in flight, 1 redelivered."));
    let metrics = get(&broker, "/metrics").body;
    assert!(metrics.contains(r#"logbus_share_partition_acquired_records{group="g",topic="t",partition="0"} 1"#));

    broker.kill();
    broker.restart();
    assert_eq!(ShareMember::join(&broker).fetch(&[]), [(2, 2)]);
}

#[test]
fn a_streams_group_gets_its_changelog_topic_and_then_its_tasks() {
    let (broker, client) = start();
    let subtopology = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["t".into()],
        state_changelog_topics: vec![TopicInfo { name: "g-counts-changelog".into(), ..Default::default() }],
        ..Default::default()
    };
    let join = StreamsGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 600_000,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some("p".into()),
        ..Default::default()
    };
    assert!(wait_until(|| client.send(&join).active_tasks.is_some_and(|tasks| !tasks.is_empty())));
    assert_eq!(tool(&broker, "topics list -o name"), "g-counts-changelog\nt\n");
    assert!(tool(&broker, "explain group g --sample 0s").contains("is Stable with 1 member (streams protocol)"));
    assert_eq!(client.send(&consumer_join()).error_code, ErrorCode::GroupIdNotFound.code());
}
