//! Chooses the destination topic and partition of a record.

use logbus_model::TopicName;
use logbus_records::ORIGIN_HEADERS;
use logbus_wire::batch::{Header, Record};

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
    /// By key, as the destination's producers do. Records without a key are placed by their source partition.
    ByKey,
}

impl Route {
    /// Returns the destination topic, or `None` if no header names one.
    pub(super) fn topic<'a>(&'a self, record: &Record<'a>) -> Option<&'a str> {
        match self {
            Route::Topic(topic) => Some(topic),
            Route::Header(names) => origin(names, record.headers).map(|(_, topic)| topic),
        }
    }
}

/// The place that a dead letter came from, according to the headers that `logbus redrive` reads by default.
pub struct Origin {
    /// The topic.
    pub topic: String,
    partition: Option<i32>,
}

impl Origin {
    /// Returns the origin of a record with these headers, if they name a valid topic.
    pub fn of(headers: &[Header<'_>]) -> Option<Origin> {
        let (_, topic) = origin(&ORIGIN_HEADERS, headers.iter().copied())?;
        TopicName::new(topic).ok()?;

        let partition = original_partition(&ORIGIN_HEADERS, headers.iter().copied(), topic);
        Some(Origin { topic: topic.to_owned(), partition })
    }

    /// Returns the partition that its headers name, if that is one of `count`.
    pub fn partition(&self, count: i32) -> Option<i32> {
        self.partition.filter(|partition| (0..count).contains(partition))
    }
}

/// Returns the last header that has one of these names and names a topic, and that topic.
pub(super) fn origin<'n, 'a>(
    names: &'n [impl AsRef<str>],
    headers: impl Iterator<Item = Header<'a>>,
) -> Option<(&'n str, &'a str)> {
    let origins = headers.filter_map(|header| {
        let name = names.iter().map(AsRef::as_ref).find(|name| name.as_bytes() == header.key)?;
        let topic = std::str::from_utf8(header.value?).ok()?;
        (!topic.is_empty()).then_some((name, topic))
    });
    origins.last()
}

/// Returns the partition of `topic` that a dead letter came from. Clients hash keys in different ways, so only its
/// header shows it. Spring writes the number as four bytes, and Kafka Connect as text.
pub(super) fn original_partition<'a>(
    names: &[impl AsRef<str>],
    headers: impl Iterator<Item = Header<'a>> + Clone,
    topic: &str,
) -> Option<i32> {
    let (name, _) = origin(names, headers.clone()).filter(|(_, origin)| *origin == topic)?;
    let name = format!("{}partition", name.strip_suffix("topic")?);

    // A record that has failed twice has a header from each failure.
    let value = headers.filter(|header| header.key == name.as_bytes()).last()?.value?;
    let as_text = std::str::from_utf8(value).ok().and_then(|text| text.parse().ok());
    as_text.or_else(|| Some(i32::from_be_bytes(value.try_into().ok()?)))
}
