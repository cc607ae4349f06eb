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
    /// The name of the Protobuf message. A format other than Confluent's precedes it in parentheses, as in `(long)`.
    pub message: Option<String>,
}

impl SchemaInfo {
    /// Creates the description. The released struct cannot grow, so the format shares a field.
    pub(crate) fn new(
        id: Option<SchemaId>,
        kind: Option<SchemaType>,
        message: Option<String>,
        format: Option<Format>,
    ) -> SchemaInfo {
        let message = match format {
            Some(format) => Some(format!("({format}){}", message.unwrap_or_default())),
            None => message,
        };
        SchemaInfo { id, kind, message }
    }

    fn split(&self) -> (Option<&str>, Option<&str>) {
        let message = self.message.as_deref();
        match message.and_then(|text| text.strip_prefix('(')?.split_once(')')) {
            Some((format, message)) => (Some(format), Some(message).filter(|name| !name.is_empty())),
            None => (None, message),
        }
    }

    /// Returns the format, unless it is Confluent's framing or a bare payload of a schema file.
    #[doc(hidden)]
    pub fn format(&self) -> Option<Format> {
        self.split().0?.parse().ok()
    }

    /// Returns the language of the schema that describes the decoded JSON, if one does.
    #[doc(hidden)]
    pub fn schema_type(&self) -> Option<SchemaType> {
        self.kind.filter(|_| self.format().is_none_or(Format::has_type_of_schema))
    }

    pub(crate) fn message_name(&self) -> Option<&str> {
        self.split().1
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
            format: Option<&'a str>,
        }
        let (format, message) = self.split();
        Fields { id: self.id, kind: self.schema_type(), message, format }.serialize(serializer)
    }
}

impl std::fmt::Display for SchemaInfo {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let format = self.split().0;
        let kind = self.schema_type();
        match format {
            Some(format) if kind.is_none() && self.id.is_none() => return f.write_str(format),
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
