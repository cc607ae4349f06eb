//! `logbus cluster describe` and `logbus cluster id`, which work on any cluster, not only a local one.

use serde::Serialize;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Listing, Output, print_out};
use crate::reporter::Reporter;
use crate::table::Table;
use logbus_ops::cluster::{Nodes, Side, listed_brokers, nodes};

/// Show the ID, controller and brokers of a cluster
#[derive(Debug, clap::Args)]
pub(crate) struct DescribeArgs {
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

/// Print the cluster ID
#[derive(Debug, clap::Args)]
pub(crate) struct IdArgs {
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Id {
    cluster_id: String,
}

impl DescribeArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let operation = |cluster| async move { nodes(&cluster, Side::Brokers, true).await };
        let (mut found, evidence) = self.connect.run_with_evidence("querying all brokers", operation)?;
        // In KRaft mode, DescribeCluster names a random broker.
        found.controller = evidence.controller.unwrap_or(-1);
        let names = || vec![found.cluster_id.clone()];
        let page = |_| format!("cluster {}\n\n{}", found.cluster_id, table(&found).render());
        reporter.show_pages("cluster", &found, names, page, |_, _| table(&found))?;
        reporter.add_evidence(&evidence);
        Ok(())
    }
}

impl IdArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let cluster_id = self.connect.run(|cluster| async move { listed_brokers(&cluster).await })?.cluster_id;
        if self.output.is_table() && !self.output.is_arranged() {
            print_out(&format!("{cluster_id}\n"))?;
            return Ok(Exit::Done);
        }
        let id = Id { cluster_id };
        self.output.show(
            "cluster",
            &id,
            || vec![id.cluster_id.clone()],
            |_, _| {
                let mut table = Table::new(&["CLUSTER"]);
                table.row([id.cluster_id.clone()]);
                table
            },
        )?;
        Ok(Exit::Done)
    }
}

fn table(found: &Nodes) -> Table {
    let mut table = Table::new(&[">ID", "ADDRESS", "RACK", "STATE", "CONTROLLER"]);
    for node in &found.nodes {
        table.row([
            node.id.to_string(),
            display::address(&node.host, node.port),
            node.rack.clone().unwrap_or_default(),
            if node.fenced { display::fenced(&node.host) } else { "ok" }.to_owned(),
            if node.id == found.controller { "yes" } else { "" }.to_owned(),
        ]);
    }
    table
}
