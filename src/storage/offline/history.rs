//! Reconstructs cluster history from a metadata log: changes to partition leaders, ISRs, replicas, configs and brokers,
//! with their causes. It works offline, on files written by Kafka or logbus.

mod cause;
mod files;
mod state;

use serde::Serialize;

pub use files::read_tree;
pub use files::{HistoryError, read};
pub use state::{Broker, History, Partition};

/// The resource that a change applies to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// A partition.
    Partition {
        /// Its topic.
        topic: String,
        /// Its number.
        partition: i32,
    },
    /// A topic as a whole.
    Topic {
        /// Its name.
        topic: String,
    },
    /// A broker.
    Broker {
        /// Its id.
        broker: i32,
    },
}

/// One change.
#[derive(Clone, Debug, Serialize)]
pub struct Change {
    /// The time of the change, in milliseconds.
    pub time_ms: i64,
    /// The record's offset in the metadata log.
    pub offset: i64,
    /// The epoch of the controller that wrote it.
    pub controller_epoch: i32,
    /// The resource that changed.
    #[serde(flatten)]
    pub subject: Subject,
    /// The partition's state after the change. `None` if the subject is not a partition or was deleted.
    pub partition_state: Option<Partition>,
    /// The broker's state after the change. `None` if the subject is not a broker or was unregistered.
    pub broker_state: Option<Broker>,
    /// The config that changed and its new value, which is `None` for a reset to the default.
    pub config: Option<(String, Option<String>)>,
    /// A description of the change.
    pub what: String,
    /// The cause, if the records show one. Otherwise empty.
    pub why: String,
}

/// A filter on changes.
#[derive(Clone, Debug, Default)]
pub struct ChangeFilter {
    /// The topic whose changes to select. `None` selects broker changes.
    pub topic: Option<String>,
    /// The only partition to select.
    pub partition: Option<i32>,
    /// The earliest time, in milliseconds.
    pub from_ms: Option<i64>,
    /// The latest time, in milliseconds.
    pub to_ms: Option<i64>,
}

impl ChangeFilter {
    /// Returns whether a change matches.
    pub fn matches(&self, change: &Change) -> bool {
        let in_time =
            self.from_ms.is_none_or(|from| change.time_ms >= from) && self.to_ms.is_none_or(|to| change.time_ms <= to);
        let by_subject = match (&change.subject, &self.topic) {
            (Subject::Broker { .. }, None) => true,
            (Subject::Topic { topic }, Some(wanted)) => topic == wanted,
            (Subject::Partition { topic, partition }, Some(wanted)) => {
                topic == wanted && self.partition.is_none_or(|wanted| wanted == *partition)
            }
            _ => false,
        };
        in_time && by_subject
    }
}

#[cfg(test)]
mod tests;
