//! A member of share group `g` that reads topic `t`, one request at a time.

use logbus_model::{ErrorCode, Uuid};
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus_wire::messages::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
};
use logbus_wire::messages::share_fetch::{FetchPartition, FetchTopic, ShareFetchRequest};
use logbus_wire::messages::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

use crate::support::harness::wait_until;
use crate::support::test_client::TestClient;

/// The acknowledge type of a record that was processed.
pub const ACCEPT: i8 = 1;
/// The acknowledge type of a record that should be delivered again.
pub const RELEASE: i8 = 2;

/// The partition and offset of a record.
pub type Position = (i32, i64);

/// A member with a share session on one broker.
pub struct ShareMember {
    leader: TestClient,
    coordinator: TestClient,
    id: String,
    session_epoch: i32,
    /// The ID of the topic.
    pub topic_id: Uuid,
    /// The partitions to fetch: at first, the assigned ones.
    pub partitions: Vec<i32>,
}

impl ShareMember {
    /// Joins the group and waits for an assignment. `leader` is the address of the broker to fetch from.
    pub fn join(leader: &str, id: &str) -> ShareMember {
        let leader = TestClient::connect(leader);
        let find = FindCoordinatorRequest { coordinator_keys: vec!["g".into()], ..Default::default() };
        assert!(wait_until(|| leader.send(&find).coordinators[0].error_code == 0));
        let found = leader.send(&find).coordinators.remove(0);
        let coordinator = TestClient::connect(&format!("{}:{}", found.host, found.port));
        let mut member = ShareMember {
            leader,
            coordinator,
            id: id.into(),
            session_epoch: 0,
            topic_id: Uuid::ZERO,
            partitions: Vec::new(),
        };
        member.rejoin();
        member
    }

    /// Joins the group again, with the same share session.
    pub fn rejoin(&mut self) {
        let mut assigned = None;
        assert!(wait_until(|| {
            assigned = self.heartbeat(0).assignment.and_then(|mut assignment| assignment.topic_partitions.pop());
            assigned.is_some()
        }));
        (self.topic_id, self.partitions) = assigned.map(|topic| (topic.topic_id, topic.partitions)).unwrap();
    }

    /// Leaves the group, and keeps the share session.
    pub fn leave(&self) {
        assert_eq!(self.heartbeat(-1).error_code, 0);
    }

    fn heartbeat(&self, member_epoch: i32) -> ShareGroupHeartbeatResponse {
        self.coordinator.send(&ShareGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: self.id.clone(),
            member_epoch,
            subscribed_topic_names: Some(vec!["t".into()]),
            ..Default::default()
        })
    }

    /// Sends one ShareFetch, and returns the records that it acquired.
    pub fn try_fetch(&mut self, max_records: i32) -> Vec<Position> {
        let partitions =
            self.partitions.iter().map(|&partition_index| FetchPartition { partition_index, ..Default::default() });
        let response = self.leader.send(&ShareFetchRequest {
            group_id: Some("g".into()),
            member_id: Some(self.id.clone()),
            share_session_epoch: self.session_epoch,
            max_wait_ms: 100,
            min_bytes: 1,
            max_records,
            batch_size: max_records,
            topics: vec![FetchTopic { topic_id: self.topic_id, partitions: partitions.collect() }],
            ..Default::default()
        });
        self.session_epoch += 1;
        assert_eq!(response.error_code, 0);
        let mut records = Vec::new();
        for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let offsets = partition.acquired_records.iter().flat_map(|range| range.first_offset..=range.last_offset);
            records.extend(offsets.map(|offset| (partition.partition_index, offset)));
        }
        records
    }

    /// Fetches until records arrive.
    pub fn fetch(&mut self, max_records: i32) -> Vec<Position> {
        let mut records = Vec::new();
        let has_records = wait_until(|| {
            records = self.try_fetch(max_records);
            !records.is_empty()
        });
        assert!(has_records, "no records from partitions {:?}", self.partitions);
        records
    }

    /// Sends one ShareAcknowledge, and returns its first error.
    pub fn acknowledge(&mut self, records: &[Position], kind: i8) -> Result<(), ErrorCode> {
        let batch = |&(_, offset): &Position| AcknowledgementBatch {
            first_offset: offset,
            last_offset: offset,
            acknowledge_types: vec![kind],
        };
        let partitions = records.chunk_by(|a, b| a.0 == b.0).map(|run| AcknowledgePartition {
            partition_index: run[0].0,
            acknowledgement_batches: run.iter().map(batch).collect(),
        });
        let response = self.leader.send(&ShareAcknowledgeRequest {
            group_id: Some("g".into()),
            member_id: Some(self.id.clone()),
            share_session_epoch: self.session_epoch,
            topics: vec![AcknowledgeTopic { topic_id: self.topic_id, partitions: partitions.collect() }],
            ..Default::default()
        });
        self.session_epoch += 1;
        ErrorCode::from_code(response.error_code).check()?;
        let mut results = response.responses.iter().flat_map(|topic| &topic.partitions);
        results.try_for_each(|partition| ErrorCode::from_code(partition.error_code).check())
    }
}
