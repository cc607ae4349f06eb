//! One broker's replica of a compacted partition, driven step by step without threads or sockets.

use std::path::Path;
use std::sync::Arc;

use crate::runtime::cluster::metadata::MetadataCache;
use crate::runtime::partitions::partition::{
    FollowerOutcome, FollowerRead, LeaderResponse, Partition, PartitionConfig, ReadRequest, ReadResult,
};
use crate::runtime::partitions::replicas::{Placement, Replicas};
use crate::runtime::storage::cleaner::pass::Pass;
use crate::runtime::storage::housekeeping;
use crate::runtime::storage::log_dirs::LogDirs;
use crate::runtime::storage::moves::mover::Mover;
use crate::runtime::storage::offset_checkpoints::CheckpointFile;
use logbus_config::{BrokerConfig, TopicConfig};
use logbus_log::files::MetaProperties;
use logbus_log::{CompactionRules, KeyOffsets, Log, LogConfig};
use logbus_model::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs, TopicName,
    TopicPartition, Uuid,
};
use logbus_state::metadata::MetadataImage;
use logbus_state::moves::Destination;
use logbus_state::partition::{Assignment, Isolation, ReplicaEligibility};
use logbus_state::produce::TransactionTerms;
use logbus_state::replication::FetchOutcome;
use logbus_wire::batch::{
    BatchBuilder, BuilderOptions, EndTxnMarker, RecordToWrite, RecordsIter, batches, end_txn_batch,
};

pub(super) const NOW: TimestampMs = TimestampMs(1_700_000_000_000);
pub(super) const DELETE_RETENTION_MS: i64 = 1_000;
/// Enough for every key.
pub(super) const LARGE_KEY_TABLE: usize = 1 << 20;
const DIRS: [(&str, Uuid); 2] = [("a", Uuid(1000)), ("b", Uuid(1001))];
const RULES: CompactionRules = CompactionRules {
    min_dirty_ratio: 0.0,
    min_lag_ms: 0,
    max_lag_ms: i64::MAX,
    delete_retention_ms: DELETE_RETENTION_MS,
};

/// Offset, key, and whether the record has a value.
pub(super) type Record = (i64, u8, bool);

pub(super) fn assignment(leader: i32, epoch: i32, replicas: &[i32], isr: &[i32]) -> Assignment {
    let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect();
    let leader = BrokerId(leader);
    let leader_epoch = LeaderEpoch(epoch);
    Assignment { leader, leader_epoch, partition_epoch: epoch, replicas: ids(replicas), isr: ids(isr) }
}

/// How the broker learns that the topic was deleted and created again.
#[derive(Clone, Copy, Debug)]
pub(super) enum Recreated {
    WhileRunning,
    /// It replays the deletion at startup.
    InMetadataLog,
    /// It starts from a snapshot that has only the new topic.
    InSnapshot,
}

pub(super) struct Node {
    running: Option<(Mover, Arc<Partition>)>,
    root: tempfile::TempDir,
    id: BrokerId,
    topic_id: Uuid,
    assignment: Assignment,
}

impl Node {
    pub(super) fn new(id: i32, assignment: Assignment) -> Node {
        // Use tmpfs, because these tests call fsync thousands of times.
        let root = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let mut node = Node { running: None, root, id: BrokerId(id), topic_id: Uuid(7), assignment };
        for (name, id) in DIRS {
            let path = node.root.path().join(name);
            std::fs::create_dir(&path).unwrap();
            let meta =
                MetaProperties { cluster_id: "c".to_owned(), node_id: node.id, directory_id: Some(id), other: vec![] };
            meta.write(&path).unwrap();
        }
        node.start(None);
        node
    }

    pub(super) fn mover(&self) -> &Mover {
        &self.running.as_ref().unwrap().0
    }

    pub(super) fn replicas(&self) -> &Arc<Replicas> {
        &self.mover().replicas
    }

    pub(super) fn partition(&self) -> &Arc<Partition> {
        &self.running.as_ref().unwrap().1
    }

    pub(super) fn end(&self) -> Offset {
        self.partition().lock().log.end_offset()
    }

