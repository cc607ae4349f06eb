//! Fuzzes the files of a partition. The log must either fail to open with an error, or stay readable and usable.
//!
//! `LOGBUS_FUZZ` sets the total number of mutated files, as it does for requests and batches in `malformed_requests`.
//! For a long run, limit the memory too:
//! `(ulimit -v 4000000; LOGBUS_FUZZ=3400000 cargo test --test it -- --include-ignored fuzz mutated)`.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use logbus_log::files::{parse_leader_epochs, parse_offsets};
use logbus_log::inspect::{SegmentReader, SegmentStep};
use logbus_log::producers::{AppendOrigin, ProducerRules, ProducerStates};
use logbus_log::{AppendOptions, BatchToAppend, Log, LogConfig, LogError, RecoverySpec};
use logbus_model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::batch::{
    BatchBuilder, BatchHeader, BuilderOptions, EndTxnMarker, RecordToWrite, batches, compute_crc, end_txn_batch,
};
use logbus_wire::compression::{Codec, Compression};

use crate::support::mutation::{SeededRng, fuzz_rounds, mutate};

const NOW: TimestampMs = TimestampMs(1_700_000_000_000);
const DAY_MS: i64 = 24 * 3_600_000;

fn config() -> Arc<LogConfig> {
    Arc::new(LogConfig { segment_bytes: 900, index_interval_bytes: 150, ..LogConfig::default() })
}

fn data(codec: Codec, producer: i64, sequence: i32) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BuilderOptions {
        compression: Compression::of(codec),
        producer_id: ProducerId(producer),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(sequence),
        transactional: true,
        ..BuilderOptions::default()
    });
    for n in 0..2 {
        let timestamp = NOW + i64::from(sequence) + n;
        builder.append(&RecordToWrite { timestamp, key: Some(b"key"), value: Some(&[7; 20]), headers: &[] });
    }
    builder.build().unwrap()
}

fn append(log: &mut Log, bytes: &[u8], epoch: i32) -> bool {
    let Ok(header) = BatchHeader::parse(bytes) else { return false };
    let producers = ProducerRules { origin: AppendOrigin::Coordinator, ..ProducerRules::default() };
    let options = AppendOptions { producers, ..AppendOptions::default() };
    log.append(&[BatchToAppend { header, bytes }], LeaderEpoch(epoch), NOW, &options).is_ok()
}

/// Returns the files of a valid log: three segments with indexes, committed and aborted transactions, producer
/// snapshots, and a checkpoint with several leader epochs.
fn valid_files() -> BTreeMap<String, Vec<u8>> {
    let dir = tempfile::tempdir().unwrap();
    let (mut log, _) = Log::open(dir.path(), config(), RecoverySpec::default(), NOW).unwrap();
    for n in 0..5 {
        let codec = Codec::ALL[n as usize];
        assert!(append(&mut log, &data(codec, 1, n * 2), n / 2));
        assert!(append(&mut log, &data(Codec::None, 2, n * 2), n / 2));
        let marker = EndTxnMarker { committed: n % 2 == 0, coordinator_epoch: 0 };
        let marker = end_txn_batch(ProducerId(1), ProducerEpoch(0), marker, NOW, Offset(0), LeaderEpoch(0));
        assert!(append(&mut log, &marker, n / 2));
    }
    log.close_clean(NOW).unwrap();
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(dir.path()).unwrap().map(Result::unwrap) {
        files.insert(entry.file_name().into_string().unwrap(), fs::read(entry.path()).unwrap());
    }
    let kinds = [".log", ".index", ".timeindex", ".txnindex", ".snapshot", "leader-epoch-checkpoint"];
    for kind in kinds {
        assert!(files.iter().any(|(name, bytes)| name.ends_with(kind) && !bytes.is_empty()), "no {kind}");
    }
    files
}

