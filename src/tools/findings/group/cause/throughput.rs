//! Explains a group that advances, but more slowly than records arrive.

use super::super::details::{Member, Roster, Style};
use super::super::total_lag;
use super::{Case, Cause, PartitionState, Reason};
use crate::cluster::count;
use crate::{Fix, Next};
use logbus_model::{SuggestedCommand, format};

/// A partition is hot if it gets this many times as many records as the median one.
const HOT_FACTOR: f64 = 2.0;
/// A hot partition that needs this share of a consumer is too much for it. Measured rates vary by about the rest.
const HOT_LOAD: f64 = 0.85;
/// Some partitions explain a topic's lag if they have this share of it.
const LAG_SHARE: f64 = 0.8;
/// A member is slow if it processes less than this share of what another one does.
const SLOW_SHARE: f64 = 0.7;

const REORDERS_KEYS: &str = "adding partitions changes which partition a key goes to, and cannot be undone";

/// Returns the first cause that fits. More consumers come last, because they help with none of the others.
pub(super) fn cause(case: &Case<'_>) -> Cause {
    if case.style() == Style::Share {
        let sentence = "its consumers are too few or too slow".to_owned();
        return Cause::new(Reason::TooFewConsumers, sentence, format!("start more consumers of {}", case.group));
    }
    if let Some(cause) = hot_partition(case) {
        return cause;
    }

    let (Some(roster), Some(member)) = (case.details.roster, case.member_of(case.example)) else {
        return Cause::unknown("make its consumers faster, or run more of them in parallel");
    };
    slow_member(case, roster, member)
        .or_else(|| uneven_assignment(case, roster, member))
        .unwrap_or_else(|| capacity(case, roster))
}

fn has_most_lag<'a>(case: &Case<'a>, some: impl Iterator<Item = &'a PartitionState<'a>>) -> bool {
    total_lag(some) as f64 >= LAG_SHARE * total_lag(case.of_topic()) as f64
}

/// Returns the records that a member processes per second.
fn throughput(case: &Case<'_>, member: Option<usize>) -> f64 {
    case.of_member(member).map(PartitionState::out_rate).sum()
}

/// Returns the members that could take a partition of the example's topic, with their indexes.
fn subscribers<'a>(case: &Case<'a>, roster: &'a Roster) -> impl Iterator<Item = (usize, &'a Member)> + use<'a> {
    let topic = case.example.topic;
    roster.members.iter().enumerate().filter(move |(_, member)| member.subscribes_to(topic))
}

/// A consumer takes its partitions in turn, so those beside the hot one may have the most lag.
fn hot_partition(case: &Case<'_>) -> Option<Cause> {
    let mut rates = Vec::from_iter(case.of_topic().map(PartitionState::in_rate));
    rates.sort_unstable_by(f64::total_cmp);
    let median = rates[(rates.len() - 1) / 2];

    let member = case.example.member;
    let hot = Vec::from_iter(case.of_topic().filter(|state| state.in_rate() > HOT_FACTOR * median));
    let hottest =
        hot.iter().filter(|state| state.member == member).max_by(|a, b| a.in_rate().total_cmp(&b.in_rate()))?;

    // Otherwise its consumer would keep up if it had only this partition.
    let exceeds_one_consumer =
        member.is_none() || hottest.in_rate() > HOT_LOAD * throughput(case, member) || has_one_partition(case);
    let is_affected = |state: &&PartitionState<'_>| {
        hot.iter().any(|hot| hot.partition == state.partition || hot.member.is_some() && hot.member == state.member)
    };
    if !exceeds_one_consumer || !has_most_lag(case, case.of_topic().filter(is_affected)) {
        return None;
    }

    let percent = (100.0 * hottest.in_rate() / rates.iter().sum::<f64>()).round();
    let sentence = format!("{} gets {percent}% of the records, and only one consumer can read it", hottest.name());
    let skew = SuggestedCommand::new("topics skew").arg(hottest.topic);
    let next = Next::from("spread the producers' keys, or make that consumer faster; ").then(skew);
    Some(Cause::new(Reason::HotPartition, sentence, next.then(" names the hot keys")))
}

/// Returns whether the example is its member's only partition of the topic.
fn has_one_partition(case: &Case<'_>) -> bool {
    case.of_topic().filter(|state| state.member == case.example.member).count() == 1
}

fn slow_member(case: &Case<'_>, roster: &Roster, member: &Member) -> Option<Cause> {
    let own = case.example.member;
    let others = subscribers(case, roster).map(|(index, _)| Some(index)).filter(|index| *index != own);
    let fastest = others.map(|index| throughput(case, index)).reduce(f64::max)?;
    let rate = throughput(case, own);
    let has_lag = has_most_lag(case, case.of_topic().filter(|state| state.member == own));
    if !has_lag || rate <= 0.0 || rate >= SLOW_SHARE * fastest {
        return None;
    }

    let name = member.name();
    let sentence = format!(
        "member {name} has most of the lag, and processes {} records a second while another processes {}",
        format::rate(rate),
        format::rate(fastest)
    );
    Some(Cause::new(
        Reason::SlowMember,
        sentence,
        format!("check the host and the log of member {name}, or replace it"),
    ))
}

fn uneven_assignment(case: &Case<'_>, roster: &Roster, member: &Member) -> Option<Cause> {
    let fewest = subscribers(case, roster).map(|(_, other)| other.partitions).min()?;
    // The tasks of Kafka Streams differ in their number of partitions.
    if roster.style == Style::Streams || member.partitions < (fewest + 2).max(2 * fewest) {
        return None;
    }

    let partitions = count(member.partitions, "partition");
    let sentence = format!("member {} has {partitions}, and another has {fewest}", member.name());
    let next = "use an assignor that balances across topics, such as the cooperative sticky one";
    Some(Cause::new(Reason::UnevenAssignment, sentence, next))
}

/// Compares the number of members with the number of partitions.
fn capacity(case: &Case<'_>, roster: &Roster) -> Cause {
    let topic = case.example.topic;
    let partitions = case.of_topic().count();
    let members = subscribers(case, roster).count();
    let idle = subscribers(case, roster).filter(|(_, member)| member.partitions == 0).count();

    if members < partitions && !has_one_partition(case) {
        let sentence = format!("it has only {} for {partitions} partitions", count(members, "consumer"));
        let next = format!("start up to {} of {}", count(partitions - members, "more consumer"), case.group);
        return Cause::new(Reason::TooFewConsumers, sentence, next);
    }

    if idle > 0 && members > partitions {
        let verb = if idle == 1 { "is" } else { "are" };
        let sentence = format!(
            "{idle} of its {members} members {verb} idle, because {topic} has only {}",
            count(partitions, "partition")
        );
        if roster.style == Style::Streams {
            let next = "make the application faster, or repartition its input; more instances do not help";
            return Cause::new(Reason::TooFewPartitions, sentence, next);
        }
        let alter = Fix::AddPartitions { topic: topic.to_owned(), count: members };
        return Cause::new(Reason::TooFewPartitions, sentence, alter).with_caution(REORDERS_KEYS);
    }

    if !has_one_partition(case) {
        return Cause::unknown("make its consumers faster, or spread the partitions evenly among them");
    }
    let sentence =
        format!("the consumer of {} has no other partition of {topic}, and is too slow", case.example.name());
    let next = format!("make its consumers faster, or add both partitions and consumers; {REORDERS_KEYS}");
    Cause::new(Reason::SlowConsumers, sentence, next)
}
