//! WriteTxnMarkers, API key 27, with tagged fields of logbus that request the sync of a transaction's partitions.
//!
//! Kafka skips the unknown tags, and responds to a request without markers at once.

use super::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersResponse};
use crate::schema::{api, message};

message! {
    MarkersWithSyncRequest versions 1-2 flexible 1;
    MarkersWithSyncRequest {
        markers: Vec<WritableTxnMarker>,
        // The receiver syncs its own replicas of these. The response has one more result for them.
        topics_to_sync: Vec<WritableTxnMarkerTopic> [1+; tag 10000 1+],
        // The receiver is this transaction's coordinator, and has its partitions synced. The response has one more
        // result, for the partition of `__transaction_state`.
        transaction_to_sync: Option<String> [1+; null 1+; tag 10001 1+],
    }
}

api! { WriteTxnMarkers; MarkersWithSyncRequest -> WriteTxnMarkersResponse }
