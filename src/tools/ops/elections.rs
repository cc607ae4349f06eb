//! Preferred and unclean leader elections.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::Serialize;

use crate::cluster::Side;
use crate::{Refusal, Result, recoveries};
use logbus_client::{ClientError, Cluster, Metadata, Partition, Target, Topics};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_wire::messages::describe_load::DescribeLoadRequest;
use logbus_wire::messages::describe_recoveries::{PartitionRecovery, ReplicaRecovery};
use logbus_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions, brokers_down_message};

/// The type of leader election (Kafka's `ElectionType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ElectionType {
    /// Elects the first assigned replica, if it is in the ISR.
    Preferred = 0,
    /// Elects a live replica if no in-sync replica is available; logbus takes the most complete one. Records may be lost.
    Unclean = 1,
}

/// The election result for one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Election {
    /// Topic name.
    pub topic: String,
    /// Partition index.
    pub partition: i32,
    /// Outcome of the election.
    #[serde(flatten)]
    pub outcome: ElectionOutcome,
}

/// The outcome of a leader election.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case", tag = "outcome", content = "refusal")]
pub enum ElectionOutcome {
    /// A new leader was elected.
    Elected,
    /// A new leader would be elected. No election was requested.
    WouldElect,
    /// The partition already has the right leader.
    NotNeeded,
    /// The election failed.
    Refused(Refusal),
}

/// Elects leaders for `partitions`, or for all partitions that need an election.
///
/// # Errors
/// Returns [`crate::OpsError`] if the cluster is unreachable or rejects the whole request.
pub async fn elect(
    cluster: &Cluster,
    kind: ElectionType,
    partitions: Option<&[(String, i32)]>,
) -> Result<Vec<Election>> {
    let by_topic = partitions.map(|list| {
        let mut topics: BTreeMap<&String, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in list {
            topics.entry(topic).or_default().push(*partition);
        }
        let topic = |(topic, partitions): (&String, Vec<i32>)| TopicPartitions { topic: topic.clone(), partitions };
        topics.into_iter().map(topic).collect()
    });
    let request = ElectLeadersRequest {
        election_type: kind as i8,
        topic_partitions: by_topic,
        timeout_ms: i32::try_from(cluster.config().request_timeout.as_millis()).unwrap_or(i32::MAX),
    };
    let response = cluster.request(Target::Controller, &request).await?;
    ClientError::check(response.error_code, None, || "cannot elect leaders".to_owned())?;
    let results = response.replica_election_results.into_iter().flat_map(|topic| {
        let name = topic.topic;
        topic.partition_result.into_iter().map(move |p| (name.clone(), p))
    });
    let election = |(topic, p): (String, logbus_wire::messages::elect_leaders::PartitionResult)| Election {
        topic,
        partition: p.partition_id,
        outcome: match Refusal::check(p.error_code, p.error_message) {
            Ok(()) => ElectionOutcome::Elected,
            Err(refusal) if refusal.code == ErrorCode::ElectionNotNeeded => ElectionOutcome::NotNeeded,
            Err(refusal) => ElectionOutcome::Refused(refusal),
        },
    };
    Ok(results.map(election).collect())
}

/// An election, and the leader that a preview expects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ElectionRow {
    #[serde(flatten)]
    pub election: Election,
    #[serde(flatten)]
    pub candidate: Option<Candidate>,
    /// The logs that the controller compares in an unclean election.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub replicas: Vec<ReplicaLog>,
    /// Whether the controller knows that the candidate has every committed record.
    #[serde(skip)]
    pub is_candidate_complete: bool,
}

/// What the controller knows about a replica of a partition without a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct ReplicaLog {
    pub broker: i32,
    /// Whether its broker has not reported the log, and still may.
    pub is_awaited: bool,
    pub last_leader_epoch: Option<i32>,
    pub end_offset: Option<i64>,
}

