//! Decides what it means that a committed offset has not advanced.
//!
//! Healthy consumers commit rarely: Kafka Streams every 30 s, Connect every minute, and Flink at each checkpoint, without
//! ever joining the group. A group is only stopped or stalled once its next commit is clearly overdue.

use super::history::Activity;
use super::verdict::{Facts, Reader, TWO_COMMITS_MS, Verdict};

/// A commit is overdue after this many of the group's longest commit intervals.
const MISSED_COMMITS: i64 = 3;
/// The lower limit for that without members, where nothing but commits shows that a consumer is running.
const MIN_STOPPED_MS: i64 = 45_000;
/// When a commit is overdue if the commit interval is unknown.
const MEMBER_TIMEOUT_MS: i64 = 60_000;
/// The same for consumers that use `assign()`. This is also the default `max.poll.interval.ms`.
const LONG_TIMEOUT_MS: i64 = 5 * 60_000;
/// The default `auto.commit.interval.ms`.
const AUTO_COMMIT_MS: i64 = 5_000;

/// Returns for how long the sample saw records wait while the committed offset stayed the same.
pub(super) fn observed_ms(facts: &Facts) -> i64 {
    let still = facts.watched.filter(|watched| watched.moved == 0 && watched.lag_before > 0);
    still.map_or(0, |watched| (watched.seconds * 1000.0) as i64)
}

impl Activity {
    /// Returns whether the group commits on schedule and had caught up at its last commit.
    pub fn keeps_up(&self, facts: &Facts) -> bool {
        let (Some(commits), Some(waits_ms)) = (self.commits, facts.waits_ms) else { return false };
        let (Some(schedule_ms), Some(interval_ms)) = (commits.schedule_ms(), commits.usual_interval_ms) else {
            return false;
        };
        // Backfilled records are old when they arrive, so the time to consume the lag counts too.
        let consume_ms = facts.lag().zip(commits.rate()).map(|(lag, rate)| (lag as f64 * 1000.0 / rate) as i64);
        let waits_ms = consume_ms.map_or(waits_ms, |ms| ms.min(waits_ms));
        commits.silent_ms.max(observed_ms(facts)) <= schedule_ms
            && waits_ms <= commits.silent_ms + interval_ms.max(TWO_COMMITS_MS)
    }
}

impl Verdict {
    /// Returns whether an open transaction at the group's position would explain this verdict. A consumer that uses
    /// `assign()` may commit nothing while it waits for one, so it can look stopped.
    pub fn may_be_held_back(&self, activity: &Activity) -> bool {
        self.is_standstill() || *self == Verdict::Stopped && activity.is_standalone
    }
}

/// Classifies a partition that has a lag and was not seen to advance.
pub(super) fn classify(facts: &Facts, reader: &Reader, activity: &Activity) -> Verdict {
    let (observed_ms, waits_ms) = (observed_ms(facts), facts.waits_ms.unwrap_or(0));
    // A record can be older than its arrival, so its age alone counts only if the commit times are not available. Even
    // then it does not count for consumers that use `assign()`: one that works off a backlog looks the same.
    let is_age_enough =
        waits_ms >= LONG_TIMEOUT_MS && !activity.is_standalone && (!facts.is_read || observed_ms >= AUTO_COMMIT_MS);
    let idle_ms = match activity.commits {
        Some(commits) => commits.unchanged_ms.min(waits_ms),
        None if is_age_enough => waits_ms,
        None => 0,
    };
    let idle_ms = idle_ms.max(observed_ms);
    let timeout_ms = match activity.commits.and_then(|commits| commits.longest_interval_ms) {
        Some(interval) => (interval * MISSED_COMMITS).max(if facts.is_read { TWO_COMMITS_MS } else { MIN_STOPPED_MS }),
        None if activity.is_standalone => LONG_TIMEOUT_MS,
        // A consumer that committed its other partitions during the sample commits often enough.
        None if facts.is_read && reader.has_advanced() => AUTO_COMMIT_MS,
        None => MEMBER_TIMEOUT_MS,
    };
    let seconds = facts.watched.map(|watched| watched.seconds as u64);
    // A consumer with a backlog takes its partitions in turn.
    let awaits_turn = reader.has_backlog()
        && observed_ms < MEMBER_TIMEOUT_MS
        && (activity.commits.is_none() || idle_ms < LONG_TIMEOUT_MS);
    if awaits_turn {
        return seconds.map_or(Verdict::NotKnownYet, |seconds| Verdict::OthersFirst { seconds });
    }
    if idle_ms < timeout_ms {
        return seconds.map_or(Verdict::NotKnownYet, |seconds| Verdict::NoCommitSeen { seconds });
    }
    let repeats_offset = activity.commits.is_some_and(|c| c.silent_ms < c.unchanged_ms && c.silent_ms < timeout_ms);
    let is_running = facts.is_read || repeats_offset || activity.is_standalone && reader.has_advanced();
    if is_running { Verdict::Stalled } else { Verdict::Stopped }
}

/// Returns the verdict `Rebalancing` if rebalances are the cause of `verdict`.
pub(super) fn blame_rebalances(verdict: &Verdict, facts: &Facts, activity: &Activity) -> Option<Verdict> {
    let Some(found) = activity.rebalance_loop else {
        let is_blocked = activity.is_rebalancing && *verdict == Verdict::Stalled;
        return is_blocked.then_some(Verdict::Rebalancing { rejoins: 0, seconds: 0 });
    };
    // A scheduled job also joins again and again, but it reads all that is waiting each time.
    let outlasted_rejoins = facts.waits_ms.map(|ms| ms > found.previous_rejoin_ms);
    let is_cause = match verdict {
        Verdict::Stalled | Verdict::FallingBehind { .. } => true,
        Verdict::Ok => facts.lag() > Some(0) && outlasted_rejoins == Some(true),
        Verdict::Stopped | Verdict::NoCommits => outlasted_rejoins != Some(false),
        other => other.is_standstill() && outlasted_rejoins != Some(false),
    };
    is_cause.then_some(Verdict::Rebalancing { rejoins: found.rejoins, seconds: found.seconds })
}

#[cfg(test)]
mod tests;
