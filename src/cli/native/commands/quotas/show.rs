//! `logbus quotas list` and `describe`.

use super::{Entity, entity_text};
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::table::Table;
use logbus_model::SortRows as _;
use logbus_ops::quotas::{self, EntityType, Filter, Part, Quotas};

/// List client quotas
#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

/// Show the quotas of a user, client ID or IP address
#[derive(Debug, clap::Args)]
pub(crate) struct DescribeArgs {
    #[command(flatten)]
    entity: Entity,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

impl ListArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let mut all = self.connect.run(|cluster| async move { quotas::describe(&cluster, &[], false).await })?;
        all.sort_rows_by(|a, b| a.entity.cmp(&b.entity));
        show(reporter, &self.output, all)
    }
}

impl DescribeArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let filters: Vec<(EntityType, Filter)> = self.entity.filters();
        let found = self.connect.run(|cluster| async move { quotas::describe(&cluster, &filters, true).await })?;
        if found.is_empty() {
            let entity = entity_text(&self.entity.parts());
            return Err(CliError::failed(format!("no quota is set for {entity}"))
                .with_hint("`logbus quotas list` lists all quotas"));
        }
        show(reporter, &self.output, found)
    }
}

fn show(reporter: &mut Reporter, output: &Listing, mut all: Vec<Quotas>) -> Result<(), CliError> {
    if all.is_empty() && output.is_table() {
        note!("no quotas are set; `logbus quotas set --user NAME producer_byte_rate=BYTES` sets one");
        return Ok(());
    }
    all.iter_mut().for_each(|quotas| quotas.values.sort_rows_by(|a, b| a.name.cmp(&b.name)));
    let names = || all.iter().map(|quotas| entity_text(&quotas.entity)).collect();
    reporter.show("quotas", &all, names, |_, _| table(&all))
}

fn table(all: &[Quotas]) -> Table {
    let mut table = Table::new(&["USER", "CLIENT", "IP", "QUOTA", ">VALUE"]);
    for quotas in all {
        let name = |kind| {
            let part: Option<&Part> = quotas.entity.iter().find(|part| part.kind == kind);
            part.map_or_else(String::new, |part| part.name.clone().unwrap_or_else(|| "(default)".to_owned()))
        };
        for quota in &quotas.values {
            let entity = [name(EntityType::User), name(EntityType::ClientId), name(EntityType::Ip)];
            table.row(entity.into_iter().chain([quota.name.clone(), quota.value.to_string()]));
        }
    }
    table
}
