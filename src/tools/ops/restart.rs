//! Checks whether a broker can be restarted safely, for rolling restarts.

mod blockers;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::cluster::Side;
use super::evidence::{Evidence, Missing};
use super::in_sync;
use super::quorum::{self, Quorum};
use super::reassign::requests::moving;
use super::topics::{self, DescribedPartition, DescribedTopic};
use crate::Result;
use logbus_client::shortfall::OptionalRead as _;
use logbus_client::{ClientError, Cluster, ErrorKind, Liveness, Target, Topics};
use logbus_model::ErrorCode;
use logbus_model::plural;

pub use blockers::Blocker;

/// Maximum number of partitions per request.
const PARTITIONS_PER_REQUEST: i32 = 2_000;
/// A voter counts as alive if it fetched within this many milliseconds of the leader's latest timestamp. The default
/// `controller.quorum.fetch.timeout.ms` is 2 s, after which a voter starts an election.
pub const MAX_VOTER_FETCH_AGE_MS: i64 = 5_000;
/// An idle voter fetches twice a second.
const NEXT_FETCH_TIMEOUT: Duration = Duration::from_secs(2);
const FETCH_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The result of a restart check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Verdict {
    /// The broker.
    pub broker: i32,
    /// Whether it can be restarted.
    pub can_restart: bool,
    /// The problems that a restart would cause, by kind.
    pub reasons: Vec<Reason>,
    /// Number of replicas that it hosts.
    pub replicas: usize,
    /// Number of partitions that it leads, which would get new leaders.
    pub leads: usize,
    /// Number of brokers that could hold a replica.
    #[serde(skip)]
    pub brokers: usize,
    /// Messages about what could not be checked, or cannot be guaranteed. If ACLs are the cause, `can_restart` is false.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub untold: Vec<String>,
}

/// A reason not to restart a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "reason")]
pub enum Reason {
    /// The broker has the only replica, so the partition would be unavailable.
    OnlyReplica {
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
    },
    /// The other replicas are out of sync, so the partition would be unavailable or lose records in an unclean
    /// election.
    LastInSync {
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
        /// The out-of-sync replicas.
        out: Vec<i32>,
    },
    /// The ISR would fall below `min.insync.replicas`, so writes with `acks=all` would be rejected.
    UnderMinIsr {
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
        /// Number of in-sync replicas without this broker.
        left: usize,
        /// `min.insync.replicas`.
        min_isr: usize,
        /// Total number of replicas. If this is `left` + 1, all of them are in sync now.
        replicas: usize,
    },
    /// The broker is part of a reassignment in progress.
    Reassignment {
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
    },
    /// Another node does not respond, so the effect of a restart is unknown.
    Unanswered {
        /// The node and its error.
        who: String,
    },
    /// The remaining voters would not be a majority, so the cluster would have no active controller.
    QuorumMajority {
        /// Number of live voters without this node.
        left: usize,
        /// Number of voters in a majority.
        needed: usize,
    },
}

/// Returns what blocks a restart of broker `id`. Fails if ACLs hide the result, because waiting does not change them.
pub async fn blockers(cluster: &Cluster, id: i32) -> Result<Vec<Blocker>> {
    let Assessment { verdict, mut blockers, failover } = assess(cluster, id).await?;
    if let Some(hidden) = verdict.untold.into_iter().next().filter(|_| !verdict.can_restart) {
        let subject = format!("cannot tell whether broker {id} can be restarted");
        return Err(ClientError::refused(subject, ErrorCode::ClusterAuthorizationFailed, Some(hidden)).into());
    }

    // An unattended restart waits for the followers, because nobody has accepted the loss.
    blockers.extend(failover.map(Blocker::transient));
    Ok(blockers)
}

/// Returns the blocker if the quorum would lose its majority without node `id`.
pub fn quorum_blocker(quorum: &Quorum, id: i32) -> Option<Blocker> {
    blockers::group(&[check_majority(quorum, id)?], &[], quorum.voters.len()).pop()
}

/// Checks whether broker `id` can be restarted now. Also returns the reasons grouped by cause.
pub async fn check(cluster: &Cluster, id: i32) -> Result<(Verdict, Vec<Blocker>)> {
    let Assessment { mut verdict, blockers, failover } = assess(cluster, id).await?;
    if verdict.can_restart {
        verdict.untold.extend(failover);
    }
    Ok((verdict, blockers))
}

struct Assessment {
    verdict: Verdict,
    blockers: Vec<Blocker>,
    /// The warning about the partitions that only an eligible leader replica can take over.
    failover: Option<String>,
}

