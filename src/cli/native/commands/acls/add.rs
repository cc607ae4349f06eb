//! `logbus acls add`.

use std::collections::BTreeSet;

use super::{AclChange, Resources, parse_principal};
use crate::confirm::Confirmation;
use crate::connection::{ConnectionArgs, Controllers};
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_model::Warning;
use logbus_ops::acls::{self, Acl, Entry, Operation, PatternType, Permission};

/// Add ACLs that allow or deny operations
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    resources: Resources,
    /// Treat the resource names as prefixes
    #[arg(long)]
    prefixed: bool,
    /// Principal to allow, as User:NAME, or User:* for all users; may be repeated
    #[arg(long, value_name = "PRINCIPAL", value_parser = parse_principal, required_unless_present = "deny")]
    allow: Vec<String>,
    /// Principal to deny; takes precedence over any ACL that allows; may be repeated
    #[arg(long, value_name = "PRINCIPAL", value_parser = parse_principal, conflicts_with_all = ["producer", "consumer"])]
    deny: Vec<String>,
    /// Client address that the ACLs apply to, or '*' for all hosts; may be repeated
    #[arg(long = "host", value_name = "ADDRESS", default_value = "*")]
    hosts: Vec<String>,
    /// Operations, such as read, write or describe [default: all]
    #[arg(long = "operation", value_name = "OPERATION", value_delimiter = ',', value_parser = Operation::parse)]
    operations: Vec<Operation>,
    /// Add the ACLs that a producer needs on the topics and transactional IDs
    #[arg(long, conflicts_with = "operations")]
    producer: bool,
    /// Add the ACLs that a consumer needs on the topics and groups
    #[arg(long, conflicts_with = "operations")]
    consumer: bool,
    /// With --producer, also allow idempotent writes without a transactional ID
    #[arg(long, requires = "producer")]
    idempotent: bool,
    /// Also add an ACL that looks mistyped, such as one with a * inside a name
    #[arg(long)]
    force: bool,
    /// Show the ACLs that would be added, without adding them
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    controllers: Controllers,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let change = self.change()?;
        if self.consumer && self.resources.groups.is_empty() {
            let text = "without --group, the consumer cannot join a group or commit offsets";
            crate::note::warning(&Warning::effect(text));
        }
        let context = self.connect.context_on(&self.controllers)?;
        super::change(context, &self.output, change, self.confirmation.mode(self.dry_run))
    }

    pub(crate) fn change(&self) -> Result<AclChange, CliError> {
        let acls = self.requested_acls()?;

        let mistakes = logbus_actions::acls::mistakes(&acls);
        if !mistakes.is_empty() && !self.force {
            let error = CliError::usage("no ACL was added, because some would match nothing").with_details(mistakes);
            return Err(error.with_hint("correct them, or add --force if you mean these exact names"));
        }
        Ok(AclChange::Create(acls))
    }

    fn requested_acls(&self) -> Result<Vec<Acl>, CliError> {
        let pattern = if self.prefixed { PatternType::Prefixed } else { PatternType::Literal };
        let resources = self.resources.patterns(pattern);
        if resources.is_empty() {
            return Err(CliError::usage("no resource was specified").with_hint(
                "use --topic NAME, --group NAME, --transactional-id ID, --cluster, --token ID or --user PRINCIPAL",
            ));
        }
        let mut needed = Vec::new();
        if self.producer {
            needed.extend(acls::producer(&resources, self.idempotent, &self.allow, &self.hosts));
        }
        if self.consumer {
            needed.extend(acls::consumer(&resources, &self.allow, &self.hosts));
        }
        if !self.producer && !self.consumer {
            let operations = if self.operations.is_empty() { &[Operation::All][..] } else { &self.operations };
            let mut entries = Entry::of(&self.allow, &self.hosts, operations, Permission::Allow);
            entries.extend(Entry::of(&self.deny, &self.hosts, operations, Permission::Deny));
            needed.extend(resources.into_iter().map(|resource| (resource, entries.clone())));
        }
        let mut wanted = BTreeSet::new();
        for (pattern, entries) in needed {
            for entry in entries {
                pattern.kind.check(entry.operation).map_err(CliError::usage)?;
                wanted.insert(Acl { pattern: pattern.clone(), entry });
            }
        }
        if wanted.is_empty() {
            return Err(CliError::usage("--producer or --consumer does not apply to the given resources")
                .with_hint("--producer applies to topics and transactional IDs, --consumer to topics and groups"));
        }
        Ok(wanted.into_iter().collect())
    }
}
