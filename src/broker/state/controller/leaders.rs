//! ElectLeaders, and the controller's periodic preferred elections.

use smallvec::SmallVec;

use super::decision::{Context, Decision, MAX_RECORDS, Refusal};
use super::edits::{TopicEdits, is_preferable_leader};
use super::elections::{Election, PartitionEdit, Target};
use super::partitions::default_directory;
use super::unclean_recovery::UncleanRecoveryManager;
use crate::metadata::{MetadataImage, PartitionImage, Replicas, TopicImage};
use logbus_model::{BrokerId, ErrorCode, PartitionId, SortRows as _, Uuid};
use logbus_wire::messages::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult, TopicPartitions,
    brokers_down_message,
};
use logbus_wire::records::metadata::{MetadataRecord, PartitionChangeRecord};

/// Maximum number of elections per balance check (`QuorumController.MAX_ELECTIONS_PER_IMBALANCE`). If more are needed,
/// the next check runs immediately.
const MAX_ELECTIONS: usize = 1_000;

fn has_preferred_leader(partition: &PartitionImage) -> bool {
    partition.replicas.first() == Some(&partition.leader)
}

/// Handles an ElectLeaders request (KIP-460). A request without partitions covers all of them, and its response omits
/// those that need no election. An unclean election knows no logs here; see [`UncleanRecoveryManager::elect_leaders`].
///
/// # Errors
/// `INVALID_REQUEST` for an unknown election type, and `POLICY_VIOLATION` if the request needs too many records. All
/// other errors are per partition.
#[cfg(test)]
pub(crate) fn elect_leaders(
    ctx: &Context<'_>,
    request: &ElectLeadersRequest,
) -> Result<Decision<ElectLeadersResponse>, Refusal> {
    elect_with(ctx, &UncleanRecoveryManager::default(), request)
}

pub(super) fn elect_with(
    ctx: &Context<'_>,
    recovery: &UncleanRecoveryManager,
    request: &ElectLeadersRequest,
) -> Result<Decision<ElectLeadersResponse>, Refusal> {
    let election = match request.election_type {
        0 => Election::Preferred,
        1 => Election::Unclean,
        other => return Err(Refusal::new(ErrorCode::InvalidRequest, format!("Unknown election type {other}"))),
    };
    let mut records = Vec::new();
    let results = match &request.topic_partitions {
        Some(requested) => requested
            .iter()
            .map(|requested| {
                let topic = ctx.image.topic(&requested.topic).map(|topic| &**topic);
                let mut elections =
                    TopicElections { is_explicit: true, ..TopicElections::new(ctx, recovery, &requested.topic, topic) };
                let results = requested.partitions.iter().map(|index| elections.elect(*index, election, &mut records));
                ReplicaElectionResult { topic: requested.topic.clone(), partition_result: results.collect() }
            })
            .collect(),
        None => {
            let mut topics: Vec<&TopicImage> = ctx.image.topics().map(|topic| &**topic).collect();
            topics.sort_rows_by(|a, b| a.name.cmp(&b.name));
            let all = topics.into_iter().map(|topic| {
                let mut elections = TopicElections::new(ctx, recovery, topic.name.as_str(), Some(topic));
                let results = topic.iter().map(|(index, _)| elections.elect(index, election, &mut records));
                let needed = results.filter(|result| result.error_code != ErrorCode::ElectionNotNeeded.code());
                ReplicaElectionResult { topic: topic.name.to_string(), partition_result: needed.collect() }
            });
            all.collect()
        }
    };
    if records.len() > MAX_RECORDS {
        return Err(Refusal::too_large());
    }
    let response = ElectLeadersResponse { replica_election_results: results, ..ElectLeadersResponse::default() };
    Ok(Decision { records, answer: response })
}

/// Builds the response for a request that fails as a whole. Version 0 has no top-level error code and no version has a
/// top-level message, so every requested partition carries both (`ElectLeadersRequest.getErrorResponse`).
pub fn no_elections(requested: Vec<TopicPartitions>, refusal: &Refusal) -> ElectLeadersResponse {
    let error_code = refusal.code.code();
    let result = |partition_id| PartitionResult { partition_id, error_code, error_message: Some(refusal.text()) };
    let results = requested.into_iter().map(|topic| ReplicaElectionResult {
        topic: topic.topic,
        partition_result: topic.partitions.into_iter().map(result).collect(),
    });
    ElectLeadersResponse { error_code, replica_election_results: results.collect(), ..ElectLeadersResponse::default() }
}

/// Runs elections for the partitions of one topic.
struct TopicElections<'a> {
    ctx: &'a Context<'a>,
    recovery: &'a UncleanRecoveryManager,
    name: &'a str,
    topic: Option<&'a TopicImage>,
    /// Whether the request listed the partitions explicitly.
    is_explicit: bool,
    edits: Option<TopicEdits>,
}

