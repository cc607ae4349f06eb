//! NoOpRecord, metadata record type 20.

use crate::schema::message;

message! {
    NoOpRecord versions 0-0 flexible 0;
    NoOpRecord {
    }
}
