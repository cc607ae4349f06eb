//! Hides named fields of keys, values and headers, and withholds data whose fields cannot be inspected.

mod patterns;

use std::borrow::Cow;

use logbus_client::Properties;
use logbus_model::base64_encode;
use logbus_schema::{MAX_DEPTH, Tag, Tags};
use serde_json::Value;

use self::patterns::{Patterns, Progress};
use crate::Part;
use crate::framing::{Frame, header_name};
use crate::json::{Level, contains_object, document, is_binary, level, member_names, trim};
use crate::value::{MAX_EMBEDDING, TypedValue};

/// The config with the fields to hide, separated by commas.
pub const MASK_CONFIG: &str = "logbus.mask.fields";
const HIDDEN: &str = "[hidden]";

/// The fields to hide. A pattern such as `card.number` or `*password*` matches the end of a field's path, in any case.
#[derive(Clone, Debug, Default)]
pub struct Mask {
    patterns: Patterns,
}

impl Mask {
    /// The text in place of data that may have a hidden field, but cannot be parsed.
    pub(crate) const WITHHELD: &str = "[hidden, because its fields cannot be masked]";

    /// Reads [`MASK_CONFIG`]. If it cannot be parsed, every field is hidden.
    pub fn from_properties(properties: &Properties) -> Mask {
        Mask::try_from_properties(properties).unwrap_or_else(|_| Mask { patterns: Patterns::everything() })
    }

    /// Reads [`MASK_CONFIG`], and fails if it cannot be parsed.
    pub fn try_from_properties(properties: &Properties) -> Result<Mask, String> {
        Mask::parse(MASK_CONFIG, properties.get(MASK_CONFIG).unwrap_or_default())
    }

    /// Parses patterns that are separated by commas. The error names `config`.
    pub fn parse(config: &str, list: &str) -> Result<Mask, String> {
        Patterns::parse(list).map(|patterns| Mask { patterns }).map_err(|cause| format!("invalid {config}: {cause}"))
    }

    /// Returns whether nothing is hidden.
    pub const fn is_empty(&self) -> bool {
        self.patterns.is_empty()
    }

