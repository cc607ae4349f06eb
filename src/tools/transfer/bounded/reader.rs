//! Fetches ranges of offsets, and keeps account of the ones that it did not get.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::fetch::{Chunk, Fetcher};
use crate::transfer::Position;
use logbus_client::{At, BoxFuture, Cluster};
use logbus_model::CollectRows as _;
use logbus_ops::Result;

/// Reads ranges of many partitions as committed batches, each partition in offset order.
pub struct Reader {
    fetcher: Fetcher,
    /// The offsets of each partition that have not been returned yet.
    unread: BTreeMap<At, Range<i64>>,
}

impl Reader {
    /// Creates a reader. Each range must lie below the end of its partition's [`super::Extent`].
    pub fn new(cluster: &Cluster, mut ranges: Vec<(At, Range<i64>)>) -> Reader {
        ranges.retain(|(_, offsets)| !offsets.is_empty());
        Reader { unread: ranges.iter().cloned().to_map(), fetcher: Fetcher::new(cluster, ranges) }
    }

    /// See [`Fetcher::after`].
    pub(crate) fn after(self, positions: &BTreeMap<At, Position>, hint: &'static str) -> Reader {
        Reader { fetcher: self.fetcher.after(positions, hint), ..self }
    }

    /// Passes on whole batches, so that none is decompressed here. The caller skips the records before a chunk's range.
    #[must_use]
    pub fn with_whole_batches(self) -> Reader {
        Reader { fetcher: self.fetcher.with_whole_batches(), ..self }
    }

    /// Returns the chunks of the next response, or `None` after the last one. Together they cover every offset, also
    /// those that were deleted.
    ///
    /// # Errors
    /// A retriable error comes only after all reachable partitions were read, and [`Reader::unread`] has the others.
    pub async fn next(&mut self) -> Result<Option<Vec<Chunk>>> {
        self.next_boxed().await
    }

    fn next_boxed(&mut self) -> BoxFuture<'_, Result<Option<Vec<Chunk>>>> {
        Box::pin(async move {
            let chunks = self.fetcher.next().await?;
            for Chunk { at, offsets, .. } in chunks.iter().flatten() {
                match self.unread.get_mut(at) {
                    Some(unread) if offsets.end < unread.end => unread.start = offsets.end,
                    _ => drop(self.unread.remove(at)),
                }
            }
            Ok(chunks)
        })
    }

    /// Returns the ranges that have not been read.
    pub const fn unread(&self) -> &BTreeMap<At, Range<i64>> {
        &self.unread
    }
}
