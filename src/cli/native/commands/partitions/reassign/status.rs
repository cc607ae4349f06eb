//! `logbus partitions reassign status`.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde::Serialize;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::note;
use crate::output::{Listing, print_out};
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_actions::partitions::reassign;
use logbus_actions::partitions::throttle::{cleared_line, down_broker_lines};
use logbus_client::Cluster;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_model::Warning;
use logbus_ops::Result as OpsResult;
use logbus_ops::reassign::apply;
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::reassign::progress::{self, PartitionProgress, Progress};
use logbus_ops::reassign::throttle::Limits;
use logbus_reassignment::{OpenPlan, PlanMeter, PlanProgress, Plans};

/// Show reassignment progress, and remove the throttle when finished
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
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
    time_left_ms: Option<u64>,
    /// The moves that have not started.
    not_started: usize,
    plans: &'a [PlanProgress],
}

/// The result of one or two polls.
struct Status {
    moving: Progress,
    /// The bytes per second by which the copies grow, and by which their remainder shrinks.
    rates: (f64, f64),
    plans: Plans,
    progress: Vec<PlanProgress>,
    cleared: Limits,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let prior_throttles = self.undo.as_deref().map(reassign::read_prior_throttles).transpose()?.flatten();
        let Status { moving, rates: (rate, shrinking), plans, progress, cleared } =
            self.connect.run(async |cluster| self.measure(&cluster, prior_throttles.as_ref()).await)?;
        let shown = StatusOutput {
            partitions: &moving.partitions,
            done_bytes: moving.done_bytes(),
            total_bytes: moving.total_bytes(),
            bytes_per_second: rate,
            time_left_ms: progress
                .first()
                .map_or(moving.time_left(shrinking).map(|left| left.as_secs() * 1000), |plan| plan.time_left_ms),
            not_started: progress.iter().map(|plan| plan.not_started).sum(),
            plans: &progress,
        };
        let has_summary = self.output.is_table() && !self.output.is_arranged();
        for plan in progress.iter().filter(|_| has_summary) {
            print_out(&format!("{}\n{}\n{}\n\n", plan.headline(), plan.counts(), plan.bytes()))?;
        }
        if moving.partitions.is_empty() && self.output.is_table() {
            let is_idle = progress.is_empty() && plans.missing().is_none();
            print_out(if is_idle { "No reassignment is in progress.\n" } else { "No partition is moving now.\n" })?;
        } else {
            let names = || moving.partitions.iter().map(|p| format!("{}-{}", p.topic, p.partition)).collect();
            reporter.show("reassignments", &shown, names, |_, style| table(&moving, style))?;
            if self.output.is_table() && progress.is_empty() {
                let StatusOutput { done_bytes, total_bytes, time_left_ms, .. } = shown;
                let totals = PlanProgress {
                    done_bytes,
                    total_bytes,
                    bytes_per_second: Some(rate),
                    time_left_ms,
                    ..Default::default()
                };
                print_out(&format!("{}\n", totals.bytes()))?;
            }
        }
        down_broker_lines(&cleared).into_iter().chain(cleared_line(&cleared)).for_each(|line| note!("{line}"));
        if progress.iter().any(|plan| !plan.is_shared) {
            note!("note: only this machine sees this plan");
        }
        if progress.iter().any(|plan| plan.is_stopped) {
            note::warning(&Warning::observation(
                "no process runs the plan; to resume: logbus partitions reassign resume",
            ));
        }
        match &plans.unread {
            Some(unread) if unread.is_fault() => reporter.add_error(Part::Reassignments, unread.error()),
            Some(unread) => {
                let reason = unread.error();
                reporter.note(Shortfall::new(
                    Part::Reassignments,
                    reason.to_string(),
                    reason.hint().unwrap_or_default(),
                ));
            }
            None => {}
        }
        Ok(())
    }

    async fn measure(&self, cluster: &Cluster, prior_throttles: Option<&PriorThrottles>) -> OpsResult<Status> {
        let mut meter = PlanMeter::default();
        let poll = async || {
            OpsResult::<_>::Ok((Plans::read(cluster, Plans::BRIEF_WAIT).await?, progress::poll(cluster, None).await?))
        };
        let ((mut plans, mut moving), start, mut rates) = (poll().await?, Instant::now(), (0.0, 0.0));
        meter.observe(&plans, &moving, start);
        if !self.sample.is_zero()
            && (!moving.partitions.is_empty()
                || plans.open.iter().any(|plan| plan.record.state.live_runner().is_some()))
        {
            tokio::time::sleep(self.sample).await;
            let first = moving;
            (plans, moving) = poll().await?;
            let left = |moving: &Progress| moving.total_bytes().saturating_sub(moving.done_bytes());
            let shrinking = left(&first).saturating_sub(left(&moving)) as f64 / start.elapsed().as_secs_f64();
            rates = (moving.rate_since(&first, start.elapsed()), shrinking);
        }
        plans.record_completion(cluster).await;
        if moving.partitions.is_empty() {
            plans.check_throttles(cluster).await?;
        }

        // Between two batches of a plan, nothing may be moving.
        let mut cleared = Limits::default();
        if !self.keep_throttle && plans.missing().is_none() {
            let has_own_throttle = plans.open.iter().any(OpenPlan::manages_throttles);
            cleared = plans.end_finished(cluster).await?;
            if !has_own_throttle {
                cleared = apply::settle(cluster, prior_throttles).await?;
            }
        }
        let progress = meter.observe(&plans, &moving, Instant::now()).plans;
        Ok(Status { moving, rates, plans, progress, cleared })
    }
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
