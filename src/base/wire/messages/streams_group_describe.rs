//! StreamsGroupDescribe, API key 89.

use crate::schema::{api, message};

message! {
    StreamsGroupDescribeRequest versions 0-1 flexible 0;
    StreamsGroupDescribeRequest {
        group_ids: Vec<String>,
        include_authorized_operations: bool,
        include_topology_description: bool [1+],
    }
}

message! {
    StreamsGroupDescribeResponse versions 0-1 flexible 0;
    StreamsGroupDescribeResponse {
        throttle_time_ms: i32,
        groups: Vec<DescribedGroup>,
    }
    DescribedGroup {
        error_code: i16,
        error_message: Option<String> [0+; null 0+],
        group_id: String,
        group_state: String,
        group_epoch: i32,
        assignment_epoch: i32,
        topology: Option<Topology> [0+; null 0+],
        members: Vec<Member>,
        authorized_operations: i32 = i32::MIN,
        topology_description: Option<TopologyDescription> [1+; null 1+],
        topology_description_status: i8 [1+],
        assignor_name: Option<String> [1+; null 1+],
    }
    Topology {
        epoch: i32,
        subtopologies: Option<Vec<Subtopology>> [0+; null 0+],
    }
    Subtopology {
        subtopology_id: String,
        source_topics: Vec<String>,
        repartition_sink_topics: Vec<String>,
        state_changelog_topics: Vec<TopicInfo>,
        repartition_source_topics: Vec<TopicInfo>,
    }
    Member {
        member_id: String,
        member_epoch: i32,
        instance_id: Option<String> [0+; null 0+],
        rack_id: Option<String> [0+; null 0+],
        client_id: String,
        client_host: String,
        topology_epoch: i32,
        process_id: String,
        user_endpoint: Option<Endpoint> [0+; null 0+],
        client_tags: Vec<KeyValue>,
        task_offsets: Vec<TaskOffset>,
        task_end_offsets: Vec<TaskOffset>,
        assignment: Assignment,
        target_assignment: Assignment,
        is_classic: bool,
    }
    Endpoint {
        host: String,
        port: u16,
    }
    TaskOffset {
        subtopology_id: String,
        partition: i32,
        offset: i64,
    }
    Assignment {
        active_tasks: Vec<TaskIds>,
        standby_tasks: Vec<TaskIds>,
        warmup_tasks: Vec<TaskIds>,
    }
    TaskIds {
        subtopology_id: String,
        partitions: Vec<i32>,
    }
    KeyValue {
        key: String,
        value: String,
    }
    TopicInfo {
        name: String,
        partitions: i32,
        replication_factor: i16,
        topic_configs: Vec<KeyValue>,
    }
    TopologyDescription {
        subtopologies: Vec<TopologyDescriptionSubtopology>,
        global_stores: Vec<TopologyDescriptionGlobalStore>,
    }
    TopologyDescriptionSubtopology {
        subtopology_id: String,
        nodes: Vec<TopologyDescriptionNode>,
    }
    TopologyDescriptionNode {
        name: String,
        node_type: i8,
        source_topics: Vec<String>,
        sink_topic: Option<String> [0+; null 0+],
        stores: Vec<String>,
        successors: Vec<String>,
    }
    TopologyDescriptionGlobalStore {
        source: TopologyDescriptionNode,
        processor: TopologyDescriptionNode,
    }
}

api! { StreamsGroupDescribe; StreamsGroupDescribeRequest -> StreamsGroupDescribeResponse }
