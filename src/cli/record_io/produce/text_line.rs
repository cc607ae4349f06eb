//! Splits a line of text into its key and its value.

use std::ops::Range;

use serde::de::IgnoredAny;

use super::{KeyAndValue, Sender};
use logbus_actions::ActionError;

impl Sender<'_> {
    /// Returns the key and the value, and the size of the line without its separator. A blank line has no key, so it is
    /// no record.
    #[inline]
    pub(super) fn split<'a>(
        &'a self,
        line: &'a [u8],
        number: u64,
    ) -> Result<Option<(KeyAndValue<'a>, usize)>, ActionError> {
        let Some(separator) = self.key_separator else {
            return Ok(Some(((self.key.map(str::as_bytes), self.unless_null(line)), line.len())));
        };

        match find_separator(line, separator) {
            Some(found) => {
                let fields = (self.unless_null(&line[..found.start]), self.unless_null(&line[found.end..]));
                Ok(Some((fields, line.len() - found.len())))
            }
            None if line.trim_ascii().is_empty() => Ok(None),
            None => Err(no_key(line, number, separator)),
        }
    }
}

/// Finds the first separator that is not inside a JSON key. `\t` means a tab, as in a template of `consume`, unless
/// the line has these two characters.
fn find_separator(line: &[u8], separator: &str) -> Option<Range<usize>> {
    // JSON on one line has no tab, so the most common separator needs no parser.
    let from = if matches!(line.first(), Some(b'{' | b'[' | b'"')) && separator != "\t" { json_len(line) } else { 0 };

    let find = |text: &str| {
        let at = from + memchr::memmem::find(&line[from..], text.as_bytes())?;
        Some(at..at + text.len())
    };
    find(separator).or_else(|| (separator == "\\t").then(|| find("\t"))?)
}

/// Returns the length of the JSON value at the start of a line, or 0.
fn json_len(line: &[u8]) -> usize {
    let mut values = serde_json::Deserializer::from_slice(line).into_iter::<IgnoredAny>();
    if values.next().is_some_and(|value| value.is_ok()) { values.byte_offset() } else { 0 }
}

#[cold]
fn no_key(line: &[u8], number: u64, separator: &str) -> ActionError {
    let shown: String = String::from_utf8_lossy(line).chars().take(60).collect();
    let place = if json_len(line) > 0 { "after the JSON in" } else { "in" };

    ActionError::failed(format!("line {number} has no key: separator `{separator}` not found {place} `{shown}`"))
        .with_hint("check --key-separator (-k), or use --key to give all records the same key")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key<'a>(line: &'a str, separator: &str) -> Option<&'a str> {
        find_separator(line.as_bytes(), separator).map(|found| &line[..found.start])
    }

    #[test]
    fn the_key_ends_at_the_first_separator() {
        assert_eq!(key("k:v:w", ":"), Some("k"));
        assert_eq!(key("k\tv", "\\t"), Some("k"));
        assert_eq!(key("[10:30] started", ":"), Some("[10"));
        assert_eq!(key("plain", ":"), None);
    }

    #[test]
    fn a_json_key_is_not_cut_inside_itself() {
        assert_eq!(key(r#"{"id":1}:{"v":2}"#, ":"), Some(r#"{"id":1}"#));
        assert_eq!(key(r#"{"a":{"b":1},"c":[1,2]},v"#, ","), Some(r#"{"a":{"b":1},"c":[1,2]}"#));
        assert_eq!(key(r#""urn:7":paid"#, ":"), Some(r#""urn:7""#));
        assert_eq!(key(r#"{"id":1}"#, ":"), None);
    }
}
