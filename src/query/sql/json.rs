//! Reads parts of JSON text without building a tree. Every function validates the whole text.

mod plain;

use std::borrow::Cow;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::{Value, number};

/// The error for text that is not JSON, or not of the expected type.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NotJson;

/// Returns bytes as text, without a byte order mark.
pub(crate) fn text(bytes: &[u8]) -> Result<&str, NotJson> {
    str::from_utf8(logbus_model::text::without_mark(bytes)).map_err(|_| NotJson)
}

/// Returns whether the text is a JSON object or array.
pub(crate) fn is_container(text: &str) -> bool {
    text.trim_ascii_start().starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Calls `visit` with the JSON text of each member of an object for whose name `select` returns a key.
pub(crate) fn members<'a, K>(
    object: &'a str,
    select: impl Fn(&str) -> Option<K>,
    mut visit: impl FnMut(K, &'a str),
) -> Result<(), NotJson> {
    let mut visited = 0_usize;
    let visit_selected = |name: &str, value| {
        if let Some(key) = select(name) {
            visited += 1;
            visit(key, value);
        }
    };
    if plain::members(object, visit_selected).is_some() {
        return Ok(());
    }
    // The full parser starts over.
    let visit = |key, value| match visited.checked_sub(1) {
        Some(left) => visited = left,
        None => visit(key, value),
    };
    let mut deserializer = serde_json::Deserializer::from_str(object);
    deserializer.deserialize_map(Members { select, visit }).and_then(|()| deserializer.end()).map_err(|_| NotJson)
}

struct Members<S, V> {
    select: S,
    visit: V,
}

impl<'a, K, S: Fn(&str) -> Option<K>, V: FnMut(K, &'a str)> Visitor<'a> for Members<S, V> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut map: A) -> Result<(), A::Error> {
        while let Some(selected) = map.next_key_seed(Name(&self.select))? {
            match selected {
                Some(key) => (self.visit)(key, map.next_value::<&RawValue>()?.get()),
                None => map.next_value::<IgnoredAny>().map(drop)?,
            }
        }
        Ok(())
    }
}

/// Passes the name of a member to a function, without copying it.
struct Name<S>(S);

impl<'a, K, S: Fn(&str) -> Option<K>> DeserializeSeed<'a> for Name<S> {
    type Value = Option<K>;

    fn deserialize<D: Deserializer<'a>>(self, deserializer: D) -> Result<Option<K>, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl<K, S: Fn(&str) -> Option<K>> Visitor<'_> for Name<S> {
    type Value = Option<K>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E>(self, name: &str) -> Result<Option<K>, E> {
        Ok(self.0(name))
    }
}

/// Converts valid JSON to an SQL value. Objects and arrays stay JSON text.
pub(crate) fn to_value(json: &str) -> Value<'_> {
    match json.as_bytes() {
        [] | [b'n', ..] => Value::Null,
        [b't', ..] => Value::Integer(1),
        [b'f', ..] => Value::Integer(0),
        [b'"', inner @ .., b'"'] => {
            let unescaped = inner.contains(&b'\\').then(|| serde_json::from_str(json).ok()).flatten();
            Value::Text(unescaped.map_or(Cow::Borrowed(&json[1..=inner.len()]), Cow::Owned))
        }
        [b'{' | b'[', ..] => Value::Text(json.into()),
        _ => number::parse(json).unwrap_or(Value::Null),
    }
}

/// A step of a JSON path.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Member(String),
    /// An index into an array. A negative one counts from the end.
    Item(i64),
}

/// Parses a path in SQLite's syntax, such as `$.a."b.c"[0][#-1]`. Text without `$` is the name of a member.
pub(crate) fn parse_path(path: &str) -> Option<Vec<Step>> {
    let mut rest = match path.strip_prefix('$') {
        Some(rest) => rest,
        None if path.starts_with('[') && path.ends_with(']') => path,
        None => return Some(vec![Step::Member(path.to_owned())]),
    };
    let mut steps = Vec::new();
    while !rest.is_empty() {
        let (step, after) = if let Some(quoted) = rest.strip_prefix(".\"") {
            quoted.split_once('"').map(|(name, after)| (Step::Member(name.to_owned()), after))?
        } else if let Some(plain) = rest.strip_prefix('.') {
            let (name, after) = plain.split_at(plain.find(['.', '[']).unwrap_or(plain.len()));
            (Step::Member(Some(name).filter(|name| !name.is_empty())?.to_owned()), after)
        } else {
            let (index, after) = rest.strip_prefix('[')?.split_once(']')?;
            (Step::Item(index.trim_start_matches('#').parse().ok()?), after)
        };
        steps.push(step);
        rest = after;
    }
    Some(steps)
}

