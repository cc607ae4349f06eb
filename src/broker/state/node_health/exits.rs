//! The disk failures that a node cannot continue after (`LogManager.handleLogDirFailure`, KIP-858).

use std::time::Duration;

use crate::metadata::BrokerRegistration;
use logbus_model::Uuid;

/// The state of the disk under a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskState {
    /// No operation has failed.
    Online {
        /// Duration of the current test write, or zero.
        blocked_for: Duration,
    },
    /// An operation has failed.
    Failed {
        /// Time since the failure.
        since: Duration,
    },
}

/// A directory that a node writes to.
#[derive(Clone, Copy, Debug)]
pub struct NodeDirectory {
    /// The directory ID, or `None` for a metadata directory that is not in `log.dirs`.
    pub id: Option<Uuid>,
    /// Whether it holds the metadata log.
    pub has_metadata_log: bool,
    /// The state of its disk.
    pub state: DiskState,
}

/// The reason why the state of a directory stops its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitReason {
    /// No other log directory is online.
    LastDirectory,
    /// The directory holds the metadata log.
    MetadataDirectory,
    /// The controller does not know the broker's directories, because `metadata.version` is below 3.7-IV2.
    Unreportable,
    /// The controller did not learn of the failure in time, so the directory's partitions have no working leader.
    Unreported,
    /// The disk does not respond. Threads that wait for it hold locks that the other directories need.
    Hung,
}

/// The timeouts for disk failures.
#[derive(Clone, Copy, Debug)]
pub struct ExitRules {
    /// `log.dir.failure.timeout.ms`.
    pub report_timeout: Duration,
    /// `logbus.log.dir.hang.timeout.ms`, unless it is disabled.
    pub hang_timeout: Option<Duration>,
}

impl ExitRules {
    /// Returns the index of a directory that stops the node, and the reason. `registration` is that of this process.
    pub fn check(
        &self,
        dirs: &[NodeDirectory],
        registration: Option<&BrokerRegistration>,
    ) -> Option<(usize, ExitReason)> {
        let has_online = dirs.iter().any(|dir| dir.id.is_some() && matches!(dir.state, DiskState::Online { .. }));
        let reason = |dir: &NodeDirectory| match dir.state {
            DiskState::Online { blocked_for } => (blocked_for >= self.hang_timeout?).then_some(ExitReason::Hung),
            DiskState::Failed { .. } if !has_online => Some(ExitReason::LastDirectory),
            DiskState::Failed { .. } if dir.has_metadata_log => Some(ExitReason::MetadataDirectory),
            DiskState::Failed { since } => match registration?.log_dirs.as_slice() {
                [] => Some(ExitReason::Unreportable),
                online => (online.contains(&dir.id?) && since >= self.report_timeout).then_some(ExitReason::Unreported),
            },
        };
        dirs.iter().enumerate().find_map(|(index, dir)| Some((index, reason(dir)?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::{MetadataChanges, MetadataImage};
    use logbus_model::BrokerId;
    use logbus_wire::records::metadata::RegisterBrokerRecord;

    #[test]
    fn a_node_exits_only_if_it_cannot_continue_on_its_other_directories() {
        let rules = ExitRules { report_timeout: Duration::from_secs(30), hang_timeout: Some(Duration::from_secs(60)) };
        let blocked = |seconds| DiskState::Online { blocked_for: Duration::from_secs(seconds) };
        let failed = |seconds| DiskState::Failed { since: Duration::from_secs(seconds) };
        let ok = blocked(0);
        let first = Uuid(801);
        let second = Uuid(802);
        for (states, log_dirs, expected) in [
            ([ok, ok, blocked(59)], vec![first, second], None),
            ([ok, ok, blocked(60)], vec![first, second], Some((2, ExitReason::Hung))),
            ([ok, ok, failed(29)], vec![first, second], None),
            ([ok, ok, failed(30)], vec![first, second], Some((2, ExitReason::Unreported))),
            ([ok, ok, failed(999)], vec![first], None),
            ([ok, ok, failed(0)], vec![], Some((2, ExitReason::Unreportable))),
            ([ok, failed(0), failed(999)], vec![first], Some((1, ExitReason::LastDirectory))),
            ([failed(0), ok, ok], vec![first, second], Some((0, ExitReason::MetadataDirectory))),
        ] {
            let mut image = MetadataImage::default();
            let record = RegisterBrokerRecord { broker_id: 1, log_dirs, ..Default::default() };
            image.apply(&record.into(), &mut MetadataChanges::default()).unwrap();
            let directory =
                |(id, state): (Option<Uuid>, _)| NodeDirectory { id, has_metadata_log: id.is_none(), state };
            let dirs: Vec<_> = [None, Some(first), Some(second)].into_iter().zip(states).map(directory).collect();
            assert_eq!(rules.check(&dirs, image.broker(BrokerId(1)).map(AsRef::as_ref)), expected, "{states:?}");
        }
    }
}
