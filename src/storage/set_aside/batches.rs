//! Finds the valid batches in a segment that may have torn or corrupt bytes anywhere.

use std::ops::{ControlFlow, Range};
use std::path::Path;

use logbus_log::LogError;
use logbus_log::check::{Halt, Item, SegmentFile, read_segment};
use logbus_model::Offset;

/// A valid batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) bytes: Range<u64>,
    pub(crate) offsets: Range<i64>,
    pub(crate) epoch: i32,
    pub(crate) crc: u32,
    pub(crate) is_transactional: bool,
}

impl Batch {
    /// Returns whether both have the same records, in whichever file.
    pub(crate) fn is_same(&self, other: &Batch) -> bool {
        (self.offsets.end, self.epoch, self.crc) == (other.offsets.end, other.epoch, other.crc)
    }
}

/// The valid batches of a segment.
#[derive(Clone, Debug, Default)]
pub(crate) struct Summary {
    /// Their positions. Neighbours are joined.
    pub(crate) valid: Vec<Range<u64>>,
    pub(crate) first: Option<Batch>,
    pub(crate) last: Option<Batch>,
    pub(crate) has_transactions: bool,
}

impl Summary {
    pub(crate) fn end(&self) -> Option<i64> {
        self.last.as_ref().map(|last| last.offsets.end)
    }

    pub(crate) fn valid_bytes(&self) -> u64 {
        self.valid.iter().map(|range| range.end - range.start).sum()
    }
}

pub(crate) fn summarize(path: &Path, base: i64) -> Result<Summary, LogError> {
    let mut summary = Summary::default();
    visit(path, base, &mut |batch| {
        match summary.valid.last_mut() {
            Some(run) if run.end == batch.bytes.start => run.end = batch.bytes.end,
            _ => summary.valid.push(batch.bytes.clone()),
        }
        summary.has_transactions |= batch.is_transactional;
        summary.first.get_or_insert_with(|| batch.clone());
        summary.last = Some(batch);
        ControlFlow::Continue(())
    })?;
    Ok(summary)
}

/// Passes each batch that is valid as it is stored to `on_batch`, until that breaks. `base` is the offset in the file's
/// name.
pub(crate) fn visit(
    path: &Path,
    base: i64,
    on_batch: &mut dyn FnMut(Batch) -> ControlFlow<()>,
) -> Result<(), LogError> {
    let mut damaged_until = 0;
    let mut visit = |item: Item<'_>| {
        match item {
            Item::Damage(problem, _) => damaged_until = problem.bytes.as_ref().map_or(damaged_until, |bytes| bytes.end),
            Item::Batch(batch, _) if batch.entry.position < damaged_until => {}
            Item::Batch(batch, _) => {
                let entry = &batch.entry;
                let flow = on_batch(Batch {
                    bytes: entry.position..entry.end(),
                    offsets: batch.first_offset.0..entry.last_offset.next().0,
                    epoch: entry.header.map_or(-1, |header| header.leader_epoch.0),
                    crc: batch.crc,
                    is_transactional: entry.header.is_some_and(|header| header.is_transactional()),
                });
                if flow.is_break() {
                    return Err(Halt::Stop);
                }
            }
        }
        Ok(())
    };
    read_segment(&SegmentFile::alone(path, Offset(base)), false, &mut visit).map(drop)
}
