//! The storage notices of logbus brokers. They are polled with the inventory.

use std::sync::Arc;

use super::parts::Part;
use super::samples::BrokerStatus;
use super::snapshot::ClusterSnapshot;
use logbus_findings::notices::Notices;

impl ClusterSnapshot {
    /// Applies the result of a poll of the notices.
    pub fn take_notices(&mut self, notices: Option<Arc<Notices>>) {
        self.history.notices = notices;
    }

    /// Returns whether the notices have been polled, and polls still succeed.
    pub fn has_current_notices(&self) -> bool {
        self.history.notices.is_some() && self.is_fresh(Part::Brokers) && self.seen.unreachable_since().is_none()
    }

    /// Returns whether the lack of a finding from the notices is evidence.
    pub fn are_notices_known(&self) -> bool {
        let has_replicas =
            |id| self.snapshot.topics.iter().flat_map(|t| &t.partitions).any(|p| p.replicas.contains(id));
        let mut down = self.snapshot.brokers.iter().filter(|broker| broker.standing != BrokerStatus::Serves);
        self.has_current_notices()
            && self.history.notices.as_ref().is_some_and(|notices| notices.unknown().is_none())
            && !down.any(|broker| has_replicas(&broker.id))
    }

    /// Describes a failed request to a broker that has no finding of its own.
    pub(super) fn notices_missing(&self) -> Option<String> {
        let notices = self.history.notices.as_ref()?;
        let serves = |id| self.snapshot.brokers.iter().any(|b| b.id == id && b.standing == BrokerStatus::Serves);
        notices.failure().filter(|_| notices.failed.iter().any(|(id, _)| serves(*id)))
    }
}
