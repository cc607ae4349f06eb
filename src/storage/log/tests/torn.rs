//! Recovery from a torn tail, which is either cut short or zeroed, combined with half-written indexes. The result must
//! be exactly the log up to its last complete batch.
//!
//! By default, the test tears the tail around every batch boundary and at a fixed stride in between. Set
//! `LOGBUS_TORN_TAILS=all` to test every byte.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use super::*;

/// Size of the tail that may be torn.
const TAIL: usize = 64 << 10;
/// Distance between tested positions in a default run.
const STRIDE: usize = 97;
const LOG: &str = "00000000000000000000.log";
const INDEX: &str = "00000000000000000000.index";
const TIME_INDEX: &str = "00000000000000000000.timeindex";
const EPOCHS: &str = "leader-epoch-checkpoint";
const PRODUCER: ProducerId = ProducerId(1);

fn config() -> LogConfig {
    LogConfig { index_interval_bytes: 1500, ..LogConfig::default() }
}

/// A batch boundary, and the expected state of a log that ends there.
#[derive(Clone, Copy)]
struct Boundary {
    position: usize,
    offset: Offset,
    epoch: LeaderEpoch,
    sequence: Option<Sequence>,
}

/// The files of the log without a crash: one segment, with a checkpoint where the tail begins.
struct IntactLog {
    log: Vec<u8>,
    index: Vec<u8>,
    times: Vec<u8>,
    epochs: Vec<u8>,
    snapshot: (String, Vec<u8>),
    checkpoint: Offset,
    /// The boundary after each batch, and the one before the first.
    boundaries: Vec<Boundary>,
}

impl IntactLog {
    fn write() -> IntactLog {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path(), config());
        let mut edges = vec![Boundary { position: 0, offset: Offset(0), epoch: LeaderEpoch(-1), sequence: None }];
        let mut sequence = 0;
        let mut marked = None;
        for n in 0.. {
            let last = edges[edges.len() - 1];
            if last.position > 20_000 && marked.is_none() {
                log.checkpoint_unsynced().unwrap();
                marked = Some((log.written_offset(), last.position));
            }
            if marked.is_some_and(|(_, from)| last.position > from + TAIL) {
                break;
            }
            let epoch = LeaderEpoch(n / 9 * 2);
            // Mixed sizes: some batches end within a page, and some span several.
            let count = 1 + n as usize % 4;
            let size = [10, 90, 700, 40, 2500][n as usize % 5];
            let own = n % 3 == 0;
            let options = BuilderOptions {
                producer_id: if own { PRODUCER } else { ProducerId::NONE },
                producer_epoch: if own { ProducerEpoch(0) } else { ProducerEpoch::NONE },
                base_sequence: if own { Sequence(sequence) } else { Sequence::NONE },
                ..BuilderOptions::default()
            };
            sequence += if own { count as i32 } else { 0 };
            let bytes = batch_with(options, count, size, NOW.0 + i64::from(n % 7));
            let header = BatchHeader::parse(&bytes).unwrap();
            let info = log.append(&[BatchToAppend { header, bytes: &bytes }], epoch, NOW, &AppendOptions::default());
            edges.push(Boundary {
                position: last.position + bytes.len(),
                offset: info.unwrap().last_offset.next(),
                epoch,
                sequence: if own { Some(Sequence(sequence)) } else { last.sequence },
            });
        }
        log.release_idle().unwrap();
        drop(log);
        let read = |name: &str| fs::read(dir.path().join(name)).unwrap();
        let (marked, _) = marked.unwrap();
        let snapshot = format!("{:020}.snapshot", marked.0);
        IntactLog {
            log: read(LOG),
            index: read(INDEX),
            times: read(TIME_INDEX),
            epochs: read(EPOCHS),
            snapshot: (snapshot.clone(), read(&snapshot)),
            checkpoint: marked,
            boundaries: edges,
        }
    }

    /// Returns the positions at which to tear the tail.
    fn positions(&self) -> BTreeSet<usize> {
        let from = self.log.len() - TAIL;
        let to = self.log.len();
        if std::env::var("LOGBUS_TORN_TAILS").is_ok_and(|which| which == "all") {
            return (from..=to).collect();
        }
        // Cover every byte of each batch header, because no field of a torn header can be trusted.
        let edges = self.boundaries.iter().flat_map(|edge| edge.position.saturating_sub(2)..=edge.position + 70);
        edges.chain((from..to).step_by(STRIDE)).filter(|at| (from..=to).contains(at)).collect()
    }

    fn last_boundary(&self, at: usize) -> Boundary {
        self.boundaries[self.boundaries.partition_point(|edge| edge.position <= at) - 1]
    }
}

/// How a tail is torn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Torn {
    /// The file ends at the position.
    Cut,
    /// Zeros to the end of the page: the file size was persisted, but not all of the data.
    ZerosInPage,
    /// Zeros to the original end of the file.
    ZerosToEnd,
}

