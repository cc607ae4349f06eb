//! A group's lag on each of its topics, for the limits in records.

use super::{PartitionState, total_lag};
use logbus_lag::{Assessment, Condition, Status};

/// The sum of a group's partitions in one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicVerdict {
    pub(crate) topic: String,
    /// The unread records, without those that the consumers may have skipped.
    pub(crate) lag: u64,
    /// The records of partitions without a commit that the consumers may have skipped.
    pub(crate) maybe_skipped: u64,
    pub(crate) is_past_end: bool,
    pub(crate) is_subscribed: bool,
    /// Whether the group should be running, and is not known to keep up.
    pub(crate) is_behind: bool,
    /// Whether it is not known to keep up, even if it need not be running.
    pub(crate) is_unproven: bool,
}

impl TopicVerdict {
    /// Sums up the partitions of one topic.
    pub(crate) fn of(states: &[PartitionState<'_>]) -> TopicVerdict {
        let verdicts = || states.iter().map(|state| &state.assessment);
        let lag_where = |is_counted: fn(&Assessment) -> bool| {
            total_lag(states.iter().filter(move |state| !state.assessment.is_drained && is_counted(&state.assessment)))
        };
        // An outage has the finding about its broker.
        let has_problem = |verdict: &Assessment| verdict.status() != Status::Ok && !verdict.condition.is_outage();

        TopicVerdict {
            topic: states[0].topic.to_owned(),
            lag: lag_where(|verdict| {
                !verdict.is_uncommitted || verdict.condition > Condition::NoCommits || verdict.condition.is_inactive()
            }),
            maybe_skipped: lag_where(|verdict| verdict.is_uncommitted && verdict.condition == Condition::NoCommits),
            is_past_end: verdicts().any(|verdict| verdict.condition == Condition::PastEnd),
            is_subscribed: verdicts().any(|verdict| verdict.condition != Condition::Unsubscribed),
            is_behind: verdicts().any(|verdict| verdict.should_run && has_problem(verdict)),
            is_unproven: verdicts().any(|verdict| verdict.condition == Condition::Inactive || has_problem(verdict)),
        }
    }
}
