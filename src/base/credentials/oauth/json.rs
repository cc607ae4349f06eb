//! The encoding of tokens: JSON objects without duplicate members, in base64url.

use std::fmt;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use logbus_model::{base64_decode, base64_encode};

/// The members of an object.
pub type Object = Map<String, Value>;

/// Parses a JSON object. Duplicate members are rejected, because two parsers could interpret them differently.
///
/// # Errors
/// A description of the error that does not include the input.
pub fn object(bytes: &[u8]) -> Result<Object, String> {
    match serde_json::from_slice(bytes) {
        Ok(StrictValue(Value::Object(members))) => Ok(members),
        Ok(_) => Err("a JSON object is expected at the root".into()),
        Err(error) => Err(format!("invalid JSON: {error}")),
    }
}

/// Encodes bytes as base64url without padding.
pub fn base64_url(bytes: &[u8]) -> String {
    base64_encode(bytes).trim_end_matches('=').replace('+', "-").replace('/', "_")
}

/// Decodes base64url. Returns `None` for invalid input.
pub fn from_base64_url(text: &str) -> Option<Vec<u8>> {
    if text.contains(['+', '/']) {
        return None;
    }
    base64_decode(&text.replace('-', "+").replace('_', "/"))
}

struct StrictValue(Value);

impl<'de> Deserialize<'de> for StrictValue {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<StrictValue, D::Error> {
        input.deserialize_any(StrictVisitor)
    }
}

struct StrictVisitor;

impl<'de> Visitor<'de> for StrictVisitor {
    type Value = StrictValue;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_bool<E>(self, value: bool) -> Result<StrictValue, E> {
        Ok(StrictValue(value.into()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<StrictValue, E> {
        Ok(StrictValue(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<StrictValue, E> {
        Ok(StrictValue(value.into()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<StrictValue, E> {
        Ok(StrictValue(value.into()))
    }

    fn visit_str<E>(self, value: &str) -> Result<StrictValue, E> {
        Ok(StrictValue(value.into()))
    }

    fn visit_unit<E>(self) -> Result<StrictValue, E> {
        Ok(StrictValue(Value::Null))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut input: A) -> Result<StrictValue, A::Error> {
        let mut list = Vec::new();
        while let Some(StrictValue(value)) = input.next_element()? {
            list.push(value);
        }
        Ok(StrictValue(Value::Array(list)))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut input: A) -> Result<StrictValue, A::Error> {
        let mut members = Object::new();
        while let Some((name, StrictValue(value))) = input.next_entry::<String, StrictValue>()? {
            if members.insert(name, value).is_some() {
                return Err(A::Error::custom("duplicate member name"));
            }
        }
        Ok(StrictValue(Value::Object(members)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_duplicate_members_at_any_depth() {
        let read = object(br#"{"a":[1,-2,1.5,"x",null,true],"b":{"a":1}}"#).unwrap();
        assert_eq!(Value::Object(read).to_string(), r#"{"a":[1,-2,1.5,"x",null,true],"b":{"a":1}}"#);
        for text in [r#"{"a":1,"a":1}"#, r#"{"a":[{"b":1,"b":2}]}"#] {
            assert!(object(text.as_bytes()).unwrap_err().contains("duplicate member name"), "{text}");
        }
        assert!(object(b"[]").is_err() && object(b"").is_err() && object(b"{} {}").is_err());
        let deep = "[".repeat(100_000);
        assert!(object(format!("{{\"a\":{deep}").as_bytes()).is_err());
    }

    #[test]
    fn base64url_has_its_own_alphabet_and_no_padding() {
        assert_eq!(base64_url(&[0xfb, 0xff, 0xbf, 0]), "-_-_AA");
        assert_eq!(from_base64_url("-_-_AA"), Some(vec![0xfb, 0xff, 0xbf, 0]));
        assert_eq!(from_base64_url("+/+/"), None);
    }
}
