//! `logbus connect list`.

use super::options::{Workers, wait_for};
use super::short_class;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::table::Table;
use logbus_actions::connectors::overall_state;
use logbus_cli_common::terminal::cell;
use logbus_connect::{Connector, State, health};

/// List connectors with their state, and the cause of each failure
#[derive(Debug, clap::Args)]
pub struct Args {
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
        let mut connectors = wait_for(self.workers.client()?.connectors())?;
        connectors.retain(|connector| !self.failed || connector.has_failed());
        let names = || connectors.iter().map(|connector| connector.name.clone()).collect();
        let page = |wide| self.page(&connectors, wide);
        self.output.show_pages("connectors", &connectors, names, page, |wide, _| table(&connectors, wide))?;
        Ok(Exit::Done)
    }

    fn page(&self, connectors: &[Connector], wide: bool) -> String {
        if connectors.is_empty() {
            return if self.failed { "no failed connectors\n" } else { "no connectors\n" }.to_owned();
        }
        let mut text = table(connectors, wide).render();
        let problems = health::problems(connectors);
        if let Some(worst) = problems.first() {
            text.push('\n');
            problems.iter().for_each(|problem| text.push_str(&format!("{}\n", cell(&problem.text))));
            text.push_str(&format!("next: {}\n", self.workers.suggest("connect describe", &worst.connector)));
        }
        text
    }
}

fn table(connectors: &[Connector], wide: bool) -> Table {
    let mut columns = vec!["CONNECTOR", "TYPE", "CLASS", ">TASKS", ">RUNNING", "STATE"];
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
        if wide {
            row.extend([&connector.worker, &connector.cause].map(|text| text.clone().unwrap_or_default()));
        }
        table.row(row);
    }
    table
}
