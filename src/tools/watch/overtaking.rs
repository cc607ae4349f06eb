//! Recognizes a slow consumer that a short retention keeps overtaking.
//!
//! Such a group can look healthy: deletion keeps its backlog young, and each time `auto.offset.reset` moves it forward, it
//! seems to be fast.

use super::samples::GroupOffset;
use logbus_forecast::RetentionPolicy;
use logbus_forecast::retention::{Limit, RetentionForecast};
use logbus_lag::{AgeSource, Assessment, Condition};

/// With a longer retention, a backlog is old enough for a verdict and a forecast long before it is deleted.
const MAX_RETENTION_MS: i64 = 10 * 60_000;
/// A consumer that keeps up leaves no older record behind when it commits.
const MIN_BEHIND_MS: i64 = 2_000;

/// A group in one partition.
pub(crate) struct Position<'a> {
    pub(crate) verdict: &'a Assessment,
    pub(crate) lag: i64,
    pub(crate) start: i64,
    pub(crate) end: i64,
    /// The size of the log, if the topic limits it.
    pub(crate) bytes: Option<i64>,
}

impl<'a> Position<'a> {
    pub(crate) fn of(offset: &GroupOffset, verdict: &'a Assessment, bytes: Option<i64>) -> Option<Position<'a>> {
        Some(Position { verdict, lag: offset.lag?.try_into().ok()?, start: offset.start?, end: offset.end?, bytes })
    }
}

/// The evidence that retention overtakes a group.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Overtaken {
    pub(crate) forecast: RetentionForecast,
    /// The records that a recent commit has jumped over.
    pub(crate) skipped: Option<i64>,
}

/// Returns whether the offsets alone leave it possible. It is cheaper than [`is_possible`], which needs a verdict.
pub(crate) fn is_conceivable(offset: &GroupOffset, policy: &RetentionPolicy) -> bool {
    let (Some(start @ 1..), Some(end), Some(lag)) = (offset.start, offset.end, offset.lag) else { return false };
    let has_jumped = offset.waiting.as_ref().and_then(|waiting| waiting.activity?.jump).is_some();
    let may_be_short = policy.bytes().is_some() || policy.ms().is_some_and(|ms| ms <= MAX_RETENTION_MS);
    may_be_short && (has_jumped || lag > 0 && lag >= (end - start).unsigned_abs() / 4)
}

/// Returns whether the topic's configs are worth fetching: a running group is far from the end of a log that has lost
/// records, or has jumped across much of it.
pub(crate) fn is_possible(position: &Position<'_>) -> bool {
    let verdict = position.verdict;
    let is_reading = matches!(
        verdict.condition,
        Condition::Ok | Condition::CatchingUp | Condition::Pending | Condition::FallingBehind
    );
    let has_backlog = verdict.behind_ms > MIN_BEHIND_MS && position.lag >= (position.end - position.start) / 4;
    is_reading && verdict.should_run && position.start > 0 && (has_backlog || long_jump(position).is_some())
}

/// Returns the forecast for a group that retention overtakes, whatever its verdict.
pub(crate) fn evaluate(position: &Position<'_>, policy: &RetentionPolicy) -> Option<Overtaken> {
    if !is_possible(position) {
        return None;
    }
    let verdict = position.verdict;
    let (kept_ms, forecast) = shortest_limit(position, policy)?;

    // The records of a burst would still be in the log so soon after it began, and would leave no backlog later.
    let is_behind = verdict.behind_ms > MIN_BEHIND_MS;
    let jump = long_jump(position).filter(|jump| jump.began_ms + MIN_BEHIND_MS < kept_ms || is_behind);

    // An age that is estimated from rates belongs to a backfill that is read as it arrives.
    let is_dated = verdict.age.is_some_and(|age| age.source != AgeSource::Rate);
    let is_gaining = verdict.condition == Condition::CatchingUp && verdict.jump.is_none();

    // Unless the time of the last commit is known, the commit interval may explain a part of the age.
    let max_behind_ms = if verdict.since_progress_ms.is_some() { kept_ms / 2 } else { kept_ms };
    let is_close = is_dated && verdict.behind_ms >= max_behind_ms && !is_gaining;
    (jump.is_some() || is_close).then(|| Overtaken { forecast, skipped: jump.map(|jump| jump.records) })
}

fn long_jump(position: &Position<'_>) -> Option<logbus_lag::Jump> {
    position.verdict.jump.filter(|jump| jump.records >= (position.end - position.start) / 4)
}

/// Returns the limit that keeps records for the shortest time, with that time.
fn shortest_limit(position: &Position<'_>, policy: &RetentionPolicy) -> Option<(i64, RetentionForecast)> {
    let forecast = |limit, allowed, used| RetentionForecast { in_ms: 0, limit, allowed, used };
    let age_ms = position.verdict.age.map_or(0, |age| age.ms);
    let by_time = policy.ms().map(|allowed| (allowed, forecast(Limit::Time, allowed, age_ms)));

    let by_size = || {
        let allowed = policy.bytes()?;
        let bytes = position.bytes.filter(|bytes| *bytes >= allowed / 2)?;
        let records = (position.end - position.start).max(1) as f64;
        let rate = position.verdict.in_rate.filter(|rate| *rate > 0.0)?;

        let used = (bytes as f64 * position.lag as f64 / records) as i64;
        Some(((records * 1000.0 / rate) as i64, forecast(Limit::Bytes, allowed, used)))
    };
    let shortest = by_time.into_iter().chain(by_size()).min_by_key(|(kept_ms, _)| *kept_ms);
    shortest.filter(|(kept_ms, _)| *kept_ms <= MAX_RETENTION_MS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_lag::{Age, Jump};

    /// Evaluates a group that looks healthy, on a log of 3,000 records that gets 100 per second.
    fn evaluate_with(retention_ms: &str, behind_ms: i64, jumped_ms: Option<i64>) -> Option<Overtaken> {
        let verdict = Assessment {
            condition: Condition::Ok,
            should_run: true,
            since_progress_ms: Some(0),
            behind_ms,
            age: Some(Age { ms: behind_ms, source: AgeSource::Timestamp }),
            jump: jumped_ms.map(|began_ms| Jump { began_ms, from: 0, records: 3_500 }),
            ..Assessment::default()
        };
        let configs = [("cleanup.policy", "delete"), ("retention.ms", retention_ms)];
        let policy = RetentionPolicy::read(|key| Some(configs.iter().find(|(name, _)| *name == key)?.1)).unwrap();
        evaluate(&Position { verdict: &verdict, lag: behind_ms / 10, start: 9_000, end: 12_000, bytes: None }, &policy)
    }

    #[test]
    fn a_consumer_is_found_at_every_moment_between_two_jumps() {
        for ago_ms in (0..90_000).step_by(1_000) {
            let found = evaluate_with("30000", ago_ms / 3, Some(ago_ms));
            assert_eq!(found.unwrap().skipped, Some(3_500), "{ago_ms}");
        }
    }

    #[test]
    fn a_backlog_of_half_the_retention_is_found_without_a_jump() {
        assert_eq!(evaluate_with("30000", 20_000, None).unwrap().forecast.allowed, 30_000);
        assert_eq!(evaluate_with("30000", 10_000, None), None);
    }

    #[test]
    fn a_burst_that_was_read_in_time_is_quiet_and_so_is_a_raised_retention() {
        assert_eq!(evaluate_with("30000", 500, Some(30_000)), None);
        assert_eq!(evaluate_with("3600000", 20_000, Some(5_000)), None);
    }
}
