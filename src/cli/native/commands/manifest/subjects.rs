//! The `schemas` section of a manifest, which applies to the Schema Registry instead of the cluster.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;

use crate::error::CliError;
use logbus_model::CollectRows as _;
use logbus_ops::manifest::{Action, DeclaredSubject};
use logbus_registry::SchemaFile;
use logbus_registry::check::reasons;
use logbus_registry::manifest::{Change, Step, Wanted};
use logbus_schema::SchemaType;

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

fn read(name: &str, declared: &DeclaredSubject) -> Result<Wanted, CliError> {
    let unknown = |kind| CliError::failed(format!("unknown type {kind}: expected AVRO, PROTOBUF or JSON"));
    let kind =
        declared.kind.as_deref().map(|kind| SchemaType::from_name(kind).ok_or_else(|| unknown(kind))).transpose()?;
    let file = match (&declared.file, &declared.schema) {
        (Some(_), Some(_)) => return Err(CliError::failed("give either `file` or `schema`, not both")),
        (Some(path), None) => Some(SchemaFile::read(path, kind)?),
        (None, Some(text)) => Some(SchemaFile::new(Path::new(name), kind, text.clone())),
        (None, None) => None,
    };
    Ok(Wanted {
        definition: file.map(|file| file.into_definition(declared.references.clone())),
        compatibility: declared.compatibility.as_ref().map(|level| level.to_ascii_uppercase()),
    })
}

/// Reads the schemas of the subjects.
pub(super) fn wanted(declared: &BTreeMap<String, DeclaredSubject>) -> Result<BTreeMap<String, Wanted>, CliError> {
    let entry = |(name, subject): (&String, _)| {
        let wanted = read(name, subject).map_err(|error| error.about(&format!("subject {name}")))?;
        Ok((name.clone(), wanted))
    };
    declared.iter().map(entry).try_to_map()
}

pub(super) fn rows(changes: &[Change]) -> Vec<SubjectRow<'_>> {
    changes.iter().map(row).collect()
}

/// Returns one line for each reason why the registry would reject a change.
pub(super) fn rejections(changes: &[Change]) -> Vec<String> {
    let lines = |change: &Change| -> Vec<String> {
        reasons(&change.rejections).iter().map(|why| format!("subject {}: {why}", change.subject)).collect()
    };
    changes.iter().flat_map(lines).collect()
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
