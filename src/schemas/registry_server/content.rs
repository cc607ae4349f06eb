//! The content that a schema id identifies, and its GUID.

use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::contract::{Metadata, RuleSet, VERSION_PROPERTY};
use logbus_schema::SchemaType;

/// A reference to a version of a subject. An unqualified subject is in the context of the schema that refers to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reference {
    pub name: String,
    pub subject: String,
    pub version: i32,
}

/// A schema's text, with everything else that makes it distinct.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    pub kind: SchemaType,
    pub text: String,
    pub references: Vec<Reference>,
    pub metadata: Option<Box<Metadata>>,
    pub rule_set: Option<Box<RuleSet>>,
}

/// An MD5 digest of a [`Content`], which identifies it in any context and any registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Guid(pub u128);

impl Content {
    /// Computes the GUID as Confluent's registry does.
    pub(crate) fn guid(&self) -> Guid {
        let mut digest = Md5::new_with_prefix(&self.text);
        for reference in &self.references {
            digest.update(&reference.name);
            digest.update(&reference.subject);
            digest.update(reference.version.to_be_bytes());
        }
        if let Some(metadata) = &self.metadata {
            digest.update([1]);
            metadata.hash(&mut digest, None);
        }
        if let Some(rule_set) = &self.rule_set {
            digest.update([1]);
            rule_set.hash(&mut digest);
        }
        Guid(u128::from_be_bytes(digest.finalize().into()))
    }

    /// Returns a property of the metadata.
    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?.property(name)
    }

    /// Returns whether a request for this content can mean `stored`, if their texts are the same schema. The order of
    /// references does not matter.
    pub(crate) fn matches_apart_from_text(&self, stored: &Content) -> bool {
        self.has_same_references(stored) && self.matches_contract(stored)
    }

    /// Returns whether both have the same references, in any order.
    pub(crate) fn has_same_references(&self, other: &Content) -> bool {
        self.references.len() == other.references.len()
            && self.references.iter().all(|reference| other.references.contains(reference))
    }

    /// Returns whether the type, the metadata and the rules match. A request may leave out the version property.
    pub(crate) fn matches_contract(&self, stored: &Content) -> bool {
        let contract = |content: &Content| {
            let mut digest = Md5::new();
            content.metadata.iter().for_each(|metadata| metadata.hash(&mut digest, Some(VERSION_PROPERTY)));
            digest.update([0]);
            content.rule_set.iter().for_each(|rule_set| rule_set.hash(&mut digest));
            digest.finalize()
        };
        self.kind == stored.kind
            && self.property(VERSION_PROPERTY).is_none_or(|version| stored.property(VERSION_PROPERTY) == Some(version))
            && contract(self) == contract(stored)
    }

    /// Adds the fields to a response or a record.
    pub(crate) fn write(&self, fields: &mut Map<String, Value>) {
        if self.kind != SchemaType::Avro {
            fields.insert("schemaType".into(), self.kind.name().into());
        }
        if !self.references.is_empty() {
            fields.insert("references".into(), json!(self.references));
        }
        if let Some(metadata) = &self.metadata {
            fields.insert("metadata".into(), json!(metadata));
        }
        if let Some(rule_set) = &self.rule_set {
            fields.insert("ruleSet".into(), json!(rule_set));
        }
        fields.insert("schema".into(), self.text.as_str().into());
    }
}

impl Guid {
    /// Parses the form of a UUID, with or without hyphens.
    pub fn parse(text: &str) -> Option<Guid> {
        let digits = text.replace('-', "");
        let is_valid = digits.len() == 32 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        u128::from_str_radix(&digits, 16).ok().filter(|_| is_valid).map(Guid)
    }
}

impl std::fmt::Display for Guid {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let hex = format!("{:032x}", self.0);
        write!(f, "{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
    }
}
