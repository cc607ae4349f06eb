//! Group membership under the consumer protocol (KIP-848).
//!
//! The coordinator computes the assignment. The member joins, stays and leaves through heartbeats, whose responses
//! carry its assignment. During a rebalance it keeps consuming the partitions that it retains.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};

use super::{Consumer, Member, Rebalance};
use crate::capabilities::explain_disabled;
use crate::{At, ClientError, Cluster, Result, Target, Topics};
use logbus_model::{CollectRows as _, ErrorCode, Uuid};
use logbus_wire::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatRequestTopicPartitions, ConsumerGroupHeartbeatResponse,
};
use logbus_wire::schema::Request as _;

/// The member epoch for joining the group.
const JOIN_EPOCH: i32 = 0;
/// The member epoch for leaving the group.
const LEAVE_EPOCH: i32 = -1;
/// The member epoch with which a static member leaves temporarily.
const STATIC_LEAVE_EPOCH: i32 = -2;

#[derive(Debug)]
pub(super) struct ConsumerMember {
    cluster: Cluster,
    pub(super) group: String,
    /// The member id, which the member generates and keeps.
    pub(super) id: String,
    pub(super) epoch: i32,
    pub(super) instance_id: Option<String>,
    topics: Vec<String>,
    /// `group.remote.assignor`.
    assignor: Option<String>,
    /// The time that the member has to revoke partitions.
    rebalance: Duration,
    pub(super) next_heartbeat: Instant,
    /// The latest assignment from the coordinator.
    assigned: BTreeSet<(Uuid, i32)>,
    /// The partitions being consumed. The coordinator reassigns a partition only after this member acknowledges its
    /// revocation.
    owned: BTreeSet<At>,
    names: BTreeMap<Uuid, String>,
    /// Whether `owned` matches `assigned`, for the topics whose names are known.
    is_reconciled: bool,
    /// Whether `owned` still has to be acknowledged to the coordinator.
    must_acknowledge: bool,
    /// Whether the last heartbeat got a response, so that the coordinator is known to have received it.
    last_heartbeat_succeeded: bool,
    /// The time at which the current join or assignment change started.
    since: Option<Instant>,
}

/// The next step in reconciling the owned partitions with the assignment.
pub(super) enum Change {
    /// Partitions to revoke. This happens before any are added.
    Revoke(Vec<At>),
    /// Partitions to add, possibly none.
    Assign(Vec<At>),
}

impl ConsumerMember {
    pub(super) fn new(
        cluster: Cluster,
        group: String,
        instance_id: Option<String>,
        topics: Vec<String>,
        assignor: Option<String>,
        rebalance: Duration,
    ) -> ConsumerMember {
        ConsumerMember {
            cluster,
            group,
            id: Uuid::random().to_string(),
            epoch: JOIN_EPOCH,
            instance_id,
            topics,
            assignor,
            rebalance,
            next_heartbeat: Instant::now(),
            assigned: BTreeSet::new(),
            owned: BTreeSet::new(),
            names: BTreeMap::new(),
            is_reconciled: true,
            must_acknowledge: false,
            last_heartbeat_succeeded: false,
            since: None,
        }
    }

