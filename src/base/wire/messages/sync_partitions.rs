//! WriteTxnMarkers, API key 27, with a tagged field of logbus that makes a broker sync its replicas of a transaction.
//!
//! Kafka skips the unknown tag, and responds to a request without markers at once.

use super::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersResponse};
use crate::schema::{api, message};

message! {
    MarkersWithSyncRequest versions 1-2 flexible 1;
    MarkersWithSyncRequest {
        markers: Vec<WritableTxnMarker>,
        // The response has one more result for these, after those of the markers.
        topics_to_sync: Vec<WritableTxnMarkerTopic> [1+; tag 10000 1+],
    }
}

api! { WriteTxnMarkers; MarkersWithSyncRequest -> WriteTxnMarkersResponse }
