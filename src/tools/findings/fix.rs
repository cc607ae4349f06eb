//! The changes that end a problem. `logbus_actions::fix` turns each into its action, for every frontend.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use logbus_lag::{Declaration, DeclaredRole};
use logbus_model::SuggestedCommand;
use logbus_model::acl::{Operation, ResourceType};
use logbus_ops::configs::redundancy::Remedy;
use logbus_ops::quotas::Part;
use logbus_ops::throttle::{Relief, quota_command};

/// An action with its arguments. It is previewed before it runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub enum Fix {
    /// Moves a group past the record at `offset`. It removes the group's members, which then join again.
    SkipRecord { group: String, topic: String, partition: i32, offset: i64 },
    /// Moves a group to the log start.
    ResetToEarliest { group: String, topic: String, partitions: Vec<i32> },
    /// Removes a topic from a group's offsets.
    DeleteOffsets { group: String, topic: String },
    /// Declares a group's role.
    DeclareGroup { group: String, role: DeclaredRole, limit_ms: Option<i64> },
    /// Creates a topic with the cluster's defaults.
    CreateTopic { topic: String },
    /// Raises a topic's partition count to `count`.
    AddPartitions { topic: String, count: usize },
    /// Changes a topic's replication factor.
    SetReplicationFactor { topic: String, factor: usize },
    /// Deletes the records before `offset`.
    TrimPartition { topic: String, partition: i32, offset: i64 },
    /// Sets one config of a topic.
    SetTopicConfig { topic: String, name: String, value: String },
    /// Sets a topic's `retention.bytes`, and its `segment.bytes` if that is given. It deletes the oldest records.
    LimitTopicSize { topic: String, retention_bytes: i64, segment_bytes: Option<i64> },
    /// Sets one cluster-wide broker config.
    SetClusterConfig { name: String, value: String },
    /// Sets a quota, or removes it if there is no value.
    ChangeQuota { entity: Vec<Part>, key: String, value: Option<f64> },
    /// Allows a principal one operation on a topic, a group or a transactional ID.
    AllowAcl {
        principal: String,
        #[serde(deserialize_with = "operation")]
        operation: Operation,
        #[serde(deserialize_with = "resource_type")]
        resource_type: ResourceType,
        name: String,
    },
    /// Elects the preferred leader of every partition.
    ElectPreferred,
    /// Elects out-of-sync replicas in these partitions, or in all offline ones if the list is empty.
    ElectUnclean { partitions: Vec<(String, i32)> },
    /// Aborts an open transaction.
    AbortTransaction { transactional_id: String },
    /// Aborts a transaction that no coordinator tracks.
    AbortHangingTransaction { topic: String, partition: i32, start_offset: i64 },
    /// Moves all replicas off a broker, which may be down.
    DrainBroker { broker: i32 },
    /// Moves some partitions of a topic onto these brokers.
    MovePartitions { topic: String, partitions: Vec<i32>, onto: Vec<i32> },
    /// Balances the replicas and leaders of all brokers.
    Rebalance,
    /// Continues a reassignment plan that no process runs.
    ResumePlan,
    /// Cancels the reassignments in progress.
    CancelReassignments,
    /// Changes the throttle of the reassignments in progress, in bytes per second.
    SetThrottle { rate: u64 },
    /// Removes the replication throttle from these topics, or from the whole cluster if the list is empty.
    ClearThrottles { topics: Vec<String> },
}

impl Fix {
    /// Returns the fix that sets one config of a topic.
    pub fn set_topic_config(topic: &str, name: &str, value: impl ToString) -> Fix {
        Fix::SetTopicConfig { topic: topic.to_owned(), name: name.to_owned(), value: value.to_string() }
    }

    /// Returns the fix that lets a topic survive the loss of a broker.
    pub fn of_remedy(remedy: Remedy, topic: &str) -> Fix {
        match remedy {
            Remedy::AddReplicas(factor) => Fix::SetReplicationFactor { topic: topic.to_owned(), factor },
            Remedy::LowerMinIsr(min_isr) => Fix::set_topic_config(topic, "min.insync.replicas", min_isr),
        }
    }

