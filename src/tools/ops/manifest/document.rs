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

    /// Adds another file of the same manifest.
    ///
    /// # Errors
    /// [`OpsError::Invalid`] if both declare the same thing, or name different clusters.
    pub fn merge(&mut self, other: Manifest) -> Result<()> {
        let own = &mut self.cluster;
        let Declared { cluster, owns, topics, configs, quotas, users, acls } = other.cluster;
        if let (Some(first), Some(second)) = (&own.cluster, &cluster)
            && first != second
        {
            return Err(OpsError::Invalid(format!("it is for cluster {second}, but another file is for {first}")));
        }
        own.cluster = own.cluster.take().or(cluster);
        own.owns.extend(owns);

        merge_section(&mut own.topics, topics, "topic")?;
        merge_section(&mut own.users, users, "user")?;
        merge_section(&mut self.schemas, other.schemas, "subject")?;
        if let Some(DeclaredConfigs { all_brokers, brokers, groups }) = configs {
            let own = own.configs.get_or_insert_default();
            merge_entries(&mut own.all_brokers, all_brokers, "the config")?;
            merge_entries(&mut own.brokers, brokers, "broker")?;
            merge_entries(&mut own.groups, groups, "group")?;
        }
        if let Some(quotas) = quotas {
            own.quotas.get_or_insert_default().extend(quotas);
        }
        if let Some(acls) = acls {
            let own = own.acls.get_or_insert_default();
            acls.into_iter().for_each(|(principal, rules)| own.entry(principal).or_default().extend(rules));
        }
        own.check_quotas()
    }
}

fn merge_section<T>(
    own: &mut Option<BTreeMap<String, T>>,
    other: Option<BTreeMap<String, T>>,
    kind: &str,
) -> Result<()> {
    other.map_or(Ok(()), |other| merge_entries(own.get_or_insert_default(), other, kind))
}

fn merge_entries<T>(own: &mut BTreeMap<String, T>, other: BTreeMap<String, T>, kind: &str) -> Result<()> {
    if let Some(name) = other.keys().find(|name| own.contains_key(*name)) {
        return Err(OpsError::Invalid(format!("{kind} {name} is also declared in another file")));
    }
    own.extend(other);
    Ok(())
}
