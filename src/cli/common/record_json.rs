//! Consumed records as JSON, for `consume` and the Kafka-named consumers.

use std::io::{self, Write};

use serde_json::Value;

use logbus_ops::times::rfc3339;
use logbus_records::{Decoder, Encoding, Original, Part, Source, Tags, checksum, write_hex};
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
    let offset = record.offset.0;
    let timestamp = record.timestamp.0;
    write!(out, r#","partition":{partition},"offset":{offset},"#)?;
    match timestamp {
        // Records of magic 0 have no timestamp.
        -1 => write!(out, r#""time":null,"timestamp":-1"#)?,
        _ => write!(out, r#""time":"{}","timestamp":{timestamp}"#, rfc3339(timestamp))?,
    }
    for part in [Part::Key, Part::Value] {
        out.write_all(b",")?;
        let Some(source) = Source::of(topic, part, record) else {
            write_bytes(part.name(), None, out)?;
            continue;
        };
        let (content, fidelity) = decoder.decode_source(&source, buffer, &mut Tags::default());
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
        match &content.encoding {
            Encoding::Undecodable(_, reason) => {
                write!(out, r#","{}_error":"#, part.name())?;
                serde_json::to_writer(&mut *out, reason)?;
            }
            // The bytes, or their checksum, would reveal masked fields.
            Encoding::Decoded(info) if decoder.mask().is_empty() => {
                match Original::if_needed(source.data(), content.bytes, info, fidelity) {
                    Some(original) => {
                        write!(out, r#","{}_original":"#, part.name())?;
                        serde_json::to_writer(&mut *out, &original)?;
                    }
                    None => write!(out, r#","{}_crc":{}"#, part.name(), checksum(source.data()))?,
                }
            }
            _ => {}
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
        let value = header.value.map(|value| decoder.mask().apply_to_header(header.key, value));
        write_bytes("value", value.as_deref(), out)?;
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
            let mut digits = Vec::new();
            write_hex(bytes.unwrap_or_default(), &mut digits);
            write!(out, r#""{name}_hex":""#)?;
            out.write_all(&digits)?;
            out.write_all(b"\"")
        }
    }
}
