//! Previews an action for the console, and prepares its run.

use super::fields::NewRecord;
use super::request::Request;
use super::runner::{ActionContext, Column, Preview, Run, RunResponse, Table};
use super::sentences::sentences;
use super::{cordon, input, lockout, undo};
use crate::access::ClientChange;
use crate::clusters::ClusterContext;
use crate::clusters::undo_files::{self, ON_DAEMON_HOST};
use crate::error::one_line;
use crate::{ApiResult, Problem};
use logbus_actions::{ActionError, Confirm, Consent, Context, Risk, Undo, with_connection_options};
use logbus_client::Isolation;
use logbus_grants::{Privilege, Resource};
use logbus_model::{SuggestedCommand, Warning, shell_word};
use logbus_planner::BrokerImpact;
use logbus_records::{Mask, Part, Source};
use logbus_text::table::{self, Side};
use logbus_transfer::read;
use logbus_wire::batch::Record;

/// A preview, its run if it can run, and the effect of a reassignment on each broker.
type Previewed = (Preview, Option<Run>, Vec<BrokerImpact>);

/// Previews all that a request changes.
pub(crate) async fn preview(caller: &ClusterContext, request: &Request) -> ApiResult<Previewed> {
    let (mut preview, mut run, brokers) = preview_action(caller, request).await?;

    if let Request::DrainBroker { broker, cordon: true, .. } = *request.behind_fix().as_ref().unwrap_or(request)
        && let Some(drain) = run.take()
    {
        run = Some(Box::pin(cordon::add_to_drain(caller, broker, &mut preview, drain)).await);
    }
    Ok((preview, run, brokers))
}

pub(super) async fn preview_action(caller: &ClusterContext, request: &Request) -> ApiResult<Previewed> {
    let action = input::parse(request.clone(), &|id, subject| caller.managed.undo_files.find(id, subject))?;
    check_resend(caller, request).await?;
    let context = context(caller, request)?;
    let dialog = action.dialog(&context).await?;

    let plain = request.behind_fix();
    let request = plain.as_ref().unwrap_or(request);

    let lockouts = lockout::warnings(caller, request);
    let mut warnings = Vec::from_iter(lockouts.iter().chain(&dialog.report.warnings).map(Warning::to_string));
    warnings.extend(dialog.obstacles().map(|error| obstacle_text(request, error)));

    let mut report = dialog.report;
    let mut command = dialog.command;
    report.lines.extend(command_note(request));
    if let Some(input) = command_input(request) {
        command = format!("{} | {command}", with_connection_options(&input, &context.command_options));
    }

    // The command for the audit log lacks the record. The one in the dialog has its key and headers among the options.
    let mut audit_command = None;
    if let Request::Produce(record) = request
        && let Some((options, input)) = record_arguments(record)
    {
        let complete = format!("{} <<< {input}", command.replacen("logbus produce", &options, 1));
        audit_command = Some(std::mem::replace(&mut command, complete));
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
        is_blocked: report.blocked.is_some() && report.denied.is_none(),
    };
    Ok((preview, dialog.confirm.map(|confirm| plan(caller, context, request.clone(), confirm)), report.brokers))
}

/// Describes the reason why an action cannot run now.
fn obstacle_text(request: &Request, error: &ActionError) -> String {
    if matches!(request.client_change(), Some(ClientChange::Subject(_) | ClientChange::Connector(_))) {
        return one_line(error);
    }
    // An active group's details are its members, which the group's page already shows.
    one_line(&ActionError { details: Vec::new(), ..error.clone() })
}

/// Returns a sentence about what the equivalent command needs beyond its arguments.
fn command_note(request: &Request) -> Option<String> {
    Some(match request {
        Request::RestoreOffsets { .. }
        | Request::RestoreReplicas { .. }
        | Request::RestoreAssignment { .. }
        | Request::UndoRebalance { .. } => undo_files::command_note(),
        Request::DeleteGroups { .. } => {
            format!("each group's offsets are saved {ON_DAEMON_HOST}, where `logbus groups undo-reset` restores them")
        }
        Request::SetPassword { .. } => "the command reads the password from stdin".to_owned(),
        Request::RegisterSchema(new) => format!("the command reads the schema from {}", new.file()),
        Request::Produce(record) if record_arguments(record).is_none() => {
            "the command omits the record, because `logbus produce` cannot send line breaks or these headers".to_owned()
        }
        Request::ResendRecord { .. } if request.edits_record() => {
            "the command reads the record from stdin, in the form of `logbus consume -o json`".to_owned()
        }
        Request::ResendRecord { .. } => "the command keeps the old timestamp".to_owned(),
        _ => return None,
    })
}

/// Returns the command whose output the equivalent command reads, if there is one.
fn command_input(request: &Request) -> Option<SuggestedCommand> {
    let Request::ResendRecord { topic, partition, offset, .. } = request else { return None };
    if request.edits_record() {
        return None;
    }

    let consume = SuggestedCommand::new("consume").arg(topic).option("-p", partition).option("--from", offset);
    Some(consume.option("-n", 1).option("-o", "json"))
}

/// Checks that the caller may see the record, if the request sends one again. To edit it, they must see all of its key
/// and value: an edit could store a placeholder, and another header could make the mask miss a field of the copy.
async fn check_resend(caller: &ClusterContext, request: &Request) -> ApiResult<()> {
    let Request::ResendRecord { topic, partition, offset, to, .. } = request else {
        return Ok(());
    };
    caller.grants.check(Privilege::ReadRecords, Resource::Topic(topic)).map_err(Problem::forbidden)?;
    if !request.edits_record() || Mask::from_properties(&caller.managed.config.properties).is_empty() {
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
        Request::Produce(NewRecord { raw: false, .. }) | Request::ResendRecord { .. } => {
            context.registry = caller.registry()?;
            context.command_options += &config.registry_options;
        }
        Request::RegisterSchema(_) | Request::DeleteSchemas { .. } | Request::SetCompatibility { .. } => {
            context.registry = caller.registry()?;
            context.command_options = format!("{}{}", config.registry_options, config.options_without_brokers());
        }
        Request::Connector { .. }
        | Request::RestartTask { .. }
        | Request::CreateConnector(_)
        | Request::UpdateConnector(_) => {
            let client = caller.connect_client(request.connect_cluster())?;
            context.command_options = config.connect_options(&client);
            context.connect = Some(client);
        }
        _ => {}
    }
    Ok(context)
}

fn plan(caller: &ClusterContext, context: Context, request: Request, confirm: Confirm) -> Run {
    let caller = caller.clone();
    Box::new(move |ActionContext { cluster, role }| {
        Box::pin(async move {
            let mut report = confirm(Context { cluster, role, ..context }, Consent::Given).await?;
            if matches!(request, Request::DeclareGroup { .. }) {
                caller.reload_lag_policy().await;
            }

            if let Some(Undo::Offsets(file)) = &report.undo {
                report.lines.push(format!("the previous offsets are saved in {} {ON_DAEMON_HOST}", file.display()));
            }
            if matches!(request, Request::DeleteGroups { .. }) && report.lines.len() > 1 {
                report.lines.push(format!("these undo files are {ON_DAEMON_HOST}"));
            }
            let warnings = report.warnings.iter().map(Warning::line);
            let problems = report.errors().take(10).map(one_line).chain(warnings);
            let lines = sentences(report.lines.iter().cloned().chain(problems));
            let has_errors = report.errors().next().is_some();
            let undo = report.undo.and_then(|undo| undo::reverse(request, undo, &caller.managed.undo_files));
            Ok(RunResponse { lines, has_errors, undo, before_undo: None })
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
