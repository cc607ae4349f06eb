//! Previews an action for the console, and turns its reports into sentences for a browser.

use std::sync::Arc;

use super::maintenance::Maintenance;
use super::request::{Request, Run, RunResponse};
use super::{Action, ActionContext, Column, NewRecord, Preview, Table, editors, users};
use crate::clusters::ClusterContext;
use crate::clusters::undo_files::{self, ON_DAEMON_HOST};
use crate::error::one_line;
use crate::{ApiResult, Problem};
use logbus_actions::{ActionError, Confirm, Context, Risk, Undo, with_connection_options};
use logbus_client::Isolation;
use logbus_grants::{Privilege, Resource};
use logbus_model::{SuggestedCommand, shell_word};
use logbus_planner::BrokerImpact;
use logbus_records::{Mask, Part, Source};
use logbus_text::table::{self, Side};
use logbus_transfer::read;
use logbus_wire::batch::Record;

/// Previews the action of a request. The run is returned beside the preview, whose own plan stays empty. So is
/// the effect of a reassignment on each broker.
pub(crate) async fn preview(
    caller: &ClusterContext,
    request: &Request,
) -> ApiResult<(Preview, Option<Run>, Vec<BrokerImpact>)> {
    let action = request.clone().parse(&caller.managed.undo_files)?;
    check_resend(caller, request).await?;
    let context = context(caller, request)?;
    // The command for the audit log lacks the record. The one in the dialog has its key and headers among the options.
    let content =
        if let Some(Action::Produce(record)) = request.public() { Some(record_arguments(record)) } else { None };
    let dialog = action.dialog(&context).await?;
    // An active group's details are its members, which the group's page already shows.
    let brief = |error: &ActionError| match request {
        Request::Editor(_) => one_line(error),
        _ => one_line(&ActionError { details: Vec::new(), ..error.clone() }),
    };
    let (mut warnings, note) = match request {
        Request::Maintenance(request) => (users::lockout_warnings(caller, request), request.command_note()),
        Request::Public(Action::RestoreOffsets { .. } | Action::RestoreReplicas { .. }) => {
            (Vec::new(), Some(undo_files::command_note()))
        }
        Request::Editor(request) => (Vec::new(), request.command_note()),
        Request::Public(_) => (Vec::new(), None),
    };
    warnings.extend(dialog.report.warnings.iter().cloned().chain(dialog.obstacles().map(brief)));
    let mut report = dialog.report;
    let mut command = dialog.command;
    let mut audit_command = None;
    if let Request::Maintenance(request) = request
        && let Some(input) = request.command_input()
    {
        command = format!("{} | {command}", with_connection_options(&input, &context.command_options));
    }
    match content {
        Some(Some((options, input))) => {
            let complete = format!("{} <<< {input}", command.replacen("logbus produce", &options, 1));
            audit_command = Some(std::mem::replace(&mut command, complete));
        }
        Some(None) => report.lines.push(
            "the command omits the record, because `logbus produce` cannot send line breaks or these headers".into(),
        ),
        None => report.lines.extend(note),
    }
    let preview = Preview {
        lines: sentences(report.lines),
        warnings: sentences(warnings),
        table: report.table.filter(|table| !table.is_empty()).map(table),
        command,
        audit_command,
        // The cluster-wide defaults have no name of their own.
        confirm_with: report
            .confirm_with
            .map(|name| if name.is_empty() { caller.managed.config.name.clone() } else { name }),
        is_destructive: report.risk != Risk::None,
        deletes_records: report.risk == Risk::DeletesRecords,
        plan: None,
    };
    Ok((preview, dialog.confirm.map(|confirm| plan(caller, context, request.clone(), confirm)), report.brokers))
}

/// Checks that the caller may see the record, if the request sends one again. To edit it, they must see all of its key
/// and value: an edit could store a placeholder, and another header could make the mask miss a field of the copy.
async fn check_resend(caller: &ClusterContext, request: &Request) -> ApiResult<()> {
    let Request::Maintenance(resend @ Maintenance::ResendRecord { topic, partition, offset, to, .. }) = request else {
        return Ok(());
    };
    caller.grants.check(Privilege::ReadRecords, Resource::Topic(topic)).map_err(Problem::forbidden)?;
    if !resend.edits_record() || Mask::from_properties(&caller.managed.config.properties).is_empty() {
        return Ok(());
    }

    // Each topic may have a format of its own, in which the mask finds other fields.
    let topics = Vec::from_iter(to.iter().chain([topic]).cloned());
    let decoder = caller.decoder()?;
    let has_hidden_field = move |record: &Record<'_>| {
        let parts =
            topics.iter().flat_map(|topic| [Part::Key, Part::Value].map(|part| Source::of(topic, part, record)));
        parts.flatten().any(|source| decoder.hides(&source))
    };

    // The decoder blocks while it fetches a schema.
    let runtime = tokio::runtime::Handle::current();
    let cluster = caller.cluster.clone();
    let at = (topic.clone(), *partition);
    let offset = *offset;
    let inspection = logbus_tasks::spawn_blocking(move || {
        runtime.block_on(read::one(&cluster, &at, offset, Isolation::ReadCommitted, &has_hidden_field))
    });

    let is_masked = inspection.await.map_err(|_| Problem::internal("internal error: the record was not read"))??;
    if is_masked {
        return Err(Problem::forbidden("this record has masked fields, so it can only be sent unchanged"));
    }
    Ok(())
}

