//! What clients get from the broker's log for a directory.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use logbus_log::Log;
use logbus_model::{Offset, TimestampMs};
use logbus_offline::dump::Batch;

use super::sources::{NOW, Source, config, copy_tree, scratch};
use super::truth::{Content, Truth, decode, frames};

/// The records that `read_committed` consumers get, by fetch size and first offset, and the results of lookups by time.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct View {
    reads: BTreeMap<(usize, i64), BTreeSet<(i64, Content)>>,
    lookups: Vec<Option<i64>>,
}

impl View {
    /// Opens a copy of `dir`. A log that the broker refuses to open shows nothing.
    pub fn of(source: &Source, dir: &Path, truth: &Truth) -> View {
        let scratch = scratch();
        let copy = scratch.path().join("t-0");
        copy_tree(dir, &copy);
        let Ok((log, _)) = Log::open(&copy, config(), source.recovery, NOW) else { return View::default() };
        let kept = truth.batches.iter().filter(|batch| batch.first >= source.log_start);
        let starts = kept.clone().step_by(truth.batches.len() / 4 + 1).map(|batch| batch.first);
        let reads = starts.enumerate().map(|(i, start)| ([1 << 20, 400][i % 2], start));
        let lookup = |time| log.offset_for_timestamp(TimestampMs(time)).ok().flatten().map(|found| found.offset.0);
        View {
            reads: reads.map(|(bytes, start)| ((bytes, start), consume(&log, &copy, Offset(start), bytes))).collect(),
            lookups: kept
                .filter(|batch| batch.timestamp >= 0)
                .step_by(3)
                .map(|batch| lookup(batch.timestamp))
                .collect(),
        }
    }

    /// Leaves out the aborted records that consumers get from the undamaged log. A Kafka follower that appends many batches
    /// at once can write too high a last stable offset into its index.
    pub fn without_exposed(mut self, undamaged: &View, truth: &Truth) -> View {
        let aborted =
            truth.batches.iter().filter(|batch| batch.transaction.is_some_and(|(_, outcome)| outcome == "aborted"));
        for record in aborted.flat_map(|batch| &batch.records).filter(|record| undamaged.has(record)) {
            self.reads.values_mut().for_each(|read| _ = read.remove(record));
        }
        self
    }

    pub fn records(&self) -> impl Iterator<Item = &(i64, Content)> {
        self.reads.values().flatten()
    }

    pub fn has(&self, record: &(i64, Content)) -> bool {
        self.reads.values().any(|read| read.contains(record))
    }

    pub fn diff(&self, other: &View) -> String {
        let offsets = |(start, read): (_, &BTreeSet<_>)| {
            let differing = other
                .reads
                .get(start)
                .map(|other| read.symmetric_difference(other).map(|record| record.0).collect::<Vec<_>>());
            format!("{start:?}: {differing:?}")
        };
        let lookups: Vec<_> = self.lookups.iter().zip(&other.lookups).filter(|(one, other)| one != other).collect();
        format!("offsets {:?}, lookups {lookups:?}", self.reads.iter().map(offsets).collect::<Vec<_>>())
    }
}

/// Fetches as a consumer does, until the end or an error.
fn consume(log: &Log, dir: &Path, start: Offset, max_bytes: usize) -> BTreeSet<(i64, Content)> {
    let (end, mut next, mut seen) =
        (log.last_stable_offset(log.end_offset()), start.max(log.start_offset()), BTreeSet::new());
    while let Ok(Some(slice)) = log.read(next, max_bytes, end, true)
        && let Ok(valid) = slice.verify(dir)
        && let Ok(mut aborted) = log.aborted_transactions(next, slice.upper_bound)
    {
        let (mut bytes, mut aborting, before) = (vec![0; valid.len], BTreeSet::new(), next);
        slice.file.read_exact_at(&mut bytes, slice.position).unwrap();
        for frame in frames(&bytes) {
            let Ok(batch) = Batch::parse(&bytes[frame]) else { return seen };
            let Some((records, commits)) = decode(&batch).filter(|_| batch.is_valid()) else { return seen };
            aborting.extend(
                aborted.extract_if(.., |txn| txn.first_offset <= batch.last_offset()).map(|txn| txn.producer_id),
            );
            match batch {
                Batch::V2 { header, .. } if commits == Some(false) => _ = aborting.remove(&header.producer_id),
                Batch::V2 { header, .. } if header.is_transactional() && aborting.contains(&header.producer_id) => {}
                _ if batch.is_control() => {}
                _ => seen.extend(records.into_iter().filter(|(offset, _)| *offset >= next.0)),
            }
            next = next.max(batch.last_offset().next());
        }
        if next == before {
            break;
        }
    }
    seen
}