    pub(super) fn cleaner_checkpoint(&self) -> Offset {
        let dir = self.replicas().dirs().at(&self.partition().log_dir()).unwrap();
        dir.checkpoints().lock().compacted.get(self.partition().name())
    }

    fn epoch(&self) -> i32 {
        self.assignment.leader_epoch.0
    }

    /// Starts the broker, after killing it if it runs. The metadata log may first replay the life of a deleted topic.
    fn start(&mut self, deleted: Option<Uuid>) {
        self.running = None;
        let paths = DIRS.map(|(name, _)| self.root.path().join(name));
        let replicas = Replicas::new(self.id, LogDirs::open_when_released(&paths, self.id), None, true);
        if let Some(deleted) = deleted {
            self.place(&replicas, deleted);
            replicas.remove(deleted, 0, true);
        }
        let partition = self.place(&replicas, self.topic_id);
        replicas.started();
        partition.check_online().unwrap();
        let metadata = MetadataCache::new("c".to_owned(), MetadataImage::default());
        self.running = Some((Mover { me: self.id, replicas, metadata, news: Arc::default() }, partition));
    }

    fn place(&self, replicas: &Replicas, topic_id: Uuid) -> Arc<Partition> {
        let broker = BrokerConfig::standalone();
        let topic = TopicConfig::new(&broker, [("cleanup.policy", "compact,delete")]);
        let mut config = PartitionConfig::from_topic(&topic, &broker);
        config.log = Arc::new(LogConfig {
            segment_bytes: 600,
            index_interval_bytes: 100,
            retention_ms: None,
            retention_bytes: Some(1_500),
            producer_id_expiration_ms: i64::MAX,
            ..LogConfig::default()
        });
        let name = TopicPartition::new(TopicName::new("t").unwrap(), 0);
        let assignment = self.assignment.clone();
        let config = Arc::new(config);
        replicas.place(Placement { name, topic_id, assignment, directory: None, is_given_up: false, config });
        replicas.by_id(topic_id, 0).unwrap()
    }

    pub(super) fn restart(&mut self, is_clean: bool) {
        if is_clean {
            housekeeping::close_logs(self.mover(), 1);
        }
        self.start(None);
    }

    pub(super) fn recreate_topic(&mut self, how: Recreated) {
        let deleted = self.topic_id;
        self.topic_id = Uuid(deleted.0 + 1);
        match how {
            Recreated::WhileRunning => {
                self.replicas().remove(deleted, 0, true);
                self.running = Some((self.mover().clone(), self.place(self.replicas(), self.topic_id)));
            }
            Recreated::InMetadataLog => self.start(Some(deleted)),
            Recreated::InSnapshot => self.start(None),
        }
    }

    pub(super) fn assign(&mut self, assignment: &Assignment) {
        self.assignment = assignment.clone();
        self.partition().assign(assignment.clone()).unwrap();
    }

    /// Appends a batch of keys, each with a value or a tombstone, to a producer's transaction or outside any.
    pub(super) fn send(&self, producer: Option<i64>, records: &[(u8, bool)]) {
        let mut options = BuilderOptions::default();
        let mut terms = TransactionTerms::default();
        if let Some(id) = producer.map(ProducerId) {
            let producer_epoch = ProducerEpoch(0);
            let base_sequence = Sequence(0);
            options = BuilderOptions { transactional: true, producer_id: id, producer_epoch, base_sequence, ..options };
            terms.ticket = self.partition().start_txn_verification(id, producer_epoch).unwrap();
        }
        let mut batch = BatchBuilder::new(options);
        for (key, has_value) in records {
            let value = has_value.then_some(&[b'v'; 20][..]);
            batch.append(&RecordToWrite { timestamp: NOW, key: Some(&[*key]), value, headers: &[] });
        }
        self.partition().append_under(batch.build().unwrap().into(), terms, NOW).unwrap();
    }

    pub(super) fn end_transaction(&self, producer: i64, committed: bool) {
        let marker = EndTxnMarker { committed, coordinator_epoch: 0 };
        let batch = end_txn_batch(ProducerId(producer), ProducerEpoch(0), marker, NOW, Offset(0), LeaderEpoch(0));
        self.partition().append_internal(batch.into(), NOW).unwrap();
    }

