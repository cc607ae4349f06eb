//! The parts of the `.indexes` object.

use std::fmt;

use bytes::Bytes;

/// The largest index that is written or read. Kafka's default for `segment.index.bytes` is 10 MiB.
pub(crate) const MAX_INDEX_BYTES: u64 = 128 << 20;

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
