//! Reads a share partition's log, from disk or from tiered storage.

use std::io;
use std::ops::Range;

use bytes::Bytes;

use super::live::LiveSharePartition;
use crate::runtime::partitions::partition::{ReadRequest, ReadResult, run_blocking};
use crate::runtime::storage::tiering::RemoteRead;
use logbus_log::{AbortedTxn, FileSlice};
use logbus_model::{ErrorCode, LeaderEpoch, Offset};
use logbus_remote_reader::Loading;
use logbus_state::partition::Isolation;

/// Number of bytes to load into the page cache when a header is not there.
const COLD_READ: usize = 1024 * 1024;
/// A fetch acquires a few hundred records, and remote ones are copied before it is known which.
const MAX_REMOTE_READ: usize = 256 * 1024;

/// Whole batches of a log.
#[derive(Clone, Debug)]
pub(crate) enum Batches {
    File(FileSlice),
    Remote(Bytes),
}

/// The result of a read.
pub(super) struct LogRead {
    /// The batches, and an offset above all of them.
    pub(super) batches: Option<(Batches, Offset)>,
    pub(super) aborted: Vec<AbortedTxn>,
    pub(super) readable_end: Offset,
    /// The load from tiered storage after which a read will find batches.
    pub(super) loading: Option<Loading>,
}

impl From<ReadResult> for LogRead {
    fn from(ReadResult { records, aborted, readable_end, .. }: ReadResult) -> LogRead {
        let batches = records.map(|slice| (slice.upper_bound, slice)).map(|(end, slice)| (Batches::File(slice), end));
        LogRead { batches, aborted: aborted.unwrap_or_default(), readable_end, loading: None }
    }
}

impl Batches {
    pub(crate) fn len(&self) -> usize {
        match self {
            Batches::File(slice) => slice.len,
            Batches::Remote(bytes) => bytes.len(),
        }
    }

    pub(super) fn part(&self, bytes: Range<usize>) -> Batches {
        match self {
            Batches::File(slice) => Batches::File(part(slice, bytes)),
            Batches::Remote(all) => Batches::Remote(all.slice(bytes)),
        }
    }

    /// Reads up to `len` bytes.
    pub(super) fn read_at(&self, position: usize, len: usize) -> io::Result<Vec<u8>> {
        match self {
            Batches::File(slice) => read_at(slice, position, len),
            Batches::Remote(bytes) => Ok(bytes[position..bytes.len().min(position + len)].to_vec()),
        }
    }
}

impl LiveSharePartition {
    /// Returns the range of the log from `offset` on.
    pub(super) fn read_log(
        &self,
        offset: i64,
        max_bytes: usize,
        at_least_one: bool,
        isolation: Isolation,
    ) -> Result<LogRead, ErrorCode> {
        let request = ReadRequest {
            offset: Offset(offset),
            max_bytes,
            at_least_one,
            isolation,
            current_epoch: self.leader_epoch,
            last_fetched_epoch: LeaderEpoch::NONE,
            leader_only: true,
            follower: None,
        };
        let code = match self.partition.read_uncounted(&request) {
            Ok(result) => return Ok(result.into()),
            Err(code) => code,
        };
        let Some(broker) = self.broker.upgrade() else { return Err(code) };
        match (code, broker.replicas.tiering()) {
            (ErrorCode::OffsetMovedToTieredStorage, Some(tiering)) => {
                let request = ReadRequest { max_bytes: max_bytes.min(MAX_REMOTE_READ), ..request };
                let RemoteRead { result, records, end, loading } = tiering.read(&self.partition, &request)?;
                let read = LogRead::from(result);
                let remote = (!records.is_empty()).then_some((Batches::Remote(records), end));
                Ok(LogRead { batches: remote.or(read.batches), loading, ..read })
            }
            _ => Err(code),
        }
    }
}

fn part(slice: &FileSlice, bytes: Range<usize>) -> FileSlice {
    FileSlice { position: slice.position + bytes.start as u64, len: bytes.len(), ..slice.clone() }
}

/// Reads up to `len` bytes of the slice, without blocking a runtime worker on the disk.
fn read_at(slice: &FileSlice, position: usize, len: usize) -> io::Result<Vec<u8>> {
    let rest = part(slice, position..slice.len);
    let wanted = rest.first(len);
    if let Some(bytes) = wanted.read_if_resident()? {
        return Ok(bytes);
    }
    run_blocking(|| {
        rest.first(COLD_READ).warm(&mut vec![0; COLD_READ.min(rest.len)])?;
        let mut bytes = vec![0; wanted.len];
        wanted.read_exact_at(&mut bytes, 0).map(|()| bytes)
    })
}
