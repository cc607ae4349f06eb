//! `logbus configs set` and `unset`.

use serde_json::json;

use super::{ConfigResourceArgs, impact};
use crate::actions::Actions;
use crate::confirm;
use crate::connect::Connect;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_ops::configs::impact::preview;
use logbus_ops::configs::{self, Change};

/// Set configs
#[derive(Debug, clap::Args)]
pub struct SetArgs {
    #[command(flatten)]
    subject: ConfigResourceArgs,
    /// Configs to set; NAME+=VALUE appends to a list, NAME-=VALUE removes from it
    #[arg(required = true, value_name = "NAME=VALUE", value_parser = super::parse_pair)]
    pairs: Vec<(String, String)>,
    #[command(flatten)]
    mode: Mode,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// Remove config overrides, restoring the inherited values
#[derive(Debug, clap::Args)]
pub struct UnsetArgs {
    #[command(flatten)]
    subject: ConfigResourceArgs,
    /// Configs to remove
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    mode: Mode,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Mode {
    /// Validate the change and show the old values and records at risk, without applying it
    #[arg(long)]
    pub dry_run: bool,
    /// Skip the prompt before a change that deletes records (only shown on a terminal)
    #[arg(short, long, alias = "execute", conflicts_with = "dry_run")]
    pub yes: bool,
}

impl SetArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        apply_pairs(&self.connect, &self.output, &self.subject, self.pairs, self.mode)
    }
}

impl UnsetArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let changes = self.names.into_iter().map(|name| (name, Change::Unset)).collect();
        apply(&self.connect, &self.output, &self.subject, changes, self.mode)
    }
}

/// Applies `NAME=VALUE` arguments to a resource.
pub fn apply_pairs(
    connect: &Connect,
    output: &Output,
    subject: &ConfigResourceArgs,
    pairs: Vec<(String, String)>,
    mode: Mode,
) -> Result<Exit, CliError> {
    apply(connect, output, subject, pairs.into_iter().map(parse_change).collect(), mode)
}

/// Parses the operation: `+=` appends to a list, `-=` subtracts from it, and `=` sets the value.
fn parse_change((name, value): (String, String)) -> (String, Change) {
    match (name.strip_suffix('+'), name.strip_suffix('-')) {
        (Some(name), _) => (name.to_owned(), Change::Append(value)),
        (_, Some(name)) => (name.to_owned(), Change::Subtract(value)),
        _ => (name, Change::Set(value)),
    }
}

fn apply(
    connect: &Connect,
    output: &Output,
    subject: &ConfigResourceArgs,
    changes: Vec<(String, Change)>,
    Mode { dry_run, yes }: Mode,
) -> Result<Exit, CliError> {
    let proposed = &[(subject.resource(), changes)];
    let [(resource, changes)] = proposed;
    let mut actions = Actions::new(output, "alter", resource.kind.name(), dry_run)?;
    let alter = |validate_only| {
        let result =
            connect.run(|cluster| async move { configs::alter(&cluster, resource, changes, validate_only).await });
        let hint = format!("`{}` lists the configs and their values", subject.describe_command());
        result.map_err(|e| if e.has_hint() { e } else { e.with_hint(hint) })
    };
    let effects =
        connect.run_with_spinner("checking the effect", |cluster| async move { preview(&cluster, proposed).await })?;
    let values: Vec<String> = effects.values.iter().map(|value| format!("  {}", impact::value_line(value))).collect();
    let names = changes.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", ");
    let needs_prompt = !dry_run && impact::needs_confirmation(&effects, yes);
    if needs_prompt {
        alter(true)?;
        note!("about to change {names} of {resource}\n{}", values.join("\n"));
        impact::warn(&effects, output, false)?;
        confirm::ask("Apply this change?")?;
    }
    alter(dry_run)?;
    let verb = if dry_run { "would change" } else { "changed" };
    let name = if resource.name.is_empty() { "(default)" } else { &resource.name };
    actions.succeeded(name, &format!("{verb} {names} of {resource}"))?;
    if dry_run || effects.may_remove_records() {
        actions.detail("changes", json!(effects.values));
        actions.detail("records_at_risk", json!(effects.at_risk));
        actions.detail("uncounted_risks", json!(effects.uncounted));
    }
    if !needs_prompt {
        values.iter().try_for_each(|line| actions.print(line))?;
        impact::warn(&effects, output, dry_run)?;
    }
    actions.finish("leave out --dry-run to apply the change")
}
