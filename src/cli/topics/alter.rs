//! `logbus topics alter`.

use crate::actions::Actions;
use crate::configs::set::{self, Mode};
use crate::configs::{self, ConfigResourceArgs};
use crate::connect::Connect;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::partitions::execute::{self, ExecuteArgs};
use logbus_model::plural;
use logbus_ops::Outcome;
use logbus_ops::reassign::{apply, gather, plan};
use logbus_ops::topics::{self, NewPartitions};

/// The consequence of adding partitions.
pub const KEY_MAPPING_NOTE: &str =
    "adding partitions changes which partition a key maps to; records are ordered only within a partition";

/// Change a topic's partition count, replication factor or configs
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("what").required(true))]
pub struct Args {
    /// Topic to change
    topic: String,
    /// New total number of partitions
    #[arg(short, long, value_name = "N", group = "what", value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// New replication factor; only missing replicas are copied
    #[arg(short, long, value_name = "N", group = "what", value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
    /// Set a topic config; may be repeated
    #[arg(short, long = "config", value_name = "NAME=VALUE", group = "what", value_parser = configs::parse_pair)]
    configs: Vec<(String, String)>,
    /// Skip the confirmation of a config change that deletes records
    #[arg(short, long, alias = "execute", conflicts_with_all = ["dry_run", "partitions", "replication_factor"])]
    yes: bool,
    /// Validate the change without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    carrying: ExecuteArgs,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        if !self.configs.is_empty() {
            let mode = Mode { dry_run: self.dry_run, yes: self.yes };
            return set::apply_pairs(
                &self.connect,
                &self.output,
                &ConfigResourceArgs::topic(self.topic),
                self.configs,
                mode,
            );
        }
        if let Some(factor) = self.replication_factor {
            return self.set_replication_factor(usize::from(factor));
        }
        let count = self.partitions.unwrap_or_default();
        let wanted = [NewPartitions { topic: self.topic.clone(), count, assignment: Vec::new() }];
        let mut actions = Actions::new(&self.output, "alter", "topic", self.dry_run)?;
        let outcomes = self
            .connect
            .run(|cluster| async move { topics::create_partitions(&cluster, &wanted, self.dry_run).await })?;
        for Outcome { name, result } in &outcomes {
            match result {
                Ok(()) => {
                    actions.succeeded(name, &partitions_summary(name, count, self.dry_run))?;
                    note!("note: {KEY_MAPPING_NOTE}");
                }
                Err(refusal) => actions.failed(name, &super::topic_error("alter", name, refusal)),
            }
        }
        actions.finish("leave out --dry-run to add the partitions")
    }

    fn set_replication_factor(self, factor: usize) -> Result<Exit, CliError> {
        let names = [self.topic.clone()];
        let planned = self.connect.run(|cluster| async move {
            apply::nothing_moves(&cluster).await?;
            Ok::<_, CliError>(plan::replication_factor(&gather(&cluster, Some(&names)).await?, factor))
        });
        let plan = planned?.map_err(logbus_ops::OpsError::from)?;
        execute::warn_min_isr(&self.connect, &plan)?;
        if self.dry_run {
            execute::show(&plan, &self.output)?;
            if !plan.moves.is_empty() && self.output.is_table() {
                print_out("Nothing was changed: leave out --dry-run to start the reassignment.\n")?;
            }
            return Ok(Exit::Done);
        }
        self.carrying.execute(&self.connect, &self.output, &plan, &execute::undo_file(&self.topic))
    }
}

/// Describes a topic's new partition count.
pub fn partitions_summary(name: &str, count: i32, dry_run: bool) -> String {
    let verb = if dry_run { "would have" } else { "now has" };
    format!("topic {name} {verb} {}", plural(count, "partition"))
}
