//! `logbus connect offsets`.

use super::change_offsets::{self, offset_text, partition_text};
use super::options::{Workers, wait_for};
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::style::Style;
use crate::table::Table;
use logbus_connect::PartitionOffset;

/// Show, reset or alter a connector's offsets
///
/// A change is only shown unless --execute is given. It needs a stopped connector, and first saves the current offsets
/// in an undo file, which --alter restores.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Connector name
    #[arg(value_name = "CONNECTOR")]
    name: String,
    #[command(flatten)]
    change: change_offsets::Options,
    #[command(flatten)]
    workers: Workers,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        if self.change.is_given() {
            return self.change.run(&self.name, &self.workers, &self.output);
        }
        let offsets = wait_for(self.workers.client()?.offsets(&self.name))?.offsets;
        let names = || offsets.iter().map(partition_text).collect();
        let page =
            |_| if offsets.is_empty() { "no offsets\n".to_owned() } else { table(&offsets, Style::Human).render() };
        self.output.show_pages("connector-offsets", &offsets, names, page, |_, style| table(&offsets, style))?;
        Ok(Exit::Done)
    }
}

fn table(offsets: &[PartitionOffset], style: Style) -> Table {
    let is_sink = offsets.iter().all(|entry| entry.topic_partition().is_some());
    let mut table = Table::new(&["PARTITION", if is_sink { ">OFFSET" } else { "OFFSET" }]);
    offsets.iter().for_each(|entry| table.row([partition_text(entry), offset_text(entry, style)]));
    table
}