    /// Appends more than a segment of records with key 0.
    pub(super) fn fill_segment(&self) {
        (0..8).for_each(|_| self.send(None, &[(0, true)]));
    }

    /// Makes enough cleaner passes for tombstones and markers to expire.
    pub(super) fn clean_until_expired(&self, mut before_each: impl FnMut()) {
        for pass in 0..4 {
            before_each();
            self.clean(NOW + pass * DELETE_RETENTION_MS);
        }
    }

    pub(super) fn clean(&self, now: TimestampMs) {
        clean(self.replicas(), self.partition(), now, LARGE_KEY_TABLE, &mut || true);
    }

    /// Syncs the log if asked to, and writes all checkpoint files.
    pub(super) fn checkpoint(&self, syncs: bool) {
        if syncs {
            self.partition().sync(NOW, Log::checkpoint_unsynced).unwrap();
        }
        self.partition().mark().unwrap();
        housekeeping::update_checkpoints(self.replicas(), self.partition());
        for dir in self.replicas().dirs().iter() {
            let mut checkpoints = dir.checkpoints().lock();
            checkpoints.write(CheckpointFile::RecoveryPoints, dir.path()).unwrap();
            checkpoints.write(CheckpointFile::HighWatermarks, dir.path()).unwrap();
            checkpoints.write(CheckpointFile::LogStarts, dir.path()).unwrap();
            checkpoints.write(CheckpointFile::Written, dir.path()).unwrap();
        }
    }

    pub(super) fn delete_records(&self, offset: Offset) {
        self.partition().delete_records(offset.0).unwrap();
        self.replicas().note_log_starts([&**self.partition()]);
    }

    pub(super) fn begin_move(&self) {
        let is_other = |name: &str| self.partition().log_dir().file_name() != Some(Path::new(name).as_os_str());
        let (_, to) = DIRS.into_iter().find(|(name, _)| is_other(name)).unwrap();
        assert_eq!(self.mover().alter(self.partition().name(), Destination::Online(to)), ErrorCode::None);
    }

    /// Makes up to `steps` steps of the move. Returns whether it is still active.
    pub(super) fn continue_move(&self, steps: usize) -> bool {
        let future = || self.replicas().futures().of(self.partition().replica_key());
        for future in (0..steps).map_while(|_| future()) {
            self.mover().step(&future);
        }
        future().is_some()
    }

    /// Ends the move as a failed destination does: the copy stays, and the next start resumes it.
    pub(super) fn abandon_move(&self) -> bool {
        let future = self.replicas().futures().of(self.partition().replica_key());
        future.inspect(|future| self.replicas().leave_copy(future)).is_some()
    }

    /// Follows another broker for one leader epoch, whose log diverges at `offset`, and then leads again.
    pub(super) fn truncate(&mut self, offset: Offset) {
        let epoch = self.epoch();
        let before = self.assignment.clone();
        let in_epoch = |leader, epoch| Assignment {
            leader,
            leader_epoch: LeaderEpoch(epoch),
            partition_epoch: epoch,
            ..before.clone()
        };
        self.assign(&in_epoch(BrokerId(2), epoch + 1));
        let diverging = Some((LeaderEpoch::NONE, offset));
        let outcome = FetchOutcome { error: ErrorCode::None, diverging };
        self.apply_response(&LeaderResponse {
            outcome,
            high_watermark: offset,
            log_start: Offset::ZERO,
            records: vec![].into(),
        });
        self.assign(&in_epoch(self.id, epoch + 2));
    }

    fn apply_response(&self, result: &LeaderResponse) {
        let mut state = self.partition().follow(self.assignment.leader_epoch).unwrap();
        let position = state.position();
        match self.partition().apply_fetch_response(&mut state, &position, result, NOW, 0) {
            FollowerOutcome::Cut => self.replicas().note_cut(self.partition()),
            followed => assert!(matches!(followed, FollowerOutcome::Appended(_)), "{followed:?}"),
        }
    }

