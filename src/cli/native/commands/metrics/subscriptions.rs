//! `logbus metrics subscriptions`.

use serde::Serialize;

use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::table::Table;
use logbus_client::shortfall::Part;
use logbus_ops::configs::{self, Resource, ResourceType};

/// List client metrics subscriptions
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

#[derive(Serialize)]
struct Row {
    name: String,
    metrics: Option<String>,
    interval_ms: Option<String>,
    #[serde(rename = "match")]
    matches: Option<String>,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let described = self.connect.run(|cluster| async move {
            let names = configs::list(&cluster, ResourceType::ClientMetrics).await?;
            let resources: Vec<Resource> = names.iter().map(|name| Resource::client_metrics(name)).collect();
            if resources.is_empty() {
                return Ok(Vec::new());
            }
            configs::describe(&cluster, &resources, false).await
        })?;
        let mut rows = Vec::new();
        for one in described {
            let name = one.resource.name;
            match one.result {
                Ok(entries) => {
                    let value = |key: &str| {
                        let entry = entries.iter().find(|entry| entry.name == key);
                        entry.and_then(|entry| entry.value.clone()).filter(|value| !value.is_empty())
                    };
                    let metrics = value("metrics");
                    let interval_ms = value("interval.ms");
                    let matches = value("match");
                    rows.push(Row { name, metrics, interval_ms, matches });
                }
                Err(refusal) => reporter.add_error(Part::Configs, refusal.about(name)),
            }
        }
        let names = || rows.iter().map(|row| row.name.clone()).collect();
        reporter.show("subscriptions", &rows, names, |_, _| {
            let mut table = Table::new(&["NAME", "METRICS", ">INTERVAL MS", "CLIENTS"]);
            for row in &rows {
                let text = |value: &Option<String>| value.clone().unwrap_or_default();
                table.row([row.name.clone(), text(&row.metrics), text(&row.interval_ms), text(&row.matches)]);
            }
            table
        })?;
        reporter.set_has_result(!rows.is_empty() || reporter.is_complete());
        Ok(())
    }
}
