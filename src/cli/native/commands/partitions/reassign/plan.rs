//! `logbus partitions reassign plan`.

use std::path::{Path, PathBuf};

use clap::ArgGroup;

use crate::commands::partitions::execute;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use logbus_actions::partitions::BALANCE_TOLERANCE;
use logbus_actions::partitions::reassign;
use logbus_client::Cluster;
use logbus_model::SuggestedCommand;
use logbus_ops::reassign::leaders::even_leaders;
use logbus_ops::reassign::requests::LogDirs;
use logbus_ops::reassign::{Layout, Plan, apply, balance, file, gather, plan};
use logbus_ops::{OpsError, Result as OpsResult};

/// Generate a reassignment plan (exit code 5 if replicas need to move)
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("goal").required(true))]
pub struct Args {
    /// Move all replicas off this broker
    #[arg(long, value_name = "ID", group = "goal")]
    drain: Option<i32>,
    /// Move all replicas of broker OLD to broker NEW
    #[arg(long, value_name = "OLD:NEW", value_parser = parse_broker_pair, group = "goal")]
    replace: Option<(i32, i32)>,
    /// Balance replicas and disk usage across brokers
    #[arg(long, group = "goal")]
    balance: bool,
    /// With --balance, also balance preferred leaders (`brokers rebalance --leaders` does only that, and copies no
    /// data)
    #[arg(long, requires = "balance")]
    leaders: bool,
    /// Spread all replicas evenly over these brokers
    #[arg(long, value_name = "ID,…", value_delimiter = ',', group = "goal")]
    onto: Vec<i32>,
    /// Change the replication factor; requires --topic
    #[arg(long, value_name = "N", group = "goal", requires = "topics", value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
    /// Plan the remaining moves of an existing plan
    #[arg(long, value_name = "PLAN", group = "goal", conflicts_with = "topics")]
    from: Option<PathBuf>,
    /// Only this topic; may be repeated
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Write the plan to a file, as kafka-reassign-partitions JSON, or `-` for stdout
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

fn parse_broker_pair(text: &str) -> Result<(i32, i32), String> {
    let ids = text.split_once(':').and_then(|(old, new)| Some((old.parse().ok()?, new.parse().ok()?)));
    ids.ok_or_else(|| format!("expected two broker IDs as OLD:NEW, got `{text}`"))
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let from = self.from.as_deref().map(reassign::read).transpose()?;
        let this = &self;
        let plan = self.connect.run(|cluster| async move {
            match from {
                Some(wanted) => apply::plan_of(&cluster, &wanted).await,
                None => this.generate(&cluster).await,
            }
        })?;
        if let Some(warning) = self.connect.run(async |cluster| reassign::shrink_warning(&cluster, &plan).await)? {
            note!("warning: {warning}");
        }
        let text = format!("{}\n", file::format(&plan.target(), &LogDirs::new()));
        match self.out.as_deref() {
            Some(path) if path == Path::new("-") => print_out(&text)?,
            Some(path) => {
                execute::show(&plan, &self.output)?;
                std::fs::write(path, text).map_err(|e| CliError::file("write", path, &e))?;
                if !plan.moves.is_empty() {
                    let apply = SuggestedCommand::new("partitions reassign apply").arg(path.display());
                    note!("next: {}", apply.flag("--throttle 50MB"));
                }
            }
            None => execute::show(&plan, &self.output)?,
        }
        Ok(if plan.moves.is_empty() { Exit::Done } else { Exit::ConditionFails })
    }

    async fn generate(&self, cluster: &Cluster) -> OpsResult<Plan> {
        apply::nothing_moves(cluster).await?;
        let layout = gather(cluster, (!self.topics.is_empty()).then_some(self.topics.as_slice())).await?;
        self.goal(&layout)
    }

    fn goal(&self, layout: &Layout) -> OpsResult<Plan> {
        Ok(match (self.drain, self.replace, self.replication_factor) {
            (Some(broker), ..) => plan::drain(layout, broker)?,
            (_, Some((old, new)), _) => plan::replace(layout, old, new)?,
            (.., Some(factor)) => plan::replication_factor(layout, usize::from(factor))?,
            _ if self.leaders => even_leaders(layout, &balance::rebalance(layout, BALANCE_TOLERANCE)),
            _ if self.balance => balance::rebalance(layout, BALANCE_TOLERANCE),
            _ if self.onto.is_empty() => {
                return Err(OpsError::Invalid("specify a goal, such as --drain, --balance or --onto".to_owned()));
            }
            _ => balance::onto(layout, &self.onto.iter().copied().collect())?,
        })
    }
}
