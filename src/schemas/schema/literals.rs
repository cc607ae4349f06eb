//! Recovers the digits of JSON numbers, which the parser rounds to doubles.

use std::cell::OnceCell;
use std::collections::HashMap;

use serde_json::Value;

/// The numbers of one document as they were written. They are collected on first use, because only decimals need them.
#[derive(Default)]
pub(crate) struct Literals<'a> {
    document: Option<(&'a [u8], &'a Value)>,
    by_address: OnceCell<HashMap<*const Value, Value>>,
}

impl<'a> Literals<'a> {
    /// Pairs a JSON text with the value that was parsed from it.
    pub fn new(json: &'a [u8], root: &'a Value) -> Literals<'a> {
        Literals { document: Some((json, root)), by_address: OnceCell::new() }
    }

    /// Returns a number of the document as a string if parsing may have rounded it, and any other value unchanged.
    pub fn exact<'v>(&'v self, value: &'v Value) -> &'v Value {
        let Some((json, root)) = self.document.filter(|_| value.is_f64()) else { return value };
        let by_address = self.by_address.get_or_init(|| {
            let mut found = HashMap::new();
            if let Some(quoted) = quote_long_numbers(json).and_then(|json| serde_json::from_slice(&json).ok()) {
                collect(root, quoted, &mut found);
            }
            found
        });
        by_address.get(&std::ptr::from_ref(value)).unwrap_or(value)
    }
}

/// Puts quotes around the numbers that a double may not represent. Returns `None` if there are none.
fn quote_long_numbers(json: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    let mut copied = 0;
    let mut position = 0;
    let mut in_string = false;
    while let Some(&byte) = json.get(position) {
        let mut length = 1;
        match byte {
            b'"' => in_string = !in_string,
            b'\\' => length = 2,
            b'-' | b'0'..=b'9' if !in_string => {
                length = json[position..].iter().take_while(|byte| b"0123456789.eE+-".contains(byte)).count();
                let number = &json[position..position + length];
                if may_be_rounded(number) {
                    out.extend([&json[copied..position], b"\"", number, b"\""].concat());
                    copied = position + length;
                }
            }
            _ => {}
        }
        position += length;
    }
    (copied > 0).then(|| [&out[..], &json[copied..]].concat())
}

/// Returns whether a number has more digits than a double keeps, or an exponent that can make it underflow.
fn may_be_rounded(number: &[u8]) -> bool {
    let parts = number.split(|byte| byte.eq_ignore_ascii_case(&b'e'));
    let digits = parts.map(|part| part.iter().filter(|byte| byte.is_ascii_digit()).count());
    digits.zip([f64::DIGITS as usize, 2]).any(|(count, max)| count > max)
}

fn collect(parsed: &Value, quoted: Value, found: &mut HashMap<*const Value, Value>) {
    match (parsed, quoted) {
        (Value::Number(_), text @ Value::String(_)) => drop(found.insert(parsed, text)),
        (Value::Array(items), Value::Array(quoted)) => {
            items.iter().zip(quoted).for_each(|(item, quoted)| collect(item, quoted, found));
        }
        (Value::Object(fields), Value::Object(quoted)) => {
            fields.values().zip(quoted).for_each(|(field, (_, quoted))| collect(field, quoted, found));
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::{JsonStyle, Schema, SchemaType};

    fn round_trip(schema: &Schema, json: &str) -> Result<Value, String> {
        let value = serde_json::from_str(json).unwrap();
        let mut payload = Vec::new();
        let mut decoded = Vec::new();
        schema
            .encode_parsed(json.as_bytes(), &value, &[0], JsonStyle::Readable, &mut payload)
            .map_err(|e| e.to_string())?;
        schema.decode(&payload, &[0], JsonStyle::Readable, &mut decoded).unwrap();
        Ok(serde_json::from_slice(&decoded).unwrap())
    }

    #[test]
    fn a_decimal_that_is_a_json_number_is_exact_or_refused() {
        let decimal = json!({"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 18});
        let avro = json!({"type": "record", "name": "R", "fields": [
            {"name": "s", "type": "string"},
            {"name": "d", "type": "double"},
            {"name": "m", "type": {"type": "array", "items": ["null", decimal]}},
        ]});
        let protobuf = r#"syntax = "proto3"; import "confluent/type/decimal.proto";
            message R { string s = 1; double d = 2; repeated confluent.type.Decimal m = 3; }"#;
        let line = |number| format!(r#"{{"s":"\" 1.00000000000000001","d":2.499999999999999999,"m":[{number}]}}"#);
        for (kind, text) in [(SchemaType::Avro, avro.to_string().as_str()), (SchemaType::Protobuf, protobuf)] {
            let schema = Schema::parse(kind, text, &[]).unwrap();
            for number in ["2.499999999999999999", "-1.000000000000000001", "1234.567890123456789012"] {
                let expected = json!({"s": "\" 1.00000000000000001", "d": 2.5, "m": [number]});
                assert_eq!(round_trip(&schema, &line(number)), Ok(expected), "{kind}");
            }
            for number in ["1.0000000000000000000000000000000000000000001", "1e-99999"] {
                assert!(round_trip(&schema, &line(number)).unwrap_err().starts_with("field m[0]"), "{kind} {number}");
            }
        }
    }
}
