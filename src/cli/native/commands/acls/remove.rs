//! `logbus acls remove`.

use super::{AclChange, Resources, others, parse_principal};
use crate::connection::{ConnectionArgs, Controllers};
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::Mode;
use logbus_ops::acls::{Filter, Operation, PatternType, Permission};

/// Remove ACLs (dry run without --execute)
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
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
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    controllers: Controllers,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let change = AclChange::Delete(self.filters()?);
        let (context, side) = self.connect.context_on(&self.controllers)?;
        let cluster = context.cluster.clone();
        let exit = super::change((context, side), &self.output, change, Mode::preview_unless(self.execute))?;

        if exit == Exit::Done {
            others::report(&cluster, side, &self.resources.patterns(self.pattern_type()), self.principal.as_slice());
        }
        Ok(exit)
    }

    const fn pattern_type(&self) -> PatternType {
        if self.prefixed { PatternType::Prefixed } else { PatternType::Literal }
    }

    fn filters(&self) -> Result<Vec<Filter>, CliError> {
        let pattern = self.pattern_type();
        let mut filters: Vec<Filter> = self.resources.patterns(pattern).iter().map(Filter::about).collect();
        if filters.is_empty() {
            if self.principal.is_none() {
                return Err(CliError::usage("no resource or principal was specified").with_hint(
                    "use --principal PRINCIPAL for all ACLs of a principal, or --topic NAME for all ACLs of a \
                         topic",
                ));
            }
            filters
                .push(Filter { pattern: if self.prefixed { pattern } else { PatternType::Any }, ..Filter::default() });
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