impl From<&ReplicaRecovery> for ReplicaLog {
    fn from(replica: &ReplicaRecovery) -> ReplicaLog {
        ReplicaLog {
            broker: replica.broker_id,
            is_awaited: replica.is_awaited,
            last_leader_epoch: Some(replica.last_leader_epoch).filter(|epoch| *epoch >= 0),
            end_offset: Some(replica.log_end_offset).filter(|offset| *offset >= 0),
        }
    }
}

/// The replica that would become the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Candidate {
    #[serde(rename = "new_leader")]
    pub broker: i32,
    /// Whether it would start with an empty log, because its log is offline or missing.
    pub starts_empty: bool,
}

/// Predicts the result of [`elect`] from the current metadata, without requesting an election.
pub async fn preview(
    cluster: &Cluster,
    kind: ElectionType,
    partitions: Option<&[(String, i32)]>,
) -> Result<Vec<ElectionRow>> {
    let mut rows = predict_from_metadata(cluster, kind, partitions).await?;
    if kind == ElectionType::Unclean && rows.iter().any(|row| row.candidate.is_some()) {
        match recoveries::describe(cluster).await {
            Ok(recoveries) => add_logs(&mut rows, &recoveries.unwrap_or_default()),
            // The controller may choose by the logs, so the new leader is unknown.
            Err(_) => rows.iter_mut().for_each(|row| row.candidate = row.candidate.filter(|c| c.starts_empty)),
        }
    }
    Ok(rows)
}

/// Replaces the predicted leaders with the controller's own choice, and adds the logs that it compared.
fn add_logs(rows: &mut [ElectionRow], recoveries: &[PartitionRecovery]) {
    let recoveries: HashMap<_, _> =
        recoveries.iter().map(|each| ((each.topic.clone(), each.partition), each)).collect();
    for row in rows {
        let Some(recovery) = recoveries.get(&(row.election.topic.clone(), row.election.partition)) else { continue };
        row.replicas = recovery.replicas.iter().map(ReplicaLog::from).collect();
        if recovery.candidate >= 0 {
            row.election.outcome = ElectionOutcome::WouldElect;
            row.is_candidate_complete = recovery.is_candidate_complete;
            row.candidate = Some(Candidate { broker: recovery.candidate, starts_empty: false });
        }
    }
}

async fn predict_from_metadata(
    cluster: &Cluster,
    kind: ElectionType,
    partitions: Option<&[(String, i32)]>,
) -> Result<Vec<ElectionRow>> {
    let metadata = cluster.metadata(Topics::All).await?;
    let topics = &metadata.topics;
    let Some(requested) = partitions else {
        cluster.visibility().await?.ignoring_cluster().ignoring_groups().require("cannot preview all elections")?;
        let all = topics.iter().flat_map(|(name, topic)| topic.partitions.iter().map(move |p| (name, p)));
        // The controller gives up a log only if the request names its partition.
        let all = all.map(|(name, p)| row(name, p.index, predict(kind, p, &EmptyLeaders::default())));
        return Ok(all.filter(|row| row.election.outcome != ElectionOutcome::NotNeeded).collect());
    };
    let unlisted = requested.iter().map(|(name, _)| name.clone()).filter(|name| !topics.contains_key(name));
    cluster.check_not_hidden(&unlisted.collect::<Vec<_>>()).await?;
    let find = |(name, index): &(String, i32)| topics.get(name)?.partitions.iter().find(|p| p.index == *index);
    let empty_leaders = match kind {
        ElectionType::Preferred => EmptyLeaders::default(),
        ElectionType::Unclean => {
            let leaderless = Vec::from_iter(requested.iter().filter_map(find).filter(|p| p.leader < 0));
            EmptyLeaders::read(cluster, &metadata, &leaderless).await?
        }
    };
    let predicted = |at: &(String, i32)| {
        let partition = find(at).ok_or(refused(ErrorCode::UnknownTopicOrPartition));
        row(&at.0, at.1, partition.and_then(|partition| predict(kind, partition, &empty_leaders)))
    };
    Ok(requested.iter().map(predicted).collect())
}

