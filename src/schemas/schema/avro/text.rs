//! JSON text, read and written like Jackson, the library that Avro uses in Java.

use std::borrow::Cow;
use std::fmt::{Debug, UpperExp};
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Maximum nesting of a schema's JSON. An optional record within a record takes four levels.
pub(crate) const MAX_NESTING: usize = 4 * crate::MAX_DEPTH;

/// Parses JSON that may have comments.
pub(crate) fn read_json(text: &str) -> Result<Value, String> {
    let text = prepare(text.as_bytes())?;
    let mut deserializer = serde_json::Deserializer::from_slice(&text);
    deserializer.disable_recursion_limit();
    Value::deserialize(&mut deserializer)
        .and_then(|value| deserializer.end().map(|()| value))
        .map_err(|error| format!("the schema is not valid JSON: {error}"))
}

/// Checks the nesting, and replaces comments with spaces, so that errors keep their line and column.
fn prepare(text: &[u8]) -> Result<Cow<'_, [u8]>, String> {
    let mut prepared = Cow::Borrowed(text);
    let mut at = 0;
    let mut nesting = 0usize;
    let mut in_string = false;
    while let Some(&byte) = text.get(at) {
        match byte {
            b'"' => in_string = !in_string,
            b'\\' if in_string => at += 1,
            _ if in_string => {}
            b'[' | b'{' if nesting == MAX_NESTING => {
                return Err(format!("the schema's JSON is nested more than {MAX_NESTING} levels deep"));
            }
            b'[' | b'{' => nesting += 1,
            b']' | b'}' => nesting = nesting.saturating_sub(1),
            b'/' => {
                let rest = &text[at..];
                let length = match rest {
                    [_, b'/', ..] => Some(rest.iter().position(|byte| b"\r\n".contains(byte)).unwrap_or(rest.len())),
                    [_, b'*', body @ ..] => body.windows(2).position(|pair| pair == b"*/").map(|end| end + 4),
                    _ => None,
                };
                // The JSON parser stops at this slash, and reports its position.
                let Some(length) = length else { break };
                prepared.to_mut()[at..at + length]
                    .iter_mut()
                    .filter(|byte| **byte != b'\n')
                    .for_each(|byte| *byte = b' ');
                at += length - 1;
            }
            _ => {}
        }
        at += 1;
    }
    Ok(prepared)
}

/// Appends a JSON string.
pub(crate) fn write_string(text: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    write_escaped(text, out);
    out.push(b'"');
}

/// Appends a JSON string like Java's `JsonEncoder`, which also escapes characters that take two UTF-16 units.
pub(crate) fn write_java_string(text: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    let mut rest = text;
    while let Some(at) = rest.bytes().position(|byte| byte >= 0xf0) {
        write_escaped(&rest[..at], out);
        rest[at..at + 4].encode_utf16().for_each(|unit| write_unit(unit, out));
        rest = &rest[at + 4..];
    }
    write_escaped(rest, out);
    out.push(b'"');
}

fn write_escaped(text: &str, out: &mut Vec<u8>) {
    let mut rest = text.as_bytes();
    while let Some(at) = rest.iter().position(|&byte| byte < 0x20 || byte == b'"' || byte == b'\\') {
        out.extend_from_slice(&rest[..at]);
        match rest[at] {
            0x08 => out.extend_from_slice(b"\\b"),
            0x0c => out.extend_from_slice(b"\\f"),
            b'\t' => out.extend_from_slice(b"\\t"),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            byte @ (b'"' | b'\\') => out.extend_from_slice(&[b'\\', byte]),
            byte => write_unit(byte.into(), out),
        }
        rest = &rest[at + 1..];
    }
    out.extend_from_slice(rest);
}

fn write_unit(unit: u16, out: &mut Vec<u8>) {
    out.extend_from_slice(b"\\u");
    out.extend([12, 8, 4, 0].map(|shift| b"0123456789ABCDEF"[usize::from(unit >> shift & 15)]));
}

pub(crate) fn write_integer(number: i64, out: &mut Vec<u8>) {
    out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
}

/// `f32` or `f64`.
pub(crate) trait Float: Copy + PartialEq + Into<f64> + FromStr + Debug + UpperExp + Serialize {}
impl Float for f32 {}
impl Float for f64 {}

/// Formats a finite number like Java's `Float.toString` or `Double.toString`.
pub(crate) fn java_float<F: Float>(number: F) -> String {
    let size = number.into().abs();
    let is_plain = size == 0.0 || (1e-3..1e7).contains(&size);
    let shortest = if is_plain { format!("{number:?}") } else { format!("{number:E}") };
    // Java prints at least one digit after the point, and rounds a tie to even. Rust does so only with a precision.
    let fraction = shortest.split_once('.').map_or("0", |(_, rest)| rest);
    let digits = fraction.bytes().take_while(u8::is_ascii_digit).count();
    let rounded = if is_plain { format!("{number:.digits$?}") } else { format!("{number:.digits$E}") };
    if rounded.parse().ok() == Some(number) { rounded } else { shortest }
}

/// Parses the strings that represent the numbers that JSON lacks.
pub(crate) fn non_finite(text: &str) -> Option<f64> {
    match text {
        "NaN" => Some(f64::NAN),
        "Infinity" => Some(f64::INFINITY),
        "-Infinity" => Some(f64::NEG_INFINITY),
        _ => None,
    }
}

/// Returns as much of a text as an error message should show.
pub(crate) fn shorten(text: &str) -> &str {
    &text[..text.floor_char_boundary(100)]
}

/// Quotes the start of a text for an error message.
pub(crate) fn quote(text: &str) -> String {
    let shown = shorten(text);
    format!("{shown:?}{}", if shown.len() < text.len() { "..." } else { "" })
}

/// Describes a value for an error message.
pub(crate) fn describe(value: &Value) -> String {
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::String(text) => quote(text),
        Value::Array(_) => "an array".to_owned(),
        Value::Object(_) => "an object".to_owned(),
    }
}

/// Joins the first few items for an error message.
pub(crate) fn list<'a>(mut items: impl Iterator<Item = &'a str>) -> String {
    let shown = items.by_ref().take(10).collect::<Vec<_>>().join(", ");
    match items.count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// Returns the error for a value of the wrong type.
pub(crate) fn expected(what: &str, found: &Value) -> String {
    format!("expected {what}, found {}", describe(found))
}
