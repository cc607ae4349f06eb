//! Selects the records to copy.

use logbus_java_regex::JavaRegex;
use logbus_wire::batch::Record;

/// Conditions on a record. A record is copied only if it meets all of them.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    /// Exact key.
    pub key: Option<String>,
    /// Pattern that the key must match.
    pub key_regex: Option<JavaRegex>,
    /// Headers that must be present, each with an optional exact value.
    pub headers: Vec<(String, Option<String>)>,
    /// Minimum timestamp (inclusive), in milliseconds since the Unix epoch.
    pub since_ms: Option<i64>,
    /// Maximum timestamp (exclusive).
    pub before_ms: Option<i64>,
}

impl Filter {
    /// Returns whether every record matches.
    pub fn is_empty(&self) -> bool {
        let Filter { key, key_regex, headers, since_ms, before_ms } = self;
        key.is_none() && key_regex.is_none() && headers.is_empty() && since_ms.or(*before_ms).is_none()
    }

    /// Returns whether the record meets all conditions.
    pub fn matches(&self, record: &Record<'_>) -> bool {
        let time = record.timestamp.0;
        self.since_ms.is_none_or(|since| time >= since)
            && self.before_ms.is_none_or(|before| time < before)
            && self.key.as_ref().is_none_or(|key| record.key == Some(key.as_bytes()))
            && self.key_regex.as_ref().is_none_or(|regex| record.key.is_some_and(|key| regex.is_match(key)))
            && self.headers.iter().all(|(name, value)| {
                let mut headers = record.headers;
                headers.any(|header| {
                    header.key == name.as_bytes()
                        && value.as_ref().is_none_or(|value| header.value == Some(value.as_bytes()))
                })
            })
    }
}
