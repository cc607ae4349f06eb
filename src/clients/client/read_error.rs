//! The errors of a partition in Fetch and ListOffsets responses, and the hint for a log that its leader cannot read.

use super::routing::is_leader_error;
use super::{At, ClientError};
use logbus_model::ErrorCode;

/// The hint for a request that failed inside the broker. Most responses have no room for the cause.
pub const READ_HINT: &str = "the broker's log has the cause; for a partition, `logbus topics describe` shows the leader, \
                             and if the topic is tiered, also check its bucket";

/// Returns the error for a partition's error code in a Fetch response.
pub fn fetch_error((topic, partition): &At, offset: i64, code: ErrorCode) -> ClientError {
    let place = if code == ErrorCode::CorruptMessage { format!(" at offset {offset}") } else { String::new() };
    ClientError::refused(format!("cannot fetch {topic}-{partition}{place}"), code, None)
}

/// Returns the error for a partition whose leader returns nothing below its end offset, as when a bucket hangs.
pub(crate) fn no_records_error((topic, partition): &At, offset: i64) -> ClientError {
    let message = format!("the leader returns no records at offset {offset}, which is below the end offset");
    ClientError::refused(format!("cannot fetch {topic}-{partition}"), ErrorCode::KafkaStorageError, Some(message))
}

/// Returns the error for an error code in a ListOffsets response. `partitions` names the affected ones.
pub fn lookup_error(partitions: &str, code: ErrorCode) -> ClientError {
    ClientError::refused(format!("cannot get the offsets of {partitions}"), code, None)
}

pub(crate) fn start_offset_error((topic, partition): &At, code: ErrorCode) -> ClientError {
    ClientError::refused(format!("cannot find the start offset of {topic}-{partition}"), code, None)
}

/// Returns whether the code of a read means that the leader responded, but could not read its disk or its bucket.
pub const fn is_unreadable_log(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::KafkaStorageError
            | ErrorCode::UnknownServerError
            | ErrorCode::CorruptMessage
            | ErrorCode::RequestTimedOut
    )
}

/// Returns whether the code of a read means that no leader served it.
pub const fn is_leader_missing(code: ErrorCode) -> bool {
    is_leader_error(code) && !is_unreadable_log(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_that_the_leader_failed_points_to_its_log_and_bucket() {
        let at = ("t".to_owned(), 0);
        for code in [ErrorCode::KafkaStorageError, ErrorCode::UnknownServerError, ErrorCode::CorruptMessage] {
            for error in [fetch_error(&at, 7, code), lookup_error("t-0", code), start_offset_error(&at, code)] {
                assert_eq!(error.hint().as_deref(), Some(READ_HINT), "{error}");
            }
            assert!(!is_leader_missing(code));
        }
        assert_eq!(lookup_error("t-0", ErrorCode::LeaderNotAvailable).hint(), None);
    }
}
