//! Copies the contents of a registry to another one, with their IDs, so that existing records stay readable.

mod merge;

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use logbus_model::CollectRows as _;
use logbus_schema::{Dependency, Schema};
use serde::{Deserialize, Serialize};

use crate::client::{CONCURRENCY, MAX_REFERENCES, RegisterOptions, RegistryClient};
use crate::error::{RegistryError, Result};
use crate::types::{Definition, Registered, SchemaId, Setting};

/// The version of the file format.
const FORMAT: u32 = 1;

/// The contents of a registry.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Backup {
    format: u32,
    /// The global compatibility level.
    pub compatibility: Option<String>,
    /// The subjects by name.
    pub subjects: BTreeMap<String, Subject>,
}

/// A subject with its own settings.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Subject {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    compatibility: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mode: Option<String>,
    /// The versions, oldest first.
    pub versions: Vec<Version>,
}

/// A version of a subject.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Version {
    version: i32,
    id: i32,
    /// Whether it is soft-deleted. Records may still use its ID.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    deleted: bool,
    #[serde(flatten)]
    definition: Definition,
}

impl Subject {
    pub fn compatibility(&self) -> Option<&str> {
        self.compatibility.as_deref()
    }
}

impl Version {
    pub const fn number(&self) -> i32 {
        self.version
    }

    pub const fn id(&self) -> i32 {
        self.id
    }

    pub const fn is_deleted(&self) -> bool {
        self.deleted
    }

    pub const fn definition(&self) -> &Definition {
        &self.definition
    }
}

impl Backup {
    /// Returns all versions with their subjects, each after those that it needs.
    pub fn in_dependency_order(&self) -> Result<Vec<(&str, &Version)>> {
        let versions = self.subjects.iter().flat_map(|(name, each)| each.versions.iter().map(|v| (name.as_str(), v)));
        in_dependency_order(versions.collect())
    }

    /// Parses the JSON of an export.
    pub fn parse(text: &str) -> Result<Backup> {
        let invalid = |why: String| RegistryError::Invalid(format!("not an export of `logbus schemas export`: {why}"));
        let backup: Backup = serde_json::from_str(text).map_err(|error| invalid(error.to_string()))?;
        if backup.format == FORMAT { Ok(backup) } else { Err(invalid(format!("unknown format {}", backup.format))) }
    }

    /// Describes each version that logbus cannot parse, and therefore cannot decode with or compare.
    pub fn unparsable(&self) -> Vec<String> {
        let mut found = Vec::new();
        for (name, subject) in &self.subjects {
            for Version { version, id, definition, .. } in &subject.versions {
                let mut dependencies = Vec::new();
                self.collect_dependencies(name, definition, &mut BTreeSet::new(), &mut dependencies);
                if let Err(error) = Schema::parse_stored(definition.schema_type, &definition.schema, &dependencies) {
                    found.push(format!("version {version} of {name} (ID {id}): {error}"));
                }
            }
        }
        found
    }

    /// Collects the references that the backup has, each after those that it needs.
    fn collect_dependencies<'a>(
        &'a self,
        referrer: &str,
        definition: &'a Definition,
        seen: &mut BTreeSet<&'a str>,
        found: &mut Vec<Dependency>,
    ) {
        for reference in &definition.references {
            let name = referenced_subject(referrer, &reference.subject);
            let mut versions = self.subjects.get(&name).into_iter().flat_map(|subject| &subject.versions);
            if let Some(target) = versions.find(|each| each.version == reference.version)
                && seen.len() < MAX_REFERENCES
                && seen.insert(&reference.name)
            {
                self.collect_dependencies(&name, &target.definition, seen, found);
                found.push(Dependency { name: reference.name.clone(), text: target.definition.schema.clone() });
            }
        }
    }
}

