//! The conditions of a record search.

use logbus_schema::MAX_DEPTH;
use logbus_wire::batch::Record;
use regex::bytes::{Regex, RegexBuilder};

use crate::json::{Level, equals, level};
use crate::{Decoder, Encoding, Part};

/// Conditions that a record must all meet. They apply to what the user sees, so a search reveals no masked field.
#[derive(Clone, Debug, Default)]
pub struct Query {
    /// The key.
    pub key: Option<String>,
    /// Headers, as names and values.
    pub headers: Vec<(String, String)>,
    /// Patterns that must each match in the key, the value or a header value.
    pub patterns: Vec<Regex>,
    /// Fields of a JSON value, as paths and values.
    pub fields: Vec<(String, String)>,
}

impl Query {
    /// Returns whether every record matches.
    pub const fn is_empty(&self) -> bool {
        self.key.is_none() && self.headers.is_empty() && self.patterns.is_empty() && self.fields.is_empty()
    }

    /// Compiles a regular expression, with an error of one line.
    pub fn pattern(text: &str) -> Result<Regex, String> {
        Regex::new(text).map_err(|error| {
            let error = error.to_string();
            let cause = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
            format!("invalid regular expression `{text}`: {cause}")
        })
    }

    /// Parses `PATH=VALUE`.
    pub fn field(text: &str) -> Result<(String, String), String> {
        match text.split_once('=') {
            Some((path, _)) if path.ends_with(['!', '<', '>']) => {
                Err(format!("`{text}`: a field can only be compared with ="))
            }
            Some((path, value)) if !path.trim().is_empty() => Ok((path.trim().to_owned(), value.to_owned())),
            _ => Err(format!("expected PATH=VALUE, got `{text}`")),
        }
    }

    /// Returns whether a record matches. It decodes only what it must.
    pub fn matches(&self, decoder: &Decoder, topic: &str, record: &Record<'_>, buffer: &mut Vec<u8>) -> bool {
        let headers = || record.headers.map(|h| (h.key, decoder.mask().header(h.key, h.value.unwrap_or_default())));
        if !self.headers.iter().all(|(name, value)| headers().any(|each| each == (name.as_bytes(), value.as_bytes()))) {
            return false;
        }
        let mut key_buffer = Vec::new();
        let key = record.key.filter(|_| self.key.is_some() || !self.patterns.is_empty());
        let key = key.map(|key| decoder.decode(topic, Part::Key, key, record.headers, &mut key_buffer));
        if let Some(wanted) = &self.key {
            let is_equal = key.as_ref().is_some_and(|key| match key.encoding {
                Encoding::Decoded(_) => str::from_utf8(key.bytes).is_ok_and(|json| equals(json, wanted)),
                _ => key.bytes == wanted.as_bytes(),
            });
            if !is_equal {
                return false;
            }
        }
        if self.patterns.is_empty() && self.fields.is_empty() {
            return true;
        }
        let value = record.value.map(|value| decoder.decode(topic, Part::Value, value, record.headers, buffer).bytes);
        let texts =
            || value.into_iter().chain(key.as_ref().map(|key| key.bytes)).chain(headers().map(|(_, value)| value));
        let json = || str::from_utf8(value?).ok();
        self.patterns.iter().all(|pattern| texts().any(|text| pattern.is_match(text)))
            && self.fields.iter().all(|(path, wanted)| json().is_some_and(|json| has_field(json, path, wanted, 0)))
    }
}

