//! Decides how much of a log recovery takes on trust.

use super::RecoverySpec;
use crate::markers::{Marker, Markers};
use logbus_model::Offset;

/// What the owner of a log knows about its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicTraits {
    /// Whether it is a replica's current log. If its first segments are missing, recovery treats that as damage and keeps
    /// the log start offset, because followers would delete their own records below a higher one.
    pub is_replica: bool,
    /// Whether the log keeps a start offset and leader epochs below its first segment.
    pub is_tiered: bool,
    /// The offset up to which the log may have been compacted. `None` if a cleaner may have been anywhere.
    pub compacted_to: Option<Offset>,
}

/// The checkpoints of a log, lowered by its markers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trust {
    /// No write below this offset was torn or lost.
    pub(super) durable: Offset,
    /// The indexes are complete below this offset.
    pub(super) indexed: Offset,
    /// Whether only the process ended, so that all of its writes are there.
    pub(super) has_page_cache: bool,
    pub(super) compacted_to: Offset,
    pub(super) log_start: Offset,
    pub(super) only_torn: bool,
}

impl Trust {
    pub(super) const EVERYTHING: Offset = Offset(i64::MAX);

    pub(super) fn new(spec: RecoverySpec, topic: TopicTraits, markers: &Markers) -> Trust {
        let durable = if spec.clean_shutdown { Trust::EVERYTHING } else { spec.trusted() };
        Trust {
            durable,
            indexed: markers.get(Marker::RebuildingFrom).map_or(durable, |from| from.min(durable)),
            has_page_cache: spec.written > Offset::ZERO,
            compacted_to: topic
                .compacted_to
                .unwrap_or(Trust::EVERYTHING)
                .max(markers.get(Marker::GapsBelow).unwrap_or_default()),
            log_start: spec.log_start_offset,
            only_torn: spec.only_torn,
        }
    }

    pub(super) fn is_clean(&self) -> bool {
        self.durable == Trust::EVERYTHING
    }
}

impl RecoverySpec {
    /// Corrects the checkpoints with what the log's own directory says.
    pub(super) fn corrected_by(self, markers: &Markers) -> RecoverySpec {
        let marked_start = markers.get(Marker::StartsAt).unwrap_or_default();
        let spec = RecoverySpec { log_start_offset: self.log_start_offset.max(marked_start), ..self };
        let Some(limit) = markers.get(Marker::TruncatingTo) else { return spec };
        let synced = if self.clean_shutdown { limit } else { self.recovery_point.min(limit) };
        RecoverySpec { recovery_point: synced, written: self.written.min(limit), clean_shutdown: false, ..spec }
    }
}
