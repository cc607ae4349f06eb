//! Replication tests on three brokers with real sockets, fetchers and logs, and a minimal fake controller.

mod cluster;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use logbus_tasks::JoinHandle;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::watch;

use self::cluster::Cluster;
use crate::net::{ConnectionLimits, Listener, NetContext};
use crate::runtime::broker::{Broker, RACK_AWARE_SELECTOR, Settings};
use crate::runtime::cluster::config_rules::TableRules;
use crate::runtime::cluster::controller::{Controller, ControllerSettings};
use crate::runtime::cluster::controller_link::ControllerLink;
use crate::runtime::cluster::metadata::MetadataCache;
use crate::runtime::cluster::peers::Peers;
use crate::runtime::cluster::quorum::{self, Quorum, QuorumSettings};
use crate::runtime::coordinators::coordinator::PartitionLog;
use crate::runtime::coordinators::groups::{CoordinatorSettings, GroupCoordinator};
use crate::runtime::coordinators::producer_ids::ProducerIdManager;
use crate::runtime::coordinators::transactions::TransactionCoordinator;
use crate::runtime::monitoring::metrics::Metrics;
use crate::runtime::partitions::partition::{Partition, Produced};
use crate::runtime::partitions::replicas::Replicas;
use crate::runtime::partitions::replication::{AlterPartitions, AlterReply, Replication, ReplicationSettings, isr};
use crate::runtime::security::access::Access;
use crate::runtime::security::audit::Audit;
use crate::runtime::security::authentication::Authenticator;
use crate::runtime::security::quotas::Quotas;
use crate::runtime::storage::cleaner::Cleaner;
use crate::runtime::storage::log_dirs::LogDirs;
use crate::runtime::storage::moves::mover::Mover;
use crate::runtime::support::response_cache::ResponseCache;
use logbus_client::{ClientConfig, Connection};
use logbus_config::BrokerConfig;
use logbus_log::files::MetaProperties;
use logbus_log::storage::{FormatRequest, format_storage};
use logbus_model::{
    BrokerId, ErrorCode, LeaderEpoch, OFFSETS_TOPIC, Offset, Properties, TRANSACTIONS_TOPIC, TimestampMs, Uuid,
};
use logbus_state::controller::{Defaults, Refusal};
use logbus_state::fetch_session::FetchSessions;
use logbus_state::metadata::{
    MetadataChanges, MetadataImage, MetadataLoader, MetadataUpdate, PartitionImage, bootstrap_records,
};
use logbus_state::partition::Acks;
use logbus_state::quotas::Span;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite, batches};
use logbus_wire::messages::alter_partition::{
    AlterPartitionRequest, AlterPartitionResponse, AlterPartitionResponsePartitionData, AlterPartitionResponseTopicData,
};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use logbus_wire::records::metadata::{
    BrokerEndpoint, ConfigRecord, MetadataRecord, PartitionChangeRecord, PartitionRecord, RegisterBrokerRecord,
    RegisterControllerRecord, TopicRecord,
};

const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qg";
const TOPIC: Uuid = Uuid(0x70);
const MAX_LAG_MS: u64 = 800;
/// Longer than any test waits, so a test fails if it is blocked by a fetch that waits for records.
const FOREVER_MS: u64 = 600_000;
/// Timeout for a hung test. A passing test never reaches it.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

