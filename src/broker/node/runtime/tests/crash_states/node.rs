//! A broker with one replica and two log directories, driven on the calling thread.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::oracle::{Allowed, Consumed, Content, Written};
use crate::runtime::cluster::metadata::MetadataCache;
use crate::runtime::partitions::partition::flusher::Flusher;
use crate::runtime::partitions::partition::{FollowerOutcome, LeaderResponse, Partition, PartitionConfig, ReadRequest};
use crate::runtime::partitions::replicas::{Placement, Replicas};
use crate::runtime::storage::cleaner::pass::Pass;
use crate::runtime::storage::housekeeping;
use crate::runtime::storage::log_dirs::LogDirs;
use crate::runtime::storage::moves::mover::Mover;
use crate::runtime::storage::offset_checkpoints::CheckpointFile;
use logbus_config::{BrokerConfig, TopicConfig};
use logbus_log::tiered::RemotePart;
use logbus_log::{CompactionRules, KeyOffsets, Log, LogConfig};
use logbus_model::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs, TopicName,
    TopicPartition, Uuid,
};
use logbus_state::metadata::MetadataImage;
use logbus_state::moves::Destination;
use logbus_state::partition::{Assignment, Isolation};
use logbus_state::produce::TransactionTerms;
use logbus_state::replication::{FetchOutcome, FollowerState};
use logbus_tiering::Plan;
use logbus_wire::batch::{
    BatchBuilder, BuilderOptions, EndTxnMarker, RecordToWrite, RecordsIter, batches, end_txn_batch,
};

pub(super) const DIRS: [(&str, Uuid); 2] = [("a", Uuid(1000)), ("b", Uuid(1001))];
pub(super) const START_MS: i64 = 1_700_000_000_000;
pub(super) const RETENTION_MS: i64 = 2_000;
const ME: BrokerId = BrokerId(1);
const TOPIC: Uuid = Uuid(7);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Policy {
    Delete,
    Compact,
    CompactAndDelete,
    Tiered,
}

impl Policy {
    pub(super) const ALL: [Policy; 4] = [Policy::Delete, Policy::Compact, Policy::CompactAndDelete, Policy::Tiered];

    pub(super) const fn is_compacted(self) -> bool {
        matches!(self, Policy::Compact | Policy::CompactAndDelete)
    }

    pub(super) fn retention_ms(self) -> Option<i64> {
        matches!(self, Policy::Delete | Policy::CompactAndDelete).then_some(RETENTION_MS)
    }

    fn config(self, mode: Mode) -> Arc<PartitionConfig> {
        let cleanup = match self {
            Policy::Delete | Policy::Tiered => "delete",
            Policy::Compact => "compact",
            Policy::CompactAndDelete => "compact,delete",
        };
        let broker = BrokerConfig::standalone();
        let mut configs = vec![("cleanup.policy", cleanup)];
        if mode == Mode::Unsynced {
            configs.push(("flush.messages", "9223372036854775807"));
        }
        let config = PartitionConfig::from_topic(&TopicConfig::new(&broker, configs), &broker);
        let log = LogConfig {
            segment_bytes: 2_000,
            index_interval_bytes: 300,
            retention_ms: self.retention_ms(),
            file_delete_delay_ms: 500,
            producer_id_expiration_ms: i64::MAX,
            ..(*config.log).clone()
        };
        Arc::new(PartitionConfig { log: Arc::new(log), ..config })
    }
}

/// Whether records are synced before they are acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    /// The default flush configs.
    Synced,
    Unsynced,
}

pub(super) struct Node {
    pub(super) policy: Policy,
    mode: Mode,
    root: PathBuf,
    running: Option<(Mover, Arc<Partition>)>,
}

fn assignment(leader: BrokerId, epoch: i32) -> Assignment {
    let replicas = if leader == ME { vec![ME] } else { vec![leader, ME] };
    let isr = replicas.clone().into();
    let replicas = replicas.into();
    Assignment { leader, leader_epoch: LeaderEpoch(epoch), partition_epoch: epoch, replicas, isr }
}

/// Returns a value that starts with `id`. Some are padded with more than a sector of zeros, as a torn write is.
fn value(id: u32) -> Vec<u8> {
    let padding = if id.is_multiple_of(17) { vec![0; 1_100] } else { vec![b'v'; 40 + id as usize * 37 % 150] };
    [&id.to_be_bytes()[..], &padding].concat()
}

fn encode(records: &[Written], options: BuilderOptions) -> Vec<u8> {
    let mut batch = BatchBuilder::new(options);
    for record in records {
        let Content::Data { key, value: id, .. } = record.content else { panic!("a marker in a batch of data") };
        let timestamp = TimestampMs(record.timestamp);
        let value = id.map(value);
        batch.append(&RecordToWrite { timestamp, key: Some(&[key]), value: value.as_deref(), headers: &[] });
    }
    batch.build().unwrap()
}

