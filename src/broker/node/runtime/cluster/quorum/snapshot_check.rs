//! Detects a snapshot that Apache Kafka cannot start from, so that a new one replaces it.

use super::types::{Membership, kraft_version_of};
use logbus_model::Offset;
use logbus_state::metadata::MetadataImage;
use logbus_wire::records::metadata::MetadataRecord;

/// Follows the log from the latest snapshot on.
#[derive(Clone, Copy, Debug)]
pub(super) struct SnapshotCheck {
    /// The first offset that is not in the snapshot.
    end: Offset,
    /// The `kraft.version` that Kafka finds in the snapshot and the log after it.
    kraft_version: i16,
    is_unusable: bool,
}

impl SnapshotCheck {
    /// Starts from a snapshot with the given KRaftVersion record (0 without one) and voters record.
    pub(super) fn new(end: Offset, kraft_version: i16, voters: &Membership) -> SnapshotCheck {
        // Earlier releases wrote kraft.version 1 for static quorums too.
        SnapshotCheck { end, kraft_version, is_unusable: kraft_version != kraft_version_of(voters) }
    }

    /// Starts from a snapshot that this release writes.
    pub(super) fn written(end: Offset, voters: &Membership) -> SnapshotCheck {
        SnapshotCheck::new(end, kraft_version_of(voters), voters)
    }

    /// Kafka replays whole batches, so it would apply records twice if the snapshot ends inside one.
    pub(super) fn on_split_batch(&mut self) {
        self.is_unusable = true;
    }

    /// Kafka's controller fails if a transaction begins right at the snapshot's end (`OffsetControlManager`).
    pub(super) fn on_record(&mut self, offset: Offset, record: &MetadataRecord) {
        self.is_unusable |= offset == self.end && matches!(record, MetadataRecord::BeginTransactionRecord(_));
    }

    pub(super) fn on_kraft_version(&mut self) {
        self.kraft_version = 1;
    }

    /// A node that joined a dynamic quorum has no KRaftVersion record before its first snapshot.
    pub(super) fn on_voters(&mut self, voters: &Membership) {
        self.is_unusable |= self.kraft_version < kraft_version_of(voters);
    }

    /// Returns whether `image` should be written as a snapshot now.
    pub(super) fn needs_replacing(&self, image: &MetadataImage) -> bool {
        self.is_unusable && image.offset() >= self.end && image.features().metadata_version() > 0
    }
}
