//! An observer's local metadata log: its segments, snapshots and the image of the committed records.

use std::fmt::Display;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use bytes::Bytes;
use openraft::EntryPayload;
use tokio::sync::watch;

use super::super::entries::{from_batch, starting_at};
use super::super::machine::{Publish, load, write};
use super::super::snapshot_check::SnapshotCheck;
use super::super::types::{
    Membership, effective_voters, epoch_of, kraft_version_of, membership_of, offset_of, voters_of,
};
use super::super::vote_file::VoteFile;
use super::super::{QuorumError, QuorumSettings, Voter};
use super::super::{segments, truncation};
use logbus_log::storage::{CheckpointName, METADATA_DIR, checkpoints_in};
use logbus_log::{AppendError, BatchToAppend, Log, LogError, ReadError};
use logbus_model::{BrokerId, LeaderEpoch, Offset, TimestampMs};
use logbus_state::metadata::{MetadataImage, MetadataLoader};
use logbus_wire::batch::{BatchHeader, batches, validate_crc};
use logbus_wire::records::metadata::MetadataRecord;

/// Number of log bytes applied at a time.
const APPLY_BYTES: usize = 1 << 20;

/// An observer's metadata log. Records above the high watermark may still be truncated.
pub(super) struct LocalLog {
    log: Log,
    dir: PathBuf,
    loader: MetadataLoader,
    publish: Publish,
    /// The epoch of the leader being followed, stored in case this node becomes a voter.
    vote: VoteFile,
    members: Membership,
    /// The static voter set from the config.
    static_voters: Membership,
    publish_voters: watch::Sender<Option<Vec<Voter>>>,
    last_timestamp: TimestampMs,
    /// The first offset that is not applied to the image.
    applied: Offset,
    high_watermark: Offset,
    /// The latest snapshot. The log starts at its end offset.
    snapshot: Option<CheckpointName>,
    snapshot_check: SnapshotCheck,
    bytes_since_snapshot: u64,
    snapshot_after_bytes: u64,
    is_closed: bool,
}

impl std::fmt::Debug for LocalLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LocalLog").field("applied", &self.applied).finish_non_exhaustive()
    }
}

fn corrupt(dir: &std::path::Path, reason: impl std::fmt::Display) -> LogError {
    LogError::Corrupt { path: dir.to_owned(), reason: reason.to_string() }
}

impl LocalLog {
    /// Opens the log on disk. Only the snapshot is known to be committed until the leader reports its high watermark.
    pub(super) fn open(settings: &QuorumSettings, publish: Publish) -> Result<(LocalLog, MetadataImage), QuorumError> {
        let dir = settings.metadata_dir.join(METADATA_DIR);
        let newest = checkpoints_in(&dir)?.pop().filter(|(name, _)| name.end > Offset::ZERO);
        let mut loader = MetadataLoader::default();
        let static_voters = membership_of(&settings.static_voters);
        let (mut members, mut last_timestamp) = (static_voters.clone(), TimestampMs::NONE);
        let mut snapshot_check = SnapshotCheck::written(Offset::ZERO, &Membership::default());
        if let Some((name, path)) = &newest {
            let loaded = load(path, Some(*name))?;
            members = effective_voters(loaded.membership, &static_voters);
            last_timestamp = loaded.timestamp;
            snapshot_check = loaded.check;
            publish(loader.replace(loaded.image));
        }
        let start = newest.as_ref().map_or(Offset::ZERO, |(name, _)| name.end);
        let log = segments::open(settings, &dir, start)?;
        if truncation::batch_across(&log, start)?.is_some() {
            snapshot_check.on_split_batch();
        }
        let vote = VoteFile::open(&dir, settings.node_id.get(), settings.directory_id)?;
        let image = loader.stable().clone();
        let local_log = LocalLog {
            log,
            dir,
            loader,
            publish,
            vote,
            members,
            static_voters,
            publish_voters: watch::channel(None).0,
            last_timestamp,
            applied: start,
            high_watermark: start,
            snapshot: newest.map(|(name, _)| name),
            snapshot_check,
            is_closed: false,
            bytes_since_snapshot: 0,
            snapshot_after_bytes: settings.snapshot_after_bytes,
        };
        Ok((local_log, image))
    }

