//! Notices records that have schema IDs. To decode all batches would cost more than the rest of a transfer.

use std::collections::HashSet;

use super::schemas::looks_framed;
use crate::fetch::Batch;
use logbus_wire::batch::BatchError;

/// Checks some of the batches of one topic.
#[derive(Debug, Default)]
pub(crate) struct FramingSample {
    producers: HashSet<i64>,
    total_bytes: usize,
    checked_bytes: usize,
}

impl FramingSample {
    const FIRST_BYTES: usize = 1 << 20;
    /// After the first bytes, one in this many is checked.
    const RATIO: usize = 100;
    const MAX_PRODUCERS: usize = 10_000;

    /// Returns whether the batch is in the sample, and seems to have a schema ID.
    pub(crate) fn finds_schema_id(&mut self, batch: &Batch) -> Result<bool, BatchError> {
        Ok(self.takes(batch) && batch.records(&mut Vec::new())?.flatten().any(|record| looks_framed(&record)))
    }

    fn takes(&mut self, batch: &Batch) -> bool {
        if self.producers.len() == Self::MAX_PRODUCERS {
            self.producers.clear();
        }
        self.total_bytes += batch.bytes.len();
        // A topic's format changes when a producer is restarted.
        let is_taken = self.producers.insert(batch.header.producer_id.0)
            || self.checked_bytes < Self::FIRST_BYTES + self.total_bytes / Self::RATIO;
        self.checked_bytes += if is_taken { batch.bytes.len() } else { 0 };
        is_taken
    }
}
