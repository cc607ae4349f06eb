//! `logbus quotas set` and `unset`.

use super::Entity;
use crate::actions::Actions;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::Mode;
use logbus_actions::quotas::AlterQuotas;
use logbus_ops::quotas::parse_value;

/// Set quotas
#[derive(Debug, clap::Args)]
pub(crate) struct SetArgs {
    #[command(flatten)]
    entity: Entity,
    /// Quotas to set: producer_byte_rate, consumer_byte_rate, request_percentage, controller_mutation_rate or, for IP
    /// addresses, connection_creation_rate
    #[arg(required = true, value_name = "NAME=VALUE", value_parser = parse_limit)]
    limits: Vec<(String, f64)>,
    /// Accept a name that looks like a wildcard or a principal, as an exact name
    #[arg(long)]
    force: bool,
    /// Validate the change without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

/// Remove quotas
#[derive(Debug, clap::Args)]
pub(crate) struct UnsetArgs {
    #[command(flatten)]
    entity: Entity,
    /// Quotas to remove
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Validate the change without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl SetArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let action = self.action();
        if !self.force {
            action.entity.iter().filter_map(|part| part.name.as_deref()).try_for_each(refuse_mistaken_name)?;
        }
        apply(&self.connect, &self.output, action, self.dry_run)
    }

    fn action(&self) -> AlterQuotas {
        let changes = self.limits.iter().map(|(name, value)| (name.clone(), Some(*value))).collect();
        AlterQuotas { entity: self.entity.parts(), changes }
    }
}

impl UnsetArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        apply(&self.connect, &self.output, self.action(), self.dry_run)
    }

    fn action(&self) -> AlterQuotas {
        let changes = self.names.iter().map(|name| (name.clone(), None)).collect();
        AlterQuotas { entity: self.entity.parts(), changes }
    }
}

/// Refuses a name whose quota would limit no client.
fn refuse_mistaken_name(name: &str) -> Result<(), CliError> {
    if name.contains('*') || name == "<default>" {
        let error = CliError::usage(format!("a quota for {name} would apply only to that exact name"));
        return Err(
            error.with_hint("use --default-user or --default-client for all, or add --force if you mean the name")
        );
    }
    crate::commands::users::refuse_principal(name)
}

/// Parses `NAME=VALUE`. A byte rate may be written as a size, such as `1MiB`.
fn parse_limit(text: &str) -> Result<(String, f64), String> {
    let (name, value) = crate::commands::configs::parse_pair(text)?;
    parse_value(&name, &value).map(|limit| (name, limit))
}

fn apply(connect: &ConnectionArgs, output: &Output, action: AlterQuotas, dry_run: bool) -> Result<Exit, CliError> {
    let actions = Actions::new(output, "alter", "quota", dry_run)?;
    let (report, ()) = connect.act(action, Mode::run_unless(dry_run))?;
    actions.finish_with(&report, "leave out --dry-run to apply the change")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_numbers_and_sizes_for_byte_rates() {
        assert_eq!(parse_limit("producer_byte_rate=1048576"), Ok(("producer_byte_rate".into(), 1_048_576.0)));
        assert_eq!(parse_limit("consumer_byte_rate=1MiB"), Ok(("consumer_byte_rate".into(), 1_048_576.0)));
        assert_eq!(parse_limit("request_percentage=12.5"), Ok(("request_percentage".into(), 12.5)));
        assert!(parse_limit("request_percentage=1MiB").is_err());
        assert!(parse_limit("producer_byte_rate=fast").is_err());
    }
}
