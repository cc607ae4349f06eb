//! The test cluster and its fault injection.

use super::*;
use crate::runtime::cluster::peers::security::Outbound;
use logbus_client::Security;

/// One broker.
struct Node {
    broker: Arc<Broker>,
    _dir: tempfile::TempDir,
    stop: watch::Sender<bool>,
    tasks: Vec<JoinHandle<()>>,
}

/// The brokers and a fake controller, which checks only epochs and publishes to all brokers at once.
pub(super) struct Cluster {
    pub(super) metadata: Mutex<Metadata>,
    nodes: Mutex<Vec<Node>>,
    pub(super) isolated: Mutex<BTreeSet<i32>>,
    /// Timeout of a produce with acks=all.
    timeout: Duration,
    _controller_dir: tempfile::TempDir,
}

/// A minimal stand-in for the metadata log.
#[derive(Default)]
pub(super) struct Metadata {
    loader: MetadataLoader,
    image: Arc<MetadataImage>,
}

impl Metadata {
    pub(super) fn partition(&self) -> Arc<PartitionImage> {
        Arc::clone(&self.image.topic_by_id(TOPIC).unwrap().partitions[0])
    }
}

/// Creates a controller for the `Broker::controller` field. These tests never use it.
async fn unused_controller(dir: &std::path::Path) -> ControllerLink {
    let values: Vec<Bytes> = bootstrap_records().iter().map(|record| record.to_value(0)).collect();
    let dirs = [dir.to_owned()];
    let request = FormatRequest {
        cluster_id: CLUSTER,
        node_id: BrokerId(1),
        log_dirs: &dirs,
        metadata_dir: dir,
        bootstrap: &values,
        sole_voter: Some(&[]),
        ignore_formatted: true,
        now: TimestampMs::now(),
    };
    format_storage(&request, &mut || Uuid(7_777)).unwrap();
    let settings = QuorumSettings {
        cluster_id: CLUSTER.to_owned(),
        node_id: BrokerId(1),
        directory_id: Uuid(7_777),
        metadata_dir: dir.to_owned(),
        static_voters: Vec::new(),
        segment_bytes: 1 << 30,
        snapshot_after_bytes: 20 << 20,
        snapshot_after_ms: 0,
        election_timeout_ms: 1_000,
        fetch_timeout_ms: 2_000,
    };
    let metadata = MetadataCache::new(CLUSTER, MetadataImage::default());
    let (raft, _) = quorum::start_voter(&settings, &Outbound::default(), |_| {}).await.unwrap();
    let settings = ControllerSettings {
        cluster_id: CLUSTER.to_owned(),
        metadata_dir: dir.to_owned(),
        registration: RegisterControllerRecord { controller_id: 1, ..RegisterControllerRecord::default() },
        defaults: Defaults::UNSET,
        session_timeout_ms: 9_000,
    };
    let quorum: Arc<dyn Quorum> = raft;
    let rules = TableRules::new(BrokerConfig::standalone());
    let (controller, _) = Controller::start(settings, rules, Arc::clone(&quorum), metadata);
    ControllerLink::open(Some(controller), quorum, &Outbound::default(), BrokerId(1), Duration::from_secs(4))
}