    /// Returns a request with the fields that every heartbeat has.
    fn request(&self, epoch: i32) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest {
            group_id: self.group.clone(),
            member_id: self.id.clone(),
            member_epoch: epoch,
            instance_id: self.instance_id.clone(),
            ..ConsumerGroupHeartbeatRequest::default()
        }
    }

    /// Returns a full heartbeat. The coordinator responds to it with the assignment even if that has not changed.
    fn full_heartbeat(&self) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest {
            rebalance_timeout_ms: i32::try_from(self.rebalance.as_millis()).unwrap_or(i32::MAX),
            subscribed_topic_names: Some(self.topics.clone()),
            server_assignor: self.assignor.clone(),
            topic_partitions: Some(self.owned_by_topic_id()),
            ..self.request(self.epoch)
        }
    }

    /// Returns a heartbeat with only the fields that the coordinator does not know yet.
    fn incremental_heartbeat(&self) -> ConsumerGroupHeartbeatRequest {
        if self.epoch == JOIN_EPOCH || !self.last_heartbeat_succeeded {
            return self.full_heartbeat();
        }
        let topic_partitions = self.must_acknowledge.then(|| self.owned_by_topic_id());
        ConsumerGroupHeartbeatRequest { topic_partitions, ..self.request(self.epoch) }
    }

    fn owned_by_topic_id(&self) -> Vec<ConsumerGroupHeartbeatRequestTopicPartitions> {
        // A recreated topic has two ids. The one in the latest assignment wins.
        let given = self.assigned.iter().filter_map(|(id, _)| Some((self.names.get(id)?, *id)));
        let ids: HashMap<&String, Uuid> = self.names.iter().map(|(id, name)| (name, *id)).chain(given).collect();
        let mut topics: BTreeMap<Uuid, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in &self.owned {
            if let Some(id) = ids.get(topic) {
                topics.entry(*id).or_default().push(*partition);
            }
        }
        let topic = |(topic_id, partitions)| ConsumerGroupHeartbeatRequestTopicPartitions { topic_id, partitions };
        topics.into_iter().map(topic).collect()
    }

    /// Sends a heartbeat with the owned partitions and applies the assignment in the response.
    pub(super) async fn heartbeat(&mut self) -> Result<()> {
        let incremental = self.incremental_heartbeat();
        let full = self.full_heartbeat();
        // A lost response may have carried an assignment, which is resent only after a full heartbeat.
        self.last_heartbeat_succeeded = false;
        if self.epoch == JOIN_EPOCH {
            self.since.get_or_insert_with(Instant::now);
        }
        let response = self.cluster.request_with_retry_body(Target::Group(&self.group), &incremental, &full).await?;
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::None => self.handle_response(response),
            // The member was fenced. It revokes all partitions and rejoins.
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch => self.fence(),
            code => {
                let message = explain_disabled(ConsumerGroupHeartbeatRequest::KEY, code, response.error_message);
                return Err(ClientError::refused(format!("group {}", self.group), code, message));
            }
        }
        // The brokers may not know a newly created topic yet.
        if self.has_unnamed() {
            let known = self.cluster.metadata(Topics::Named(&self.topics)).await?.topics;
            self.names.extend(known.into_iter().map(|(name, topic)| (topic.id, name)));
            self.is_reconciled &= self.has_unnamed();
        }
        Ok(())
    }

    fn has_unnamed(&self) -> bool {
        self.assigned.iter().any(|(id, _)| !self.names.contains_key(id))
    }

    fn handle_response(&mut self, response: ConsumerGroupHeartbeatResponse) {
        let is_joining = self.epoch == JOIN_EPOCH;
        self.epoch = response.member_epoch;
        self.must_acknowledge = false;
        self.last_heartbeat_succeeded = true;
        let interval = u64::try_from(response.heartbeat_interval_ms).unwrap_or_default().max(1);
        self.next_heartbeat = Instant::now() + Duration::from_millis(interval);
        if let Some(assignment) = response.assignment {
            let topics = assignment.topic_partitions.into_iter();
            let assigned = topics.flat_map(|t| t.partitions.into_iter().map(move |p| (t.topic_id, p))).to_set();
            if is_joining || assigned != self.assigned {
                self.assigned = assigned;
                self.is_reconciled = false;
                self.since.get_or_insert_with(Instant::now);
            }
        }
    }

    /// Returns whether the member has joined and, as far as it knows, has not been fenced.
    pub(super) const fn has_joined(&self) -> bool {
        self.epoch != JOIN_EPOCH
    }

    /// Marks the member as fenced. Its partitions may already belong to another member.
    pub(super) fn fence(&mut self) {
        self.epoch = JOIN_EPOCH;
        self.assigned.clear();
        self.is_reconciled = self.owned.is_empty();
        self.next_heartbeat = Instant::now();
    }

    /// Returns the next reconciliation step to take before the next heartbeat, or `None` if the member is reconciled.
    pub(super) fn next_change(&self) -> Option<Change> {
        if self.is_reconciled {
            return None;
        }
        let named = self.assigned.iter().filter_map(|(id, partition)| Some((self.names.get(id)?.clone(), *partition)));
        let wanted: BTreeSet<At> = named.to_set();
        let revoked: Vec<At> = self.owned.difference(&wanted).cloned().collect();
        if revoked.is_empty() {
            Some(Change::Assign(wanted.difference(&self.owned).cloned().collect()))
        } else {
            Some(Change::Revoke(revoked))
        }
    }

    /// Records that these partitions were revoked.
    fn on_revoked(&mut self, revoked: &[At]) {
        self.owned.retain(|at| !revoked.contains(at));
        // A fenced member can rejoin as soon as it has revoked all partitions.
        self.is_reconciled = self.epoch == JOIN_EPOCH && self.owned.is_empty();
    }

    /// Records that these partitions were added, which completes the reconciliation, and schedules an immediate
    /// acknowledgement. Returns how long the reconciliation took.
    fn on_assigned(&mut self, added: &[At]) -> Duration {
        self.owned.extend(added.iter().cloned());
        self.is_reconciled = true;
        self.must_acknowledge = true;
        self.next_heartbeat = Instant::now();
        self.since.take().map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Leaves the group, so that the partitions are reassigned at once. A static member keeps them until its session
    /// expires. Error codes in the response are ignored, because the member may already have been removed.
    pub(super) async fn leave(&mut self) -> Result<()> {
        if !self.has_joined() {
            return Ok(());
        }
        self.epoch = JOIN_EPOCH;
        let request = self.request(if self.instance_id.is_some() { STATIC_LEAVE_EPOCH } else { LEAVE_EPOCH });
        self.cluster.request(Target::Group(&self.group), &request).await.map(drop)
    }
}

