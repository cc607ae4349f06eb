//! Share group membership. The member joins, stays and leaves through heartbeats, whose responses carry its assignment.

use std::time::{Duration, Instant};

use super::session::TopicIdPartition;
use crate::capabilities::explain_disabled;
use crate::{ClientError, Cluster, Result, Target};
use logbus_model::{ErrorCode, Uuid};
use logbus_wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use logbus_wire::schema::Request as _;

/// The member epoch for joining the group.
const JOIN_EPOCH: i32 = 0;
/// The member epoch for leaving the group.
const LEAVE_EPOCH: i32 = -1;

#[derive(Debug)]
pub(super) struct ShareMember {
    cluster: Cluster,
    pub(super) group: String,
    /// The member id, which the member generates and keeps.
    pub(super) id: String,
    epoch: i32,
    rack: Option<String>,
    topics: Vec<String>,
    pub(super) next_heartbeat: Instant,
}

impl ShareMember {
    pub(super) fn new(cluster: Cluster, group: String, rack: Option<String>, topics: Vec<String>) -> ShareMember {
        let id = Uuid::random().to_string();
        ShareMember { cluster, group, id, epoch: JOIN_EPOCH, rack, topics, next_heartbeat: Instant::now() }
    }

    fn request(&self, epoch: i32) -> ShareGroupHeartbeatRequest {
        // Omit the fields that the coordinator already knows.
        let is_new = epoch == JOIN_EPOCH;
        ShareGroupHeartbeatRequest {
            group_id: self.group.clone(),
            member_id: self.id.clone(),
            member_epoch: epoch,
            rack_id: self.rack.clone().filter(|_| is_new),
            subscribed_topic_names: is_new.then(|| self.topics.clone()),
        }
    }

    /// Sends a heartbeat and returns the assignment if it has changed.
    pub(super) async fn heartbeat(&mut self) -> Result<Option<Vec<TopicIdPartition>>> {
        let response = self.cluster.request(Target::Group(&self.group), &self.request(self.epoch)).await?;
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::None => {}
            // The member was fenced. It rejoins with an empty assignment.
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch => {
                self.epoch = JOIN_EPOCH;
                self.next_heartbeat = Instant::now();
                return Ok(Some(Vec::new()));
            }
            code => {
                let message = explain_disabled(ShareGroupHeartbeatRequest::KEY, code, response.error_message);
                return Err(ClientError::refused(format!("group {}", self.group), code, message));
            }
        }
        self.epoch = response.member_epoch;
        let interval = u64::try_from(response.heartbeat_interval_ms).unwrap_or_default().max(1);
        self.next_heartbeat = Instant::now() + Duration::from_millis(interval);
        let flat = |topics: logbus_wire::messages::share_group_heartbeat::Assignment| {
            let one = |t: logbus_wire::messages::share_group_heartbeat::TopicPartitions| {
                t.partitions.into_iter().map(move |p| (t.topic_id, p))
            };
            topics.topic_partitions.into_iter().flat_map(one).collect()
        };
        Ok(response.assignment.map(flat))
    }

    /// Leaves the group, so that the partitions are reassigned at once.
    pub(super) async fn leave(&mut self) -> Result<()> {
        if self.epoch == JOIN_EPOCH {
            return Ok(());
        }
        self.epoch = JOIN_EPOCH;
        let request = self.request(LEAVE_EPOCH);
        let response = self.cluster.request(Target::Group(&self.group), &request).await?;
        ClientError::check(response.error_code, response.error_message.as_deref(), || format!("group {}", self.group))
    }
}
