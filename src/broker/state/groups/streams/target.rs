//! Decides when a new target assignment is computed, and stores the result.

use std::sync::Arc;

use super::super::modern::Context;
use super::super::shard::Shard;
use super::StatusCode;
use super::assignor::{self, ASSIGNOR_NAME, Candidate};
use super::group::StreamsGroup;
use super::layout::task_count;
use super::records::{self, TARGET_METADATA};
use super::tasks::Tasks;
use logbus_wire::messages::streams_group_heartbeat::Status;
use logbus_wire::records::consumer_group::TargetAssignmentMetadataValue;

/// An assignment with more members and task copies than this runs in the background, so that it does not delay the
/// other groups of the shard. The limit is low in tests, so that the model test covers both ways.
const MAX_INLINE_SIZE: usize = if cfg!(test) { 20 } else { 2_000 };

impl StreamsGroup {
    /// Computes a new target assignment if the current one is stale. Returns a status if that has to wait.
    pub(super) fn update_target(&mut self, cx: &mut Context<'_>) -> Option<Status> {
        let delayed = |cause| {
            Some(StatusCode::AssignmentDelayed.with(format!("Assignment delayed due to the configured {cause}.")))
        };
        if self.initial_delay.is_some() {
            return delayed("initial rebalance delay");
        }
        let epoch = self.metadata.epoch;
        let config = &cx.config.streams;
        if self.assignment.assignment_epoch >= epoch || self.running_job.is_some() {
            return None;
        }
        // The age is negative if the previous coordinator's clock was ahead.
        let age = cx.now.wall.0.saturating_sub(self.assignment.assignment_timestamp);
        if self.assignment.assignment_timestamp != 0 && (0..config.assignment_interval_ms.into()).contains(&age) {
            return delayed("assignment interval");
        }

        // While the topology is not ready, there are no tasks and every member gets an empty assignment.
        let tasks = self.tasks().cloned().unwrap_or_default();
        let standbys = config.num_standby_replicas;
        let member_ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        let candidates = self.members.values().map(|member| Candidate {
            process_id: member.metadata.process_id.clone(),
            previous: member.target.clone(),
            task_offsets: member.task_offsets.clone(),
        });
        let candidates: Vec<Candidate> = candidates.collect();
        let size = task_count(&tasks).saturating_mul(standbys + 1).saturating_add(candidates.len());
        let compute = move || member_ids.into_iter().zip(assignor::assign(&tasks, &candidates, standbys)).collect();
        if size <= MAX_INLINE_SIZE {
            self.set_target(epoch, compute(), cx);
            return None;
        }

        let group_id = Arc::clone(&self.id);
        let job = Arc::clone(self.running_job.insert(Arc::new(())));
        cx.journal.jobs.push(Box::new(move || {
            let targets = compute();
            Box::new(move |shard: &mut Shard, now| {
                shard.with_modern_group(&group_id, now, |group: &mut StreamsGroup, cx| {
                    if group.running_job.take_if(|running| Arc::ptr_eq(running, &job)).is_some() {
                        group.set_target(epoch, targets, cx);
                    }
                });
            })
        }));
        None
    }

    /// Stores the assignment that was computed for `epoch`. A member that has left since then has bumped the group
    /// epoch, so the next assignment covers its tasks.
    fn set_target(&mut self, epoch: i32, targets: Vec<(Arc<str>, Tasks)>, cx: &mut Context<'_>) {
        for (member_id, target) in targets {
            if let Some(member) = self.members.get_mut(&member_id).filter(|member| member.target != target) {
                records::write_target(&member_id, &target, cx);
                member.target = target;
            }
        }
        self.assignment =
            TargetAssignmentMetadataValue { assignment_epoch: epoch, assignment_timestamp: cx.now.wall.0 };
        cx.write(TARGET_METADATA, &self.assignment);
        let message = format!("Computed a new target assignment for epoch {epoch} with '{ASSIGNOR_NAME}' assignor.");
        cx.log(epoch, None, &message);
    }
}
