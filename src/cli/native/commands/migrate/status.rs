//! `logbus migrate status`.

use super::{Nodes, describe};
use crate::display;
use crate::error::{CliError, Exit};
use crate::table::Table;
use logbus_ops::migration::{self, Node, Status};

pub(super) fn run(args: &Nodes) -> Result<Exit, CliError> {
    let files = args.read_files()?;
    let (status, no_controller, warning) = args.connect.run(|cluster| async move {
        let (status, no_controller) = describe(&cluster, &files).await?;
        let warning = migration::power_cut_warning(&cluster, &status).await;
        Ok::<_, CliError>((status, no_controller, warning))
    })?;

    let names = || status.nodes.iter().map(|node| node.id.to_string()).collect();
    args.output.show("migration-status", &status, names, |_, _| table(&status))?;
    crate::note::warnings(warning.map(logbus_model::Warning::observation).as_slice());

    if let Some(error) = no_controller {
        return Err(error);
    }
    let Some(node) = status.nodes.iter().find(|node| !node.problems.is_empty()) else { return Ok(Exit::Done) };
    Err(CliError::failed(format!("node {} is not ready: {}", node.id, node.problems.join(", ")))
        .with_exit(Exit::ConditionFails)
        .with_hint("do not stop another node until it is; `logbus health` has details"))
}

fn quorum_role(status: &Status, node: &Node) -> &'static str {
    match node.software.zip(status.quorum_software()) {
        _ if !node.controller => display::EMPTY,
        _ if node.id == status.active_controller => "leader",
        Some((own, leader)) if own != leader => "not voting",
        _ => "voter",
    }
}

fn table(status: &Status) -> Table {
    let mut table = Table::new(&[">NODE", "ROLES", "SOFTWARE", "QUORUM", "STATE"]);
    for node in &status.nodes {
        table.row([
            node.id.to_string(),
            node.roles().to_owned(),
            node.software.map_or("unknown".to_owned(), |software| software.to_string()),
            quorum_role(status, node).to_owned(),
            if node.problems.is_empty() { "ok".to_owned() } else { node.problems.join(", ") },
        ]);
    }
    table
}
