//! `logbus metrics list`.

use serde::Serialize;

use super::AdminOptions;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::table::Table;

/// List a broker's metrics with their descriptions
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    admin: AdminOptions,
    #[command(flatten)]
    output: Listing,
}

#[derive(Serialize)]
struct Row {
    name: String,
    #[serde(rename = "type")]
    kind: String,
    samples: usize,
    help: String,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let row =
            |f: logbus_ops::metrics::Family| Row { samples: f.samples.len(), name: f.name, kind: f.kind, help: f.help };
        let rows: Vec<Row> = self.admin.scrape()?.into_iter().map(row).collect();
        let names = || rows.iter().map(|row| row.name.clone()).collect();
        self.output.show("metrics", &rows, names, |_, _| {
            let mut table = Table::new(&["METRIC", "TYPE", ">NUMBERS", "COUNTS"]);
            for row in &rows {
                table.row([row.name.clone(), row.kind.clone(), row.samples.to_string(), row.help.clone()]);
            }
            table
        })?;
        Ok(Exit::Done)
    }
}
