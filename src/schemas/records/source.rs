//! A key or value, with the parts of its record that say how to read it.

use logbus_wire::batch::{Headers, Record};

use crate::Part;
use crate::framing::{apicurio, header_name};

/// The headers in which Spring, Kafka Connect, Kafka Streams and others name the original topic of a dead letter.
pub const ORIGIN_HEADERS: [&str; 6] = [
    "kafka_dlt-original-topic",
    "kafka_original-topic",
    "__connect.errors.topic",
    "__streams.errors.topic",
    "x-original-topic",
    "original-topic",
];

/// A key or value to decode.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    pub(crate) topic: &'a str,
    pub(crate) part: Part,
    pub(crate) data: &'a [u8],
    /// The record's key, if the caller has it. In Kafka's internal topics, it has the type of the value.
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) confluent_id: Option<&'a [u8]>,
    pub(crate) apicurio_id: Option<&'a [u8]>,
    pub(crate) apicurio_class: Option<&'a [u8]>,
    pub(crate) is_dead_letter: bool,
}

impl<'a> Source<'a> {
    /// Creates a source without headers.
    pub const fn new(topic: &'a str, part: Part, data: &'a [u8], key: Option<&'a [u8]>) -> Source<'a> {
        Source {
            topic,
            part,
            data,
            key,
            confluent_id: None,
            apicurio_id: None,
            apicurio_class: None,
            is_dead_letter: false,
        }
    }

    /// Returns the key or the value of a record, unless it is null.
    pub fn of(topic: &'a str, part: Part, record: &Record<'a>) -> Option<Source<'a>> {
        let data = if part == Part::Key { record.key } else { record.value }?;
        Some(Source::new(topic, part, data, record.key).with_headers(record.headers))
    }

    /// Returns the bytes of the key or value.
    pub const fn data(&self) -> &'a [u8] {
        self.data
    }

    /// Takes note of the headers of the record.
    #[must_use]
    pub fn with_headers(mut self, headers: Headers<'a>) -> Source<'a> {
        if !headers.is_empty() {
            headers.for_each(|header| self.add_header(header.key, header.value));
        }
        self
    }

    /// Takes note of the next header of the record.
    pub fn add_header(&mut self, name: &[u8], value: Option<&'a [u8]>) {
        if name == header_name(self.part) {
            self.confluent_id = value;
        } else if let Some(rest) = apicurio::header_suffix(self.part, name) {
            match rest {
                b".globalId" | b".contentId" => self.apicurio_id = value,
                b".msgType" => self.apicurio_class = value,
                _ => {}
            }
        } else if self.could_be_long() {
            self.is_dead_letter |= ORIGIN_HEADERS.iter().any(|header| name == header.as_bytes());
        }
    }

    /// Returns whether the data starts as most longs do. Only such data needs evidence for a guess.
    const fn could_be_long(&self) -> bool {
        matches!(self.data, [0, ..])
    }
}
