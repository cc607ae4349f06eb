//! `logbus sim scale`.

use std::time::Instant;

use serde::Serialize;

use super::OutputFormat;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{print_json, print_out};
use crate::table::Table;
use logbus_model::CollectRows as _;
use logbus_ops::reassign::{Layout, Placed, balance, leaders};
use logbus_sim::scale::{Cost, LargeCluster, Phase};

/// The default tolerance of `logbus brokers rebalance`.
const TOLERANCE: f64 = 0.1;

/// Measure the controller and the rebalance planner on a large simulated cluster
///
/// Exits with 5 if the cluster does not recover from a phase.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of brokers, in three racks
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(i32).range(3..=10_000))]
    brokers: i32,
    /// Number of partitions, each with three replicas
    #[arg(long, value_name = "COUNT", default_value_t = 50_000, value_parser = clap::value_parser!(i32).range(1..=5_000_000))]
    partitions: i32,
    /// Output format
    #[arg(short = 'o', long, value_enum, default_value_t = OutputFormat::Text, value_name = "FORMAT", help_heading = "Output")]
    output: OutputFormat,
}

#[derive(Serialize)]
struct Row {
    phase: &'static str,
    #[serde(flatten)]
    cost: Cost,
    /// The highest resident memory of the process so far.
    peak_rss_bytes: Option<i64>,
}

impl Args {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        let started = Instant::now();
        let mut cluster = LargeCluster::new(self.brokers, self.partitions, Box::new(move || started.elapsed()));
        let mut rows = Vec::new();
        for phase in Phase::ALL {
            let cost = cluster.run(phase).map_err(|problem| {
                CliError::failed(problem)
                    .with_exit(Exit::ConditionFails)
                    .with_hint("this is a bug in logbus; please report it")
            })?;
            rows.push(Row { phase: phase.name(), cost, peak_rss_bytes: peak_rss() });
        }
        let layout = layout_with_new_brokers(&cluster);
        drop(cluster);
        let started = Instant::now();
        let mut cost = Cost::default();
        let plan = leaders::even_leaders(&layout, &balance::rebalance(&layout, TOLERANCE));
        (cost.requests, cost.records, cost.seconds) = (1, plan.moves.len() as u64, started.elapsed().as_secs_f64());
        cost.max_seconds = cost.seconds;
        rows.push(Row { phase: "rebalance plan", cost, peak_rss_bytes: peak_rss() });
        match self.output {
            OutputFormat::Json => print_json("sim-scale", &rows)?,
            OutputFormat::Text => print_out(&table(&rows).render())?,
        }
        Ok(Exit::Done)
    }
}

/// Returns the cluster's layout with 3 % more brokers, which are empty. Partition sizes range from 1 MiB to 2 GiB.
fn layout_with_new_brokers(cluster: &LargeCluster) -> Layout {
    let image = cluster.image();
    let count = image.brokers().count() as i32;
    let brokers = (0..count + (count / 100).max(1) * 3).map(|id| (id, Some(format!("rack-{}", id % 3))));
    let mut layout = Layout { brokers: brokers.to_map(), ..Layout::default() };
    for (number, topic) in image.topics().enumerate() {
        for (index, partition) in topic.iter() {
            let replicas: Vec<i32> = partition.replicas.iter().map(|id| id.get()).collect();
            let placed = Placed {
                leader: Some(partition.leader.get()),
                isr: replicas.clone(),
                replicas,
                bytes: 1 << (20 + number % 12),
            };
            layout.partitions.insert((topic.name.to_string(), index), placed);
        }
    }
    layout
}

fn peak_rss() -> Option<i64> {
    logbus_platform::process::own_usage().ok()?.peak_resident_bytes?.try_into().ok()
}

fn table(rows: &[Row]) -> Table {
    let mut table = Table::new(&["PHASE", ">REQUESTS", ">RECORDS", ">TOTAL MS", ">SLOWEST MS", ">PEAK RSS"]);
    for Row { phase, cost, peak_rss_bytes } in rows {
        let [total, slowest] = [cost.seconds, cost.max_seconds].map(|seconds| (seconds * 1e3).round() as i64);
        let numbers = [cost.requests as i64, cost.records as i64, total, slowest].map(display::grouped);
        table.row(
            [(*phase).to_owned()].into_iter().chain(numbers).chain([display::or_empty(*peak_rss_bytes, display::size)]),
        );
    }
    table
}
