//! Answers why a group is behind, and what ends that. Every frontend gets the answer from [`Case::cause`].
//!
//! A cause never decides whether a group fails. If several fit, the next step lists them, with what decides.

mod cluster;
mod quota;
mod record;
mod stall;
mod throughput;

use serde::Serialize;

use super::details::{BlockingRecord, DepartureCause, Departures, Details, Member, Style};
use super::{CATCH_UP_ADVICE, PartitionState};
use crate::{Fix, Next};
use logbus_lag::Condition;
use logbus_model::{SuggestedCommand, format};

pub(super) use self::record::find as find_blocking_record;

/// Returns the advice for a group whose offsets cannot be fetched.
pub(super) fn unavailable_advice() -> Next {
    let advice = Next::from("check its coordinator, the leaders of its topics, and this principal's ACLs; ");
    advice.then(SuggestedCommand::new("doctor")).then(" tests them")
}

/// The stable name of a cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// A partition has no reachable leader.
    NoLeader,
    /// A broker that the group depends on is down or slow, or has just failed over.
    Broker,
    /// The group's principal may not read the topic.
    MissingAcl,
    /// The consumers have never committed.
    NoCommits,
    /// An open transaction blocks the next record.
    OpenTransaction,
    /// No consumer is running for the topic.
    NoMembers,
    /// The coordinator cannot store commits.
    CommitsRejected,
    /// The members subscribe to a topic, and none has one of its partitions.
    UnassignedPartition,
    /// A fetch quota limits a member.
    Quota,
    /// Members keep leaving and joining.
    Rebalances,
    /// One member has stopped in all its partitions.
    HungMember,
    /// Several members have stopped.
    HungMembers,
    /// A consumer does not get past one record.
    BlockingRecord,
    /// A few partitions get most of the records.
    HotPartition,
    /// One member is slower than the others.
    SlowMember,
    /// One member has many more partitions than another.
    UnevenAssignment,
    /// More consumers would take over partitions.
    TooFewConsumers,
    /// Members are idle, because each partition already has one.
    TooFewPartitions,
    /// Each partition has its own consumer, which is too slow.
    SlowConsumers,
}

/// Why a group is behind, and what to do about it.
#[derive(Clone, Debug, PartialEq)]
pub struct Cause {
    /// The cause, if the evidence decides it.
    pub reason: Option<Reason>,
    /// The cause as a clause, unless the verdict already says as much.
    pub sentence: Option<String>,
    /// What the operator must know before they run the command.
    pub caution: Option<String>,
    /// The fix that ends the problem, or else advice.
    pub next: Next,
    /// The blocking record.
    pub record: Option<BlockingRecord>,
}

impl Cause {
    /// Returns advice without a known cause.
    pub(crate) fn unknown(next: impl Into<Next>) -> Cause {
        Cause { reason: None, sentence: None, caution: None, next: next.into(), record: None }
    }

    /// Returns a cause that the verdict's own text describes.
    fn evident(reason: Reason, next: impl Into<Next>) -> Cause {
        Cause { reason: Some(reason), ..Cause::unknown(next) }
    }

    fn new(reason: Reason, sentence: String, next: impl Into<Next>) -> Cause {
        Cause { sentence: Some(sentence), ..Cause::evident(reason, next) }
    }

    fn with_caution(self, caution: impl Into<String>) -> Cause {
        Cause { caution: Some(caution.into()), ..self }
    }
}

/// A group with a problem.
#[derive(Clone, Copy)]
pub(super) struct Case<'a> {
    pub(super) group: &'a str,
    /// The problem.
    pub(super) condition: Condition,
    /// The partition with the most lag among those that have it.
    pub(super) example: &'a PartitionState<'a>,
    /// All partitions of the group.
    pub(super) states: &'a [PartitionState<'a>],
    pub(super) details: Details<'a>,
    /// The record that blocks the example.
    pub(super) record: Option<&'a BlockingRecord>,
}

impl<'a> Case<'a> {
    /// Returns the cause. What the cluster does comes first, because it makes a healthy application look broken.
    pub(super) fn cause(&self) -> Cause {
        let command = SuggestedCommand::new;

        match self.condition {
            Condition::Offline | Condition::LeaderUnreachable => {
                let next = Next::from("bring back the partition's leader; ").then(command("health"));
                Cause::evident(Reason::NoLeader, next.then(" names the broker"))
            }
            Condition::HeldBack => self.open_transaction(),
            Condition::PastEnd => self.past_end(),
            Condition::Rewound => {
                let next = Next::from("let it read those records again; if a reset was a mistake, ");
                Cause::unknown(next.then(command("undo")).then(" reverts it"))
            }
            Condition::Stopped | Condition::Inactive | Condition::BetweenRuns => {
                cluster::missing_acl(self).unwrap_or_else(|| self.no_members())
            }
            Condition::NoCommits | Condition::Rebalancing | Condition::Stalled | Condition::FallingBehind => {
                cluster::cause(self).unwrap_or_else(|| self.of_application())
            }
            Condition::Unknown => Cause::unknown(unavailable_advice()),
            Condition::Pending => cluster::broker(self).unwrap_or_else(|| {
                let sample = command("lag").arg(self.group).flag("--sample 1m");
                let next = Next::from("check that its consumers are running; ").then(sample);
                Cause::unknown(next.then(" watches them for longer"))
            }),
            Condition::Ok
            | Condition::CatchingUp
            | Condition::Idle
            | Condition::Unsubscribed
            | Condition::Deleted
            | Condition::Ignored => Cause::unknown(CATCH_UP_ADVICE),
        }
    }