impl Node {
    /// Recovers the log and leads it.
    pub(super) fn start(root: &Path, policy: Policy, mode: Mode, epoch: i32) -> Result<Node, String> {
        thread_local! {
            static CONFIGS: [[Arc<PartitionConfig>; 4]; 2] =
                [Mode::Synced, Mode::Unsynced].map(|mode| Policy::ALL.map(|policy| policy.config(mode)));
        }
        let paths = DIRS.map(|(name, _)| root.join(name));
        let dirs = LogDirs::open(&paths, &paths[0], ME, "c").map_err(|error| format!("no start: {error}"))?;
        let replicas = Replicas::with_flushers(ME, dirs, None, |dir, _| Flusher::new(dir.path(), 0));
        replicas.set_tiered(TOPIC, policy == Policy::Tiered);
        replicas.place(Placement {
            name: TopicPartition::new(TopicName::new("t").unwrap(), 0),
            topic_id: TOPIC,
            assignment: assignment(ME, epoch),
            directory: None,
            is_given_up: false,
            config: CONFIGS.with(|configs| Arc::clone(&configs[mode as usize][policy as usize])),
        });
        replicas.started();
        let partition = replicas.by_id(TOPIC, 0).map_err(|_| "offline: the replica has no directory")?;
        partition.check_online().map_err(|_| format!("offline: {:?}", partition.lock().log.fence_cause()))?;
        let metadata = MetadataCache::new("c".to_owned(), MetadataImage::default());
        let mover = Mover { me: ME, replicas, metadata, news: Arc::default() };
        let node = Node { policy, mode, root: root.to_owned(), running: Some((mover, partition)) };
        node.commit();
        Ok(node)
    }

    /// Lets a leader commit its whole log. It syncs in the flusher's place, but only if the leader waits for that, so a
    /// record that is committed too early stays unsynced.
    fn commit(&self) {
        let high_watermark = || self.partition().lock().state.high_watermark().0;
        if high_watermark() < self.end() {
            self.flush(START_MS);
        }
        assert_eq!(high_watermark(), self.end());
    }

    pub(super) fn restart(&mut self, epoch: i32, deletes_indexes: bool) -> Result<(), String> {
        housekeeping::close_logs(self.mover(), 1);
        let dir = self.partition().lock().log.dir().to_owned();
        self.running = None;
        let files = std::fs::read_dir(&dir).into_iter().flatten().map(|entry| entry.unwrap().path());
        let mut indexes: Vec<_> = files.filter(|file| file.extension().is_some_and(|kind| kind == "index")).collect();
        indexes.sort();
        if deletes_indexes && !indexes.is_empty() {
            indexes.iter().take(3).for_each(|index| std::fs::remove_file(index).unwrap());
            logbus_log::files::sync_dir(&dir).unwrap();
        }
        *self = Node::start(&self.root, self.policy, self.mode, epoch)?;
        Ok(())
    }

    fn mover(&self) -> &Mover {
        &self.running.as_ref().unwrap().0
    }

    fn replicas(&self) -> &Replicas {
        &self.mover().replicas
    }

    fn partition(&self) -> &Arc<Partition> {
        &self.running.as_ref().unwrap().1
    }

    pub(super) fn end(&self) -> i64 {
        self.partition().lock().log.end_offset().0
    }

    /// Returns the log start offset and the first offset on disk.
    pub(super) fn starts(&self) -> (i64, i64) {
        let inner = self.partition().lock();
        (inner.log.start_offset().0, inner.log.local_start_offset().0)
    }

    pub(super) fn epoch_at(&self, offset: i64) -> i32 {
        self.partition().lock().log.epoch_at(Offset(offset)).map_or(-1, |epoch| epoch.0)
    }

    pub(super) fn size(&self) -> u64 {
        self.partition().lock().log.size()
    }

    pub(super) fn is_leader(&self) -> bool {
        self.partition().leader().0 == ME
    }

    pub(super) fn lead(&self, epoch: i32) {
        self.partition().assign(assignment(ME, epoch)).unwrap();
        self.commit();
    }

    pub(super) fn follow(&self, epoch: i32) {
        self.partition().assign(assignment(BrokerId(2), epoch)).unwrap();
    }

    pub(super) fn produce(&self, records: &[Written], sequence: usize) {
        let mut options = BuilderOptions::default();
        let mut terms = TransactionTerms::default();
        if let Content::Data { producer: Some(id), .. } = records[0].content {
            let producer_id = ProducerId(id);
            let producer_epoch = ProducerEpoch(0);
            let base_sequence = Sequence(sequence as i32);
            options = BuilderOptions { transactional: true, producer_id, producer_epoch, base_sequence, ..options };
            terms.ticket = self.partition().start_txn_verification(producer_id, producer_epoch).unwrap();
        }
        let now = TimestampMs(records[0].timestamp);
        self.partition().append_under(encode(records, options).into(), terms, now).unwrap();
        self.commit();
    }

