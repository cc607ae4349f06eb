//! A simulated broker's log directories (KIP-858): their assignment, their failure, and the exits that follow it.
//!
//! The first directory also has the metadata log. A partition's directory is fixed.

use super::super::context::Ctx;
use super::super::controller::{TOPIC, TOPIC_ID};
use super::super::message::{Addr, Message, PartIndex, directory_id};
use super::super::time::{LOG_DIR_FAILURE_TIMEOUT, Micros, REQUEST_TIMEOUT};
use super::Broker;
use logbus_model::{ErrorCode, Uuid};
use logbus_state::metadata::DirectoryId;
use logbus_wire::messages::assign_replicas_to_dirs::{
    AssignReplicasToDirsRequest, AssignReplicasToDirsRequestDirectoryData, AssignReplicasToDirsRequestPartitionData,
    AssignReplicasToDirsRequestTopicData,
};

/// A log directory that is offline until the broker restarts.
#[derive(Clone, Copy, Debug)]
pub(super) struct FailedDir {
    dir: usize,
    at: Micros,
}

impl Broker {
    /// Returns the index of a partition's log directory.
    pub const fn dir_of(&self, part: PartIndex) -> usize {
        // Counted from the end, so that the quiet partition can fail without the metadata log.
        (self.replicas.len() - part) % self.topology.log_dirs
    }

    const fn directory_id(&self, dir: usize) -> Uuid {
        directory_id(self.id, self.disk_generation, dir)
    }

    /// Returns the IDs of all log directories.
    pub(super) fn directory_ids(&self) -> Vec<Uuid> {
        (0..self.topology.log_dirs).map(|dir| self.directory_id(dir)).collect()
    }

    /// Takes a log directory offline. With `keeps_fetching`, its followers stay in their fetch sessions until a
    /// response has something to write, so the leader or the controller must keep them out of the ISR.
    pub fn fail_dir(&mut self, dir: usize, keeps_fetching: bool, ctx: &mut Ctx<'_>) {
        self.failed_dir = Some(FailedDir { dir, at: ctx.now });
        self.heartbeat_at = ctx.now;
        for part in 0..self.replicas.len() {
            if self.dir_of(part) == dir {
                self.replicas[part].go_offline(self.id, keeps_fetching, ctx);
            }
        }
        self.wake_all(ctx);
    }

    /// Returns the ID of the failed log directory.
    pub fn offline_dir(&self) -> Option<Uuid> {
        self.failed_dir.map(|failed| self.directory_id(failed.dir))
    }

    /// Returns whether the metadata directory has failed, or another failure could not be reported in time.
    pub fn must_exit(&self, now: Micros) -> bool {
        self.failed_dir.is_some_and(|FailedDir { dir, at }| {
            let is_reported = self.image.broker(self.id).is_some_and(|me| !me.has_online_dir(self.directory_id(dir)));
            dir == 0 || (!is_reported && now >= at + LOG_DIR_FAILURE_TIMEOUT)
        })
    }

    /// Reports the directory of each replica for which the metadata has another one.
    pub(super) fn assign_dirs(&mut self, ctx: &mut Ctx<'_>) {
        self.assign_request.take_if(|request| request.deadline <= ctx.now);
        let Some(topic) = self.image.topic(TOPIC).filter(|_| self.opened && self.assign_request.is_none()) else {
            return;
        };
        let mut directories = Vec::new();
        for (partition_index, partition) in topic.iter() {
            let part = partition_index as PartIndex;
            let is_missing = self.missing_logs.contains(&part);
            let id = if is_missing { DirectoryId::LOST } else { self.directory_id(self.dir_of(part)) };
            if partition.directory_of(self.id).is_some_and(|assigned| assigned != id) {
                let partitions = vec![AssignReplicasToDirsRequestPartitionData { partition_index }];
                let topics = vec![AssignReplicasToDirsRequestTopicData { topic_id: TOPIC_ID, partitions }];
                directories.push(AssignReplicasToDirsRequestDirectoryData { id, topics });
            }
        }
        if directories.is_empty() {
            return;
        }
        let request = AssignReplicasToDirsRequest { broker_id: self.id.get(), broker_epoch: self.epoch, directories };
        let in_flight = self.start_request(ctx.now + REQUEST_TIMEOUT);
        self.assign_request = Some(in_flight);
        self.send_to_controller(Message::AssignDirs { id: in_flight.id, request: Box::new(request) }, ctx);
    }

    pub(super) fn handle_assign_response(&mut self, from: Addr, id: u64, error: Option<ErrorCode>) {
        if self.assign_request.take_if(|request| request.id == id).is_some()
            && let Some(code) = error
        {
            self.handle_controller_error(from, code);
        }
    }
}
