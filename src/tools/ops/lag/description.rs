//! Describes a group's condition in one partition.

use std::time::Duration;

use logbus_lag::{Assessment, Condition, Offsets, RebalanceLoop};
use logbus_model::plural;

/// Describes an assessment. `unavailable` is the reason for missing offsets, and `held_by` describes an open transaction.
pub fn describe_partition(
    assessment: &Assessment,
    offsets: Option<Offsets>,
    unavailable: Option<&str>,
    held_by: Option<&str>,
) -> String {
    let Offsets { committed, end, .. } = offsets.unwrap_or_default();
    let idle_seconds = (assessment.idle_ms.unsigned_abs() / 1000).max(1);

    match assessment.shown() {
        Condition::Ok | Condition::CatchingUp | Condition::Unsubscribed | Condition::Ignored => "ok".to_owned(),
        Condition::Pending if is_too_early(assessment) => "unknown: not enough evidence yet".to_owned(),
        Condition::Pending if assessment.is_uncommitted => "no offset committed".to_owned(),
        Condition::Pending if assessment.awaits_turn => {
            format!("unknown: no commit within {idle_seconds}s, the consumer is busy with other partitions")
        }
        Condition::Pending => format!("unknown: no commit within {idle_seconds}s"),
        Condition::Deleted | Condition::Unknown | Condition::LeaderUnreachable | Condition::Offline => {
            format!("unknown: {}", unavailable.unwrap_or("the partition's offsets are unavailable"))
        }
        Condition::Idle | Condition::NoCommits => "no offset committed".to_owned(),
        Condition::Stopped | Condition::BetweenRuns | Condition::Inactive => "stopped: no active consumer".to_owned(),
        Condition::FallingBehind => match consumed_percent(assessment) {
            102.. => "falling behind: the backlog drains too slowly".to_owned(),
            // A group that falls behind makes progress, so its rate was too low or too uneven to be measured.
            0 => "falling behind: the backlog grows".to_owned(),
            percent => format!("falling behind: consumes {percent}% of incoming records"),
        },
        Condition::Rewound => describe_rewind(assessment),
        Condition::Stalled if assessment.failure.is_none() => describe_standstill(assessment),
        Condition::Stalled => "stalled: has members but no commits".to_owned(),
        Condition::Rebalancing => describe_rebalances(assessment.rebalance_loop.unwrap_or_default()),
        Condition::HeldBack => format!("held back: waiting for {}", held_by.unwrap_or("an open transaction")),
        Condition::PastEnd => describe_past_end(committed.unwrap_or(end), end),
    }
}

/// Describes a group that makes no progress, and may still be healthy.
pub fn describe_standstill(assessment: &Assessment) -> String {
    format!("no commit for {}", logbus_model::format::millis(assessment.idle_ms))
}

/// Describes how far the committed offset has moved back.
pub fn describe_rewind(assessment: &Assessment) -> String {
    format!("rewound: offset moved back by {}", plural(assessment.rewound.unwrap_or(0), "record"))
}

/// Describes a committed offset beyond the log end offset.
pub fn describe_past_end(committed: i64, end: i64) -> String {
    format!("committed offset {} is past the log end offset {}", with_separators(committed), with_separators(end))
}

fn describe_rebalances(RebalanceLoop { rejoins, seconds, .. }: RebalanceLoop) -> String {
    if rejoins == 0 {
        return "rebalancing: no commits meanwhile".to_owned();
    }

    let time = humantime::format_duration(Duration::from_secs(seconds)).to_string();
    format!("rebalancing: members rejoined {rejoins} times in {}", time.replace(' ', ""))
}

/// Returns whether there is a lag, and the sample is too short to show anything about it.
pub(super) fn is_too_early(assessment: &Assessment) -> bool {
    let is_pending = assessment.shown() == Condition::Pending && !assessment.is_uncommitted;
    is_pending && (assessment.idle_ms == 0 || !assessment.should_run)
}

/// Returns the consume rate as a percentage of the arrival rate.
pub(super) fn consumed_percent(assessment: &Assessment) -> u32 {
    // A consumer takes its partitions in turn, so the rates of one of them say little.
    let rates = assessment.consumer_rates.or(assessment.rates);
    rates.map_or(0, |(produced, consumed)| (consumed / produced * 100.0).floor() as u32)
}

/// Formats `1200331` as `1,200,331`. Offsets must not be rounded.
pub(super) fn with_separators(n: i64) -> String {
    let digits = n.to_string();
    let place = |(i, digit): (usize, char)| {
        let comma = i > 0 && (digits.len() - i).is_multiple_of(3);
        comma.then_some(',').into_iter().chain([digit])
    };
    digits.chars().enumerate().flat_map(place).collect()
}