impl<'a> TopicElections<'a> {
    fn new(
        ctx: &'a Context<'a>,
        recovery: &'a UncleanRecoveryManager,
        name: &'a str,
        topic: Option<&'a TopicImage>,
    ) -> TopicElections<'a> {
        TopicElections { ctx, recovery, name, topic, is_explicit: false, edits: None }
    }

    fn elect(&mut self, index: PartitionId, election: Election, records: &mut Vec<MetadataRecord>) -> PartitionResult {
        let refusal = match self.record(index, election) {
            Ok(record) => {
                records.push(MetadataRecord::PartitionChangeRecord(record));
                None
            }
            Err(refusal) => Some(refusal),
        };
        PartitionResult {
            partition_id: index,
            error_code: refusal.as_ref().map_or(ErrorCode::None, |refusal| refusal.code).code(),
            error_message: refusal.map(|refusal| refusal.text()),
        }
    }

    fn record(&mut self, index: PartitionId, election: Election) -> Result<PartitionChangeRecord, Refusal> {
        let unknown = |what: String| Refusal::new(ErrorCode::UnknownTopicOrPartition, what);
        let topic = self.topic.ok_or_else(|| unknown(format!("No such topic as {}", self.name)))?;
        let partition =
            topic.partition(index).ok_or_else(|| unknown(format!("No such partition as {}-{index}", self.name)))?;
        let (needed, error) = match election {
            Election::Preferred => (!has_preferred_leader(partition), ErrorCode::PreferredLeaderNotAvailable),
            _ => (partition.leader == BrokerId::NONE, ErrorCode::EligibleLeadersNotAvailable),
        };
        if !needed {
            return Err(ErrorCode::ElectionNotNeeded.into());
        }
        let image = self.ctx.image;
        let acceptable = |partition: &PartitionImage, id: BrokerId| is_preferable_leader(image, partition, id);
        // Most partitions in a large request need no election, so read the topic config lazily.
        let edits = self.edits.get_or_insert_with(|| TopicEdits::new(self.ctx, topic));
        let record = match election {
            Election::Unclean => self.recovery.elect_now(image, topic, edits, index),
            _ => PartitionEdit { election, ..edits.edit(index, partition, &acceptable) }.record(partition.isr.clone()),
        };
        match record {
            Some(record) => Ok(record),
            None if self.is_explicit && election == Election::Unclean => {
                elect_empty_replica(image, edits, index, partition)
            }
            None => Err(error.into()),
        }
    }
}

/// Elects the first replica on an active broker, with an empty log in place of the one that is offline. Only an explicit
/// unclean election of the partition accepts that loss, and not while a broker that is down may return with the records.
fn elect_empty_replica(
    image: &MetadataImage,
    edits: &TopicEdits,
    index: PartitionId,
    partition: &PartitionImage,
) -> Result<PartitionChangeRecord, Refusal> {
    let code = ErrorCode::EligibleLeadersNotAvailable;
    let replicas = || partition.replicas.iter().copied();
    let leader = replicas().find(|id| image.is_active(*id)).ok_or(code)?;

    let is_down = |id: &BrokerId| image.broker(*id).is_some_and(|broker| !broker.is_active());
    let down: Vec<i32> = replicas().filter(is_down).map(BrokerId::get).collect();
    if !down.is_empty() {
        return Err(Refusal::new(code, brokers_down_message(&down)));
    }

    let acceptable = |_: &PartitionImage, id: BrokerId| id == leader;
    let target = Target {
        isr: Replicas::new(),
        directories: SmallVec::from([(leader, default_directory(image, leader))]),
        ..Target::of(partition)
    };
    let edit = edits.edit(index, partition, &acceptable);
    let edit = PartitionEdit { election: Election::Unclean, unclean_shutdown: Some(leader), ..edit };
    edit.change(target).ok_or_else(|| code.into())
}

/// A periodic scan of all topics for partitions that need an election. It runs in batches of [`MAX_ELECTIONS`]. Each
/// batch continues where the last one stopped, because starting over would take quadratic time.
#[derive(Clone, Debug, Default)]
pub struct ElectionScan {
    /// The topics that the scan has not finished, in reverse order. Empty between scans.
    remaining: Vec<Uuid>,
}

impl ElectionScan {
    /// Moves leadership back to preferred replicas where possible (`auto.leader.rebalance.enable`). The result is
    /// `true` if the scan has another batch.
    pub fn preferred(&mut self, ctx: &Context<'_>) -> Decision<bool> {
        self.next_batch(ctx, Election::Preferred, |partition| !has_preferred_leader(partition), |_| true)
    }

