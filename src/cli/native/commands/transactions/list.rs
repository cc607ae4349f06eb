//! `logbus transactions list`.

use std::time::Duration;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::nearest::one_of;
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::table::Table;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_model::SortRows as _;
use logbus_ops::transactions::{self, ListFilter};

#[rustfmt::skip]
const STATES: [&str; 8] = [
    "Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "PrepareEpochFence", "Dead",
];

/// List transactional IDs and their states
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Only show these states, such as Ongoing, PrepareCommit or CompleteAbort
    #[arg(long = "state", value_name = "STATE", value_delimiter = ',', value_parser = |text: &str| one_of(&STATES, text))]
    states: Vec<String>,
    /// Only show transactions that have been open longer than this
    #[arg(long, value_name = "TIME", value_parser = display::parse_duration)]
    longer_than: Option<Duration>,
    /// Only show transactional IDs that match this regular expression (RE2 syntax)
    #[arg(long, value_name = "REGEX")]
    pattern: Option<String>,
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
        let filter = ListFilter {
            states: self.states,
            longer_than_ms: self.longer_than.map(|time| i64::try_from(time.as_millis()).unwrap_or(i64::MAX)),
            pattern: self.pattern,
            ..ListFilter::default()
        };
        let mut listed = self.connect.run(async |cluster| {
            let list = reporter.take(transactions::list(&cluster, &filter).await?);
            if transactions::hides_transactional_ids(&cluster).await? {
                let fact = "the view is partial: this principal may not describe all transactional IDs";
                reporter.note(Shortfall::new(Part::Transactions, fact, ""));
            }
            Ok::<_, CliError>(list)
        })?;
        listed.sort_rows_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
        let names = || listed.iter().map(|t| t.transactional_id.clone()).collect();
        reporter.show("transactions", &listed, names, |_, _| {
            let mut table = Table::new(&["TRANSACTIONAL ID", "STATE", ">PRODUCER", ">COORDINATOR"]);
            for t in &listed {
                table.row([
                    t.transactional_id.clone(),
                    t.state.clone(),
                    t.producer_id.to_string(),
                    t.coordinator.to_string(),
                ]);
            }
            table
        })
    }
}
