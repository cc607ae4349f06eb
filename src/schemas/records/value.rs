//! A decoded value that keeps the type from its schema.

use logbus_model::base64_decode;
use logbus_schema::{Tag, Tags};
use serde_json::value::RawValue;

use crate::json::{Level, level};

/// Maximum nesting of JSON documents in strings. Each level copies the text, and can double its escapes.
pub(crate) const MAX_EMBEDDING: usize = 4;

/// A value in a JSON text, with the tags of that text. Numbers stay text, so they keep all their digits.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TypedValue<'a> {
    json: &'a str,
    /// The position of `json` in the whole text.
    position: usize,
    tags: &'a Tags,
}

impl<'a> TypedValue<'a> {
    /// Creates the root value from the results of [`crate::Decoder::decode_tagged`].
    pub const fn new(json: &'a str, tags: &'a Tags) -> TypedValue<'a> {
        TypedValue { json, position: 0, tags }
    }

    /// Returns the value as JSON.
    pub const fn json(self) -> &'a str {
        self.json
    }

    /// Returns the type, unless it is the one that the JSON shows.
    pub fn tag(self) -> Option<Tag> {
        self.tags.get(self.position)
    }

    /// Returns the value inside, if this is the wrapper of a union's branch.
    pub fn wrapped(self) -> Option<TypedValue<'a>> {
        self.tag().filter(|tag| *tag == Tag::Wrapper)?;
        let Level::Object(members) = level(self.json)? else { return None };
        members.last().map(|(_, inner)| self.child(inner))
    }

    /// Returns a member or an item, which must be a slice of this value's JSON.
    pub(crate) fn child(self, child: &'a RawValue) -> TypedValue<'a> {
        let json = child.get();
        TypedValue { json, position: self.position + (json.as_ptr().addr() - self.json.as_ptr().addr()), ..self }
    }

    /// Returns the content of a string or of bytes.
    pub(crate) fn content(self) -> Option<Vec<u8>> {
        let text: String = self.json.starts_with('"').then(|| serde_json::from_str(self.json).ok())??;
        if self.tag() == Some(Tag::Bytes) { base64_decode(&text) } else { Some(text.into_bytes()) }
    }
}
