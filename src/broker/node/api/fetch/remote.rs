//! The partitions of a fetch whose offset is in tiered storage.

use std::sync::Arc;

use super::{Counting, Fetch, PartitionRead, Target};
use crate::runtime::partitions::partition::{Partition, ReadRequest};
use logbus_model::ErrorCode;

impl Fetch {
    /// Returns what the cache has. Otherwise the fetch is woken once the records are loaded, so a slow bucket does not
    /// delay its other partitions. `response_bytes` is the size of the response so far.
    #[cold]
    pub(super) fn read_remote(
        &self,
        target: &Target,
        partition: &Partition,
        request: &ReadRequest,
        response_bytes: usize,
    ) -> PartitionRead {
        let index = target.key.partition;
        let tiering = self.broker.replicas.tiering();
        let Some(tiering) = tiering.filter(|tiering| self.follower.is_none() || tiering.strands_followers(partition))
        else {
            // Kafka's followers take the log start offset from this response.
            let (offsets, _) = partition.remote_range(self.isolation);
            let mut read = Self::from_log_read(index, offsets, None);
            read.data.error_code = ErrorCode::OffsetMovedToTieredStorage.code();
            read.data.last_stable_offset = -1;
            return read;
        };

        if target.preferred.is_some() {
            let (offsets, _) = partition.remote_range(self.isolation);
            return Self::from_log_read(index, offsets, target.preferred);
        }

        let max_bytes = request.max_bytes.min(tiering.max_response_bytes().saturating_sub(response_bytes));
        let remote = match tiering.read(partition, &ReadRequest { max_bytes, ..*request }) {
            Ok(remote) => remote,
            Err(code) => return self.error_read(target, code),
        };

        let mut read = Self::from_log_read(index, remote.result, None);
        read.data.records = if remote.records.is_empty() { None } else { Some(remote.records) };
        if read.has_records() && self.counting == Counting::OnRead {
            partition.count_read(read.bytes());
        }

        // A watched session learns of the finished load as of any other change.
        match (remote.loading, &self.session_changes) {
            (Some(loading), Some(changes)) => {
                let changes = Arc::clone(changes);
                let slot = target.slot;
                loading.then(move || changes.put(slot));
            }
            (loading, _) => read.loading = loading,
        }
        read
    }
}
