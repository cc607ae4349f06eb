//! User, client ID and IP quotas, as clients observe them. To stay reliable, durations are only compared with a lower
//! bound or with a much longer time.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasRequestEntityData, AlterClientQuotasRequestEntryData, OpData,
};
use logbus_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use logbus_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest, CreateTopicsResponse};
use logbus_wire::messages::delete_topics::DeleteTopicsRequest;
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use logbus_wire::messages::metadata::MetadataRequest;
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};

use crate::support::harness::{Broker, test_timeout, wait_until};
use crate::support::http::get;
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::{TestClient, batch_of};

/// Sets or removes a quota.
fn set(client: &TestClient, kind: &str, name: Option<&str>, key: &str, value: Option<f64>) {
    let part = AlterClientQuotasRequestEntityData { entity_type: kind.into(), entity_name: name.map(str::to_owned) };
    let op = OpData { key: key.into(), value: value.unwrap_or_default(), remove: value.is_none() };
    let entries = vec![AlterClientQuotasRequestEntryData { entity: vec![part], ops: vec![op] }];
    let response = client.send(&AlterClientQuotasRequest { entries, validate_only: false });
    assert_eq!(response.entries[0].error_code, 0, "{response:?}");
}

fn produce(client: &TestClient, acks: i16, bytes: usize) -> ProduceResponse {
    let records = Some(batch_of(&vec![b'x'; bytes], TimestampMs::now()).into());
    let partition_data = vec![PartitionProduceData { index: 0, records }];
    let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..TopicProduceData::default() }];
    let response =
        client.send_version(&ProduceRequest { acks, timeout_ms: 30_000, topic_data, ..Default::default() }, 9);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0, "{response:?}");
    response
}

fn fetch(client: &TestClient, fetch_offset: i64) -> FetchResponse {
    let partition = FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..FetchPartition::default() };
    let topics = vec![FetchTopic { topic: "t".into(), partitions: vec![partition], ..FetchTopic::default() }];
    client.send_version(&FetchRequest { max_wait_ms: 500, min_bytes: 1, topics, ..FetchRequest::default() }, 12)
}

fn millis(ms: i32) -> Duration {
    Duration::from_millis(ms.unsigned_abs().into())
}

#[test]
fn producer_over_its_quota_gets_the_response_and_is_then_muted_unlike_other_clients() {
    let broker = Broker::start();
    let [greedy, other] = ["greedy", "other"].map(|id| TestClient::with_client_id(id, &broker.bootstrap()));
    other.create("t", 1, &[]);
    assert_eq!(produce(&greedy, -1, 400_000).throttle_time_ms, 0, "no quota");
    set(&other, "client-id", Some("greedy"), "producer_byte_rate", Some(20_000.0));
    let is_throttled = wait_until(|| produce(&greedy, -1, 250_000).throttle_time_ms > 0);
    assert!(is_throttled, "the quota is not enforced");
    let sent_at = Instant::now();
    let throttle_time = millis(produce(&greedy, -1, 40_000).throttle_time_ms);
    let received_at = Instant::now();
    assert!(throttle_time > Duration::from_secs(1), "{throttle_time:?}");
    assert_eq!(produce(&other, -1, 400_000).throttle_time_ms, 0, "another client");
    let page = get(&broker, "/metrics").body;
    for metric in ["kafka_server_quota_throttle_time", "kafka_server_quota_byte_rate", "logbus_server_quota_limit"] {
        let labels = "{resource=\"Produce\",user=\"\",clientId=\"greedy\"}";
        assert!(page.contains(&format!("\n{metric}{labels} ")), "{metric}:\n{page}");
    }
    assert!(!page.contains("clientId=\"other\""), "only clients with a quota have metrics");
    greedy.send(&MetadataRequest::default());
    // The broker's throttle time started between `sent_at` and `received_at`.
    assert!(
        sent_at.elapsed() >= throttle_time,
        "a request was served before the throttle time of {throttle_time:?} ended"
    );
    assert!(
        received_at - sent_at < throttle_time + Duration::from_secs(30),
        "the response was sent before the throttle time ended"
    );
    set(&other, "client-id", Some("greedy"), "producer_byte_rate", None);
    assert!(wait_until(|| produce(&greedy, -1, 1).throttle_time_ms == 0), "the quota is removed");
}

