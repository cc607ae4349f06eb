//! Makes subjects match their declaration in a manifest. Nothing is ever deleted, because records need their schemas.

use std::collections::BTreeMap;

use crate::client::{RegisterOptions, RegistryClient};
use crate::compare::check_at_level;
use crate::error::{RegistryError, Result};
use crate::types::{Compatibility, Definition, Setting};
use logbus_model::CollectRows as _;

/// The state that a subject should have.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// A schema that must be among its versions.
    pub definition: Option<Definition>,
    /// Its own compatibility level.
    pub compatibility: Option<String>,
}

/// A difference between a subject and its declaration.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// The subject.
    pub subject: String,
    /// The request that removes the difference.
    pub step: Step,
    /// The reasons why the registry would reject it.
    pub rejections: Vec<String>,
}

/// The request that applies a change.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Sets the compatibility level.
    SetCompatibility {
        /// The subject's own level, if it has one.
        now: Option<String>,
        /// The declared level.
        wanted: String,
    },
    /// Registers a version.
    Register {
        /// The latest version, if the subject exists.
        latest: Option<i32>,
        /// The declared schema.
        definition: Definition,
    },
}

/// Returns the changes, in the order in which they must be applied.
pub async fn plan(registry: &RegistryClient, wanted: &BTreeMap<String, Wanted>) -> Result<Vec<Change>> {
    let mut changes: Vec<Change> = Vec::new();
    for subject in in_dependency_order(wanted)? {
        let Wanted { definition, compatibility } = &wanted[subject];
        let change = |step, rejections| Change { subject: subject.clone(), step, rejections };
        let mut new_level = None;
        if let Some(wanted) = compatibility {
            let level: Compatibility =
                wanted.parse().map_err(|why| RegistryError::Invalid(format!("{subject}: {why}")))?;
            let now = registry.setting(Setting::Compatibility, Some(subject)).await?;
            if now.as_ref() != Some(wanted) {
                new_level = Some(level);
                changes.push(change(Step::SetCompatibility { now, wanted: wanted.clone() }, Vec::new()));
            }
        }
        let Some(definition) = definition else { continue };
        let rejections = match check(registry, subject, definition, new_level, &changes).await {
            Ok(None) => continue,
            Ok(Some(rejections)) => rejections,
            Err(error @ (RegistryError::Invalid(_) | RegistryError::Refused { status: 422, .. })) => {
                vec![error.to_string()]
            }
            Err(error) => return Err(error),
        };
        let latest = registry.version_numbers(subject, false).await?.into_iter().max();
        changes.push(change(Step::Register { latest, definition: definition.clone() }, rejections));
    }
    Ok(changes)
}

/// Returns `None` if the subject has the schema, or else the reasons why it cannot be registered.
async fn check(
    registry: &RegistryClient,
    subject: &str,
    definition: &Definition,
    new_level: Option<Compatibility>,
    earlier: &[Change],
) -> Result<Option<Vec<String>>> {
    let planned = |name: &str| {
        earlier.iter().find_map(|change| match &change.step {
            Step::Register { definition, .. } if change.subject == name => Some(definition),
            _ => None,
        })
    };
    let awaits_reference = definition.references.iter().any(|each| planned(&each.subject).is_some());
    if !awaits_reference {
        let mut pinned = definition.clone();
        pinned.pin_references(registry).await?;
        if registry.lookup(subject, &pinned, false).await?.is_some() {
            return Ok(None);
        }
        if new_level.is_none()
            && let Some(verdict) = registry.check(subject, &pinned, None).await?
        {
            let fallback =
                (!verdict.is_compatible && verdict.messages.is_empty()).then(|| "it is incompatible".to_owned());
            return Ok(Some(verdict.messages.into_iter().filter(|_| !verdict.is_compatible).chain(fallback).collect()));
        }
    }
    // The registry cannot check against a level or a reference that it does not have yet.
    let mut dependencies = Vec::new();
    collect_dependencies(registry, definition, &planned, &mut dependencies).await?;
    let schema = logbus_schema::Schema::parse(definition.schema_type, &definition.schema, &dependencies)
        .map_err(|error| RegistryError::Invalid(format!("invalid {} schema: {error}", definition.schema_type)))?;
    let level = match new_level {
        Some(level) => level,
        None => registry
            .effective_setting(Setting::Compatibility, subject)
            .await?
            .parse()
            .map_err(RegistryError::Invalid)?,
    };
    check_at_level(registry, subject, &schema, level).await.map(Some)
}

/// Collects the references of a schema, with the planned schemas in place of the latest versions.
async fn collect_dependencies<'a>(
    registry: &RegistryClient,
    definition: &Definition,
    planned: &impl Fn(&str) -> Option<&'a Definition>,
    found: &mut Vec<logbus_schema::Dependency>,
) -> Result<()> {
    for reference in &definition.references {
        if found.iter().any(|known| known.name == reference.name) {
            continue;
        }
        let exists = registry.version_numbers(&reference.subject, true).await?.contains(&reference.version);
        let more = match planned(&reference.subject).filter(|_| !exists) {
            Some(new) => {
                Box::pin(collect_dependencies(registry, new, planned, found)).await?;
                vec![logbus_schema::Dependency { name: reference.name.clone(), text: new.schema.clone() }]
            }
            None => registry.dependencies(std::slice::from_ref(reference)).await?,
        };
        for dependency in more {
            if found.iter().all(|known| known.name != dependency.name) {
                found.push(dependency);
            }
        }
    }
    Ok(())
}

impl Change {
    /// Makes the change.
    pub async fn apply(&self, registry: &RegistryClient) -> Result<()> {
        match &self.step {
            Step::SetCompatibility { wanted, .. } => {
                registry.set(Setting::Compatibility, Some(&self.subject), wanted, false).await
            }
            Step::Register { definition, .. } => {
                let mut definition = definition.clone();
                definition.pin_references(registry).await?;
                registry.register(&self.subject, &definition, RegisterOptions::default()).await.map(drop)
            }
        }
    }
}

/// Sorts subjects so that each follows those that it refers to.
fn in_dependency_order(wanted: &BTreeMap<String, Wanted>) -> Result<Vec<&String>> {
    let mut left = wanted.iter().to_map();
    let mut ordered = Vec::new();
    while let Some((&first, _)) = left.first_key_value() {
        let is_ready = |wanted: &Wanted| {
            let mut references = wanted.definition.iter().flat_map(|definition| &definition.references);
            references.all(|reference| !left.contains_key(&reference.subject))
        };
        let ready: Vec<&String> = left.iter().filter(|(_, wanted)| is_ready(wanted)).map(|(name, _)| *name).collect();
        if ready.is_empty() {
            return Err(RegistryError::Invalid(format!("the references of {first} form a cycle")));
        }
        ready.iter().for_each(|name| _ = left.remove(name));
        ordered.extend(ready);
    }
    Ok(ordered)
}
