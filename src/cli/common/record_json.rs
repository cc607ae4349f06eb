//! Consumed records as JSON, for `consume` and the Kafka-named consumers.

use std::io::{self, Write};

use serde_json::Value;

use logbus_ops::times::rfc3339;
use logbus_records::{Decoder, Encoding, Part};
use logbus_wire::batch::Record;

/// Returns the JSON form of a record, without decoding it. See [`write`].
pub fn document(topic: &str, partition: i32, record: &Record<'_>) -> Value {
    decoded_document(topic, partition, record, &Decoder::raw())
}

/// Returns the JSON form of a record. See [`write`].
pub fn decoded_document(topic: &str, partition: i32, record: &Record<'_>, decoder: &Decoder) -> Value {
    let mut json = Vec::new();
    let written = write(topic, partition, record, decoder, &mut Vec::new(), &mut json);
    written.ok().and_then(|()| serde_json::from_slice(&json).ok()).unwrap_or_default()
}

/// Writes a record as a JSON object. A decoded key or value is JSON, with its schema in `key_schema` or `value_schema`.
/// Any other is a string or, if it is not UTF-8, hex-encoded in a field whose name ends in `_hex`.
pub fn write(
    topic: &str,
    partition: i32,
    record: &Record<'_>,
    decoder: &Decoder,
    buffer: &mut Vec<u8>,
    out: &mut impl Write,
) -> io::Result<()> {
    out.write_all(b"{\"topic\":")?;
    serde_json::to_writer(&mut *out, topic)?;
    let (offset, timestamp) = (record.offset.0, record.timestamp.0);
    write!(out, r#","partition":{partition},"offset":{offset},"#)?;
    match timestamp {
        // Records of magic 0 have no timestamp.
        -1 => write!(out, r#""time":null,"timestamp":-1"#)?,
        _ => write!(out, r#""time":"{}","timestamp":{timestamp}"#, rfc3339(timestamp))?,
    }
    for (part, data) in [(Part::Key, record.key), (Part::Value, record.value)] {
        out.write_all(b",")?;
        let Some(data) = data else {
            write_bytes(part.name(), None, out)?;
            continue;
        };
        let content = decoder.decode(topic, part, data, record.headers, buffer);
        if let Encoding::Decoded(_) = content.encoding {
            write!(out, r#""{}":"#, part.name())?;
            out.write_all(content.bytes)?;
        } else {
            write_bytes(part.name(), Some(content.bytes), out)?;
        }
        if let Encoding::Decoded(schema) | Encoding::Undecodable(schema, _) = &content.encoding {
            write!(out, r#","{}_schema":"#, part.name())?;
            serde_json::to_writer(&mut *out, schema)?;
        }
        if let Encoding::Undecodable(_, reason) = &content.encoding {
            write!(out, r#","{}_error":"#, part.name())?;
            serde_json::to_writer(&mut *out, reason)?;
        }
    }
    out.write_all(b",\"headers\":[")?;
    for (index, header) in record.headers.enumerate() {
        out.write_all(if index == 0 { b"{\"name\":" } else { b",{\"name\":" })?;
        serde_json::to_writer(&mut *out, &String::from_utf8_lossy(header.key))?;
        out.write_all(b",")?;
        if str::from_utf8(header.key).is_err() {
            write_bytes("name", Some(header.key), out)?;
            out.write_all(b",")?;
        }
        write_bytes("value", header.value, out)?;
        out.write_all(b"}")?;
    }
    out.write_all(b"]}")
}

fn write_bytes(name: &str, bytes: Option<&[u8]>, out: &mut impl Write) -> io::Result<()> {
    match bytes.map(str::from_utf8).transpose() {
        Ok(text) => {
            write!(out, r#""{name}":"#)?;
            Ok(serde_json::to_writer(out, &text)?)
        }
        Err(_) => {
            let digits = |byte: &u8| [byte >> 4, byte & 15].map(|nibble| b"0123456789abcdef"[usize::from(nibble)]);
            write!(out, r#""{name}_hex":""#)?;
            out.write_all(&bytes.unwrap_or_default().iter().flat_map(digits).collect::<Vec<u8>>())?;
            out.write_all(b"\"")
        }
    }
}
