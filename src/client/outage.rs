//! A member of a group outlasts its coordinator: a broker restarts, or another takes over once its session has ended.

use std::time::{Duration, Instant};

use super::routing::is_transient;
use super::{ClientConfig, Result};

/// Since when a member cannot reach its group.
#[derive(Debug)]
pub(super) struct Outage {
    /// How long one may last; `None` for as long as it takes, as with Java's consumers.
    limit: Option<Duration>,
    /// Who never reached the group has more likely been given a wrong address, and is told at once.
    was_heard: bool,
    since: Option<Instant>,
}

impl Outage {
    pub(super) fn new(config: &ClientConfig) -> Outage {
        Outage { limit: config.patience.map(|_| config.api_timeout), was_heard: false, since: None }
    }

    /// Notes what became of a try that ended `now`, and gives whether to make another.
    pub(super) fn goes_on(&mut self, tried: Result<()>, now: Instant) -> Result<bool> {
        let Err(error) = tried else {
            (self.was_heard, self.since) = (true, None);
            return Ok(false);
        };
        let may_pass = error.is_unreachable() || error.code().is_some_and(is_transient);
        let lasted = now - *self.since.get_or_insert(now);
        if self.was_heard && may_pass && self.limit.is_none_or(|limit| lasted < limit) { Ok(true) } else { Err(error) }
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
    fn only_who_was_heard_waits_and_only_for_what_may_pass() {
        let (mut outage, now) = (Outage::new(&ClientConfig::new(vec![])), Instant::now());
        assert!(outage.goes_on(refused(ErrorCode::CoordinatorNotAvailable), now).is_err());
        assert!(!outage.goes_on(Ok(()), now).unwrap());
        for later in [now, now + Duration::from_secs(86_400)] {
            assert!(outage.goes_on(refused(ErrorCode::CoordinatorNotAvailable), later).unwrap());
        }
        assert!(outage.goes_on(refused(ErrorCode::GroupAuthorizationFailed), now).is_err());
    }

    #[test]
    fn who_has_a_person_waiting_gives_each_outage_the_time_of_one_operation() {
        let config = ClientConfig::new(vec![]).impatient();
        let (mut outage, begun) = (Outage::new(&config), Instant::now());
        let at = |operations: u32| begun + config.api_timeout * operations;
        for first in [0, 1] {
            outage.goes_on(Ok(()), at(first)).unwrap();
            assert!(outage.goes_on(refused(ErrorCode::NotCoordinator), at(first)).unwrap());
        }
        assert!(outage.goes_on(refused(ErrorCode::NotCoordinator), at(2)).is_err());
    }
}
