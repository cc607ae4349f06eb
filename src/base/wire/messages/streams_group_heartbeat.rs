//! StreamsGroupHeartbeat, API key 88.

use crate::schema::{api, message};

message! {
    StreamsGroupHeartbeatRequest versions 0-1 flexible 0;
    StreamsGroupHeartbeatRequest {
        group_id: String,
        member_id: String,
        member_epoch: i32,
        endpoint_information_epoch: i32,
        instance_id: Option<String> [0+; null 0+],
        rack_id: Option<String> [0+; null 0+],
        rebalance_timeout_ms: i32 = -1,
        topology: Option<Topology> [0+; null 0+],
        active_tasks: Option<Vec<TaskIds>> [0+; null 0+],
        standby_tasks: Option<Vec<TaskIds>> [0+; null 0+],
        warmup_tasks: Option<Vec<TaskIds>> [0+; null 0+],
        process_id: Option<String> [0+; null 0+],
        user_endpoint: Option<Endpoint> [0+; null 0+],
        client_tags: Option<Vec<KeyValue>> [0+; null 0+],
        task_offsets: Option<Vec<TaskOffset>> [0+; null 0+],
        task_end_offsets: Option<Vec<TaskOffset>> [0+; null 0+],
        shutdown_application: bool,
    }
    Topology {
        epoch: i32,
        subtopologies: Vec<Subtopology>,
    }
    Subtopology {
        subtopology_id: String,
        source_topics: Vec<String>,
        source_topic_regex: Vec<String>,
        state_changelog_topics: Vec<TopicInfo>,
        repartition_sink_topics: Vec<String>,
        repartition_source_topics: Vec<TopicInfo>,
        copartition_groups: Vec<CopartitionGroup>,
    }
    CopartitionGroup {
        source_topics: Vec<i16>,
        source_topic_regex: Vec<i16>,
        repartition_source_topics: Vec<i16>,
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
    Endpoint {
        host: String,
        port: u16,
    }
    TaskOffset {
        subtopology_id: String,
        partition: i32,
        offset: i64,
    }
    TaskIds {
        subtopology_id: String,
        partitions: Vec<i32>,
    }
}

message! {
    StreamsGroupHeartbeatResponse versions 0-1 flexible 0;
    StreamsGroupHeartbeatResponse {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<String> [0+; null 0+],
        member_id: String,
        member_epoch: i32,
        heartbeat_interval_ms: i32,
        acceptable_recovery_lag_legacy: i32 [0-0],
        task_offset_interval_ms: i32,
        acceptable_recovery_lag: i64 [1+] = -1,
        status: Option<Vec<Status>> [0+; null 0+] = Some(Vec::new()),
        active_tasks: Option<Vec<TaskIds>> [0+; null 0+],
        standby_tasks: Option<Vec<TaskIds>> [0+; null 0+],
        warmup_tasks: Option<Vec<TaskIds>> [0+; null 0+],
        topology_description_required: bool [1+],
        endpoint_information_epoch: i32,
        partitions_by_user_endpoint: Option<Vec<EndpointToPartitions>> [0+; null 0+],
    }
    EndpointToPartitions {
        user_endpoint: Endpoint,
        active_partitions: Vec<TopicPartition>,
        standby_partitions: Vec<TopicPartition>,
    }
    Status {
        status_code: i8,
        status_detail: String,
    }
    TopicPartition {
        topic: String,
        partitions: Vec<i32>,
    }
}

api! { StreamsGroupHeartbeat; StreamsGroupHeartbeatRequest -> StreamsGroupHeartbeatResponse }