impl Consumer {
    /// Reconciles the consumed partitions with the assignment and acknowledges the result to the coordinator.
    pub(super) async fn reconcile(&mut self) -> Result<()> {
        loop {
            let Some(Member::Consumer(member)) = &mut self.member else { return Ok(()) };
            match member.next_change() {
                None if member.next_heartbeat <= Instant::now() => member.heartbeat().await?,
                None => return Ok(()),
                Some(Change::Revoke(revoked)) => {
                    if self.config.auto_commit.is_some() && self.dirty {
                        let _ = self.commit().await;
                    }
                    self.stop_fetches();
                    self.positions.retain(|at, _| !revoked.contains(at));
                    if let Some(Member::Consumer(member)) = &mut self.member {
                        member.on_revoked(&revoked);
                    }
                    self.rebalances.push(Rebalance::Revoked(revoked));
                }
                Some(Change::Assign(added)) => {
                    let group = member.group.clone();
                    self.init_positions(&group, &added).await?;
                    if self.next_commit.is_none() {
                        self.next_commit = self.config.auto_commit.map(|every| Instant::now() + every);
                    }
                    if let Some(Member::Consumer(member)) = &mut self.member {
                        self.time_rebalancing += member.on_assigned(&added);
                    }
                    self.rebalances.push(Rebalance::Assigned(added));
                }
            }
            if self.config.report_rebalances && !self.rebalances.is_empty() {
                return Ok(());
            }
            self.rebalances.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ClientConfig, ConsumerConfig, GroupProtocol, scripted};
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::consumer_group_heartbeat::{
        Assignment, ConsumerGroupHeartbeatResponseTopicPartitions as TopicPartitions,
    };
    use logbus_wire::messages::offset_commit::{
        OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
    };

    const T: Uuid = Uuid(7);

    fn member() -> ConsumerMember {
        member_of(Cluster::new(ClientConfig::new(vec![])))
    }

    fn member_of(cluster: Cluster) -> ConsumerMember {
        let mut member =
            ConsumerMember::new(cluster, "g".into(), None, vec!["t".into()], None, Duration::from_secs(300));
        member.names.insert(T, "t".into());
        member
    }

    fn given(epoch: i32, partitions: &[i32]) -> ConsumerGroupHeartbeatResponse {
        let topic_partitions = vec![TopicPartitions { topic_id: T, partitions: partitions.to_vec() }];
        let assignment = Some(Assignment { topic_partitions });
        ConsumerGroupHeartbeatResponse { member_epoch: epoch, assignment, ..Default::default() }
    }

    fn at(partitions: &[i32]) -> Vec<At> {
        partitions.iter().map(|p| ("t".to_owned(), *p)).collect()
    }

    #[test]
    fn revokes_before_assigning_and_acknowledges_owned_partitions() {
        let mut member = member();
        assert!(member.incremental_heartbeat().topic_partitions.is_some_and(|held| held.is_empty()));
        member.handle_response(given(1, &[0, 1]));
        assert!(matches!(member.next_change(), Some(Change::Assign(come)) if come == at(&[0, 1])));
        member.on_assigned(&at(&[0, 1]));
        assert!(member.next_change().is_none());
        assert_eq!(member.incremental_heartbeat().topic_partitions.unwrap()[0].partitions, [0, 1]);

        member.handle_response(given(2, &[1, 2]));
        assert!(
            member.incremental_heartbeat().topic_partitions.is_none(),
            "the coordinator already knows the owned partitions"
        );
        assert!(matches!(member.next_change(), Some(Change::Revoke(gone)) if gone == at(&[0])));
        member.on_revoked(&at(&[0]));
        assert!(matches!(member.next_change(), Some(Change::Assign(come)) if come == at(&[2])));
    }

    #[test]
    fn a_fenced_member_revokes_all_partitions_and_rejoins() {
        let mut member = member();
        member.handle_response(given(4, &[0]));
        member.on_assigned(&at(&[0]));
        member.fence();
        assert!(matches!(member.next_change(), Some(Change::Revoke(gone)) if gone == at(&[0])));
        member.on_revoked(&at(&[0]));
        assert!(member.next_change().is_none());
        assert_eq!(member.incremental_heartbeat().subscribed_topic_names, Some(vec!["t".to_owned()]));
    }

    #[test]
    fn a_repeated_assignment_is_ignored_unless_joining() {
        let mut member = member();
        member.handle_response(given(1, &[]));
        assert!(matches!(member.next_change(), Some(Change::Assign(come)) if come.is_empty()));
        member.on_assigned(&[]);
        member.handle_response(given(1, &[]));
        assert!(member.next_change().is_none());
    }

    #[tokio::test]
    async fn recovers_an_assignment_from_a_lost_response() {
        let mut heartbeats = 0;
        let cluster = scripted::cluster(move |requested| {
            if requested.key != ApiKey::ConsumerGroupHeartbeat {
                return None;
            }
            heartbeats += 1;
            let request: ConsumerGroupHeartbeatRequest = requested.read();
            let is_full = request.rebalance_timeout_ms >= 0
                && request.subscribed_topic_names.is_some()
                && request.topic_partitions.is_some();
            match heartbeats {
                1 => requested.answer(&given(1, &[0])),
                // The coordinator assigns another partition, but the connection closes before the member gets the
                // response.
                2 => None,
                _ if is_full => requested.answer(&given(2, &[0, 1])),
                _ => requested.answer(&ConsumerGroupHeartbeatResponse { member_epoch: 2, ..Default::default() }),
            }
        });
        let mut member = member_of(cluster.await);
        member.heartbeat().await.unwrap();
        member.on_assigned(&at(&[0]));
        member.heartbeat().await.unwrap();
        assert!(matches!(member.next_change(), Some(Change::Assign(come)) if come == at(&[1])));
    }
    #[tokio::test]
    async fn a_removed_member_can_leave() {
        let cluster = scripted::cluster(|requested| {
            let refused = ErrorCode::UnknownMemberId.code();
            let response = ConsumerGroupHeartbeatResponse { error_code: refused, ..Default::default() };
            (requested.key == ApiKey::ConsumerGroupHeartbeat).then(|| requested.answer(&response)).flatten()
        });
        let mut member = member_of(cluster.await);
        member.handle_response(given(1, &[0]));
        member.leave().await.unwrap();
    }
    #[test]
    fn a_member_fenced_during_revocation_revokes_the_rest() {
        let mut member = member();
        member.handle_response(given(1, &[0, 1]));
        member.on_assigned(&at(&[0, 1]));
        member.handle_response(given(2, &[1]));
        assert!(matches!(member.next_change(), Some(Change::Revoke(gone)) if gone == at(&[0])));
        // The member commits before it revokes, and the commit response reports that it is fenced.
        member.fence();
        member.on_revoked(&at(&[0]));
        assert!(matches!(member.next_change(), Some(Change::Revoke(gone)) if gone == at(&[1])));
        member.on_revoked(&at(&[1]));
        assert!(member.next_change().is_none());
    }
    #[tokio::test]
    async fn a_member_fenced_during_a_commit_revokes_before_rejoining() {
        let mut heartbeats = 0;
        let cluster = scripted::cluster(move |requested| match requested.key {
            ApiKey::OffsetCommit => {
                let partition = OffsetCommitResponsePartition {
                    error_code: ErrorCode::StaleMemberEpoch.code(),
                    ..OffsetCommitResponsePartition::default()
                };
                let topic =
                    OffsetCommitResponseTopic { name: "t".into(), partitions: vec![partition], ..Default::default() };
                requested.answer(&OffsetCommitResponse { topics: vec![topic], ..Default::default() })
            }
            ApiKey::ConsumerGroupHeartbeat => {
                heartbeats += 1;
                let code = if heartbeats == 1 { ErrorCode::FencedMemberEpoch } else { ErrorCode::None };
                requested.answer(&ConsumerGroupHeartbeatResponse { error_code: code.code(), ..given(3, &[]) })
            }
            _ => None,
        });
        let config =
            ConsumerConfig { group: Some("g".into()), protocol: GroupProtocol::Consumer, ..ConsumerConfig::default() };
        let mut consumer = Consumer::subscribe(cluster.await, config, vec!["t".into()]).unwrap();
        if let Some(Member::Consumer(member)) = &mut consumer.member {
            member.handle_response(given(1, &[0]));
        }
        consumer.commit_at(&[(("t".into(), 0), 5)]).await.unwrap_err();
        assert!(matches!(&consumer.member, Some(Member::Consumer(member)) if !member.has_joined()));
    }
}
