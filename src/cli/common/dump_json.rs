//! Batches and records of a segment file as JSON, for `dump-log` and `kafka-dump-log`.

use std::path::Path;

use serde_json::{Value, json};

use logbus_offline::dump::{Batch, Control, Decoder, RecordView};
use logbus_records::{self as records, Encoding, Part, SchemaInfo};

/// Returns the JSON form of a batch header.
pub fn batch_json(partition: &str, batch: &Batch<'_>, position: u64) -> Value {
    let mut json = json!({
        "kind": "batch",
        "partition": partition,
        "base_offset": batch.base_offset().0,
        "last_offset": batch.last_offset().0,
        "position": position,
        "size": batch.size_in_bytes(),
        "magic": batch.magic(),
        "codec": batch.codec().map_or("unknown", |codec| codec.name()),
        "timestamp_type": batch.timestamp_kind().name(),
        "max_timestamp": batch.max_timestamp().0,
        "crc": batch.crc(),
        "valid": batch.is_valid(),
    });
    if let (Batch::V2 { header, .. }, Some(fields)) = (batch, json.as_object_mut()) {
        fields.insert("count".to_owned(), header.record_count.into());
        fields.insert("leader_epoch".to_owned(), header.leader_epoch.0.into());
        fields.insert("producer_id".to_owned(), header.producer_id.0.into());
        fields.insert("producer_epoch".to_owned(), header.producer_epoch.0.into());
        fields.insert("base_sequence".to_owned(), header.base_sequence.0.into());
        fields.insert("transactional".to_owned(), header.is_transactional().into());
        fields.insert("control".to_owned(), header.is_control().into());
        fields.insert("delete_horizon".to_owned(), header.delete_horizon().map(|at| at.0).into());
    }
    json
}

/// Returns the JSON form of a record. Key and value are included if there is a decoder.
pub fn record_json(
    partition: &str,
    batch: &Batch<'_>,
    record: &RecordView<'_>,
    control: Option<Control>,
    decoder: Option<Decoder>,
) -> Result<Value, String> {
    let size = |field: Option<&[u8]>| field.map(<[u8]>::len);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut json = json!({
        "kind": "record",
        "partition": partition,
        "offset": record.offset.0,
        "timestamp": record.timestamp.0,
        "key_size": size(record.key),
        "value_size": size(record.value),
        "sequence": record.sequence.0,
        "headers": record.headers.map(|h| json!({"key": text(h.key), "value": h.value.map(text)})).collect::<Vec<_>>(),
    });
    let Some(fields) = json.as_object_mut() else { return Ok(json) };
    match control {
        Some(Control::EndTransaction(marker)) => {
            let name = if marker.committed { "COMMIT" } else { "ABORT" };
            fields.insert("control".to_owned(), json!({"type": name, "coordinator_epoch": marker.coordinator_epoch}));
        }
        Some(Control::Quorum { name, body }) => {
            fields.insert("control".to_owned(), json!({"type": name, "body": body}));
        }
        Some(Control::Unknown(id)) => {
            fields.insert("control".to_owned(), json!({"type": id}));
        }
        None => {
            if let Some(decoder) = decoder.filter(|_| !batch.is_control()) {
                let decoded = decoder.decode(record)?;
                let value = |text: Option<String>| match (text, decoder) {
                    (None, _) => Value::Null,
                    (Some(text), Decoder::Plain { .. }) => Value::String(text),
                    // Records of internal topics are already decoded to JSON.
                    (Some(text), _) => serde_json::from_str(&text).unwrap_or(Value::String(text)),
                };
                fields.insert("key".to_owned(), value(decoded.key));
                fields.insert("value".to_owned(), value(decoded.payload));
            }
        }
    }
    Ok(json)
}

/// Returns the schema of a key or value that has one, with its JSON or the reason why it cannot be decoded.
pub fn decode(
    decoder: &records::Decoder,
    partition: &str,
    part: Part,
    record: &RecordView<'_>,
) -> Option<(SchemaInfo, Result<String, String>)> {
    let topic = partition.rsplit_once('-').map_or(partition, |(topic, _)| topic);
    // A dump has its own option for the records of internal topics.
    if records::Format::of_internal_topic(topic).is_some() {
        return None;
    }
    let data = if part == Part::Key { record.key } else { record.value }?;
    let mut buffer = Vec::new();
    let content = decoder.decode(topic, part, data, record.headers, &mut buffer);
    match content.encoding {
        Encoding::Plain => None,
        Encoding::Decoded(schema) => Some((schema, Ok(String::from_utf8_lossy(content.bytes).into_owned()))),
        Encoding::Undecodable(schema, reason) => Some((schema, Err(reason))),
    }
}

/// Replaces the key and the value in the result of [`record_json`] with their JSON, if they have a schema.
pub fn add_decoded(json: &mut Value, decoder: &records::Decoder, partition: &str, record: &RecordView<'_>) {
    for part in [Part::Key, Part::Value] {
        let name = part.name();
        let Some((schema, decoded)) = json.get(name).and_then(|_| decode(decoder, partition, part, record)) else {
            continue;
        };
        json[format!("{name}_schema")] = json!(schema);
        match decoded {
            Ok(text) => json[name] = serde_json::from_str(&text).unwrap_or(Value::String(text)),
            Err(reason) => json[format!("{name}_error")] = reason.into(),
        }
    }
}

/// Adds the bytes of a key, a value or a header in hexadecimal to the result of [`record_json`], wherever its text is not
/// exactly those bytes.
pub fn add_exact_bytes(json: &mut Value, record: &RecordView<'_>) {
    let add = |object: &mut Value, [name, hex_name]: [&str; 2], bytes: Option<&[u8]>| {
        let (Some(shown), Some(bytes)) = (object.get(name), bytes) else { return };
        if shown.as_str().is_none_or(|text| text.as_bytes() != bytes) {
            object[hex_name] = hex::encode(bytes).into();
        }
    };
    const KEY: [&str; 2] = ["key", "key_hex"];
    const VALUE: [&str; 2] = ["value", "value_hex"];
    add(json, KEY, record.key);
    add(json, VALUE, record.value);
    let shown = json.get_mut("headers").and_then(Value::as_array_mut).into_iter().flatten();
    for (shown, header) in shown.zip(record.headers) {
        add(shown, KEY, Some(header.key));
        add(shown, VALUE, header.value);
    }
}

/// Returns the name of a file's parent directory, which is the name of its partition.
pub fn partition_of(path: &Path) -> String {
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf());
    absolute.parent().and_then(Path::file_name).map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
}
