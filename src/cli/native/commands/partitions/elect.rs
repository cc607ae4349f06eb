//! `logbus partitions elect`.

use crate::actions::print_notes;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use logbus_actions::partitions::Partitions;
use logbus_actions::partitions::elect::{ElectLeaders, elected, table};
use logbus_actions::{Consent, Mode};
use logbus_ops::elections::ElectionType;

/// Run a preferred or unclean leader election
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Topics, or partitions as TOPIC:PARTITION
    #[arg(value_name = "TOPIC[:PARTITION]", required_unless_present = "all", conflicts_with = "all")]
    partitions: Vec<String>,
    /// Run the election for all partitions that need it
    #[arg(long)]
    all: bool,
    /// Elect an out-of-sync replica if no in-sync replica is available (may lose records)
    #[arg(long, requires = "sure")]
    unclean: bool,
    /// Confirm --unclean
    #[arg(long, alias = "yes", group = "sure")]
    execute: bool,
    /// Show the partitions that would get a new leader, without electing
    #[arg(long, group = "sure")]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.output.validate(&[(); 0], |_, _| table(&[]))?;
        let (report, elections) =
            self.connect.act(self.action()?, Mode::new(self.dry_run, Consent::from_flag(self.execute)))?;
        let names = || elected(&elections).iter().map(|(topic, partition)| format!("{topic}:{partition}")).collect();
        if elections.is_empty() && self.output.is_table() {
            print_out("No partition needs an election.\n")?;
        } else {
            self.output.show("elections", &elections, names, |_, _| table(&elections))?;
        }
        if self.dry_run && report.has_changes && self.output.is_table() {
            print_out("Nothing was changed: leave out --dry-run to run the election.\n")?;
        }
        Ok(print_notes(&report))
    }

    fn action(&self) -> Result<ElectLeaders, CliError> {
        let kind = if self.unclean { ElectionType::Unclean } else { ElectionType::Preferred };
        let selected = self.partitions.iter().map(|text| parse_selection(text)).collect::<Result<_, _>>()?;
        Ok(ElectLeaders(kind, Partitions((!self.all).then_some(selected))))
    }
}

fn parse_selection(text: &str) -> Result<(String, Option<i32>), CliError> {
    let Some((topic, partition)) = text.rsplit_once(':') else { return Ok((text.to_owned(), None)) };
    let invalid = |_| CliError::usage(format!("expected TOPIC or TOPIC:PARTITION, got `{text}`"));
    Ok((topic.to_owned(), Some(partition.parse().map_err(invalid)?)))
}
