//! The disk of the metadata log: its limits, and whether it has failed.

use std::time::Duration;

use rustix::io::Errno;
use tokio::sync::watch;

use super::retention::Retention;
use logbus_config::BrokerConfig;
use logbus_log::LogError;

/// The state that all users of the metadata log's directory share, across changes between voter and observer.
#[derive(Clone, Debug)]
pub(crate) struct MetadataDisk {
    pub(super) retention: Retention,
    failure: watch::Sender<Option<String>>,
}

/// Returns whether the error is a lack of space or of file descriptors.
pub(super) fn is_temporary(error: &LogError) -> bool {
    let LogError::Io { source, .. } = error else { return false };
    error.is_full() || matches!(Errno::from_io_error(source), Some(Errno::MFILE | Errno::NFILE))
}

impl Default for MetadataDisk {
    fn default() -> MetadataDisk {
        MetadataDisk::from_config(&BrokerConfig::standalone())
    }
}

impl MetadataDisk {
    pub(crate) fn from_config(config: &BrokerConfig) -> MetadataDisk {
        let retention = Retention {
            max_bytes: u64::try_from(config.metadata_max_retention_bytes()).ok(),
            max_age: u64::try_from(config.metadata_max_retention_ms()).ok().map(Duration::from_millis),
        };
        MetadataDisk { retention, failure: watch::Sender::new(None) }
    }

    /// Marks the disk as failed. The first cause is kept.
    pub(super) fn fail(&self, cause: &dyn std::fmt::Display) {
        self.failure.send_modify(|failure| {
            failure.get_or_insert_with(|| {
                format!("the local metadata log failed: {cause}; check its disk, and start the node again")
            });
        });
    }

    /// Marks the disk as failed if the error is a lasting I/O error.
    pub(super) fn fail_if_broken(&self, error: &LogError) {
        if matches!(error, LogError::Io { .. }) && !is_temporary(error) && !error.is_not_found() {
            self.fail(error);
        }
    }

    /// Returns the reason, if the disk has failed.
    pub(super) fn failure(&self) -> Option<String> {
        self.failure.borrow().clone()
    }

    /// Resolves with the reason when the disk fails, or else with the result of `other`.
    pub(super) async fn failed_or(self, other: impl Future<Output = String>) -> String {
        let mut failure = self.failure.subscribe();
        tokio::select! {
            _ = failure.wait_for(Option::is_some) => {}
            reason = other => return self.failure().unwrap_or(reason),
        }
        self.failure().unwrap_or_default()
    }
}