    /// Returns a short imperative, for a button or a key.
    pub const fn label(&self) -> &'static str {
        match self {
            Fix::SkipRecord { .. } => "Skip the record",
            Fix::ResetToEarliest { .. } => "Reset the offsets",
            Fix::DeleteOffsets { .. } => "Delete the offsets",
            Fix::DeclareGroup { .. } => "Declare the group",
            Fix::CreateTopic { .. } => "Create the topic",
            Fix::AddPartitions { .. } => "Add partitions",
            Fix::SetReplicationFactor { .. } => "Change the replication factor",
            Fix::TrimPartition { .. } => "Delete the records",
            Fix::SetTopicConfig { .. } | Fix::SetClusterConfig { .. } => "Change the config",
            Fix::LimitTopicSize { .. } => "Delete the oldest records",
            Fix::ChangeQuota { .. } => "Change the quota",
            Fix::AllowAcl { .. } => "Add the ACL",
            Fix::ElectPreferred => "Elect leaders",
            Fix::ElectUnclean { .. } => "Run an unclean election",
            Fix::AbortTransaction { .. } | Fix::AbortHangingTransaction { .. } => "Abort the transaction",
            Fix::DrainBroker { .. } => "Drain the broker",
            Fix::MovePartitions { .. } => "Move the partitions",
            Fix::Rebalance => "Rebalance",
            Fix::ResumePlan => "Resume the plan",
            Fix::CancelReassignments => "Cancel the moves",
            Fix::SetThrottle { .. } => "Raise the throttle",
            Fix::ClearThrottles { .. } => "Remove the throttles",
        }
    }

    /// Returns the command that previews it. That command changes nothing.
    pub fn command(&self) -> SuggestedCommand {
        let command = SuggestedCommand::new;

        match self {
            Fix::SkipRecord { group, topic, partition, offset } => command("groups reset-offsets")
                .arg(group)
                .option("--topic", of_topic(topic, &[*partition]))
                .option("--to-offset", offset.saturating_add(1))
                .flag("--evict"),
            Fix::ResetToEarliest { group, topic, partitions } => command("groups reset-offsets")
                .arg(group)
                .option("--topic", of_topic(topic, partitions))
                .flag("--to-earliest"),
            Fix::DeleteOffsets { group, topic } => command("groups delete-offsets").arg(group).option("--topic", topic),
            Fix::DeclareGroup { group, role, limit_ms } => {
                let declare = command("groups declare").arg(group).flag(match role {
                    DeclaredRole::Service => "--service",
                    DeclaredRole::Job => "--job",
                    DeclaredRole::Ignored => "--ignore",
                });
                limit_ms
                    .iter()
                    .fold(declare, |declare, ms| declare.option("--limit", Declaration::format_limit(*ms)))
                    .flag("--dry-run")
            }
            Fix::CreateTopic { topic } => command("topics create").arg(topic).flag("--dry-run"),
            Fix::AddPartitions { topic, count } => {
                command("topics alter").arg(topic).option("--partitions", count).flag("--dry-run")
            }
            Fix::SetReplicationFactor { topic, factor } => {
                command("topics alter").arg(topic).option("--replication-factor", factor).flag("--dry-run")
            }
            Fix::TrimPartition { topic, partition, offset } => {
                command("topics trim").arg(topic).option("--partitions", partition).option("--offset", offset)
            }
            Fix::SetTopicConfig { topic, name, value } => {
                command("configs set").option("--topic", topic).arg(format!("{name}={value}")).flag("--dry-run")
            }
            Fix::LimitTopicSize { topic, retention_bytes, segment_bytes } => {
                let set =
                    command("configs set").option("--topic", topic).arg(format!("retention.bytes={retention_bytes}"));
                segment_bytes.iter().fold(set, |set, bytes| set.arg(format!("segment.bytes={bytes}"))).flag("--dry-run")
            }
            Fix::SetClusterConfig { name, value } => {
                command("configs set").flag("--all-brokers").arg(format!("{name}={value}")).flag("--dry-run")
            }
            Fix::ChangeQuota { entity, key, value: Some(value) } => {
                quota_command("quotas set", entity).arg(format!("{key}={value}")).flag("--dry-run")
            }
            Fix::ChangeQuota { entity, key, value: None } => {
                quota_command("quotas unset", entity).arg(key).flag("--dry-run")
            }
            Fix::AllowAcl { principal, operation, resource_type, name } => {
                let option = match resource_type {
                    ResourceType::Group => "--group",
                    ResourceType::TransactionalId => "--transactional-id",
                    _ => "--topic",
                };
                let add = command("acls add").option("--allow", principal).option("--operation", operation.typed());
                add.option(option, name).flag("--dry-run")
            }
            Fix::ElectPreferred => command("partitions elect").flag("--all --dry-run"),
            Fix::ElectUnclean { partitions } if partitions.is_empty() => {
                command("partitions elect").flag("--all --unclean --dry-run")
            }
            Fix::ElectUnclean { partitions } => {
                let names = partitions.iter().map(|(topic, partition)| of_topic(topic, &[*partition]));
                names.fold(command("partitions elect"), SuggestedCommand::arg).flag("--unclean --dry-run")
            }
            Fix::AbortTransaction { transactional_id } => {
                command("transactions abort").option("--transactional-id", transactional_id)
            }
            Fix::AbortHangingTransaction { topic, partition, start_offset } => {
                command("transactions abort").arg(of_topic(topic, &[*partition])).option("--start-offset", start_offset)
            }
            Fix::DrainBroker { broker } => command("brokers drain").arg(broker),
            Fix::MovePartitions { topic, partitions, onto } => {
                command("partitions reassign move").arg(of_topic(topic, partitions)).option("--onto", joined(onto))
            }
            Fix::Rebalance => command("brokers rebalance"),
            Fix::ResumePlan => command("partitions reassign resume").flag("--dry-run"),
            Fix::CancelReassignments => command("partitions reassign cancel"),
            Fix::SetThrottle { rate } => {
                command("partitions reassign throttle").option("--rate", rate).flag("--dry-run")
            }
            Fix::ClearThrottles { topics } => {
                let clear = command("brokers throttle").flag("--clear");
                topics.iter().fold(clear, |clear, topic| clear.option("--topic", topic)).flag("--dry-run")
            }
        }
    }
}

