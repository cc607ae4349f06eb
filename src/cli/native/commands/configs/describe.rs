//! `logbus configs describe`.

use serde::Serialize;

use super::ConfigResourceArgs;
use crate::connection::{ConnectionArgs, Controllers, block_on};
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::patterns;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_client::ClientError;
use logbus_client::shortfall::Part;
use logbus_model::{ErrorCode, SortRows as _};
use logbus_ops::OpsError;
use logbus_ops::cluster::Side;
use logbus_ops::configs::{self, ConfigEntry, Resource, Source};
use logbus_text::units;

/// Show configs and the source of each value
#[derive(Debug, clap::Args)]
#[command(mut_arg("bootstrap_controller", |option| option.conflicts_with_all(["name", "topic", "group"])))]
pub(crate) struct Args {
    /// Topic, as with --topic; here, both that and --group also take a pattern with * and ?
    #[arg(value_name = "TOPIC", group = "ConfigResourceArgs")]
    name: Option<String>,
    #[command(flatten)]
    subject: ConfigResourceArgs,
    /// Include default values
    #[arg(short, long)]
    all: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    controllers: Controllers,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let (resources, name_column) = self.resources()?;
        let described = match self.connect.cluster_or_controllers(&self.controllers)? {
            (_, Side::Brokers) => {
                self.connect.run(async |cluster| configs::describe(&cluster, &resources, true).await)?
            }
            (cluster, side) => block_on(configs::describe_at(&cluster, side, &resources, true))??,
        };

        let mut rows = Vec::new();
        for resource in &resources {
            let subject = format!("cannot describe the configs of {resource}");
            let result = match described.iter().find(|one| one.resource == *resource) {
                Some(one) => one.result.clone().map_err(|refusal| refusal.about(subject)),
                None => Err(OpsError::from(ClientError::refused(subject, ErrorCode::ResourceNotFound, None))),
            };
            let mut entries = match result {
                Ok(entries) => entries,
                Err(error) if resources.len() == 1 => return Err(error.into()),
                Err(error) => {
                    reporter.add_error(Part::Configs, error);
                    continue;
                }
            };

            entries.retain(|entry| self.all || entry.source != Source::Default);
            entries.sort_rows_by(|a, b| a.name.cmp(&b.name));
            let name = name_column.map(|_| resource.name.as_str());
            for entry in entries {
                let means = units::readable(&entry.name, entry.value.as_deref().unwrap_or_default());
                rows.push(Row { resource: name, entry, means });
            }
        }

        if rows.is_empty() && self.output.is_table() {
            if reporter.is_complete() {
                note!("no configs are set; --all shows the defaults");
            }
            return Ok(());
        }
        let names = || rows.iter().map(|row| row.entry.name.clone()).collect();
        reporter.show("configs", &rows, names, |wide, style| table(&rows, name_column, wide, style))
    }

    /// Returns the selected resources. For a pattern, it also returns the header of the column with their names.
    fn resources(&self) -> Result<(Vec<Resource>, Option<&'static str>), CliError> {
        if let Some(typed) = self.name.as_ref().or(self.subject.topic.as_ref()) {
            let topics = patterns::topics(&self.connect, vec![typed.clone()])?;
            let column = (!topics.contains(typed)).then_some("TOPIC");
            return Ok((topics.iter().map(|name| Resource::topic(name)).collect(), column));
        }

        if let Some(typed) = &self.subject.group {
            let groups = patterns::groups(&self.connect, vec![typed.clone()])?;
            let column = (!groups.contains(typed)).then_some("GROUP");
            return Ok((groups.iter().map(|name| Resource::group(name)).collect(), column));
        }
        Ok((vec![self.subject.resource()], None))
    }
}

#[derive(Serialize)]
struct Row<'a> {
    /// The topic or the group, if a pattern has selected it.
    #[serde(skip_serializing_if = "Option::is_none")]
    resource: Option<&'a str>,
    #[serde(flatten)]
    entry: ConfigEntry,
    /// The value with a unit, such as `7d`.
    #[serde(skip_serializing_if = "Option::is_none")]
    means: Option<String>,
}

fn table(rows: &[Row<'_>], name_column: Option<&str>, wide: bool, style: Style) -> Table {
    let mut columns = Vec::from_iter(name_column);
    columns.extend(["NAME", "VALUE", "FROM"]);
    if wide {
        columns.push("WITHOUT IT");
    }

    // It comes last, because scripts read the other columns by their position.
    let has_meanings = style == Style::Exact || rows.iter().any(|row| row.means.is_some());
    columns.extend(has_meanings.then_some("MEANS"));

    let mut table = Table::new(&columns);
    for Row { resource, entry, means } in rows {
        let value = if entry.sensitive { "(secret)".to_owned() } else { entry.value.clone().unwrap_or_default() };
        let mut row = Vec::from_iter(resource.map(str::to_owned));
        row.extend([entry.name.clone(), value, entry.source.word().to_owned()]);
        if wide {
            let next = entry.synonyms.iter().find(|s| s.source != entry.source);
            row.push(next.map_or_else(String::new, |s| {
                format!("{} ({})", s.value.as_deref().unwrap_or("(secret)"), s.source.word())
            }));
        }
        row.extend(has_meanings.then(|| means.clone().unwrap_or_default()));
        table.row(row);
    }
    table
}