    /// Returns the masked value of a header. Its name is the start of the path of any field in it.
    pub fn apply_to_header<'a>(&self, name: &[u8], value: &'a [u8]) -> Cow<'a, [u8]> {
        if self.is_empty() {
            return value.into();
        }
        let Some(progress) = self.patterns.enter_field(&Progress::new(), &String::from_utf8_lossy(name)) else {
            return HIDDEN.as_bytes().into();
        };
        let is_schema_id =
            [Part::Key, Part::Value].map(header_name).contains(&name) && Frame::find(&[], Some(value)).is_some();
        if is_binary(value) && !has_size_of_number(value) && !is_schema_id {
            return Mask::WITHHELD.as_bytes().into();
        }
        self.apply_to_text(value, &progress, 0, 0).map_or(value.into(), |masked| masked.into_bytes().into())
    }

    /// Masks a key or value without a schema. Returns `None` if nothing in it is hidden.
    pub(crate) fn apply_to_plain(&self, part: Part, data: &[u8]) -> Option<String> {
        if is_binary(data) {
            return (part == Part::Value || !has_size_of_number(data)).then(|| Mask::WITHHELD.to_owned());
        }
        if matches!(trim(data), [b'{' | b'[', ..]) {
            return self
                .rewrite(data, &mut Tags::default(), &Progress::new(), 0, 0)
                .unwrap_or_else(|Unreadable| Some(Mask::WITHHELD.to_owned()));
        }
        self.apply_to_text(data, &Progress::new(), 0, 0)
    }

    /// Masks decoded JSON, and updates its tags. Returns `None` if nothing in it is hidden.
    pub(crate) fn apply_to_decoded(&self, json: &[u8], tags: &mut Tags) -> Option<String> {
        self.rewrite(json, tags, &Progress::new(), 0, 0).unwrap_or_else(|Unreadable| {
            tags.truncate(0);
            Some(Value::from(Mask::WITHHELD).to_string())
        })
    }

    /// Returns whether JSON or text is what this mask puts in place of data.
    pub(crate) fn is_placeholder(&self, json: &str) -> bool {
        !self.is_empty() && [HIDDEN, Mask::WITHHELD].contains(&json.trim_matches('"'))
    }

    /// Returns whether JSON has a placeholder of this mask at any depth.
    pub(crate) fn has_placeholder(&self, json: &str) -> bool {
        !self.is_empty() && (json.contains(HIDDEN) || json.contains(Mask::WITHHELD))
    }

    /// Masks text that may be JSON, and withholds it if it contains JSON that cannot be parsed.
    fn apply_to_text(&self, text: &[u8], progress: &Progress, depth: usize, embedding: usize) -> Option<String> {
        let withheld = || Mask::WITHHELD.to_owned();
        let rewritten = match document(text) {
            Some(_) if embedding > MAX_EMBEDDING || depth > MAX_DEPTH => return Some(withheld()),
            Some(json) if serde_json::from_str::<serde::de::IgnoredAny>(json).is_ok() => {
                self.rewrite(text, &mut Tags::default(), progress, depth, embedding)
            }
            _ => {
                let has_fields = contains_object(text) || member_names(text).any(|name| self.patterns.may_hide(&name));
                return (has_fields || is_printable_protobuf(text)).then(withheld);
            }
        };
        rewritten.unwrap_or_else(|Unreadable| Some(withheld()))
    }

    fn rewrite(
        &self,
        json: &[u8],
        tags: &mut Tags,
        progress: &Progress,
        depth: usize,
        embedding: usize,
    ) -> Result<Option<String>, Unreadable> {
        let json = str::from_utf8(trim(json)).map_err(|_| Unreadable)?;
        let mut writer =
            Writer { mask: self, out: String::new(), tags: tags.empty_like(), embedding, has_hidden: false };
        writer.write(TypedValue::new(json, tags), progress, depth)?;
        if writer.has_hidden {
            *tags = writer.tags;
        }
        Ok(writer.has_hidden.then_some(writer.out))
    }
}

/// Returns whether one of Kafka's serializers for booleans and numbers may have written the data.
const fn has_size_of_number(data: &[u8]) -> bool {
    matches!(data.len(), 1 | 2 | 4 | 8)
}

/// Returns whether text is a whole Protobuf message whose first field is a string or a message. Its tag is a line feed,
/// whereas the other printable tags are letters and digits that start ordinary text.
fn is_printable_protobuf(mut data: &[u8]) -> bool {
    let starts_with_first_field = data.starts_with(b"\n");
    while let (true, [tag, next, rest @ ..]) = (starts_with_first_field, data) {
        let length = match tag & 7 {
            0 => 0,
            1 => 7,
            2 => usize::from(*next),
            5 => 3,
            _ => return false,
        };
        let Some(after) = rest.get(length..) else { return false };
        data = after;
    }
    starts_with_first_field && data.is_empty()
}

/// The JSON is invalid or too deep.
struct Unreadable;

/// Writes the masked copy of one JSON document.
struct Writer<'a> {
    mask: &'a Mask,
    out: String,
    tags: Tags,
    /// The number of strings that the document is nested in.
    embedding: usize,
    has_hidden: bool,
}