async fn assess(cluster: &Cluster, id: i32) -> Result<Assessment> {
    let mut evidence = Evidence::gather(cluster).await?;
    let metadata = cluster.metadata(Topics::All).await?;
    evidence.check_zookeeper(cluster).await;
    // A hung broker may need the restart. One that other machines can reach does not, and could not be observed.
    let is_hung = |who: &&Missing| {
        matches!(who, Missing::Broker { id: silent, .. } if *silent == id) && who.liveness() != Some(Liveness::Running)
    };
    let others = evidence.missing.iter().filter(|who| !is_hung(who));
    let mut reasons: Vec<Reason> = others.map(|who| Reason::Unanswered { who: who.to_string() }).collect();
    if !evidence.has_controller() {
        let blockers = blockers::group(&reasons, &[], 0);
        let verdict =
            Verdict { broker: id, can_restart: false, reasons, replicas: 0, leads: 0, brokers: 0, untold: Vec::new() };
        return Ok(Assessment { verdict, blockers, failover: None });
    }
    let visibility = cluster.visibility().await?.ignoring_groups();
    let mut unchecked: Vec<String> = visibility.gap().into_iter().collect();
    let quorum = if visibility.cluster { confirmed_quorum(cluster).await? } else { None };
    let has_quorum = quorum.is_some();
    let is_voter = quorum.iter().flat_map(|quorum| &quorum.voters).any(|voter| voter.id == id);
    // Without the quorum, the node may be a controller.
    if !metadata.brokers.contains_key(&id) && !is_voter && visibility.cluster {
        let message = Some(format!("broker {id} is not registered, or is already down"));
        let subject = format!("cannot check broker {id}");
        return Err(ClientError::refused(subject, ErrorCode::BrokerIdNotRegistered, message).into());
    }
    let described: Vec<DescribedTopic> = topics::describe(cluster, None, PARTITIONS_PER_REQUEST)
        .await?
        .into_iter()
        .filter_map(|(_, topic)| topic.ok())
        .collect();
    let moves = if visibility.cluster { moving(cluster, None).await } else { Ok(BTreeMap::new()) };
    // A cluster that cannot list reassignments has none.
    let moves = moves.ignoring(&[ErrorKind::Unsupported])?.unwrap_or_default();
    let unreadable = described.iter().filter(|topic| topic.known_min_isr().is_none()).count();
    if unreadable > 0 {
        unchecked.push(format!("cannot read min.insync.replicas of {}", plural(unreadable, "topic")));
    }
    let live = Vec::from_iter(metadata.brokers.keys().copied().filter(|id| evidence.down().all(|down| down != *id)));
    reasons.extend(described.iter().flat_map(|topic| at_risk(topic, id, &live)));
    let involved = moves.into_iter().filter(|(_, moving)| moving.replicas.contains(&id) || moving.adding.contains(&id));
    reasons.extend(involved.map(|((topic, partition), _)| Reason::Reassignment { topic, partition }));
    reasons.extend(quorum.as_ref().and_then(|quorum| check_majority(quorum, id)));
    let blockers = blockers::group(&reasons, &described, quorum.map_or(0, |quorum| quorum.voters.len()));
    let partitions = || described.iter().flat_map(|topic| &topic.partitions);
    let can_restart = reasons.is_empty() && unchecked.is_empty();
    if can_restart && !has_quorum {
        unchecked.push("the metadata quorum was not checked: the cluster has none, or does not describe it".to_owned());
    }
    let verdict = Verdict {
        broker: id,
        can_restart,
        reasons,
        replicas: partitions().filter(|p| p.replicas.contains(&id)).count(),
        leads: partitions().filter(|p| p.leader == Some(id)).count(),
        brokers: metadata.brokers.len(),
        untold: unchecked,
    };

    let failovers = partitions().filter(|p| has_eligible_successor(p, id, &live)).count();
    let failover = (failovers > 0).then(|| {
        format!(
            "{} would fail over to an eligible leader replica, which has all committed records; newer ones, written \
             with acks=0 or acks=1, would be lost",
            plural(failovers, "partition")
        )
    });
    Ok(Assessment { verdict, blockers, failover })
}

/// Describes the metadata quorum, or returns `None` for a cluster with ZooKeeper.
pub async fn quorum_if_any(cluster: &Cluster) -> Result<Option<Quorum>> {
    quorum::describe(cluster, Side::Brokers).await.ignoring(&[ErrorKind::Unsupported])
}

