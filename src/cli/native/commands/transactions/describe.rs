//! `logbus transactions describe`.

use crate::connection::{ConnectionArgs, block_on};
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_client::shortfall::Part;
use logbus_model::TimestampMs;
use logbus_ops::transactions::{self, Described};

/// Show the state and partitions of transactions
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Transactional IDs
    #[arg(required = true, value_name = "ID")]
    ids: Vec<String>,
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
        let cluster = self.connect.cluster()?;
        let mut found = Vec::new();
        for id in &self.ids {
            match block_on(transactions::describe(&cluster, id))? {
                Ok(described) => found.push(described),
                Err(error) if error.is_unreachable() => return Err(error.into()),
                Err(error) => {
                    let hint = "`logbus transactions list` lists the transactional IDs";
                    reporter.add_error(Part::Transactions, CliError::from(error).or_hint(hint));
                }
            }
        }
        let names = || found.iter().map(|t| t.transactional_id.clone()).collect();
        if !found.is_empty() || !self.output.is_table() {
            reporter.show("transactions", &found, names, |_, style| table(&found, style))?;
        }
        reporter.set_has_result(!found.is_empty());
        Ok(())
    }
}

fn table(found: &[Described], style: Style) -> Table {
    let now = TimestampMs::now().0;
    let mut table = Table::new(&[
        "TRANSACTIONAL ID",
        "STATE",
        ">PRODUCER",
        ">EPOCH",
        ">COORDINATOR",
        ">TIMEOUT",
        ">OPEN FOR",
        "PARTITIONS",
    ]);
    for t in found {
        let partitions: Vec<String> = t.partitions.iter().map(|(topic, p)| format!("{topic}-{p}")).collect();
        table.row([
            t.transactional_id.clone(),
            t.state.clone(),
            t.producer_id.to_string(),
            t.producer_epoch.to_string(),
            t.coordinator.to_string(),
            style.millis(i64::from(t.timeout_ms)),
            display::or_empty(t.started_ms, |start| style.millis(now - start)),
            partitions.join(","),
        ]);
    }
    table
}
