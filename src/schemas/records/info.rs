//! Describes the schema and the format with which a key or value was read.

use logbus_registry::SchemaId;
use logbus_schema::SchemaType;
use serde::{Serialize, Serializer};

use crate::Format;

/// The schema of a key or value, as output formats show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaInfo {
    /// The ID in the record. A bare payload has none.
    pub id: Option<SchemaId>,
    /// The language, if the payload was decoded. It is JSON for a format that no schema describes, such as `long`.
    pub kind: Option<SchemaType>,
    /// The name of the Protobuf message.
    pub message: Option<String>,
    /// The format, unless it is Confluent's framing or a bare payload of a schema file.
    pub format: Option<Format>,
}

impl SchemaInfo {
    /// Returns the language of the schema that describes the decoded JSON, if one does.
    pub fn schema_type(&self) -> Option<SchemaType> {
        self.kind.filter(|_| self.format.is_none_or(Format::has_type_of_schema))
    }
}

impl Serialize for SchemaInfo {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Fields<'a> {
            #[serde(flatten)]
            id: Option<SchemaId>,
            #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
            kind: Option<SchemaType>,
            #[serde(skip_serializing_if = "Option::is_none")]
            message: Option<&'a str>,
            #[serde(skip_serializing_if = "Option::is_none")]
            format: Option<String>,
        }
        let message = self.message.as_deref();
        let format = self.format.map(|format| format.to_string());
        Fields { id: self.id, kind: self.schema_type(), message, format }.serialize(serializer)
    }
}

impl std::fmt::Display for SchemaInfo {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let kind = self.schema_type();
        match self.format {
            Some(format) if kind.is_none() && self.id.is_none() => return write!(f, "{format}"),
            Some(format) => write!(f, "{format}, ")?,
            None => {}
        }
        match (kind, self.id) {
            (Some(kind), Some(id)) => write!(f, "{kind} schema {id}"),
            (Some(kind), None) => write!(f, "{kind} schema"),
            (None, Some(id)) => write!(f, "schema {id}"),
            (None, None) => f.write_str("schema file"),
        }
    }
}