    /// Serves a fetch of the follower `id`.
    pub(super) fn serve(&self, id: i32, offset: Offset) -> ReadResult {
        let eligibility = ReplicaEligibility::default();
        let follower = FollowerRead {
            id: BrokerId(id),
            broker_epoch: -1,
            synced_offset: None,
            log_start: Offset::ZERO,
            standing: eligibility,
            now: NOW,
        };
        self.read(offset, Isolation::Replica, Some(follower))
    }

    pub(super) fn fetch_once(&self, leader: &Node) {
        let read = leader.serve(self.id.0, self.end());
        let outcome = FetchOutcome { error: ErrorCode::None, diverging: None };
        let high_watermark = read.high_watermark;
        let log_start = read.log_start;
        self.apply_response(&LeaderResponse { outcome, high_watermark, log_start, records: bytes_of(&read).into() });
    }

    pub(super) fn catch_up_with(&self, leader: &Node) {
        for _ in 0..200 {
            let has_all = self.end() == leader.end();
            self.fetch_once(leader);
            if has_all {
                return;
            }
        }
        panic!("the follower is stuck at offset {} of {}", self.end(), leader.end());
    }

    pub(super) fn read(&self, offset: Offset, isolation: Isolation, follower: Option<FollowerRead>) -> ReadResult {
        let request = ReadRequest {
            offset,
            max_bytes: 400,
            at_least_one: true,
            isolation,
            current_epoch: LeaderEpoch::NONE,
            last_fetched_epoch: LeaderEpoch::NONE,
            leader_only: false,
            follower,
        };
        self.partition().read(&request).unwrap()
    }

    /// Returns what a `read_committed` consumer gets from the log start offset on.
    pub(super) fn consume(&self) -> Vec<Record> {
        let mut seen = Vec::new();
        let mut position = self.partition().log_start();
        loop {
            let result = self.read(position, Isolation::ReadCommitted, None);
            let bytes = bytes_of(&result);
            let mut listed = result.aborted.unwrap();
            let mut aborted = Vec::new();
            if bytes.is_empty() {
                return seen;
            }
            for (header, bytes) in batches(&bytes).map(Result::unwrap) {
                let started = listed.extract_if(.., |txn| txn.first_offset <= header.last_offset());
                aborted.extend(started.map(|txn| txn.producer_id));
                let mut scratch = Vec::new();
                for record in RecordsIter::of(&header, bytes, &mut scratch, 1 << 20).unwrap().map(Result::unwrap) {
                    if header.is_control() {
                        let marker = EndTxnMarker::read(record.key, record.value).unwrap().unwrap();
                        aborted.retain(|id| marker.committed || *id != header.producer_id);
                    } else if record.offset >= position && !aborted.contains(&header.producer_id) {
                        seen.push((record.offset.0, record.key.unwrap()[0], record.value.is_some()));
                    }
                }
                position = header.next_offset();
            }
        }
    }

    /// Returns the keys, other than the filler 0, that have a value for a `read_committed` consumer.
    pub(super) fn live_keys(&self) -> Vec<u8> {
        latest_values(&self.consume()).into_keys().filter(|key| *key != 0).collect()
    }
}

/// Runs a cleaner pass. `should_continue` is called between its reads and writes.
pub(super) fn clean(
    replicas: &Replicas,
    partition: &Arc<Partition>,
    now: TimestampMs,
    key_table_bytes: usize,
    should_continue: &mut dyn FnMut() -> bool,
) {
    let pass = Pass { replicas, partition, rules: &RULES, now };
    if let Err(error) = pass.run(&mut KeyOffsets::new(key_table_bytes), &mut |_| should_continue()) {
        assert!(error.is_not_found(), "{error}");
    }
}

/// Returns the offset of the value of each key that is not deleted.
pub(super) fn latest_values(records: &[Record]) -> std::collections::BTreeMap<u8, i64> {
    let mut table = std::collections::BTreeMap::new();
    for (offset, key, has_value) in records {
        if *has_value {
            table.insert(*key, *offset);
        } else {
            table.remove(key);
        }
    }
    table
}

fn bytes_of(result: &ReadResult) -> Vec<u8> {
    let Some(slice) = &result.records else { return Vec::new() };
    let mut bytes = vec![0; slice.len];
    slice.read_exact_at(&mut bytes, 0).unwrap();
    bytes
}
