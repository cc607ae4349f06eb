//! Chooses the subjects of a restore, and plans their import.

use std::collections::BTreeSet;

use super::super::manifest::Manifest;
use super::super::{BackupError, MAX_LISTED};
use crate::transfer::is_subject_of;
use logbus_model::{CollectRows as _, plural};
use logbus_ops::OpsError;
use logbus_registry::backup::{Backup, Import, referenced_subject};
use logbus_registry::{RegistryClient, SchemaId};

/// The schemas that the restored records use.
#[derive(Debug, Default)]
pub(super) struct UsedSchemas {
    ids: BTreeSet<i32>,
    /// A backup does not have the GUIDs of its schemas, so any subject may be needed for one.
    has_guid: bool,
}

impl UsedSchemas {
    /// Maximum number of IDs. Numeric keys can look like any ID.
    const MAX_IDS: usize = 100_000;

    pub(super) fn add(&mut self, id: SchemaId) {
        match id {
            SchemaId::Id(id) if self.ids.len() <= Self::MAX_IDS => drop(self.ids.insert(id)),
            SchemaId::Id(_) => {}
            SchemaId::Guid(_) => self.has_guid = true,
        }
    }

    /// Returns the subjects that are named after the topics, those of any other schema that their records use, and
    /// the subjects that these refer to.
    pub(super) fn subjects<'a>(
        &self,
        manifest: &Manifest,
        schemas: &'a Backup,
        topics: &[&String],
    ) -> BTreeSet<&'a str> {
        let names = Vec::from_iter(topics.iter().map(|name| manifest.topics[*name].replaced.as_ref().unwrap_or(name)));
        let all = || schemas.subjects.keys().map(String::as_str);
        if self.has_guid || self.ids.len() > Self::MAX_IDS {
            return all().to_set();
        }
        let ids_of = |subject: &str| Vec::from_iter(schemas.subjects[subject].versions.iter().map(|each| each.id()));
        let mut pending = Vec::from_iter(all().filter(|subject| names.iter().any(|name| is_subject_of(subject, name))));
        let covered: BTreeSet<i32> = pending.iter().flat_map(|subject| ids_of(subject)).to_set();
        let is_missing = |id: &i32| self.ids.contains(id) && !covered.contains(id);
        pending.extend(all().filter(|subject| ids_of(subject).iter().any(is_missing)));
        let mut chosen = BTreeSet::new();
        while let Some(subject) = pending.pop() {
            if chosen.insert(subject) {
                let references =
                    schemas.subjects[subject].versions.iter().flat_map(|each| &each.definition().references);
                let referenced = references.map(|reference| referenced_subject(subject, &reference.subject));
                pending.extend(referenced.filter_map(|name| Some(schemas.subjects.get_key_value(&name)?.0.as_str())));
            }
        }
        chosen
    }
}

/// Plans the import of these subjects. It only adds to the registry.
pub(super) async fn plan<'a>(
    registry: Option<&'a RegistryClient>,
    schemas: &'a Backup,
    subjects: &BTreeSet<&str>,
) -> Result<Option<(&'a RegistryClient, Import<'a>)>, BackupError> {
    if subjects.is_empty() {
        return Ok(None);
    }
    let registry = registry.ok_or_else(|| {
        OpsError::blocked(
            format!("the backup has {}, but no Schema Registry is configured", plural(subjects.len(), "subject")),
            "pass --schema-registry URL, or add --no-schemas to leave them out",
        )
    })?;
    let import = Import::plan_additions(registry, schemas, &|subject| subjects.contains(subject)).await?;
    if import.conflicts.is_empty() {
        return Ok(Some((registry, import)));
    }
    Err(BackupError::Ops(OpsError::Blocked {
        message: format!("the Schema Registry has {} with the backup", plural(import.conflicts.len(), "conflict")),
        details: import.conflicts.into_iter().take(MAX_LISTED).collect(),
        hint: "restore to an empty registry, because records would be decoded with the wrong schemas".to_owned(),
    }))
}

/// Describes every change of an import, starting with the compatibility levels.
pub(super) fn describe(import: &Import<'_>) -> Vec<String> {
    let levels = import.settings.iter().rev().map(|(subject, _, level)| match subject {
        Some(subject) => format!("subject {subject} gets the compatibility level {level}"),
        None => format!("the empty registry gets the compatibility level {level}"),
    });
    let versions = import.versions_by_subject().into_iter();
    levels
        .chain(versions.map(|(subject, count)| format!("subject {subject} gets {}", plural(count, "version"))))
        .collect()
}