async fn start_node(id: i32, controller: ControllerLink, max_lag_ms: u64) -> (Node, u16) {
    let dir = tempfile::tempdir().unwrap();
    let mut properties = Properties::new();
    for (key, value) in [
        ("node.id", id.to_string()),
        ("log.dirs", dir.path().display().to_string()),
        ("replica.lag.time.max.ms", max_lag_ms.to_string()),
        ("replica.socket.timeout.ms", max_lag_ms.to_string()),
        // A follower's fetch waits almost as long as the maximum lag.
        ("replica.fetch.wait.max.ms", (max_lag_ms - 100).to_string()),
        ("replica.fetch.backoff.ms", "200".to_owned()),
        ("replica.fetch.max.bytes", "50000".to_owned()),
        ("replica.selector.class", RACK_AWARE_SELECTOR.to_owned()),
    ] {
        properties.set(key, &value);
    }
    let (config, _) = BrokerConfig::from_properties(&properties).unwrap();
    let config = Arc::new(config);
    let me = BrokerId(id);
    MetaProperties { cluster_id: CLUSTER.into(), node_id: me, directory_id: Some(Uuid(1000)), other: Vec::new() }
        .write(dir.path())
        .unwrap();
    let dirs = LogDirs::open(&config.log_dirs(), dir.path(), me, CLUSTER).unwrap();
    let replicas = Replicas::new(me, dirs, None, true);
    let metadata = MetadataCache::new(CLUSTER, MetadataImage::default());
    let replication = Replication::with_security(
        ReplicationSettings::from_config(&config),
        Security::default(),
        Arc::clone(&replicas),
        Arc::clone(&metadata),
    );
    let groups = GroupCoordinator::new(
        Arc::new(PartitionLog::new(Arc::clone(&replicas), OFFSETS_TOPIC, 1 << 20)),
        CoordinatorSettings::default(),
    );
    let mover = Mover { me, replicas: Arc::clone(&replicas), metadata: Arc::clone(&metadata), news: Arc::default() };
    let peers = Peers::with_security(&config, Security::default(), Arc::clone(&metadata));
    let transactions_log = PartitionLog::new(Arc::clone(&replicas), TRANSACTIONS_TOPIC, 1 << 20);
    let broker = Arc::new(Broker {
        id: me,
        cluster_id: CLUSTER.to_owned(),
        settings: Settings { fetch_max_bytes: 1 << 20, rack_aware: true },
        replicas,
        replication,
        metadata,
        controller,
        directories: Arc::clone(&mover.news),
        mover,
        groups,
        transactions: TransactionCoordinator::new(Arc::new(transactions_log), &config),
        peers,
        producer_ids: ProducerIdManager::new(me),
        fetch_sessions: Mutex::new(FetchSessions::new(100, 120_000, 500)),
        metrics: Arc::new(Metrics::default()),
        response_cache: ResponseCache::default(),
        cleaner: Cleaner::default(),
        access: Access::new(&config, Audit::begin(&config).unwrap()),
        audit: Audit::begin(&config).unwrap(),
        logins: Authenticator::begin(&config).await.unwrap(),
        quotas: Quotas::new(&config),
        started: TimestampMs::now(),
        in_force: arc_swap::ArcSwap::from(Arc::clone(&config)),
        config,
    });
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = socket.local_addr().unwrap().port();
    let (stop, stopped) = watch::channel(false);
    let limits = ConnectionLimits {
        max_frame_bytes: 1 << 20,
        max_connections: 100,
        max_connections_per_ip: 100,
        max_creation_rate: None,
        listeners: Vec::new(),
        span: Span::new(11, 1),
        max_idle: Duration::from_secs(600),
        request_memory: 16 << 20,
    };
    let context = Arc::new(NetContext::new(limits, Arc::clone(&broker.metrics), None));
    let listener = Listener::new("PLAINTEXT".to_owned(), socket).run(Arc::clone(&broker), context, stopped);
    let tasks = vec![logbus_tasks::spawn(listener)];
    (Node { broker, _dir: dir, stop, tasks }, port)
}

impl Cluster {
    /// Starts brokers 1 to 3 in racks "r1" to "r3", with one replicated topic that broker 1 leads.
    pub(super) async fn start(min_insync: usize) -> Arc<Cluster> {
        Cluster::start_with(min_insync, Duration::from_secs(5), MAX_LAG_MS).await
    }

