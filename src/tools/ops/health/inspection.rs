//! Collects all measurements of one sample.

use std::collections::BTreeSet;

use super::addresses::BrokenAddress;
use super::facts::{CoordinatorResponses, probe_coordinators, sample};
use super::replication::{self, LaggingReplica, Replication};
use super::{Absences, Baseline, Fact, Facts, IsrChange, MissingOffsetsTopic, Sampling, UnprotectedPartitions};
use crate::quorum::Quorum;
use crate::{Result, configs, recoveries};
use logbus_client::{Cluster, Metadata, Visibility};
use logbus_model::{CollectRows as _, ErrorCode, SortRows as _};
use logbus_wire::messages::describe_recoveries::PartitionRecovery;

/// A voter that has not fetched for this many milliseconds is not following the leader.
const MAX_VOTER_FETCH_AGE_MS: i64 = 10_000;

/// All measurements of one sample.
#[derive(Debug, Default)]
pub struct Inspection {
    /// The input of the checks.
    pub facts: Facts,
    /// The reasons why some of them are absent.
    pub absences: Absences,
    /// The metadata at the end of the sample.
    pub metadata: Metadata,
    /// The brokers that only replica lists name.
    pub unregistered: Vec<i32>,
    /// What the ACLs of the principal let it see, if they hide anything.
    pub partial_view: Option<Visibility>,
    /// The replicas that joined or left an ISR during the sample, in that order.
    pub isr_changes: Vec<IsrChange>,
    /// The partitions at risk in a power cut.
    pub unprotected: UnprotectedPartitions,
    /// The controller's unclean recoveries, if partitions are offline.
    pub recoveries: Vec<PartitionRecovery>,
    /// Sorted by broker.
    pub unavailable_coordinators: Vec<UnavailableCoordinator>,
    /// The compacted topics that have under-replicated partitions. `None` if their configs cannot be read.
    pub compacted_topics: Option<BTreeSet<String>>,
    /// The advertised addresses that do not lead to their broker, sorted by broker.
    pub broken_addresses: Vec<BrokenAddress>,
    /// The evidence about out-of-sync replicas on running brokers.
    pub replication: Replication,
    /// Present if the offsets topic cannot be created.
    pub missing_offsets_topic: Option<MissingOffsetsTopic>,
}

/// A coordinator that has failed to load its state.
#[derive(Debug)]
pub struct UnavailableCoordinator {
    /// The ID of its broker.
    pub broker: i32,
    /// The description of the failure.
    pub problem: String,
}

/// Samples a cluster, and requests only what the baseline lacks.
pub async fn inspect(cluster: &Cluster, baseline: Baseline, sampling: Sampling) -> Result<Inspection> {
    let (sampled, visibility) = tokio::join!(Box::pin(sample(cluster, baseline, sampling)), cluster.visibility());
    let (mut inspection, coordinators) = sampled?;
    inspection.partial_view = Some(visibility?).filter(|visibility| *visibility != Visibility::COMPLETE);

    let Inspection { facts, metadata, .. } = &inspection;
    let (recoveries, replication) =
        tokio::join!(recoveries(cluster, facts), Box::pin(inspect_replication(cluster, facts, metadata)));

    // Otherwise these requests would time out.
    if facts.evidence.has_controller() || facts.under_min_isr.is_some() {
        let responses = match coordinators {
            Some(responses) => responses,
            None => probe_coordinators(cluster, &facts.live, &facts.evidence).await,
        };
        inspection.compacted_topics = compacted(cluster, facts).await;
        inspection.unavailable_coordinators = unavailable(responses, &mut inspection.absences);
    }
    Ok(Inspection { recoveries, replication, ..inspection })
}

/// Returns the voters that have not fetched from the leader recently.
pub fn voters_not_following(quorum: &Quorum) -> Vec<i32> {
    quorum.voters.iter().filter(|v| !quorum.is_current(v, MAX_VOTER_FETCH_AGE_MS)).map(|v| v.id).collect()
}

/// The offline partitions are a failure in any case, so a failed request hides nothing.
async fn recoveries(cluster: &Cluster, facts: &Facts) -> Vec<PartitionRecovery> {
    if facts.offline.is_empty() || !facts.evidence.has_controller() {
        return Vec::new();
    }
    recoveries::describe(cluster).await.ok().flatten().unwrap_or_default()
}

/// Leaves out the replicas that a dead broker, an offline directory or stale metadata explains.
async fn inspect_replication(cluster: &Cluster, facts: &Facts, metadata: &Metadata) -> Replication {
    if !facts.evidence.has_controller() {
        return Replication::default();
    }

    let is_running = |id: i32| metadata.brokers.contains_key(&id) && facts.evidence.down().all(|down| down != id);
    let mut lagging = Vec::new();
    for (at, out) in &facts.under_replicated {
        let Some(partition) = super::partition(metadata, &at.0, at.1).filter(|p| is_running(p.leader)) else {
            continue;
        };
        let followers = out.iter().copied().filter(|id| is_running(*id) && !partition.offline.contains(id));
        lagging.extend(followers.map(|follower| LaggingReplica { at: at.clone(), leader: partition.leader, follower }));
    }

    let silent = Vec::from_iter(facts.evidence.silent());
    if lagging.is_empty() && !facts.causes.is_empty() {
        // A demoted broker closes its connections while its disk is stalled. Any other one knows that.
        let responding = metadata.brokers.keys().copied().filter(|id| !silent.contains(id)).take(1).collect();
        return Replication { demotions: replication::demotions(cluster, responding).await, ..Replication::default() };
    }

    let is_reassigning = facts.moving.as_ref().is_some_and(|moving| !moving.is_empty());
    replication::inspect(cluster, &lagging, &silent, is_reassigning).await
}

fn unavailable(responses: CoordinatorResponses, absences: &mut Absences) -> Vec<UnavailableCoordinator> {
    let mut unavailable = Vec::new();
    for (broker, found) in responses {
        let found = absences.record(Fact::Coordinators, found).unwrap_or_default();
        let failed = found.iter().filter(|unready| unready.error == ErrorCode::CoordinatorNotAvailable);
        unavailable.extend(failed.map(|unready| UnavailableCoordinator { broker, problem: unready.to_string() }));
    }
    unavailable.sort_rows_by_key(|coordinator| coordinator.broker);
    unavailable
}

async fn compacted(cluster: &Cluster, facts: &Facts) -> Option<BTreeSet<String>> {
    let topics: BTreeSet<&str> = facts.under_replicated.iter().map(|((topic, _), _)| topic.as_str()).to_set();

    let mut found = BTreeSet::new();
    for (topic, policy) in configs::topic_values(cluster, &Vec::from_iter(topics), "cleanup.policy").await.ok()? {
        if policy.ok()?.is_some_and(|policy| policy.contains("compact")) {
            found.insert(topic);
        }
    }
    Some(found)
}
