//! The headers in which Spring writes binary numbers.

use crate::json::is_binary;

const PREFIXES: [&str; 3] = ["kafka_dlt-original-", "kafka_original-", "x-original-"];
const NAMES: [&str; 4] = [
    "kafka_deliveryAttempt",
    "retry_topic-attempts",
    "retry_topic-original-timestamp",
    "retry_topic-backoff-timestamp",
];

/// Returns the value of a header of dead letters or retries that has a big-endian number.
pub fn header_number(name: &[u8], value: &[u8]) -> Option<i64> {
    let name = str::from_utf8(name).ok().filter(|_| value.len() <= 8)?;
    let is_position = |prefix: &&str| matches!(name.strip_prefix(prefix), Some("partition" | "offset" | "timestamp"));
    // Other libraries use some of these names for text.
    let is_number = (PREFIXES.iter().any(is_position) || NAMES.contains(&name)) && is_binary(value);
    let (first, rest) = value.split_first().filter(|_| is_number)?;
    Some(rest.iter().fold(i64::from(*first as i8), |high, byte| high << 8 | i64::from(*byte)))
}