    fn of_application(&self) -> Cause {
        if let Some(record) = self.record {
            return record::cause(self, record);
        }

        match self.condition {
            Condition::Rebalancing => self.rebalances(),
            Condition::FallingBehind => throughput::cause(self),
            _ => self.unassigned().unwrap_or_else(|| stall::cause(self)),
        }
    }

    fn member_of(&self, state: &PartitionState<'_>) -> Option<&'a Member> {
        self.details.roster?.members.get(state.member?)
    }

    fn style(&self) -> Style {
        self.details.roster.map_or(Style::Consumers, |roster| roster.style)
    }

    /// Returns the partitions of the example's topic.
    fn of_topic(&self) -> impl Iterator<Item = &'a PartitionState<'a>> + Clone + use<'a> {
        let topic = self.example.topic;
        self.states.iter().filter(move |state| state.topic == topic)
    }

    /// Returns the partitions of one member, in all topics.
    fn of_member(&self, member: Option<usize>) -> impl Iterator<Item = &'a PartitionState<'a>> + Clone + use<'a> {
        self.states.iter().filter(move |state| state.member == member)
    }

    fn unassigned(&self) -> Option<Cause> {
        let roster = self.details.roster.filter(|roster| roster.is_stable && roster.style != Style::Share)?;
        if self.example.member.is_some() {
            return None;
        }

        let sentence = format!("no member is assigned {}", self.example.name());
        let next = format!(
            "restart one of its {} to force a new assignment; if that does not help, check their assignor",
            if roster.style == Style::Streams { "instances" } else { "consumers" }
        );
        Some(Cause::new(Reason::UnassignedPartition, sentence, next))
    }

    fn no_members(&self) -> Cause {
        let Case { group, example, .. } = *self;
        let topic = example.topic;
        let mut next = Next::from(format!("start the consumers of {group} on {topic}"));

        // A consumer that finds its offset deleted follows `auto.offset.reset`.
        if self.states.iter().any(PartitionState::is_deleted) {
            let reset = SuggestedCommand::new("runbook offset-reset").arg(group);
            next = next.then("; first move their offsets to the log start with ").then(reset);
            next = next.then(", or they may skip the backlog");
        }

        match self.details.roster {
            Some(_) => Cause::new(Reason::NoMembers, format!("none of its remaining members reads {topic}"), next),
            None => Cause::evident(Reason::NoMembers, next),
        }
    }

    fn open_transaction(&self) -> Cause {
        let explain = SuggestedCommand::new("explain lso").arg(self.example.topic);
        let next = Next::from("make the producer commit or abort its transaction, which ends the wait; ");
        Cause::evident(Reason::OpenTransaction, next.then(explain).then(" names the producer"))
    }

    fn past_end(&self) -> Cause {
        let affected = self.of_topic().filter(|state| state.assessment.condition == Condition::PastEnd);
        let reset = Fix::ResetToEarliest {
            group: self.group.to_owned(),
            topic: self.example.topic.to_owned(),
            partitions: affected.map(|state| state.partition).collect(),
        };
        Cause::unknown(reset).with_caution("the reset makes it read the whole log, and its consumers must stop first")
    }

    fn rebalances(&self) -> Cause {
        let Some(Departures { cause, member, poll_interval_ms, .. }) = self.departures() else {
            let next = "find out why its members leave, in their logs or the coordinator's; more consumers do not help";
            return Cause::evident(Reason::Rebalances, next);
        };

        let name = member.name();
        let interval = poll_interval_ms.map(|ms| format!(" ({})", format::millis(ms))).unwrap_or_default();
        let (what, next) = match cause {
            DepartureCause::PollTimeout => (
                format!("probably exceeds max.poll.interval.ms{interval}"),
                "lower max.poll.records in the consumers, or raise max.poll.interval.ms",
            ),
            DepartureCause::EitherTimeout => (
                format!("exceeds max.poll.interval.ms{interval} or session.timeout.ms"),
                "raise the timeout that the consumer's log names, or lower max.poll.records",
            ),
            DepartureCause::SessionTimeout => (
                "probably crashes, pauses or loses its connection".to_owned(),
                "check that consumer for crashes and long pauses, or raise session.timeout.ms",
            ),
            DepartureCause::Closed => (
                "keeps being closed or restarted".to_owned(),
                "check its log for why it exits; if that is intended, set group.instance.id",
            ),
        };
        Cause::new(Reason::Rebalances, format!("member {name} {what}"), next)
    }

    fn departures(&self) -> Option<&'a Departures> {
        self.details.influences?.departures.as_ref()
    }
}

#[cfg(test)]
mod tests;
