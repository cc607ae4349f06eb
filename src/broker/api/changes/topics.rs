//! Audit entries for changes to topics, configs, replica placement and groups.

use serde_json::{Map, Value, json};

use super::{Changes, change, first_error, told};
use crate::runtime::audit::Change;
use logbus_model::acl::{Operation, ResourceType};
use logbus_state::controller::ConfigOp;
use logbus_state::metadata::ConfigKind;
use logbus_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
};
use logbus_wire::messages::alter_replica_log_dirs::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
use logbus_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse};
use logbus_wire::messages::create_topics::{CreateTopicsRequest, CreateTopicsResponse};
use logbus_wire::messages::delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse};
use logbus_wire::messages::delete_records::{DeleteRecordsRequest, DeleteRecordsResponse};
use logbus_wire::messages::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};
use logbus_wire::messages::elect_leaders::{ElectLeadersRequest, ElectLeadersResponse};
use logbus_wire::messages::offset_delete::{OffsetDeleteRequest, OffsetDeleteResponse};
use logbus_wire::messages::{alter_configs, incremental_alter_configs};

const TOPIC: &str = ResourceType::Topic.name();
const GROUP: &str = ResourceType::Group.name();

impl Changes for CreateTopicsRequest {
    fn changes(&self, answer: &CreateTopicsResponse) -> Vec<Change> {
        let made = answer.topics.iter().filter(|_| !self.validate_only).map(|made| {
            let asked = self.topics.iter().find(|topic| topic.name == made.name);
            let configs = asked.into_iter().flat_map(|topic| &topic.configs).map(|config| {
                let value = told(Some(ConfigKind::Topic), &config.name, ConfigOp::Set, config.value.as_deref());
                (config.name.clone(), value)
            });
            // The response has the values that were left to defaults, if the client is authorized to see them.
            let number = |answered: i64, asked: Option<i64>| if answered > 0 { Some(answered) } else { asked };
            let partitions = number(made.num_partitions.into(), asked.map(|topic| topic.num_partitions.into()));
            let replicas = number(made.replication_factor.into(), asked.map(|topic| topic.replication_factor.into()));
            let configs: Map<String, Value> = configs.collect();
            let what = json!({ "partitions": partitions, "replication_factor": replicas, "configs": configs });
            change(Operation::Create, TOPIC, &made.name, made.error_code, what)
        });
        made.collect()
    }
}

impl Changes for DeleteTopicsRequest {
    fn changes(&self, answer: &DeleteTopicsResponse) -> Vec<Change> {
        let gone = answer.responses.iter().map(|topic| {
            let id = topic.topic_id.to_string();
            let what = if topic.topic_id.is_zero() { Value::Null } else { json!({ "topic_id": id }) };
            let name = topic.name.as_deref().unwrap_or_default();
            change(Operation::Delete, TOPIC, name, topic.error_code, what)
        });
        gone.collect()
    }
}

impl Changes for CreatePartitionsRequest {
    fn changes(&self, answer: &CreatePartitionsResponse) -> Vec<Change> {
        let grown = answer.results.iter().filter(|_| !self.validate_only).map(|grown| {
            let count = self.topics.iter().find(|topic| topic.name == grown.name).map(|topic| topic.count);
            change(Operation::Alter, TOPIC, &grown.name, grown.error_code, json!({ "partitions": count }))
        });
        grown.collect()
    }
}

impl Changes for DeleteRecordsRequest {
    fn changes(&self, answer: &DeleteRecordsResponse) -> Vec<Change> {
        let cut = answer.topics.iter().map(|topic| {
            let starts = topic.partitions.iter().filter(|partition| partition.error_code == 0);
            let starts =
                starts.map(|partition| (partition.partition_index.to_string(), partition.low_watermark.into()));
            let what = json!({ "log_start_offsets": starts.collect::<Map<String, Value>>() });
            let error = first_error(topic.partitions.iter().map(|partition| partition.error_code));
            change(Operation::Delete, TOPIC, &topic.name, error, what)
        });
        cut.collect()
    }
}

/// Builds the change for the configs of one resource.
fn altered(
    kind: i8,
    name: &str,
    error: i16,
    configs: impl Iterator<Item = (String, ConfigOp, Option<String>)>,
) -> Change {
    let kind = ConfigKind::from_code(kind);
    let told = configs.map(|(name, op, value)| {
        let value = told(kind, &name, op, value.as_deref());
        (name, value)
    });
    let what = Value::Object(told.collect());
    change(Operation::AlterConfigs, kind.map_or("UNKNOWN", ConfigKind::name), name, error, what)
}

