//! Finds the broker that may keep a group from reading or committing.

use super::merge::find_topic;
use super::samples::{BrokerStatus, GroupSample, OutageCause, PartitionSample};
use super::snapshot::ClusterSnapshot;
use logbus_findings::group::details::{BrokerProblem, BrokerState};
use logbus_findings::group::{PartitionState, slow_brokers};
use logbus_lag::Condition;
use logbus_model::{OFFSETS_TOPIC, partition_for_coordinator};

/// The time in which consumers recover from a failover: a request timeout, a session timeout and a rebalance.
const FAILOVER_MS: i64 = 2 * 60_000;

/// Returns the worst problem among the brokers of a group's commits, and of the partitions in which it waits.
pub(super) fn problem(
    cluster: &ClusterSnapshot,
    group: &GroupSample,
    states: &[PartitionState<'_>],
) -> Option<BrokerProblem> {
    let may_wait_for_broker = |state: &&PartitionState<'_>| {
        use Condition::{FallingBehind, NoCommits, Pending, Rebalancing, Stalled};
        let verdict = &state.assessment;
        let is_behind = matches!(verdict.condition, Pending | NoCommits | FallingBehind | Stalled | Rebalancing);
        is_behind && verdict.should_run || verdict.is_blocked
    };
    let waiting = Vec::from_iter(states.iter().filter(may_wait_for_broker));
    let idle_ms = waiting.iter().map(|state| state.assessment.idle_ms).max()?;

    let survey = cluster.history.survey.as_ref().and_then(|result| result.survey.as_deref());
    let is_still = waiting.iter().any(|state| state.assessment.condition != Condition::FallingBehind);
    let brokers = Brokers { cluster, slow: survey.map(slow_brokers).unwrap_or_default(), idle_ms, is_still };

    let topics = &cluster.snapshot.topics;
    let partition = |topic: &str, index: i32| find_topic(topics, topic)?.partitions.iter().find(|p| p.index == index);
    let count = find_topic(topics, OFFSETS_TOPIC).map_or(0, |topic| topic.partitions.len() as i32);
    let commits = (count > 0).then(|| partition_for_coordinator(&group.id, count));
    let commits = commits.and_then(|index| partition(OFFSETS_TOPIC, index));

    // A commit waits for every in-sync replica.
    let storing = group.coordinator.iter().chain(commits.iter().flat_map(|p| &p.isr));
    let of_commits = storing.filter_map(|id| brokers.state_of(*id)).chain(commits.and_then(|p| brokers.failover(p)));

    let read = waiting.iter().filter_map(|state| partition(state.topic, state.partition));
    let of_records = read.filter_map(|p| brokers.state_of(p.leader?).or_else(|| brokers.failover(p)));

    let of_commits = of_commits.map(|(broker, state)| BrokerProblem { broker, state, stores_commits: true });
    let of_records = of_records.map(|(broker, state)| BrokerProblem { broker, state, stores_commits: false });
    of_commits.chain(of_records).min_by_key(|problem| problem.state)
}

struct Brokers<'a> {
    cluster: &'a ClusterSnapshot,
    slow: Vec<i32>,
    /// The group's longest time without progress.
    idle_ms: i64,
    /// Whether it makes no progress somewhere. A failover does not explain a consumer that is only slow.
    is_still: bool,
}

impl Brokers<'_> {
    fn state_of(&self, id: i32) -> Option<(i32, BrokerState)> {
        let broker = self.cluster.snapshot.brokers.iter().find(|broker| broker.id == id)?;
        let is_running = broker.out.as_ref().is_some_and(|out| out.cause == Some(OutageCause::UnreachableFromHere));

        if broker.standing != BrokerStatus::Serves && !is_running {
            return Some((id, BrokerState::Down));
        }
        self.slow.contains(&id).then_some((id, BrokerState::Slow))
    }

    /// Returns the preferred leader, if it may have lost the partition just now. The metadata does not say when it did.
    fn failover(&self, partition: &PartitionSample) -> Option<(i32, BrokerState)> {
        let preferred = *partition.replicas.first()?;
        if partition.leader == Some(preferred) || partition.made.contains(&preferred) || !self.is_still {
            return None;
        }

        let broker = self.cluster.snapshot.brokers.iter().find(|broker| broker.id == preferred);
        let is_recent = match broker.and_then(|broker| broker.out.as_ref()) {
            Some(out) => self.cluster.now - out.at <= FAILOVER_MS,
            None => self.idle_ms <= FAILOVER_MS || !partition.isr.contains(&preferred),
        };
        is_recent.then_some((preferred, BrokerState::FailedOver))
    }
}