/// Reads these subjects, including their soft-deleted versions, and the subjects that they refer to.
pub async fn export(registry: &RegistryClient, mut names: Vec<String>) -> Result<Backup> {
    let mut subjects = BTreeMap::new();
    while !names.is_empty() {
        let requests: Vec<_> = names.iter().map(|name| export_subject(registry, name)).collect();
        let found: Vec<Subject> = stream::iter(requests).buffered(CONCURRENCY).try_collect().await?;
        let mut referenced = BTreeSet::new();
        for (name, subject) in names.iter().zip(&found) {
            let references = subject.versions.iter().flat_map(|each| &each.definition.references);
            referenced.extend(references.map(|reference| referenced_subject(name, &reference.subject)));
        }
        subjects.extend(names.into_iter().zip(found));
        names = referenced.into_iter().filter(|name| !subjects.contains_key(name)).collect();
    }
    Ok(Backup { format: FORMAT, compatibility: registry.setting(Setting::Compatibility, None).await?, subjects })
}

async fn export_subject(registry: &RegistryClient, name: &str) -> Result<Subject> {
    let all = registry.versions(name, true).await?;
    let live = registry.version_numbers(name, false).await?;
    if all.is_empty() {
        return Err(RegistryError::Invalid(format!("subject {name} does not exist")));
    }
    let version = |Registered { version, id, definition, .. }| Version {
        version,
        id,
        deleted: !live.contains(&version),
        definition,
    };
    Ok(Subject {
        compatibility: registry.setting(Setting::Compatibility, Some(name)).await?,
        mode: registry.setting(Setting::Mode, Some(name)).await?,
        versions: all.into_iter().map(version).collect(),
    })
}

/// The changes that an import makes.
#[derive(Debug, Default)]
pub struct Import<'a> {
    /// The versions that the target lacks, each after those that it refers to.
    missing: Vec<(&'a str, &'a Version)>,
    /// The versions that the target has, but not yet as soft-deleted ones.
    to_delete: Vec<(&'a str, i32)>,
    /// The settings that differ: the subject (none for the global one), the setting and its new value.
    pub settings: Vec<(Option<&'a str>, Setting, &'a str)>,
    /// The subjects whose mode must be set, because they are or will be in `IMPORT`.
    modes: BTreeMap<&'a str, Option<String>>,
    /// The IDs and versions that the target uses for other schemas. Any of them prevents the import.
    pub conflicts: Vec<String>,
    /// The subjects of the target that have those IDs and versions.
    pub conflicting_subjects: BTreeSet<String>,
}

impl<'a> Import<'a> {
    /// Compares a backup with the target registry.
    pub async fn plan(registry: &RegistryClient, backup: &'a Backup) -> Result<Import<'a>> {
        let mut import = Import::default();
        for (name, subject) in &backup.subjects {
            import.plan_subject(registry, name, subject, true).await?;
        }
        // The global level of a registry that is in use applies to subjects of others.
        let is_dedicated = registry.subjects(false).await?.iter().all(|name| backup.subjects.contains_key(name));
        import.finish_plan(registry, backup.compatibility.as_deref().filter(|_| is_dedicated)).await
    }

    /// Like [`Import::plan`] for the selected subjects, but it only adds versions. A subject that the target has keeps
    /// its settings and its versions, and a target that has any subject keeps its global level.
    pub async fn plan_additions(
        registry: &RegistryClient,
        backup: &'a Backup,
        is_selected: &(dyn Fn(&str) -> bool + Sync),
    ) -> Result<Import<'a>> {
        let mut import = Import::default();
        for (name, subject) in &backup.subjects {
            if is_selected(name) {
                import.plan_subject(registry, name, subject, false).await?;
            }
        }
        let is_empty = registry.subjects(true).await?.is_empty();
        import.finish_plan(registry, backup.compatibility.as_deref().filter(|_| is_empty)).await
    }

