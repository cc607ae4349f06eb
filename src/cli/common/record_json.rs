//! Consumed records as JSON, for `consume` and the Kafka-named consumers.

use serde_json::{Map, Value, json};

use logbus_ops::times::rfc3339;
use logbus_wire::batch::Record;

/// Returns the JSON form of a record. A key or value that is not UTF-8 is hex-encoded, in a field whose name ends in
/// `_hex`.
pub fn document(topic: &str, partition: i32, record: &Record<'_>) -> Value {
    let mut object = Map::new();
    object.insert("topic".into(), json!(topic));
    object.insert("partition".into(), json!(partition));
    object.insert("offset".into(), json!(record.offset.0));
    object.insert("time".into(), json!(rfc3339(record.timestamp.0)));
    object.insert("timestamp".into(), json!(record.timestamp.0));
    insert_bytes(&mut object, "key", record.key);
    insert_bytes(&mut object, "value", record.value);
    let headers = record.headers.map(|header| {
        let mut one = Map::new();
        one.insert("name".into(), json!(String::from_utf8_lossy(header.key)));
        insert_bytes(&mut one, "value", header.value);
        Value::Object(one)
    });
    object.insert("headers".into(), Value::Array(headers.collect()));
    Value::Object(object)
}

fn insert_bytes(object: &mut Map<String, Value>, name: &str, bytes: Option<&[u8]>) {
    match bytes.map(std::str::from_utf8) {
        None => drop(object.insert(name.into(), Value::Null)),
        Some(Ok(text)) => drop(object.insert(name.into(), json!(text))),
        Some(Err(_)) => {
            let hex: String = bytes.unwrap_or_default().iter().map(|b| format!("{b:02x}")).collect();
            object.insert(format!("{name}_hex"), json!(hex));
        }
    }
}
