//! `logbus acls`.

mod add;
mod explain;
mod list;
mod remove;

use clap::{Args, Subcommand};

use super::error::{CliError, Exit};
use super::table::Table;
use logbus_ops::acls::{self, Acl, CLUSTER_NAME, Pattern, PatternType, ResourceType};

/// Subcommands of `logbus acls`.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// List ACLs
    List(list::Args),
    /// Add ACLs that allow or deny operations
    Add(add::Args),
    /// Explain why an operation is allowed or denied (exit code 5 if denied)
    Explain(explain::Args),
    /// Remove ACLs (dry run without --yes)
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

/// Parses a principal such as `User:alice`.
pub fn parse_principal(text: &str) -> Result<String, String> {
    acls::parse_principal(text)
        .map(|_| text.to_owned())
        .map_err(|_| format!("invalid principal `{text}`: expected TYPE:NAME, such as User:alice"))
}

/// Returns a table with one row per ACL.
pub fn table(found: &[Acl]) -> Table {
    let mut table = Table::new(&["RESOURCE", "NAME", "PATTERN", "PRINCIPAL", "HOST", "OPERATION", "PERMISSION"]);
    for Acl { pattern, entry } in found {
        table.row([
            pattern.kind.word().to_owned(),
            pattern.name.clone(),
            pattern.pattern.word().to_lowercase(),
            entry.principal.clone(),
            entry.host.clone(),
            entry.operation.word().to_owned(),
            entry.permission.word().to_lowercase(),
        ]);
    }
    table
}

/// Formats an ACL as one line.
pub fn line(Acl { pattern, entry }: &Acl) -> String {
    let host = if entry.host == "*" { String::new() } else { format!(" from {}", entry.host) };
    let verb = entry.permission.word().to_lowercase();
    format!("{verb} {} {} on {pattern}{host}", entry.principal, entry.operation.word())
}

fn names(found: &[Acl]) -> Vec<String> {
    found.iter().map(line).collect()
}
