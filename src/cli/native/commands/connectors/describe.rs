//! `logbus connect describe`.

use super::options::{Workers, wait_for};
use super::short_class;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::table::Table;
use logbus_actions::connectors::overall_state;
use logbus_cli_common::terminal::{cell, for_out};
use logbus_connect::{Connector, ConnectorRef, State};
use logbus_findings::connectors::health;
use logbus_records::MASK_CONFIG;

/// Show a connector's tasks and config, with secrets hidden
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Connector to describe
    #[arg(value_name = "CONNECTOR")]
    name: String,
    /// Also show the stack traces of failures
    #[arg(long)]
    trace: bool,
    #[command(flatten)]
    workers: Workers,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let client = self.workers.client()?;
        let has_masks = self.workers.has_masks()?;
        let connector = match has_masks {
            true => wait_for(client.connector(&self.name))?,
            false => wait_for(client.connector_with_traces(&self.name))?,
        };
        if has_masks && connector.has_failed() {
            crate::note::warning(&logbus_model::Warning::effect(format!(
                "messages and stack traces are withheld, because they can quote the fields in {MASK_CONFIG}"
            )));
        }
        let connector = connector.in_cluster(client.cluster());
        let names = || vec![connector.name.clone()];
        let page = |wide| self.page(connector, wide);
        self.output.show_pages("connector", &connector, names, page, |wide, _| tasks(&connector, wide))?;
        Ok(Exit::Done)
    }

    fn page(&self, connector: ConnectorRef<'_>, wide: bool) -> String {
        let mut heading = vec![connector.id(), connector.kind.clone(), short_class(&connector.class).to_owned()];
        heading.push(overall_state(&connector));
        heading.extend(connector.worker.as_ref().map(|worker| format!("on {worker}")));
        let mut sections = vec![format!("{}\n", cell(&heading.join("   ")))];
        sections.push(if connector.tasks.is_empty() {
            "no tasks\n".to_owned()
        } else {
            tasks(&connector, wide).render()
        });
        sections.push(config(&connector));
        if self.trace {
            sections.extend(traces(&connector));
        }
        sections.extend(self.advice(connector));
        sections.join("\n")
    }

    /// Returns the connector's problem and the commands that help.
    fn advice(&self, connector: ConnectorRef<'_>) -> Option<String> {
        let mut text = format!("{}\n", cell(&health::problem(connector)?.text));
        for task in connector.tasks_in(State::Failed).filter(|task| task.cause != connector.cause) {
            text.extend(task.cause.as_ref().map(|cause| format!("task {} failed: {}\n", task.id, cell(cause))));
        }
        let suggest = |subcommand| self.workers.suggest(subcommand, &connector.name);
        if !connector.has_failed() {
            text.push_str(
                "Check that all workers are up. Connect reassigns work after scheduled.rebalance.max.delay.ms.\n",
            );
            return Some(text);
        }
        if !self.trace && (connector.trace.is_some() || connector.tasks.iter().any(|task| task.trace.is_some())) {
            text.push_str(&format!("next: {}\n", suggest("connect describe").flag("--trace")));
        }
        Some(text + &format!("after a fix: {}\n", suggest("connect restart").flag("--failed")))
    }
}

fn tasks(connector: &Connector, wide: bool) -> Table {
    let mut table = Table::new(&[">TASK", "STATE", "WORKER", "CAUSE"]);
    for task in &connector.tasks {
        let [worker, cause] = [&task.worker, &task.cause].map(|text| text.clone().unwrap_or_default());
        table.row([task.id.to_string(), task.state.to_string(), worker, cause]);
    }
    if wide { table } else { table.with_columns(&[0, 1, 2]) }
}

fn config(connector: &Connector) -> String {
    let line = |(key, value): (&String, &Option<String>)| {
        format!("{}={}\n", cell(key), cell(value.as_deref().unwrap_or("null")))
    };
    connector.config.iter().map(line).collect()
}

/// Returns each distinct trace with a heading. The tasks of a connector usually fail in the same way.
fn traces(connector: &Connector) -> Vec<String> {
    let tasks = connector.tasks.iter().map(|task| (format!("task {}", task.id), &task.trace));
    let mut distinct: Vec<(Vec<String>, &str)> = Vec::new();
    for (owner, trace) in [("the connector".to_owned(), &connector.trace)].into_iter().chain(tasks) {
        let Some(trace) = trace else { continue };
        match distinct.iter_mut().find(|(_, known)| known == trace) {
            Some((owners, _)) => owners.push(owner),
            None => distinct.push((vec![owner], trace)),
        }
    }
    let section = |(owners, trace): (Vec<String>, &str)| {
        format!("Trace of {}:\n{}\n", owners.join(", "), for_out(trace.replace("\r\n", "\n").trim_end()))
    };
    distinct.into_iter().map(section).collect()
}
