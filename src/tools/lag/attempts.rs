//! Decides whether consumers have tried a record and failed, from the times at which members came and went.
//!
//! Skipping a record loses it. One consumer that makes no progress may only hang or commit rarely, and a deployment
//! replaces healthy consumers too.

use crate::ASSUMED_INTERVAL_MS;
use crate::logged::schedule_ms;
use crate::rhythm::overdue_ms;

/// This many members that came and left one after the other are a crash loop. Two deployments leave only two.
pub(crate) const CRASHES: usize = 3;
/// The time that a healthy consumer may need from joining to its first commit.
const SLOW_START_MS: i64 = 2 * 60_000;

/// A time in which the group had members.
#[derive(Clone, Copy, Debug)]
struct Period {
    start_ms: i64,
    end_ms: Option<i64>,
}

impl Period {
    /// Returns the start of its last `length_ms`, if it is that long.
    fn last(self, length_ms: i64, now_ms: i64) -> Option<i64> {
        Some(self.end_ms.unwrap_or(now_ms).saturating_sub(length_ms)).filter(|from| *from >= self.start_ms)
    }
}

/// The time of one member in the group.
#[derive(Clone, Debug)]
struct Stay {
    member: String,
    joined_ms: i64,
    left_ms: Option<i64>,
    /// The time of the members before it.
    follows: Option<Period>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Attempts {
    periods: Vec<Period>,
    /// The members whose arrival is known, in its order.
    stays: Vec<Stay>,
}

impl Attempts {
    pub(crate) const fn is_empty(&self) -> bool {
        self.periods.is_empty()
    }

    /// Records that the group had members before the history begins.
    pub(crate) fn add_earlier_members(&mut self) {
        self.periods.push(Period { start_ms: i64::MIN, end_ms: None });
    }

    pub(crate) fn join(&mut self, time_ms: i64, member: String) {
        let latest = self.periods.last().copied();
        if latest.is_none_or(|period| period.end_ms.is_some()) {
            self.periods.push(Period { start_ms: time_ms, end_ms: None });
        }

        let follows = latest.map(|period| Period { end_ms: period.end_ms.or(Some(time_ms)), ..period });
        self.stays.push(Stay { member, joined_ms: time_ms, left_ms: None, follows });
    }

    /// Forgets the arrival of all members so far, because they may be older than the history.
    pub(crate) fn forget_arrivals(&mut self) {
        self.stays.clear();
    }

    pub(crate) fn leave(&mut self, time_ms: i64, member: &str) {
        if let Some(stay) = self.stays.iter_mut().rfind(|stay| stay.member == member) {
            stay.left_ms = Some(time_ms);
        }
    }

    /// Records that the last member has left.
    pub(crate) fn end(&mut self, time_ms: i64) {
        if let Some(period) = self.periods.last_mut() {
            period.end_ms.get_or_insert(time_ms);
        }
    }

    /// Returns the latest time since which consumers have failed on a record, if it has waited that long. `interval_ms` is
    /// the time between the group's commits, if it has shown that.
    pub(crate) fn failing_since(
        &self,
        owner: Option<&str>,
        interval_ms: Option<i64>,
        limit_ms: i64,
        now_ms: i64,
    ) -> Option<i64> {
        // The members that came after the partition's owner have never had it.
        let count = match owner {
            Some(owner) => self.stays.iter().rposition(|stay| stay.member == owner).map_or(0, |index| index + 1),
            None => self.stays.len(),
        };
        let stays = &self.stays[..count];

        let over_limit = self.periods.iter().rev().find_map(|period| period.last(limit_ms, now_ms));
        let restart = |first_ms: i64, second_ms: i64| {
            let has_had_time =
                |stay: &&Stay| stay.left_ms.unwrap_or(now_ms) - stay.joined_ms >= second_ms.min(limit_ms);
            stays.iter().rev().filter(has_had_time).find_map(|stay| stay.follows?.last(first_ms.min(limit_ms), now_ms))
        };

        // A consumer that was killed stays a member for its session timeout, and the next one may start slowly. So one of
        // the two attempts has to be long.
        let restart = interval_ms.and_then(|interval_ms| {
            let overdue_ms = overdue_ms(Some(interval_ms));
            let late_restart = restart(overdue_ms.max(ASSUMED_INTERVAL_MS), overdue_ms);
            late_restart.max(restart(schedule_ms(interval_ms), overdue_ms.max(SLOW_START_MS)))
        });
        over_limit.max(restart).max(crash_loop_since(stays))
    }
}

/// Returns the arrival of the first of the latest members that make a crash loop.
fn crash_loop_since(stays: &[Stay]) -> Option<i64> {
    let mut since = i64::MAX;
    let mut crashes = 0;

    for stay in stays.iter().rev() {
        if stay.left_ms.is_some_and(|left_ms| left_ms <= since) {
            since = stay.joined_ms;
            crashes += 1;
        }
        if crashes == CRASHES {
            return Some(since);
        }
    }
    None
}