    /// Subscribes to the committed voter set.
    pub(super) fn voters(&self) -> watch::Receiver<Option<Vec<Voter>>> {
        self.publish_voters.subscribe()
    }

    fn publish_voters(&self) {
        let voters = voters_of(&self.members);
        self.publish_voters.send_if_modified(|before| before.replace(voters.clone()).as_ref() != Some(&voters));
    }

    /// Returns the log end offset and the epoch of the last record.
    pub(super) fn end(&self) -> (Offset, LeaderEpoch) {
        let end = self.log.end_offset();
        let of_snapshot = self.snapshot.filter(|name| name.end == end).map(|name| name.epoch);
        let last = self.log.latest_epoch().filter(|_| end > self.log.start_offset());
        (end, last.or(of_snapshot).unwrap_or(LeaderEpoch::NONE))
    }

    /// Returns the first offset that is not known to be committed.
    pub(super) fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Stores the leader and its epoch. Must be called before any record of that epoch is written.
    pub(super) fn record_leader(&mut self, leader: Option<BrokerId>, epoch: LeaderEpoch) -> Result<(), LogError> {
        self.vote.follow(leader, epoch)
    }

    /// Appends the new records in the leader's batches. A partial batch at the end is ignored.
    pub(super) fn append(&mut self, raw: &Bytes) -> Result<(), LogError> {
        let invalid = |e: &dyn Display| corrupt(&self.dir, format!("invalid records from the leader: {e}"));
        let mut next = self.log.end_offset();
        let raw = starting_at(raw, next).map_err(|e| invalid(&e))?;
        let mut new = Vec::new();
        for batch in batches(&raw) {
            let Ok((_, bytes)) = batch else { break };
            let header = validate_crc(bytes).map_err(|e| invalid(&e))?;
            if header.base_offset != next {
                // The metadata log has no gaps, and records skipped here would never be fetched again.
                return Err(invalid(&format!("expected offset {next}, got {}", header.base_offset)));
            }
            next = header.next_offset();
            new.push(BatchToAppend { header, bytes });
        }
        if new.is_empty() {
            return Ok(());
        }
        let appended = self.log.append_as_follower(&new, TimestampMs::now());
        appended.map(drop).map_err(|e| match e {
            AppendError::Log(error) => error,
            other => invalid(&other),
        })
    }

    /// Truncates the records that the leader does not have, from `end` on. Never truncates committed records.
    pub(super) fn truncate(&mut self, epoch: LeaderEpoch, end: Offset) -> Result<(), LogError> {
        let (own_epoch, own_end) = self.log.end_offset_for_epoch(epoch);
        let to = if own_epoch == epoch { own_end.min(end) } else { own_end.max(self.log.start_offset()) };
        if to < self.applied {
            let applied = self.applied;
            return Err(corrupt(
                &self.dir,
                format!("the leader's log diverges at offset {to}, below the applied offset {applied}"),
            ));
        }
        tracing::info!(offset = to.get(), "truncating the metadata log to where it diverges from the leader's");
        truncation::truncate(&mut self.log, to)
    }

    /// Advances the high watermark and applies the committed records.
    pub(super) fn commit(&mut self, high_watermark: Offset) -> Result<(), LogError> {
        self.high_watermark = self.high_watermark.max(high_watermark.min(self.log.end_offset()));
        while self.applied < self.high_watermark {
            let raw = self.read()?;
            let before = self.applied;
            for batch in batches(&raw) {
                let (header, bytes) = batch.map_err(|e| corrupt(&self.dir, e))?;
                if header.next_offset() > self.high_watermark {
                    break;
                }
                self.apply(&header, bytes)?;
            }
            if let Some(update) = self.loader.publish() {
                (self.publish)(update);
            }
            if self.applied == before {
                break;
            }
        }
        self.publish_voters();
        let is_due = self.bytes_since_snapshot >= self.snapshot_after_bytes;
        if (is_due || self.snapshot_check.needs_replacing(self.loader.stable())) && !self.loader.in_transaction() {
            self.write_snapshot()?;
        }
        Ok(())
    }

