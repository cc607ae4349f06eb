//! The settings of a share consumer.

use std::time::Duration;

use crate::{ClientError, Properties, Result};

/// How a share consumer reads.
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
    /// `max.poll.records`: a leader hands out about so many at a time, whole batches of the log.
    pub max_records: i32,
    /// Whether what was read is accepted unless something else is said of it (`share.acknowledgement.mode`).
    pub implicit: bool,
    /// Whether never more than `max_records` are handed out (`share.acquire.mode=record_limit`).
    pub strict_limit: bool,
}

impl ShareConfig {
    /// Takes what the properties say, with the Java share consumer's defaults.
    ///
    /// # Errors
    /// [`ClientError::Config`] when there is no group, or for a value that is not of its type.
    pub fn from_properties(properties: &Properties) -> Result<ShareConfig> {
        let properties = &crate::config::resolve_own(properties)?;
        let text = |key: &str| properties.get(key).filter(|text| !text.is_empty());
        let group = text("group.id").ok_or_else(|| ClientError::Config("group.id is not set".into()))?;
        let choice = |key: &str, first: &str, second: &str| match text(key) {
            None => Ok(true),
            Some(word) if word.eq_ignore_ascii_case(first) => Ok(true),
            Some(word) if word.eq_ignore_ascii_case(second) => Ok(false),
            Some(word) => Err(ClientError::Config(format!("{key}={word} is neither {first} nor {second}"))),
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