/// Returns a half-written index: complete, truncated, padded with zeros, or missing.
fn half_written(whole: &[u8], seed: usize) -> Option<Vec<u8>> {
    let len = seed / 4 % (whole.len() + 1);
    match seed % 4 {
        0 => Some(whole.to_vec()),
        1 => Some(whole[..len].to_vec()),
        2 => Some(whole.iter().take(len).copied().chain(std::iter::repeat(0)).take(whole.len()).collect()),
        _ => None,
    }
}

fn put(path: PathBuf, bytes: Option<&[u8]>) {
    match bytes {
        Some(bytes) => fs::write(path, bytes).unwrap(),
        None => drop(fs::remove_file(path)),
    }
}

fn check_recovery(dir: &Path, whole: &IntactLog, at: usize, torn: Torn, recovery: RecoverySpec) {
    let case = format!("torn at {at}, {torn:?}, {recovery:?}");
    let mut bytes = whole.log[..at].to_vec();
    match torn {
        Torn::Cut => {}
        Torn::ZerosInPage => bytes.resize(at.next_multiple_of(4096), 0),
        Torn::ZerosToEnd => bytes.resize(whole.log.len(), 0),
    }
    put(dir.join(LOG), Some(&bytes));
    put(dir.join(INDEX), half_written(&whole.index, at.wrapping_mul(31)).as_deref());
    put(dir.join(TIME_INDEX), half_written(&whole.times, at.wrapping_mul(17) / 3).as_deref());
    put(dir.join(EPOCHS), Some(&whole.epochs));
    put(dir.join(&whole.snapshot.0), Some(&whole.snapshot.1));

    // The original bytes may have been zeros too.
    let intact = at + bytes[at..].iter().zip(&whole.log[at..]).take_while(|(left, was)| left == was).count();
    let last = whole.last_boundary(intact);
    let (mut log, report) = reopen(dir, config(), recovery);
    assert_eq!(log.end_offset(), last.offset, "{case}: {:?}", report.notes);
    assert!(
        fs::read(dir.join(LOG)).unwrap() == whole.log[..last.position],
        "{case}: the remaining bytes differ from the original"
    );
    assert_eq!(report.truncated_bytes, (bytes.len() - last.position) as u64, "{case}");
    let reported = report.notes.iter().any(|note| note.contains(&format!("at position {},", last.position)));
    assert_eq!(reported, bytes.len() > last.position, "{case}: {:?}", report.notes);
    assert_eq!(log.latest_epoch(), Some(last.epoch), "{case}");
    let producer = log.producer_states().get(PRODUCER).map(|entry| entry.next_sequence());
    assert_eq!(producer, last.sequence, "{case}");
    // Every offset is found, whatever remains of the index.
    for edge in whole.boundaries.iter().filter(|edge| edge.offset < last.offset).step_by(7) {
        let slice = log.read(edge.offset, 1, last.offset, true).unwrap().unwrap();
        assert_eq!(slice.position, edge.position as u64, "{case}: offset {}", edge.offset);
    }
    let bytes = batch(1, 1);
    let one = BatchToAppend { header: BatchHeader::parse(&bytes).unwrap(), bytes: &bytes };
    let info = log.append(&[one], last.epoch, NOW, &AppendOptions::default()).unwrap();
    assert_eq!(info.first_offset, last.offset, "{case}");
    drop(log);
    // The repair is permanent.
    let (log, report) = reopen(dir, config(), RecoverySpec::default());
    assert_eq!((log.end_offset(), report.truncated_bytes), (last.offset.next(), 0), "{case}: {:?}", report.notes);
    drop(log);
    fs::remove_dir_all(dir).and_then(|()| fs::create_dir(dir)).unwrap();
}

/// Prefers a directory in memory, which is faster and causes no disk wear.
fn scratch() -> tempfile::TempDir {
    let memory = Path::new("/dev/shm");
    if memory.is_dir() { tempfile::tempdir_in(memory) } else { tempfile::tempdir() }.unwrap()
}

#[test]
fn a_tail_torn_at_any_byte_is_truncated_to_its_last_complete_batch() {
    let whole = IntactLog::write();
    let dir = scratch();
    let none = RecoverySpec::default();
    let checkpointed = RecoverySpec { recovery_point: whole.checkpoint, ..none };
    let marked = RecoverySpec { written: whole.checkpoint, ..none };
    // `make test-full` tries every position.
    let step = if std::env::var_os("EXHAUSTIVE").is_some() { 1 } else { 5 };
    for (n, at) in whole.positions().into_iter().enumerate().step_by(step) {
        for torn in [Torn::Cut, Torn::ZerosInPage, Torn::ZerosToEnd] {
            check_recovery(dir.path(), &whole, at, torn, [none, checkpointed, marked][n % 3]);
        }
    }
}
