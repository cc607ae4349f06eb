//! `logbus sim`: runs a simulated cluster with fault injection, and checks client histories.

mod check;
mod report;
mod scale;

use std::path::PathBuf;

use clap::{Subcommand, ValueEnum};

use crate::error::{CliError, Exit};
use crate::output::{print_json, print_out};
use logbus_model::plural;
use logbus_sim::{Options, SeedReport, run_seed};
use report::Totals;

/// Output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OutputFormat {
    /// Human-readable text
    Text,
    /// One JSON document
    Json,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Check a client history for lost, duplicated, reordered and phantom records
    Check(check::Args),
    /// Measure the controller and the rebalance planner on a large simulated cluster
    Scale(scale::Args),
}

/// Run a deterministic cluster simulation with fault injection
///
/// The cluster runs on simulated time. Nodes crash, lose power, pause and suffer clock jumps. The network is
/// partitioned, and delays, drops and duplicates messages. All faults are then healed, and the cluster must recover
/// within one simulated minute with every acknowledged record in place. Runs are deterministic: the same seed and
/// number of steps reproduce the same run.
///
/// Exits with 5 if an invariant is violated.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// First seed
    #[arg(long, value_name = "N", default_value_t = 0)]
    seed: u64,
    /// Number of consecutive seeds to run
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// Number of faults to inject per seed
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    steps: u64,
    /// Write the client history of the last seed to this file, for `logbus sim check`
    #[arg(long, value_name = "FILE")]
    history: Option<PathBuf>,
    /// Print every event to standard error
    #[arg(long)]
    trace: bool,
    /// Output format
    #[arg(short = 'o', long, value_enum, default_value_t = OutputFormat::Text, value_name = "FORMAT", help_heading = "Output")]
    output: OutputFormat,
}

impl Args {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        match self.verb {
            Some(Verb::Check(args)) => return args.run(),
            Some(Verb::Scale(args)) => return args.run(),
            None => {}
        }
        let mut totals = Totals::default();
        let mut failed: Vec<SeedReport> = Vec::new();
        let mut last = None;
        for seed in (0..self.seeds).map(|n| self.seed.wrapping_add(n)) {
            let mut options = Options::new(seed, self.steps);
            options.trace = self.trace;
            let (report, history) = run_seed(options);
            totals.add(&report);
            if !report.holds() {
                if self.output == OutputFormat::Text {
                    print_out(&report::failure(&report))?;
                }
                failed.push(report);
            }
            last = Some(history);
        }
        if let (Some(file), Some(history)) = (&self.history, last) {
            let created = logbus_platform::permissions::create_private(file);
            let written = created.map(std::io::BufWriter::new).and_then(|mut f| history.write(&mut f));
            written.map_err(|e| CliError::file("write", file, &e))?;
        }
        match self.output {
            OutputFormat::Json => {
                print_json("simulation", &report::SimulationReport { totals: &totals, failed: &failed })?
            }
            OutputFormat::Text => print_out(&totals.to_text())?,
        }
        if let Some(first) = failed.first() {
            let error =
                CliError::failed(format!("{} of {} violated an invariant", failed.len(), plural(self.seeds, "seed")));
            let hint = format!("reproduce it with `logbus sim --seed {} --steps {}`", first.seed, self.steps);
            return Err(error.with_exit(Exit::ConditionFails).with_hint(hint));
        }
        let missed = totals.missed();
        if missed.is_empty() || totals.steps < MIN_STEPS_FOR_COVERAGE {
            return Ok(Exit::Done);
        }
        let error = CliError::failed(format!("these faults never occurred during the run: {}", missed.join(", ")));
        let hint = "the run does not cover these faults: try other seeds";
        Err(error.with_exit(Exit::ConditionFails).with_hint(hint))
    }
}

/// Number of steps from which every kind of fault must have occurred at least once.
const MIN_STEPS_FOR_COVERAGE: u64 = 20_000;