    /// Runs Kafka's unclean elections for leaderless partitions whose topic has `unclean.leader.election.enable`. The
    /// result is `true` if the scan has another batch. The controller uses unclean recovery instead, which compares logs.
    #[cfg(test)]
    fn unclean(&mut self, ctx: &Context<'_>) -> Decision<bool> {
        self.next_batch(
            ctx,
            Election::Unclean,
            |partition| partition.leader == BrokerId::NONE,
            TopicEdits::allows_unclean,
        )
    }

    fn next_batch(
        &mut self,
        ctx: &Context<'_>,
        election: Election,
        needs_election: impl Fn(&PartitionImage) -> bool,
        topic_filter: impl Fn(&TopicEdits) -> bool,
    ) -> Decision<bool> {
        if self.remaining.is_empty() {
            self.remaining.extend(ctx.image.topics().map(|topic| topic.id));
            self.remaining.reverse();
        }
        let acceptable = |partition: &PartitionImage, id: BrokerId| is_preferable_leader(ctx.image, partition, id);
        let mut records = Vec::new();
        while let Some(id) = self.remaining.pop() {
            let Some(topic) = ctx.image.topic_by_id(id) else { continue };
            if !topic.partitions.iter().any(|partition| needs_election(partition)) {
                continue;
            }
            let edits = TopicEdits::new(ctx, topic);
            if !topic_filter(&edits) {
                continue;
            }
            for (index, partition) in topic.iter().filter(|(_, partition)| needs_election(partition)) {
                let edit = PartitionEdit { election, ..edits.edit(index, partition, &acceptable) };
                records.extend(edit.record(partition.isr.clone()).map(MetadataRecord::PartitionChangeRecord));
                if records.len() >= MAX_ELECTIONS {
                    self.remaining.push(id);
                    return Decision { records, answer: true };
                }
            }
        }
        Decision { records, answer: false }
    }
}

/// Runs the first batch of [`ElectionScan::preferred`].
#[cfg(test)]
pub(crate) fn balance_leaders(ctx: &Context<'_>) -> Decision<bool> {
    ElectionScan::default().preferred(ctx)
}

/// Runs the first batch of [`ElectionScan::unclean`].
#[cfg(test)]
pub(crate) fn elect_unclean_leaders(ctx: &Context<'_>) -> Decision<bool> {
    ElectionScan::default().unclean(ctx)
}

#[cfg(test)]
mod tests {
    use super::super::fence_broker;
    use super::super::testing::*;
    use super::*;
    use crate::metadata::RecoveryState;
    use logbus_model::Uuid;

    /// Creates `orders` with `partitions` partitions: replicas and ISR 1,2, leader 2.
    fn led_by_broker_2(partitions: i32) -> Cluster {
        let mut cluster = Cluster::with_brokers(2);
        cluster.create("orders", partitions, 1);
        let topic_id = cluster.image.topic_id("orders").unwrap();
        for partition_id in 0..partitions {
            cluster.apply(&[MetadataRecord::PartitionChangeRecord(PartitionChangeRecord {
                topic_id,
                partition_id,
                replicas: Some(vec![1, 2]),
                directories: Some(vec![Uuid(801), Uuid(802)]),
                isr: Some(vec![1, 2]),
                leader: 2,
                ..PartitionChangeRecord::default()
            })]);
        }
        cluster
    }

    fn fence(cluster: &mut Cluster, id: i32) {
        let decision = fence_broker(&cluster.ctx(), BrokerId(id));
        cluster.apply(&decision.records);
    }

    fn elect(cluster: &mut Cluster, election_type: i8, requested: Option<&[(&str, i32)]>) -> Vec<(i32, ErrorCode)> {
        let one = |(topic, index): &(&str, i32)| TopicPartitions { topic: (*topic).into(), partitions: vec![*index] };
        let request = ElectLeadersRequest {
            election_type,
            topic_partitions: requested.map(|requested| requested.iter().map(one).collect()),
            ..ElectLeadersRequest::default()
        };
        let decision = elect_leaders(&cluster.ctx(), &request).unwrap();
        cluster.apply(&decision.records);
        let results = decision.answer.replica_election_results.into_iter().flat_map(|topic| topic.partition_result);
        results.map(|result| (result.partition_id, ErrorCode::from_code(result.error_code))).collect()
    }

    fn leader(cluster: &Cluster, index: i32) -> i32 {
        cluster.image.partition("orders", index).unwrap().leader.get()
    }

