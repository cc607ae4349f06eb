//! `logbus configs describe`.

use super::ConfigResourceArgs;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_client::ClientError;
use logbus_model::{ErrorCode, SortRows as _};
use logbus_ops::OpsError;
use logbus_ops::configs::{self, ConfigEntry, Resource, Source};
use logbus_text::units;

/// Show configs and the source of each value
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Topic, as with --topic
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
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let resource = self.name.as_deref().map_or_else(|| self.subject.resource(), Resource::topic);
        let mut entries = self.connect.run(|cluster| async move {
            let described = configs::describe(&cluster, std::slice::from_ref(&resource), true).await?;
            let subject = format!("cannot describe the configs of {resource}");
            match described.into_iter().next() {
                Some(one) => one.result.map_err(|refusal| refusal.about(subject)),
                None => Err(OpsError::from(ClientError::refused(subject, ErrorCode::ResourceNotFound, None))),
            }
        })?;
        if !self.all {
            entries.retain(|entry| entry.source != Source::Default);
        }
        entries.sort_rows_by(|a, b| a.name.cmp(&b.name));
        let names = || entries.iter().map(|e| e.name.clone()).collect();
        if entries.is_empty() && self.output.is_table() {
            note!("no configs are set; --all shows the defaults");
            return Ok(());
        }
        reporter.show("configs", &entries, names, |wide, style| table(&entries, wide, style))
    }
}

fn table(entries: &[ConfigEntry], wide: bool, style: Style) -> Table {
    let mut columns = vec!["NAME", "VALUE", "FROM"];
    if wide {
        columns.push("WITHOUT IT");
    }
    // It comes last, because scripts read the other columns by their position.
    let has_meaning =
        |entry: &ConfigEntry| units::readable(&entry.name, entry.value.as_deref().unwrap_or_default()).is_some();
    let has_meanings = style == Style::Human && entries.iter().any(has_meaning);
    columns.extend(has_meanings.then_some("MEANS"));
    let mut table = Table::new(&columns);
    for entry in entries {
        let value = if entry.sensitive { "(secret)".to_owned() } else { entry.value.clone().unwrap_or_default() };
        let mut row = vec![entry.name.clone(), value.clone(), entry.source.word().to_owned()];
        if wide {
            let next = entry.synonyms.iter().find(|s| s.source != entry.source);
            row.push(next.map_or_else(String::new, |s| {
                format!("{} ({})", s.value.as_deref().unwrap_or("(secret)"), s.source.word())
            }));
        }
        row.extend(has_meanings.then(|| units::readable(&entry.name, &value).unwrap_or_default()));
        table.row(row);
    }
    table
}
