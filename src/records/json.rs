//! Reads one level of JSON at a time. Values stay text, so that numbers keep their digits and repeated keys are seen.

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

/// One level of a JSON value.
pub enum Level<'a> {
    Object(Vec<(String, &'a RawValue)>),
    Array(Vec<&'a RawValue>),
    Scalar,
}

struct Members<'a>(Vec<(String, &'a RawValue)>);

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Members(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Members<'de>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Members<'de>, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}

/// Splits an object or an array into its members. Returns `None` if it is invalid.
pub fn level(text: &str) -> Option<Level<'_>> {
    match text.trim_start().bytes().next() {
        Some(b'{') => serde_json::from_str(text).ok().map(|Members(members)| Level::Object(members)),
        Some(b'[') => serde_json::from_str(text).ok().map(Level::Array),
        _ => Some(Level::Scalar),
    }
}

/// Returns whether JSON text equals what the user typed: a string without its quotes, or any other value as JSON.
pub fn equals(json: &str, typed: &str) -> bool {
    if json == typed {
        return true;
    }
    match json.bytes().next() {
        Some(b'"') if !json.contains('\\') => {
            json.get(1..json.len() - 1).is_some_and(|text| text == typed || is_same_decimal(text, typed))
        }
        Some(b'"') => serde_json::from_str::<String>(json).is_ok_and(|text| text == typed),
        Some(b'{' | b'[') if typed.starts_with(['{', '[']) => {
            let parse = |text| serde_json::from_str::<serde_json::Value>(text).ok();
            parse(json).is_some_and(|value| Some(value) == parse(typed))
        }
        // Two integers are compared as text, because long ones would be rounded to the same number.
        _ if [json, typed].iter().any(|text| text.contains(['.', 'e', 'E'])) => {
            json.parse::<f64>().is_ok_and(|number| typed.parse() == Ok(number))
        }
        _ => false,
    }
}

/// Decimals are decoded to strings, whose trailing zeros depend on the schema.
fn is_same_decimal(text: &str, typed: &str) -> bool {
    fn trimmed(number: &str) -> &str {
        if number.contains('.') { number.trim_end_matches('0').trim_end_matches('.') } else { number }
    }
    trimmed(text) == trimmed(typed) && text.parse::<f64>().is_ok()
}
