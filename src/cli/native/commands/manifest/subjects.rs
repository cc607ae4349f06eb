//! The `schemas` section of a manifest, which applies to the Schema Registry instead of the cluster.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;

use crate::connection::{ConnectionArgs, block_on};
use crate::decoding::RegistryUrl;
use crate::error::CliError;
use logbus_model::CollectRows as _;
use logbus_ops::manifest::{Action, DeclaredSubject};
use logbus_registry::check::reasons;
use logbus_registry::manifest::{self, Change, Step, Wanted};
use logbus_registry::{RegistryClient, SchemaFile};
use logbus_schema::SchemaType;

/// The changes to subjects.
#[derive(Default)]
pub(super) struct SubjectPlan {
    registry: Option<RegistryClient>,
    changes: Vec<Change>,
}

/// A change, with the same fields as a change to the cluster.
#[derive(Serialize)]
pub(super) struct SubjectRow<'a> {
    pub(super) action: Action,
    kind: &'static str,
    pub(super) name: &'a str,
    pub(super) what: &'static str,
    pub(super) now: Option<String>,
    pub(super) wanted: Option<String>,
}

fn wanted(name: &str, declared: &DeclaredSubject, directory: &Path) -> Result<Wanted, CliError> {
    let unknown = |kind| CliError::failed(format!("unknown type {kind}: expected AVRO, PROTOBUF or JSON"));
    let kind =
        declared.kind.as_deref().map(|kind| SchemaType::from_name(kind).ok_or_else(|| unknown(kind))).transpose()?;
    let file = match (&declared.file, &declared.schema) {
        (Some(_), Some(_)) => return Err(CliError::failed("give either `file` or `schema`, not both")),
        (Some(path), None) => Some(SchemaFile::read(&directory.join(path), kind)?),
        (None, Some(text)) => Some(SchemaFile::new(Path::new(name), kind, text.clone())),
        (None, None) => None,
    };
    Ok(Wanted {
        definition: file.map(|file| file.into_definition(declared.references.clone())),
        compatibility: declared.compatibility.as_ref().map(|level| level.to_ascii_uppercase()),
    })
}

impl SubjectPlan {
    /// Compares the subjects with the registry. Their files are relative to the manifest.
    pub(super) fn new(
        declared: &BTreeMap<String, DeclaredSubject>,
        manifest_path: &Path,
        url: &RegistryUrl,
        connection: &ConnectionArgs,
    ) -> Result<SubjectPlan, CliError> {
        if declared.is_empty() {
            return Ok(SubjectPlan::default());
        }
        let registry = url.client(connection)?.ok_or_else(|| {
            CliError::usage("the manifest has schemas, but no Schema Registry URL is configured")
                .with_hint("pass --schema-registry URL, or set schema.registry.url in the profile")
        })?;
        let directory = manifest_path.parent().unwrap_or(Path::new(""));
        let entry = |(name, subject): (&String, _)| {
            let wanted = wanted(name, subject, directory).map_err(|error| error.about(&format!("subject {name}")))?;
            Ok((name.clone(), wanted))
        };
        let wanted = declared.iter().map(entry).try_to_map::<_, _, CliError>()?;
        Ok(SubjectPlan { changes: block_on(manifest::plan(&registry, &wanted))??, registry: Some(registry) })
    }

    pub(super) fn len(&self) -> usize {
        self.changes.len()
    }

    pub(super) fn rows(&self) -> Vec<SubjectRow<'_>> {
        self.changes.iter().map(row).collect()
    }

    /// Returns one line for each reason why the registry would reject a change.
    pub(super) fn rejections(&self) -> Vec<String> {
        let lines = |change: &Change| -> Vec<String> {
            reasons(&change.rejections).iter().map(|why| format!("subject {}: {why}", change.subject)).collect()
        };
        self.changes.iter().flat_map(lines).collect()
    }

    /// Makes the changes, and returns one line for each that failed.
    pub(super) fn apply(&self) -> Result<Vec<String>, CliError> {
        let Some(registry) = &self.registry else { return Ok(Vec::new()) };
        block_on(async {
            let mut failures: Vec<(&str, String)> = Vec::new();
            for change in &self.changes {
                // A schema must not be registered under the wrong level, or refer to an outdated version.
                let needs = |failed: &str| match &change.step {
                    Step::Register { definition, .. } => {
                        change.subject == failed || definition.references.iter().any(|each| each.subject == failed)
                    }
                    Step::SetCompatibility { .. } => false,
                };
                let result = match failures.iter().find(|(failed, _)| needs(failed)) {
                    Some((failed, _)) => Err(format!("skipped, because a change of {failed} failed")),
                    None => change.apply(registry).await.map_err(|error| error.to_string()),
                };
                failures.extend(result.err().map(|why| (change.subject.as_str(), why)));
            }
            failures.into_iter().map(|(subject, why)| format!("subject {subject}: {why}")).collect()
        })
    }
}

fn row(change: &Change) -> SubjectRow<'_> {
    let (action, what, now, wanted) = match &change.step {
        Step::SetCompatibility { now, wanted } => (Action::Change, "compatibility", now.clone(), wanted.clone()),
        Step::Register { latest: None, definition } => {
            (Action::Create, "schema", None, definition.schema_type.to_string())
        }
        Step::Register { latest: Some(latest), .. } => {
            (Action::Change, "schema", Some(format!("version {latest}")), "a new version".to_owned())
        }
    };
    SubjectRow { action, kind: "subject", name: &change.subject, what, now, wanted: Some(wanted) }
}
