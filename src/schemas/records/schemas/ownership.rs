//! Decides from a schema's subjects whether a topic's keys or values are likely to use it.

use logbus_schema::Schema;

use crate::Part;

const SEPARATORS: [char; 3] = ['.', '-', '_'];

/// How a schema relates to a topic.
pub enum Ownership {
    /// A subject is named after the topic, after a topic that it derives from, or after the schema's record.
    Own,
    /// The registry does not list the subjects, or another topic has this record type for the same part.
    Possible,
    /// Only unrelated subjects have the schema, such as this one.
    Foreign(String),
}

impl Ownership {
    /// Judges a schema by its subjects, if the registry lists them.
    pub fn of(subjects: Option<&[String]>, schema: &Schema, topic: &str, part: Part) -> Ownership {
        let Some(subjects @ [first, ..]) = subjects else { return Ownership::Possible };
        let names = || subjects.iter().map(|subject| without_context(subject));
        let suffix = part.subject("");
        let is_own = |subject: &str| match subject.strip_suffix(&suffix) {
            Some(origin) => derives_from(topic, origin),
            None => names_record(subject, schema, topic),
        };
        if names().any(is_own) {
            Ownership::Own
        } else if schema.name(&[0]).is_some() && !names().all(|subject| subject.ends_with(&other(part).subject(""))) {
            Ownership::Possible
        } else {
            Ownership::Foreign(first.clone())
        }
    }
}

const fn other(part: Part) -> Part {
    match part {
        Part::Key => Part::Value,
        Part::Value => Part::Key,
    }
}

fn without_context(subject: &str) -> &str {
    subject.strip_prefix(":.").and_then(|rest| rest.split_once(':')).map_or(subject, |(_, name)| name)
}

/// Returns whether `topic` is `origin`, or adds words to it as `orders.DLT` and the mirror `eu.orders` do.
fn derives_from(topic: &str, origin: &str) -> bool {
    topic.match_indices(origin).any(|(at, _)| {
        let before = &topic[..at];
        let after = &topic[at + origin.len()..];
        (before.is_empty() || before.ends_with(SEPARATORS)) && (after.is_empty() || after.starts_with(SEPARATORS))
    })
}

/// Returns whether a subject follows `RecordNameStrategy`, or `TopicRecordNameStrategy` for this topic.
fn names_record(subject: &str, schema: &Schema, topic: &str) -> bool {
    let is_record = |name: &str| schema.name(&[0]).as_deref() == Some(name) || schema.find_message(name).is_some();
    is_record(subject)
        || subject.rsplit_once('-').is_some_and(|(origin, name)| is_record(name) && derives_from(topic, origin))
}
