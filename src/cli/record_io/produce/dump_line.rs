//! Reads a line that `dump-log -p -o json` wrote.

use serde::Deserialize;
use serde_json::{Map, Value, json};

/// What to do with a line of a dump.
#[derive(Debug, PartialEq, Eq)]
pub enum DumpLine {
    /// Send this record, which is in the form of `consume -f json`.
    Record(Vec<u8>),
    /// It describes a batch or a marker, or damage that cost no record.
    Other,
    /// It is a record of an aborted transaction.
    Aborted,
    /// It is a record of a transaction that is open, or whose marker is lost.
    Undecided,
    /// It stands for records that the dump could not read.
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
pub fn parse(line: &[u8]) -> Option<Result<DumpLine, String>> {
    let fields: Map<String, Value> = serde_json::from_slice(line).ok()?;
    let kind = Kind::deserialize(fields.get("kind")?).ok()?;
    let partition = fields.get("partition")?.as_str()?;
    Some(match (kind, fields.get("transaction").and_then(Value::as_str)) {
        (Kind::Damage, _) if fields.get("first_lost_offset").is_some_and(Value::is_i64) => Ok(DumpLine::Loss),
        (Kind::Batch | Kind::Damage | Kind::TornTail, _) => Ok(DumpLine::Other),
        (Kind::Record, _) if fields.contains_key("control") => Ok(DumpLine::Other),
        (Kind::Record, None | Some("committed")) => record(&fields, partition).map(DumpLine::Record),
        (Kind::Record, Some("aborted")) => Ok(DumpLine::Aborted),
        (Kind::Record, Some(_)) => Ok(DumpLine::Undecided),
    })
}

fn record(fields: &Map<String, Value>, partition: &str) -> Result<Vec<u8>, String> {
    let partition = logbus_log::files::parse_dir_name(partition).map(|(name, _)| name.partition);
    let mut record = json!({"partition": partition, "timestamp": fields.get("timestamp"), "headers": []});
    copy(fields, "key", &mut record, "key")?;
    copy(fields, "value", &mut record, "value")?;
    let headers = fields.get("headers").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_object);
    let headers = headers.map(|fields| {
        let mut header = json!({"name": ""});
        copy(fields, "key", &mut header, "name").and_then(|()| copy(fields, "value", &mut header, "value"))?;
        Ok(header)
    });
    record["headers"] = headers.collect::<Result<Value, String>>()?;
    Ok(record.to_string().into_bytes())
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