/// Parses a path as masks and searches write it, such as `card.number`. Returns `None` if it is only a name.
pub(crate) fn parse_short_path(path: &str) -> Option<Vec<Step>> {
    parse_path(&format!("$.{path}")).filter(|steps| steps.len() > 1 && !path.starts_with('$'))
}

/// Returns the JSON text at a path. Of members with the same name, the last one counts.
pub(crate) fn extract<'a>(json: &'a str, path: &[Step]) -> Result<Option<&'a str>, NotJson> {
    extract_through(json, path, &|_| None)
}

/// Like [`extract`], and looks inside an object that lacks a step if `wrapped` returns its contents.
pub(crate) fn extract_through<'a>(
    mut json: &'a str,
    mut path: &[Step],
    wrapped: &dyn Fn(&'a str) -> Option<&'a str>,
) -> Result<Option<&'a str>, NotJson> {
    let validated = |json| serde_json::from_str::<&RawValue>(json).map(RawValue::get).map_err(|_| NotJson);
    if path.is_empty() {
        return validated(json).map(Some);
    }
    let mut has_unwrapped = false;
    while let [step, rest @ ..] = path {
        let mut found = None;
        match (step, json.trim_ascii_start().as_bytes().first()) {
            (Step::Member(wanted), Some(b'{')) => {
                members(json, |name| (name == wanted).then_some(()), |(), value| found = Some(value))?;
            }
            (Step::Item(index), Some(b'[')) => {
                let items: Vec<&RawValue> = serde_json::from_str(json).map_err(|_| NotJson)?;
                let index = if *index < 0 { *index + items.len() as i64 } else { *index };
                found = usize::try_from(index).ok().and_then(|index| items.get(index)).map(|item| item.get());
            }
            _ => validated(json).map(drop)?,
        }
        // The wrappers of unions do not nest, so this also ends for hostile data.
        let is_inside = found.is_none() && !std::mem::replace(&mut has_unwrapped, true);
        match (found, is_inside.then(|| wrapped(json)).flatten()) {
            (Some(inner), _) => (json, path, has_unwrapped) = (inner, rest, false),
            (None, Some(inner)) => json = inner,
            (None, None) => return Ok(None),
        }
    }
    Ok(Some(json))
}

#[cfg(test)]
mod tests {
    use rusqlite::types::ValueRef;

    use super::*;

    const DOCUMENT: &str = r#" {"a":{"b.c":[1,2.5,"x\né",null,true]},"n":9223372036854775807,"":"","e":1e3}"#;

    #[test]
    fn each_member_is_visited_once_although_a_later_name_has_an_escape() {
        let mut found = Vec::new();
        members(r#"{"a":1,"\u0062":2}"#, |name| Some(name.to_owned()), |name, value| found.push((name, value)))
            .unwrap();
        assert_eq!(found, [("a".to_owned(), "1"), ("b".to_owned(), "2")]);
    }

    #[test]
    fn paths_give_the_results_of_sqlites_own_operator() {
        let sqlite = rusqlite::Connection::open_in_memory().unwrap();
        let items = (0..6).flat_map(|i| [format!(r#"$.a."b.c"[{i}]"#), format!(r#"$.a."b.c"[#-{}]"#, i + 1)]);
        for path in items.chain(["$.a", "n", "$.n.x", "$.e", "$.missing", "[0]", r#"$."""#].map(String::from)) {
            let ours = extract(DOCUMENT, &parse_path(&path).unwrap()).unwrap().map_or(Value::Null, to_value);
            let check = |row: &rusqlite::Row<'_>| {
                row.get_ref(0).map(|theirs| assert_eq!(ValueRef::from(&ours), theirs, "{path}"))
            };
            sqlite.query_row("SELECT ?1 ->> ?2", (DOCUMENT, &path), check).unwrap();
        }
    }

    #[test]
    fn a_truncated_document_gives_no_value_even_for_its_first_member() {
        for length in 0..DOCUMENT.len() {
            let Some(truncated) = DOCUMENT.get(..length) else { continue };
            assert_eq!(extract(truncated, &[Step::Member("a".into())]), Err(NotJson), "{truncated}");
        }
    }
}
