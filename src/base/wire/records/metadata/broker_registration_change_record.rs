//! BrokerRegistrationChangeRecord, metadata record type 17.

use super::BrokerDemotion;
use crate::schema::message;
use logbus_model::Uuid;

message! {
    BrokerRegistrationChangeRecord versions 0-3 flexible 0;
    BrokerRegistrationChangeRecord {
        broker_id: i32,
        broker_epoch: i64,
        fenced: i8 [0+; tag 0 0+],
        in_controlled_shutdown: i8 [1+; tag 1 1+],
        log_dirs: Vec<Uuid> [2+; tag 2 2+],
        cordoned_log_dirs: Option<Vec<Uuid>> [3+; null 3+; tag 3 3+],
        // A field of logbus, which Kafka skips.
        demotion: Option<BrokerDemotion> [0+; null 0+; tag 10000 0+],
    }
}
