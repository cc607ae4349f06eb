//! Reads one level of JSON at a time. Values stay text, so that numbers keep their digits and repeated keys are seen.

use std::borrow::Cow;

use serde::de::{Deserialize, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;

/// One level of a JSON value.
pub(crate) enum Level<'a> {
    Object(Vec<(Cow<'a, str>, &'a RawValue)>),
    Array(Vec<&'a RawValue>),
    Scalar,
}

#[derive(serde::Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

struct Members<'a>(Vec<(Cow<'a, str>, &'a RawValue)>);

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
        while let Some((Name(name), value)) = map.next_entry()? {
            self.0.push((name, value));
        }
        Ok(self)
    }
}

/// Splits an object or an array into its members. Returns `None` if it is invalid.
pub(crate) fn level(text: &str) -> Option<Level<'_>> {
    match text.trim_start().bytes().next() {
        Some(b'{') => serde_json::from_str(text).ok().map(|Members(members)| Level::Object(members)),
        Some(b'[') => serde_json::from_str(text).ok().map(Level::Array),
        _ => Some(Level::Scalar),
    }
}

/// Calls `found` with each member of an object for whose name `select` returns something. Unlike [`level`], it allocates
/// nothing. Returns `None` if the object is invalid, possibly after some calls.
pub(crate) fn find_members<'a, T>(
    object: &'a str,
    select: impl Fn(&str) -> Option<T>,
    found: impl FnMut(T, &'a RawValue),
) -> Option<()> {
    let mut deserializer = serde_json::Deserializer::from_str(object);
    deserializer.deserialize_map(Finder { select, found }).and_then(|()| deserializer.end()).ok()
}

struct Finder<S, F> {
    select: S,
    found: F,
}

impl<'de, T, S: Fn(&str) -> Option<T>, F: FnMut(T, &'de RawValue)> Visitor<'de> for Finder<S, F> {
    type Value = ();

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<(), A::Error> {
        while let Some(selected) = map.next_key_seed(Selector(&self.select))? {
            match selected {
                Some(selected) => (self.found)(selected, map.next_value()?),
                None => _ = map.next_value::<IgnoredAny>()?,
            }
        }
        Ok(())
    }
}

/// Passes a name to a function without copying it.
struct Selector<S>(S);

impl<'de, T, S: Fn(&str) -> T> DeserializeSeed<'de> for Selector<S> {
    type Value = T;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<T, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl<T, S: Fn(&str) -> T> Visitor<'_> for Selector<S> {
    type Value = T;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E>(self, name: &str) -> Result<T, E> {
        Ok(self.0(name))
    }
}

/// Removes a byte order mark and surrounding whitespace.
pub(crate) fn trim(data: &[u8]) -> &[u8] {
    logbus_model::text::without_mark(data).trim_ascii()
}

/// Returns the text, if it starts like JSON that can contain fields.
pub(crate) fn document(data: &[u8]) -> Option<&str> {
    str::from_utf8(trim(data)).ok().filter(|text| text.starts_with(['{', '[', '"']))
}

/// Returns whether an object with a quoted name starts anywhere in the data, even an escaped one.
pub(crate) fn contains_object(data: &[u8]) -> bool {
    data.split(|byte| *byte == b'{').skip(1).any(|rest| matches!(rest.trim_ascii_start(), [b'"' | b'\'' | b'\\', ..]))
}

/// Returns the texts in double quotes that a colon follows, as the names in a fragment of JSON are.
pub(crate) fn member_names(data: &[u8]) -> impl Iterator<Item = Cow<'_, str>> {
    let pieces = || data.split(|byte| *byte == b'"');
    let names = pieces().zip(pieces().skip(1)).filter(|(_, after)| after.trim_ascii_start().starts_with(b":"));
    // In JSON that was in a string, backslashes precede the quotes.
    names.map(|(name, _)| {
        String::from_utf8_lossy(&name[..name.iter().rposition(|byte| *byte != b'\\').map_or(0, |at| at + 1)])
    })
}

/// Returns a copy in which each number beyond the range of doubles is the nearest double.
pub(crate) fn clamp_numbers(json: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(json.len());
    let mut rest = json;
    let mut in_string = false;
    while let Some(first) = rest.first() {
        let length = match first {
            b'\\' => rest.len().min(2),
            b'0'..=b'9' if !in_string => rest.iter().take_while(|byte| b"0123456789.eE+-".contains(byte)).count(),
            _ => 1,
        };
        in_string ^= *first == b'"';
        let (token, after) = rest.split_at(length);
        let is_too_large = str::from_utf8(token).is_ok_and(|text| text.parse() == Ok(f64::INFINITY));
        out.extend_from_slice(if is_too_large { b"1.7976931348623157e308" } else { token });
        rest = after;
    }
    out
}

/// Returns whether data is not text. Binary formats are often valid UTF-8, but have control characters.
pub(crate) fn is_binary(data: &[u8]) -> bool {
    data.iter().any(|byte| *byte < b' ' && !b"\t\n\r\x1b".contains(byte)) || str::from_utf8(data).is_err()
}
