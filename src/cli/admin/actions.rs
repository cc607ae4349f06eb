//! Runs the console's actions with the same checks, messages and undo files as the equivalent commands.
//!
//! Each action is one function that returns a preview. The preview's plan is a closure over what was shown: it checks
//! that the cluster is still in that state, and then makes the change.

mod acls;
mod configs;
mod connectors;
mod groups;
mod partitions;
mod produce;
mod quotas;
mod text;
mod topics;
mod undo_files;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use self::undo_files::UndoFiles;
use crate::error::CliError;
use crate::interactive::commands::with_connection_options;
use crate::interactive::{DrainWatcher, Report};
use crate::table::{Side, Table};
use logbus_admin::ApiResult;
use logbus_admin::actions::{self, Action, ActionContext, ActionRunner, Column, Outcome, Preview, Scalar};
use logbus_client::BoxFuture;
use logbus_model::SuggestedCommand;
use logbus_ops::OpsError;

/// Time that a broker may take to learn of a change from the controller.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(3);

/// Previews and runs the actions that a user selects in the console.
#[derive(Default)]
pub(crate) struct ConsoleActions {
    clusters: Mutex<HashMap<String, Arc<ClusterState>>>,
}

/// The state that outlives a request, for one cluster.
#[derive(Default)]
struct ClusterState {
    drains: DrainWatcher,
    undo_files: UndoFiles,
}

impl ActionRunner for ConsoleActions {
    fn preview<'a>(&'a self, context: &'a ActionContext, action: &'a Action) -> BoxFuture<'a, ApiResult<Preview>> {
        let state = Arc::clone(self.clusters.lock().entry(context.cluster_name.clone()).or_default());
        Box::pin(async move {
            let previewed = dispatch(context, state, action.clone()).await;
            let mut preview = previewed.map_err(|error| text::problem(&error))?;
            if let Err(error) = context.cluster.config().guard.check_change("this action") {
                block(&mut preview, &error.into());
            }
            Ok(preview)
        })
    }
}

fn dispatch(
    context: &ActionContext,
    state: Arc<ClusterState>,
    action: Action,
) -> BoxFuture<'_, Result<Preview, CliError>> {
    match action {
        Action::ElectLeaders { topic, partition } => Box::pin(partitions::elect(context, topic, partition)),
        Action::CreateTopic { topic, partitions, replication_factor, configs } => {
            Box::pin(topics::create(context, topic, partitions, replication_factor, configs))
        }
        Action::AddPartitions { topic, partitions } => Box::pin(topics::add_partitions(context, topic, partitions)),
        Action::DeleteTopic { topic } => Box::pin(topics::delete(context, topic)),
        Action::AlterConfigs { resource_type, name, set, delete } => {
            Box::pin(configs::alter(context, resource_type, name, set, delete))
        }
        Action::ResetOffsets { group, topic, partitions, to, value } => {
            Box::pin(groups::reset(context, state, group, (topic, partitions), (to, value)))
        }
        Action::DeleteGroup { group } => Box::pin(groups::delete(context, state, group)),
        Action::RestoreOffsets { group, undo_id } => Box::pin(groups::restore(context, state, group, undo_id)),
        Action::DrainBroker { broker, throttle } => Box::pin(partitions::drain(context, state, broker, throttle)),
        Action::RestoreReplicas { broker, undo_id, throttle } => {
            Box::pin(partitions::restore(context, state, broker, undo_id, throttle))
        }
        Action::CancelReassignments { topic, partition } => {
            Box::pin(partitions::cancel(context, state, topic, partition))
        }
        Action::ClearThrottles {} => Box::pin(partitions::clear_throttles(context, state)),
        Action::CreateAcl(acl) => Box::pin(acls::create(context, acl)),
        Action::DeleteAcl(acl) => Box::pin(acls::delete(context, acl)),
        Action::AlterQuota { user, client_id, set, delete } => {
            Box::pin(quotas::alter(context, user, client_id, set, delete))
        }
        Action::Produce(record) => Box::pin(produce::produce(context, record)),
        Action::Connector { name, operation } => Box::pin(connectors::change(context, name, operation)),
    }
}

/// Builds a preview from a report and the equivalent commands. It has `run` as its plan if the report allows that.
fn preview<F>(
    context: &ActionContext,
    report: Report,
    commands: &[SuggestedCommand],
    run: impl FnOnce(ActionContext) -> F + Send + 'static,
) -> Preview
where
    F: Future<Output = Result<Outcome, CliError>> + Send + 'static,
{
    let can_run = report.can_run;
    let mut preview = describe(context, report, commands);
    if can_run {
        preview.plan = Some(Box::new(|context| {
            let running = run(context);
            Box::pin(async { running.await.map_err(|error| text::problem(&error)) })
        }));
    }
    preview
}

