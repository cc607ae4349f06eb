//! DescribeCluster, API key 60, with tagged fields of logbus for a broker's load, its client table and
//! its storage notices.
//!
//! Kafka has no API for them. It skips the unknown tag, and its response has none.

use super::describe_cluster::DescribeClusterBroker;
use crate::schema::{api, message};

message! {
    DescribeLoadRequest versions 0-2 flexible 0;
    DescribeLoadRequest {
        include_cluster_authorized_operations: bool,
        endpoint_type: i8 [1+] = 1,
        include_fenced_brokers: bool [2+],
        include_load: bool [0+; tag 10000 0+],
        // Has an effect only together with `include_load`.
        include_clients: bool [0+; tag 10001 0+],
        include_storage_notices: bool [0+; tag 10002 0+],
    }
}

message! {
    DescribeLoadResponse versions 0-2 flexible 0;
    DescribeLoadResponse {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<String> [0+; null 0+],
        endpoint_type: i8 [1+] = 1,
        cluster_id: String,
        controller_id: i32 = -1,
        brokers: Vec<DescribeClusterBroker>,
        cluster_authorized_operations: i32 = i32::MIN,
        load: Option<Load> [0+; null 0+; tag 10000 0+],
        storage_notices: Option<Vec<StorageNotice>> [0+; null 0+; tag 10001 0+],
    }
    // Something about its stored records that only the broker knows, such as a loss. -1 means unknown.
    StorageNotice {
        kind: String,
        // The name by which an operator refers to it, if any.
        id: String,
        topic: String,
        partition: i32 = -1,
        // The directory or the object.
        location: String,
        reason: String,
        first_offset: i64 = -1,
        end_offset: i64 = -1,
        bytes: i64 = -1,
        since_ms: i64 = -1,
        expires_ms: i64 = -1,
    }
    Load {
        // The time that the latencies and all counts named `recent` cover.
        window_ms: i64,
        connections: i32,
        recent_of_clients: Counts,
        recent_of_replication: Counts,
        // In microseconds, or -1 without such a request. A fetch's time excludes its wait for records.
        produce_p50_us: i64 = -1,
        produce_p99_us: i64 = -1,
        fetch_p50_us: i64 = -1,
        fetch_p99_us: i64 = -1,
        clients: Vec<ClientLoad>,
        // The traffic of the clients that did not fit in the table. Null if all did.
        recent_of_left_out: Option<Counts> [0+; null 0+],
    }
    ClientLoad {
        principal: String,
        address: String,
        client_id: String,
        software_name: String,
        software_version: String,
        is_replication: bool,
        connections: i32,
        idle_ms: i64,
        // The latest throttle time, or 0 if it ended before the window.
        throttle_ms: i32,
        recent: Counts,
        total: Counts,
        topics: Vec<TopicLoad>,
        // Whether topics are missing, because they did not fit or the caller may not describe them.
        has_other_topics: bool,
    }
    TopicLoad {
        name: String,
        recent_bytes_in: i64,
        recent_bytes_out: i64,
    }
    Counts {
        bytes_in: i64,
        bytes_out: i64,
        requests: i64,
        errors: i64,
        connects: i64,
        throttle_ms: i64,
    }
}

api! { DescribeCluster; DescribeLoadRequest -> DescribeLoadResponse }
