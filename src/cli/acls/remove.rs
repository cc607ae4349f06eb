//! `logbus acls remove`.

use super::{Resources, line, names, parse_principal, table};
use crate::connect::{Connect, Controllers, block_on};
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use logbus_model::SortRows as _;
use logbus_ops::acls::{self, Acl, Filter, Operation, PatternType, Permission};

/// Remove ACLs (dry run without --yes)
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    resources: Resources,
    /// Match prefixed ACLs instead of literal ones
    #[arg(long)]
    prefixed: bool,
    /// Only remove ACLs for this principal, as User:NAME
    #[arg(long, value_name = "PRINCIPAL", value_parser = parse_principal)]
    principal: Option<String>,
    /// Only remove ACLs for this client address
    #[arg(long, value_name = "ADDRESS")]
    host: Option<String>,
    /// Only remove ACLs for this operation
    #[arg(long, value_name = "OPERATION", value_parser = Operation::parse)]
    operation: Option<Operation>,
    /// Only remove ACLs that deny
    #[arg(long)]
    denying: bool,
    /// Only remove ACLs that allow
    #[arg(long, conflicts_with = "denying")]
    allowing: bool,
    /// Apply the change; without this flag, only show it
    #[arg(short, long, alias = "execute")]
    yes: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    #[command(flatten)]
    controllers: Controllers,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let filters = self.filters()?;
        self.output.validate(&[(); 0], |_, _| table(&[]))?;
        let (cluster, side) = self.connect.cluster_or_controllers(&self.controllers)?;
        let (mut found, mut failures): (Vec<Acl>, usize) = (Vec::new(), 0);
        if self.yes {
            for taken in block_on(acls::remove(&cluster, side, &filters))?? {
                match taken {
                    Ok(taken) => found.extend(taken),
                    Err(refusal) => {
                        failures += 1;
                        CliError::from(refusal.about("the authorizer")).print();
                    }
                }
            }
        } else {
            for filter in &filters {
                found.extend(block_on(acls::list(&cluster, side, filter))??);
            }
        }
        found.sort_rows();
        found.dedup();
        if self.output.is_table() {
            let verb = if self.yes { "removed" } else { "would remove" };
            found.iter().try_for_each(|acl| print_out(&format!("{verb} {}\n", line(acl))))?;
            match (found.is_empty(), self.yes) {
                (true, _) => print_out("No ACLs match; nothing was changed.\n")?,
                (_, false) => print_out("Nothing was changed: add --yes to remove.\n")?,
                _ => {}
            }
        } else {
            let kind = if self.yes { "removed_acls" } else { "acls_to_remove" };
            self.output.show(kind, &found, || names(&found), |_, _| table(&found))?;
        }
        Ok(match failures {
            0 => Exit::Done,
            n if n == filters.len() => Exit::Failed,
            _ => Exit::Partly,
        })
    }

    fn filters(&self) -> Result<Vec<Filter>, CliError> {
        let pattern = if self.prefixed { PatternType::Prefixed } else { PatternType::Literal };
        let mut filters: Vec<Filter> = self.resources.patterns(pattern).iter().map(Filter::about).collect();
        if filters.is_empty() {
            if self.principal.is_none() {
                return Err(CliError::usage("no resource or principal was specified").with_hint(
                    "use --principal PRINCIPAL for all ACLs of a principal, or --topic NAME for all ACLs of a \
                         topic",
                ));
            }
            filters.push(Filter::default());
        }
        for filter in &mut filters {
            filter.principal.clone_from(&self.principal);
            filter.host.clone_from(&self.host);
            filter.operation = self.operation.unwrap_or(Operation::Any);
            filter.permission = match (self.denying, self.allowing) {
                (true, _) => Permission::Deny,
                (_, true) => Permission::Allow,
                _ => Permission::Any,
            };
        }
        Ok(filters)
    }
}