/// The brokers that decide whether an offline replica can lead with an empty log, which only logbus allows.
#[derive(Debug, Default)]
struct EmptyLeaders {
    /// The live brokers that run logbus.
    live: BTreeSet<i32>,
    /// The registered brokers that are down. They may return with the records.
    down: BTreeSet<i32>,
}

impl EmptyLeaders {
    async fn read(cluster: &Cluster, metadata: &Metadata, partitions: &[&Partition]) -> Result<EmptyLeaders> {
        let offline = partitions.iter().flat_map(|partition| &partition.offline).copied();
        let mut brokers = EmptyLeaders::default();
        for id in offline.filter(|id| metadata.brokers.contains_key(id)).to_set() {
            // Only logbus has this API, and checking for it needs no ACL.
            if cluster.connection(Target::Broker(id)).await?.version_of::<DescribeLoadRequest>().is_ok() {
                brokers.live.insert(id);
            }
        }
        if !brokers.live.is_empty() {
            let registered = crate::cluster::nodes(cluster, Side::Brokers, true).await?.nodes;
            brokers.down = registered.iter().filter(|node| node.fenced).map(|node| node.id).to_set();
        }
        Ok(brokers)
    }

    fn elect(&self, replicas: &[i32]) -> Result<Candidate, ElectionOutcome> {
        let code = ErrorCode::EligibleLeadersNotAvailable;
        let broker = *replicas.iter().find(|id| self.live.contains(id)).ok_or(refused(code))?;
        let down = self.down_among(replicas);
        if down.is_empty() {
            return Ok(Candidate { broker, starts_empty: true });
        }

        Err(ElectionOutcome::Refused(Refusal { code, message: Some(brokers_down_message(&down)) }))
    }

    fn down_among(&self, replicas: &[i32]) -> Vec<i32> {
        replicas.iter().copied().filter(|id| self.down.contains(id)).collect()
    }
}

/// Returns, by partition, the brokers that must be unregistered before a refused unclean election can elect an empty log.
///
/// # Errors
/// Returns [`crate::OpsError`] if the cluster is unreachable.
pub async fn blocking_brokers(cluster: &Cluster, rows: &[ElectionRow]) -> Result<BTreeMap<(String, i32), Vec<i32>>> {
    let lacks_leader = |election: &&Election| match &election.outcome {
        ElectionOutcome::Refused(refusal) => refusal.code == ErrorCode::EligibleLeadersNotAvailable,
        _ => false,
    };
    let failed = Vec::from_iter(rows.iter().map(|row| &row.election).filter(lacks_leader));
    if failed.is_empty() {
        return Ok(BTreeMap::new());
    }

    let metadata = cluster.metadata(Topics::All).await?;
    let topics = &metadata.topics;
    let find =
        |election: &Election| topics.get(&election.topic)?.partitions.iter().find(|p| p.index == election.partition);
    let partitions = Vec::from_iter(failed.iter().copied().filter_map(find));
    let brokers = EmptyLeaders::read(cluster, &metadata, &partitions).await?;

    let mut blocking = BTreeMap::new();
    for election in failed {
        let Some(partition) = find(election) else { continue };
        let down = brokers.down_among(&partition.replicas);
        if !down.is_empty() && partition.replicas.iter().any(|id| brokers.live.contains(id)) {
            blocking.insert((election.topic.clone(), election.partition), down);
        }
    }
    Ok(blocking)
}

fn row(topic: &str, partition: i32, predicted: Result<Candidate, ElectionOutcome>) -> ElectionRow {
    let candidate = predicted.as_ref().ok().copied();
    let outcome = predicted.err().unwrap_or(ElectionOutcome::WouldElect);
    ElectionRow {
        election: Election { topic: topic.to_owned(), partition, outcome },
        is_candidate_complete: false,
        candidate,
        replicas: Vec::new(),
    }
}

const fn refused(code: ErrorCode) -> ElectionOutcome {
    ElectionOutcome::Refused(Refusal { code, message: None })
}

