//! Reads a line that `dump-log -p -o json` wrote.

use std::ops::RangeInclusive;

use serde::Deserialize;
use serde_json::{Map, Value, json};

/// What to do with a line of a dump.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum DumpLine {
    /// A record in the form of `consume -f json`, without a partition, the name of the directory that it was in, and its offset.
    Record(Value, String, Option<i64>),
    /// It describes a batch or a marker, or damage that cost no record.
    Other,
    /// It is a record that was aborted or deleted.
    Hidden,
    /// It is a record that may have been aborted or deleted.
    Undecided,
    /// It reports records that the dump could not read.
    Loss,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    Batch,
    Record,
    Damage,
    TornTail,
}

/// Returns `None` if the line is not from a dump.
pub(crate) fn parse(line: &[u8]) -> Option<Result<DumpLine, String>> {
    let fields: Map<String, Value> = serde_json::from_slice(line).ok()?;
    let kind = Kind::deserialize(fields.get("kind")?).ok()?;
    let dir = fields.get("partition")?.as_str()?;
    let text = |name: &str| fields.get(name).and_then(Value::as_str);
    Some(match (kind, text("transaction"), text("deleted")) {
        (Kind::Damage, ..) if fields.get("first_lost_offset").is_some_and(Value::is_i64) => Ok(DumpLine::Loss),
        (Kind::Batch | Kind::Damage | Kind::TornTail, ..) => Ok(DumpLine::Other),
        (Kind::Record, ..) if fields.contains_key("control") => Ok(DumpLine::Other),
        (Kind::Record, None | Some("committed"), None) => record(&fields)
            .map(|record| DumpLine::Record(record, dir.to_owned(), fields.get("offset").and_then(Value::as_i64))),
        (Kind::Record, Some("aborted"), _) | (Kind::Record, _, Some("yes")) => Ok(DumpLine::Hidden),
        (Kind::Record, ..) => Ok(DumpLine::Undecided),
    })
}

/// The offsets that were sent from one directory, as ascending runs.
#[derive(Debug, Default)]
pub(crate) struct SentOffsets(Vec<RangeInclusive<i64>>);

impl SentOffsets {
    /// Adds an offset. Returns `false` if it is within those that were sent, as in a dump of two replicas.
    pub fn insert(&mut self, offset: i64) -> bool {
        if self.0.iter().any(|run| run.contains(&offset)) {
            return false;
        }
        match self.0.last_mut().filter(|run| *run.end() < offset) {
            Some(run) => *run = *run.start()..=offset,
            None => self.0.push(offset..=offset),
        }
        true
    }
}

/// Returns the partition of `topic` that a replica's directory is named after. A copy may have any name, such as `node-1`.
pub(crate) fn partition_of(dir: &str, topic: &str) -> Result<i32, String> {
    let name = logbus_log::files::parse_dir_name(dir).map(|(name, _)| name).filter(|name| name.topic.as_str() == topic);
    name.map(|name| name.partition)
        .ok_or(format!("the dump's directory, {dir}, does not identify a partition of {topic}"))
}

fn record(fields: &Map<String, Value>) -> Result<Value, String> {
    let mut record = json!({"timestamp": fields.get("timestamp")});
    copy(fields, "key", &mut record, "key")?;
    copy(fields, "value", &mut record, "value")?;
    let headers = fields.get("headers").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_object);
    let headers = headers.map(|fields| {
        let mut header = json!({"name": ""});
        copy(fields, "key", &mut header, "name").and_then(|()| copy(fields, "value", &mut header, "value"))?;
        Ok(header)
    });
    record["headers"] = headers.collect::<Result<Value, String>>()?;
    Ok(record)
}

/// Copies a key or value in its exact form.
fn copy(from: &Map<String, Value>, name: &str, to: &mut Value, new_name: &str) -> Result<(), String> {
    match (from.get(&format!("{name}_hex")), from.get(name)) {
        (Some(hex), _) => to[format!("{new_name}_hex")] = hex.clone(),
        (None, Some(text @ (Value::Null | Value::String(_)))) => to[new_name] = text.clone(),
        (None, Some(_)) => return Err(format!("the dump has a decoded {name}; dump it again with --decode text")),
        (None, None) => return Err(format!("the dump has no {name}s; dump it again with --print-data-log")),
    }
    Ok(())
}
