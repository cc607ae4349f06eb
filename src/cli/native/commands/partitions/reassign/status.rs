//! `logbus partitions reassign status`.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde::Serialize;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Listing, print_out};
use crate::style::Style;
use crate::table::Table;
use logbus_actions::partitions::unfinished::Unfinished;
use logbus_actions::partitions::{reassign, throttle::cleared_lines};
use logbus_actions::{ActionError, Context};
use logbus_client::Cluster;
use logbus_model::plural;
use logbus_ops::Result as OpsResult;
use logbus_ops::reassign::apply;
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::reassign::progress::{self, PartitionProgress, Progress};
use logbus_ops::reassign::throttle::Limits;
use logbus_reassignment::MoveState;

/// Show reassignment progress, and remove the throttle when finished
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Undo file of a throttled reassignment, used to restore the earlier throttles when it finishes
    #[arg(value_name = "UNDO_FILE")]
    undo: Option<PathBuf>,
    /// How long to measure the transfer rate; throttled replication is bursty
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = display::parse_duration)]
    sample: Duration,
    /// Do not remove the throttle
    #[arg(long)]
    keep_throttle: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

#[derive(Serialize)]
struct StatusOutput<'a> {
    partitions: &'a [PartitionProgress],
    done_bytes: u64,
    total_bytes: u64,
    bytes_per_second: f64,
    seconds_left: Option<u64>,
    /// The moves of a command on this machine that have not started.
    not_started: usize,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.connect.clone().verify_after(|| self.report())
    }

    fn report(self) -> Result<Exit, CliError> {
        let prior_throttles = self.undo.as_deref().map(reassign::read_prior_throttles).transpose()?.flatten();
        let context = self.connect.context()?;
        let (unfinished, not_started) = self.connect.run(async |cluster| {
            let Some(found) = Unfinished::find(&Context { cluster: cluster.clone(), ..context }).await? else {
                return Ok((None, 0));
            };
            let states = found.states(&cluster).await?.into_iter();
            Ok::<_, ActionError>((Some(found), states.filter(|(_, state)| *state == MoveState::NotStarted).count()))
        })?;
        let prior_throttles = prior_throttles.or_else(|| Some(unfinished.as_ref()?.record.job.throttle.clone()?.1));
        // A running command removes its own throttle. Between two of its batches, nothing may be moving.
        let is_running = unfinished.as_ref().is_some_and(|found| found.is_running);
        let (sample, keep) = (self.sample, self.keep_throttle || is_running);
        if let Some(found) = unfinished.filter(|_| not_started > 0) {
            let (moves, command) = (plural(not_started, "move"), found.record.command);
            match is_running {
                true => note!("note: `{command}` has {moves} still to start"),
                false => {
                    note!("warning: a reassignment was interrupted with {moves} not started; to resume: {command}")
                }
            }
        }
        let (progress, rate, cleared) = self
            .connect
            .run(|cluster| async move { measure_progress(&cluster, sample, keep, prior_throttles.as_ref()).await })?;
        let left = progress.time_left(rate);
        let shown = StatusOutput {
            partitions: &progress.partitions,
            done_bytes: progress.done_bytes(),
            total_bytes: progress.total_bytes(),
            bytes_per_second: rate,
            seconds_left: left.map(|left| left.as_secs()),
            not_started,
        };
        cleared_lines(&cleared).iter().for_each(|line| note!("{line}"));
        if progress.partitions.is_empty() && self.output.is_table() {
            print_out(if not_started > 0 {
                "No partition is moving now.\n"
            } else {
                "No reassignment is in progress.\n"
            })?;
            return Ok(Exit::Done);
        }
        let names = || progress.partitions.iter().map(|p| format!("{}-{}", p.topic, p.partition)).collect();
        self.output.show("reassignments", &shown, names, |_, style| table(&progress, style))?;
        if self.output.is_table() {
            let time =
                left.map_or_else(|| "time left unknown".to_owned(), |left| format!("{} left", display::duration(left)));
            let bytes = |n: u64| display::size(i64::try_from(n).unwrap_or(i64::MAX));
            let (done, total) = (bytes(shown.done_bytes), bytes(shown.total_bytes));
            print_out(&format!("{done} of {total}, {}/s, {time}\n", display::size(rate as i64)))?;
        }
        Ok(Exit::Done)
    }
}

async fn measure_progress(
    cluster: &Cluster,
    sample: Duration,
    keep_throttle: bool,
    prior_throttles: Option<&PriorThrottles>,
) -> OpsResult<(Progress, f64, Limits)> {
    let (start, first) = (Instant::now(), progress::poll(cluster, None).await?);
    if first.partitions.is_empty() {
        let cleared = if keep_throttle { Limits::default() } else { apply::settle(cluster, prior_throttles).await? };
        return Ok((first, 0.0, cleared));
    }
    tokio::time::sleep(sample).await;
    let second = progress::poll(cluster, None).await?;
    let rate = second.rate_since(&first, start.elapsed());
    let cleared = if keep_throttle { Limits::default() } else { apply::settle(cluster, prior_throttles).await? };
    Ok((second, rate, cleared))
}

fn table(progress: &Progress, style: Style) -> Table {
    let mut table = Table::new(&["TOPIC", ">P", "REPLICAS", "ADDING", "REMOVING", ">DONE", ">OF", ">%"]);
    let bytes = |n: u64| style.size(i64::try_from(n).unwrap_or(i64::MAX));
    for p in &progress.partitions {
        let percent = (p.done_bytes * 100).checked_div(p.total_bytes).map_or_else(String::new, |n| n.to_string());
        table.row([
            p.topic.clone(),
            p.partition.to_string(),
            display::ids(&p.replicas),
            display::ids(&p.adding),
            display::ids(&p.removing),
            bytes(p.done_bytes),
            bytes(p.total_bytes),
            percent,
        ]);
    }
    table
}
