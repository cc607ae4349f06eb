//! Flips one bit in one file of a log. Reads must never return anything other than what was written: either the damage
//! is repaired from the other files, or reading the range fails with an error that gives the file and position.
//!
//! `LOGBUS_FLIPS` sets the number of bits to try, one at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::Arc;

use logbus_log::{AppendOptions, BatchToAppend, Log, LogConfig, LogError, ReadError, RecoverySpec};
use logbus_model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BatchHeader, BuilderOptions, RecordToWrite, batches};

use crate::support::mutation::SeededRng;

const NOW: TimestampMs = TimestampMs(1_700_000_000_000);
const KINDS: [&str; 5] = [".log", ".index", ".timeindex", ".snapshot", "leader-epoch-checkpoint"];

fn config() -> Arc<LogConfig> {
    Arc::new(LogConfig { segment_bytes: 6000, index_interval_bytes: 400, ..LogConfig::default() })
}

/// The files and contents of the undamaged log.
struct Written {
    files: BTreeMap<String, Vec<u8>>,
    /// Batches by base offset, as stored in the log.
    batches: BTreeMap<i64, Vec<u8>>,
    /// Timestamp and offset of every record.
    times: Vec<(i64, i64)>,
    end: Offset,
    epochs: Vec<(LeaderEpoch, Offset)>,
    next_sequence: Sequence,
}

fn write() -> Written {
    let dir = tempfile::tempdir().unwrap();
    let (mut log, _) = Log::open(dir.path(), config(), RecoverySpec::default(), NOW).unwrap();
    let (mut sequence, mut times) = (0, Vec::new());
    for n in 0..60 {
        let count = 1 + n % 4;
        let mut builder = BatchBuilder::new(BuilderOptions {
            producer_id: ProducerId(7),
            producer_epoch: ProducerEpoch(0),
            base_sequence: Sequence(sequence),
            ..BuilderOptions::default()
        });
        for record in 0..count {
            let timestamp = NOW + i64::from(sequence + record);
            let value = format!("{n}/{record} ").repeat(5 + n as usize % 30);
            let value = Some(value.as_bytes());
            builder.append(&RecordToWrite { timestamp, key: Some(b"key"), value, headers: &[] });
            times.push((timestamp.0, i64::from(sequence + record)));
        }
        sequence += count;
        let bytes = builder.build().unwrap();
        let header = BatchHeader::parse(&bytes).unwrap();
        let batch = BatchToAppend { header, bytes: &bytes };
        log.append(&[batch], LeaderEpoch(n / 13), NOW, &AppendOptions::default()).unwrap();
    }
    log.close_clean(NOW).unwrap();
    let (end, epochs) = (log.end_offset(), log.leader_epochs().to_vec());
    let mut stored = BTreeMap::new();
    let mut next = Offset(0);
    while let Some(slice) = log.read(next, 1 << 20, end, true).unwrap() {
        let mut bytes = vec![0; slice.len];
        slice.read_exact_at(&mut bytes, 0).unwrap();
        for batch in batches(&bytes) {
            let (header, bytes) = batch.unwrap();
            stored.insert(header.base_offset.0, bytes.to_vec());
            next = header.next_offset();
        }
    }
    drop(log);
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(dir.path()).unwrap().map(Result::unwrap) {
        files.insert(entry.file_name().into_string().unwrap(), fs::read(entry.path()).unwrap());
    }
    for kind in KINDS {
        assert!(files.iter().any(|(name, bytes)| name.ends_with(kind) && !bytes.is_empty()), "no {kind}");
    }
    Written { files, batches: stored, times, end, epochs, next_sequence: Sequence(sequence) }
}

/// Counts of the outcomes of flips.
#[derive(Debug, Default)]
struct Outcomes {
    flips: u64,
    /// The flip had no visible effect.
    no_effect: u64,
    /// Recovery repaired the damage and reported it.
    repaired: u64,
    /// Recovery truncated the log at the damage, as after a crash, and reported it.
    truncated: u64,
    /// Reading one range failed, and the rest was readable.
    unreadable: u64,
    /// The log failed to open, with an error.
    not_opened: u64,
}

/// Asserts that an error gives the file and, for a segment, the position.
fn assert_has_location(fault: &LogError, context: &str) {
    let text = fault.to_string();
    let named = KINDS.iter().any(|kind| text.contains(kind)) && matches!(fault, LogError::Corrupt { .. });
    assert!(named && (!text.contains(".log") || text.contains("position")), "{context}: {text}");
}

/// Byte range of a batch's leader epoch. Neither the CRC nor any other data can verify it.
const LEADER_EPOCH: std::ops::Range<usize> = 12..16;

/// Returns whether a batch equals the written one, apart from its leader epoch.
fn is_same(read: &[u8], wrote: &[u8]) -> bool {
    read.len() == wrote.len()
        && read[..LEADER_EPOCH.start] == wrote[..LEADER_EPOCH.start]
        && read[LEADER_EPOCH.end..] == wrote[LEADER_EPOCH.end..]
}

/// Returns whether a byte of a segment is part of a batch's leader epoch.
fn is_in_leader_epoch(segment: &[u8], byte: usize) -> bool {
    let mut at = 0;
    while let Ok(header) = BatchHeader::parse(&segment[at..]) {
        if byte < at + header.size_in_bytes() {
            return LEADER_EPOCH.contains(&(byte - at));
        }
        at += header.size_in_bytes();
    }
    false
}

