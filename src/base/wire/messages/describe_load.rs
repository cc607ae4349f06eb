//! DescribeCluster, API key 60, with tagged fields of logbus for a broker's load, its client table, its blocked
//! clients, its certificates and its storage notices.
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
        // Has an effect only together with `include_load`.
        include_blocked_clients: bool [0+; tag 10003 0+],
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
        // Null if they were not requested, or the broker is too old to report them.
        blocked_clients: Option<Vec<BlockedClient>> [0+; null 0+; tag 10000 0+],
        // Null if the broker is too old to report them.
        slow_dirs: Option<Vec<SlowDir>> [0+; null 0+; tag 10001 0+],
        // Null if the broker is too old to report them.
        certificates: Option<Vec<ListenerCertificate>> [0+; null 0+; tag 10002 0+],
        stalled_dirs: Vec<StalledDir> [0+; tag 10003 0+],
        // Those of all brokers, as this broker's metadata has them.
        demotions: Vec<BrokerDemotion> [0+; tag 10004 0+],
        exhausted_pools: Vec<ExhaustedPool> [0+; tag 10005 0+],
    }
    // A log or metadata directory in which writes wait and none completes.
    StalledDir {
        path: String,
        // The age of its oldest waiting write.
        wait_ms: i64,
    }
    // A broker that has given up leaderships and ISRs, because it is far slower than its peers.
    BrokerDemotion {
        broker_id: i32,
        // 1 for a slow disk, 2 for a disk that hangs, and 3 if it responds late.
        cause: i8,
        // The log directories that it is limited to. Only the demoted broker knows their paths.
        dirs: Vec<String>,
        delay_ms: i32,
        peer_delay_ms: i32,
    }
    // A pool of request memory that requests are waiting for.
    ExhaustedPool {
        name: String,
        limit_bytes: i64,
        // The time that the oldest of them has waited.
        wait_ms: i64,
    }
    // The certificate of one TLS listener.
    ListenerCertificate {
        // The broker itself, or a dedicated controller whose certificate it has read.
        node_id: i32,
        listener: String,
        subject: String,
        // The validity period, in seconds since the Unix epoch.
        not_before: i64,
        not_after: i64,
    }
    // A series of equal errors or throttle times that one client has received, and whose cause may still exist.
    BlockedClient {
        // Empty if authentication failed for an unknown user.
        principal: String,
        address: String,
        client_id: String,
        // 0 for throttle times.
        error_code: i16,
        error_message: String,
        // The key of the quota, for throttle times.
        quota: String,
        // The codes of ACLs, or 0 if the error is about no resource.
        operation: i8,
        resource_type: i8,
        // Empty if the caller may not describe the resource. There is no message then.
        resource_name: String,
        // Whether an ACL denies the operation, so that another one cannot allow it.
        has_deny_acl: bool,
        // Whether the client's Metadata requests allow the topic's creation, as those of most producers do.
        allows_topic_creation: bool,
        // The size of the largest batch that was refused.
        batch_bytes: i64,
        // The number of errors or throttle times. At most one per second is counted.
        occurrences: i32,
        // The time since the first and since the last of them.
        age_ms: i64,
        idle_ms: i64,
        // The time that the throttle times cover, and the part of it that has yet to pass.
        throttled_ms: i64,
        remaining_ms: i64,
    }
    // The appends to a log directory, or its syncs, since they became slow.
    SlowDir {
        path: String,
        writes: i64,
        slow_writes: i64,
        slow_write_ms: i64,
        // The time since the first and since the last slow write.
        age_ms: i64,
        idle_ms: i64,
        are_syncs: bool [0+; tag 10000 0+],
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
