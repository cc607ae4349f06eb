//! Dead-letter topics (KIP-1191).
//!
//! A record that is rejected, or that reaches the delivery count limit, is first stored as archiving. It is then written
//! to the dead-letter topic and archived. A new leader repeats the last two steps, so the topic can have duplicates.

use std::ops::Range;

use super::SharePartition;
use super::window::{RecordState, Storage};
use logbus_model::TopicPartition;

/// Why a record is written to the dead-letter topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeadLetterCause {
    /// A consumer rejected it.
    Rejected,
    /// It reached `share.delivery.count.limit`.
    DeliveryCountExceeded,
}

/// Adjacent records to write to the dead-letter topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetters {
    /// Their offsets.
    pub offsets: Range<i64>,
    /// Their delivery count.
    pub delivery_count: i16,
    /// The cause.
    pub cause: DeadLetterCause,
}

impl DeadLetters {
    /// Returns the headers for the record at `offset`.
    pub fn headers(&self, group: &str, source: &TopicPartition, offset: i64) -> [(&'static str, String); 6] {
        let message = match self.cause {
            DeadLetterCause::Rejected => "Offset rejected by client.",
            DeadLetterCause::DeliveryCountExceeded => "Offset delivery count exceeded the threshold.",
        };
        [
            ("__dlq.errors.topic", source.topic.as_str().to_owned()),
            ("__dlq.errors.partition", source.partition.to_string()),
            ("__dlq.errors.offset", offset.to_string()),
            ("__dlq.errors.group", group.to_owned()),
            ("__dlq.errors.delivery.count", self.delivery_count.to_string()),
            ("__dlq.errors.message", message.to_owned()),
        ]
    }
}

/// The dead-letter configs of a group and of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetterConfig {
    /// `errors.deadletterqueue.topic.name`.
    pub topic: String,
    /// `errors.deadletterqueue.copy.record.enable`.
    pub copies_records: bool,
    /// `errors.deadletterqueue.topic.name.prefix`.
    pub required_prefix: String,
    /// `errors.deadletterqueue.auto.create.topics.enable`.
    pub creates_topic: bool,
}

impl DeadLetterConfig {
    /// The topic config that lets share groups write to a topic.
    pub const TOPIC_ENABLE: &str = "errors.deadletterqueue.group.enable";

    /// Checks that the broker may write to the topic, or create it. `is_enabled` is the topic's
    /// [`DeadLetterConfig::TOPIC_ENABLE`], or `None` if it does not exist.
    ///
    /// The broker writes on its own authority, so these rules keep a group's config from directing it to any topic.
    ///
    /// # Errors
    /// Returns the reason, for the log.
    pub fn validate(&self, is_enabled: Option<bool>) -> Result<(), String> {
        if self.topic.starts_with("__") {
            return Err("its name must not start with __".to_owned());
        }
        if !self.topic.starts_with(&self.required_prefix) {
            let prefix = &self.required_prefix;
            return Err(format!("its name must start with {prefix} (errors.deadletterqueue.topic.name.prefix)"));
        }
        match is_enabled {
            Some(false) => Err(format!("it does not have {}=true", Self::TOPIC_ENABLE)),
            None if !self.creates_topic => {
                Err("it does not exist, and errors.deadletterqueue.auto.create.topics.enable is false".to_owned())
            }
            _ => Ok(()),
        }
    }
}

impl SharePartition {
    /// Returns up to `max_records` records that are stored as archiving, and so are due for the dead-letter topic.
    pub fn dead_letters(&self, max_records: i64) -> Vec<DeadLetters> {
        let mut letters = Vec::new();
        let mut left = max_records;
        for (offsets, delivery) in self.window.spans() {
            if let (RecordState::Archiving(cause), Storage::Stored, 1..) = (&delivery.state, delivery.storage, left) {
                let len = (offsets.end - offsets.start).min(left);
                let offsets = offsets.start..offsets.start + len;
                letters.push(DeadLetters { offsets, delivery_count: delivery.count, cause: *cause });
                left -= len;
            }
        }
        letters
    }

    /// Archives records that were written to the dead-letter topic, or that cannot be.
    pub fn archive(&mut self, letters: &[DeadLetters]) {
        for DeadLetters { offsets, .. } in letters {
            self.window.update(offsets.start..offsets.end.min(self.window.end()), |delivery| {
                if matches!(delivery.state, RecordState::Archiving(_)) {
                    delivery.change_to(RecordState::Archived);
                }
            });
        }
        self.window.compact();
    }
}
