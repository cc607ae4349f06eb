//! Reads a line that `kcat -J` wrote.

use std::fmt;

use serde::de::{IgnoredAny, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

/// A record. Unknown fields are errors, as are those that kcat adds when it decodes Avro.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KcatLine {
    topic: Option<String>,
    partition: Option<i32>,
    ts: Option<i64>,
    tstype: Option<String>,
    /// Names and values, in turns.
    #[serde(default)]
    headers: Vec<Option<Bytes>>,
    key: Option<Bytes>,
    // Unlike the default for an option, this requires the field.
    #[serde(deserialize_with = "Option::deserialize")]
    payload: Option<Bytes>,
    #[serde(rename = "offset")]
    _offset: IgnoredAny,
    #[serde(rename = "broker")]
    _broker: Option<IgnoredAny>,
}

/// A string into which kcat has copied bytes, even if they are not UTF-8.
struct Bytes(Vec<u8>);

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
        struct BytesVisitor;

        impl Visitor<'_> for BytesVisitor {
            type Value = Bytes;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string, as `kcat -J` writes it without -s")
            }

            fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Bytes, E> {
                Ok(Bytes(bytes.to_vec()))
            }
        }

        deserializer.deserialize_bytes(BytesVisitor)
    }
}

/// Returns the record in the form of `consume -f json`, or `None` if the line is not from kcat.
pub(super) fn parse(line: &[u8]) -> Option<Result<Value, String>> {
    let has = |field: &str| memchr::memmem::find(line, field.as_bytes()).is_some();
    (has("\"payload\"") && has("\"offset\"")).then(|| {
        let parsed = serde_json::from_slice(line).map_err(|error| super::json_line::describe(&error))?;
        convert(parsed)
    })
}

fn convert(line: KcatLine) -> Result<Value, String> {
    let timestamp = line.ts.filter(|ts| *ts >= 0 && line.tstype.as_deref() != Some("unknown"));
    let mut record = json!({"topic": line.topic, "partition": line.partition, "timestamp": timestamp});
    set(&mut record, "key", line.key.as_ref());
    set(&mut record, "value", line.payload.as_ref());

    let header = |pair: &[Option<Bytes>]| {
        let [Some(name), value] = pair else { return Err("`headers` must have a name before each value".to_owned()) };
        let mut header = json!({"name": ""});
        set(&mut header, "name", Some(name));
        set(&mut header, "value", value.as_ref());
        Ok(header)
    };
    record["headers"] = line.headers.chunks(2).map(header).collect::<Result<Value, String>>()?;
    Ok(record)
}

fn set(object: &mut Value, name: &str, bytes: Option<&Bytes>) {
    match bytes.map(|Bytes(bytes)| str::from_utf8(bytes).map_err(|_| bytes)) {
        None => object[name] = Value::Null,
        Some(Ok(text)) => object[name] = text.into(),
        Some(Err(bytes)) => object[format!("{name}_hex")] = hex::encode(bytes).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_data_null_and_repeated_headers_are_kept() {
        let line = b"{\"topic\":\"t\",\"partition\":2,\"offset\":7,\"tstype\":\"create\",\"ts\":5,\"broker\":1,\
                     \"headers\":[\"h\",\"1\",\"h\",null],\"key\":\"\\u0000\xff\\n\",\"payload\":null}";
        let headers = json!([{"name": "h", "value": "1"}, {"name": "h", "value": null}]);

        assert_eq!(
            parse(line).unwrap().unwrap(),
            json!({"topic": "t", "partition": 2, "timestamp": 5, "key_hex": "00ff0a", "value": null, "headers": headers})
        );
    }

    #[test]
    fn a_decoded_payload_and_other_json_are_not_taken_for_bytes() {
        assert!(parse(br#"{"offset":1,"key":null,"payload":{"id":1},"value_schema_id":3}"#).unwrap().is_err());
        assert!(parse(br#"{"offset":1,"key":null,"payload":null,"payload_error":"no schema"}"#).unwrap().is_err());
        assert!(parse(br#"{"schema":null,"payload":"x"}"#).is_none());
    }
}