impl From<Relief> for Fix {
    fn from(relief: Relief) -> Fix {
        Fix::ChangeQuota { entity: relief.entity, key: relief.kind.name().to_owned(), value: relief.value }
    }
}

fn operation<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Operation, D::Error> {
    let name = String::deserialize(deserializer)?;
    let mut known = Operation::ALL.iter().filter(|operation| !matches!(operation, Operation::Unknown | Operation::Any));
    let found = known.find(|operation| operation.name() == name);
    found.copied().ok_or_else(|| D::Error::custom(format!("unknown ACL operation {name}")))
}

fn resource_type<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ResourceType, D::Error> {
    let name = String::deserialize(deserializer)?;
    let known = [ResourceType::Topic, ResourceType::Group, ResourceType::TransactionalId];
    let found = known.into_iter().find(|resource_type| resource_type.name() == name);
    found.ok_or_else(|| D::Error::custom(format!("expected TOPIC, GROUP or TRANSACTIONAL_ID, found {name}")))
}

/// Formats partitions as `orders:0,2`.
fn of_topic(topic: &str, partitions: &[i32]) -> String {
    format!("{topic}:{}", joined(partitions))
}

fn joined(numbers: &[i32]) -> String {
    Vec::from_iter(numbers.iter().map(i32::to_string)).join(",")
}
