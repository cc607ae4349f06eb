//! `logbus groups list`.

use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::table::Table;
use logbus_ops::groups;

/// List groups with their state and coordinator
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Only groups in these states, such as Stable or Empty
    #[arg(long, value_name = "STATE", value_delimiter = ',')]
    state: Vec<String>,
    /// Only groups of these types, such as classic or consumer
    #[arg(long = "type", value_name = "TYPE", value_delimiter = ',')]
    kind: Vec<String>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.connect.clone().verify_after(|| self.report())
    }

    fn report(self) -> Result<Exit, CliError> {
        let (listed, failed) =
            self.connect.run(|cluster| async move { groups::list(&cluster, &self.state, &self.kind).await })?;
        let names = || listed.iter().map(|g| g.group.clone()).collect();
        self.output.show("groups", &listed, names, |_, _| {
            let mut table = Table::new(&["GROUP", "STATE", "TYPE", "PROTOCOL", ">COORDINATOR"]);
            for g in &listed {
                table.row([
                    g.group.clone(),
                    g.state.clone(),
                    g.kind.clone(),
                    g.protocol_type.clone(),
                    g.coordinator.to_string(),
                ]);
            }
            table
        })?;
        for (broker, refusal) in &failed {
            CliError::failed(format!("cannot list the groups on broker {broker}: {}", refusal.text())).print();
        }
        Ok(if failed.is_empty() { Exit::Done } else { Exit::Partly })
    }
}