#[test]
fn consumer_over_its_quota_is_delayed_and_misses_no_records() {
    let broker = Broker::with(&["quota.window.num=3"]);
    let (slow, other) =
        (TestClient::with_client_id("slow", &broker.bootstrap()), TestClient::connect(&broker.bootstrap()));
    other.create("t", 1, &[]);
    (0..6).for_each(|_| drop(produce(&other, -1, 10_000)));
    set(&other, "client-id", None, "consumer_byte_rate", Some(10_000.0));
    // The broker applies the quota shortly after it responds.
    assert!(wait_until(|| fetch(&slow, 0).throttle_time_ms > 0));
    let mut offset = 0;
    let done = wait_until(|| {
        let response = fetch(&slow, offset);
        let Some(topic) = response.responses.first() else {
            assert!(response.throttle_time_ms > 0 && response.error_code == 0, "{response:?}");
            return false;
        };
        let records = topic.partitions[0].records.as_ref().map_or(0, |records| records.len());
        assert!(records <= 21_000, "{records} bytes are more than two seconds of the quota");
        offset += records as i64 / 10_000;
        offset == 6
    });
    assert!(done, "at offset {offset}");
}

#[test]
fn producer_with_acks_0_is_throttled_too() {
    let broker = Broker::with(&["quota.window.num=2"]);
    let (silent, other) =
        (TestClient::with_client_id("silent", &broker.bootstrap()), TestClient::connect(&broker.bootstrap()));
    other.create("t", 1, &[]);
    set(&other, "user", None, "producer_byte_rate", Some(100_000.0));
    assert!(wait_until(|| produce(&other, -1, 90_000).throttle_time_ms > 0), "the default user quota applies");
    // Use a raw socket, because a request without a response cannot be awaited.
    let mut stream = TcpStream::connect(broker.bootstrap()).unwrap();
    stream.set_read_timeout(Some(test_timeout())).unwrap();
    drop(silent);
    let sent_at = Instant::now();
    stream.write_all(&produce_with_acks_0(300_000)).unwrap();
    stream.write_all(&API_VERSIONS_REQUEST).unwrap();
    stream.read_exact(&mut [0; 4]).unwrap();
    assert!(sent_at.elapsed() >= Duration::from_secs(1), "{:?}", sent_at.elapsed());
}

/// ApiVersions v0: length; API key 18, version 0; correlation id; no client id.
const API_VERSIONS_REQUEST: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff];

/// Encodes a Produce request with acks=0, including the length prefix.
fn produce_with_acks_0(bytes: usize) -> Vec<u8> {
    use logbus_wire::schema::Message as _;
    let records = Some(batch_of(&vec![b'x'; bytes], TimestampMs::now()).into());
    let partition_data = vec![PartitionProduceData { index: 0, records }];
    let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..TopicProduceData::default() }];
    let request = ProduceRequest { acks: 0, timeout_ms: 30_000, topic_data, ..Default::default() };
    let head = [0u8, 0, 0, 8, 0, 0, 0, 2, 0xff, 0xff];
    let whole = [&head[..], &request.to_bytes(8)].concat();
    [&(whole.len() as u32).to_be_bytes()[..], &whole].concat()
}

#[test]
fn request_percentage_quota_is_enforced() {
    let broker = Broker::start();
    let (busy, other) =
        (TestClient::with_client_id("busy", &broker.bootstrap()), TestClient::connect(&broker.bootstrap()));
    set(&other, "client-id", Some("busy"), "request_percentage", Some(0.000_001));
    let throttle_time = || busy.send_version(&MetadataRequest::default(), 12).throttle_time_ms;
    assert!(wait_until(|| throttle_time() > 0), "the quota is not enforced");
    let sent_at = Instant::now();
    let throttle_ms = throttle_time();
    assert!((1..=1_000).contains(&throttle_ms), "{throttle_ms}");
    throttle_time();
    assert!(
        sent_at.elapsed() >= millis(throttle_ms),
        "a request was served before the throttle time of {throttle_ms} ms ended"
    );
    assert_eq!(other.send_version(&MetadataRequest::default(), 12).throttle_time_ms, 0);
}

fn create(client: &TestClient, name: &str, num_partitions: i32, version: i16) -> CreateTopicsResponse {
    let topic = CreatableTopic { name: name.into(), num_partitions, replication_factor: 1, ..Default::default() };
    client.send_version(&CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, validate_only: false }, version)
}

