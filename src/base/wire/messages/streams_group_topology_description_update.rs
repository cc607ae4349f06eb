//! StreamsGroupTopologyDescriptionUpdate, API key 93.

use crate::schema::{api, message};

message! {
    StreamsGroupTopologyDescriptionUpdateRequest versions 0-0 flexible 0;
    StreamsGroupTopologyDescriptionUpdateRequest {
        group_id: String,
        member_id: String,
        topology_epoch: i32,
        topology_description: TopologyDescription,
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

message! {
    StreamsGroupTopologyDescriptionUpdateResponse versions 0-0 flexible 0;
    StreamsGroupTopologyDescriptionUpdateResponse {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<String> [0+; null 0+],
    }
}

api! {
    StreamsGroupTopologyDescriptionUpdate;
    StreamsGroupTopologyDescriptionUpdateRequest -> StreamsGroupTopologyDescriptionUpdateResponse
}