/// Applies Kafka's election rules, as far as the metadata allows. Returns the outcome if no replica is elected.
fn predict(
    kind: ElectionType,
    partition: &Partition,
    empty_leaders: &EmptyLeaders,
) -> Result<Candidate, ElectionOutcome> {
    let is_online = |id: &i32| !partition.offline.contains(id);
    let with_log = |broker| Candidate { broker, starts_empty: false };
    match (kind, partition.replicas.first().copied()) {
        (ElectionType::Preferred, Some(first)) if first == partition.leader => Err(ElectionOutcome::NotNeeded),
        // The last in-sync replica stays in the ISR when its broker fails.
        (ElectionType::Preferred, Some(first)) if partition.isr.contains(&first) && is_online(&first) => {
            Ok(with_log(first))
        }
        (ElectionType::Preferred, _) => Err(refused(ErrorCode::PreferredLeaderNotAvailable)),
        (ElectionType::Unclean, _) if partition.leader >= 0 => Err(ElectionOutcome::NotNeeded),
        (ElectionType::Unclean, _) => {
            let online = partition.replicas.iter().copied().find(is_online).map(with_log);
            online.map_or_else(|| empty_leaders.elect(&partition.replicas), Ok)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_election_names_every_broker_that_may_have_the_records() {
        let brokers = EmptyLeaders { live: BTreeSet::from([1]), down: BTreeSet::from([2, 3, 4]) };
        let Err(ElectionOutcome::Refused(refusal)) = brokers.elect(&[1, 2, 3]) else { panic!("not refused") };
        assert!(refusal.text().starts_with("Brokers 2, 3 are down"), "{refusal:?}");
    }

    fn partition(leader: i32, isr: &[i32], offline: &[i32]) -> Partition {
        Partition {
            index: 0,
            leader,
            leader_epoch: 0,
            replicas: vec![2, 1],
            isr: isr.to_vec(),
            offline: offline.to_vec(),
            error: ErrorCode::None,
        }
    }

    fn leader_after(kind: ElectionType, partition: &Partition) -> Result<i32, ElectionOutcome> {
        predict(kind, partition, &EmptyLeaders::default()).map(|candidate| candidate.broker)
    }

    #[test]
    fn preferred_replica_must_be_in_sync_and_alive() {
        let predicted = |partition| leader_after(ElectionType::Preferred, &partition);
        assert_eq!(predicted(partition(2, &[2, 1], &[])), Err(ElectionOutcome::NotNeeded));
        assert_eq!(predicted(partition(1, &[2, 1], &[])), Ok(2));
        let not_available = Err(refused(ErrorCode::PreferredLeaderNotAvailable));
        assert_eq!(predicted(partition(1, &[1], &[])), not_available);
        assert_eq!(predicted(partition(-1, &[2], &[2, 1])), not_available);
    }

    #[test]
    fn unclean_election_takes_the_first_live_replica_of_a_leaderless_partition() {
        let predicted = |partition| leader_after(ElectionType::Unclean, &partition);
        assert_eq!(predicted(partition(1, &[1], &[2])), Err(ElectionOutcome::NotNeeded));
        assert_eq!(predicted(partition(-1, &[2], &[2])), Ok(1));
        assert_eq!(predicted(partition(-1, &[], &[])), Ok(2));
        assert_eq!(predicted(partition(-1, &[2], &[2, 1])), Err(refused(ErrorCode::EligibleLeadersNotAvailable)));
    }

    #[test]
    fn an_empty_replica_leads_only_if_none_with_a_log_can() {
        let predicted = |offline, down: &[i32]| {
            let brokers = EmptyLeaders { live: BTreeSet::from([2]), down: down.iter().copied().collect() };
            predict(ElectionType::Unclean, &partition(-1, &[], offline), &brokers)
        };
        assert_eq!(predicted(&[2], &[]), Ok(Candidate { broker: 1, starts_empty: false }));
        assert_eq!(predicted(&[2, 1], &[]), Ok(Candidate { broker: 2, starts_empty: true }));
        assert!(matches!(predicted(&[2, 1], &[1]), Err(ElectionOutcome::Refused(_))));
    }
}
