//! `logbus brokers`.

mod api_versions;
mod can_restart;
mod decommission;
mod demote;
mod describe;
pub(super) mod drain;
mod leaders;
mod list;
pub(super) mod load;
pub mod log_dirs;
mod restart;
pub(super) mod throttle;
mod viewed;

use clap::Subcommand;

use crate::error::{CliError, Exit};

/// Subcommands of `logbus brokers`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List brokers with their leader and replica counts
    List(list::Args),
    /// Show the API versions that brokers support
    ApiVersions(api_versions::Args),
    /// Show a broker's address, load, log directories and out-of-sync replicas
    Describe(describe::Args),
    /// Show the traffic and request latency of brokers
    ///
    /// logbus brokers measure both over the last 10 seconds, and LATENCY is the 99th percentile of produce requests.
    /// For other brokers, ~ marks estimates from the growth of their logs and from one round trip.
    Load(load::Args),
    /// Show log directories with their disk usage and state
    LogDirs(log_dirs::Args),
    /// Check whether a broker can be restarted safely (exit code 5 if not)
    CanRestart(can_restart::Args),
    /// Restart brokers safely, one at a time
    ///
    /// For each broker, waits until a restart is safe, runs your command, waits for a new process and for its replicas
    /// to be in sync, and restores its leaders. The active controller goes last. The first failure stops the run.
    Restart(restart::Args),
    /// Move all leaders off brokers, without copying data
    ///
    /// The brokers keep their replicas, but become the last choice as leaders. `logbus undo` reverts that.
    Demote(demote::Args),
    /// Move all replicas off brokers
    Drain(drain::DrainArgs),
    /// Cordon, drain and unregister brokers (exit code 5 if they are empty, but still running)
    ///
    /// Run it once to empty the brokers, stop them, and run it again to unregister them.
    Decommission(decommission::Args),
    /// Balance racks, disk usage, traffic and replicas across brokers
    Rebalance(drain::RebalanceArgs),
    /// Set, show or remove replication throttles
    Throttle(throttle::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::List(args) => args.run(),
            Verb::ApiVersions(args) => args.run(),
            Verb::Describe(args) => args.run(),
            Verb::Load(args) => args.run(),
            Verb::LogDirs(args) => args.run(),
            Verb::CanRestart(args) => args.run(),
            Verb::Restart(args) => args.run(),
            Verb::Demote(args) => args.run(),
            Verb::Drain(args) => args.run(),
            Verb::Decommission(args) => args.run(),
            Verb::Rebalance(args) => args.run(),
            Verb::Throttle(args) => args.run(),
        }
    }
}
