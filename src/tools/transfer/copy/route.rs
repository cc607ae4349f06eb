//! Chooses the destination topic and partition of a record.

use logbus_model::partition_for_key;
use logbus_wire::batch::Record;

/// The rule for choosing the destination topic.
#[derive(Clone, Debug)]
pub enum Route {
    /// One topic for all records.
    Topic(String),
    /// The topic named by the first of these headers that is set. Dead-letter producers record the original topic in
    /// such a header.
    Header(Vec<String>),
}

/// The rule for choosing the destination partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitioning {
    /// The same partition number as in the source.
    Keep,
    /// By key hash, as the default producer partitioner does. Records without a key are placed by their source
    /// partition.
    ByKey,
}

impl Route {
    /// Returns the destination topic, or `None` if no header names one.
    pub(super) fn topic<'a>(&'a self, record: &Record<'a>) -> Option<&'a str> {
        match self {
            Route::Topic(topic) => Some(topic),
            Route::Header(names) => names.iter().find_map(|name| {
                let mut headers = record.headers;
                let header = headers.find(|header| header.key == name.as_bytes())?;
                let topic = std::str::from_utf8(header.value?).ok()?;
                (!topic.is_empty()).then_some(topic)
            }),
        }
    }
}

impl Partitioning {
    /// Returns the destination partition. This must be deterministic, because recovery uses it to find records that
    /// were copied before a kill.
    pub(super) fn target(self, count: i32, from: i32, key: Option<&[u8]>) -> i32 {
        match (self, key) {
            (Partitioning::Keep, _) => from,
            (Partitioning::ByKey, Some(key)) => partition_for_key(key, count),
            (Partitioning::ByKey, None) => from % count.max(1),
        }
    }
}
