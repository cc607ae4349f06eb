//! The keys and values of `_schemas`, in Confluent's format.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::content::{Content, Guid, Reference};
use crate::contract::{Metadata, RuleSet};
use logbus_schema::SchemaType;

/// The key of the checkpoint, which ends every batch that logbus writes.
///
/// Other registries parse it as their own no-op, and ignore its value. The space makes it a different key for the log
/// cleaner, so that their no-ops, which are tombstones, do not remove it.
pub(crate) const CHECKPOINT_KEY: &[u8] = br#"{"keytype":"NOOP", "magic":0}"#;

/// The value of the checkpoint.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Checkpoint {
    /// The highest id ever assigned, for each context whose schemas might no longer show it.
    pub highest_ids: BTreeMap<String, i32>,
}

/// A record's key. A string is a scope (see [`crate::subject`]), except for the name of a context.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Key {
    Schema { subject: String, version: i32 },
    Config(String),
    Mode(String),
    DeleteSubject(String),
    ClearSubject(String),
    Context(String),
}

/// A record to append. No value means a tombstone.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub key: Key,
    pub value: Option<Value>,
}

/// The fields of a key that any registry wrote.
#[derive(Deserialize)]
pub(crate) struct KeyFields {
    keytype: String,
    subject: Option<String>,
    version: Option<i32>,
    context: Option<String>,
    /// The offset at which Redpanda expected to write the record.
    pub seq: Option<i64>,
}

impl KeyFields {
    /// Returns the key, or `None` for a type that has no effect on this registry.
    pub fn into_key(self) -> Result<Option<Key>, String> {
        let subject = self.subject.unwrap_or_default();
        Ok(Some(match self.keytype.as_str() {
            "SCHEMA" => Key::Schema { subject, version: self.version.ok_or("the key has no version")? },
            "CONFIG" => Key::Config(subject),
            "MODE" => Key::Mode(subject),
            "DELETE_SUBJECT" => Key::DeleteSubject(subject),
            "CLEAR_SUBJECT" => Key::ClearSubject(subject),
            "CONTEXT" => Key::Context(self.context.ok_or("the key has no context")?),
            "NOOP" | "ASSOC" => return Ok(None),
            other => return Err(format!("the key type {other:?} is unknown")),
        }))
    }
}

impl Key {
    /// Encodes the key with the same bytes as Confluent's registry, because compaction compares bytes.
    pub fn encode(&self) -> Vec<u8> {
        let (keytype, scope) = match self {
            Key::Schema { subject, version } => {
                let subject = Value::from(subject.as_str());
                return format!(r#"{{"keytype":"SCHEMA","subject":{subject},"version":{version},"magic":1}}"#).into();
            }
            Key::Context(name) => {
                let key = json!({ "keytype": "CONTEXT", "tenant": "default", "context": name, "magic": 0 });
                return key.to_string().into();
            }
            Key::Config(scope) => ("CONFIG", scope),
            Key::Mode(scope) => ("MODE", scope),
            Key::DeleteSubject(scope) => ("DELETE_SUBJECT", scope),
            Key::ClearSubject(scope) => ("CLEAR_SUBJECT", scope),
        };
        let key = match scope.as_str() {
            "" => json!({ "keytype": keytype, "magic": 0 }),
            subject => json!({ "keytype": keytype, "subject": subject, "magic": 0 }),
        };
        key.to_string().into()
    }
}

impl Change {
    /// Creates the record that removes a key.
    pub const fn tombstone(key: Key) -> Change {
        Change { key, value: None }
    }

    /// Creates the record of a version.
    pub fn schema(subject: &str, version: i32, id: i32, content: &Content, deleted: bool, unknown: &Fields) -> Change {
        let mut fields = Fields::new();
        fields.extend([("subject".into(), subject.into()), ("version".into(), version.into())]);
        fields.insert("id".into(), id.into());
        content.write(&mut fields);
        fields.insert("deleted".into(), deleted.into());
        fields.extend(unknown.clone());
        Change { key: Key::Schema { subject: subject.to_owned(), version }, value: Some(fields.into()) }
    }

    /// Creates the record of a config or a mode. `key` is [`Key::Config`] or [`Key::Mode`].
    pub fn setting(key: fn(String) -> Key, scope: &str, settings: Fields) -> Change {
        let subject = (!scope.is_empty()).then(|| ("subject".to_owned(), scope.into()));
        Change { key: key(scope.to_owned()), value: Some(subject.into_iter().chain(settings).collect()) }
    }
}

/// The fields of a JSON object.
pub(crate) type Fields = Map<String, Value>;

/// The value of a `SCHEMA` record.
pub(crate) struct SchemaValue {
    pub id: i32,
    pub deleted: bool,
    pub guid: Guid,
    pub content: Content,
    /// The fields that this registry does not use, which a soft delete must keep.
    pub unknown: Fields,
}

impl SchemaValue {
    /// Decodes a value, without parsing the schema in it.
    pub fn decode(bytes: &[u8]) -> serde_json::Result<SchemaValue> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Stored {
            #[serde(rename = "subject")]
            _subject: Option<serde::de::IgnoredAny>,
            #[serde(rename = "version")]
            _version: Option<serde::de::IgnoredAny>,
            id: i32,
            schema: String,
            schema_type: Option<SchemaType>,
            references: Option<Vec<Reference>>,
            metadata: Option<Box<Metadata>>,
            rule_set: Option<Box<RuleSet>>,
            deleted: Option<bool>,
            #[serde(flatten)]
            unknown: Fields,
        }
        let stored: Stored = serde_json::from_slice(bytes)?;
        let content = Content {
            kind: stored.schema_type.unwrap_or_default(),
            text: stored.schema,
            references: stored.references.unwrap_or_default(),
            metadata: stored.metadata,
            rule_set: stored.rule_set,
        };
        // Confluent's registry stores the digest if it has encrypted some of the metadata.
        let md5 = stored.unknown.get("md5").and_then(Value::as_str).and_then(logbus_model::base64_decode);
        let guid = md5.and_then(|md5| md5.try_into().ok()).map(|md5| Guid(u128::from_be_bytes(md5)));
        let guid = guid.unwrap_or_else(|| content.guid());
        Ok(SchemaValue { id: stored.id, deleted: stored.deleted == Some(true), guid, content, unknown: stored.unknown })
    }
}

/// Finds the id in a value that cannot be decoded, and may not even be JSON. Quotes in the schema's text are escaped,
/// so its own fields do not match.
pub(crate) fn salvage_id(value: &[u8]) -> Option<i32> {
    let text = String::from_utf8_lossy(value);
    let id_after = |rest: &str| {
        let rest = rest.trim_start().strip_prefix(':')?.trim_start().trim_start_matches('"');
        rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
    };
    text.split("\"id\"").skip(1).find_map(id_after)
}