/// Reads the whole log as a broker does for a fetch. Returns the offsets that could not be read.
fn read_all(log: &Log, written: &Written, rng: &mut SeededRng, context: &str) -> BTreeSet<i64> {
    let mut refused = BTreeSet::new();
    let end = log.end_offset();
    assert!(end <= written.end, "{context}: the log ends at {end}, but only {} records were written", written.end);
    for (&base, whole) in written.batches.range(..end.0) {
        let offset = Offset(base + rng.next_below(written.batch_len(base)) as i64);
        let max_bytes = 1 + rng.next_below(3000);
        let slice = match log.read(offset, max_bytes, end, true) {
            Ok(Some(slice)) => slice,
            Ok(None) => panic!("{context}: nothing at {offset}"),
            Err(ReadError::Log(fault)) => {
                assert_has_location(&fault, context);
                refused.insert(base);
                continue;
            }
            Err(error) => panic!("{context}: {error}"),
        };
        let slice = match slice.verify(log.dir()) {
            Ok(verified) => slice.first(verified.len),
            Err(fault) => {
                assert_has_location(&fault, context);
                refused.insert(base);
                continue;
            }
        };
        let mut bytes = vec![0; slice.len];
        slice.read_exact_at(&mut bytes, 0).unwrap();
        assert!(
            bytes.get(..whole.len()).is_some_and(|first| is_same(first, whole)),
            "{context}: wrong bytes at {offset}"
        );
        for batch in batches(&bytes) {
            let (header, bytes) = batch.unwrap_or_else(|e| panic!("{context}: {e}"));
            let known = written.batches.get(&header.base_offset.0);
            assert!(
                known.is_some_and(|known| is_same(bytes, known)),
                "{context}: wrong bytes at {}",
                header.base_offset
            );
        }
    }
    refused
}

impl Written {
    fn batch_len(&self, base: i64) -> usize {
        let next = self.batches.range(base + 1..).next().map_or(self.end.0, |(next, _)| *next);
        (next - base) as usize
    }
}

fn flip_one(dir: &Path, written: &Written, rng: &mut SeededRng, outcomes: &mut Outcomes) {
    // Choose the file type uniformly, and then a bit within a file.
    let kind = KINDS[rng.next_below(KINDS.len())];
    let of_kind: Vec<_> =
        written.files.iter().filter(|(name, bytes)| name.ends_with(kind) && !bytes.is_empty()).collect();
    let (name, bytes) = of_kind[rng.next_below(of_kind.len())];
    let (byte, bit) = (rng.next_below(bytes.len()), rng.next_below(8));
    let end = written.end;
    let none = RecoverySpec::default();
    let spec = match rng.next_below(4) {
        0 => none,
        1 => RecoverySpec { recovery_point: end, ..none },
        2 => RecoverySpec { written: Offset(end.0 / 2), ..none },
        _ => RecoverySpec { recovery_point: end, clean_shutdown: true, ..none },
    };
    let context = format!("bit {bit} of byte {byte} of {} in {name}, {spec:?}", bytes.len());

    fs::remove_dir_all(dir).and_then(|()| fs::create_dir(dir)).unwrap();
    for (name, bytes) in &written.files {
        fs::write(dir.join(name), bytes).unwrap();
    }
    let mut damaged = bytes.clone();
    damaged[byte] ^= 1 << bit;
    fs::write(dir.join(name), damaged).unwrap();
    outcomes.flips += 1;

    let (log, report) = match Log::open(dir, config(), spec, NOW) {
        Ok(opened) => opened,
        Err(fault) => {
            assert_has_location(&fault, &context);
            outcomes.not_opened += 1;
            return;
        }
    };
    let refused = read_all(&log, written, rng, &context);
    assert!(refused.len() <= 20, "{context}: one bit made {} batches unreadable", refused.len());
    let is_truncated = log.end_offset() < end;
    assert!(!is_truncated || !report.notes.is_empty(), "{context}: records were truncated without a recovery note");
    for _ in 0..3 {
        let (timestamp, offset) = written.times[rng.next_below(written.times.len())];
        match log.offset_for_timestamp(TimestampMs(timestamp)) {
            Ok(Some(found)) => assert_eq!((found.timestamp.0, found.offset.0), (timestamp, offset), "{context}"),
            Ok(None) => assert!(is_truncated && offset >= log.end_offset().0, "{context}: nothing at {timestamp}"),
            Err(fault) => assert_has_location(&fault, &context),
        }
    }
    if !is_truncated && refused.is_empty() {
        let hit_epoch = kind == ".log" && is_in_leader_epoch(bytes, byte);
        assert!(hit_epoch || log.leader_epochs() == written.epochs, "{context}: {:?}", report.notes);
        let producer = log.producer_states().get(ProducerId(7)).map(|entry| entry.next_sequence());
        assert_eq!(producer, Some(written.next_sequence), "{context}: {:?}", report.notes);
    }
    match (refused.is_empty(), is_truncated, report.notes.is_empty()) {
        (false, ..) => outcomes.unreadable += 1,
        (_, true, _) => outcomes.truncated += 1,
        (.., false) => outcomes.repaired += 1,
        _ => outcomes.no_effect += 1,
    }
}

#[test]
fn flipped_bit_in_any_log_file_is_repaired_or_reported_and_never_returned() {
    let count = std::env::var("LOGBUS_FLIPS").ok().and_then(|n| n.parse().ok()).unwrap_or(1000);
    let written = write();
    let memory = Path::new("/dev/shm");
    let dir = if memory.is_dir() { tempfile::tempdir_in(memory) } else { tempfile::tempdir() }.unwrap();
    let mut outcomes = Outcomes::default();
    let mut rng = SeededRng(0xb17_f11b5);
    while outcomes.flips < count {
        flip_one(dir.path(), &written, &mut rng, &mut outcomes);
    }
    println!("{outcomes:?}");
    // Each of these outcomes must occur, or the test covers too little.
    assert!(outcomes.unreadable > 0 && outcomes.repaired > 0 && outcomes.truncated > 0, "{outcomes:?}");
}
