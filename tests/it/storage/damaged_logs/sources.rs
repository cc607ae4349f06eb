//! The undamaged logs: Apache Kafka's from the fixtures, and random ones that logbus writes.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use logbus_log::files::{parse_dir_name, read_leader_epochs, read_offsets, write_offsets, write_partition_metadata};
use logbus_log::{BatchToAppend, CompactionRules, KeyOffsets, Log, LogConfig, RecoverySpec, Rewritten};
use logbus_model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BatchHeader, BuilderOptions, EndTxnMarker, RecordToWrite, end_txn_batch};
use logbus_wire::compression::{Codec, Compression};

use super::Verdict;
use super::truth::StoredBatch;
use crate::support::harness::repository;
use crate::support::mutation::SeededRng;

pub const NOW: TimestampMs = TimestampMs(1_790_000_000_000);
const CLEAN_SHUTDOWN: &str = ".kafka_cleanshutdown";

/// A replica's directory, in a log directory or on its own.
pub struct Source {
    pub dir: PathBuf,
    pub traits: Vec<String>,
    pub is_compacted: bool,
    pub log_start: i64,
    /// How a broker opens it.
    pub recovery: RecoverySpec,
}

impl Source {
    fn new(dir: PathBuf, traits: &[&str]) -> Source {
        let (partition, _) = parse_dir_name(dir.file_name().unwrap().to_str().unwrap()).unwrap();
        let checkpoint =
            |name: &str| read_offsets(&dir.with_file_name(name)).unwrap().remove(&partition).unwrap_or_default();
        let recovery = RecoverySpec {
            recovery_point: checkpoint("recovery-point-offset-checkpoint"),
            log_start_offset: checkpoint("log-start-offset-checkpoint"),
            clean_shutdown: dir.with_file_name(CLEAN_SHUTDOWN).exists(),
            only_torn: true,
            ..RecoverySpec::default()
        };
        let (is_compacted, log_start) = (traits.contains(&"compacted"), recovery.log_start_offset.0);
        Source { dir, traits: traits.iter().map(ToString::to_string).collect(), is_compacted, log_start, recovery }
    }

    /// Copies the replica and its log directory's files, and returns the replica's copy.
    pub fn copy_to(&self, log_dir: &Path) -> PathBuf {
        let copy = log_dir.join(self.dir.file_name().unwrap());
        copy_tree(&self.dir, &copy);
        for file in
            fs::read_dir(self.dir.parent().unwrap()).unwrap().map(Result::unwrap).filter(|file| file.path().is_file())
        {
            fs::copy(file.path(), log_dir.join(file.file_name())).unwrap();
        }
        copy
    }

    /// Returns whether the checkpoint file fixes a batch's leader epoch. After a crash, it may lack the latest one.
    pub fn shows_epoch_of(&self, batch: &StoredBatch, verdict: &Verdict) -> bool {
        let epochs = read_leader_epochs(&self.dir.join("leader-epoch-checkpoint")).unwrap_or_default();
        let covers = |entry: Option<&(LeaderEpoch, Offset)>| entry.is_some_and(|(_, start)| start.0 <= batch.first);
        !verdict.not_examined.contains("leader_epochs")
            && covers(epochs.first())
            && (self.recovery.clean_shutdown || !covers(epochs.last()))
    }
}

pub fn copy_tree(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        match file.path().is_dir() {
            true => copy_tree(&file.path(), &to.join(file.file_name())),
            false => _ = fs::copy(file.path(), to.join(file.file_name())).unwrap(),
        }
    }
}

/// Returns a directory in memory if there is one, because logs sync often.
pub fn scratch() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

