//! Compares the transaction index of a segment with its abort markers.
//!
//! An entry may start before the transaction's first batch, because retention and compaction remove batches. So the
//! rules are those that a `read_committed` consumer needs, and they hold after any part of the log.

use std::collections::BTreeSet;
use std::ops::Range;

use super::indexes::IndexFile;
use super::replica::SegmentFile;
use crate::abort_check::EndedTransaction;
use crate::files::FileKind;
use crate::txn_index::{ABORTED_TXN_LEN, AbortedTxn};
use logbus_model::Offset;

/// Follows the markers of one segment.
pub(super) struct TxnIndexCheck {
    pub(super) file: IndexFile,
    /// The first entry that no marker has matched yet.
    pending: Option<AbortedTxn>,
    /// Last stable offsets above their marker. A Kafka follower takes them from later batches of the same append.
    unconfirmed: BTreeSet<Offset>,
    buffer: Vec<u8>,
}

impl TxnIndexCheck {
    pub(super) fn open(segment: &SegmentFile) -> TxnIndexCheck {
        let file = IndexFile::open(segment, FileKind::TxnIndex);
        let mut check = TxnIndexCheck { file, pending: None, unconfirmed: BTreeSet::new(), buffer: Vec::new() };
        check.advance();
        check
    }

    fn advance(&mut self) {
        self.pending = None;
        if self.file.read(&mut self.buffer, ABORTED_TXN_LEN) {
            self.pending = AbortedTxn::decode(&self.buffer);
            if self.pending.is_none() {
                self.file.fail(format!("entry {} has an unknown version", self.file.count));
            }
            self.file.count += 1;
        }
    }

    /// Returns the offset of an entry's marker, if it is in a gap. Compaction removes an entry before its marker, so that
    /// marker is lost.
    pub(super) fn marker_in(&self, gap: &Range<Offset>) -> Option<Offset> {
        self.pending.map(|entry| entry.last_offset).filter(|marker| gap.contains(marker) && self.file.problem.is_none())
    }

    /// Returns whether the entry of an abort says that its transaction began after `gap`, although the producer has an
    /// open one before it.
    pub(super) fn begins_after(&self, ended: &EndedTransaction, gap: &Range<Offset>) -> bool {
        let is_own = |entry: &AbortedTxn| (entry.producer_id, entry.last_offset) == (ended.producer, ended.marker);
        let began = self.pending.filter(is_own).map(|entry| entry.first_offset);
        ended
            .first
            .zip(began)
            .is_some_and(|(first, began)| first < gap.start && (gap.start..=ended.marker).contains(&began))
    }

    pub(super) fn has_entry(&self, ended: &EndedTransaction) -> bool {
        self.pending.is_some_and(|entry| entry.last_offset == ended.marker)
    }

    pub(super) fn on_begin(&mut self, first: Offset) {
        self.unconfirmed.remove(&first);
    }

    /// Processes an abort. `oldest_open` is the first offset of the oldest transaction that stays open.
    pub(super) fn on_abort(&mut self, ended: &EndedTransaction, oldest_open: Option<Offset>) {
        let marker = ended.marker;
        let Some(entry) = self.pending.filter(|entry| entry.last_offset <= marker) else {
            if ended.first.is_some() {
                self.file.fail(format!("it has no entry for the abort at offset {marker}"));
            }
            return;
        };
        // A fetch stops collecting aborts at an entry whose last stable offset is past its range.
        let stable = entry.last_stable_offset;
        if !ended.is_covered_by(&entry) || oldest_open.is_some_and(|first| first < stable) {
            self.file.fail(format!("its entry for the abort at offset {marker} is wrong"));
        } else if stable > marker.next() && self.file.problem.is_none() {
            self.unconfirmed.insert(stable);
        }
        self.advance();
    }

    /// Completes the check. Below `compacted_to`, the batch that would confirm a last stable offset may be gone.
    pub(super) fn finish(&mut self, compacted_to: Option<Offset>) {
        if let Some(entry) = self.pending.take() {
            self.file.fail(format!("it has an entry for offset {}, where no abort is", entry.last_offset));
        }
        if let Some(stable) = self.unconfirmed.iter().find(|stable| compacted_to.is_none_or(|end| **stable >= end)) {
            self.file.fail(format!("an entry has the wrong last stable offset {stable}"));
        }
    }
}