/// Returns whether the field at a path such as `items[0].sku` has a value. Without an index, any item of an array counts.
fn has_field(json: &str, path: &str, wanted: &str, depth: usize) -> bool {
    let path = path.strip_prefix('.').unwrap_or(path);
    if path.is_empty() && equals(json, wanted) {
        return true;
    }
    match level(json).filter(|_| depth < MAX_DEPTH) {
        Some(Level::Object(members)) => members.iter().any(|(name, value)| {
            // A name may itself contain dots.
            let rest = path.strip_prefix(name.as_str()).filter(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
            rest.is_some_and(|rest| !path.is_empty() && has_field(value.get(), rest, wanted, depth + 1))
        }),
        Some(Level::Array(items)) => match path.strip_prefix('[').and_then(|path| path.split_once(']')) {
            Some(("", rest)) => items.iter().any(|item| has_field(item.get(), rest, wanted, depth + 1)),
            Some((index, rest)) => {
                let item = index.parse().ok().and_then(|index: usize| items.get(index));
                item.is_some_and(|item| has_field(item.get(), rest, wanted, depth + 1))
            }
            None => items.iter().any(|item| has_field(item.get(), path, wanted, depth + 1)),
        },
        Some(Level::Scalar) | None => false,
    }
}

/// A search as it is typed in `top` and in the console.
#[derive(Clone, Debug, Default)]
pub struct Search {
    /// The conditions.
    pub query: Query,
    /// The position to start at.
    pub from: Option<String>,
    /// The position to stop before.
    pub until: Option<String>,
}

impl Search {
    /// Parses words such as `key:K`, `header:NAME=VALUE`, `field:PATH=VALUE`, `grep:REGEX`, `from:POSITION` and
    /// `until:POSITION`. Any other word is text to find, in any case. Quotes keep spaces in a word.
    pub fn parse(line: &str) -> Result<Search, String> {
        let mut search = Search::default();
        for word in words(line)? {
            let pair = |text: &str| {
                let (name, value) =
                    text.split_once('=').ok_or(format!("`{word}` needs the form NAME=VALUE after the colon"))?;
                Ok::<_, String>((name.to_owned(), value.to_owned()))
            };
            match word.split_once(':') {
                Some(("key", _)) if search.query.key.is_some() => return Err("a search has only one key".to_owned()),
                Some(("key", key)) => search.query.key = Some(key.to_owned()),
                Some(("header", text)) => search.query.headers.push(pair(text)?),
                Some(("field", text)) => search.query.fields.push(Query::field(text)?),
                Some(("grep", text)) => search.query.patterns.push(Query::pattern(text)?),
                Some(("from", text)) => search.from = Some(text.to_owned()),
                Some(("until", text)) => search.until = Some(text.to_owned()),
                _ => {
                    let text = RegexBuilder::new(&regex::escape(&word)).case_insensitive(true).build();
                    search.query.patterns.push(text.map_err(|_| "the search text is too long")?);
                }
            }
        }
        Ok(search)
    }
}

/// Splits at spaces. A quote counts only at the start of a word or of its value, so that JSON can be typed as it is.
fn words(line: &str) -> Result<Vec<String>, String> {
    let (mut words, mut rest) = (Vec::new(), line.trim_start());
    while !rest.is_empty() {
        let end = rest.find(char::is_whitespace).unwrap_or(rest.len());
        let quote = rest[..end].find(['"', '\'']).filter(|at| *at == 0 || rest[..*at].ends_with([':', '=']));
        let (word, after) = match quote {
            Some(at) => {
                let (quoted, after) = rest[at + 1..].split_once(&rest[at..=at]).ok_or("a quote is not closed")?;
                (format!("{}{quoted}", &rest[..at]), after)
            }
            None => (rest[..end].to_owned(), &rest[end..]),
        };
        words.push(word);
        rest = after.trim_start();
    }
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::{Offset, TimestampMs};
    use logbus_wire::batch::Headers;

    const VALUE: &str = r#"{"id": 9007199254740993, "price": 12.0, "decimal": "1.50", "to": "New York", "a.b": null, "tags": ["x", "y"],
        "items": [{"sku": "A\"1"}, {"sku": "B"}]}"#;

    fn finds(line: &str) -> bool {
        let record = Record {
            offset: Offset(0),
            timestamp: TimestampMs(0),
            offset_delta: 0,
            attributes: 0,
            key: Some(b"order-1"),
            value: Some(VALUE.as_bytes()),
            headers: Headers::default(),
            size_in_bytes: 0,
        };
        Search::parse(line).unwrap().query.matches(&Decoder::default(), "t", &record, &mut Vec::new())
    }

    #[test]
    fn finds_keys_fields_and_text() {
        for line in [
            "key:order-1",
            "field:id=9007199254740993 field:price=12 field:decimal=1.5",
            "field:to='New York' \"new york\" ORDER",
            "field:a.b=null field:tags=y field:.tags[0]=x",
            "field:items.sku=B field:items[].sku=A\"1",
            r#"grep:^order-\d$ field:items[1]={"sku":"B"}"#,
        ] {
            assert!(finds(line), "{line}");
        }
    }

    #[test]
    fn every_condition_must_hold_exactly() {
        for line in [
            "key:order",
            "field:id=9007199254740992",
            "field:items[0].sku=B",
            "field:sku=B",
            "york boston",
            "header:a=b",
        ] {
            assert!(!finds(line), "{line}");
        }
    }

    #[test]
    fn an_invalid_search_names_the_mistake() {
        for (line, cause) in [
            ("field:id", "PATH=VALUE"),
            ("field:id!=1", "only be compared with ="),
            ("grep:(", "unclosed group"),
            ("'a b", "quote"),
        ] {
            assert!(Search::parse(line).unwrap_err().contains(cause), "{line}");
        }
    }
}
