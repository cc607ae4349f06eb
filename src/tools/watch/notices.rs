//! The storage notices of logbus brokers. They are polled with the inventory.

mod fetch;

use std::sync::Arc;

pub use self::fetch::fetch;
use super::snapshot::ClusterSnapshot;
use logbus_findings::notices::Notices;

impl ClusterSnapshot {
    /// Applies the result of a poll of the notices.
    pub fn take_notices(&mut self, notices: Option<Arc<Notices>>) {
        self.history.notices = notices;
    }
}