    pub(super) fn end_transaction(&self, producer: i64, committed: bool, now: i64) {
        let marker = EndTxnMarker { committed, coordinator_epoch: 0 };
        let now = TimestampMs(now);
        let batch = end_txn_batch(ProducerId(producer), ProducerEpoch(0), marker, now, Offset(0), LeaderEpoch(0));
        self.partition().append_internal(batch.into(), now).unwrap();
        self.commit();
    }

    fn apply(&self, error: ErrorCode, diverging: Option<i64>, high_watermark: i64, records: Vec<u8>) -> FollowerState {
        let outcome = FetchOutcome { error, diverging: diverging.map(|end| (LeaderEpoch::NONE, Offset(end))) };
        let high_watermark = Offset(high_watermark);
        let records = records.into();
        let response = LeaderResponse { outcome, high_watermark, log_start: Offset::ZERO, records };
        let mut state = self.partition().follow(self.partition().leader().1).unwrap();
        let position = state.position();
        self.after(self.partition().apply_fetch_response(&mut state, &position, &response, TimestampMs(0), 0));

        let (listener, _) = tokio::sync::mpsc::unbounded_channel();
        if self.partition().sync_as_follower(&listener).is_some() {
            self.partition().sync(TimestampMs(0), |_| Ok(())).unwrap();
        }
        state
    }

    /// Writes the checkpoints after a truncation, as a fetcher does.
    fn after(&self, outcome: FollowerOutcome) {
        assert!(matches!(outcome, FollowerOutcome::Cut | FollowerOutcome::Appended(_) | FollowerOutcome::Nothing));
        if outcome == FollowerOutcome::Cut {
            self.replicas().note_cut(self.partition());
            self.replicas().note_log_starts([&**self.partition()]);
        }
    }

    pub(super) fn fetch(&self, records: &[Written], high_watermark: i64) {
        let mut batch = encode(records, BuilderOptions::default());
        // The CRC covers neither field.
        batch[..8].copy_from_slice(&records[0].offset.to_be_bytes());
        batch[12..16].copy_from_slice(&records[0].epoch.to_be_bytes());
        self.apply(ErrorCode::None, None, high_watermark, batch);
    }

    /// Learns from an empty response that the replica has caught up. Until then, it may clear a compacted log to copy it again.
    pub(super) fn catch_up(&self) {
        self.apply(ErrorCode::None, None, self.end(), Vec::new());
    }

    pub(super) fn truncate(&self, to: i64) {
        self.apply(ErrorCode::None, Some(to), to, Vec::new());
    }

    pub(super) fn start_over(&self, at: i64) {
        let mut state = self.apply(ErrorCode::OffsetOutOfRange, None, at, Vec::new());
        let epoch = self.partition().leader().1;
        // The leader's log end offset, and then its log start offset.
        for offset in [Offset(at); 2] {
            self.after(self.partition().apply_offset_response(&mut state, epoch, Ok(offset), TimestampMs(0), 0));
        }
    }

    pub(super) fn restart_after_remote(&self, end: i64, truth: &Allowed) {
        let mut epochs: Vec<_> = truth.records.iter().map(|r| (LeaderEpoch(r.epoch), Offset(r.offset))).collect();
        epochs.dedup_by_key(|(epoch, _)| *epoch);
        let part = RemotePart { start: Offset(truth.max_start), epochs, ..RemotePart::none(Offset(end)) };
        assert!(self.partition().restart_after_remote(self.partition().leader().1, Offset(end), &part).unwrap());
        self.after(FollowerOutcome::Cut);
    }

    pub(super) fn flush(&self, now: i64) {
        self.partition().sync(TimestampMs(now), |_| Ok(())).unwrap();
    }

    /// Syncs the closed segments, and returns the offset at which they end.
    pub(super) fn sync_closed_segments(&self) -> i64 {
        self.partition().sync_closed_segments().unwrap();
        self.partition().lock().log.made().map_or(0, |log| log.segment_of(log.end_offset()).0)
    }

    /// Writes every checkpoint file, after the periodic sync if `syncs` is set.
    pub(super) fn checkpoint(&self, now: i64, syncs: bool) {
        if syncs {
            self.partition().sync(TimestampMs(now), Log::checkpoint_unsynced).unwrap();
        }
        self.write_checkpoints(&CheckpointFile::ALL);
    }