/// Recomputes the checksums, so that the mutated data reaches the code behind the checksum validation.
fn fix_checksums(name: &str, bytes: &mut [u8]) {
    if name.ends_with(".snapshot") && bytes.len() > 6 {
        let crc = crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, &bytes[6..]) as u32;
        bytes[2..6].copy_from_slice(&crc.to_be_bytes());
    }
    let mut at = 0;
    while name.ends_with(".log")
        && let Ok(header) = BatchHeader::parse(&bytes[at..])
        && let Some(batch) = bytes[at..].get_mut(..header.size_in_bytes())
    {
        let crc = compute_crc(batch);
        batch[17..21].copy_from_slice(&crc.to_be_bytes());
        at += header.size_in_bytes();
    }
}

/// Counters of a fuzz run.
#[derive(Debug, Default)]
struct FuzzStats {
    files: u64,
    logs: u64,
    opened: u64,
    noted: u64,
    records: u64,
}

/// Opens a log and calls every operation that a broker uses.
fn use_log(dir: &Path, spec: RecoverySpec, rng: &mut SeededRng, stats: &mut FuzzStats) -> Result<(), LogError> {
    let (mut log, report) = Log::open(dir, config(), spec, NOW)?;
    stats.opened += 1;
    stats.noted += u64::from(!report.notes.is_empty());
    let (start, end) = (log.start_offset(), log.end_offset());
    assert!(start <= end, "start {start}, end {end}");
    let max_bytes = 1 + rng.next_below(2000);
    let mut next = start;
    while let Ok(Some(slice)) = log.read(next, max_bytes, end, true) {
        assert!(slice.len > 0 && slice.len as u64 <= log.size(), "a slice of {} bytes", slice.len);
        let mut bytes = vec![0; slice.len];
        slice.file.read_exact_at(&mut bytes, slice.position).unwrap();
        let before = next;
        for batch in batches(&bytes) {
            let Ok((header, _)) = batch else { break };
            stats.records += 1;
            next = next.max(header.next_offset());
        }
        if next == before {
            // An invalid batch is allowed only in a range that the checkpoints declared valid. No client reads past it.
            let checkpointed = spec.recovery_point.max(spec.written) > Offset(0);
            assert!(spec.clean_shutdown || checkpointed, "a reader is stalled at {before}");
            break;
        }
    }
    for time in [TimestampMs(0), NOW + 5, TimestampMs(i64::MAX)] {
        let _ = log.offset_for_timestamp(time);
    }
    let _ = log.offset_of_max_timestamp();
    let _ = log.aborted_transactions(start, end);
    let _ = (log.last_stable_offset(end), log.end_offset_for_epoch(LeaderEpoch(1)), log.epoch_at(end));
    let appended = append(&mut log, &data(Codec::None, 9, 0), 9);
    match rng.next_below(4) {
        0 => drop(log.truncate_to(Offset(rng.next_below(20) as i64), NOW)),
        1 => drop(log.delete_old_segments(log.end_offset(), NOW)),
        2 => drop(log.checkpoint(NOW)),
        _ => {}
    }
    log.close_clean(NOW)?;
    // Reopen the log after the clean shutdown.
    let clean = RecoverySpec { clean_shutdown: true, ..RecoverySpec::default() };
    if appended && rng.next_below(8) == 0 {
        let _ = Log::open(dir, config(), clean, NOW)?;
    }
    Ok(())
}

/// Runs the parsers that take raw bytes, and the segment reader of `dump-log`.
fn use_file(path: &Path, name: &str, bytes: &[u8]) {
    if name.ends_with(".snapshot") {
        let _ = ProducerStates::from_snapshot(bytes, NOW, DAY_MS);
    }
    let text = String::from_utf8_lossy(bytes);
    if name == "leader-epoch-checkpoint" {
        let _ = (parse_leader_epochs(&text), parse_offsets(&text));
    }
    if name.ends_with(".log")
        && let Ok(mut reader) = SegmentReader::open(path)
    {
        loop {
            match reader.next_batch() {
                Ok(SegmentStep::Batch(batch)) => drop(reader.load(&batch, 1 << 20)),
                Ok(SegmentStep::Torn { .. }) => {}
                Ok(SegmentStep::End) | Err(_) => break,
            }
        }
    }
}

