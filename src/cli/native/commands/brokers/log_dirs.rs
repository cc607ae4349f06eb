//! `logbus brokers log-dirs`.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_client::Topics;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_model::ErrorCode;
use logbus_ops::log_dirs::{self, LogDirDescription};

/// Show log directories with their disk usage and state
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Broker IDs [default: all brokers]
    #[arg(value_name = "ID")]
    brokers: Vec<i32>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

#[derive(Serialize)]
struct Row {
    broker: i32,
    #[serde(flatten)]
    dir: LogDirDescription,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_cordoned: bool,
}

impl Args {
    pub(crate) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let wanted = self.brokers;
        let ((found, cordons), down) = self.connect.run(|cluster| async move {
            let metadata = cluster.metadata(if wanted.is_empty() { Topics::All } else { Topics::None }).await?;
            let known = &metadata.brokers;
            let replicas = metadata.topics.values().flat_map(|topic| &topic.partitions).flat_map(|p| &p.replicas);
            let down = BTreeSet::from_iter(replicas.copied().filter(|id| !known.contains_key(id)));
            let all: Vec<i32> = known.keys().copied().collect();
            let queried = if wanted.is_empty() { all } else { wanted };
            if let Some(unknown) = queried.iter().find(|id| !known.contains_key(id)) {
                return Err(CliError::failed(format!("broker {unknown} is fenced or not registered"))
                    .with_hint("`logbus brokers list` lists the brokers"));
            }
            Ok((tokio::join!(log_dirs::describe(&cluster, &queried), log_dirs::cordons(&cluster, &queried)), down))
        })?;
        for id in down {
            let fact = format!("broker {id} has replicas, but is down, so its log directories are unknown");
            reporter.note(Shortfall::new(Part::Nodes, fact, ""));
        }
        let mut rows = Vec::new();
        reporter.set_has_result(found.is_empty() || found.iter().any(|(_, directories)| directories.is_ok()));
        for (broker, directories) in found {
            match directories {
                Ok(directories) => rows.extend(directories.into_iter().map(|dir| {
                    let is_cordoned = cordons.get(&broker).is_some_and(|cordon| cordon.dirs.contains(&dir.path));
                    Row { broker, dir, is_cordoned }
                })),
                Err(e) => {
                    let error = CliError::from(e).or_hint("`logbus brokers list` lists the brokers");
                    reporter.add_error(Part::Nodes, error.with_exit(Exit::Failed));
                }
            }
        }
        let names = || rows.iter().map(|row| format!("{}:{}", row.broker, row.dir.path)).collect();
        reporter.show("log-dirs", &rows, names, |_, style| table(&rows, style))
    }
}

/// Returns the STATE cell: the directory's error, or the number and lag of its future replicas.
fn state(dir: &LogDirDescription) -> String {
    if dir.error != ErrorCode::None {
        return dir.error.message().to_owned();
    }
    let lags: Vec<i64> = dir.replicas.iter().filter(|r| r.is_future).map(|r| r.offset_lag).collect();
    match lags.iter().max() {
        Some(max_lag) => format!("ok, {} moving in, max lag {max_lag}", lags.len()),
        None => "ok".to_owned(),
    }
}

fn table(rows: &[Row], style: Style) -> Table {
    let columns = [">BROKER", "DIR", ">REPLICAS", ">SIZE", ">DISK", ">DISK FREE", ">MOST BEHIND", "STATE"];
    let mut table = Table::new(&columns);
    for Row { broker, dir, is_cordoned } in rows {
        let behind = dir.replicas.iter().filter(|r| !r.is_future).map(|r| r.offset_lag).max();
        table.row([
            broker.to_string(),
            dir.path.clone(),
            dir.replicas.iter().filter(|r| !r.is_future).count().to_string(),
            style.size(dir.replicas.iter().map(|r| r.size).sum()),
            display::or_empty(dir.total_bytes, |bytes| style.size(bytes)),
            display::or_empty(dir.usable_bytes, |bytes| style.size(bytes)),
            display::or_empty(behind, |records| records.to_string()),
            state(dir) + if *is_cordoned { ", cordoned" } else { "" },
        ]);
    }
    table
}
