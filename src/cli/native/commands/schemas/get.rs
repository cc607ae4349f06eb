//! `logbus schemas get`.

use serde_json::json;

use super::options::{Registry, Version, wait_for};
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::table::Table;
use logbus_registry::{SchemaId, pretty};

/// Print a schema
#[derive(Debug, clap::Args)]
#[command(disable_version_flag = true)]
pub(crate) struct Args {
    /// Subject
    #[arg(required_unless_present = "id")]
    subject: Option<String>,
    /// Version number [default: latest]
    #[arg(long, value_name = "VERSION", conflicts_with = "id")]
    version: Option<Version>,
    /// Print the schema with this ID or GUID, as found in a record
    #[arg(long, value_name = "ID", value_parser = parse_id)]
    id: Option<SchemaId>,
    #[command(flatten)]
    registry: Registry,
    #[command(flatten)]
    output: Listing,
}

fn parse_id(text: &str) -> Result<SchemaId, &'static str> {
    let guid = |_| text.parse().map(SchemaId::Guid).map_err(|_| "expected a number or a GUID");
    text.parse().map(SchemaId::Id).or_else(guid)
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let client = self.registry.client()?;
        let (subject, version, id, definition) = match (self.id, &self.subject) {
            (Some(id), subject) => {
                let definition = wait_for(client.by_id(id, subject.as_deref()))?.ok_or_else(|| {
                    CliError::failed(format!("the registry has no schema {id}"))
                        .with_hint("check that this is the registry that the producer uses")
                })?;
                (None, None, id, definition)
            }
            (None, subject) => {
                let version = self.version.unwrap_or_default().0;
                let found = wait_for(client.version(subject.as_deref().unwrap_or_default(), version))?;
                (Some(found.subject), Some(found.version), SchemaId::Id(found.id), found.definition)
            }
        };
        let mut document = json!({"subject": subject, "version": version, "type": definition.schema_type,
            "references": definition.references, "schema": definition.schema});
        match id {
            SchemaId::Id(id) => document["id"] = id.into(),
            SchemaId::Guid(guid) => document["guid"] = json!(guid),
        }
        let table = |_, _| {
            let mut table = Table::new(&["SUBJECT", ">VERSION", ">ID", "TYPE", "SCHEMA"]);
            let version = version.map(|version| version.to_string()).unwrap_or_default();
            let kind = definition.schema_type.to_string();
            table.row([subject.clone().unwrap_or_default(), version, id.to_string(), kind, definition.schema.clone()]);
            table
        };
        // Only the schema goes to stdout, so that it can be saved as a file.
        self.output.show_pages("schema", &document, || vec![id.to_string()], |_| pretty(&definition), table)?;
        Ok(Exit::Done)
    }
}