/// Returns the logs of `tests/data/fixtures/kafka-logs`, and Kafka's segments of each magic.
pub fn fixtures() -> (tempfile::TempDir, Vec<Source>) {
    let (root, fixtures) = (scratch(), repository().join("tests/data/fixtures"));
    let archive = fixtures.join("kafka-logs/logs.tar.gz");
    assert!(Command::new("tar").arg("-C").arg(root.path()).arg("-xzf").arg(archive).status().unwrap().success());
    let mut sources = Vec::new();
    for log_dir in ["leader", "follower", "killed"] {
        for (name, mark) in [
            ("plain", "transactions"),
            ("compacted", "compacted"),
            ("trimmed", "trimmed"),
            ("preallocated", "preallocated"),
        ] {
            sources.push(Source::new(root.path().join(log_dir).join(format!("{name}-0")), &["Kafka", log_dir, mark]));
        }
    }
    for (name, mark) in
        [("kafka-log/t-0", "transactions"), ("magic0", "old formats"), ("magic1", "old formats"), ("magic2", "codecs")]
    {
        let dir = root.path().join(name.replace('/', "-")).join("t-0");
        copy_tree(&fixtures.join("segments").join(name), &dir);
        fs::remove_file(dir.join("records.txt")).ok();
        sources.push(Source::new(dir, &["Kafka", "copy", mark]));
    }
    (root, sources)
}

struct Writer<'a> {
    rng: &'a mut SeededRng,
    log: Log,
    epoch: i32,
    sequences: [i32; 3],
    is_open: [bool; 3],
    written: i64,
    /// The number of distinct keys, which decides how much compaction leaves.
    keys: usize,
}

impl Writer<'_> {
    fn append(&mut self, bytes: &[u8]) {
        let batch = BatchToAppend { header: BatchHeader::parse(bytes).unwrap(), bytes };
        self.log.append(&[batch], LeaderEpoch(self.epoch), NOW, &Default::default()).unwrap();
    }

    fn write_batch(&mut self, producer: Option<usize>) {
        let codec = Codec::from_id(self.rng.next_below(7).saturating_sub(2) as i16).unwrap();
        let mut batch = BatchBuilder::new(BuilderOptions {
            compression: Compression::of(codec),
            transactional: producer.is_some(),
            producer_id: producer.map_or(ProducerId::NONE, |id| ProducerId(id as i64)),
            producer_epoch: producer.map_or(ProducerEpoch::NONE, |_| ProducerEpoch(0)),
            base_sequence: producer.map_or(Sequence::NONE, |id| Sequence(self.sequences[id])),
            ..BuilderOptions::default()
        });
        let count = 1 + self.rng.next_below(4);
        for _ in 0..count {
            self.written += 1;
            let (key, mut value) =
                ([0xff, self.rng.next_below(self.keys) as u8], format!("value {}", self.written).into_bytes());
            match self.rng.next_below(12) {
                0 => value.resize(530, 0),
                1 => value.extend((0..200).map(|_| self.rng.next_below(256) as u8)),
                _ => {}
            }
            let headers: [(&[u8], _); 2] = [(b"trace", Some(&key[..])), (b"\xff", None)];
            batch.append(&RecordToWrite {
                timestamp: NOW + (self.written * 10 - self.rng.next_below(30) as i64 - 10_000),
                key: Some(&key),
                value: (self.rng.next_below(15) > 0).then_some(&value),
                headers: &headers[..self.rng.next_below(3)],
            });
        }
        if let Some(id) = producer {
            (self.sequences[id], self.is_open[id]) = (self.sequences[id] + count as i32, true);
        }
        self.append(&batch.build().unwrap());
    }

    fn end_transaction(&mut self, id: usize) {
        let marker = EndTxnMarker { committed: self.rng.next_below(2) == 0, coordinator_epoch: 0 };
        let at = NOW + (self.written * 10 - 10_000);
        self.append(&end_txn_batch(ProducerId(id as i64), ProducerEpoch(0), marker, at, Offset(0), LeaderEpoch(0)));
        self.is_open[id] = false;
    }

    fn write(&mut self, steps: usize) {
        for _ in 0..steps {
            let id = self.rng.next_below(3);
            match self.rng.next_below(20) {
                0 => self.epoch += 1,
                1..=5 => self.write_batch(None),
                6..=12 if self.is_open[id] => self.end_transaction(id),
                _ => self.write_batch(Some(id)),
            }
        }
    }

    fn compact(&mut self, checkpoint: Offset, now: TimestampMs) -> Offset {
        let log = &mut self.log;
        let range = log.compactable(checkpoint, log.end_offset(), 0, now).unwrap();
        if range.dirty_bytes == 0 {
            return checkpoint;
        }
        let rules =
            CompactionRules { min_dirty_ratio: 0.0, min_lag_ms: 0, max_lag_ms: i64::MAX, delete_retention_ms: 10 };
        let (compaction, mut keys) = (log.compaction(&range).unwrap(), KeyOffsets::new(1 << 14));
        let mut replace = |rewritten: Rewritten| log.replace(&rewritten, now);
        compaction.run(&mut keys, &rules, now, &mut |_| true, &mut replace).unwrap().unwrap().end
    }
}

