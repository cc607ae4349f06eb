//! `logbus metrics get`.

use super::{Admin, Wanted, number};
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::table::Table;

/// Show the current values of metrics
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    wanted: Wanted,
    #[command(flatten)]
    admin: Admin,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let found = self.wanted.of(self.admin.ask()?)?;
        let names = || found.iter().map(ToString::to_string).collect();
        self.output.show("metric-samples", &found, names, |_, _| {
            let mut table = Table::new(&["METRIC", "LABELS", ">NUMBER"]);
            for sample in &found {
                let labels: Vec<String> = sample.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
                table.row([sample.name.clone(), labels.join(","), number(sample.value)]);
            }
            table
        })?;
        Ok(Exit::Done)
    }
}