/// Like [`quorum_if_any`], but a voter that is not a live broker counts as following only once it has fetched again. Its
/// last fetch stays recent for a few seconds after it has stopped.
pub async fn confirmed_quorum(cluster: &Cluster) -> Result<Option<Quorum>> {
    let Some(mut quorum) = quorum_if_any(cluster).await? else { return Ok(None) };
    let live = cluster.metadata(Topics::None).await?.brokers;
    let deadline = Instant::now() + NEXT_FETCH_TIMEOUT;
    let in_doubt = quorum.voters.iter().filter(|voter| {
        voter.id != quorum.leader_id
            && !live.contains_key(&voter.id)
            && quorum.is_current(voter, MAX_VOTER_FETCH_AGE_MS)
    });
    let mut in_doubt = Vec::from_iter(in_doubt.map(|voter| voter.id));
    // The leader's own time. A voter's last fetch can differ by a millisecond between two responses.
    let began = quorum.leader().and_then(|leader| leader.last_fetch);
    while !in_doubt.is_empty() && Instant::now() < deadline {
        sleep(FETCH_POLL_INTERVAL).await;
        quorum = quorum::describe(cluster, Side::Brokers).await?;
        in_doubt.retain(|id| quorum.voters.iter().any(|voter| voter.id == *id && voter.last_fetch <= began));
    }
    quorum.voters.iter_mut().filter(|voter| in_doubt.contains(&voter.id)).for_each(|voter| voter.last_fetch = None);
    Ok(Some(quorum))
}

/// Returns the reasons why a restarted broker has not recovered yet. It has recovered when it is live, all its replicas
/// are in sync and have a leader and, if it is a voter, it follows the metadata log.
pub async fn not_recovered(cluster: &Cluster, id: i32) -> Result<Vec<String>> {
    cluster.visibility().await?.ignoring_groups().require(&format!("cannot tell whether broker {id} has recovered"))?;
    let metadata = cluster.metadata(Topics::All).await?;
    let quorum = quorum_if_any(cluster).await?;
    let mut problems = Vec::new();
    let vote = quorum.as_ref().and_then(|quorum| Some((quorum, quorum.voters.iter().find(|voter| voter.id == id)?)));
    // The cluster lists a crashed broker as live until its session expires.
    if metadata.brokers.contains_key(&id)
        && let Err(e) = cluster.connection(Target::Broker(id)).await
    {
        problems.push(format!("broker {id} is unreachable: {e}"));
    }
    let partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
    let own: Vec<_> = partitions.filter(|p| p.replicas.contains(&id)).collect();
    // A controller without replicas serves no clients.
    if !metadata.brokers.contains_key(&id) && (vote.is_none() || !own.is_empty()) {
        problems.push(format!("broker {id} is fenced or not registered"));
    }
    let out = own.iter().filter(|p| !p.isr.contains(&id)).count();
    if out > 0 {
        problems.push(format!("{out} of {} out of sync", plural(own.len(), "replica")));
    }
    // The last in-sync replica stays in the ISR of an offline partition.
    let offline = own.iter().filter(|p| p.leader < 0).count();
    if offline > 0 {
        problems.push(format!("{offline} of {} without a leader", plural(own.len(), "partition")));
    }
    if vote.is_some_and(|(quorum, voter)| !quorum.is_current(voter, MAX_VOTER_FETCH_AGE_MS)) {
        problems.push("it is not following the metadata quorum".to_owned());
    }
    Ok(problems)
}

/// Returns whether broker `id` is the last in-sync replica, and the controller would elect a successor from the ELR
/// (KIP-966). `PartitionChangeBuilder` does so once the ISR is empty, if that replica's broker and directory are online.
fn has_eligible_successor(partition: &DescribedPartition, id: i32, live: &[i32]) -> bool {
    let is_electable = |replica: &i32| *replica != id && live.contains(replica) && !partition.offline.contains(replica);
    partition.isr == [id] && partition.elr.iter().flatten().any(is_electable)
}

/// Returns the problems that losing broker `id` would cause for a topic.
fn at_risk(topic: &DescribedTopic, id: i32, live: &[i32]) -> impl Iterator<Item = Reason> {
    let min_isr = topic.known_min_isr();
    // Losing an out-of-sync replica changes nothing.
    topic.partitions.iter().filter(move |p| p.isr.contains(&id)).filter_map(move |p| {
        let topic = topic.name.clone();
        let partition = p.partition;
        let left = p.isr.len() - 1;
        if p.replicas == [id] {
            return Some(Reason::OnlyReplica { topic, partition });
        }
        // A partition with an ELR is already under its min ISR, so the restart rejects no further writes.
        if has_eligible_successor(p, id, live) {
            return None;
        }
        if left == 0 {
            let out = p.replicas.iter().copied().filter(|replica| *replica != id).collect();
            return Some(Reason::LastInSync { topic, partition, out });
        }
        // The verdict reports an unknown minimum separately.
        let replicas = p.replicas.len();
        let min_isr = in_sync::needed(min_isr?, replicas);
        (left < min_isr).then_some(Reason::UnderMinIsr { topic, partition, left, min_isr, replicas })
    })
}

