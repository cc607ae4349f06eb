//! Limits the size of results, so that they fit in a model's context.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

/// Maximum size of a result, in bytes.
const MAX_RESULT_BYTES: usize = 32 << 10;
/// The part of that which is reserved for the notes about truncation.
const RESERVED_BYTES: usize = 3 << 10;
/// The parts of it for records, and for the cursor that continues after them.
const MAX_RECORDS_BYTES: usize = 22 << 10;
pub(super) const MAX_CURSOR_BYTES: usize = 4 << 10;
const MAX_TRUNCATION_NOTES: usize = 6;
const MAX_PATH_BYTES: usize = 60;
/// A field below this size is not worth truncating.
const SMALL_FIELD_BYTES: usize = 200;
const MAX_ERROR_BYTES: usize = 4_000;

/// A list, a text or an object that was truncated.
struct Truncation {
    kept: usize,
    total: usize,
    unit: &'static str,
}

/// Returns a result as JSON text. The notes come first, so that they are read before the data that they qualify.
pub(super) fn result_text(result: Value, is_partial: bool, notes: Vec<String>) -> String {
    let mut own = if let Value::Object(own) = result { own } else { Map::new() };
    let mut notes: Vec<Value> = notes.into_iter().map(Value::from).collect();
    // Some views have notes of their own.
    if let Some(Value::Array(more)) = own.shift_remove("notes") {
        notes.extend(more);
    }

    // Some views also have their own account of what they lack.
    let has_items = |name: &&str| own.get(*name).and_then(Value::as_array).is_some_and(|items| !items.is_empty());
    let is_partial = is_partial || ["missing", "shortfalls"].iter().any(has_items);

    let mut fields = Map::from_iter([("notes".to_owned(), Value::from(notes))]);
    fields.extend(own);

    let mut result = Value::Object(fields);
    let mut truncations = BTreeMap::new();
    while size(&result) > MAX_RESULT_BYTES - RESERVED_BYTES {
        shrink(&mut result, "", &mut truncations);
    }

    result["is_partial"] = json!(is_partial || result["is_partial"] == true || !truncations.is_empty());
    if let Some(notes) = result["notes"].as_array_mut() {
        for (path, Truncation { kept, total, unit }) in truncations.into_iter().take(MAX_TRUNCATION_NOTES) {
            let path = shortened(path, MAX_PATH_BYTES);
            notes.push(json!(format!("truncated to fit 32 KB: {path} has the first {kept} of {total} {unit}")));
        }
    }
    result.to_string()
}

/// Returns how many of the records fit in a result. The first always does, because its text can be truncated.
pub(super) fn fitting_records<'a>(records: impl Iterator<Item = &'a Value>) -> usize {
    let mut bytes = 0;
    let fitting = records.take_while(|record| {
        bytes += size(record);
        bytes <= MAX_RECORDS_BYTES
    });
    fitting.count().max(1)
}

/// Shortens an error, which may quote the client's input.
pub(super) fn error_text(text: String) -> String {
    shortened(text, MAX_ERROR_BYTES)
}

fn shortened(mut text: String, max_bytes: usize) -> String {
    if text.len() > max_bytes {
        text.truncate(text.floor_char_boundary(max_bytes));
        text.push('…');
    }
    text
}

fn size(value: &Value) -> usize {
    value.to_string().len()
}

/// Removes the last quarter of the largest list, text or object in a value.
fn shrink(value: &mut Value, path: &str, truncations: &mut BTreeMap<String, Truncation>) {
    let three_quarters = |length: usize| length * 3 / 4;

    let (total, kept, unit) = match value {
        Value::String(text) => {
            let total = text.len();
            text.truncate(text.floor_char_boundary(three_quarters(total)));
            (total, text.len(), "bytes")
        }
        Value::Array(items) => {
            let sizes: Vec<usize> = items.iter().map(size).collect();
            let sum: usize = sizes.iter().sum();
            // One huge item must not displace all the others.
            if let Some(index) = sizes.iter().position(|size| *size > SMALL_FIELD_BYTES.max(sum / 2)) {
                return shrink(&mut items[index], &format!("{path}/{index}"), truncations);
            }
            items.truncate(three_quarters(sizes.len()));
            (sizes.len(), items.len(), "items")
        }
        Value::Object(fields) => {
            let largest = fields.iter_mut().max_by_key(|(_, field)| size(field));
            if let Some((name, field)) = largest.filter(|(_, field)| size(field) > SMALL_FIELD_BYTES) {
                return shrink(field, &format!("{path}/{name}"), truncations);
            }
            let total = fields.len();
            *fields = std::mem::take(fields).into_iter().take(three_quarters(total)).collect();
            (total, fields.len(), "fields")
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => return,
    };
    truncations.entry(path.to_owned()).or_insert(Truncation { kept, total, unit }).kept = kept;
}
