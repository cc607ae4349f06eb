//! The text of a schema as Confluent's registry stores it, which is how Jackson prints a tree with exact decimals.

use std::collections::HashMap;

use serde_json::{Number, Value};

use super::text;
use logbus_model::SortRows as _;

/// Maximum nesting of a schema's text. Each level of a value takes two levels in its schema.
const MAX_SCHEMA_DEPTH: usize = 256;

/// A JSON document. Unlike [`Value`], it keeps every digit of a number.
#[derive(Debug)]
pub(crate) enum Tree {
    /// A number, `true`, `false` or `null`, as it is printed.
    Literal(String),
    String(String),
    Array(Vec<Tree>),
    Object(Vec<(String, Tree)>),
}

/// The order in which the keys of an object are printed.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum KeyOrder {
    Original,
    /// By UTF-16 code units, as in Java.
    Sorted,
}

impl Tree {
    /// Parses a document. The error is a predicate, such as "is not valid JSON".
    pub fn parse(text: &str) -> Result<Tree, String> {
        let mut compact = Vec::with_capacity(text.len());
        text::compact(text.as_bytes(), MAX_SCHEMA_DEPTH, &mut compact)?;
        Reader { rest: &compact }.value()
    }

    /// Converts the document. A number beyond the range of `f64` becomes the nearest one within it.
    pub fn to_value(&self) -> Value {
        match self {
            Tree::Literal(text) => serde_json::from_str(text).unwrap_or_else(|_| {
                let nearest = if text.starts_with('-') { f64::MIN } else { f64::MAX };
                Number::from_f64(nearest).into()
            }),
            Tree::String(text) => Value::String(text.clone()),
            Tree::Array(items) => items.iter().map(Tree::to_value).collect(),
            Tree::Object(entries) => entries.iter().map(|(key, value)| (key.clone(), value.to_value())).collect(),
        }
    }

    /// Returns compact JSON.
    pub fn print(&self, order: KeyOrder) -> String {
        let mut out = String::new();
        self.write(order, &mut out);
        out
    }

    fn write(&self, order: KeyOrder, out: &mut String) {
        match self {
            Tree::Literal(text) => out.push_str(text),
            Tree::String(text) => write_string(text, out),
            Tree::Array(items) => {
                out.push('[');
                for (index, item) in items.iter().enumerate() {
                    out.push_str(if index == 0 { "" } else { "," });
                    item.write(order, out);
                }
                out.push(']');
            }
            Tree::Object(entries) => {
                let mut entries: Vec<_> = entries.iter().collect();
                if order == KeyOrder::Sorted {
                    entries.sort_rows_by(|a, b| a.0.encode_utf16().cmp(b.0.encode_utf16()));
                }
                out.push('{');
                for (index, (key, value)) in entries.into_iter().enumerate() {
                    out.push_str(if index == 0 { "" } else { "," });
                    write_string(key, out);
                    out.push(':');
                    value.write(order, out);
                }
                out.push('}');
            }
        }
    }
}

/// Writes a string. `serde_json` would write the hexadecimal digits of an escape in lower case.
fn write_string(text: &str, out: &mut String) {
    out.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            c if c < ' ' => out.push_str(&format!("\\u{:04X}", u32::from(c))),
            c => out.push(c),
        }
    }
    out.push('"');
}

/// A reader of JSON that is known to be valid, compact and of limited depth.
struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn eat(&mut self, byte: u8) -> bool {
        self.rest.strip_prefix(&[byte]).map(|rest| self.rest = rest).is_some()
    }

    fn take(&mut self, length: usize) -> &'a [u8] {
        let (token, rest) = self.rest.split_at(length);
        self.rest = rest;
        token
    }

    fn value(&mut self) -> Result<Tree, String> {
        if self.eat(b'{') {
            return self.object();
        }
        if self.eat(b'[') {
            let mut items = Vec::new();
            while !self.eat(b']') {
                items.push(self.value()?);
                self.eat(b',');
            }
            return Ok(Tree::Array(items));
        }
        if self.rest.starts_with(b"\"") { self.string().map(Tree::String) } else { self.literal().map(Tree::Literal) }
    }

    /// Reads an object after its opening brace. A repeated key keeps its first position and its last value.
    fn object(&mut self) -> Result<Tree, String> {
        let mut entries: Vec<(String, Tree)> = Vec::new();
        let mut positions = HashMap::new();
        while !self.eat(b'}') {
            let key = self.string()?;
            self.eat(b':');
            let value = self.value()?;
            let position = *positions.entry(key.clone()).or_insert(entries.len());
            match entries.get_mut(position) {
                Some(entry) => entry.1 = value,
                None => entries.push((key, value)),
            }
            self.eat(b',');
        }
        Ok(Tree::Object(entries))
    }

    fn string(&mut self) -> Result<String, String> {
        let token = self.take(text::string_length(self.rest));
        serde_json::from_slice(token).map_err(|_| {
            format!("has an unpaired surrogate in the string {}", text::excerpt(&String::from_utf8_lossy(token)))
        })
    }

    fn literal(&mut self) -> Result<String, String> {
        let length = self.rest.iter().position(|byte| b",]}".contains(byte)).unwrap_or(self.rest.len());
        let token = String::from_utf8_lossy(self.take(length));
        if token.starts_with(['t', 'f', 'n']) {
            return Ok(token.into_owned());
        }
        java_decimal(&token)
            .ok_or_else(|| format!("has a number whose exponent is too large: {}", text::excerpt(&token)))
    }
}

/// Formats a JSON number like Java's `BigDecimal.toString`: `1.50` stays, and `1e3` becomes `1E+3`.
fn java_decimal(number: &str) -> Option<String> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let scale = fraction.len() as i64 - i64::from(exponent.parse::<i32>().ok()?);
    let digits = format!("{whole}{fraction}");
    let (sign, digits) = match digits.trim_start_matches(['-', '0']) {
        "" => ("", "0"),
        digits => (if number.starts_with('-') { "-" } else { "" }, digits),
    };
    let exponent = digits.len() as i64 - 1 - scale;
    i32::try_from(exponent).ok()?;
    Some(if scale == 0 {
        format!("{sign}{digits}")
    } else if scale < 0 || exponent < -6 {
        let (first, rest) = digits.split_at(1);
        format!("{sign}{first}{}{rest}E{exponent:+}", if rest.is_empty() { "" } else { "." })
    } else if exponent < 0 {
        format!("{sign}0.{}{digits}", "0".repeat((-exponent - 1) as usize))
    } else {
        let (whole, fraction) = digits.split_at(exponent as usize + 1);
        format!("{sign}{whole}.{fraction}")
    })
}