/// Returns the number of voters that follow the leader, without these nodes.
pub fn live_voters_without(quorum: &Quorum, nodes: &[i32]) -> usize {
    let others = quorum.voters.iter().filter(|voter| !nodes.contains(&voter.id));
    others.filter(|voter| quorum.is_current(voter, MAX_VOTER_FETCH_AGE_MS)).count()
}

fn check_majority(quorum: &Quorum, id: i32) -> Option<Reason> {
    if !quorum.voters.iter().any(|voter| voter.id == id) {
        return None;
    }
    let left = live_voters_without(quorum, &[id]);
    let needed = quorum.majority();
    (left < needed).then_some(Reason::QuorumMajority { left, needed })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configs::{ConfigEntry, Source};
    use crate::quorum::Replica;
    use logbus_model::Uuid;

    fn topic(min_isr: &str, partitions: &[(&[i32], &[i32])]) -> DescribedTopic {
        let partition = |(at, (replicas, isr)): (usize, &(&[i32], &[i32]))| DescribedPartition {
            partition: at as i32,
            leader: isr.first().copied(),
            replicas: replicas.to_vec(),
            isr: isr.to_vec(),
            ..Default::default()
        };
        let min_isr = ConfigEntry {
            name: "min.insync.replicas".into(),
            value: Some(min_isr.into()),
            source: Source::Topic,
            sensitive: false,
            read_only: false,
            synonyms: Vec::new(),
        };
        DescribedTopic {
            name: "t".into(),
            id: Uuid::ZERO,
            internal: false,
            partitions: partitions.iter().enumerate().map(partition).collect(),
            configs: vec![min_isr],
        }
    }

    fn partition_of(reason: &Reason) -> (i32, &'static str) {
        match reason {
            Reason::OnlyReplica { partition, .. } => (*partition, "only"),
            Reason::LastInSync { partition, .. } => (*partition, "last"),
            Reason::UnderMinIsr { partition, .. } => (*partition, "under"),
            Reason::Reassignment { partition, .. } => (*partition, "move"),
            Reason::Unanswered { .. } => (-1, "nobody"),
            Reason::QuorumMajority { .. } => (-1, "quorum"),
        }
    }

    #[test]
    fn reports_only_the_partitions_at_risk() {
        let topic = topic(
            "2",
            &[
                (&[1, 2, 3], &[1, 2, 3]), // Two remain.
                (&[1, 2, 3], &[1, 2]),    // One remains, two are needed.
                (&[1, 2, 3], &[1]),       // None remains.
                (&[1], &[1]),             // The only replica.
                (&[1, 2, 3], &[2, 3]),    // Already out of sync.
                (&[2, 3], &[2, 3]),       // Not a replica.
            ],
        );
        let reasons: Vec<Reason> = at_risk(&topic, 1, &[1, 2, 3]).collect();
        let found: Vec<_> = reasons.iter().map(partition_of).collect();
        assert_eq!(found, [(1, "under"), (2, "last"), (3, "only")]);
    }

    #[test]
    fn the_last_in_sync_replica_may_stop_if_an_eligible_leader_replica_is_online() {
        let is_safe = |elr: &[i32], offline: &[i32], live: &[i32]| {
            let mut topic = topic("2", &[(&[1, 2, 3], &[1])]);
            topic.partitions[0].elr = Some(elr.to_vec());
            topic.partitions[0].last_known_elr = Some(vec![3]);
            topic.partitions[0].offline = offline.to_vec();
            at_risk(&topic, 1, live).count() == 0
        };

        assert!(is_safe(&[2], &[], &[1, 2, 3]));
        assert!(!is_safe(&[], &[], &[1, 2, 3]), "electing the last known leader is unclean");
        assert!(!is_safe(&[2], &[], &[1, 3]), "its broker is fenced");
        assert!(!is_safe(&[2], &[2], &[1, 2, 3]), "its log directory is offline");
    }

    #[test]
    fn a_quorum_needs_a_majority_of_live_voters() {
        let voter = |id, fetch| Replica {
            id,
            directory_id: Uuid::ZERO,
            log_end_offset: 1,
            last_fetch: Some(fetch),
            last_caught_up: Some(fetch),
        };
        let mut quorum = Quorum {
            cluster_id: String::new(),
            leader_id: 1,
            leader_epoch: 1,
            high_watermark: 1,
            voters: vec![voter(1, 100_000), voter(2, 99_900), voter(3, 99_900)],
            observers: Vec::new(),
            nodes: Vec::new(),
        };
        assert_eq!(check_majority(&quorum, 2), None);
        assert_eq!(check_majority(&quorum, 9), None, "not a voter");
        quorum.voters[2] = voter(3, 1_000);
        assert_eq!(check_majority(&quorum, 2), Some(Reason::QuorumMajority { left: 1, needed: 2 }));
        assert_eq!(check_majority(&quorum, 3), None, "already down");
    }
}
