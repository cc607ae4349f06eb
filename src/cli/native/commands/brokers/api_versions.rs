//! `logbus brokers api-versions`.

use serde::Serialize;

use crate::connection::{ConnectionArgs, Controllers, block_on};
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::table::Table;
use logbus_client::shortfall::Part;
use logbus_ops::brokers;
use logbus_wire::api::ApiKey;

/// Show the API versions that brokers support
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Broker ID [default: all brokers]
    #[arg(value_name = "ID")]
    broker: Option<i32>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    controllers: Controllers,
    #[command(flatten)]
    output: Listing,
}

#[derive(Serialize)]
struct Row {
    broker: i32,
    key: i16,
    name: Option<&'static str>,
    min: i16,
    max: i16,
    usable: Option<i16>,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let (cluster, side) = self.connect.cluster_or_controllers(&self.controllers)?;
        let all = block_on(brokers::api_versions(&cluster, side, self.broker))??;
        if all.is_empty() {
            return Err(CliError::failed("no such broker").with_hint("`logbus brokers list` lists the brokers"));
        }
        for broker in &all {
            if let Err(e) = &broker.versions {
                let error = CliError::failed(format!("broker {}: {e}", broker.id)).with_exit(Exit::Unreachable);
                reporter.add_error(Part::Nodes, e.hint().into_iter().fold(error, CliError::with_hint));
            }
        }
        let rows: Vec<Row> = all
            .iter()
            .flat_map(|b| {
                b.ranges().map(|(key, name, min, max)| {
                    let client_max = ApiKey::from_code(key).map(|api| *api.versions().end());
                    Row {
                        broker: b.id,
                        key,
                        name,
                        min,
                        max,
                        usable: client_max.map(|v| v.min(max)).filter(|v| *v >= min),
                    }
                })
            })
            .collect();
        let names = || rows.iter().filter_map(|r| r.name).map(str::to_owned).collect();
        reporter.show("api-versions", &rows, names, |_, _| {
            let mut table = Table::new(&[">BROKER", ">KEY", "REQUEST", ">FROM", ">TO", ">USED"]);
            for r in &rows {
                table.row([
                    r.broker.to_string(),
                    r.key.to_string(),
                    r.name.unwrap_or("(newer than this build)").to_owned(),
                    r.min.to_string(),
                    r.max.to_string(),
                    r.usable.map_or_else(String::new, |v| v.to_string()),
                ]);
            }
            table
        })?;
        reporter.set_has_result(all.iter().any(|broker| broker.versions.is_ok()));
        Ok(())
    }
}