    async fn finish_plan(mut self, registry: &RegistryClient, global_level: Option<&'a str>) -> Result<Import<'a>> {
        if let Some(level) = global_level
            && registry.setting(Setting::Compatibility, None).await?.as_deref() != Some(level)
        {
            self.settings.push((None, Setting::Compatibility, level));
        }
        self.missing = in_dependency_order(self.missing)?;
        Ok(self)
    }

    async fn plan_subject(
        &mut self,
        registry: &RegistryClient,
        name: &'a str,
        subject: &'a Subject,
        may_overwrite: bool,
    ) -> Result<()> {
        let existing = registry.versions(name, true).await?;
        let live = registry.version_numbers(name, false).await?;
        let mode = registry.setting(Setting::Mode, Some(name)).await?;
        // An interrupted import leaves its subjects in this mode.
        let is_importing = mode.as_deref() == Some("IMPORT");
        let may_change = may_overwrite || existing.is_empty() || is_importing;
        let missing_before = self.missing.len();
        for wanted in &subject.versions {
            let Version { id, version, deleted, .. } = *wanted;
            let by_id = registry.by_id(SchemaId::Id(id), context_prefix(name)).await?;
            if let Some(other) = by_id
                && !is_same(registry, &other, &wanted.definition).await?
            {
                self.conflicts.push(format!("ID {id} (version {version} of {name}) belongs to another schema"));
                // The subjects only serve a hint.
                self.conflicting_subjects.extend(registry.subjects_of(id, name).await.unwrap_or_default());
            }
            match existing.iter().find(|other| other.version == version) {
                Some(other) if other.id == id => {}
                Some(other) => {
                    self.conflicts.push(format!("version {version} of {name} has ID {}, not {id}", other.id));
                    self.conflicting_subjects.insert(name.to_owned());
                }
                None => self.missing.push((name, wanted)),
            }
            if deleted
                && (may_change && live.contains(&version) || existing.iter().all(|other| other.version != version))
            {
                self.to_delete.push((name, version));
            }
        }
        if self.missing.len() > missing_before || is_importing {
            self.modes.insert(name, subject.mode.clone().filter(|_| may_change).or(mode.filter(|_| !is_importing)));
        }
        if let Some(level) = subject.compatibility.as_deref().filter(|_| may_change)
            && registry.setting(Setting::Compatibility, Some(name)).await?.as_deref() != Some(level)
        {
            self.settings.push((Some(name), Setting::Compatibility, level));
        }
        Ok(())
    }

    /// Returns the number of versions to import for each subject that has any.
    pub fn versions_by_subject(&self) -> BTreeMap<&'a str, usize> {
        let mut counts = BTreeMap::new();
        self.missing.iter().for_each(|(name, _)| *counts.entry(*name).or_default() += 1);
        counts
    }

    /// Returns the subject and the number of each version to import.
    pub fn missing_versions(&self) -> impl Iterator<Item = (&'a str, i32)> {
        self.missing.iter().map(|(name, each)| (*name, each.version))
    }

    /// Returns whether the target already matches the backup.
    pub fn is_empty(&self) -> bool {
        self.modes.is_empty() && self.settings.is_empty() && self.to_delete.is_empty()
    }

    /// Makes the changes. If it fails, planning and running it again continues where it stopped.
    pub async fn run(&self, registry: &RegistryClient) -> Result<()> {
        let imported = self.import_versions(registry).await;
        let mut restored = Ok(());
        for (name, mode) in &self.modes {
            restored = match mode {
                Some(mode) => registry.set(Setting::Mode, Some(name), mode, true).await,
                None => registry.unset(Setting::Mode, name).await,
            };
            if restored.is_err() {
                break;
            }
        }
        imported.and(restored)
    }

