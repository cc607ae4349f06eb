//! `logbus connect list`.

use super::options::{Workers, wait_for};
use super::short_class;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::table::Table;
use logbus_actions::connectors::overall_state;
use logbus_cli_common::terminal::cell;
use logbus_client::shortfall::Part;
use logbus_connect::{ConnectorRef, State};
use logbus_findings::connectors::health;

/// List connectors with their state, and the cause of each failure
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// List only the connectors that have failed or have a failed task
    #[arg(long)]
    failed: bool,
    #[command(flatten)]
    workers: Workers,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let clusters = self.workers.clusters()?;
        let has_masks = self.workers.has_masks()?;
        let mut all = Vec::new();
        let mut errors = Vec::new();
        for client in clusters.clients() {
            let listed =
                if has_masks { wait_for(client.connectors()) } else { wait_for(client.connectors_with_traces()) };
            match (listed, client.cluster()) {
                (Ok(listed), cluster) => all.extend(listed.into_iter().map(|connector| (connector, cluster))),
                (Err(error), Some(name)) => errors.push(error.about(&format!("Connect cluster {name}"))),
                (Err(error), None) => errors.push(error),
            }
        }
        let fatal = if errors.len() == clusters.clients().len() { errors.pop() } else { None };
        let mut reporter = Reporter::new(&self.output);
        errors.into_iter().for_each(|error| reporter.add_error(Part::Connectors, error));
        if let Some(error) = fatal {
            reporter.finish()?;
            return Err(error);
        }
        let mut connectors = Vec::from_iter(all.iter().map(|(connector, cluster)| connector.in_cluster(*cluster)));
        connectors.retain(|connector| !self.failed || connector.has_failed());
        // Names from several Connect clusters must not be mistaken for those of one.
        let is_several = clusters.clients().len() > 1;
        let names = || connectors.iter().map(|each| if is_several { each.id() } else { each.name.clone() }).collect();
        let page = |wide| self.page(&connectors, wide);
        reporter.show_pages("connectors", &connectors, names, page, |wide, _| table(&connectors, wide))?;
        reporter.finish()
    }

    fn page(&self, connectors: &[ConnectorRef<'_>], wide: bool) -> String {
        if connectors.is_empty() {
            return if self.failed { "no failed connectors\n" } else { "no connectors\n" }.to_owned();
        }
        let mut text = table(connectors, wide).render();
        let problems = health::problems(connectors.iter().copied());
        if let Some(worst) = problems.first() {
            text.push('\n');
            problems.iter().for_each(|problem| text.push_str(&format!("{}\n", cell(&problem.text))));
            let next = self.workers.suggest_in(worst.connect_cluster.as_deref(), "connect describe", &worst.connector);
            text.push_str(&format!("next: {next}\n"));
        }
        text
    }
}

fn table(connectors: &[ConnectorRef<'_>], wide: bool) -> Table {
    let mut columns = vec!["CONNECTOR", "TYPE", "CLASS", ">TASKS", ">RUNNING", "STATE"];
    if connectors.iter().any(|connector| connector.connect_cluster.is_some()) {
        columns.insert(0, "CONNECT");
    }
    if wide {
        columns.extend(["WORKER", "CAUSE"]);
    }
    let mut table = Table::new(&columns);
    for connector in connectors {
        let mut row = vec![
            connector.name.clone(),
            connector.kind.clone(),
            short_class(&connector.class).to_owned(),
            connector.tasks.len().to_string(),
            connector.tasks_in(State::Running).count().to_string(),
            overall_state(connector),
        ];
        row.splice(..0, connector.connect_cluster.map(str::to_owned));
        if wide {
            row.extend([&connector.worker, &connector.cause].map(|text| text.clone().unwrap_or_default()));
        }
        table.row(row);
    }
    table
}
