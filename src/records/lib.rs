//! The contents of records: decodes keys and values to JSON with their schemas, encodes JSON, masks fields, and
//! evaluates searches. Every frontend uses it, so they all show a record in the same way.

mod decoder;
mod encoder;
pub mod framing;
mod json;
mod literal;
mod mask;
mod path;
mod query;
mod schemas;
#[cfg(test)]
mod tests;
mod value;

pub use decoder::{Content, Decoder, Encoding, LocalSchema, SchemaInfo};
pub use encoder::Encoder;
pub use literal::Literal;
pub use mask::{MASK_CONFIG, Mask};
pub use path::FieldPath;
pub use query::{FieldCondition, Query, Search};
pub use value::TypedValue;

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The key.
    Key,
    /// The value.
    Value,
}

impl Part {
    /// Returns `key` or `value`.
    pub const fn name(self) -> &'static str {
        match self {
            Part::Key => "key",
            Part::Value => "value",
        }
    }

    /// Returns the subject for this part of a topic's records, by the default naming strategy.
    pub fn subject(self, topic: &str) -> String {
        format!("{topic}-{}", self.name())
    }
}