    pub(super) fn checkpoint_unsynced(&self) {
        self.partition().mark().unwrap();
        self.write_checkpoints(&[CheckpointFile::Written]);
    }

    fn write_checkpoints(&self, files: &[CheckpointFile]) {
        housekeeping::update_checkpoints(self.replicas(), self.partition());
        for dir in self.replicas().dirs().iter() {
            files.iter().for_each(|file| assert!(self.replicas().write_checkpoint(dir, *file)));
        }
    }

    pub(super) fn rest(&self) {
        self.partition().rest(Some(Offset(self.end()))).unwrap();
        self.replicas().delete_pending_dirs(TimestampMs(i64::MAX), |_| true);
    }

    pub(super) fn compact(&self, now: i64) {
        let rules =
            CompactionRules { min_dirty_ratio: 0.0, min_lag_ms: 0, max_lag_ms: i64::MAX, delete_retention_ms: 5 };
        let pass =
            Pass { replicas: self.replicas(), partition: self.partition(), rules: &rules, now: TimestampMs(now) };
        pass.run(&mut KeyOffsets::new(4_096), &mut |_| true).unwrap();
    }

    pub(super) fn retain(&self, now: i64) {
        housekeeping::retain(self.partition(), TimestampMs(now)).unwrap();
    }

    pub(super) fn delete_records(&self, offset: i64) {
        self.partition().delete_records(offset).unwrap();
        self.replicas().note_log_starts([&**self.partition()]);
    }

    /// Runs steps of a move to the other directory, which it begins if needed. Returns whether the move completed.
    pub(super) fn continue_move(&self, steps: usize) -> bool {
        let from = self.partition().log_dir();
        let (_, to) = DIRS.into_iter().find(|(name, _)| !from.ends_with(name)).unwrap();
        assert_eq!(self.mover().alter(self.partition().name(), Destination::Online(to)), ErrorCode::None);
        for future in (0..steps).map_while(|_| self.replicas().futures().of(self.partition().replica_key())) {
            self.mover().step(&future);
        }
        self.partition().log_dir() != from
    }

    /// Deletes up to `count` committed segments as if they had a remote copy. Returns the offset at which they end.
    pub(super) fn delete_copied_segments(&self, count: usize, now: i64) -> i64 {
        let planned = self.partition().planned_log(true, TimestampMs(now)).unwrap().unwrap();
        let bases = planned.local.segments.iter().map(|segment| segment.base);
        let end = bases.take(count + 1).filter(|base| *base <= planned.local.last_stable).max().unwrap_or_default();
        let log_start = planned.local.start;
        let plan = Plan { log_start, local_start: end, deletable_end: end, roll: false, copy: vec![], delete: vec![] };
        self.partition().apply_plan(&planned, &plan, TimestampMs(now)).unwrap();
        end.0
    }

    /// Returns what a `read_committed` consumer gets from the first offset on disk.
    pub(super) fn consume(&self) -> Result<Vec<Consumed>, String> {
        let mut consumed = Vec::new();
        let mut position = Offset(self.starts().1);
        loop {
            let request = ReadRequest {
                offset: position,
                max_bytes: 1_500,
                at_least_one: true,
                isolation: Isolation::ReadCommitted,
                current_epoch: LeaderEpoch::NONE,
                last_fetched_epoch: LeaderEpoch::NONE,
                leader_only: true,
                follower: None,
            };
            let result =
                self.partition().read(&request).map_err(|code| format!("unreadable: {code:?} at {position}"))?;
            let Some(slice) = result.records.filter(|slice| slice.len > 0) else {
                let hangs = result.last_stable.0 < self.end();
                return if hangs {
                    Err(format!("hanging transaction at {}", result.last_stable))
                } else {
                    Ok(consumed)
                };
            };
            let mut bytes = vec![0; slice.len];
            slice.read_exact_at(&mut bytes, 0).unwrap();
            // A producer has one transaction, so its ID is enough.
            let aborted: Vec<_> = result.aborted.unwrap().iter().map(|txn| txn.producer_id).collect();
            for (header, bytes) in batches(&bytes).map_while(Result::ok) {
                let mut scratch = Vec::new();
                for record in RecordsIter::of(&header, bytes, &mut scratch, 1 << 20).unwrap().map(Result::unwrap) {
                    if !header.is_control() && record.offset >= position && !aborted.contains(&header.producer_id) {
                        let id = record.value.map(|bytes| u32::from_be_bytes(bytes[..4].try_into().unwrap()));
                        if record.value != id.map(value).as_deref() {
                            return Err(format!("corrupt record at {}", record.offset));
                        }
                        consumed.push(Consumed { offset: record.offset.0, key: record.key.unwrap()[0], value: id });
                    }
                }
                position = header.next_offset();
            }
        }
    }
}