/// Builds a preview without a plan.
fn describe(context: &ActionContext, report: Report, commands: &[SuggestedCommand]) -> Preview {
    let commands = commands.iter().map(|command| with_connection_options(command, &context.command_options));
    let warnings = report.warnings.into_iter().chain(report.problems.iter().map(text::one_line));
    Preview {
        lines: report.lines.iter().map(|line| text::sentence(line)).collect(),
        warnings: warnings.map(|line| text::sentence(&line)).collect(),
        table: report.table.filter(|table| !table.is_empty()).map(table),
        command: commands.collect::<Vec<_>>().join(" && "),
        ..Preview::default()
    }
}

/// Returns the preview of an action that the cluster's current state blocks. Returns any other error unchanged.
fn blocked_by(context: &ActionContext, error: CliError, command: SuggestedCommand) -> Result<Preview, CliError> {
    if text::problem(&error).status() != 409 {
        return Err(error);
    }
    Ok(describe(context, Report { problems: vec![error], ..Report::default() }, &[command]))
}

/// Removes the plan from a preview, and adds the reason.
fn block(preview: &mut Preview, reason: &CliError) {
    if preview.plan.take().is_some() {
        preview.warnings.push(text::sentence(&text::one_line(reason)));
    }
}

fn table(table: Table) -> actions::Table {
    let (columns, rows) = table.into_parts();
    let column = |(name, side): (String, Side)| {
        // A browser has the space for the whole word.
        let name = if name == "P" { "PARTITION".to_owned() } else { name };
        Column { name, is_numeric: side == Side::Right }
    };
    actions::Table { columns: columns.into_iter().map(column).collect(), rows }
}

fn outcome(report: Report, undo: Option<Action>) -> Outcome {
    let lines = report.lines.into_iter().chain(report.problems.iter().map(text::one_line));
    Outcome { lines: lines.map(|line| text::sentence(&line)).collect(), undo }
}

/// Fails unless the previewed state still holds. `change` describes the difference, such as `the offsets changed`.
fn check_unchanged(is_unchanged: bool, change: &str) -> Result<(), CliError> {
    if is_unchanged {
        return Ok(());
    }
    let message = format!("{change} after the preview, so the action was not run");
    Err(OpsError::Blocked { message, details: Vec::new(), hint: "preview it again".to_owned() }.into())
}

/// Waits briefly until a broker reports a change, so that the next view and the preview of the undo show it.
async fn wait_until_visible<F: Future<Output = bool>>(is_visible: impl Fn() -> F) {
    let started = Instant::now();
    while !is_visible().await && started.elapsed() < PROPAGATION_TIMEOUT {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Merges the configs or quotas to set and to delete. `None` deletes.
fn merge_changes(
    set: BTreeMap<String, Scalar>,
    delete: Vec<String>,
) -> Result<BTreeMap<String, Option<String>>, CliError> {
    let mut changes: BTreeMap<_, _> = set.into_iter().map(|(name, value)| (name, Some(value.0))).collect();
    for name in BTreeSet::from_iter(delete) {
        if changes.insert(name.clone(), None).is_some() {
            return Err(CliError::usage(format!("cannot both set and delete {name}")));
        }
    }
    if changes.is_empty() {
        return Err(CliError::usage("the action has nothing to set or delete"));
    }
    changes.keys().try_for_each(|name| check_key(name))?;
    Ok(changes)
}

/// The inverse of [`merge_changes`].
fn split_changes(changes: BTreeMap<String, Option<String>>) -> (BTreeMap<String, Scalar>, Vec<String>) {
    let (mut set, mut delete) = (BTreeMap::new(), Vec::new());
    for (name, value) in changes {
        match value {
            Some(value) => drop(set.insert(name, Scalar(value))),
            None => delete.push(name),
        }
    }
    (set, delete)
}

/// Rejects a config or quota name that the equivalent command would parse differently in `NAME=VALUE`.
fn check_key(name: &str) -> Result<(), CliError> {
    if name.contains(|c: char| c == '=' || c.is_whitespace()) || name.ends_with(['+', '-']) {
        return Err(CliError::usage(format!("invalid name `{name}`: it has a space or `=`, or ends with `+` or `-`")));
    }
    Ok(())
}

/// Completes the commands that set and that unset values, and returns those that have something to change.
fn change_commands(
    mut set: SuggestedCommand,
    mut unset: SuggestedCommand,
    changes: &BTreeMap<String, Option<String>>,
) -> Vec<SuggestedCommand> {
    for (name, value) in changes {
        match value {
            Some(value) => set = set.arg(format!("{name}={value}")),
            None => unset = unset.arg(name),
        }
    }
    let set = changes.values().any(Option::is_some).then_some(set);
    set.into_iter().chain(changes.values().any(Option::is_none).then_some(unset)).collect()
}
