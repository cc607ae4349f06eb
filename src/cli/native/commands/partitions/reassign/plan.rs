//! `logbus partitions reassign plan`.

use std::path::{Path, PathBuf};

use clap::ArgGroup;

use crate::commands::partitions::impact;
use crate::commands::partitions::limits::LimitArgs;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use logbus_actions::partitions::{self, BALANCE_TOLERANCE_PERCENT, reassign};
use logbus_model::SuggestedCommand;
use logbus_ops::reassign::requests::LogDirs;
use logbus_ops::reassign::{apply, file};
use logbus_planner::{Goal, Plan, Snapshot};
use logbus_reassignment::{Survey, Traffic, blocked};

/// Generate a reassignment plan (exit code 5 if replicas need to move)
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("goal").required(true))]
pub(crate) struct Args {
    /// Move all replicas off these brokers
    #[arg(long, value_name = "ID,…", value_delimiter = ',', group = "goal")]
    drain: Vec<i32>,
    /// Move all replicas of broker OLD to broker NEW
    #[arg(long, value_name = "OLD:NEW", value_parser = parse_broker_pair, group = "goal")]
    replace: Option<(i32, i32)>,
    /// Balance racks, disk usage, traffic and replicas across brokers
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
    /// Only this topic, or those of the cluster that match a pattern with * and ?; may be repeated
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Write the plan to a file, as kafka-reassign-partitions JSON, or `-` for stdout
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Write the planner's input to a file, as JSON
    #[arg(long, value_name = "FILE", conflicts_with = "from")]
    save_snapshot: Option<PathBuf>,
    /// Plan from such a file, without a cluster
    #[arg(long, value_name = "FILE", conflicts_with_all = ["from", "save_snapshot", "disk_size"])]
    snapshot: Option<PathBuf>,
    #[command(flatten)]
    limits: LimitArgs,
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
        let plan = self.plan()?;
        let shrinking = match self.snapshot {
            None => self.connect.run(async |cluster| reassign::shrink_warning(&cluster, &plan).await)?,
            Some(_) => None,
        };
        crate::note::warnings(&Vec::from_iter(shrinking.into_iter().chain(plan.warnings.clone())));
        let text =
            format!("{}\n", file::format(&plan.changes().map(|m| (m.at(), m.to.clone())).collect(), &LogDirs::new()));
        match self.out.as_deref() {
            Some(path) if path == Path::new("-") => {
                plan.notes.iter().for_each(|line| note!("note: {line}"));
                print_out(&text)?;
            }
            Some(path) => {
                impact::show(&plan, None, &self.output)?;
                logbus_platform::permissions::write_private(path, text)
                    .map_err(|e| CliError::file("write", path, &e))?;
                if !plan.moves.is_empty() {
                    let apply = SuggestedCommand::new("partitions reassign apply").arg(path.display());
                    note!("next: {}", apply.flag("--throttle 50MB"));
                }
            }
            None => impact::show(&plan, None, &self.output)?,
        }
        reassign::left_out_errors(&plan).into_iter().for_each(|error| CliError::from(error).print());
        Ok(match (plan.left_out.is_empty(), plan.moves.is_empty()) {
            (false, _) => Exit::Partly,
            (true, true) => Exit::Done,
            (true, false) => Exit::ConditionFails,
        })
    }

    fn plan(&self) -> Result<Plan, CliError> {
        let constraints = self.limits.constraints();
        if let Some(path) = &self.from {
            reassign::read(path)?;
            let goal = partitions::Goal::File(path.clone());
            return Ok(self.connect.run(async |cluster| goal.plan(&cluster, &constraints).await)?.1);
        }

        let goal = self.goal()?;
        let snapshot = match &self.snapshot {
            Some(path) => read_snapshot(path, &self.topics)?,
            None => {
                let topics = crate::patterns::topics(&self.connect, self.topics.clone())?;
                let topics = Some(topics).filter(|topics| !topics.is_empty());
                let traffic = if self.balance { Traffic::Sampled } else { Traffic::History };
                self.connect.run(async |cluster| {
                    apply::nothing_moves(&cluster).await?;
                    Survey { topics, traffic, disk_size: constraints.disk_size }.read(&cluster).await
                })?
            }
        };

        if let Some(path) = &self.save_snapshot {
            let write = || logbus_platform::permissions::write_private(path, serde_json::to_vec(&snapshot)?);
            write().map_err(|error| CliError::file("write", path, &error))?;
        }
        Ok(logbus_planner::plan(&snapshot, &goal, &constraints.limits).map_err(blocked)?)
    }

    fn goal(&self) -> Result<Goal, CliError> {
        let tolerance = f64::from(BALANCE_TOLERANCE_PERCENT) / 100.0;
        Ok(match (self.replace, self.replication_factor) {
            (Some((old, new)), _) => Goal::Replace { old, new },
            (_, Some(factor)) => Goal::ReplicationFactor(factor.into()),
            _ if self.balance => Goal::Balance { replicas: true, leaders: self.leaders, tolerance },
            _ if !self.drain.is_empty() => Goal::Drain(self.drain.iter().copied().collect()),
            _ if !self.onto.is_empty() => Goal::Onto(self.onto.iter().copied().collect()),
            _ => return Err(CliError::usage("specify a goal, such as --drain, --balance or --onto")),
        })
    }
}

fn read_snapshot(path: &Path, topics: &[String]) -> Result<Snapshot, CliError> {
    let text = logbus_client::read_text(path).map_err(|error| CliError::file("read", path, &error))?;
    let invalid = |reason: String| {
        CliError::failed(format!("{}: {reason}", path.display())).with_hint("--save-snapshot FILE writes a snapshot")
    };
    let mut snapshot: Snapshot =
        serde_json::from_str(&text).map_err(|error| invalid(format!("not a snapshot: {error}")))?;
    if let Some(topic) = topics.iter().find(|topic| snapshot.partitions.iter().all(|p| p.topic != **topic)) {
        return Err(invalid(format!("it has no topic {topic}")));
    }
    snapshot.partitions.retain(|partition| topics.is_empty() || topics.contains(&partition.topic));
    Ok(snapshot)
}
