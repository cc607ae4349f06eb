//! NoOpRecord, metadata record type 20.

use crate::schema::{message, structs};

message! {
    NoOpRecord versions 0-0 flexible 0;
    NoOpRecord {
    }
}
