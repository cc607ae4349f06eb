//! Registers schemas anew, so that the destination assigns their IDs and version numbers.

use std::collections::{BTreeSet, HashMap};

use super::{SchemaTransfer, State, context_id};
use crate::transfer::TransferError;
use logbus_ops::OpsError;
use logbus_registry::backup::{Backup, Version, referenced_subject};
use logbus_registry::{Definition, RegisterOptions, Registered, RegistryClient, RegistryError, Setting};

/// Registers the live versions of an export, those that they refer to, and the one with the ID `needed`.
pub(super) async fn register(
    transfer: &SchemaTransfer,
    state: &mut State,
    exported: &Backup,
    needed: Option<i32>,
) -> Result<(), TransferError> {
    let ordered = exported.in_dependency_order()?;
    let mut referenced = BTreeSet::new();
    for (subject, version) in &ordered {
        let references = version.definition().references.iter();
        referenced.extend(references.map(|each| (referenced_subject(subject, &each.subject), each.version)));
    }
    let mut new_versions: HashMap<(String, i32), i32> = HashMap::new();
    for &(subject, version) in &ordered {
        let key = (subject.to_owned(), version.number());
        if version.is_deleted() && needed != Some(version.id()) && !referenced.contains(&key) {
            continue;
        }
        let mut definition = version.definition().clone();
        for reference in &mut definition.references {
            let new = new_versions.get(&(referenced_subject(subject, &reference.subject), reference.version)).copied();
            reference.version = new.unwrap_or(reference.version);
        }
        let mut found = match transfer.destination.lookup(subject, &definition, false).await {
            // A dry run has not registered the references.
            Err(RegistryError::Refused { status: 422, .. }) if transfer.is_dry_run => None,
            found => found?,
        };
        if found.is_none() {
            state.missing.insert((subject.to_owned(), version.number()));
        }
        if found.is_none() && !transfer.is_dry_run {
            let level = exported.subjects[subject].compatibility().or(exported.compatibility.as_deref());
            found = add(&transfer.destination, subject, version, &definition, level).await?;
        }
        new_versions.extend(found.as_ref().map(|found| (key, found.version)));
        // Two subjects can share a schema, and every run must give its records the same ID.
        state.new_ids.entry(context_id(subject, version.id())).or_insert(found.map_or(version.id(), |found| found.id));
    }
    Ok(())
}

/// Registers a version. A new subject gets the compatibility level under which the source accepted its versions.
async fn add(
    registry: &RegistryClient,
    subject: &str,
    version: &Version,
    definition: &Definition,
    level: Option<&str>,
) -> Result<Option<Registered>, TransferError> {
    if let Some(level) = level
        && registry.version_numbers(subject, false).await?.is_empty()
        && registry.effective_setting(Setting::Compatibility, subject).await? != level
    {
        registry.set(Setting::Compatibility, Some(subject), level, false).await?;
    }
    let id = match registry.register(subject, definition, RegisterOptions::default()).await {
        Err(RegistryError::Refused { status: 409, message, .. }) => {
            return Err(TransferError::Ops(OpsError::blocked(
                format!("cannot register version {} of {subject} in the destination: {message}", version.number()),
                "lower the subject's compatibility level there with `logbus schemas compatibility`, or use another registry",
            )));
        }
        id => id?,
    };
    let found = registry.versions(subject, false).await?.into_iter().rfind(|each| each.id == id);
    let unlisted = || RegistryError::Invalid(format!("the registry does not list ID {id} under {subject}"));
    Ok(Some(found.ok_or_else(unlisted)?))
}
