//! The parts of the `.indexes` object.
//!
//! An index that nothing else can verify is stored after its CRC-32C. Aiven's plug-in writes no checksums, and skips
//! ours, because it reads only the ranges that the manifest lists.

use std::fmt;
use std::ops::Range;

use bytes::Bytes;

/// The largest index that is written or read. Kafka's default for `segment.index.bytes` is 10 MiB.
pub(crate) const MAX_INDEX_BYTES: u64 = 128 << 20;
pub(crate) const CHECKSUM_BYTES: u64 = 4;

/// The range of each [`IndexKind`] in the object, without its checksum.
pub(crate) type IndexRanges = [Option<Range<usize>>; 5];

/// The indexes of a segment, each in the format of Kafka's file.
#[derive(Clone, Debug, Default)]
pub struct Indexes {
    /// The `.index` file.
    pub offset: Bytes,
    /// The `.timeindex` file.
    pub timestamp: Bytes,
    /// The `.snapshot` file at the end of the segment.
    pub producer_snapshot: Bytes,
    /// The `leader-epoch-checkpoint` file up to the end of the segment.
    pub leader_epochs: Bytes,
    /// The `.txnindex` file, if the segment has one.
    pub transaction: Option<Bytes>,
}

impl Indexes {
    pub(crate) const fn get(&self, kind: IndexKind) -> Option<&Bytes> {
        match kind {
            IndexKind::Offset => Some(&self.offset),
            IndexKind::Timestamp => Some(&self.timestamp),
            IndexKind::ProducerSnapshot => Some(&self.producer_snapshot),
            IndexKind::LeaderEpochs => Some(&self.leader_epochs),
            IndexKind::Transaction => self.transaction.as_ref(),
        }
    }

    /// Returns the `.indexes` object, and the ranges for its manifest.
    pub(crate) fn join(&self) -> (Bytes, IndexRanges) {
        let mut object = Vec::new();
        let ranges = IndexKind::ALL.map(|kind| {
            let index = self.get(kind)?;
            if kind.needs_checksum() && !index.is_empty() {
                object.extend_from_slice(&checksum(index));
            }
            object.extend_from_slice(index);
            Some(object.len() - index.len()..object.len())
        });
        (object.into(), ranges)
    }
}

pub(crate) fn checksum(index: &[u8]) -> [u8; CHECKSUM_BYTES as usize] {
    logbus_wire::batch::crc32c(index).to_be_bytes()
}

/// One of a segment's [`Indexes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum IndexKind {
    /// The offset index.
    Offset,
    /// The time index.
    Timestamp,
    /// The producer snapshot.
    ProducerSnapshot,
    /// The leader epochs.
    LeaderEpochs,
    /// The aborted transactions.
    Transaction,
}

impl IndexKind {
    /// All kinds, in the order of the object.
    pub const ALL: [IndexKind; 5] = [
        IndexKind::Offset,
        IndexKind::Timestamp,
        IndexKind::ProducerSnapshot,
        IndexKind::LeaderEpochs,
        IndexKind::Transaction,
    ];

    /// A reader verifies the offset index against the batches, and a producer snapshot has its own checksum.
    const fn needs_checksum(self) -> bool {
        !matches!(self, IndexKind::Offset | IndexKind::ProducerSnapshot)
    }

    /// Returns its name in the manifest.
    pub const fn field(self) -> &'static str {
        match self {
            IndexKind::Offset => "offset",
            IndexKind::Timestamp => "timestamp",
            IndexKind::ProducerSnapshot => "producerSnapshot",
            IndexKind::LeaderEpochs => "leaderEpoch",
            IndexKind::Transaction => "transaction",
        }
    }
}

impl fmt::Display for IndexKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            IndexKind::Offset => "offset index",
            IndexKind::Timestamp => "time index",
            IndexKind::ProducerSnapshot => "producer snapshot",
            IndexKind::LeaderEpochs => "leader epoch checkpoint",
            IndexKind::Transaction => "transaction index",
        })
    }
}
