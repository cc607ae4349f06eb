//! `logbus features describe`.

use crate::connection::{ConnectionArgs, Controllers, block_on};
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::table::Table;
use logbus_ops::features::{self, Features, level_text};

/// Show supported and finalized feature versions
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    controllers: Controllers,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let (cluster, side) = self.connect.cluster_or_controllers(&self.controllers)?;
        let features = block_on(features::describe(&cluster, side))??;
        let names = || features.features.iter().map(|f| f.name.clone()).collect();
        reporter.show("features", &features, names, |_, _| table(&features))
    }
}

fn table(features: &Features) -> Table {
    let mut table = Table::new(&["FEATURE", ">ON", ">LOWEST", ">HIGHEST", "STATE"]);
    for f in &features.features {
        let level = |level| level_text(&f.name, level);
        let state = match f.finalized {
            0 => "off",
            on if on < f.max => "upgradable",
            _ => "newest",
        };
        let on = if f.finalized == 0 { String::new() } else { level(f.finalized) };
        table.row([f.name.clone(), on, level(f.min), level(f.max), state.to_owned()]);
    }
    table
}
