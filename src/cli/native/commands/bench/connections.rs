//! `logbus bench connections`.

use std::time::Duration;

use super::{BrokerPid, run_with_progress};
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
use logbus_load_generator as bench;
use logbus_load_generator::ConnectionsBench;

/// Measure the broker's memory and CPU usage with idle connections
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of connections to open
    #[arg(value_name = "N", default_value = "1000")]
    connections: usize,
    /// How long to keep the connections open
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = display::parse_duration)]
    hold: Duration,
    #[command(flatten)]
    broker: BrokerPid,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let bench =
            ConnectionsBench { connections: self.connections, hold: self.hold, broker_pid: self.broker.broker_pid };
        let total = Some(self.connections as u64);
        let report = run_with_progress(&self.connect, total, "connections", |cluster, progress| async move {
            bench::connections(&cluster, &bench, &progress).await
        })?;
        self.output.show("bench-connections", &report, Vec::new, |_, style| {
            let mut columns = vec![">CONNECTIONS", ">SECONDS TO OPEN"];
            columns.extend(report.broker.map(|_| super::partitions::GROWTH_COLUMNS).into_iter().flatten());
            let mut table = Table::new(&columns);
            let head = [style.grouped(report.connections as i64), format!("{:.2}", report.seconds)];
            let per_connection = report.bytes_per_connection;
            let growth =
                report.broker.map(|g| super::partitions::growth_cells(&g, per_connection, report.held_seconds, style));
            table.row(head.into_iter().chain(growth.into_iter().flatten()));
            table
        })?;
        Ok(Exit::Done)
    }
}