fn batch(value: &[u8]) -> Bytes {
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    builder.append(&RecordToWrite { timestamp: TimestampMs::now(), value: Some(value), ..Default::default() });
    builder.build().unwrap().into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acks_all_completes_once_replicated_and_followers_get_the_high_watermark_promptly() {
    let cluster = Cluster::start_with(2, TEST_TIMEOUT, FOREVER_MS).await;
    for n in 0..50u8 {
        assert_eq!(cluster.produce(1, &[n; 10]).await, Ok(Offset(i64::from(n))));
    }
    cluster.wait_for_ends(&[1, 2, 3], (50, 50)).await;
    cluster.wait_for_isr(&[1, 2, 3]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_follower_leaves_the_isr_and_rejoins() {
    let cluster = Cluster::start(2).await;
    let began = Instant::now();
    cluster.produce(1, b"with all").await.unwrap();
    cluster.isolate(3);
    cluster.produce(1, b"waits for the third to leave").await.unwrap();
    assert!(began.elapsed() >= Duration::from_millis(MAX_LAG_MS / 2), "the follower stays in the ISR until it lags");
    assert_eq!(cluster.isr(), [1, 2]);
    cluster.isolate(2);
    let late = cluster.produce(1, b"of one replica").await;
    assert!(matches!(late, Err(ErrorCode::RequestTimedOut)), "{late:?}: too few replicas are in sync");
    cluster.wait_for_isr(&[1]).await;
    assert_eq!(cluster.produce(1, b"refused").await, Err(ErrorCode::NotEnoughReplicas));
    cluster.heal(2);
    cluster.heal(3);
    cluster.wait_for_isr(&[1, 2, 3]).await;
    cluster.wait_for_ends(&[1, 2, 3], (3, 3)).await;
    cluster.produce(1, b"taken again").await.unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_leader_truncates_uncommitted_records_after_an_election() {
    let cluster = Cluster::start_with(1, TEST_TIMEOUT, FOREVER_MS).await;
    cluster.produce(1, b"committed").await.unwrap();
    // A new leader is elected and no longer fetches from the old one, which does not know that yet.
    cluster.isolate(1);
    cluster.elect(2, &[2, 3]);
    let old = cluster.partition(1);
    let Ok(Produced::Now(lost)) = old.produce(batch(b"lost"), Acks::All, 9, TimestampMs::now()) else { panic!() };
    cluster.heal(1);
    assert_eq!(lost.commit.unwrap().await.unwrap(), Err(ErrorCode::NotLeaderOrFollower));
    cluster.produce(2, b"of the new leader").await.unwrap();
    cluster.wait_for_ends(&[1, 2, 3], (2, 2)).await;
    cluster.wait_for_isr(&[1, 2, 3]).await;
    let value_at_1 = |id: i32| {
        let partition = cluster.partition(id);
        let inner = partition.lock();
        let slice = inner.log.read(Offset(1), 1 << 20, Offset(2), true).unwrap().unwrap();
        let mut bytes = vec![0; slice.len];
        slice.read_exact_at(&mut bytes, 0).unwrap();
        bytes
    };
    assert_eq!(value_at_1(1), value_at_1(2));
    assert_eq!(value_at_1(3), value_at_1(2));
    cluster.stop().await;
}

/// Returns a record that sets a dynamic config of the topic (2) or of all brokers (4).
fn set(kind: i8, name: &str, value: &str) -> MetadataRecord {
    MetadataRecord::ConfigRecord(ConfigRecord {
        resource_type: kind,
        resource_name: if kind == 2 { "t".into() } else { String::new() },
        name: name.into(),
        value: Some(value.into()),
    })
}

/// KIP-73: a throttle on either side applies only to the replica that is not in the ISR.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn throttled_replica_catches_up_no_faster_than_the_throttle() {
    for side in ["leader", "follower"] {
        let cluster = Cluster::start(1).await;
        cluster.isolate(3);
        // A replica that has every record stays in the ISR even when isolated, so it must miss one first.
        cluster.produce(1, b"missed by the third").await.unwrap();
        cluster.wait_for_isr(&[1, 2]).await;
        cluster.publish(&[
            set(2, &format!("{side}.replication.throttled.replicas"), "*"),
            set(4, &format!("{side}.replication.throttled.rate"), "100000"),
        ]);
        for _ in 0..10 {
            cluster.produce(1, &[b'x'; 30_000]).await.unwrap();
        }
        let began = Instant::now();
        cluster.heal(3);
        cluster.wait_for_isr(&[1, 2, 3]).await;
        // A tenth of a second's bytes are allowed at once, the last fetch may exceed the limit, and some bytes were in
        // flight before the replica left the ISR. The rest is throttled.
        assert!(
            began.elapsed() > Duration::from_millis(1_000),
            "{side}: 300 kB were replicated in {:?}",
            began.elapsed()
        );
        cluster.stop().await;
    }
}

/// Returns a random number below `n`.
fn random_below(random: &mut u64, n: usize) -> usize {
    *random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    (*random >> 33) as usize % n
}

/// Produces to the presumed leader, and returns the acknowledged records.
async fn write_until(cluster: Arc<Cluster>, writer: u64, until: Instant) -> Vec<(i64, String)> {
    let mut random = writer;
    let mut acknowledged = Vec::new();
    for n in 0.. {
        if Instant::now() >= until {
            break;
        }
        let value = format!("<{writer}.{n}>");
        // Sometimes produce to a random broker, which may be a stale leader.
        let leader = cluster.metadata.lock().partition().leader.get();
        let id = if random_below(&mut random, 4) == 0 { random_below(&mut random, 3) as i32 + 1 } else { leader };
        match cluster.produce(id, value.as_bytes()).await {
            Ok(offset) => acknowledged.push((offset.get(), value)),
            Err(_) => tokio::time::sleep(Duration::from_millis(5)).await,
        }
    }
    acknowledged
}

/// Returns the base offset and bytes of each batch in a replica's log.
fn log_of(partition: &Partition) -> Vec<(i64, Vec<u8>)> {
    let inner = partition.lock();
    let start = inner.log.start_offset();
    let end = inner.log.end_offset();
    let Some(slice) = inner.log.read(start, 1 << 30, end, true).unwrap() else { return Vec::new() };
    let mut bytes = vec![0; slice.len];
    slice.read_exact_at(&mut bytes, 0).unwrap();
    batches(&bytes).map(|batch| batch.unwrap()).map(|(header, raw)| (header.base_offset.get(), raw.to_vec())).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_records_survive_elections_and_isolated_brokers() {
    let cluster = Cluster::start_with(2, Duration::from_millis(700), MAX_LAG_MS).await;
    let until = Instant::now() + Duration::from_secs(6);
    let writers: Vec<_> = (1..=2).map(|n| logbus_tasks::spawn(write_until(Arc::clone(&cluster), n, until))).collect();
    let mut random = 42;
    while Instant::now() < until {
        tokio::time::sleep(Duration::from_millis(100 + random_below(&mut random, 250) as u64)).await;
        let (state, isolated) = (cluster.metadata.lock().partition(), cluster.isolated.lock().clone());
        let id = random_below(&mut random, 3) as i32 + 1;
        match random_below(&mut random, 3) {
            0 if isolated.is_empty() => cluster.isolate(id),
            1 => isolated.iter().for_each(|id| cluster.heal(*id)),
            _ if state.isr.contains(&BrokerId(id)) && state.leader.get() != id => {
                let isr: Vec<i32> = state.isr.iter().map(|id| id.get()).collect();
                cluster.elect(id, &isr);
            }
            _ => {}
        }
    }
    let isolated = cluster.isolated.lock().clone();
    isolated.iter().for_each(|id| cluster.heal(*id));
    let mut acknowledged = Vec::new();
    for writer in writers {
        acknowledged.append(&mut writer.await.unwrap());
    }
    cluster.wait_for_isr(&[1, 2, 3]).await;
    let leader = cluster.metadata.lock().partition().leader.get();
    let end = cluster.ends(leader).0;
    cluster.wait_for_ends(&[1, 2, 3], (end, end)).await;
    let log = log_of(&cluster.partition(leader));
    for id in 1..=3 {
        assert!(log_of(&cluster.partition(id)) == log, "the logs of {leader} and {id} differ");
    }
    assert!(acknowledged.len() > 20, "only {} records were acknowledged", acknowledged.len());
    for (offset, value) in acknowledged {
        let found = log.iter().find(|(base, _)| *base == offset);
        let holds = found.is_some_and(|(_, raw)| raw.windows(value.len()).any(|part| part == value.as_bytes()));
        assert!(holds, "{value} was acknowledged at offset {offset}, but the log has {found:?}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_is_redirected_to_the_replica_in_its_rack() {
    let cluster = Cluster::start(1).await;
    cluster.produce(1, b"a").await.unwrap();
    cluster.wait_for_ends(&[1, 2, 3], (1, 1)).await;
    let from_leader = fetch(&cluster, 1, "r3", 12).await;
    assert_eq!((from_leader.preferred_read_replica, from_leader.records.unwrap_or_default().len()), (3, 0));
    let here = fetch(&cluster, 1, "r1", 12).await;
    assert_eq!((here.preferred_read_replica, here.error_code), (-1, 0));
    assert!(here.records.is_some_and(|records| !records.is_empty()));
    let there = fetch(&cluster, 3, "r3", 12).await;
    assert_eq!((there.preferred_read_replica, there.error_code, there.high_watermark), (-1, 0, 1));
    assert!(there.records.is_some_and(|records| !records.is_empty()));
    let old = fetch(&cluster, 3, "", 10).await;
    assert_eq!(old.error_code, ErrorCode::NotLeaderOrFollower.code(), "old clients cannot fetch from followers");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_leader_hint_for_a_partition_without_a_leader() {
    let cluster = Cluster::start(1).await;
    let named = || cluster.broker(3).leader_hint("t", Uuid::ZERO, 0).map(|(leader, _)| leader);
    cluster.elect(2, &[1, 2, 3]);
    assert_eq!(named(), Some(BrokerId(2)));
    cluster.elect(-1, &[2]);
    assert_eq!(named(), None);
    cluster.stop().await;
}

/// Fetches from offset 0 as a consumer.
async fn fetch(cluster: &Cluster, id: i32, rack: &str, version: i16) -> PartitionData {
    let endpoint = cluster.broker(id).endpoint_of(id, "PLAINTEXT").unwrap();
    let address = format!("{}:{}", endpoint.0, endpoint.1);
    let connection = Connection::open(&address, &ClientConfig::new(vec![address.clone()])).await.unwrap();
    let partition = FetchPartition { partition: 0, partition_max_bytes: 1 << 20, ..Default::default() };
    let request = FetchRequest {
        max_wait_ms: 1_000,
        min_bytes: 1,
        topics: vec![FetchTopic { topic: "t".into(), partitions: vec![partition], ..Default::default() }],
        rack_id: rack.to_owned(),
        ..Default::default()
    };
    let mut response = connection.send_in(&request, version, TEST_TIMEOUT).await.unwrap();
    response.responses.remove(0).partitions.remove(0)
}