pub fn config() -> Arc<LogConfig> {
    Arc::new(LogConfig {
        segment_bytes: 2500,
        segment_ms: i64::MAX,
        index_interval_bytes: 300,
        retention_ms: None,
        ..LogConfig::default()
    })
}

/// Writes a random log in `log_dir`.
pub fn generate(rng: &mut SeededRng, log_dir: &Path) -> Source {
    let (dir, mut traits) = (log_dir.join("t-0"), vec!["logbus"]);
    fs::create_dir_all(&dir).unwrap();
    write_partition_metadata(&dir, "EREREREREREiIiIiIiIiIg".parse().unwrap()).unwrap();
    if rng.next_below(5) == 0 {
        let name =
            ["mixed", "v0-gzip", "v0-lz4", "v0-none", "v1-snappy", "v1-none", "v1-append-time"][rng.next_below(7)];
        let old = repository().join(format!("tests/data/fixtures/old-formats/{name}.log"));
        fs::write(dir.join("00000000000000000000.log"), fs::read(old).unwrap()).unwrap();
        traits.push("old formats");
    }
    let log = Log::open(&dir, config(), RecoverySpec::default(), NOW).unwrap().0;
    let keys = [20, 250][rng.next_below(2)];
    let mut writer = Writer { rng, log, epoch: 1, sequences: [0; 3], is_open: [false; 3], written: 0, keys };
    let mut cleaned_to = Offset::ZERO;
    writer.write(40);
    match writer.rng.next_below(5) {
        0 | 1 => {
            traits.push("compacted");
            for round in 1..=1 + writer.rng.next_below(3) as i64 {
                cleaned_to = writer.compact(cleaned_to, NOW + round * 100);
                writer.write(15);
            }
        }
        2 => {
            traits.push("trimmed");
            writer.write(30);
            let (end, start) = (writer.log.end_offset(), Offset(20 + writer.rng.next_below(30) as i64));
            writer.log.delete_records(start).unwrap();
            writer.log.delete_old_segments(end, NOW).unwrap();
        }
        _ => writer.write(10),
    }
    let (mut log, start) = (writer.log, rng.next_below(4));
    let end = log.close_clean(NOW).unwrap();
    let partition = parse_dir_name("t-0").unwrap().0;
    let checkpoint = |name: &str, offset: Offset| {
        let offsets = BTreeMap::from_iter((offset > Offset::ZERO).then(|| (partition.clone(), offset)));
        write_offsets(&log_dir.join(format!("{name}-offset-checkpoint")), &offsets).unwrap();
    };
    if start > 0 {
        fs::write(log_dir.join("logbus-reserve"), "").unwrap();
        checkpoint("log-start", log.start_offset());
        checkpoint("cleaner", cleaned_to);
    }
    match start {
        0 => traits.push("copy"),
        1 => {
            // As Kafka leaves a preallocated segment when it is killed.
            traits.extend(["killed", "preallocated"]);
            checkpoint("recovery-point", log.segment_of(end));
            let active = dir.join(format!("{:020}.log", log.segment_of(end).0));
            fs::File::options().write(true).open(active).unwrap().set_len(4000).unwrap();
        }
        _ => {
            ["recovery-point", "replication"].iter().for_each(|name| checkpoint(name, end));
            fs::write(log_dir.join(CLEAN_SHUTDOWN), "").unwrap();
        }
    }
    let log_start = log.start_offset().0;
    Source { log_start, ..Source::new(dir, &traits) }
}
