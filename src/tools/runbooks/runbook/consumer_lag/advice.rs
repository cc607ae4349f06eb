//! The remedy for each verdict on a group. None of them skips records.

use super::{condition, has_expired};
use crate::runbook::offset_reset::read_from_start;
use logbus_findings::Condition;
use logbus_model::SuggestedCommand;
use logbus_ops::lag::{AssessedLag, PartitionVerdict, TopicLag};

/// The share of a topic's lag from which one partition counts as hot.
const HOT_SHARE: f64 = 0.8;

#[derive(Debug, PartialEq)]
pub(super) enum Remedy {
    /// The group may catch up by itself.
    Wait,
    /// More consumers help. A consumer that uses `assign()` cannot be seen until it commits.
    Start { may_be_running: bool },
    /// Advice for the user, and the command to begin with.
    Manual(String, SuggestedCommand),
}

pub(super) fn remedy(row: &AssessedLag) -> Remedy {
    let (TopicLag { group, topic, .. }, condition) = (&row.topic_lag, condition(row));
    let affected: Vec<_> = row.assessed().filter(|(_, verdict)| verdict.shown() == condition).map(|(p, _)| p).collect();
    let describe = SuggestedCommand::new("groups describe").arg(group);
    let (text, command) = match condition {
        _ if has_expired(row) => (
            "before you start consumers, move their offsets to the log start, or they may skip the backlog".to_owned(),
            SuggestedCommand::new("runbook offset-reset").arg(group),
        ),
        Condition::Stopped | Condition::BetweenRuns => return Remedy::Start { may_be_running: false },
        Condition::Inactive => return Remedy::Start { may_be_running: true },
        Condition::Pending if row.members == 0 && row.out_rate <= Some(0.0) => {
            return Remedy::Start { may_be_running: true };
        }
        Condition::Ok | Condition::CatchingUp | Condition::Pending | Condition::Rewound => return Remedy::Wait,
        Condition::Ignored | Condition::Deleted | Condition::Unsubscribed | Condition::Idle => return Remedy::Wait,
        Condition::FallingBehind => return falling_behind(row, &affected),
        Condition::NoCommits => (format!("check that the consumers of {group} commit offsets"), describe),
        Condition::Stalled => {
            let worst = affected.iter().max_by_key(|p| p.lag);
            let place = worst.and_then(|p| Some(format!(" at offset {} of {topic}-{}", p.committed?, p.partition)));
            (format!("{group} is stuck{}, so check its consumer's log", place.unwrap_or_default()), describe)
        }
        Condition::Rebalancing => (
            "more consumers would make it worse; find out why members leave".to_owned(),
            SuggestedCommand::new("explain group").arg(group),
        ),
        Condition::HeldBack => (
            "check whether the transaction is running or hanging".to_owned(),
            SuggestedCommand::new("explain lso").arg(topic),
        ),
        Condition::PastEnd => read_from_start(group, topic, affected.iter().map(|p| p.partition)),
        Condition::Unknown | Condition::LeaderUnreachable | Condition::Offline => {
            (format!("check the leaders of {topic}"), SuggestedCommand::new("health"))
        }
    };
    Remedy::Manual(text, command)
}

fn falling_behind(row: &TopicLag, slow: &[&PartitionVerdict]) -> Remedy {
    let TopicLag { group, topic, partitions, .. } = row;
    let is_hot = |p: &&PartitionVerdict| p.lag.unwrap_or(0) as f64 >= HOT_SHARE * row.min_unread() as f64;
    if let Some(hot) = partitions.iter().find(is_hot).filter(|_| partitions.len() > 1) {
        let text = format!("only one consumer can read {topic}-{}, so speed it up or spread the keys", hot.partition);
        return Remedy::Manual(text, SuggestedCommand::new("topics skew").arg(topic));
    }
    // Another consumer helps only if it can take a slow partition from a member that has several.
    let has_several = |member| partitions.iter().filter(|p| p.member == Some(member)).count() > 1;
    let text = match row.members {
        0 => format!("{group} assigns its own partitions, so raise that job's parallelism or speed"),
        _ if slow.iter().filter_map(|p| p.member).any(has_several) => return Remedy::Start { may_be_running: false },
        _ => "each slow partition has its own consumer, so speed them up or add partitions".to_owned(),
    };
    Remedy::Manual(text, SuggestedCommand::new("groups describe").arg(group))
}