impl Writer<'_> {
    fn write(&mut self, value: TypedValue<'_>, progress: &Progress, depth: usize) -> Result<(), Unreadable> {
        let level = level(value.json()).filter(|_| depth <= MAX_DEPTH).ok_or(Unreadable)?;
        let tag = value.tag();
        if let Some(tag) = tag {
            self.tags.push(self.out.len(), tag);
        }
        match level {
            Level::Scalar => match self.masked_scalar(value, progress, depth) {
                Some(masked) => self.replace(&masked),
                None => self.out.push_str(value.json()),
            },
            Level::Array(items) => {
                self.out.push('[');
                for (index, item) in items.into_iter().enumerate() {
                    self.out.extend((index > 0).then_some(','));
                    self.write(value.child(item), progress, depth + 1)?;
                }
                self.out.push(']');
            }
            Level::Object(members) => {
                let enter = match members.len() {
                    _ if tag == Some(Tag::Wrapper) => Patterns::enter_branch,
                    1 => Patterns::enter_only_member,
                    _ => Patterns::enter_field,
                };
                self.out.push('{');
                for (index, (name, member)) in members.into_iter().enumerate() {
                    self.out.extend((index > 0).then_some(','));
                    // A map whose keys are records has JSON in its names.
                    match self.mask.apply_to_text(name.as_bytes(), progress, depth, self.embedding + 1) {
                        Some(masked) => self.replace(&masked),
                        None => self.string(&name),
                    }
                    self.out.push(':');
                    match enter(&self.mask.patterns, progress, &name) {
                        Some(progress) => self.write(value.child(member), &progress, depth + 1)?,
                        None => self.replace(HIDDEN),
                    }
                }
                self.out.push('}');
            }
        }
        Ok(())
    }

    /// Returns the string that replaces a scalar, if the scalar has hidden fields in it or may have.
    fn masked_scalar(&self, value: TypedValue<'_>, progress: &Progress, depth: usize) -> Option<String> {
        let content = match value.tag() {
            Some(Tag::Opaque) => None,
            Some(Tag::Bytes) => value.content(),
            // An object in a string needs a brace, which may be escaped.
            _ if value.json().contains(['{', '\\']) => value.content(),
            _ => return None,
        };
        let Some(content) = content else { return Some(Mask::WITHHELD.to_owned()) };
        let masked = self.mask.apply_to_text(&content, progress, depth, self.embedding + 1)?;
        let is_bytes = value.tag() == Some(Tag::Bytes) && masked != Mask::WITHHELD;
        Some(if is_bytes { base64_encode(masked.as_bytes()) } else { masked })
    }

    fn replace(&mut self, text: &str) {
        self.has_hidden = true;
        self.string(text);
    }

    fn string(&mut self, text: &str) {
        self.out.push_str(&Value::from(text).to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn masked(json: &str) -> Option<String> {
        let mask = Mask::from_properties(&Properties::parse(b"logbus.mask.fields=card.number, *password*").unwrap());
        mask.apply_to_plain(Part::Value, json.as_bytes())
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
    fn an_object_with_one_member_may_be_the_wrapper_of_a_union() {
        for json in [
            r#"{"card":{"com.x.Debit":{"number":"hunter2"}}}"#,
            r#"{"card":{"string":"{\"number\":\"hunter2\"}"}}"#,
            r#"{"card":{"array":[{"Debit":{"number":{"string":"hunter2"},"cvc":1}}]}}"#,
        ] {
            assert!(masked(json).is_some_and(|json| json.contains(HIDDEN) && !json.contains("hunter2")), "{json}");
        }
        assert_eq!(masked(r#"{"card":{"id":1,"bank":{"number":2}}}"#), None);
    }

    #[test]
    fn withholds_fragments_with_a_hidden_name_and_printable_protobuf() {
        for text in [
            r#""password":"hunter2"}"#,
            r#"1, "number" : "hunter2"}}"#,
            r#"{"log":"cut off: \"password\":\"hunter2\"}"}"#,
            r#"\"password\":\"hunter2\"}"#,
            "\n\thunter2!! 7",
        ] {
            assert!(masked(text).is_some_and(|text| text.contains(Mask::WITHHELD)), "{text}");
        }
        assert_eq!((masked(r#"Get "http://shop": timeout"#), masked("\nplain text")), (None, None));
    }

    #[test]
    fn withholds_json_that_it_cannot_read() {
        for json in [r#"{"password": "s3"#.to_owned(), format!("{}1{}", "[".repeat(200), "]".repeat(200))] {
            assert_eq!(masked(&json).unwrap(), Mask::WITHHELD);
        }
    }
}