    fn read(&mut self) -> Result<Vec<u8>, LogError> {
        let slice = match self.log.read(self.applied, APPLY_BYTES, self.high_watermark, true) {
            Ok(Some(slice)) => slice,
            Ok(None) => return Ok(Vec::new()),
            Err(ReadError::Log(error)) => return Err(error),
            Err(e @ ReadError::OutOfRange { .. }) => return Err(corrupt(&self.dir, e)),
        };
        let mut raw = vec![0; slice.len];
        slice.file.read_exact_at(&mut raw, slice.position).map_err(|source| LogError::Io {
            action: "read",
            path: self.dir.clone(),
            source,
        })?;
        // The last batch may be partial.
        let whole = batches(&raw).map_while(Result::ok).map(|(_, batch)| batch.len()).sum();
        raw.truncate(whole);
        Ok(raw)
    }

    fn apply(&mut self, header: &BatchHeader, bytes: &[u8]) -> Result<(), LogError> {
        let mut entries = Vec::new();
        from_batch(header, bytes, self.applied, &mut entries).map_err(|e| corrupt(&self.dir, e))?;
        for entry in entries {
            let (offset, epoch) = (offset_of(&entry.log_id), epoch_of(&entry.log_id));
            match entry.payload {
                EntryPayload::Normal(value) if value.is_kraft_version => {
                    self.loader.skip(offset, epoch);
                    self.snapshot_check.on_kraft_version();
                }
                EntryPayload::Normal(value) => {
                    self.last_timestamp = TimestampMs(value.timestamp);
                    self.bytes_since_snapshot += value.bytes.len() as u64;
                    let (record, _) = MetadataRecord::from_value(value.bytes.into())
                        .map_err(|e| corrupt(&self.dir, format!("offset {offset}: {e}")))?;
                    self.snapshot_check.on_record(offset, &record);
                    self.loader.load(offset, epoch, &record).map_err(|e| corrupt(&self.dir, e))?;
                }
                EntryPayload::Blank => self.loader.skip(offset, epoch),
                EntryPayload::Membership(members) => {
                    self.loader.skip(offset, epoch);
                    self.loader.set_kraft_version(kraft_version_of(&members));
                    self.snapshot_check.on_voters(&members);
                    self.members = members;
                }
            }
        }
        self.applied = header.next_offset();
        Ok(())
    }

    /// Writes a snapshot of the image, and deletes the data that it supersedes.
    pub(super) fn write_snapshot(&mut self) -> Result<(), LogError> {
        let image = self.loader.stable().clone();
        if image.offset() < Offset::ZERO || self.snapshot.is_some_and(|name| image.offset().next() <= name.end) {
            return Ok(());
        }
        let path = write(&image, &self.dir, self.last_timestamp, &self.members)?;
        self.snapshot_check = SnapshotCheck::written(image.offset().next(), &self.members);
        tracing::info!(offset = image.offset().get(), "wrote metadata snapshot {}", path.display());
        let position = image.position();
        self.advance_log_start(CheckpointName { end: position.offset.next(), epoch: position.epoch })
    }

    fn advance_log_start(&mut self, name: CheckpointName) -> Result<(), LogError> {
        let now = TimestampMs::now();
        if self.log.end_offset() < name.end {
            self.log.truncate_fully_and_start_at(name.end, now)?;
        } else {
            self.log.delete_records(name.end)?;
            self.log.delete_old_segments(name.end, now)?;
            self.log.purge_retired(now)?;
        }
        self.snapshot = Some(name);
        self.bytes_since_snapshot = 0;
        for (older, path) in checkpoints_in(&self.dir)? {
            if older.end < name.end {
                std::fs::remove_file(&path).map_err(|source| LogError::Io { action: "delete", path, source })?;
            }
        }
        Ok(())
    }