/// Adds the services that a request needs. An invalid config of another service does not matter to it.
fn context(caller: &ClusterContext, request: &Request) -> ApiResult<Context> {
    let mut context = caller.action_context();
    let config = &caller.managed.config;
    match request {
        Request::Public(Action::Produce(NewRecord { raw: false, .. }))
        | Request::Maintenance(Maintenance::ResendRecord { .. }) => {
            context.registry = caller.registry()?;
            context.command_options += &config.registry_options;
        }
        Request::Public(Action::Connector { .. }) => context = editors::connect_context(caller, None)?,
        Request::Editor(request) => context = request.context(caller)?,
        _ => {}
    }
    Ok(context)
}

fn plan(caller: &ClusterContext, context: Context, request: Request, confirm: Confirm) -> Run {
    let managed = Arc::clone(&caller.managed);
    Box::new(move |ActionContext { cluster, role, .. }| {
        Box::pin(async move {
            let mut report = confirm(Context { cluster, role, ..context }).await?;
            if let Some(Undo::Offsets(file)) = &report.undo {
                report.lines.push(format!("the previous offsets are saved in {} {ON_DAEMON_HOST}", file.display()));
            }
            let warnings = report.warnings.iter().map(|warning| format!("warning: {warning}"));
            let problems = report.errors().take(10).map(one_line).chain(warnings);
            let lines = sentences(report.lines.iter().cloned().chain(problems));
            let has_errors = report.errors().next().is_some();
            let undo = report.undo.and_then(|undo| request.undo(undo, &managed.undo_files));
            Ok(RunResponse { lines, has_errors, undo })
        })
    })
}

/// Returns the start of the command and the input that send exactly this record, if a command can.
fn record_arguments(record: &NewRecord) -> Option<(String, String)> {
    let mut command =
        record.key.iter().fold(SuggestedCommand::new("produce"), |command, key| command.option("--key", key));
    for header in &record.headers {
        let is_plain = !header.name.contains('=') && header.name.trim() == header.name;
        command =
            command.option("--header", format!("{}={}", header.name, header.value.as_ref().filter(|_| is_plain)?));
    }
    match &record.value {
        Some(value) if value.contains(['\n', '\r', '\0']) => None,
        Some(value) => Some((command.to_string(), shell_word(value).into_owned())),
        None => Some((command.flag("--null NULL").to_string(), "NULL".to_owned())),
    }
}

fn table(table: table::Table) -> Table {
    let (columns, rows) = table.into_parts();
    let column = |(name, side): (String, Side)| {
        // A browser has the space for the whole word.
        let name = if name == "P" { "PARTITION".to_owned() } else { name };
        Column { name, is_numeric: side == Side::Right }
    };
    Table { columns: columns.into_iter().map(column).collect(), rows }
}

fn sentences(lines: impl IntoIterator<Item = String>) -> Vec<String> {
    let sentence = |line: String| {
        let text = capitalize(&line);
        // A full stop after a command would be copied with it.
        if text.ends_with('.') || text.contains(": logbus ") { text } else { text + "." }
    };
    lines.into_iter().map(|line| sentence(join_list(&line))).collect()
}

/// Capitalizes a line, unless it starts with a name such as `min.insync.replicas`.
pub(crate) fn capitalize(line: &str) -> String {
    let is_word = |word: &str| !word.is_empty() && word != "logbus" && word.bytes().all(|c| c.is_ascii_lowercase());
    if line.split(' ').next().is_some_and(is_word) { line[..1].to_uppercase() + &line[1..] } else { line.to_owned() }
}

/// Joins a warning that has one item per indented line.
fn join_list(warning: &str) -> String {
    let mut text = String::new();
    for line in warning.split("\n  ") {
        text.push_str(match text.chars().last() {
            None => "",
            Some(':' | '.') => " ",
            Some(_) if line.ends_with('.') => ". ",
            Some(_) => "; ",
        });
        text.push_str(line);
    }
    text
}