    /// Like [`Cluster::start`], with a produce timeout and a maximum follower lag.
    pub(super) async fn start_with(min_insync: usize, timeout: Duration, max_lag_ms: u64) -> Arc<Cluster> {
        let controller_dir = tempfile::tempdir().unwrap();
        let controller = unused_controller(controller_dir.path()).await;
        let mut nodes = Vec::new();
        let mut records = Vec::new();
        for id in 1..=3 {
            let (node, port) = start_node(id, controller.clone(), max_lag_ms).await;
            nodes.push(node);
            records.push(MetadataRecord::RegisterBrokerRecord(RegisterBrokerRecord {
                broker_id: id,
                broker_epoch: 1,
                rack: Some(format!("r{id}")),
                fenced: false,
                end_points: vec![BrokerEndpoint {
                    name: "PLAINTEXT".into(),
                    host: "127.0.0.1".into(),
                    port,
                    security_protocol: 0,
                }],
                ..RegisterBrokerRecord::default()
            }));
        }
        let cluster = Arc::new(Cluster {
            metadata: Mutex::default(),
            nodes: Mutex::new(nodes),
            isolated: Mutex::default(),
            timeout,
            _controller_dir: controller_dir,
        });
        cluster.publish(&records);
        cluster.each(|node| {
            node.broker.replication.start();
            let controller: Arc<dyn AlterPartitions> = Arc::new(FakeController(Arc::clone(&cluster)));
            node.tasks.push(logbus_tasks::spawn(isr::run(node.broker.isr_context(), controller)));
        });
        cluster.publish(&[
            MetadataRecord::TopicRecord(TopicRecord { name: "t".into(), topic_id: TOPIC }),
            MetadataRecord::ConfigRecord(ConfigRecord {
                resource_type: 2,
                resource_name: "t".into(),
                name: "min.insync.replicas".into(),
                value: Some(min_insync.to_string()),
            }),
            MetadataRecord::PartitionRecord(PartitionRecord {
                partition_id: 0,
                topic_id: TOPIC,
                replicas: vec![1, 2, 3],
                isr: vec![1, 2, 3],
                leader: 1,
                leader_epoch: 0,
                partition_epoch: 0,
                directories: vec![Uuid(1000); 3],
                ..PartitionRecord::default()
            }),
        ]);
        cluster
    }

    fn each(&self, mut act: impl FnMut(&mut Node)) {
        self.nodes.lock().iter_mut().for_each(&mut act);
    }

    pub(super) fn broker(&self, id: i32) -> Arc<Broker> {
        Arc::clone(&self.nodes.lock()[id as usize - 1].broker)
    }

    pub(super) fn partition(&self, id: i32) -> Arc<Partition> {
        self.broker(id).replicas.by_id(TOPIC, 0).unwrap()
    }

    pub(super) fn publish(&self, records: &[MetadataRecord]) {
        self.publish_locked(&mut self.metadata.lock(), records);
    }

    fn publish_locked(&self, metadata: &mut Metadata, records: &[MetadataRecord]) {
        for (n, record) in (1..).zip(records) {
            metadata.loader.load(metadata.image.offset() + n, LeaderEpoch(1), record).unwrap();
        }
        let update = metadata.loader.publish().unwrap();
        metadata.image = Arc::clone(&update.new);
        let isolated = self.isolated.lock().clone();
        for id in (1..=3).filter(|id| !isolated.contains(id)) {
            self.deliver(id, update.clone());
        }
    }

    fn deliver(&self, id: i32, update: MetadataUpdate) {
        let broker = self.broker(id);
        broker.metadata.publish(update.clone());
        tokio::task::block_in_place(|| broker.apply(&update));
    }

    /// Isolates a broker: it gets no more metadata updates and stops fetching.
    pub(super) fn isolate(&self, id: i32) {
        // Wait for any update that is being published, which could restart the fetcher.
        let _metadata = self.metadata.lock();
        self.isolated.lock().insert(id);
        self.broker(id).replication.leave((TOPIC, 0));
    }

    /// Reconnects an isolated broker, which then catches up.
    pub(super) fn heal(&self, id: i32) {
        let metadata = self.metadata.lock();
        self.isolated.lock().remove(&id);
        let old = self.broker(id).metadata.image();
        let changes = MetadataChanges::between(&old, &metadata.image);
        self.deliver(id, MetadataUpdate { old, new: Arc::clone(&metadata.image), changes });
        let state = metadata.partition();
        if state.leader.get() != id {
            self.broker(id).replication.follow(&self.partition(id), state.leader, state.leader_epoch);
        }
    }

    /// Elects another leader.
    pub(super) fn elect(&self, leader: i32, isr: &[i32]) {
        self.publish(&[MetadataRecord::PartitionChangeRecord(PartitionChangeRecord {
            partition_id: 0,
            topic_id: TOPIC,
            leader,
            isr: Some(isr.to_vec()),
            ..PartitionChangeRecord::default()
        })]);
    }

