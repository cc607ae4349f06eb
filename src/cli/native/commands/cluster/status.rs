//! `logbus cluster status`.

use std::time::Duration;

use super::ClusterDir;
use crate::connection::block_on;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::style::Style;
use crate::table::Table;
use logbus_machine::local_cluster::{Node, NodeState, NodeStatus, QuorumRole, status};

/// Show the state, address and role of each local node
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    home: ClusterDir,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let statuses = node_statuses(&self.home.nodes(&[])?)?;

        let names = || statuses.iter().filter_map(|node| node.kafka.clone()).collect();
        self.output.show("local-cluster", &statuses, names, |wide, style| table(&statuses, wide, style))?;
        Ok(Exit::Done)
    }
}

/// Returns the current status of the nodes.
pub(super) fn node_statuses(nodes: &[Node]) -> Result<Vec<NodeStatus>, CliError> {
    Ok(block_on(status(nodes))??)
}

const fn state(state: NodeState) -> &'static str {
    match state {
        NodeState::Ok => "ok",
        NodeState::NotServing => "not serving",
        NodeState::Paused => "paused",
        NodeState::Down => "down",
        NodeState::Unknown => "running, unreachable",
    }
}

const fn role(role: QuorumRole) -> &'static str {
    match role {
        QuorumRole::Leader => "leader",
        QuorumRole::Voter => "voter",
        QuorumRole::Observer => "observer",
    }
}

pub(super) fn table(statuses: &[NodeStatus], wide: bool, style: Style) -> Table {
    let mut columns = vec![">NODE", "STATE", "QUORUM", ">LEADERS", "KAFKA", "ADMIN", ">PID", ">UP"];
    if wide {
        columns.extend(["CONTROLLER", "DIR"]);
    }

    let mut table = Table::new(&columns);
    for node in statuses {
        let mut row = vec![
            node.id.to_string(),
            state(node.state).to_owned(),
            node.quorum.map(role).unwrap_or_default().to_owned(),
            display::or_empty(node.leaders, |n| n.to_string()),
            node.kafka.clone().unwrap_or_default(),
            node.admin.clone().unwrap_or_default(),
            display::or_empty(node.pid, |pid| pid.to_string()),
            display::or_empty(node.uptime_ms, |ms| style.duration(Duration::from_millis(ms))),
        ];
        if wide {
            row.push(node.controller.clone().unwrap_or_default());
            row.push(node.dir.display().to_string());
        }
        table.row(row);
    }
    table
}
