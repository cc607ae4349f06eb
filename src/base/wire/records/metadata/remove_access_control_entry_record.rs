//! RemoveAccessControlEntryRecord, metadata record type 19.

use crate::schema::message;
use logbus_model::Uuid;

message! {
    RemoveAccessControlEntryRecord versions 0-0 flexible 0;
    RemoveAccessControlEntryRecord {
        id: Uuid,
    }
}