fn run(valid: &BTreeMap<String, Vec<u8>>, count: u64, mut rng: SeededRng) -> FuzzStats {
    // Prefer a tmpfs, which is faster and causes no disk wear.
    let memory = Path::new("/dev/shm");
    let dir = if memory.is_dir() { tempfile::tempdir_in(memory) } else { tempfile::tempdir() }.unwrap();
    let mut stats = FuzzStats::default();
    while stats.files < count {
        for entry in fs::read_dir(dir.path()).unwrap().map(Result::unwrap) {
            // Recovery sets data aside in directories. Files with the original names are overwritten below.
            if entry.path().is_dir() {
                fs::remove_dir_all(entry.path()).unwrap();
            } else if !valid.contains_key(&*entry.file_name().to_string_lossy()) {
                fs::remove_file(entry.path()).unwrap();
            }
        }
        let fixes_checksums = rng.next_below(2) == 0;
        for (name, bytes) in valid {
            let path = dir.path().join(name);
            if rng.next_below(3) > 0 {
                fs::write(&path, bytes).unwrap();
                continue;
            }
            let mut bytes = bytes.clone();
            mutate(&mut rng, &mut bytes);
            if fixes_checksums {
                fix_checksums(name, &mut bytes);
            }
            fs::write(&path, &bytes).unwrap();
            use_file(&path, name, &bytes);
            stats.files += 1;
        }
        let any_offset = |rng: &mut SeededRng| {
            let far = [0, 30, i64::MAX, 1 << 40];
            if rng.next_below(2) == 0 {
                Offset(rng.next_below(30) as i64)
            } else {
                Offset(far[rng.next_below(far.len())])
            }
        };
        let spec = RecoverySpec {
            recovery_point: any_offset(&mut rng),
            log_start_offset: if rng.next_below(8) == 0 { any_offset(&mut rng) } else { Offset(0) },
            written: if rng.next_below(2) == 0 { any_offset(&mut rng) } else { Offset(0) },
            high_watermark: any_offset(&mut rng),
            clean_shutdown: rng.next_below(3) == 0,
            only_torn: rng.next_below(2) == 0,
        };
        stats.logs += 1;
        let _ = use_log(dir.path(), spec, &mut rng, &mut stats);
    }
    stats
}

#[test]
#[ignore = "slow: make test-full"]
fn mutated_files_are_repaired_or_rejected_without_panic_or_endless_reads() {
    let count = fuzz_rounds(10_000);
    let valid = valid_files();
    // A long run uses every core. A short run uses one thread, so that it is the same on every machine.
    let threads = if count > 100_000 { std::thread::available_parallelism().map_or(1, |n| n.get() as u64) } else { 1 };
    let all_stats: Vec<FuzzStats> = std::thread::scope(|scope| {
        let seeded = |n: u64| SeededRng(0x10c_f11e5 + n * 0x9e37_79b9);
        let runs: Vec<_> = (0..threads)
            .map(|n| {
                scope.spawn({
                    let valid = &valid;
                    move || run(valid, count / threads, seeded(n))
                })
            })
            .collect();
        runs.into_iter().map(|run| run.join().unwrap()).collect()
    });
    println!("{all_stats:?}");
    let sum = |field: fn(&FuzzStats) -> u64| all_stats.iter().map(field).sum::<u64>();
    // Enough logs must open and return records, or the test covers too little.
    assert!(sum(|t| t.opened) > sum(|t| t.logs) / 2, "{all_stats:?}");
    assert!(sum(|t| t.records) > sum(|t| t.logs), "{all_stats:?}");
}