    /// Creates the temporary file for a snapshot that is being fetched.
    pub(super) fn create_incoming_snapshot(&self, name: CheckpointName) -> Result<(PathBuf, File), LogError> {
        segments::remove_partial_snapshots(&self.dir)?;
        let path = self.dir.join(format!("{}.incoming.part", name.file_name()));
        let file =
            File::create(&path).map_err(|source| LogError::Io { action: "create", path: path.clone(), source })?;
        Ok((path, file))
    }

    /// Installs a completely fetched snapshot, which supersedes everything before it.
    pub(super) fn install(&mut self, name: CheckpointName, part: &std::path::Path) -> Result<(), LogError> {
        let path = self.dir.join(name.file_name());
        std::fs::rename(part, &path).map_err(|source| LogError::Io {
            action: "rename",
            path: part.to_owned(),
            source,
        })?;
        logbus_log::files::sync_dir(&self.dir)?;
        let loaded = load(&path, Some(name)).map_err(|e| match e {
            QuorumError::Log(error) => error,
            other => corrupt(&self.dir, other),
        })?;
        self.members = effective_voters(loaded.membership, &self.static_voters);
        self.last_timestamp = loaded.timestamp;
        self.snapshot_check = loaded.check;
        let update = self.loader.replace(loaded.image);
        self.log.truncate_fully_and_start_at(name.end, TimestampMs::now())?;
        self.applied = name.end;
        self.high_watermark = self.high_watermark.max(name.end);
        self.advance_log_start(name)?;
        (self.publish)(update);
        Ok(())
    }

