//! The contents of records: decodes keys and values to JSON with their formats and schemas, encodes JSON, masks fields, and
//! evaluates searches. Every frontend uses it, so they all show a record in the same way.

mod cache;
mod decimal;
mod decoder;
mod encoder;
mod format;
pub mod framing;
mod header;
mod info;
mod json;
mod literal;
mod mask;
mod operator;
mod path;
mod query;
mod replay;
mod schemas;
mod source;
#[cfg(test)]
mod tests;
mod value;

pub use decimal::Decimal;
pub use decoder::{Content, Decoder, Encoding, LocalSchema};
pub use encoder::Encoder;
pub use format::scalar::{parse_hex, write_hex};
pub use format::{FORMAT_CONFIGS, Format, FormatRules};
pub use header::header_number;
pub use info::SchemaInfo;
pub use literal::Literal;
pub use logbus_schema::Tags;
pub use mask::{MASK_CONFIG, Mask};
pub(crate) use path::FieldPath;
pub use query::{FieldCondition, Query, Search};
pub use replay::{Original, checksum};
pub use schemas::Ownership;
pub use source::{ORIGIN_HEADERS, Source};
pub(crate) use value::TypedValue;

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
