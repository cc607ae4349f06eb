//! Relates a finding's fix to the plain request that makes the same change.

use std::collections::BTreeMap;

use super::fields::{AclBinding, ConfigResource, ResetTarget, Scalar};
use super::request::Request;
use logbus_findings::Fix;
use logbus_ops::acls::{PatternType, Permission};
use logbus_ops::quotas::{EntityType, Part};

/// Returns the plain request of a fix, if the console has one. The fix has its input checks, its audit subject and its undo.
pub(super) fn plain_request(fix: &Fix) -> Option<Request> {
    let scalar = |value: &dyn ToString| Scalar(value.to_string());
    let set_config = |resource_type, resource: Option<String>, name, value| Request::AlterConfigs {
        resource_type,
        name: resource.map(Scalar),
        set: BTreeMap::from([(name, Scalar(value))]),
        delete: Vec::new(),
    };

    Some(match fix.clone() {
        Fix::SkipRecord { group, topic, partition, offset } => Request::ResetOffsets {
            group,
            topic: Some(topic),
            partitions: Some(vec![partition]),
            to: ResetTarget::Offset,
            value: Some(scalar(&offset.saturating_add(1))),
        },
        Fix::ResetToEarliest { group, topic, partitions } => Request::ResetOffsets {
            group,
            topic: Some(topic),
            partitions: Some(partitions),
            to: ResetTarget::Earliest,
            value: None,
        },
        Fix::DeleteOffsets { group, topic } => Request::DeleteOffsets { group, topic },
        Fix::DeclareGroup { group, role, limit_ms } => {
            Request::DeclareGroup { group, role: Some(role), limit: limit_ms.map(|ms| format!("{ms}ms")) }
        }
        Fix::CreateTopic { topic } => {
            Request::CreateTopic { topic, partitions: None, replication_factor: None, configs: BTreeMap::new() }
        }
        Fix::AddPartitions { topic, count } => {
            Request::AddPartitions { topic, partitions: count.try_into().unwrap_or(i32::MAX) }
        }
        Fix::SetReplicationFactor { topic, factor } => Request::SetReplicationFactor {
            topic,
            replication_factor: factor.try_into().unwrap_or(u16::MAX),
            throttle: None,
        },
        Fix::TrimPartition { topic, partition, offset } => Request::DeleteRecords {
            topic,
            partitions: Some(vec![partition]),
            offset: Some(scalar(&offset)),
            time: None,
            all: false,
        },
        Fix::SetTopicConfig { topic, name, value } => set_config(ConfigResource::Topic, Some(topic), name, value),
        Fix::LimitTopicSize { topic, retention_bytes, .. } => {
            set_config(ConfigResource::Topic, Some(topic), "retention.bytes".to_owned(), retention_bytes.to_string())
        }
        Fix::SetClusterConfig { name, value } => set_config(ConfigResource::Cluster, None, name, value),
        Fix::ChangeQuota { entity, key, value } => return quota_request(&entity, key, value),
        Fix::AllowAcl { principal, operation, resource_type, name } => Request::CreateAcl(AclBinding {
            principal,
            host: "*".to_owned(),
            resource_type: resource_type.to_string(),
            resource_name: name,
            pattern_type: PatternType::Literal.to_string(),
            operation: operation.to_string(),
            permission: Permission::Allow.to_string(),
        }),
        Fix::ElectPreferred => Request::ElectLeaders { topic: None, partition: None },
        Fix::DrainBroker { broker } => Request::DrainBroker { broker, throttle: None, cordon: true },
        Fix::MovePartitions { topic, partitions, onto } => Request::ReassignPartitions {
            topic,
            partitions: Some(partitions),
            replicas: None,
            onto: Some(onto),
            throttle: None,
        },
        // A resumed plan may have moved any partition, as a rebalance does.
        Fix::Rebalance | Fix::ResumePlan => Request::Rebalance { throttle: None },
        Fix::CancelReassignments => Request::CancelReassignments { topic: None, partition: None },
        Fix::ElectUnclean { .. }
        | Fix::AbortTransaction { .. }
        | Fix::AbortHangingTransaction { .. }
        | Fix::SetThrottle { .. }
        | Fix::ClearThrottles { .. } => return None,
    })
}

fn quota_request(entity: &[Part], key: String, value: Option<f64>) -> Option<Request> {
    if entity.iter().any(|part| part.kind == EntityType::Ip) {
        return None;
    }

    let name_of = |kind| {
        let part = entity.iter().find(|part| part.kind == kind)?;
        Some(part.name.clone().unwrap_or_else(|| "<default>".to_owned()))
    };
    let (set, delete) = match value {
        Some(value) => (BTreeMap::from([(key, Scalar(value.to_string()))]), Vec::new()),
        None => (BTreeMap::new(), vec![key]),
    };
    Some(Request::AlterQuota { user: name_of(EntityType::User), client_id: name_of(EntityType::ClientId), set, delete })
}

/// Returns the names in a fix that has no plain request.
pub(super) fn names(fix: &Fix) -> Vec<&String> {
    match fix {
        Fix::ChangeQuota { entity, key, .. } => entity.iter().flat_map(|part| &part.name).chain([key]).collect(),
        Fix::ElectUnclean { partitions } => partitions.iter().map(|(topic, _)| topic).collect(),
        Fix::AbortTransaction { transactional_id } => vec![transactional_id],
        Fix::AbortHangingTransaction { topic, .. } => vec![topic],
        Fix::ClearThrottles { topics } => topics.iter().collect(),
        _ => Vec::new(),
    }
}
