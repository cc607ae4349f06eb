//! Compares schemas on the client: the lines that differ, and who can read whose data.

use std::time::Duration;

use logbus_schema::Schema;
use serde::Serialize;
use similar::TextDiff;

use crate::client::RegistryClient;
use crate::error::Result;
use crate::pretty::pretty;
use crate::types::{Compatibility, Definition};

/// The time after which the diff stops looking for the shortest result.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

/// The differences between an old and a new schema.
#[derive(Clone, Debug, Serialize)]
pub struct Comparison {
    /// The hunks of a unified diff. Empty if the schemas are the same.
    pub diff: String,
    /// The reasons why the new schema cannot read old data. Empty if the change is backward compatible.
    pub backward: Vec<String>,
    /// The reasons why the old schema cannot read new data. Empty if the change is forward compatible.
    pub forward: Vec<String>,
}

fn reasons(reader: &Schema, writer: &Schema) -> Vec<String> {
    reader.incompatibilities(writer).into_iter().map(|found| found.message).collect()
}

/// Compares two schemas. Both are printed in the same way first, so formatting makes no difference.
pub async fn compare(registry: &RegistryClient, old: &Definition, new: &Definition) -> Result<Comparison> {
    let text = |definition: &Definition, schema: &Schema| {
        let lines = definition
            .references
            .iter()
            .map(|each| format!("reference {}: version {} of {}\n", each.name, each.version, each.subject));
        lines.collect::<String>() + &pretty(&Definition { schema: schema.canonical(), ..definition.clone() })
    };
    let old_schema = registry.parse(old).await?;
    let new_schema = registry.parse(new).await?;
    let old_text = text(old, &old_schema);
    let new_text = text(new, &new_schema);
    Ok(Comparison {
        diff: TextDiff::configure().timeout(DIFF_TIMEOUT).diff_lines(&old_text, &new_text).unified_diff().to_string(),
        backward: reasons(&new_schema, &old_schema),
        forward: reasons(&old_schema, &new_schema),
    })
}

/// Returns the reasons why a subject would reject a schema if it had this level.
pub(crate) async fn check_at_level(
    registry: &RegistryClient,
    subject: &str,
    schema: &Schema,
    level: Compatibility,
) -> Result<Vec<String>> {
    let mut messages = Vec::new();
    let numbers = registry.version_numbers(subject, false).await?;
    for number in numbers.into_iter().rev().take(if level.transitive { usize::MAX } else { 1 }) {
        let old = registry.parse(&registry.version(subject, Some(number)).await?.definition).await?;
        if level.backward {
            messages.extend(reasons(schema, &old).iter().map(|why| format!("it cannot read version {number}: {why}")));
        }
        if level.forward {
            messages.extend(reasons(&old, schema).iter().map(|why| format!("version {number} cannot read it: {why}")));
        }
    }
    Ok(messages)
}
