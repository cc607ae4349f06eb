//! A whole manifest: the sections for the cluster, and the subjects for its Schema Registry.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Deserializer};

use super::acls::DeclaredAcls;
use super::spec::{Declared, DeclaredConfigs, DeclaredQuota, DeclaredTopic, DeclaredUser};
use super::yaml;
use crate::{OpsError, Result};
use logbus_registry::Reference;

/// A manifest.
#[derive(Clone, Debug, Default)]
pub struct Manifest {
    /// The sections that describe the cluster.
    pub cluster: Declared,
    /// Subjects by name.
    pub schemas: Option<BTreeMap<String, DeclaredSubject>>,
    /// Whether it has `owns`, but no prefix in it. [`Declared`] cannot tell that from a manifest without `owns`.
    pub owns_nothing: bool,
}

/// A subject.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DeclaredSubject {
    /// The file with the schema, relative to the manifest.
    pub file: Option<PathBuf>,
    /// The text of the schema, instead of a file.
    pub schema: Option<String>,
    /// `AVRO`, `PROTOBUF` or `JSON`. If omitted, the extension or the text decides.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// References to other subjects.
    pub references: Vec<Reference>,
    /// The compatibility level.
    pub compatibility: Option<String>,
}

/// The keys of the file. `#[serde(flatten)]` on [`Declared`] would lose the line numbers of errors.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Sections {
    cluster: Option<String>,
    #[serde(deserialize_with = "present")]
    owns: Option<Vec<String>>,
    topics: Option<BTreeMap<String, DeclaredTopic>>,
    configs: Option<DeclaredConfigs>,
    quotas: Option<Vec<DeclaredQuota>>,
    users: Option<BTreeMap<String, BTreeMap<String, DeclaredUser>>>,
    acls: Option<DeclaredAcls>,
    schemas: Option<BTreeMap<String, DeclaredSubject>>,
}

/// Reads a key without a value as an empty list, and not as an absent key.
fn present<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Vec<String>>, D::Error> {
    Ok(Some(Option::deserialize(input)?.unwrap_or_default()))
}

impl Manifest {
    /// Parses and validates a manifest.
    ///
    /// # Errors
    /// [`OpsError::Invalid`] with the position of a syntax error, or the name of an invalid entry.
    pub fn parse(text: &str) -> Result<Manifest> {
        let Sections { cluster, owns, topics, configs, quotas, users, acls, schemas } =
            yaml::parse(text).map_err(OpsError::Invalid)?;
        let owns_nothing = owns.as_ref().is_some_and(Vec::is_empty);
        let owns = owns.unwrap_or_default();
        let mut cluster = Declared { cluster, owns, topics, configs, quotas, users, acls };
        cluster.remove_units();
        cluster.check()?;
        Ok(Manifest { cluster, schemas, owns_nothing })
    }
}
