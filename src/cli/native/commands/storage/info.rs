//! `logbus storage info`.

use std::path::PathBuf;

use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::table::Table;
use logbus_offline::storage;

/// Show the cluster, node and size of log directories
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Log directories to inspect
    #[arg(value_name = "DIR", default_value = "./logbus-data")]
    dirs: Vec<PathBuf>,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut found = Vec::new();
        for dir in &self.dirs {
            let info = storage::info(dir).map_err(|e| {
                let hint = "pass a directory from `log.dirs`; `logbus broker` uses ./logbus-data by default";
                CliError::failed(e.to_string()).with_hint(hint)
            });
            found.push(info?);
        }
        let names = || found.iter().map(|d| d.path.display().to_string()).collect();
        self.output.show("storage", &found, names, |_, style| {
            let mut table = Table::new(&["DIR", "STATE", ">NODE", "CLUSTER", "DIRECTORY ID", ">PARTITIONS", ">SIZE"]);
            for d in &found {
                table.row([
                    d.path.display().to_string(),
                    if d.formatted { "formatted" } else { "not formatted" }.to_owned(),
                    display::or_empty(d.node_id, |id| id.to_string()),
                    d.cluster_id.clone().unwrap_or_default(),
                    d.directory_id.clone().unwrap_or_default(),
                    d.partitions.to_string(),
                    style.size(d.bytes as i64),
                ]);
            }
            table
        })?;
        Ok(Exit::Done)
    }
}
