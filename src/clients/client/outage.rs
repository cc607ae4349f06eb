//! Lets a group member survive the loss of its coordinator, until the broker restarts or its session expires and
//! another takes over.

use std::time::{Duration, Instant};

use super::routing::is_transient;
use super::{ClientConfig, Result};

/// Tracks how long a member has been unable to reach its group.
#[derive(Debug)]
pub(super) struct Outage {
    /// Maximum duration of an outage. `None` means unlimited, as in Java's consumers.
    limit: Option<Duration>,
    /// Whether the group was ever reached. If not, the address is probably wrong, and the error is returned at once.
    was_reached: bool,
    since: Option<Instant>,
}

impl Outage {
    pub(super) fn new(config: &ClientConfig) -> Outage {
        Outage { limit: config.patience.map(|_| config.api_timeout), was_reached: false, since: None }
    }

    /// Records the result of an attempt that ended at `now`, and returns whether to retry.
    pub(super) fn should_retry(&mut self, result: Result<()>, now: Instant) -> Result<bool> {
        let Err(error) = result else {
            (self.was_reached, self.since) = (true, None);
            return Ok(false);
        };
        let is_retriable = error.is_outage() || error.code().is_some_and(is_transient);
        let lasted = now - *self.since.get_or_insert(now);
        if self.was_reached && is_retriable && self.limit.is_none_or(|limit| lasted < limit) {
            Ok(true)
        } else {
            Err(error)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClientError;
    use logbus_model::ErrorCode;

    fn refused(code: ErrorCode) -> Result<()> {
        Err(ClientError::refused("group g", code, None))
    }

    #[test]
    fn retries_only_transient_errors_after_a_first_success() {
        let mut outage = Outage::new(&ClientConfig::new(vec![]));
        let now = Instant::now();
        assert!(outage.should_retry(refused(ErrorCode::CoordinatorNotAvailable), now).is_err());
        assert!(!outage.should_retry(Ok(()), now).unwrap());
        for later in [now, now + Duration::from_secs(86_400)] {
            assert!(outage.should_retry(refused(ErrorCode::CoordinatorNotAvailable), later).unwrap());
        }
        assert!(outage.should_retry(refused(ErrorCode::GroupAuthorizationFailed), now).is_err());
    }

    #[test]
    fn an_interactive_client_limits_each_outage_to_the_api_timeout() {
        let config = ClientConfig::new(vec![]).impatient();
        let mut outage = Outage::new(&config);
        let started = Instant::now();
        let at = |operations: u32| started + config.api_timeout * operations;
        for first in [0, 1] {
            outage.should_retry(Ok(()), at(first)).unwrap();
            assert!(outage.should_retry(refused(ErrorCode::NotCoordinator), at(first)).unwrap());
        }
        assert!(outage.should_retry(refused(ErrorCode::NotCoordinator), at(2)).is_err());
    }
}
