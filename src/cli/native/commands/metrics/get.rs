//! `logbus metrics get`.

use super::{AdminOptions, MetricFilter, format_value};
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::table::Table;

/// Show the current values of metrics
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    wanted: MetricFilter,
    #[command(flatten)]
    admin: AdminOptions,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let found = self.wanted.select(self.admin.scrape()?)?;
        let names = || found.iter().map(ToString::to_string).collect();
        self.output.show("metric-samples", &found, names, |_, _| {
            let mut table = Table::new(&["METRIC", "LABELS", ">NUMBER"]);
            for sample in &found {
                let labels: Vec<String> = sample.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
                table.row([sample.name.clone(), labels.join(","), format_value(sample.value)]);
            }
            table
        })?;
        Ok(Exit::Done)
    }
}
