//! Decides whether the cluster explains a group's symptom. Its application is then not blamed.

use std::collections::BTreeSet;

use crate::followed::{Followed, FollowedGroup};
use crate::group::Reason;
use crate::rule::{Input, Outcome};
use crate::{Condition, Evidence, Finding, GroupVerdict, Kind, Next, Severity, Subject};
use logbus_lag::Status;
use logbus_model::{OFFSETS_TOPIC, SuggestedCommand};

/// The problems of the cluster that can make a healthy group look broken.
pub(in crate::rules) struct Causes<'a> {
    /// Whether an earlier finding is about a broker or a partition that does not respond.
    pub(super) has_outage: bool,
    /// Whether one about a broker or the cluster fails.
    has_failure: bool,
    /// The partitions that are offline or under min ISR.
    unavailable: BTreeSet<(&'a str, i32)>,
    /// The brokers that are slow, stalled or demoted.
    slow: BTreeSet<i32>,
    followed: &'a Followed,
}

impl<'a> Causes<'a> {
    pub(in crate::rules) fn of(input: &Input<'a>) -> Causes<'a> {
        let is_outage = |found: &Finding| found.hides_data() || found.is_broker_down();
        let is_failure = |found: &Finding| {
            found.severity == Severity::Fail && matches!(found.id.subject, Subject::Cluster | Subject::Broker(_))
        };
        let slow_broker = |found: &Finding| match (found.id.kind, &found.id.subject) {
            (Kind::SlowBroker | Kind::RequestMemoryExhausted, Subject::Broker(id)) => Some(*id),
            (_, Subject::Broker(id)) if found.is_demotion() || found.is_broker_down() => Some(*id),
            _ => None,
        };
        let unavailable = input.snapshot.nodes.partitions.iter().filter(|p| p.is_offline || p.is_under_min_isr);

        Causes {
            has_outage: input.earlier.iter().any(is_outage),
            has_failure: input.earlier.iter().any(is_failure),
            unavailable: unavailable.map(|partition| (partition.at.0.as_str(), partition.at.1)).collect(),
            slow: input.earlier.iter().filter_map(slow_broker).collect(),
            followed: &input.snapshot.groups.followed,
        }
    }

    /// Adds a group's symptom as a finding, or as an effect if the cluster explains it.
    pub(in crate::rules) fn add(&self, mut symptom: Finding, verdict: &GroupVerdict, outcome: &mut Outcome) {
        let group = self.followed.groups.get(&verdict.group).filter(|_| !symptom.is_guess());
        let Some(why) = group.and_then(|group| self.explain(group)) else {
            return outcome.findings.push(symptom);
        };

        // A team gets this text in an alert, so it names nothing that the group does not use.
        if !names_the_cluster(&symptom) {
            symptom.cause = format!("{}; {why}", verdict.sentence());
            symptom.next =
                Next::from("repair the cluster first; ").then(SuggestedCommand::new("health")).then(" shows how");
        }

        // A warning cannot stand for a failure, which must be listed and must page.
        if symptom.severity == Severity::Fail && !self.has_failure {
            outcome.findings.push(symptom);
        } else {
            outcome.effects.push(symptom);
        }
    }

    fn explain(&self, group: &FollowedGroup) -> Option<String> {
        let consumed = group.partitions.iter().map(|partition| (partition.topic.as_str(), partition.index));
        let mut used = consumed.chain([(OFFSETS_TOPIC, group.offsets_partition)]);
        if let Some((topic, index)) = used.find(|partition| self.unavailable.contains(partition)) {
            return Some(format!("{topic}-{index}, which it needs, is offline or under min ISR"));
        }

        // A slow broker delays consumers. It does not stop them, or move their offsets.
        let delayed = Vec::from_iter(group.partitions.iter().filter(|partition| {
            use Condition::{FallingBehind, NoCommits, Rebalancing, Stalled};
            let verdict = &partition.assessment;
            verdict.status() != Status::Ok
                && matches!(verdict.condition, Stalled | FallingBehind | Rebalancing | NoCommits)
        }));
        let coordinator = group.coordinator.filter(|_| !delayed.is_empty());
        let mut brokers = delayed.iter().filter_map(|partition| partition.leader).chain(coordinator);
        brokers.find(|id| self.slow.contains(id)).map(|id| format!("broker {id}, which it needs, is slow or stalled"))
    }
}

fn names_the_cluster(symptom: &Finding) -> bool {
    let (Evidence::Group { reason, .. } | Evidence::Late { reason, .. }) = &symptom.evidence else { return false };
    matches!(reason, Some(Reason::Broker | Reason::CommitsRejected))
}
