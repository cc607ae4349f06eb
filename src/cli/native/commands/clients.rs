//! `logbus clients`.

mod list;
mod table;

use clap::Subcommand;

use crate::error::{CliError, Exit};

/// Subcommands of `logbus clients`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List clients with their traffic, busiest first
    ///
    /// logbus brokers report each client's user, address, software, topics, bytes, requests, errors and throttling.
    /// Rates cover the last 10 seconds, and IN is the traffic towards the brokers. This needs Describe on the cluster.
    /// Apache Kafka reveals only group members and idempotent producers.
    List(list::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        let Verb::List(args) = self;
        args.run()
    }
}
