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
use logbus_ops::load::{LoadSource, Measurements};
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
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_demoted: bool,
    /// The age of the oldest waiting write, if none completes.
    #[serde(skip_serializing_if = "Option::is_none")]
    stalled_ms: Option<i64>,
    /// The mean time of a slow write, if the directory is slow.
    #[serde(skip_serializing_if = "Option::is_none")]
    slow_write_ms: Option<i64>,
}

impl Row {
    fn new(broker: i32, dir: LogDirDescription, is_cordoned: bool, measured: &Measurements) -> Row {
        let delayed = measured.delayed_dirs(broker);
        let delay_ms = |is_stalled: bool| {
            delayed.iter().find(|each| each.path == dir.path && each.is_stalled == is_stalled).map(|each| each.delay_ms)
        };
        let stalled_ms = delay_ms(true);
        let slow_write_ms = delay_ms(false);

        let demoted_dirs = measured.demoted_dirs(broker);
        let is_demoted = measured.demotions().iter().any(|demotion| demotion.broker == broker)
            && (demoted_dirs.is_empty() || demoted_dirs.contains(&dir.path));
        Row { broker, dir, is_cordoned, is_demoted, stalled_ms, slow_write_ms }
    }

    /// Returns the STATE cell.
    fn state(&self, style: Style) -> String {
        let mut parts = vec![match (self.stalled_ms, self.slow_write_ms) {
            _ if self.dir.error != ErrorCode::None => self.dir.error.message().to_owned(),
            (Some(ms), _) => format!("stalled for {}", style.millis(ms)),
            (None, Some(ms)) => format!("slow, writes take {}", style.millis(ms)),
            (None, None) => "ok".to_owned(),
        }];

        let lags: Vec<i64> = self.dir.replicas.iter().filter(|r| r.is_future).map(|r| r.offset_lag).collect();
        if let Some(max_lag) = lags.iter().max() {
            parts.push(format!("{} moving in, max lag {max_lag}", lags.len()));
        }
        if self.is_demoted {
            parts.push("demoted".to_owned());
        }
        if self.is_cordoned {
            parts.push("cordoned".to_owned());
        }
        parts.join(", ")
    }
}

impl Args {
    pub(crate) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let wanted = self.brokers;
        let ((found, cordons, measured), down) = self.connect.run(|cluster| async move {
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

            let loads = LoadSource::for_hints(&cluster);
            let responses = tokio::join!(
                log_dirs::describe(&cluster, &queried),
                log_dirs::cordons(&cluster, &queried),
                loads.measurements(&queried, false)
            );
            Ok((responses, down))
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
                    Row::new(broker, dir, is_cordoned, &measured)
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

fn table(rows: &[Row], style: Style) -> Table {
    let columns = [">BROKER", "DIR", ">REPLICAS", ">SIZE", ">DISK", ">DISK FREE", ">MOST BEHIND", "STATE"];
    let mut table = Table::new(&columns);
    for row @ Row { broker, dir, .. } in rows {
        let behind = dir.replicas.iter().filter(|r| !r.is_future).map(|r| r.offset_lag).max();
        table.row([
            broker.to_string(),
            dir.path.clone(),
            dir.replicas.iter().filter(|r| !r.is_future).count().to_string(),
            style.size(dir.replicas.iter().map(|r| r.size).sum()),
            display::or_empty(dir.total_bytes, |bytes| style.size(bytes)),
            display::or_empty(dir.usable_bytes, |bytes| style.size(bytes)),
            display::or_empty(behind, |records| records.to_string()),
            row.state(style),
        ]);
    }
    table
}
