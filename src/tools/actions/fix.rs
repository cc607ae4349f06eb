//! Turns the fix of a finding into its action.

use crate::AnyAction;
use crate::acls::{AclChange, ChangeAcls};
use crate::configs::AlterConfigs;
use crate::groups::{DeclareGroups, DeleteOffsets, ResetOffsets};
use crate::partitions::{
    BALANCE_TOLERANCE_PERCENT, CancelReassignments, ChangeThrottles, ElectLeaders, Goal, Partitions, Placement,
    Reassign, ThrottlePlan,
};
use crate::quotas::AlterQuotas;
use crate::topics::{AddPartitions, CreateTopics, TrimTopic};
use crate::transactions::AbortTransaction;
use logbus_findings::Fix;
use logbus_lag::Declaration;
use logbus_ops::acls::{Acl, Entry, Pattern, PatternType, Permission};
use logbus_ops::cluster::Side;
use logbus_ops::configs::{Change, Resource};
use logbus_ops::elections::ElectionType;
use logbus_ops::groups::reset::{ResetTo, Scope};
use logbus_ops::records::TrimTo;
use logbus_ops::topics::NewTopic;
use logbus_text::units::without_unit;

/// Returns the action of a fix. A new reassignment copies at `throttle` bytes per second.
pub fn action(fix: &Fix, throttle: u64) -> Box<dyn AnyAction> {
    let reassign = |goal| Box::new(Reassign::in_batches(goal, Some(throttle)));

    match fix.clone() {
        Fix::SkipRecord { group, topic, partition, offset } => {
            Box::new(ResetOffsets::skip_record(group, (topic, partition), offset))
        }
        Fix::ResetToEarliest { group, topic, partitions } => {
            Box::new(ResetOffsets::new(group, Scope::Topics(vec![(topic, Some(partitions))]), ResetTo::Earliest))
        }
        Fix::DeleteOffsets { group, topic } => Box::new(DeleteOffsets { group, topics: vec![(topic, None)] }),
        Fix::DeclareGroup { group, role, limit_ms } => {
            let declaration = Some(Declaration { role, limit_ms });
            Box::new(DeclareGroups { pattern: group, declaration, is_forced: false })
        }

        Fix::CreateTopic { topic } => {
            let topics = vec![NewTopic { name: topic, ..NewTopic::default() }];
            Box::new(CreateTopics { topics, if_not_exists: false })
        }
        Fix::AddPartitions { topic, count } => {
            Box::new(AddPartitions { topic, count: i32::try_from(count).unwrap_or(i32::MAX) })
        }
        Fix::TrimPartition { topic, partition, offset } => {
            Box::new(TrimTopic { topic, partitions: Some(vec![partition]), to: TrimTo::Offset(offset) })
        }

        Fix::SetTopicConfig { topic, name, value } => set_configs(Resource::topic(&topic), [(name, value)]),
        Fix::LimitTopicSize { topic, retention_bytes, segment_bytes } => {
            let segment = segment_bytes.map(|bytes| ("segment.bytes".to_owned(), bytes.to_string()));
            let retention = ("retention.bytes".to_owned(), retention_bytes.to_string());
            set_configs(Resource::topic(&topic), [retention].into_iter().chain(segment))
        }
        Fix::SetClusterConfig { name, value } => set_configs(Resource::broker(None), [(name, value)]),
        Fix::ChangeQuota { entity, key, value } => Box::new(AlterQuotas { entity, changes: vec![(key, value)] }),
        Fix::AllowAcl { principal, operation, resource_type, name } => {
            let pattern = Pattern { kind: resource_type, name, pattern: PatternType::Literal };
            let entry = Entry { principal, host: "*".to_owned(), operation, permission: Permission::Allow };
            Box::new(ChangeAcls(AclChange::Create(vec![Acl { pattern, entry }]), Side::Brokers))
        }

        Fix::ElectPreferred => Box::new(ElectLeaders(ElectionType::Preferred, Partitions::default())),
        Fix::ElectUnclean { partitions } => {
            let selected = if partitions.is_empty() { Partitions::default() } else { Partitions::of(partitions) };
            Box::new(ElectLeaders(ElectionType::Unclean, selected))
        }
        Fix::AbortTransaction { transactional_id } => Box::new(AbortTransaction::Id(transactional_id)),
        Fix::AbortHangingTransaction { topic, partition, start_offset } => {
            Box::new(AbortTransaction::Partition((topic, partition), start_offset))
        }

        Fix::SetReplicationFactor { topic, factor } => reassign(Goal::ReplicationFactor(topic, factor)),
        Fix::DrainBroker { broker } => reassign(Goal::Drain(vec![broker])),
        Fix::MovePartitions { topic, partitions, onto } => {
            reassign(Goal::Partitions((topic, Some(partitions)), Placement::Onto(onto)))
        }
        Fix::Rebalance => {
            reassign(Goal::Rebalance { replicas: true, leaders: false, tolerance: BALANCE_TOLERANCE_PERCENT })
        }
        // The plan keeps its own throttle.
        Fix::ResumePlan => Box::new(Reassign::in_batches(Goal::Resume, None)),
        Fix::CancelReassignments => {
            Box::new(CancelReassignments { partitions: Partitions::default(), prior_throttles: None })
        }
        Fix::SetThrottle { rate } => Box::new(ThrottlePlan { rate }),
        Fix::ClearThrottles { topics } => Box::new(ChangeThrottles { topics, ..ChangeThrottles::default() }),
    }
}

fn set_configs(resource: Resource, values: impl IntoIterator<Item = (String, String)>) -> Box<dyn AnyAction> {
    let change = |(name, value): (String, String)| {
        let value = without_unit(&name, value);
        (name, Change::Set(value))
    };
    let changes = values.into_iter().map(change).collect();
    Box::new(AlterConfigs { resource, changes, measures_impact: true, side: Side::Brokers })
}
