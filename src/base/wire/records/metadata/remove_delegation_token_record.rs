//! RemoveDelegationTokenRecord, metadata record type 26.

use crate::schema::message;

message! {
    RemoveDelegationTokenRecord versions 0-0 flexible 0;
    RemoveDelegationTokenRecord {
        token_id: String,
    }
}
