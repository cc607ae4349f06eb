//! Detection of requests that can cause data loss for a topic or a group.

use std::any::Any;

use logbus_wire::messages as m;

/// Configs that can remove existing records: through retention, compaction, unclean leader election, or deletion of the
/// remote log. Topic configs come first, followed by the broker-level defaults.
const DESTRUCTIVE_CONFIGS: &[&str] = &[
    "cleanup.policy",
    "delete.retention.ms",
    "min.compaction.lag.ms",
    "remote.log.delete.on.disable",
    "remote.storage.enable",
    "retention.bytes",
    "retention.ms",
    "unclean.leader.election.enable",
    "log.cleaner.delete.retention.ms",
    "log.cleaner.min.compaction.lag.ms",
    "log.cleanup.policy",
    "log.retention.bytes",
    "log.retention.disk.usage.percent",
    "log.retention.ms",
];

/// `ConfigResource.Type` on the wire.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
/// `AlterConfigOp.OpType.SET`.
const SET: i8 = 0;
/// `ElectionType.UNCLEAN`.
const UNCLEAN: i8 = 1;

/// A resource that a request can cause to lose data.
pub(super) struct Loss<'a> {
    /// `topic` or `group`.
    pub(super) kind: &'static str,
    /// The resource name, or `None` for all resources of this kind.
    pub(super) name: Option<&'a str>,
    /// The cause, if it is not obvious from the request.
    pub(super) cause: Option<&'a str>,
}

/// Returns the topics and groups that can lose data through a request: by deletion, truncation, an offset reset, a
/// config change or an unclean election.
pub(super) fn possible_losses(request: &dyn Any) -> Vec<Loss<'_>> {
    let plain = |kind| move |name| Loss { kind, name: Some(name), cause: None };
    let group_losses = |group, topics: Vec<_>| -> Vec<Loss<'_>> {
        std::iter::once(plain("group")(group)).chain(topics.into_iter().map(plain("topic"))).collect()
    };
    if let Some(r) = request.downcast_ref::<m::delete_topics::DeleteTopicsRequest>() {
        let by_state = r.topics.iter().filter_map(|t| t.name.as_deref());
        return r.topic_names.iter().map(String::as_str).chain(by_state).map(plain("topic")).collect();
    }
    if let Some(r) = request.downcast_ref::<m::delete_records::DeleteRecordsRequest>() {
        return r.topics.iter().map(|t| t.name.as_str()).map(plain("topic")).collect();
    }
    if let Some(r) = request.downcast_ref::<m::delete_groups::DeleteGroupsRequest>() {
        return r.groups_names.iter().map(String::as_str).map(plain("group")).collect();
    }
    if let Some(r) = request.downcast_ref::<m::offset_delete::OffsetDeleteRequest>() {
        return group_losses(&r.group_id, r.topics.iter().map(|t| t.name.as_str()).collect());
    }
    if let Some(r) = request.downcast_ref::<m::alter_share_group_offsets::AlterShareGroupOffsetsRequest>() {
        return group_losses(&r.group_id, r.topics.iter().map(|t| t.topic_name.as_str()).collect());
    }
    if let Some(r) = request.downcast_ref::<m::delete_share_group_offsets::DeleteShareGroupOffsetsRequest>() {
        return group_losses(&r.group_id, r.topics.iter().map(|t| t.topic_name.as_str()).collect());
    }
    // A commit without a generation is an offset reset from outside the group, not a member's commit.
    if let Some(r) = request.downcast_ref::<m::offset_commit::OffsetCommitRequest>()
        && r.generation_id_or_member_epoch < 0
    {
        return group_losses(&r.group_id, r.topics.iter().map(|t| t.name.as_str()).collect());
    }
    if let Some(r) = request.downcast_ref::<m::incremental_alter_configs::IncrementalAlterConfigsRequest>() {
        let losses = r.resources.iter().map(|resource| {
            let cause = resource.configs.iter().find(|config| {
                let new_value = if config.config_operation == SET { config.value.as_deref() } else { None };
                can_lose(&config.name, new_value)
            })?;
            resource_loss(resource.resource_type, &resource.resource_name, &cause.name)
        });
        return losses.flatten().collect();
    }
    if let Some(r) = request.downcast_ref::<m::alter_configs::AlterConfigsRequest>() {
        // AlterConfigs resets omitted configs to their defaults.
        let cause = "replacing all configs";
        return r.resources.iter().filter_map(|r| resource_loss(r.resource_type, &r.resource_name, cause)).collect();
    }
    if let Some(r) = request.downcast_ref::<m::elect_leaders::ElectLeadersRequest>()
        && r.election_type == UNCLEAN
    {
        let cause = Some("an unclean leader election");
        let Some(topics) = &r.topic_partitions else { return vec![Loss { kind: "topic", name: None, cause }] };
        return topics.iter().map(|t| Loss { kind: "topic", name: Some(&t.topic), cause }).collect();
    }
    Vec::new()
}

/// Returns whether setting a config to `value`, or deleting it, can cause data loss.
fn can_lose(name: &str, value: Option<&str>) -> bool {
    let is_safe = match name {
        "retention.ms" | "retention.bytes" | "log.retention.ms" | "log.retention.bytes" => value == Some("-1"),
        "unclean.leader.election.enable" | "remote.log.delete.on.disable" => value == Some("false"),
        _ => false,
    };
    DESTRUCTIVE_CONFIGS.contains(&name) && !is_safe
}

fn resource_loss<'a>(kind: i8, name: &'a str, cause: &'a str) -> Option<Loss<'a>> {
    let name = match kind {
        TOPIC => Some(name),
        BROKER => None,
        _ => return None,
    };
    Some(Loss { kind: "topic", name, cause: Some(cause) })
}
