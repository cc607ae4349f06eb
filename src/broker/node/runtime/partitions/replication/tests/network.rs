//! Tests the fetcher against a mock leader on a real socket.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::runtime::partitions::replicas::Placement;
use crate::runtime::storage::log_dirs::LogDirs;
use logbus_client::Security;
use logbus_log::files::MetaProperties;
use logbus_state::metadata::MetadataLoader;
use logbus_wire::api::ApiKey;
use logbus_wire::codec::Reader;
use logbus_wire::header::{RequestHeader, write_response_header};
use logbus_wire::messages::api_versions::{ApiVersion, ApiVersionsResponse};
use logbus_wire::messages::fetch::{
    EpochEndOffset, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData,
};
use logbus_wire::messages::list_offsets::{
    ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use logbus_wire::records::metadata::{BrokerEndpoint, MetadataRecord, RegisterBrokerRecord};
use logbus_wire::schema::Message;

/// Number of polls, a few milliseconds apart, before a test fails. This adds up to minutes, which only a hung test
/// reaches.
const POLLS: i32 = 20_000;

/// How the mock leader handles requests.
#[derive(Clone, Copy, PartialEq)]
enum Behavior {
    Serves,
    /// Closes each connection at its first fetch.
    Disconnects,
    /// Stops responding on the connection of the next fetch, without closing it.
    DropsOneConnection,
    /// Delays each fetch response, as a slow link does.
    Slow,
    /// Serves like logbus. The others serve like Apache Kafka, which knows no synced offset.
    AcceptsSyncedOffsets,
}

struct Leader {
    partition: Arc<Partition>,
    behavior: Arc<Mutex<Behavior>>,
    accepted_connections: AtomicUsize,
}

impl Leader {
    async fn serve(self: Arc<Self>, listener: TcpListener) {
        while let Ok((stream, _)) = listener.accept().await {
            self.accepted_connections.fetch_add(1, Ordering::Relaxed);
            let leader = Arc::clone(&self);
            logbus_tasks::spawn(async move { leader.connection(stream).await });
        }
    }

    async fn connection(&self, mut stream: TcpStream) {
        while let Ok(len) = stream.read_u32().await {
            let mut frame = vec![0; len as usize];
            stream.read_exact(&mut frame).await.unwrap();
            let mut input = Reader::new(frame.into());
            let header = RequestHeader::read(&mut input).unwrap();
            let key = ApiKey::ALL.iter().copied().find(|key| key.code() == header.api_key).unwrap();
            let version = header.api_version;
            let mut out = vec![0; 4];
            write_response_header(&mut out, key, version, header.correlation_id);
            match key {
                ApiKey::ApiVersions => Self::versions().write(&mut out, version),
                ApiKey::Fetch if *self.behavior.lock() == Behavior::Disconnects => return,
                ApiKey::Fetch if *self.behavior.lock() == Behavior::DropsOneConnection => {
                    *self.behavior.lock() = Behavior::Serves;
                    std::future::pending().await
                }
                ApiKey::Fetch => {
                    let is_slow = *self.behavior.lock() == Behavior::Slow;
                    if is_slow {
                        tokio::time::sleep(Duration::from_millis(250)).await;
                    }
                    let request = FetchRequest::read(&mut input, version).unwrap();
                    let accepts_synced_offsets = *self.behavior.lock() == Behavior::AcceptsSyncedOffsets;
                    let is_ahead = request.topics.iter().flat_map(|t| &t.partitions).any(|p| p.synced_offset >= 0);
                    assert!(accepts_synced_offsets || !(is_ahead || request.is_sync_report));
                    if request.is_sync_report {
                        self.read(&request);
                        continue;
                    }
                    FetchResponse { accepts_synced_offsets, ..self.fetch(&request).await }.write(&mut out, version);
                }
                ApiKey::ListOffsets => {
                    let request = ListOffsetsRequest::read(&mut input, version).unwrap();
                    self.list_offsets(&request).write(&mut out, version);
                }
                key => panic!("{key} is not served"),
            }
            let length = (out.len() - 4) as u32;
            out[..4].copy_from_slice(&length.to_be_bytes());
            if stream.write_all(&out).await.is_err() {
                // The follower disconnected.
                return;
            }
        }
    }

    fn versions() -> ApiVersionsResponse {
        let one = |key: ApiKey, range: std::ops::RangeInclusive<i16>| ApiVersion {
            api_key: key.code(),
            min_version: *range.start(),
            max_version: *range.end(),
        };
        let api_keys = vec![
            one(ApiKey::ApiVersions, 0..=4),
            one(ApiKey::Fetch, FetchRequest::VERSIONS),
            one(ApiKey::ListOffsets, ListOffsetsRequest::VERSIONS),
        ];
        ApiVersionsResponse { api_keys, ..ApiVersionsResponse::default() }
    }

    /// Serves a fetch without a session, and waits briefly if there are no records.
    async fn fetch(&self, request: &FetchRequest) -> FetchResponse {
        let first = self.read(request);
        let has_data =
            first.iter().flat_map(|topic| &topic.partitions).any(|p| p.records.is_some() || p.error_code != 0);
        let responses = if has_data {
            first
        } else {
            tokio::time::sleep(Duration::from_millis(10)).await;
            self.read(request)
        };
        FetchResponse { responses, ..FetchResponse::default() }
    }

    fn read(&self, request: &FetchRequest) -> Vec<FetchableTopicResponse> {
        let topics = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|requested| {
                let read = self.partition.read(&ReadRequest {
                    offset: Offset(requested.fetch_offset),
                    max_bytes: requested.partition_max_bytes as usize,
                    at_least_one: true,
                    isolation: Isolation::Replica,
                    current_epoch: LeaderEpoch(requested.current_leader_epoch),
                    last_fetched_epoch: LeaderEpoch(requested.last_fetched_epoch),
                    leader_only: true,
                    follower: Some(FollowerRead {
                        id: BrokerId(request.replica_state.replica_id),
                        broker_epoch: request.replica_state.replica_epoch,
                        synced_offset: (requested.synced_offset >= 0).then_some(Offset(requested.synced_offset)),
                        log_start: Offset(requested.log_start_offset),
                        standing: ReplicaEligibility { epoch: Some(1), active: true, demoted: false },
                        now: NOW,
                    }),
                });
                match read {
                    Ok(read) => {
                        let diverging = read.diverging.map_or_else(EpochEndOffset::default, |(epoch, end)| {
                            EpochEndOffset { epoch: epoch.get(), end_offset: end.get() }
                        });
                        let records = read.records.map(|slice| {
                            let mut bytes = vec![0; slice.len];
                            slice.read_exact_at(&mut bytes, 0).unwrap();
                            Bytes::from(bytes)
                        });
                        PartitionData {
                            high_watermark: read.high_watermark.get(),
                            log_start_offset: read.log_start.get(),
                            diverging_epoch: diverging,
                            records,
                            ..PartitionData::default()
                        }
                    }
                    Err(code) => PartitionData { error_code: code.code(), ..PartitionData::default() },
                }
            });
            FetchableTopicResponse { topic_id: topic.topic_id, partitions: partitions.collect(), ..Default::default() }
        });
        topics.collect()
    }

    fn list_offsets(&self, request: &ListOffsetsRequest) -> ListOffsetsResponse {
        let requested = &request.topics[0].partitions[0];
        let inner = self.partition.lock();
        let offset = if requested.timestamp == -1 { inner.log.end_offset() } else { inner.log.start_offset() };
        let partition = ListOffsetsPartitionResponse { offset: offset.get(), ..Default::default() };
        let topic = ListOffsetsTopicResponse { name: request.topics[0].name.clone(), partitions: vec![partition] };
        ListOffsetsResponse { topics: vec![topic], ..Default::default() }
    }
}

