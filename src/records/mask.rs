//! Hides named fields of JSON keys and values, and headers with such names.

use logbus_client::{Properties, glob_matches};
use logbus_schema::MAX_DEPTH;
use serde_json::Value;

use crate::json::{Level, level};

/// The config with the fields to hide, separated by commas.
pub const MASK_CONFIG: &str = "logbus.mask.fields";
const HIDDEN: &str = "[hidden]";

/// The fields to hide. A pattern such as `card.number` or `*password*` matches the end of a field's path, in any case.
#[derive(Clone, Debug, Default)]
pub struct Mask {
    patterns: Vec<Vec<String>>,
}

impl Mask {
    /// The text in place of data that may have a hidden field, but cannot be parsed.
    pub const WITHHELD: &str = "[hidden, because its fields cannot be masked]";

    /// Reads [`MASK_CONFIG`].
    pub fn from_properties(properties: &Properties) -> Mask {
        let patterns = properties.get(MASK_CONFIG).unwrap_or_default().split(',').map(str::trim);
        let split = |pattern: &str| pattern.to_lowercase().split('.').map(str::to_owned).collect();
        Mask { patterns: patterns.filter(|pattern| !pattern.is_empty()).map(split).collect() }
    }

    /// Returns whether nothing is hidden.
    pub const fn is_empty(&self) -> bool {
        self.patterns.is_empty()
    }

    /// Returns the value of a header, or a placeholder if its name is hidden.
    pub fn header<'a>(&self, name: &[u8], value: &'a [u8]) -> &'a [u8] {
        let is_hidden = !self.is_empty() && self.hides(&segments(&String::from_utf8_lossy(name)));
        if is_hidden { HIDDEN.as_bytes() } else { value }
    }

    fn hides(&self, path: &[String]) -> bool {
        self.patterns.iter().any(|pattern| {
            pattern.len() <= path.len()
                && pattern.iter().rev().zip(path.iter().rev()).all(|(glob, name)| glob_matches(glob, name))
        })
    }

    /// Returns the masked data, or `None` if nothing in it is hidden.
    pub(crate) fn apply(&self, data: &[u8]) -> Option<Vec<u8>> {
        let data = data.strip_prefix(logbus_model::text::UTF8_MARK).unwrap_or(data).trim_ascii();
        if !data.starts_with(b"{") && !data.starts_with(b"[") {
            return None;
        }
        let mut masked = String::new();
        match str::from_utf8(data).ok().and_then(|text| self.write(text, 0, &mut Vec::new(), &mut masked)) {
            Some(has_hidden) => has_hidden.then(|| masked.into_bytes()),
            None => Some(Mask::WITHHELD.into()),
        }
    }

    /// Writes masked JSON, and returns whether it hid anything. Returns `None` if the JSON is invalid or too deep.
    fn write(&self, json: &str, depth: usize, path: &mut Vec<String>, out: &mut String) -> Option<bool> {
        let mut has_hidden = false;
        match level(json).filter(|_| depth <= MAX_DEPTH)? {
            Level::Scalar => out.push_str(json),
            Level::Array(items) => {
                out.push('[');
                for (index, item) in items.into_iter().enumerate() {
                    out.push_str(if index == 0 { "" } else { "," });
                    has_hidden |= self.write(item.get(), depth + 1, path, out)?;
                }
                out.push(']');
            }
            Level::Object(members) => {
                out.push('{');
                for (index, (name, value)) in members.into_iter().enumerate() {
                    let length = path.len();
                    path.extend(segments(&name));
                    out.push_str(&format!("{}{}:", if index == 0 { "" } else { "," }, Value::from(name)));
                    if self.hides(path) {
                        out.push_str(&Value::from(HIDDEN).to_string());
                        has_hidden = true;
                    } else {
                        has_hidden |= self.write(value.get(), depth + 1, path, out)?;
                    }
                    path.truncate(length);
                }
                out.push('}');
            }
        }
        Some(has_hidden)
    }
}

fn segments(name: &str) -> Vec<String> {
    name.to_lowercase().split('.').map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn masked(json: &str) -> Option<String> {
        let mask = Mask::from_properties(&Properties::parse(b"logbus.mask.fields=card.number, *password*").unwrap());
        mask.apply(json.as_bytes()).map(|bytes| String::from_utf8(bytes).unwrap())
    }

    #[test]
    fn hides_fields_at_any_depth_and_keeps_the_digits_of_others() {
        assert_eq!(
            masked(r#"{"a": [{"card": {"number": 1, "number": 2}}], "number": 1.10, "Old\u0050assword": {"b": 1}}"#)
                .unwrap(),
            r#"{"a":[{"card":{"number":"[hidden]","number":"[hidden]"}}],"number":1.10,"OldPassword":"[hidden]"}"#
        );
        assert_eq!(masked(r#"{"card.number": 1}"#).unwrap(), r#"{"card.number":"[hidden]"}"#);
        assert_eq!((masked(r#"{"number": 1}"#), masked("plain text")), (None, None));
    }

    #[test]
    fn withholds_json_that_it_cannot_read() {
        for json in [r#"{"password": "s3"#.to_owned(), format!("{}1{}", "[".repeat(200), "]".repeat(200))] {
            assert_eq!(masked(&json).unwrap(), Mask::WITHHELD);
        }
    }
}
