//! `logbus schemas list`.

use serde::Serialize;

use super::options::{Registry, unknown_subject, wait_for};
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::table::Table;
use logbus_client::shortfall::Shortfall;
use logbus_model::SortRows as _;
use logbus_registry::{Reference, Registered, RegistryClient};
use logbus_schema::SchemaType;

/// List subjects, or the versions of one
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// List the versions of this subject
    subject: Option<String>,
    /// Include what is soft-deleted
    #[arg(long)]
    deleted: bool,
    #[command(flatten)]
    registry: Registry,
    #[command(flatten)]
    output: Listing,
}

/// A version, without its text.
#[derive(Serialize)]
pub(super) struct Row {
    subject: String,
    version: i32,
    id: i32,
    #[serde(rename = "type")]
    kind: SchemaType,
    references: Vec<Reference>,
    deleted: bool,
}

impl Row {
    fn new(Registered { subject, version, id, definition }: Registered, deleted: bool) -> Row {
        Row { subject, version, id, kind: definition.schema_type, references: definition.references, deleted }
    }
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let client = self.registry.client()?;
        let mut shortfalls = Vec::new();
        let (kind, rows) = match &self.subject {
            None => ("subjects", wait_for(subjects(&client, self.deleted, &mut shortfalls))?),
            Some(subject) => ("schema_versions", wait_for(versions(&client, subject, self.deleted))?),
        };
        if let Some(subject) = self.subject.as_ref().filter(|_| rows.is_empty()) {
            return Err(unknown_subject(subject));
        }

        let name = |row: &Row| if self.subject.is_some() { row.version.to_string() } else { row.subject.clone() };
        let page =
            |wide| if rows.is_empty() { "no subjects\n".to_owned() } else { table(&rows, wide, self.deleted).render() };
        let names = || rows.iter().map(name).collect();
        let mut reporter = Reporter::new(&self.output);
        reporter.show_pages(kind, &rows, names, page, |wide, _| table(&rows, wide, self.deleted))?;

        shortfalls.dedup();
        shortfalls.into_iter().for_each(|shortfall| reporter.add(shortfall));
        reporter.finish()
    }
}

async fn subjects(
    client: &RegistryClient,
    with_deleted: bool,
    shortfalls: &mut Vec<Shortfall>,
) -> logbus_registry::Result<Vec<Row>> {
    let live = client.list_subjects(false).await?.report_to(shortfalls);
    let mut rows: Vec<Row> =
        client.latest_versions(&live).await?.into_iter().map(|each| Row::new(each, false)).collect();

    if with_deleted {
        let all = client.list_subjects(true).await?.report_to(shortfalls);
        for subject in all.iter().filter(|name| live.binary_search(name).is_err()) {
            rows.extend(versions(client, subject, true).await?.pop());
        }
        rows.sort_rows_by(|a, b| a.subject.cmp(&b.subject));
    }
    Ok(rows)
}

async fn versions(client: &RegistryClient, subject: &str, with_deleted: bool) -> logbus_registry::Result<Vec<Row>> {
    let all = client.versions(subject, with_deleted).await?;
    let live = client.version_numbers(subject, false).await?;
    Ok(all
        .into_iter()
        .map(|each| (!live.contains(&each.version), each))
        .map(|(deleted, each)| Row::new(each, deleted))
        .collect())
}

fn table(rows: &[Row], wide: bool, with_deleted: bool) -> Table {
    let mut columns = vec!["SUBJECT", ">VERSION", ">ID", "TYPE"];
    columns.extend((wide || with_deleted).then_some("STATE"));
    columns.extend(wide.then_some("REFERENCES"));
    let mut table = Table::new(&columns);
    for row in rows {
        let references: Vec<_> =
            row.references.iter().map(|each| format!("{}@{}", each.subject, each.version)).collect();
        let state = if row.deleted { "deleted" } else { "live" }.to_owned();
        let cells = [
            row.subject.clone(),
            row.version.to_string(),
            row.id.to_string(),
            row.kind.to_string(),
            state,
            references.join(","),
        ];
        table.row(cells[..columns.len()].to_vec());
    }
    table
}
