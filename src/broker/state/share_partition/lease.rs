//! The lease that keeps a replaced leader from delivering records that its successor has already confirmed.
//!
//! A leader that was paused or cut off learns late that it has been replaced. The share coordinator learns it before the
//! successor delivers anything, and rejects the old leader's requests from then on. So a leader delivers only for a short
//! time after it sent a request that the coordinator accepted.
//!
//! One late response may mean that the leader was paused. Two in a row mean that the coordinator is slow, and delivery must
//! go on. So the lease is extended by the shorter of the last two round trips.

use logbus_model::TimestampMs;

/// Well below `broker.session.timeout.ms`, after which the controller replaces a leader that has stopped responding.
const LEASE_MS: i64 = 1_000;

/// The longest round trip that extends a lease. The sum is still below the default `broker.session.timeout.ms`.
const MAX_ROUND_TRIP_MS: i64 = 6_000;

/// How long a lease stays expired while members wait for records. Only a renewal reveals that the group was reset.
const MAX_EXPIRED_MS: i64 = 4_000;

/// A share partition leader's permission to deliver records. The default has expired.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaderLease {
    expires_at: Option<TimestampMs>,
    needs_renewal: bool,
    last_round_trip_ms: i64,
}

impl LeaderLease {
    /// Creates the lease for a request that was sent at this time, and that the share coordinator accepted.
    fn confirmed_at(request_sent_at: TimestampMs) -> LeaderLease {
        LeaderLease { expires_at: Some(request_sent_at + LEASE_MS), ..LeaderLease::default() }
    }

    /// Renews the lease when the share coordinator's acceptance of a request arrives.
    pub fn renew(&mut self, request_sent_at: TimestampMs, now: TimestampMs) {
        let round_trip_ms = (now - request_sent_at).clamp(0, MAX_ROUND_TRIP_MS);
        let starts_at = request_sent_at + round_trip_ms.min(self.last_round_trip_ms);
        *self = LeaderLease { last_round_trip_ms: round_trip_ms, ..LeaderLease::confirmed_at(starts_at) };
    }

    /// Returns whether records may be delivered. If not, the lease needs renewal from now on.
    pub fn check(&mut self, now: TimestampMs) -> bool {
        self.needs_renewal = self.expires_at.is_none_or(|expires_at| now >= expires_at);
        !self.needs_renewal
    }

    /// Returns whether a fetch should have the lease renewed even if there is nothing to deliver.
    pub fn is_stale(&self, now: TimestampMs) -> bool {
        self.expires_at.is_none_or(|expires_at| now >= expires_at + MAX_EXPIRED_MS)
    }

    /// Ends the lease, and any renewal that a delivery has requested.
    pub const fn revoke(&mut self) {
        (self.expires_at, self.needs_renewal) = (None, false);
    }

    /// Returns whether a delivery is waiting for the lease. An idle share partition lets its lease expire.
    pub const fn needs_renewal(&self) -> bool {
        self.needs_renewal
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether the leader may deliver after each of these consecutive round trips.
    fn may_deliver<const N: usize>(round_trips_ms: [i64; N]) -> [bool; N] {
        let mut lease = LeaderLease::default();
        let mut now = TimestampMs(0);
        round_trips_ms.map(|ms| {
            lease.renew(now, now + ms);
            now = now + ms;
            lease.check(now)
        })
    }

    #[test]
    fn a_slow_coordinator_delays_delivery_but_does_not_stop_it() {
        for ms in [1_001, 1_500, 6_000] {
            assert_eq!(may_deliver([1, ms, ms, ms]), [true, false, true, true]);
        }
    }

    #[test]
    fn a_response_that_waited_through_a_pause_does_not_renew_the_lease() {
        assert_eq!(may_deliver([1, 3_000]), [true, false]);
        assert_eq!(may_deliver([1_500, 1_500, 4_500]), [false, true, false]);
        assert_eq!(may_deliver([9_000, 9_000]), [false, false]);
    }

    #[test]
    fn a_leader_that_resumes_after_a_pause_must_renew_its_lease_before_it_delivers() {
        let mut lease = LeaderLease::confirmed_at(TimestampMs(5_000));
        assert!(lease.check(TimestampMs(5_999)) && !lease.needs_renewal());
        assert!(!lease.check(TimestampMs(6_000)) && lease.needs_renewal());
        assert!(!LeaderLease::default().check(TimestampMs(0)));
    }
}