impl Changes for alter_configs::AlterConfigsRequest {
    fn changes(&self, answer: &alter_configs::AlterConfigsResponse) -> Vec<Change> {
        let done = answer.responses.iter().filter(|_| !self.validate_only).map(|done| {
            let is_it = |asked: &&alter_configs::AlterConfigsResource| {
                (asked.resource_type, &asked.resource_name) == (done.resource_type, &done.resource_name)
            };
            let configs = self.resources.iter().find(is_it).into_iter().flat_map(|asked| &asked.configs);
            let configs = configs.map(|config| (config.name.clone(), ConfigOp::Set, config.value.clone()));
            altered(done.resource_type, &done.resource_name, done.error_code, configs)
        });
        done.collect()
    }
}

impl Changes for incremental_alter_configs::IncrementalAlterConfigsRequest {
    fn changes(&self, answer: &incremental_alter_configs::IncrementalAlterConfigsResponse) -> Vec<Change> {
        let done = answer.responses.iter().filter(|_| !self.validate_only).map(|done| {
            let is_it = |asked: &&incremental_alter_configs::AlterConfigsResource| {
                (asked.resource_type, &asked.resource_name) == (done.resource_type, &done.resource_name)
            };
            let configs = self.resources.iter().find(is_it).into_iter().flat_map(|asked| &asked.configs);
            let configs = configs.map(|config| {
                let op = ConfigOp::from_code(config.config_operation).unwrap_or(ConfigOp::Set);
                (config.name.clone(), op, config.value.clone())
            });
            altered(done.resource_type, &done.resource_name, done.error_code, configs)
        });
        done.collect()
    }
}

impl Changes for AlterPartitionReassignmentsRequest {
    fn changes(&self, answer: &AlterPartitionReassignmentsResponse) -> Vec<Change> {
        let moved = self.topics.iter().map(|topic| {
            let replicas = topic.partitions.iter().map(|p| (p.partition_index.to_string(), json!(p.replicas)));
            let of = answer.responses.iter().filter(|done| done.name == topic.name).flat_map(|done| &done.partitions);
            let error = first_error([answer.error_code].into_iter().chain(of.map(|partition| partition.error_code)));
            let what = json!({ "replicas": replicas.collect::<Map<String, Value>>() });
            change(Operation::Alter, TOPIC, &topic.name, error, what)
        });
        moved.collect()
    }
}

impl Changes for AlterReplicaLogDirsRequest {
    fn changes(&self, answer: &AlterReplicaLogDirsResponse) -> Vec<Change> {
        let topics = self.dirs.iter().flat_map(|dir| dir.topics.iter().map(|topic| (&dir.path, topic)));
        let moved = topics.map(|(path, topic)| {
            let of =
                answer.results.iter().filter(|done| done.topic_name == topic.name).flat_map(|done| &done.partitions);
            let own = of.filter(|done| topic.partitions.contains(&done.partition_index));
            let error = first_error(own.map(|partition| partition.error_code));
            let what = json!({ "log_dir": path, "partitions": topic.partitions });
            change(Operation::Alter, TOPIC, &topic.name, error, what)
        });
        moved.collect()
    }
}

impl Changes for ElectLeadersRequest {
    fn changes(&self, answer: &ElectLeadersResponse) -> Vec<Change> {
        let election = if self.election_type == 1 { "unclean" } else { "preferred" };
        let elected = answer.replica_election_results.iter().map(|topic| {
            let done = topic.partition_result.iter().filter(|partition| partition.error_code == 0);
            let partitions: Vec<i32> = done.map(|partition| partition.partition_id).collect();
            let error = first_error(topic.partition_result.iter().map(|partition| partition.error_code));
            let what = json!({ "election": election, "partitions": partitions });
            let error = if partitions.is_empty() { error } else { 0 };
            change(Operation::Alter, TOPIC, &topic.topic, error, what)
        });
        elected.collect()
    }
}

impl Changes for DeleteGroupsRequest {
    fn changes(&self, answer: &DeleteGroupsResponse) -> Vec<Change> {
        let gone = |group: &_| {
            let logbus_wire::messages::delete_groups::DeletableGroupResult { group_id, error_code, .. } = group;
            change(Operation::Delete, GROUP, group_id, *error_code, Value::Null)
        };
        answer.results.iter().map(gone).collect()
    }
}

impl Changes for OffsetDeleteRequest {
    fn changes(&self, answer: &OffsetDeleteResponse) -> Vec<Change> {
        let topics = answer.topics.iter().map(|topic| {
            let done = topic.partitions.iter().filter(|partition| partition.error_code == 0);
            (topic.name.clone(), done.map(|partition| partition.partition_index).collect())
        });
        let of_partitions = answer.topics.iter().flat_map(|topic| &topic.partitions).map(|part| part.error_code);
        let error = first_error([answer.error_code].into_iter().chain(of_partitions));
        let what = json!({ "offsets_of": topics.collect::<Map<String, Value>>() });
        vec![change(Operation::Delete, GROUP, &self.group_id, error, what)]
    }
}
