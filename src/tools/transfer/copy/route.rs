//! Chooses the destination topic and partition of a record.

use logbus_model::partition_for_key;
use logbus_wire::batch::Record;

/// The rule for choosing the destination topic.
#[derive(Clone, Debug)]
pub enum Route {
    /// One topic for all records.
    Topic(String),
    /// The topic that the last of these headers in the record names. Dead-letter producers record the original topic
    /// in such a header.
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
            Route::Header(names) => origin(names, record).map(|(_, topic)| topic),
        }
    }
}

/// Returns the last value of a header. A record that has failed twice has one from each failure.
fn header<'a>(record: &Record<'a>, name: &str) -> Option<&'a [u8]> {
    record.headers.filter(|header| header.key == name.as_bytes()).last()?.value
}

/// Returns the record's last header that has one of these names and names a topic, and that topic.
pub(super) fn origin<'n, 'a>(names: &'n [String], record: &Record<'a>) -> Option<(&'n str, &'a str)> {
    let origins = record.headers.filter_map(|header| {
        let name = names.iter().find(|name| name.as_bytes() == header.key)?;
        let topic = std::str::from_utf8(header.value?).ok()?;
        (!topic.is_empty()).then_some((name.as_str(), topic))
    });
    origins.last()
}

/// Returns the partition of `topic` that a dead letter came from. Clients hash keys in different ways, so only its
/// header shows it. Spring writes the number as four bytes, and Kafka Connect as text.
pub(super) fn original_partition(names: &[String], record: &Record<'_>, topic: &str) -> Option<i32> {
    let (name, _) = origin(names, record).filter(|(_, origin)| *origin == topic)?;
    let value = header(record, &format!("{}partition", name.strip_suffix("topic")?))?;
    let as_text = std::str::from_utf8(value).ok().and_then(|text| text.parse().ok());
    as_text.or_else(|| Some(i32::from_be_bytes(value.try_into().ok()?)))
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
