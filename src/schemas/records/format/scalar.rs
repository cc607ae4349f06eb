//! Formats with a single value: those of Kafka's serializers for numbers and UUIDs, and hexadecimal digits.

use std::io::Write as _;

use logbus_model::plural;
use serde::Serialize;
use uuid::Uuid;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Scalar {
    Hex,
    Short,
    Integer,
    Long,
    Float,
    Double,
    Uuid,
}

impl Scalar {
    /// Appends the data as JSON.
    pub fn decode(self, data: &[u8], json: &mut Vec<u8>) -> Result<(), String> {
        match self {
            Scalar::Short => write_json(&i16::from_be_bytes(sized(data)?), json),
            Scalar::Integer => write_json(&i32::from_be_bytes(sized(data)?), json),
            Scalar::Long => write_json(&i64::from_be_bytes(sized(data)?), json),
            Scalar::Float => write_float(f32::from_be_bytes(sized(data)?), json),
            Scalar::Double => write_float(f64::from_be_bytes(sized(data)?), json),
            Scalar::Hex => {
                json.push(b'"');
                write_hex(data, json);
                json.push(b'"');
            }
            Scalar::Uuid => {
                // Kafka's `UUIDSerializer` writes text. Other clients write the 16 bytes.
                let uuid = Uuid::from_slice(data).or_else(|_| Uuid::try_parse_ascii(data));
                let _ = write!(json, "\"{}\"", uuid.map_err(|_| "it is neither a UUID as text nor 16 bytes")?);
            }
        }
        Ok(())
    }

    /// Returns the bytes for a value without quotes.
    pub fn encode(self, text: &str) -> Result<Vec<u8>, &'static str> {
        // Parsing rounds a number that is too large to infinity.
        let is_in_range = |is_infinite: bool| !is_infinite || !text.contains(|c: char| c.is_ascii_digit());
        match self {
            Scalar::Hex => parse_hex(text).ok_or("expected pairs of hexadecimal digits"),
            Scalar::Short => text.parse().map(|n: i16| n.to_be_bytes().into()).map_err(|_| "expected a 16-bit integer"),
            Scalar::Integer => {
                text.parse().map(|n: i32| n.to_be_bytes().into()).map_err(|_| "expected a 32-bit integer")
            }
            Scalar::Long => text.parse().map(|n: i64| n.to_be_bytes().into()).map_err(|_| "expected a 64-bit integer"),
            Scalar::Float => {
                let number = text.parse().ok().filter(|n: &f32| is_in_range(n.is_infinite()));
                number.map(|n| n.to_be_bytes().into()).ok_or("expected a number in the range of a float")
            }
            Scalar::Double => {
                let number = text.parse().ok().filter(|n: &f64| is_in_range(n.is_infinite()));
                number.map(|n| n.to_be_bytes().into()).ok_or("expected a number in the range of a double")
            }
            Scalar::Uuid => Uuid::try_parse(text).map(|uuid| uuid.to_string().into()).map_err(|_| "expected a UUID"),
        }
    }
}

fn sized<const N: usize>(data: &[u8]) -> Result<[u8; N], String> {
    data.try_into().map_err(|_| format!("it has {} instead of {N}", plural(data.len(), "byte")))
}

/// Appends a value whose serialization cannot fail.
pub(crate) fn write_json(value: &(impl Serialize + ?Sized), json: &mut Vec<u8>) {
    let _ = serde_json::to_writer(json, value);
}

/// Appends a number, or a string if JSON has no number for it.
pub(crate) fn write_float(number: impl Serialize + Into<f64> + Copy, json: &mut Vec<u8>) {
    match number.into() {
        f64::INFINITY => write_json("Infinity", json),
        f64::NEG_INFINITY => write_json("-Infinity", json),
        wide if wide.is_nan() => write_json("NaN", json),
        _ => write_json(&number, json),
    }
}

/// Appends two lower-case digits for each byte.
pub fn write_hex(data: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    out.resize(start + 2 * data.len(), 0);
    hex::encode_to_slice(data, &mut out[start..]).expect("the slice has two digits for each byte");
}

/// Parses pairs of hexadecimal digits.
pub fn parse_hex(text: &str) -> Option<Vec<u8>> {
    hex::decode(text).ok()
}
