//! `logbus partitions reassign cancel`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::connect::Connect;
use crate::error::{CliError, Exit};
use crate::output::print_out;
use crate::partitions::execute;
use logbus_client::At;
use logbus_ops::reassign::{apply, name, requests};

/// Cancel reassignments (dry run without --yes)
///
/// The partitions keep their original replicas, and the throttle is removed.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Only cancel the partitions in this plan or undo file; an undo file also restores earlier throttles
    plan: Option<PathBuf>,
    /// Only cancel this partition; may be repeated
    #[arg(long = "partition", value_name = "TOPIC:PARTITION", value_parser = parse_partition, conflicts_with = "plan")]
    partitions: Vec<At>,
    /// Apply the change; without this flag, only show it
    #[arg(short, long, alias = "execute")]
    yes: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
}

fn parse_partition(text: &str) -> Result<At, String> {
    let at = text.rsplit_once(':').and_then(|(topic, partition)| Some((topic.to_owned(), partition.parse().ok()?)));
    at.ok_or_else(|| format!("expected TOPIC:PARTITION, got `{text}`"))
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let plan = self.plan.as_deref().map(execute::read).transpose()?;
        let prior_throttles = self.plan.as_deref().map(execute::read_prior_throttles).transpose()?.flatten();
        let named = (!self.partitions.is_empty()).then(|| self.partitions.into_iter().collect());
        let only: Option<BTreeSet<At>> = named.or(plan.map(|plan| plan.into_keys().collect()));
        if !self.yes {
            let moving = self.connect.run(|cluster| async move { requests::moving(&cluster, only.as_ref()).await })?;
            for at in moving.keys() {
                print_out(&format!("would cancel the reassignment of {}\n", name(at)))?;
            }
            let rest = if moving.is_empty() {
                "No reassignment is in progress.\n"
            } else {
                "Nothing was changed: add --yes to cancel.\n"
            };
            print_out(rest)?;
            return Ok(Exit::Done);
        }
        let (cancelled, cleared) = self
            .connect
            .run(|cluster| async move { apply::cancel(&cluster, only.as_ref(), prior_throttles.as_ref()).await })?;
        for at in &cancelled {
            print_out(&format!("cancelled the reassignment of {}\n", name(at)))?;
        }
        if cancelled.is_empty() {
            print_out("No reassignment is in progress.\n")?;
        }
        execute::print_cleared(&cleared);
        Ok(Exit::Done)
    }
}
