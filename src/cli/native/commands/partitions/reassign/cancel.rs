//! `logbus partitions reassign cancel`.

use std::path::PathBuf;

use crate::actions::{Actions, print_lines, print_notes};
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::Mode;
use logbus_actions::partitions::throttle::cleared_line;
use logbus_actions::partitions::{CancelReassignments, Partitions, reassign};
use logbus_client::At;
use logbus_ops::reassign::name;

const APPLY_HINT: &str = "add --execute to cancel";

/// Cancel reassignments (dry run without --execute)
///
/// The partitions keep their original replicas, and the throttle is removed. A plan stops on whichever machine it runs.
/// The exit code is 4 if a plan that this command cannot reach may start more moves.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Only cancel the partitions in this plan or undo file; an undo file also restores earlier throttles
    plan: Option<PathBuf>,
    /// Only cancel this partition; may be repeated
    #[arg(long = "partition", value_name = "TOPIC:PARTITION", value_parser = parse_partition, conflicts_with = "plan")]
    partitions: Vec<At>,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

fn parse_partition(text: &str) -> Result<At, String> {
    let at = text.rsplit_once(':').and_then(|(topic, partition)| Some((topic.to_owned(), partition.parse().ok()?)));
    at.ok_or_else(|| format!("expected TOPIC:PARTITION, got `{text}`"))
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut actions = Actions::new(&self.output, "cancel the reassignment", "partition", !self.execute)?;

        let plan = self.plan.as_deref().map(reassign::read).transpose()?;
        let prior_throttles = self.plan.as_deref().map(reassign::read_prior_throttles).transpose()?.flatten();
        let named = (!self.partitions.is_empty()).then(|| Partitions::of(self.partitions));
        let partitions = named.or(plan.map(|plan| Partitions::of(plan.into_keys()))).unwrap_or_default();
        let (mut report, cancelled) = self
            .connect
            .act(CancelReassignments { partitions, prior_throttles }, Mode::preview_unless(self.execute))?;

        if !actions.is_human_readable() {
            actions.all_succeeded("partition", cancelled.started.iter().map(name));
            return Ok(print_notes(&report).or(actions.finish(APPLY_HINT)?));
        }

        let throttles = cleared_line(&cancelled.cleared);
        report.lines.retain(|line| Some(line) != throttles.as_ref());
        if cancelled.started.len() > 1 {
            let verb = if self.execute { "cancelled" } else { "would cancel" };
            let each = cancelled.started.iter().map(|at| format!("{verb} the reassignment of {}", name(at)));
            report.lines.splice(0..0, each);
        }
        print_lines(&report, (!self.execute).then_some(APPLY_HINT))?;
        throttles.iter().for_each(|line| note!("{line}"));
        Ok(print_notes(&report))
    }
}
