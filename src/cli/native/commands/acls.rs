//! `logbus acls`.

pub(super) mod add;
mod explain;
mod list;
mod others;
mod remove;

use clap::{Args, Subcommand};

use crate::actions::{print_lines, print_notes};
use crate::confirm;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::acls::{AclChange, ChangeAcls, line, parse_principal, table};
use logbus_actions::{Context, Mode};
use logbus_ops::acls::{Acl, CLUSTER_NAME, Pattern, PatternType, ResourceType};
use logbus_ops::cluster::Side;

/// Subcommands of `logbus acls`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List ACLs
    List(list::Args),
    /// Add ACLs that allow or deny operations
    Add(add::Args),
    /// Explain why an operation is allowed or denied (exit code 5 if denied)
    Explain(explain::Args),
    /// Remove ACLs (dry run without --execute)
    Remove(remove::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::List(args) => args.run(),
            Verb::Add(args) => args.run(),
            Verb::Explain(args) => args.run(),
            Verb::Remove(args) => args.run(),
        }
    }
}

/// Flags that select the resources of an ACL.
#[derive(Clone, Debug, Args)]
struct Resources {
    /// Topic name, or '*' for all topics; may be repeated
    #[arg(long = "topic", value_name = "NAME", help_heading = "Resources")]
    topics: Vec<String>,
    /// Group ID, or '*' for all groups; may be repeated
    #[arg(long = "group", value_name = "NAME", help_heading = "Resources")]
    groups: Vec<String>,
    /// Transactional ID, or '*' for all; may be repeated
    #[arg(long = "transactional-id", value_name = "ID", help_heading = "Resources")]
    transactional_ids: Vec<String>,
    /// Delegation token ID; may be repeated
    #[arg(long = "token", value_name = "ID", help_heading = "Resources")]
    tokens: Vec<String>,
    /// User that others create delegation tokens for, as User:NAME; may be repeated
    #[arg(long = "user", value_name = "PRINCIPAL", help_heading = "Resources")]
    users: Vec<String>,
    /// The cluster resource
    #[arg(long, help_heading = "Resources")]
    cluster: bool,
}

impl Resources {
    fn patterns(&self, pattern: PatternType) -> Vec<Pattern> {
        let named = [
            (&self.topics, ResourceType::Topic),
            (&self.groups, ResourceType::Group),
            (&self.transactional_ids, ResourceType::TransactionalId),
            (&self.tokens, ResourceType::DelegationToken),
            (&self.users, ResourceType::User),
        ];
        let mut found: Vec<Pattern> = Vec::new();
        for (names, kind) in named {
            found.extend(names.iter().map(|name| Pattern { kind, name: name.clone(), pattern }));
        }
        if self.cluster {
            let pattern = PatternType::Literal;
            found.push(Pattern { kind: ResourceType::Cluster, name: CLUSTER_NAME.to_owned(), pattern });
        }
        found
    }
}

fn names(found: &[Acl]) -> Vec<String> {
    found.iter().map(line).collect()
}

/// Makes or previews a change, and prints it.
fn change((context, side): (Context, Side), output: &Output, change: AclChange, mode: Mode) -> Result<Exit, CliError> {
    output.validate(&[(); 0], |_, _| table(&[]))?;
    let (kind, apply_hint) = match (&change, mode == Mode::Preview) {
        (AclChange::Create(_), true) => ("acls_to_add", Some("leave out --dry-run to add")),
        (AclChange::Create(_), false) => ("added_acls", None),
        (AclChange::Delete(_), true) => ("acls_to_remove", Some("add --execute to remove")),
        (AclChange::Delete(_), false) => ("removed_acls", None),
    };
    let (report, acls) = confirm::act(&context, ChangeAcls(change, side), mode)?;
    if output.is_table() {
        print_lines(&report, apply_hint)?;
    } else {
        output.show(kind, &acls, || names(&acls), |_, _| table(&acls))?;
    }
    Ok(print_notes(&report))
}