    /// Returns whether the log was closed; its files may belong to a voter's log store by now.
    pub(super) const fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Closes the log cleanly.
    pub(super) fn close(&mut self) -> Result<(), LogError> {
        self.is_closed = true;
        self.log.checkpoint(TimestampMs::now()).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use openraft::storage::{IOFlushed, RaftLogStorage as _};

    use super::super::super::entries::to_batches;
    use super::super::super::store::LogStore;
    use super::super::super::types::{Entry, Value, Vote, log_id};
    use super::super::super::{FollowerFetch, MetadataFetchResult};
    use super::*;
    use logbus_model::Uuid;
    use logbus_wire::records::metadata::TopicRecord;

    fn settings(dir: &std::path::Path) -> QuorumSettings {
        QuorumSettings {
            cluster_id: "cluster".to_owned(),
            node_id: BrokerId(4),
            directory_id: Uuid(4_000),
            metadata_dir: dir.to_owned(),
            static_voters: Vec::new(),
            segment_bytes: 1 << 20,
            snapshot_after_bytes: 1 << 20,
            snapshot_after_ms: 0,
            election_timeout_ms: 1_000,
            fetch_timeout_ms: 2_000,
        }
    }

    fn open(dir: &std::path::Path) -> LocalLog {
        LocalLog::open(&settings(dir), Box::new(|_| {})).unwrap().0
    }

    /// Returns entries that each create a topic.
    fn topics(epoch: i32, offsets: std::ops::Range<i64>) -> Vec<Entry> {
        let topic = |offset: i64| {
            let topic_id = Uuid(1_000 + offset as u128);
            let record = MetadataRecord::TopicRecord(TopicRecord { name: format!("t{offset}"), topic_id });
            let value = Value { timestamp: 77, bytes: record.to_value(0).to_vec(), is_kraft_version: false };
            Entry { log_id: log_id(LeaderEpoch(epoch), Offset(offset)), payload: EntryPayload::Normal(value) }
        };
        offsets.map(topic).collect()
    }

    /// Returns the same entries as one batch, as a leader sends them.
    fn batch(epoch: i32, offsets: std::ops::Range<i64>) -> Bytes {
        let batches = to_batches(&topics(epoch, offsets), 1, &Membership::default(), TimestampMs::NONE).unwrap();
        assert_eq!(batches.len(), 1);
        batches.concat().into()
    }

    #[tokio::test]
    async fn no_record_is_skipped_when_a_new_leader_batches_differently() {
        let (home, own) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (mut leader, closer) = LogStore::open(&settings(home.path()), Membership::default()).unwrap();
        leader.append(topics(1, 0..10), IOFlushed::noop()).await.unwrap();
        // Saving a vote waits for the preceding appends.
        leader.save_vote(&Vote::new(1, 4)).await.unwrap();
        let mut local_log = open(own.path());
        local_log.append(&batch(1, 0..6)).unwrap();

        let (from, last_epoch) = local_log.end();
        let fetch = FollowerFetch { id: BrokerId(4), directory_id: Uuid(4_000), from, last_epoch, most: 1 << 20 };
        let stretch = leader.shared().read_committed(&fetch, Offset(10)).unwrap();
        let MetadataFetchResult::Batches { bytes, high_watermark, .. } = stretch else { panic!("{stretch:?}") };
        assert_eq!(
            BatchHeader::parse(&bytes).unwrap().base_offset,
            Offset(6),
            "Kafka's followers require the batch to start at the fetch offset"
        );
        local_log.append(&bytes).unwrap();
        local_log.commit(high_watermark).unwrap();
        assert_eq!((local_log.end().0, local_log.loader.stable().topic_count()), (Offset(10), 10));
        closer.close().await;
    }

    #[test]
    fn appends_only_the_new_part_of_an_overlapping_batch() {
        let dir = tempfile::tempdir().unwrap();
        let mut local_log = open(dir.path());
        local_log.append(&batch(1, 0..6)).unwrap();
        local_log.append(&batch(1, 2..10)).unwrap();
        local_log.append(&batch(1, 2..10)).unwrap();
        local_log.commit(Offset(10)).unwrap();
        assert_eq!((local_log.end().0, local_log.loader.stable().topic_count()), (Offset(10), 10));
    }

    #[test]
    fn rejects_a_batch_after_a_gap() {
        let dir = tempfile::tempdir().unwrap();
        let mut local_log = open(dir.path());
        local_log.append(&batch(1, 0..3)).unwrap();
        let refused = local_log.append(&batch(1, 5..8)).unwrap_err().to_string();
        assert!(refused.contains("expected offset 3, got 5"), "{refused}");
        assert_eq!(local_log.end().0, Offset(3));
    }

    #[test]
    fn former_voter_can_reopen_the_log_it_wrote_as_an_observer() {
        let dir = tempfile::tempdir().unwrap();
        let quorum_dir = dir.path().join(METADATA_DIR);
        std::fs::create_dir_all(&quorum_dir).unwrap();
        VoteFile::open(&quorum_dir, 4, Uuid(4_000)).unwrap().save(&Vote::new(1, 4)).unwrap();
        let mut local_log = open(dir.path());
        local_log.record_leader(Some(BrokerId(1)), LeaderEpoch(2)).unwrap();
        local_log.append(&batch(2, 0..3)).unwrap();
        local_log.close().unwrap();
        drop(local_log);
        LogStore::open(&settings(dir.path()), Membership::default()).map(drop).unwrap();
    }

    #[test]
    fn interrupted_snapshots_do_not_pile_up() {
        let dir = tempfile::tempdir().unwrap();
        let local_log = open(dir.path());
        let parts = || {
            let entries = std::fs::read_dir(dir.path().join(METADATA_DIR)).unwrap();
            entries.filter(|entry| entry.as_ref().unwrap().path().extension().is_some_and(|e| e == "part")).count()
        };
        for end in [10, 20] {
            local_log.create_incoming_snapshot(CheckpointName { end: Offset(end), epoch: LeaderEpoch(1) }).unwrap();
            assert_eq!(parts(), 1, "only the snapshot being fetched remains");
        }
        drop(local_log);
        open(dir.path());
        assert_eq!(parts(), 0);
    }
}
