//! Authorizes the partitions of a fetch and looks them up. This is the only place where a fetch gets a partition to read.

use super::{FETCH_BY_ID, Fetch, Target};
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, Offset};
use logbus_state::fetch_session::{FetchKey, FetchMode, Planned};

impl Fetch {
    /// Returns a target for each planned partition, with an error in place of those that the client may not read.
    pub(super) fn authorized_targets(&self, plan: Vec<Planned>) -> Vec<Target> {
        let permissions = self.broker.permissions(&self.call.origin);
        if !permissions.are_bounded()
            || (self.follower.is_some() && permissions.grant_cluster(Operation::ClusterAction))
        {
            if self.follower.is_some() {
                self.meter.mark_replication();
            }
            return plan.into_iter().map(|planned| self.target(planned)).collect();
        }

        // A follower needs ClusterAction. ACLs on the topics do not replace it.
        if self.follower.is_some() {
            return plan.into_iter().map(|planned| denied(planned, ErrorCode::TopicAuthorizationFailed)).collect();
        }

        let image = self.broker.metadata.peek();
        let authorize = |key: &FetchKey| {
            if self.call.version >= FETCH_BY_ID {
                permissions.check_topic_id(Operation::Read, &image, key.topic_id)
            } else {
                permissions.check(Operation::Read, ResourceType::Topic, &key.topic)
            }
        };

        let mut targets: Vec<Target> = Vec::with_capacity(plan.len());
        let mut authorized = Err(ErrorCode::TopicAuthorizationFailed);
        for planned in plan {
            // The partitions of a topic are adjacent, so one check covers them all.
            let key = &planned.key;
            if targets.last().is_none_or(|last| (last.key.topic_id, &last.key.topic) != (key.topic_id, &key.topic)) {
                authorized = authorize(key);
            }
            targets.push(match authorized {
                Ok(()) => self.target(planned),
                Err(code) => denied(planned, code),
            });
        }
        targets
    }

    /// Looks up the partition, the high watermark that a follower last received, and whether replication is throttled.
    fn target(&self, planned: Planned) -> Target {
        let Planned { key, want: params, slot, told: sent_high_watermark, is_fresh } = planned;
        let partition = if self.call.version >= FETCH_BY_ID {
            self.broker.replicas.by_id(key.topic_id, key.partition)
        } else {
            self.broker.replicas.by_name(&key.topic, key.partition)
        };

        // Watch before reading, so that no later append is missed.
        match (&self.session_changes, &partition, self.follower) {
            (Some(session_changes), Ok(partition), Some(_)) if is_fresh => partition.watch(session_changes, slot),
            (Some(session_changes), Ok(partition), None) => partition.watch_once(session_changes, slot),
            _ => {}
        }

        let throttled = match (self.follower, &partition) {
            (Some(follower), Ok(partition)) => partition.is_leader_throttled(follower.id()),
            _ => false,
        };
        let sent_high_watermark = match (self.follower, self.mode) {
            // A follower without a session gets a new high watermark only together with records.
            (Some(_), FetchMode::Sessionless) => Offset(i64::MAX),
            _ => sent_high_watermark.map_or(Offset::NONE, Offset),
        };
        Target { key, params, slot, partition, sent_high_watermark, preferred: None, throttled, denied: false }
    }
}

fn denied(Planned { key, want, slot, .. }: Planned, code: ErrorCode) -> Target {
    Target {
        key,
        params: want,
        slot,
        partition: Err(code),
        sent_high_watermark: Offset::NONE,
        preferred: None,
        throttled: false,
        denied: true,
    }
}