    #[test]
    fn elects_preferred_leaders_on_request() {
        let mut cluster = led_by_broker_2(2);
        assert_eq!(elect(&mut cluster, 0, Some(&[("orders", 1)])), [(1, ErrorCode::None)]);
        assert_eq!((leader(&cluster, 0), leader(&cluster, 1)), (2, 1));
        assert_eq!(elect(&mut cluster, 0, Some(&[("orders", 1)])), [(1, ErrorCode::ElectionNotNeeded)]);
        fence(&mut cluster, 1);
        assert_eq!(elect(&mut cluster, 0, Some(&[("orders", 0)])), [(0, ErrorCode::PreferredLeaderNotAvailable)]);
    }

    #[test]
    fn null_partitions_elects_all_and_omits_unneeded() {
        let mut cluster = led_by_broker_2(3);
        assert_eq!(elect(&mut cluster, 0, Some(&[("orders", 1)])), [(1, ErrorCode::None)]);
        assert_eq!(elect(&mut cluster, 0, None), [(0, ErrorCode::None), (2, ErrorCode::None)]);
        assert!(elect(&mut cluster, 0, None).is_empty());
    }

    #[test]
    fn unclean_election_applies_only_to_leaderless_partitions() {
        let mut cluster = led_by_broker_2(1);
        assert_eq!(elect(&mut cluster, 1, Some(&[("orders", 0)])), [(0, ErrorCode::ElectionNotNeeded)]);
        fence(&mut cluster, 1);
        fence(&mut cluster, 2);
        assert_eq!(leader(&cluster, 0), -1);
        assert_eq!(elect(&mut cluster, 1, Some(&[("orders", 0)])), [(0, ErrorCode::EligibleLeadersNotAvailable)]);
        cluster.unfence(1);
        assert_eq!(leader(&cluster, 0), -1, "broker 1 was not the last ISR member");
        assert_eq!(elect(&mut cluster, 1, None), [(0, ErrorCode::None)]);
        let partition = cluster.image.partition("orders", 0).unwrap();
        assert_eq!((partition.leader, partition.recovery), (BrokerId(1), RecoveryState::Recovering));
        assert_eq!(partition.isr.as_slice(), [BrokerId(1)]);
    }

    #[test]
    fn reports_unknown_partitions_and_election_types() {
        let mut cluster = led_by_broker_2(1);
        let unknown = ErrorCode::UnknownTopicOrPartition;
        assert_eq!(elect(&mut cluster, 0, Some(&[("orders", 9), ("nowhere", 0)])), [(9, unknown), (0, unknown)]);
        let request = ElectLeadersRequest { election_type: 7, ..ElectLeadersRequest::default() };
        let refused = elect_leaders(&cluster.ctx(), &request).unwrap_err();
        assert_eq!(refused, Refusal::new(ErrorCode::InvalidRequest, "Unknown election type 7"));
    }

    #[test]
    fn balances_leaders_in_batches_where_possible() {
        let mut cluster = led_by_broker_2(MAX_ELECTIONS as i32 + 3);
        let decision = balance_leaders(&cluster.ctx());
        assert_eq!((decision.records.len(), decision.answer), (MAX_ELECTIONS, true));
        cluster.apply(&decision.records);
        let decision = balance_leaders(&cluster.ctx());
        assert_eq!((decision.records.len(), decision.answer), (3, false));
        cluster.apply(&decision.records);
        fence(&mut cluster, 1);
        assert_eq!(
            balance_leaders(&cluster.ctx()),
            Decision::only(false),
            "leadership cannot return to a fenced broker"
        );
    }

    #[test]
    fn periodic_unclean_election_follows_topic_config() {
        let mut cluster = led_by_broker_2(1);
        fence(&mut cluster, 1);
        fence(&mut cluster, 2);
        cluster.unfence(1);
        assert_eq!(elect_unclean_leaders(&cluster.ctx()), Decision::only(false));
        cluster.set_topic_config("orders", "unclean.leader.election.enable", "true");
        let decision = elect_unclean_leaders(&cluster.ctx());
        cluster.apply(&decision.records);
        assert_eq!((leader(&cluster, 0), decision.answer), (1, false));
    }

    #[test]
    fn a_scan_resumes_within_a_topic_and_starts_over_after_its_last_batch() {
        let mut scan = ElectionScan::default();
        for _ in 0..2 {
            let mut cluster = led_by_broker_2(MAX_ELECTIONS as i32 + 3);
            for expected in [(MAX_ELECTIONS, true), (3, false)] {
                let decision = scan.preferred(&cluster.ctx());
                assert_eq!((decision.records.len(), decision.answer), expected);
                cluster.apply(&decision.records);
            }
        }
    }

    #[test]
    fn a_scan_skips_a_topic_that_was_deleted_between_batches() {
        let mut scan = ElectionScan::default();
        assert!(scan.preferred(&led_by_broker_2(MAX_ELECTIONS as i32 + 3).ctx()).answer);
        assert_eq!(scan.preferred(&Cluster::with_brokers(2).ctx()), Decision::only(false));
    }
}
