//! Share consumer configuration.

use std::time::Duration;

use crate::{ClientError, Properties, Result};

/// The configuration of a share consumer.
#[derive(Clone, Debug)]
pub struct ShareConfig {
    /// `group.id`.
    pub group: String,
    /// `client.rack`.
    pub rack: Option<String>,
    /// `fetch.min.bytes`.
    pub min_bytes: i32,
    /// `fetch.max.bytes`.
    pub max_bytes: i32,
    /// `fetch.max.wait.ms`.
    pub max_wait: Duration,
    /// `max.poll.records`: the approximate number of records per fetch. The leader delivers whole batches.
    pub max_records: i32,
    /// Whether records are accepted unless they are acknowledged otherwise (`share.acknowledgement.mode`).
    pub implicit: bool,
    /// Whether `max_records` is a hard limit (`share.acquire.mode=record_limit`).
    pub strict_limit: bool,
}

impl ShareConfig {
    /// Creates a config from client properties, with the Java share consumer's defaults.
    ///
    /// # Errors
    /// [`ClientError::Config`] if `group.id` is not set or a value is invalid.
    pub fn from_properties(properties: &Properties) -> Result<ShareConfig> {
        let properties = &crate::config::resolve_own(properties)?;
        let text = |key: &str| properties.get(key).filter(|text| !text.is_empty());
        let group = text("group.id").ok_or_else(|| ClientError::Config("group.id is not set".into()))?;
        let choice = |key: &str, first: &str, second: &str| match text(key) {
            None => Ok(true),
            Some(word) if word.eq_ignore_ascii_case(first) => Ok(true),
            Some(word) if word.eq_ignore_ascii_case(second) => Ok(false),
            Some(word) => Err(ClientError::Config(format!("invalid {key}={word}: expected {first} or {second}"))),
        };
        Ok(ShareConfig {
            group: group.to_owned(),
            rack: text("client.rack").map(str::to_owned),
            min_bytes: properties.number("fetch.min.bytes")?.unwrap_or(1),
            max_bytes: properties.number("fetch.max.bytes")?.unwrap_or(50 << 20),
            max_wait: properties.millis("fetch.max.wait.ms")?.unwrap_or(Duration::from_millis(500)),
            max_records: properties.number("max.poll.records")?.unwrap_or(500),
            implicit: choice("share.acknowledgement.mode", "implicit", "explicit")?,
            strict_limit: !choice("share.acquire.mode", "batch_optimized", "record_limit")?,
        })
    }
}