    async fn import_versions(&self, registry: &RegistryClient) -> Result<()> {
        for name in self.modes.keys() {
            registry.set(Setting::Mode, Some(name), "IMPORT", true).await?;
        }
        for (name, Version { id, version, definition, .. }) in &self.missing {
            let options = RegisterOptions { normalize: false, import_as: Some((*id, *version)) };
            let assigned = registry.register(name, definition, options).await.map_err(|mut error| {
                if let RegistryError::Refused { message, .. } = &mut error {
                    *message = format!("cannot import version {version} of {name}: {message}");
                }
                error
            })?;
            if assigned != *id {
                let message = format!("the registry gave version {version} of {name} the ID {assigned}, not {id}");
                return Err(RegistryError::Invalid(message));
            }
        }
        // A version cannot be deleted before those that refer to it.
        let position = |key: &(&str, i32)| self.missing.iter().position(|(name, each)| (*name, each.version) == *key);
        let mut to_delete = self.to_delete.clone();
        to_delete.sort_by_cached_key(|key| std::cmp::Reverse(position(key)));
        for (name, version) in to_delete {
            registry.delete(name, Some(version), false).await?;
        }
        // Deleting the last version of a subject may also delete its settings, so these come last.
        for (name, setting, value) in &self.settings {
            registry.set(*setting, *name, value, false).await?;
        }
        Ok(())
    }
}

/// Returns the full name of a referenced subject. Without a context, it is in that of the referring subject.
pub fn referenced_subject(referrer: &str, subject: &str) -> String {
    let context = context_prefix(referrer).filter(|_| context_prefix(subject).is_none());
    format!("{}{subject}", context.unwrap_or_default()).trim_start_matches(":.:").to_owned()
}

/// Returns `:.NAME:` for a subject in a named context.
pub fn context_prefix(subject: &str) -> Option<&str> {
    Some(&subject[..subject.strip_prefix(":.")?.find(':')? + 3])
}

/// Returns whether two schemas are the same, although two registries may have printed them differently.
pub async fn is_same(registry: &RegistryClient, existing: &Definition, wanted: &Definition) -> Result<bool> {
    if (existing.schema_type, &existing.references) != (wanted.schema_type, &wanted.references) {
        return Ok(false);
    }
    Ok(existing.schema == wanted.schema
        || registry.parse(existing).await?.normalized() == registry.parse(wanted).await?.normalized())
}

/// Sorts versions so that each follows the earlier versions of its subject and the versions that it refers to.
fn in_dependency_order<'a>(mut left: Vec<(&'a str, &'a Version)>) -> Result<Vec<(&'a str, &'a Version)>> {
    let mut pending: BTreeSet<(&str, i32)> = left.iter().map(|(name, each)| (*name, each.version)).to_set();
    let mut ordered = Vec::new();
    while let Some(&(first, _)) = left.first() {
        let count = left.len();
        left.retain(|&(name, each)| {
            let mut references = each.definition.references.iter();
            let must_wait = pending.range((name, i32::MIN)..(name, each.version)).next().is_some()
                || references.any(|reference| {
                    pending.contains(&(&*referenced_subject(name, &reference.subject), reference.version))
                });
            if !must_wait {
                pending.remove(&(name, each.version));
                ordered.push((name, each));
            }
            must_wait
        });
        if left.len() == count {
            return Err(RegistryError::Invalid(format!("the references of {first} form a cycle")));
        }
    }
    Ok(ordered)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Files that users have saved must keep loading.
    const FORMAT_1: &str = r#"{"format": 1, "compatibility": "BACKWARD", "subjects": {
        "a": {"mode": "READONLY", "versions": [{"version": 1, "id": 9, "schemaType": "JSON", "schema": "{}",
            "references": [{"name": "z.json", "subject": "z", "version": 2}]}]},
        "z": {"compatibility": "NONE", "versions": [
            {"version": 1, "id": 1, "deleted": true, "schemaType": "JSON", "schema": "true"},
            {"version": 2, "id": 2, "schemaType": "JSON", "schema": "false"}]}}}"#;

    #[test]
    fn an_export_of_format_1_is_imported_with_references_first() {
        let backup = Backup::parse(FORMAT_1).unwrap();
        let ordered = backup.in_dependency_order().unwrap();
        assert_eq!(
            ordered.iter().map(|(_, each)| (each.id, each.deleted)).collect::<Vec<_>>(),
            [(1, true), (2, false), (9, false)]
        );
    }
}