#[test]
fn controller_mutation_quota_is_shared_across_brokers() {
    const REFUSED: i16 = ErrorCode::ThrottlingQuotaExceeded.code();
    let cluster = LocalCluster::start(3, &["controller.quota.window.num=20"]);
    let brokers: Vec<&str> = cluster.bootstrap().split(',').collect();
    let clients: Vec<TestClient> = brokers.iter().map(|broker| TestClient::with_client_id("builder", broker)).collect();
    let [first, second, third] = clients.as_slice() else { panic!("{brokers:?}") };
    assert_eq!(create(first, "before", 100, 7).topics[0].error_code, 0, "no quota");
    set(first, "client-id", Some("builder"), "controller_mutation_rate", Some(1.0));
    let made = create(first, "large", 100, 7);
    assert_eq!((made.topics[0].error_code, made.throttle_time_ms), (0, 0), "a burst may exceed the quota once");
    for client in [second, third] {
        let refused = create(client, "refused", 1, 7);
        assert_eq!(refused.topics[0].error_code, REFUSED);
        assert!((40_000..=80_000).contains(&refused.throttle_time_ms), "{}", refused.throttle_time_ms);
    }
    // These connections are now muted, but new connections of the same client are served. A client whose request
    // version predates THROTTLING_QUOTA_EXCEEDED still gets its topic.
    let old = create(&TestClient::with_client_id("builder", brokers[1]), "old", 1, 5);
    assert_eq!(old.topics[0].error_code, 0);
    assert!(old.throttle_time_ms > 0);
    let again = TestClient::with_client_id("builder", brokers[0]);
    let more = CreatePartitionsTopic { name: "old".into(), count: 2, assignments: None };
    let grown = again
        .send_version(&CreatePartitionsRequest { topics: vec![more], timeout_ms: 30_000, validate_only: false }, 3);
    assert_eq!(grown.results[0].error_code, REFUSED);
    let again = TestClient::with_client_id("builder", brokers[2]);
    let gone = DeleteTopicsRequest { topic_names: vec!["old".into()], timeout_ms: 30_000, ..Default::default() };
    assert_eq!(again.send_version(&gone, 5).responses[0].error_code, REFUSED);
    assert_eq!(create(&TestClient::with_client_id("other", brokers[1]), "other", 1, 7).topics[0].error_code, 0);
}

/// Returns `true` if the broker responds on a new connection, and `false` if it closes it.
fn accepts_connection(broker: &Broker) -> bool {
    let mut stream = TcpStream::connect(broker.bootstrap()).unwrap();
    stream.set_read_timeout(Some(test_timeout())).unwrap();
    // The broker may have closed already.
    let _ = stream.write_all(&API_VERSIONS_REQUEST);
    stream.read_exact(&mut [0; 4]).is_ok()
}

#[test]
fn connection_creation_rate_rejects_new_connections_and_keeps_existing_ones() {
    let broker = Broker::with(&["quota.window.num=2"]);
    let client = TestClient::connect(&broker.bootstrap());
    set(&client, "ip", None, "connection_creation_rate", Some(1_000_000.0));
    assert!(wait_until(|| accepts_connection(&broker)));
    set(&client, "ip", Some("127.0.0.1"), "connection_creation_rate", Some(1.0));
    assert!(wait_until(|| !accepts_connection(&broker)), "no connection was rejected");
    client.send(&MetadataRequest::default());
    set(&client, "ip", Some("127.0.0.1"), "connection_creation_rate", None);
    assert!(wait_until(|| accepts_connection(&broker)), "the high default quota applies again");
}

#[test]
fn listener_has_its_own_max_connections() {
    let broker = Broker::with(&["listener.name.plaintext.max.connections=1"]);
    let first = TestClient::connect(&broker.bootstrap());
    let mut second = TcpStream::connect(broker.bootstrap()).unwrap();
    second.write_all(&API_VERSIONS_REQUEST).unwrap();
    second.set_read_timeout(Some(Duration::from_millis(300))).unwrap();
    assert!(second.read_exact(&mut [0; 4]).is_err(), "only one connection is allowed");
    first.send(&MetadataRequest::default());
    drop(first);
    second.set_read_timeout(Some(test_timeout())).unwrap();
    second.read_exact(&mut [0; 4]).unwrap();
}
