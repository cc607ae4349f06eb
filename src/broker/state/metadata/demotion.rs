//! The demotion of a broker that is far slower than its peers. `controller::demotion` decides it.
//!
//! It is a tagged field of the broker's registration, which Apache Kafka and older releases skip.

use super::topics::DirectoryId;
use logbus_model::Uuid;
use logbus_wire::records::metadata::BrokerDemotion;

/// Why a broker is demoted. A later cause replaces an earlier one, because it can explain it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DemotionCause {
    /// Its appends or syncs are slow, or blocked.
    SlowDisk = 1,
    /// A write has been blocked for `logbus.log.dir.hang.timeout.ms`.
    HungDisk = 2,
    /// Its peers wait for its responses: its process is mostly paused, or its link is bad.
    Unresponsive = 3,
}

impl DemotionCause {
    /// Returns the code in records and responses.
    pub const fn code(self) -> i8 {
        self as i8
    }
}

/// Keeps replicas from leading and out of the ISR, as far as their partitions can spare them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Demotion {
    /// The cause.
    pub cause: DemotionCause,
    /// The log directories whose replicas are demoted. If it is empty, all are.
    pub dirs: Vec<Uuid>,
    /// The broker's lasting delay when it was demoted.
    pub delay_ms: i32,
    /// The longest delay of a typical peer at that time.
    pub peer_delay_ms: i32,
}

impl Demotion {
    /// Returns whether it applies to a replica in this directory. A replica whose directory is unknown may be on the slow one.
    pub fn covers(&self, directory: Uuid) -> bool {
        self.dirs.is_empty() || self.dirs.contains(&directory) || DirectoryId::is_reserved(directory)
    }

    /// Returns `None` for a record that ends a demotion.
    pub(crate) fn from_record(record: &BrokerDemotion) -> Option<Demotion> {
        let causes = [DemotionCause::SlowDisk, DemotionCause::HungDisk, DemotionCause::Unresponsive];
        let cause = causes.into_iter().find(|cause| cause.code() == record.cause)?;
        Some(Demotion {
            cause,
            dirs: record.log_dirs.clone(),
            delay_ms: record.delay_ms,
            peer_delay_ms: record.peer_delay_ms,
        })
    }

    pub(crate) fn to_record(&self) -> BrokerDemotion {
        BrokerDemotion {
            cause: self.cause.code(),
            log_dirs: self.dirs.clone(),
            delay_ms: self.delay_ms,
            peer_delay_ms: self.peer_delay_ms,
        }
    }
}
