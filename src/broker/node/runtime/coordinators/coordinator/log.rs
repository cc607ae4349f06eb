//! The coordinator's interface to the partitions of its internal topic.

use std::future::Future;
use std::pin::Pin;

use bytes::Bytes;

use logbus_model::{ErrorCode, LeaderEpoch, Offset, PartitionId};
use logbus_state::produce::TransactionTerms;

/// A boxed future returned by [`CoordinatorLog`].
pub(crate) type LogFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The partitions of an internal topic on this broker.
pub(crate) trait CoordinatorLog: Send + Sync + 'static {
    /// Appends one v2 batch (base offset 0, leader epoch unset) as the leader of `epoch`, with `acks=all`. Resolves
    /// with the batch's first offset once the high watermark has passed it. `terms` describe the batch's transaction,
    /// if any.
    ///
    /// The result is definite: an error means that the batch is not in the log, or that this broker no longer leads the
    /// partition in that epoch. The future stays pending while neither is known, and the coordinator is responsible for
    /// timing out the client. An error for an append that commits later would make memory and the log diverge.
    fn append(
        &self,
        partition: PartitionId,
        epoch: LeaderEpoch,
        batch: Bytes,
        terms: TransactionTerms,
    ) -> LogFuture<'_, Result<Offset, ErrorCode>>;

    /// Reads complete batches, starting with the one that contains `from`: about `offsets.load.buffer.size` bytes, and
    /// at least one batch. Returns no bytes at the log end offset, and [`ErrorCode::OffsetOutOfRange`] below the log
    /// start offset.
    fn read(&self, partition: PartitionId, from: Offset) -> LogFuture<'_, Result<Bytes, ErrorCode>>;

    /// Returns the log start offset.
    fn start(&self, partition: PartitionId) -> LogFuture<'_, Result<Offset, ErrorCode>>;
}
