//! Verifies producer snapshots, leader epochs and snapshots of the metadata log.

use std::collections::HashMap;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use super::problem::{Problem, ProblemKind};
use super::reader::{Item, SegmentCheck, read_segment};
use super::replica::{Replica, SegmentFile};
use crate::abort_check::OpenTransactions;
use crate::error::{IoContext as _, LogError};
use crate::files::LEADER_EPOCH_FILE;
use crate::producers::{SnapshotEntry, parse_snapshot};
use logbus_model::{LeaderEpoch, Offset};
use logbus_wire::batch::BatchHeader;

/// The size of a snapshot of more than five million producers.
const MAX_SNAPSHOT_BYTES: u64 = 256 << 20;

/// Reads the producer snapshot for `offset`. Returns `None` if a running broker has replaced it.
pub(super) fn read_snapshot(path: &Path, offset: Offset) -> Result<Option<Vec<SnapshotEntry>>, Problem> {
    let read = || {
        let mut bytes = Vec::new();
        File::open(path).at("open", path)?.take(MAX_SNAPSHOT_BYTES).read_to_end(&mut bytes).at("read", path)?;
        let entries = parse_snapshot(&bytes).map_err(|error| LogError::corrupt(path, error.to_string()))?;
        match entries.iter().find(|entry| entry.last_offset.max(entry.txn_first_offset) >= offset) {
            Some(later) => {
                Err(LogError::corrupt(path, format!("it has a later batch of producer {}", later.producer_id)))
            }
            None => Ok(Some(entries)),
        }
    };
    match read() {
        Err(error) if error.is_not_found() => Ok(None),
        read => read.map_err(|error| Problem::from_error(ProblemKind::WrongSnapshot, path, offset, &error)),
    }
}

/// Returns the first offset of an open transaction that a snapshot does not have as open.
pub(super) fn ended_in(snapshot: &[SnapshotEntry], open: &OpenTransactions) -> Option<Offset> {
    let starts: HashMap<_, _> = snapshot.iter().map(|entry| (entry.producer_id, entry.txn_first_offset)).collect();
    let has = |first, producer| starts.get(&producer).is_some_and(|start| (Offset::ZERO..=first).contains(start));
    open.iter().find(|&(first, producer)| !has(first, producer)).map(|(first, _)| first)
}

/// Verifies a snapshot of the metadata log, which must end with its footer.
pub(super) fn check_metadata_snapshot(path: &Path) -> Vec<Problem> {
    let file = SegmentFile::alone(path, Offset::ZERO);
    let mut has_footer = false;
    let check = read_segment(&file, false, &mut |item| {
        has_footer =
            matches!(item, Item::Batch(batch, _) if batch.entry.header.is_some_and(|header| header.is_control()));
        Ok(())
    });
    let check = check.unwrap_or_else(|error| SegmentCheck::unreadable(&file, &error));
    if check.problems.is_empty() && (!has_footer || check.batches < 2) {
        return vec![Problem::new(ProblemKind::TornTail, path, Offset::ZERO, "the snapshot has no footer")];
    }
    check.problems
}

/// Compares the leader epoch of each batch, which no checksum covers, with the checkpoint file.
pub(super) struct EpochCheck<'a> {
    replica: &'a Replica,
    /// The entries from the current batch's on.
    epochs: &'a [(LeaderEpoch, Offset)],
    previous: LeaderEpoch,
    pub(super) problem: Option<Problem>,
}

impl EpochCheck<'_> {
    pub(super) fn new(replica: &Replica) -> EpochCheck<'_> {
        let epochs = replica.epochs.as_deref().unwrap_or_default();
        let problem = replica.epochs.clone().err();
        EpochCheck { replica, epochs, previous: LeaderEpoch::NONE, problem }
    }

    pub(super) fn on_batch(&mut self, batch: &BatchHeader) {
        let offset = batch.base_offset;
        let found = batch.leader_epoch;
        while let [_, rest @ ..] = self.epochs
            && rest.first().is_some_and(|(_, start)| *start <= offset)
        {
            self.epochs = rest;
        }
        let Some(&(expected, _)) = self.epochs.first().filter(|(_, start)| *start <= offset) else { return };
        // The file is written after the first batch of an epoch, and a batch that was converted has none.
        let is_newer = self.epochs.len() == 1 && found > expected && !self.replica.was_closed();
        if found == LeaderEpoch::NONE || ((found == expected || is_newer) && found >= self.previous) {
            self.previous = self.previous.max(found);
        } else if self.problem.is_none() {
            let detail = match found == expected {
                true => {
                    format!("a batch before offset {offset} has the leader epoch {}, not {expected}", self.previous)
                }
                false => format!("it has the leader epoch {expected} for offset {offset}, but that batch has {found}"),
            };
            let path = self.replica.dir.join(LEADER_EPOCH_FILE);
            self.problem = Some(Problem::new(ProblemKind::WrongEpoch, &path, offset, detail));
        }
    }
}
