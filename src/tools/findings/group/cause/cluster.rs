//! Explains a group by what the cluster does to it. Each of these makes a healthy application look broken.

use super::super::details::{BrokerProblem, BrokerState};
use super::{Case, Cause, Reason, quota};
use crate::{Fix, Next};
use logbus_lag::Condition;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{OFFSETS_TOPIC, SuggestedCommand};

/// Returns the first cause that fits, or advice if missing evidence may hide one.
pub(super) fn cause(case: &Case<'_>) -> Option<Cause> {
    let may_be_throttled = matches!(case.condition, Condition::Stalled | Condition::FallingBehind);

    rejected_commits(case)
        .or_else(|| broker(case))
        .or_else(|| missing_acl(case))
        .or_else(|| if may_be_throttled { quota::cause(case) } else { None })
        .or_else(|| missing_evidence(case))
}

fn rejected_commits(case: &Case<'_>) -> Option<Cause> {
    let partition = case.details.influences?.rejecting_partition?;
    let sentence = format!("its commits are rejected, because {OFFSETS_TOPIC}-{partition} is under min ISR");
    let runbook = SuggestedCommand::new("runbook under-replicated-partitions");
    let next = Next::from("bring back that partition's replicas; ").then(runbook).then(" shows how");
    Some(Cause::new(Reason::CommitsRejected, sentence, next))
}

pub(super) fn broker(case: &Case<'_>) -> Option<Cause> {
    let BrokerProblem { broker, state, stores_commits } = case.details.broker?;
    let role = if stores_commits { "stores its commits" } else { "has one of its partitions" };
    let what = match state {
        BrokerState::Down => "is down or does not respond",
        BrokerState::Slow => "is slow",
        BrokerState::FailedOver => "has failed over",
    };

    let next =
        format!("check broker {broker} first; if the group is still behind once that is healthy, check its consumers");
    Some(Cause::new(Reason::Broker, format!("broker {broker}, which {role}, {what}"), next))
}

pub(super) fn missing_acl(case: &Case<'_>) -> Option<Cause> {
    // A consumer that advances has all that it needs, perhaps as a super user.
    if case.condition == Condition::FallingBehind {
        return None;
    }

    let topic = case.example.topic;
    let missing = case.details.influences?.missing_acls.iter().find(|acl| acl.topic == topic)?;
    let principal = missing.principal.clone();
    let sentence = format!("{principal} may read the group, but not the topic {topic}");

    let next = if missing.is_denied {
        let explain = SuggestedCommand::new("acls explain").option("--principal", principal).flag("--operation read");
        Next::from("remove the ACL that denies it; ").then(explain.option("--topic", topic)).then(" names it")
    } else {
        let name = topic.to_owned();
        Fix::AllowAcl { principal, operation: Operation::Read, resource_type: ResourceType::Topic, name }.into()
    };
    Some(Cause::new(Reason::MissingAcl, sentence, next))
}

fn missing_evidence(case: &Case<'_>) -> Option<Cause> {
    let unknown = &case.details.influences?.unknown;
    // A record that is known to block the group was blamed with all the evidence.
    if unknown.is_empty() || case.record.is_some() {
        return None;
    }

    let sentence = format!("the cause is unknown, because {} could not be read", unknown.join(" and "));
    let next = Next::from("the cluster or the application may be the cause; ").then(SuggestedCommand::new("doctor"));
    Some(Cause { sentence: Some(sentence), ..Cause::unknown(next.then(" tests the cluster")) })
}
