//! Audit entries for changes to the offsets of share groups.

use serde_json::{Map, Value, json};

use super::{Audited, change, first_error};
use crate::runtime::security::audit::Change;
use logbus_model::CollectRows as _;
use logbus_model::acl::{Operation, ResourceType};
use logbus_wire::messages::alter_share_group_offsets::{AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse};
use logbus_wire::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
};

const GROUP: &str = ResourceType::Group.name();

/// The response lists topics and partitions in the order of the request.
impl Audited for AlterShareGroupOffsetsRequest {
    fn changes(&self, response: &AlterShareGroupOffsetsResponse) -> Vec<Change> {
        let topics = self.topics.iter().zip(&response.responses).map(|(requested, topic)| {
            let altered =
                requested.partitions.iter().zip(&topic.partitions).filter(|(_, result)| result.error_code == 0);
            let offsets = altered.map(|(new, _)| (new.partition_index.to_string(), new.start_offset.into()));
            (topic.topic_name.clone(), Value::Object(offsets.collect()))
        });
        let errors = response.responses.iter().flat_map(|topic| &topic.partitions).map(|result| result.error_code);
        let error = first_error([response.error_code].into_iter().chain(errors));
        let details = json!({ "start_offsets": topics.collect::<Map<String, Value>>() });
        vec![change(Operation::Alter, GROUP, &self.group_id, error, details)]
    }
}

impl Audited for DeleteShareGroupOffsetsRequest {
    fn changes(&self, response: &DeleteShareGroupOffsetsResponse) -> Vec<Change> {
        let deleted = response.responses.iter().filter(|topic| topic.error_code == 0);
        let details = json!({ "share_offsets_of": deleted.map(|topic| &topic.topic_name).to_set() });
        let errors = response.responses.iter().map(|topic| topic.error_code);
        let error = first_error([response.error_code].into_iter().chain(errors));
        vec![change(Operation::Delete, GROUP, &self.group_id, error, details)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::ErrorCode;
    use logbus_wire::messages::alter_share_group_offsets::{
        AlterShareGroupOffsetsRequestPartition as NewOffset, AlterShareGroupOffsetsRequestTopic as NewOffsets,
        AlterShareGroupOffsetsResponsePartition as PartitionResult, AlterShareGroupOffsetsResponseTopic as TopicResult,
    };

    #[test]
    fn lists_only_the_start_offsets_that_were_altered() {
        let partitions = [0, 9].map(|partition_index| NewOffset { partition_index, start_offset: 5 }).into();
        let topics = vec![NewOffsets { topic_name: "t".into(), partitions }];
        let partitions = [0, 3].map(|error_code| PartitionResult { error_code, ..Default::default() }).into();
        let responses = vec![TopicResult { topic_name: "t".into(), partitions, ..Default::default() }];
        let request = AlterShareGroupOffsetsRequest { group_id: "g".into(), topics };
        let change = request.changes(&AlterShareGroupOffsetsResponse { responses, ..Default::default() }).remove(0);
        assert_eq!(change.error, ErrorCode::UnknownTopicOrPartition);
        assert_eq!(Value::Object(change.changes), json!({ "start_offsets": { "t": { "0": 5 } } }));
    }
}
