//! `logbus acls list`.

use super::{Resources, names, others, parse_principal, table};
use crate::connection::{ConnectionArgs, Controllers, block_on};
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use logbus_model::SortRows as _;
use logbus_ops::acls::{self, Acl, Filter, PatternType};

/// List ACLs
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    resources: Resources,
    /// Only show ACLs for this principal, as User:NAME; may be repeated
    #[arg(long = "principal", value_name = "PRINCIPAL", value_parser = parse_principal)]
    principals: Vec<String>,
    /// Show every ACL that applies to the resources: literal, prefixed and wildcard
    #[arg(long)]
    applying: bool,
    #[command(flatten)]
    controllers: Controllers,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let (cluster, side) = self.connect.cluster_or_controllers(&self.controllers)?;
        let pattern = if self.applying { PatternType::Match } else { PatternType::Any };
        let resources = self.resources.patterns(pattern);
        let mut filters: Vec<Filter> = resources.iter().map(Filter::about).collect();
        if filters.is_empty() {
            filters.push(Filter::default());
        }
        let mut found: Vec<Acl> = Vec::new();
        for filter in &filters {
            found.extend(block_on(acls::list(&cluster, side, filter))??);
        }
        found.retain(|acl| self.principals.is_empty() || self.principals.contains(&acl.entry.principal));
        found.sort_rows();
        found.dedup();
        reporter.show("acls", &found, || names(&found), |_, _| table(&found))?;

        if !self.applying {
            others::report(&cluster, side, &resources, &self.principals);
        }
        Ok(())
    }
}