    pub(super) fn isr(&self) -> Vec<i32> {
        let mut isr: Vec<i32> = self.metadata.lock().partition().isr.iter().map(|id| id.get()).collect();
        isr.sort_unstable();
        isr
    }

    pub(super) async fn wait_for_isr(&self, wanted: &[i32]) {
        let began = Instant::now();
        while self.isr() != wanted {
            assert!(began.elapsed() < TEST_TIMEOUT, "the ISR is {:?}, expected {wanted:?}", self.isr());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Produces one record, and waits as the produce API does.
    pub(super) async fn produce(&self, leader: i32, value: &[u8]) -> Result<Offset, ErrorCode> {
        let partition = self.partition(leader);
        let appended = match partition.produce(batch(value), Acks::All, 9, TimestampMs::now()) {
            Ok(Produced::Now(appended)) => Ok(appended),
            Ok(Produced::Soon(appending)) => appending.await.map_err(|_| ErrorCode::NotLeaderOrFollower)?,
            Err(refusal) => Err(refusal),
        };
        let appended = appended.map_err(|refusal| refusal.code)?;
        if let Some(commit) = appended.commit {
            let settled = tokio::time::timeout(self.timeout, commit).await;
            settled.map_err(|_| ErrorCode::RequestTimedOut)?.map_err(|_| ErrorCode::NotLeaderOrFollower)??;
        }
        Ok(appended.base_offset)
    }

    /// Returns the log end offset and high watermark of a replica.
    pub(super) fn ends(&self, id: i32) -> (i64, i64) {
        let partition = self.partition(id);
        let inner = partition.lock();
        (inner.log.end_offset().get(), inner.state.high_watermark().get())
    }

    pub(super) async fn wait_for_ends(&self, ids: &[i32], wanted: (i64, i64)) {
        let began = Instant::now();
        while ids.iter().any(|id| self.ends(*id) != wanted) {
            let all: Vec<_> = ids.iter().map(|id| (*id, self.ends(*id))).collect();
            assert!(began.elapsed() < TEST_TIMEOUT, "{all:?}, not {wanted:?}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    pub(super) async fn stop(&self) {
        let nodes = std::mem::take(&mut *self.nodes.lock());
        for node in nodes {
            node.broker.replication.shutdown().await;
            let _ = node.stop.send(true);
            node.tasks.into_iter().for_each(|task| task.abort());
        }
    }
}

struct FakeController(Arc<Cluster>);

impl AlterPartitions for FakeController {
    fn alter_partition(&self, request: AlterPartitionRequest) -> AlterReply<'_> {
        Box::pin(async move { Ok::<_, Refusal>(self.0.alter(&request)) })
    }
}

impl Cluster {
    fn alter(&self, request: &AlterPartitionRequest) -> AlterPartitionResponse {
        let requested = &request.topics[0].partitions[0];
        let mut metadata = self.metadata.lock();
        let current = metadata.partition();
        let mut response = AlterPartitionResponsePartitionData { partition_index: 0, ..Default::default() };
        if current.partition_epoch != requested.partition_epoch || current.leader_epoch.get() != requested.leader_epoch
        {
            response.error_code = ErrorCode::InvalidUpdateVersion.code();
        } else {
            let isr = requested.new_isr_with_epochs.iter().map(|broker| broker.broker_id).collect();
            assert!(
                requested.new_isr_with_epochs.iter().all(|broker| matches!(broker.broker_epoch, 1 | -1)),
                "{requested:?}"
            );
            self.publish_locked(
                &mut metadata,
                &[MetadataRecord::PartitionChangeRecord(PartitionChangeRecord {
                    partition_id: 0,
                    topic_id: TOPIC,
                    isr: Some(isr),
                    ..PartitionChangeRecord::default()
                })],
            );
            let now = metadata.partition();
            response.leader_id = now.leader.get();
            response.leader_epoch = now.leader_epoch.get();
            response.partition_epoch = now.partition_epoch;
            response.isr = now.isr.iter().map(|id| id.get()).collect();
        }
        let topic = AlterPartitionResponseTopicData { topic_id: TOPIC, partitions: vec![response] };
        AlterPartitionResponse { topics: vec![topic], ..Default::default() }
    }
}
