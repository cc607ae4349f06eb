//! `logbus configs set` and `unset`.

use serde_json::json;

use super::{ConfigResourceArgs, impact, only_for_loggers};
use crate::actions::Actions;
use crate::confirm::{self, Confirmation};
use crate::connection::{ConnectionArgs, Controllers};
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::configs::{AlterConfigs, impact::value_line};
use logbus_actions::{Context, Mode, Report};
use logbus_ops::cluster::Side;
use logbus_ops::configs::impact::Impact;
use logbus_ops::configs::{Change, Resource};
use logbus_text::units::without_unit;

/// Set configs
#[derive(Debug, clap::Args)]
#[command(mut_arg("bootstrap_controller", only_for_loggers))]
pub(crate) struct SetArgs {
    #[command(flatten)]
    subject: ConfigResourceArgs,
    /// Configs to set; NAME+=VALUE appends to a list, NAME-=VALUE removes from it
    #[arg(required = true, value_name = "NAME=VALUE", value_parser = super::parse_pair)]
    pairs: Vec<(String, String)>,
    #[command(flatten)]
    safety: Safety,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    controllers: Controllers,
    #[command(flatten)]
    output: Output,
}

/// Remove config overrides, restoring the inherited values
#[derive(Debug, clap::Args)]
#[command(mut_arg("bootstrap_controller", only_for_loggers))]
pub(crate) struct UnsetArgs {
    #[command(flatten)]
    subject: ConfigResourceArgs,
    /// Configs to remove
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    safety: Safety,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    controllers: Controllers,
    #[command(flatten)]
    output: Output,
}

#[derive(Clone, Copy, Debug, clap::Args)]
struct Safety {
    /// Validate the change and show the old values and records at risk, without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

impl SetArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        if let Some(group) = &self.subject.group {
            crate::patterns::refuse_group_pattern(&self.connect, group)?;
        }
        apply(&self.connect, &self.controllers, &self.output, &self.subject, self.changes(), self.safety)
    }

    fn changes(&self) -> Vec<(String, Change)> {
        self.pairs.iter().cloned().map(parse_change).collect()
    }
}

impl UnsetArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let changes = self.names.into_iter().map(|name| (name, Change::Unset)).collect();
        apply(&self.connect, &self.controllers, &self.output, &self.subject, changes, self.safety)
    }
}

/// Parses the operation: `+=` appends to a list, `-=` subtracts from it, and `=` sets the value.
pub(crate) fn parse_change((name, value): (String, String)) -> (String, Change) {
    match (name.strip_suffix('+'), name.strip_suffix('-')) {
        (Some(name), _) => (name.to_owned(), Change::Append(value)),
        (_, Some(name)) => (name.to_owned(), Change::Subtract(value)),
        _ => (name.clone(), Change::Set(without_unit(&name, value))),
    }
}

/// Returns the action that changes configs, and whose preview counts the records at risk.
pub(crate) const fn action(resource: Resource, changes: Vec<(String, Change)>) -> AlterConfigs {
    AlterConfigs { resource, changes, measures_impact: true, side: Side::Brokers }
}

fn apply(
    connect: &ConnectionArgs,
    controllers: &Controllers,
    output: &Output,
    subject: &ConfigResourceArgs,
    changes: Vec<(String, Change)>,
    Safety { dry_run, confirmation }: Safety,
) -> Result<Exit, CliError> {
    let resource = subject.resource();
    let mut actions = Actions::new(output, "alter", resource.kind.name(), dry_run)?;
    let (context, side) = connect.context_on(controllers)?;
    change(
        &context,
        output,
        &mut actions,
        AlterConfigs { side, ..action(resource, changes) },
        confirmation.mode(dry_run),
    )?;
    actions.finish("leave out --dry-run to apply the change")
}

/// Changes the configs of a resource, and adds the result to `actions`.
pub(crate) fn change(
    context: &Context,
    output: &Output,
    actions: &mut Actions<'_>,
    action: AlterConfigs,
    mode: Mode,
) -> Result<(), CliError> {
    let dry_run = mode == Mode::Preview;
    let resource = action.resource.clone();
    let values =
        |effects: &Impact| -> Vec<_> { effects.values.iter().map(|v| format!("  {}", value_line(v))).collect() };
    let (report, effects) = confirm::act(context, action, mode)?;
    actions.succeeded(if resource.name.is_empty() { "(default)" } else { &resource.name }, &report.lines[0])?;
    if dry_run || effects.may_remove_records() {
        actions.detail("changes", json!(effects.values));
        actions.detail("records_at_risk", json!(effects.at_risk));
        actions.detail("uncounted_risks", json!(effects.uncounted));
    }
    if report.has_changes {
        values(&effects).iter().try_for_each(|line| actions.print(line))?;
    } else {
        actions.detail("changed", false.into());
    }
    // The warnings that a prompt has shown are no longer in the report.
    let of_impact = logbus_actions::configs::impact::warnings(&effects);
    if report.warnings.iter().any(|warning| of_impact.contains(warning)) {
        impact::warn(&effects, output, dry_run)?;
    }
    let warnings = report.warnings.iter().filter(|warning| !of_impact.contains(warning)).cloned().collect();
    let rest = Report { lines: Vec::new(), warnings, ..report };
    actions.report(&rest)
}
