//! The aborted transactions of remote batches, for `read_committed` consumers.

use std::sync::Arc;

use crate::cache::{Cached, Key, Priority};
use crate::segment::OpenSegment;
use crate::{Batches, RemoteError, RemoteReader, RemoteView, Stall};
use logbus_log::producers::parse_snapshot;
use logbus_log::{ABORTED_TXN_LEN, AbortedTxn};
use logbus_model::Offset;
use logbus_segment_objects::{IndexKind, ObjectError};

/// The transactions of one segment.
#[derive(Debug)]
struct Transactions {
    /// Those that were aborted in it, by the offset of their marker.
    aborted: Vec<AbortedTxn>,
    /// The first offset of the oldest one that was still open at its end.
    first_open: Option<Offset>,
}

impl Cached for Transactions {
    fn bytes(&self) -> usize {
        self.aborted.len() * size_of::<AbortedTxn>()
    }
}

impl Transactions {
    async fn load(segment: Arc<OpenSegment>) -> Result<Transactions, ObjectError> {
        let objects = &segment.objects;
        let damaged = |reason: String| ObjectError::Damaged { url: objects.indexes_url(), reason };
        let index = objects.index(IndexKind::Transaction).await?;
        // An index of Aiven's plug-in has no checksum.
        let offsets = segment.boundary_at(0).offset..segment.end;
        let is_plausible = |txn: &AbortedTxn| txn.first_offset < txn.last_offset && offsets.contains(&txn.last_offset);
        let aborted = index.chunks(ABORTED_TXN_LEN).map(|entry| AbortedTxn::decode(entry).filter(is_plausible));
        let aborted = aborted.collect::<Option<_>>().ok_or_else(|| damaged("invalid transaction index".to_owned()))?;
        let snapshot = objects.index(IndexKind::ProducerSnapshot).await?;
        let producers = parse_snapshot(&snapshot).map_err(|error| damaged(format!("producer snapshot: {error}")))?;
        let open = producers.iter().map(|producer| producer.txn_first_offset).filter(|first| *first >= Offset::ZERO);
        Ok(Transactions { aborted, first_open: open.min() })
    }
}

impl RemoteReader {
    /// Adds the aborted transactions with records between `from` and the end of the batches. Their markers may be in
    /// any later segment, so the search goes on until no transaction that began before that end is open.
    pub(crate) fn find_aborted(&self, view: &dyn RemoteView, from: Offset, batches: &mut Batches) -> Result<(), Stall> {
        let mut cursor = from;
        while cursor < view.local_start() {
            let (segment, valid_end) = view.segment_at(cursor).ok_or(RemoteError::Hole(cursor))?;
            let open = self.open(view.partition(), &segment, Priority::Demand)?;
            let load = || Transactions::load(open);
            let transactions = self.cache.get(Key::Transactions(segment.id), 0, Priority::Demand, load)?;
            let first = transactions.aborted.partition_point(|txn| txn.last_offset < cursor);
            for txn in transactions.aborted[first..].iter().take_while(|txn| txn.last_offset < valid_end) {
                if txn.overlaps(from, batches.end) {
                    batches.aborted.push(*txn);
                }
                if txn.last_stable_offset >= batches.end {
                    return Ok(());
                }
            }
            if valid_end == segment.end && transactions.first_open.is_none_or(|first| first >= batches.end) {
                return Ok(());
            }
            cursor = valid_end;
        }
        batches.needs_local_aborted = true;
        Ok(())
    }
}