/// A mock leader on a socket, and a follower with its fetchers.
struct Pair {
    leader: Arc<Leader>,
    node: Node,
    follower: Arc<Partition>,
    replicas: Arc<Replicas>,
    replication: Arc<Replication>,
    _root: tempfile::TempDir,
}

async fn pair_over_a_socket() -> Pair {
    pair_with(None).await
}

/// Only the test syncs the follower, whose flusher has no threads.
async fn pair_with(flush_messages: Option<u64>) -> Pair {
    let first = assignment(1, 0, 0, &[1, 2]);
    let node = Node::new(1, first.clone(), config(1, None));
    let leader = Arc::new(Leader {
        partition: Arc::clone(&node.partition),
        behavior: Arc::new(Mutex::new(Behavior::Serves)),
        accepted_connections: AtomicUsize::new(0),
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    logbus_tasks::spawn(Arc::clone(&leader).serve(listener));

    let root = tempfile::tempdir().unwrap();
    let me = BrokerId(2);
    let meta =
        MetaProperties { cluster_id: "c".to_owned(), node_id: me, directory_id: Some(Uuid(1000)), other: Vec::new() };
    meta.write(root.path()).unwrap();
    let dirs = LogDirs::open(&[root.path().to_owned()], root.path(), me, "c").unwrap();
    let replicas = Replicas::with_flushers(me, dirs, None, |dir, _| Flusher::new(dir.path(), 0));
    let name = node.partition.name().clone();
    let config = Arc::new(config(1, flush_messages));
    replicas.place(Placement {
        name,
        topic_id: Uuid(7),
        assignment: first,
        directory: None,
        is_given_up: false,
        config,
    });
    let follower = replicas.by_id(Uuid(7), 0).unwrap();

    let mut loader = MetadataLoader::default();
    for id in [1, 2] {
        let endpoint =
            BrokerEndpoint { name: "PLAINTEXT".into(), host: "127.0.0.1".into(), port, security_protocol: 0 };
        let record =
            RegisterBrokerRecord { broker_id: id, broker_epoch: 1, end_points: vec![endpoint], ..Default::default() };
        let record = MetadataRecord::RegisterBrokerRecord(record);
        loader.load(Offset(i64::from(id)), LeaderEpoch(1), &record).unwrap();
    }
    let image = (*loader.publish().unwrap().new).clone();
    let metadata = MetadataCache::new("c", image);
    let settings = ReplicationSettings {
        me,
        listener: "PLAINTEXT".to_owned(),
        fetchers: 1,
        wait_max_ms: 100,
        min_bytes: 1,
        response_max_bytes: 1 << 20,
        partition_max_bytes: 1 << 20,
        backoff_ms: 50,
        socket_timeout: Duration::from_hours(1),
    };
    let replication = Replication::with_security(settings, Security::default(), Arc::clone(&replicas), metadata);
    replication.follow(&follower, BrokerId(1), LeaderEpoch(0));
    Pair { leader, node, follower, replicas, replication, _root: root }
}

impl Pair {
    /// Appends a record on the leader, and waits until the follower's log ends at `follower_end`.
    async fn replicate(&self, follower_end: i64) {
        self.node.produce(b"a", Acks::All).unwrap();
        self.wait_for_follower(follower_end).await;
    }

    async fn wait_for_follower(&self, follower_end: i64) {
        for _ in 0..POLLS {
            tokio::time::sleep(Duration::from_millis(30)).await;
            if self.follower.lock().log.end_offset() == Offset(follower_end) {
                return;
            }
        }
        panic!("the follower's log ends at {}", self.follower.lock().log.end_offset());
    }

    /// Waits until the follower has the leader's log, and both know that it is committed.
    async fn wait_in_sync(&self) {
        let ends = |partition: &Partition| {
            let inner = partition.lock();
            (inner.log.end_offset(), inner.state.high_watermark())
        };
        for _ in 0..POLLS {
            let leader = ends(&self.node.partition);
            let follower = ends(&self.follower);
            if leader == follower && leader.0 == leader.1 {
                return;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        panic!("leader {:?}, follower {:?}", ends(&self.node.partition), ends(&self.follower));
    }
}

#[tokio::test]
async fn fetcher_keeps_the_follower_in_sync_until_stopped() {
    let pair = pair_over_a_socket().await;
    pair.node.produce(b"before it begins", Acks::All).unwrap();
    pair.replication.start();
    pair.wait_in_sync().await;
    for n in 0..50u8 {
        pair.node.produce(&[n; 100], Acks::All).unwrap();
    }
    pair.wait_in_sync().await;
    pair.replication.leave((Uuid(7), 0));
    assert_eq!(pair.replication.followed(), 0);
    pair.replication.shutdown().await;
    pair.node.produce(b"after", Acks::Leader).unwrap();
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert_eq!(pair.follower.lock().log.end_offset(), Offset(51));
}

#[tokio::test]
async fn a_follower_fetches_ahead_of_its_syncs_and_acknowledges_nothing_before_them() {
    let pair = pair_with(Some(1)).await;
    *pair.leader.behavior.lock() = Behavior::AcceptsSyncedOffsets;
    pair.replication.start();
    for end in 1..=3 {
        pair.replicate(end).await;
    }
    assert_eq!(pair.node.partition.lock().state.high_watermark(), Offset(0));

    pair.follower.sync(NOW, |_| Ok(())).unwrap();
    pair.wait_in_sync().await;
    pair.replication.shutdown().await;
}

#[tokio::test]
async fn a_follower_of_apache_kafka_fetches_again_only_after_its_sync() {
    let pair = pair_with(Some(1)).await;
    pair.replication.start();
    pair.replicate(1).await;
    pair.replicate(1).await;
    assert_eq!(pair.node.partition.lock().state.high_watermark(), Offset(0));

    pair.follower.sync(NOW, |_| Ok(())).unwrap();
    pair.wait_for_follower(2).await;
    assert_eq!(pair.node.partition.lock().state.high_watermark(), Offset(1));
    pair.replication.shutdown().await;
}

#[tokio::test]
async fn fetcher_reconnects_after_a_disconnect() {
    let pair = pair_over_a_socket().await;
    *pair.leader.behavior.lock() = Behavior::Disconnects;
    pair.node.produce(b"a", Acks::All).unwrap();
    pair.replication.start();
    tokio::time::sleep(Duration::from_millis(30)).await;
    assert_eq!(pair.follower.lock().log.end_offset(), Offset(0));
    *pair.leader.behavior.lock() = Behavior::Serves;
    pair.wait_in_sync().await;
    pair.replication.shutdown().await;
}

#[tokio::test]
async fn fetcher_replaces_a_silent_connection_long_before_the_socket_timeout() {
    let pair = pair_over_a_socket().await;
    *pair.leader.behavior.lock() = Behavior::DropsOneConnection;
    pair.node.produce(b"a", Acks::All).unwrap();
    pair.replication.start();
    pair.wait_in_sync().await;
    assert_eq!(pair.follower.lock().log.end_offset(), Offset(1));
    pair.replication.shutdown().await;
}

#[tokio::test]
async fn new_partitions_neither_close_the_connection_nor_starve_a_slow_response() {
    let pair = pair_over_a_socket().await;
    *pair.leader.behavior.lock() = Behavior::Slow;
    pair.node.produce(b"a", Acks::Leader).unwrap();
    pair.replication.start();
    pair.replicas.place(Placement {
        name: TopicPartition::new(TopicName::new("another").unwrap(), 0),
        topic_id: Uuid(8),
        assignment: assignment(1, 0, 0, &[1, 2]),
        directory: None,
        is_given_up: false,
        config: Arc::new(config(1, None)),
    });
    let another = pair.replicas.by_id(Uuid(8), 0).unwrap();
    for epoch in 0.. {
        assert!(epoch < POLLS, "no response arrived");
        pair.replication.follow(&another, BrokerId(1), LeaderEpoch(epoch));
        tokio::time::sleep(Duration::from_millis(20)).await;
        if pair.follower.lock().log.end_offset() == Offset(1) {
            break;
        }
    }
    assert_eq!(pair.leader.accepted_connections.load(Ordering::Relaxed), 1);
    pair.replication.shutdown().await;
}

#[tokio::test]
async fn fetcher_keeps_its_connection_while_it_has_no_partition() {
    let pair = pair_over_a_socket().await;
    pair.node.produce(b"a", Acks::Leader).unwrap();
    pair.replication.start();
    pair.wait_in_sync().await;

    pair.replication.leave((Uuid(7), 0));
    pair.replication.follow(&pair.follower, BrokerId(1), LeaderEpoch(0));
    pair.node.produce(b"b", Acks::Leader).unwrap();
    pair.wait_in_sync().await;

    assert_eq!(pair.leader.accepted_connections.load(Ordering::Relaxed), 1);
    pair.replication.shutdown().await;
}

#[tokio::test]
async fn fetcher_finds_the_leaders_log_start_offset() {
    let pair = pair_over_a_socket().await;
    for _ in 0..3 {
        pair.node.produce(b"a", Acks::Leader).unwrap();
    }
    // As if the records were committed and deleted before the follower started.
    {
        let mut inner = pair.node.partition.lock();
        inner.log.delete_records(Offset(2)).unwrap();
    }
    pair.replication.start();
    pair.wait_in_sync().await;
    assert_eq!(pair.follower.log_start(), Offset(2));
    pair.replication.shutdown().await;
}

#[tokio::test]
async fn response_for_an_old_leader_epoch_does_not_end_the_next_one() {
    let pair = pair_over_a_socket().await;
    pair.replication.start();
    pair.wait_in_sync().await;
    for epoch in 1..=12 {
        // Change the epoch at varying points of the waiting fetch. The leader stays the same, and responds once it has
        // the new epoch.
        tokio::time::sleep(Duration::from_millis(epoch % 7)).await;
        let epoch = i32::try_from(epoch).unwrap();
        let next = assignment(1, epoch, epoch, &[1, 2]);
        pair.follower.assign(next.clone()).unwrap();
        pair.replication.follow(&pair.follower, BrokerId(1), LeaderEpoch(epoch));
        pair.node.partition.assign(next).unwrap();
        pair.node.produce(b"of this term", Acks::Leader).unwrap();
        pair.wait_in_sync().await;
    }
    pair.replication.shutdown().await;
}
