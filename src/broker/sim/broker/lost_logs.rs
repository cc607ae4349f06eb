//! Logs and disks that vanish, and what a broker decides about their replicas.

use super::super::context::Ctx;
use super::super::controller::topic_config;
use super::super::log::SimLog;
use super::super::message::PartIndex;
use super::{Broker, BrokerDisk};
use logbus_model::Offset;
use logbus_state::lost_data::{AssignedReplica, Disks, LocalLog, Placement};
use logbus_state::metadata::{MetadataUpdate, PartitionImage};

impl BrokerDisk {
    /// Deletes everything except the IDs of the log directories.
    pub fn wipe(&mut self) {
        *self = BrokerDisk { generation: self.generation, ..BrokerDisk::new(self.logs.len()) };
    }

    /// Replaces the disk with an empty one, whose log directories have new IDs.
    pub fn replace(&mut self) {
        self.wipe();
        self.generation += 1;
    }

    /// Deletes the logs, and keeps the checkpoints.
    pub fn delete_logs(&mut self) {
        self.logs.fill(SimLog::default());
        self.missing_logs = (0..self.logs.len()).filter(|part| self.high_watermarks[*part] > Offset::ZERO).collect();
    }
}

impl Broker {
    /// Applies a partition's new state to its replica, unless that must stay offline.
    pub(super) fn place(
        &mut self,
        part: PartIndex,
        state: &PartitionImage,
        update: &MetadataUpdate,
        ctx: &mut Ctx<'_>,
    ) {
        let log = if self.missing_logs.contains(&part) {
            LocalLog::Missing
        } else if self.replicas[part].log.end() > Offset::ZERO {
            LocalLog::Present
        } else {
            LocalLog::Absent
        };
        let directories = self.directory_ids();
        let disks = Disks {
            directories: &directories,
            are_all_online: self.failed_dir.is_none(),
            log,
            is_older_copy: false,
            has_only_unfinished_move: false,
        };

        let allows_unclean = || topic_config(&update.new, "unclean.leader.election.enable") == Some(true);
        let replica = AssignedReplica { me: self.id, key: Broker::key(part), state, update };
        let decision = replica.decide(&disks, &allows_unclean);
        ctx.oracle.check_placement(part, self.index, state, decision);

        // `assign_dirs` reports the directory as lost while the log is missing.
        if decision.placement == Placement::AwaitOtherLeader {
            return;
        }

        self.missing_logs.remove(&part);
        let checkpoint = self.checkpoint[part];
        self.replicas[part].assign(self.id, self.index, state, checkpoint, self.rules, ctx);
    }
}
