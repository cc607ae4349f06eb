//! ElectLeaders, API key 43.

use crate::schema::{api, message};

message! {
    ElectLeadersRequest versions 0-2 flexible 2;
    ElectLeadersRequest {
        election_type: i8 [1+],
        topic_partitions: Option<Vec<TopicPartitions>> [0+; null 0+] = Some(Vec::new()),
        timeout_ms: i32 = 60000,
    }
    TopicPartitions {
        topic: String,
        partitions: Vec<i32>,
    }
}

message! {
    ElectLeadersResponse versions 0-2 flexible 2;
    ElectLeadersResponse {
        throttle_time_ms: i32,
        error_code: i16 [1+],
        replica_election_results: Vec<ReplicaElectionResult>,
    }
    ReplicaElectionResult {
        topic: String,
        partition_result: Vec<PartitionResult>,
    }
    PartitionResult {
        partition_id: i32,
        error_code: i16,
        error_message: Option<String> [0+; null 0+] = Some(String::new()),
    }
}

api! { ElectLeaders; ElectLeadersRequest -> ElectLeadersResponse }

/// Returns the error message of an unclean election that is refused because these brokers may return with the records.
/// The controller and the preview of an election both use it.
pub fn brokers_down_message(down: &[i32]) -> String {
    let ids = Vec::from_iter(down.iter().map(i32::to_string)).join(", ");
    if down.len() == 1 {
        format!("Broker {ids} is down and may have the records. Start it, or unregister it if it is gone for good.")
    } else {
        format!(
            "Brokers {ids} are down and may have the records. Start them, or unregister those that are gone for good."
        )
    }
}
