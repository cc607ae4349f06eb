//! EndTransactionRecord, metadata record type 24.

use crate::schema::message;

message! {
    EndTransactionRecord versions 0-0 flexible 0;
    EndTransactionRecord {
    }
}
