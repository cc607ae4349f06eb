//! The demo on a terminal: `top` on a cluster with traffic, and a few things to try.

use super::sandbox::{Echo, Sandbox, Stop};
use super::traffic::{self, TOPICS};
use crate::error::CliError;
use logbus_machine::local_cluster::{Node, process_of};

pub(super) fn run(sandbox: &mut Sandbox) -> Result<(), Stop> {
    note!("Starting three brokers…");
    let nodes = sandbox.start_cluster(Echo::Hidden)?;
    for topic in &TOPICS {
        sandbox.run(&format!("logbus topics create {} --partitions {}", topic.name, topic.partitions), Echo::Hidden)?;
    }

    let _entered = sandbox.runtime().enter();
    let _traffic = traffic::start(|client_id| sandbox.client(client_id));

    let mut args = vec!["top".to_owned()];
    args.extend(banner(&nodes)?.iter().map(|line| format!("--banner={line}")));
    sandbox.run_on_terminal(&args)
}

/// Returns the lines below the dashboard. They work without a `logbus` on the `PATH`, and fit 80 columns.
fn banner(nodes: &[Node]) -> Result<Vec<String>, CliError> {
    let incomplete = || CliError::failed("a broker of the demo has stopped");
    let [first, .., last] = nodes else { return Err(incomplete()) };
    let (console, kafka) = first.admin.as_ref().zip(first.kafka.as_ref()).ok_or_else(incomplete)?;
    let process = process_of(last)?.ok_or_else(incomplete)?;

    let build = if cfg!(debug_assertions) { "  (not optimized)" } else { "" };
    Ok(vec![
        format!("Console: http://{console}  Kafka: {kafka}{build}"),
        "Try: 1. Press 4 and Enter to see how far the group billing is behind.".to_owned(),
        "     2. Press 2 and t to follow the records of a topic.".to_owned(),
        format!("     3. Run `kill -9 {}` in another terminal to crash broker {}.", process.pid, last.id),
    ])
}
