//! `logbus brokers list`.

use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::partial_result::PartialResult;
use crate::style::Style;
use crate::table::Table;
use logbus_model::{address, plural};
use logbus_ops::brokers::{self, BrokerSummary, ClusterSummary};

/// List brokers with their leader and replica counts
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.connect.clone().verify_after(|| self.report())
    }

    fn report(self) -> Result<Exit, CliError> {
        let operation = |cluster| async move { brokers::list(&cluster).await };
        let (cluster, evidence) = self.connect.run_with_evidence("querying all brokers", operation)?;
        let names = || cluster.brokers.iter().map(|b| b.id.to_string()).collect();
        self.output
            .show("brokers", &cluster, names, |wide, style| table(&cluster, evidence.has_controller(), wide, style))?;
        Ok(PartialResult::from_evidence(&evidence).finish(true))
    }
}

/// Returns the STATE cell. Without an active controller the ISR is unknown, so no broker is "ok".
fn state(broker: &BrokerSummary, has_controller: bool) -> String {
    match (broker.fenced, &broker.silent, broker.out_of_sync) {
        (true, ..) => "fenced".into(),
        (false, Some(cause), _) => format!("unreachable: {cause}"),
        (false, None, 0) if has_controller => "ok".into(),
        (false, None, 0) => "answers".into(),
        (false, None, n) => format!("{} out of sync", plural(n, "replica")),
    }
}

fn table(cluster: &ClusterSummary, has_controller: bool, wide: bool, style: Style) -> Table {
    let mut columns = vec![">ID", "ADDRESS", "RACK", ">LEADERS", ">REPLICAS", ">SIZE", ">DISK FREE", "STATE"];
    if wide {
        columns.push("LOG DIRS");
    }
    let mut table = Table::new(&columns);
    for b in &cluster.brokers {
        let free: Option<i64> = b.log_dirs.iter().map(|d| d.usable_bytes).sum();
        let mut row = vec![
            b.id.to_string(),
            address(&b.host, b.port),
            b.rack.clone().unwrap_or_default(),
            b.leaders.to_string(),
            b.replicas.to_string(),
            display::or_empty(b.bytes, |bytes| style.size(bytes)),
            display::or_empty(free.filter(|_| !b.log_dirs.is_empty()), |bytes| style.size(bytes)),
            state(b, has_controller),
        ];
        if wide {
            row.push(b.log_dirs.iter().map(|d| d.path.as_str()).collect::<Vec<_>>().join(","));
        }
        table.row(row);
    }
    table
}
