//! Admin requests to the active controller. Each method returns whether the controller proposed a change.

use super::super::context::Ctx;
use super::{Controller, DEFAULTS, TOPIC, rules};
use logbus_model::{BrokerId, LeaderEpoch};
use logbus_state::controller::{
    AlterConfigs, ConfigEdit, ConfigOp, Context, alter_configs, alter_partition_reassignments, unregister_broker,
};
use logbus_state::metadata::{ConfigResource, LogPosition, MetadataImage};
use logbus_state::voters::VoterSetChange;
use logbus_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use logbus_wire::records::metadata::MetadataRecord;

/// Returns a config of the topic: its override, or else the cluster default.
pub(crate) fn topic_config<T: std::str::FromStr>(image: &MetadataImage, name: &str) -> Option<T> {
    let of = |resource| image.config(&resource)?.get(name)?.parse().ok();
    of(ConfigResource::topic(TOPIC)).or_else(|| of(ConfigResource::all_brokers()))
}

impl Controller {
    /// Handles AlterPartitionReassignments for one partition.
    pub(crate) fn move_replicas(&mut self, part: usize, replicas: &[BrokerId], ctx: &mut Ctx<'_>) -> bool {
        let replicas = Some(replicas.iter().map(|id| id.get()).collect());
        let partition = ReassignablePartition { partition_index: part as i32, replicas };
        let topic = ReassignableTopic { name: TOPIC.to_owned(), partitions: vec![partition] };
        let request = AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() };
        self.submit(ctx, |context| alter_partition_reassignments(context, &request).records)
    }

    /// Handles UnregisterBroker.
    pub(crate) fn unregister(&mut self, id: BrokerId, ctx: &mut Ctx<'_>) -> bool {
        let proposed =
            self.submit(ctx, |context| unregister_broker(context, id).map(|d| d.records).unwrap_or_default());
        if let Some(active) = self.active.as_mut().filter(|_| proposed) {
            active.sessions.remove(id);
        }
        proposed
    }

    /// Handles IncrementalAlterConfigs for one config. No value deletes it.
    pub(crate) fn set_config(
        &mut self,
        resource: ConfigResource,
        name: &str,
        value: Option<String>,
        ctx: &mut Ctx<'_>,
    ) -> bool {
        let op = if value.is_some() { ConfigOp::Set } else { ConfigOp::Delete };
        let change =
            AlterConfigs { resource, edits: vec![ConfigEdit { name: name.into(), op, value }], replace_all: false };
        self.submit(ctx, |context| alter_configs(context, &[change], false).records)
    }

    /// Handles AddRaftVoter or RemoveRaftVoter.
    pub(crate) fn change_voters(&mut self, change: VoterSetChange, ctx: &mut Ctx<'_>) -> bool {
        let Some(active) = &mut self.active else { return false };
        if !self.raft.change_voters(change, ctx.now) {
            return false;
        }
        let position = LogPosition { offset: active.tip.offset().next(), epoch: LeaderEpoch(active.term as i32) };
        active.tip = std::mem::take(&mut active.tip).at(position);
        self.process_quorum_state(ctx);
        true
    }

    /// Proposes the records of a decision whose response has no receiver in the simulation.
    pub(super) fn submit(
        &mut self,
        ctx: &mut Ctx<'_>,
        decide: impl FnOnce(&Context<'_>) -> Vec<MetadataRecord>,
    ) -> bool {
        let Some(active) = self.active.as_ref().filter(|_| self.raft.is_active()) else { return false };
        let rules = rules::Rules { min_insync: self.topic.min_insync };
        let records = decide(&Context { image: &active.tip, rules: &rules, defaults: DEFAULTS });
        let proposed = !records.is_empty() && self.propose(records, ctx);
        self.process_quorum_state(ctx);
        proposed
    }
}
