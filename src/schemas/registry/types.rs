//! The objects of the registry's API.

use std::fmt;
use std::str::FromStr;

use logbus_schema::SchemaType;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The identifier of a schema in a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum SchemaId {
    /// The number that the registry assigned.
    Id(i32),
    /// The hash of the schema.
    Guid(Guid),
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaId::Id(id) => id.fmt(f),
            SchemaId::Guid(guid) => guid.fmt(f),
        }
    }
}

/// The GUID of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Guid(pub [u8; 16]);

impl fmt::Display for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        uuid::Uuid::from_bytes(self.0).hyphenated().fmt(f)
    }
}

impl FromStr for Guid {
    type Err = String;

    fn from_str(text: &str) -> Result<Guid, String> {
        uuid::Uuid::parse_str(text).map(|uuid| Guid(uuid.into_bytes())).map_err(|_| format!("`{text}` is not a GUID"))
    }
}

impl Serialize for Guid {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A reference from one schema to a version of a subject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reference {
    /// The name under which the schema uses it: an Avro type, an import path, or the URL in a `$ref`.
    pub name: String,
    /// The subject.
    pub subject: String,
    /// The version. -1 selects the latest.
    #[serde(default = "latest")]
    pub version: i32,
}

const fn latest() -> i32 {
    -1
}

/// A schema's text, with everything else that makes it distinct.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Definition {
    /// The language.
    #[serde(default)]
    pub schema_type: SchemaType,
    /// The text.
    pub schema: String,
    /// The direct references.
    #[serde(default, deserialize_with = "null_as_empty", skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<Reference>,
    /// Tags and properties, which logbus does not interpret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    /// The rules of a data contract, which logbus does not run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<Value>,
}

fn null_as_empty<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<Reference>, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// A version of a subject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registered {
    /// The subject.
    pub subject: String,
    /// The version.
    pub version: i32,
    /// The schema ID.
    pub id: i32,
    /// The schema.
    #[serde(flatten)]
    pub definition: Definition,
}

/// The result of a compatibility check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Verdict {
    /// Whether the registry would accept the schema.
    pub is_compatible: bool,
    /// The reasons why it would not.
    #[serde(default)]
    pub messages: Vec<String>,
}

/// A setting that the registry has globally, and that a subject can override.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setting {
    /// The compatibility level.
    Compatibility,
    /// The mode, such as `READWRITE`.
    Mode,
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Setting::Mode { "mode" } else { "compatibility level" })
    }
}

/// A compatibility level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compatibility {
    /// Whether a new schema must read the data of earlier ones.
    pub backward: bool,
    /// Whether earlier schemas must read the data of a new one.
    pub forward: bool,
    /// Whether all earlier versions count, not only the latest.
    pub transitive: bool,
}

impl Compatibility {
    /// The names of all levels.
    pub const NAMES: [&str; 7] =
        ["BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE", "NONE"];
}

impl FromStr for Compatibility {
    type Err = String;

    fn from_str(name: &str) -> Result<Compatibility, String> {
        if !Compatibility::NAMES.contains(&name) {
            return Err(format!("unknown compatibility level {name}: expected {}", Compatibility::NAMES.join(", ")));
        }
        let checks = |direction| name.starts_with(direction) || name.starts_with("FULL");
        Ok(Compatibility {
            backward: checks("BACKWARD"),
            forward: checks("FORWARD"),
            transitive: name.ends_with("_TRANSITIVE"),
        })
    }
}
