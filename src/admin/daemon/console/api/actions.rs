//! Previews and runs the console's actions. A preview returns a token, with which the same caller can run it once.

mod tokens;

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::rejection::JsonRejection;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json, Router};
use serde::{Deserialize, Serialize};

use self::tokens::{Owner, Pending, Tokens};
use crate::access::audit::AuditNote;
use crate::access::{ClientChange, Outcome};
use crate::actions::request::Request;
use crate::actions::runner::RunResponse;
use crate::actions::{ActionContext, Column, Table, input, limits, render};
use crate::clusters::{Caller, ClusterContext};
use crate::http::routing::post;
use crate::{ApiResult, Daemon, Problem};
use logbus_model::acl::Operation;

/// Maximum number of table rows in a response.
const MAX_ROWS: usize = 500;
/// Maximum length of an action's description in the audit log, in characters.
const MAX_AUDIT_CHARS: usize = 4_000;
/// Time to wait for a run. It is below the timeout of the whole request, whose response would have no audit note.
const RUN_TIMEOUT: Duration = Duration::from_secs(25);

pub(super) fn router() -> Router<Daemon> {
    Router::new()
        .route("/clusters/{name}/actions/preview", post(serve_preview))
        .route("/clusters/{name}/actions/run", post(serve_run))
        .layer(Extension(Arc::<Tokens>::default()))
}

#[derive(Serialize)]
struct PreviewResponse {
    title: String,
    lines: Vec<String>,
    warnings: Vec<String>,
    table: Option<TableResponse>,
    /// The effect of a reassignment on each broker.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    brokers: Vec<logbus_planner::BrokerImpact>,
    command: String,
    confirm_with: Option<String>,
    is_destructive: bool,
    is_blocked: bool,
    token: Option<String>,
}

#[derive(Serialize)]
struct TableResponse {
    columns: Vec<Column>,
    rows: Vec<Vec<String>>,
    omitted_rows: usize,
}

impl From<Table> for TableResponse {
    fn from(Table { columns, mut rows }: Table) -> TableResponse {
        let omitted_rows = rows.len().saturating_sub(MAX_ROWS);
        rows.truncate(MAX_ROWS);
        TableResponse { columns, rows, omitted_rows }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RunRequest {
    token: String,
    confirmation: Option<String>,
}

async fn serve_preview(
    Extension(tokens): Extension<Arc<Tokens>>,
    caller: ApiResult<Caller>,
    body: Result<Json<Request>, JsonRejection>,
) -> Response {
    let previewed = async { preview(&tokens, &caller?.0, &body?.0).await };
    (Extension(AuditNote::Preview), previewed.await.map(Json)).into_response()
}

async fn preview(tokens: &Tokens, caller: &ClusterContext, request: &Request) -> ApiResult<PreviewResponse> {
    limits::check(request).map_err(Problem::bad_request)?;
    let client_change = request.client_change();
    authorize_service(caller, client_change.as_ref()).await?;

    let (preview, run, brokers) = render::preview(caller, request).await?;
    let title = input::title(request);

    let token = match run {
        Some(plan) => {
            let description = format!("{title}: {}", preview.audit_command.as_ref().unwrap_or(&preview.command));
            let title = match changed_values(request.behind_fix().as_ref().unwrap_or(request), preview.table.as_ref()) {
                Some(values) => format!("{title} ({values})"),
                None => title.clone(),
            };
            let pending = Pending {
                title,
                plan,
                confirm_with: preview.confirm_with.clone(),
                client_change,
                // The audit log must name every deleted topic or group. Their number and lengths are limited.
                description: if request.selection().is_some() { description } else { shortened(description) },
                bytes: estimate_bytes(request, preview.table.as_ref()),
            };
            Some(tokens.issue(owner(caller), pending, Instant::now())?)
        }
        None => None,
    };

    Ok(PreviewResponse {
        title,
        lines: preview.lines,
        warnings: preview.warnings,
        table: preview.table.map(TableResponse::from),
        brokers,
        command: preview.command,
        confirm_with: preview.confirm_with,
        is_destructive: preview.is_destructive,
        is_blocked: preview.is_blocked,
        token,
    })
}

async fn serve_run(
    Extension(tokens): Extension<Arc<Tokens>>,
    caller: ApiResult<Caller>,
    body: Result<Json<RunRequest>, JsonRejection>,
) -> Response {
    let mut description = "Run an action without a valid preview".to_owned();
    let mut change = None;
    let outcome = async { run(&tokens, caller?.0, body?.0, &mut description, &mut change).await }.await;

    // The status is also 200 if the change is incomplete or unconfirmed.
    let unknown = outcome.as_ref().is_ok_and(|response| response.has_errors).then_some(Extension(Outcome::Unknown));
    (Extension(AuditNote::Change(description)), change.map(Extension), unknown, outcome.map(Json)).into_response()
}

/// Runs the plan of a token. Sets `description` as soon as the action is known, so that refusals are audited with it.
async fn run(
    tokens: &Tokens,
    caller: ClusterContext,
    request: RunRequest,
    description: &mut String,
    change: &mut Option<ClientChange>,
) -> ApiResult<RunResponse> {
    let pending = tokens.redeem(&request.token, &owner(&caller), Instant::now(), |pending| {
        description.clone_from(&pending.description);
        change.clone_from(&pending.client_change);
        match &pending.confirm_with {
            Some(name) if request.confirmation.as_ref() != Some(name) => {
                Err(Problem::bad_request(format!("this action cannot be undone: type {name} to confirm it")))
            }
            _ => Ok(()),
        }
    })?;

    // A task of its own continues if the client disconnects, so that no change stops halfway.
    let task = logbus_tasks::spawn(async move {
        authorize_service(&caller, pending.client_change.as_ref()).await?;
        let outcome = (pending.plan)(context(&caller)).await?;
        let user = caller.identity.user.as_ref().map(|user| format!(" by {user}")).unwrap_or_default();
        caller.managed.recorder.note(format!("{}: run in the console{user}", pending.title));
        Ok(outcome)
    });

    match tokio::time::timeout(RUN_TIMEOUT, task).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(_)) => {
            Err(Problem::internal("internal error: the action was interrupted; check whether it was applied"))
        }
        Err(_) => {
            let message = format!(
                "the action has not finished after {} s and is still running; check its result before you repeat it",
                RUN_TIMEOUT.as_secs()
            );
            Err(Problem::new(StatusCode::GATEWAY_TIMEOUT, 50401, message))
        }
    }
}

/// Returns the deleted topics or groups, or the names and values in the preview of a config or quota change, in which
/// secrets are masked.
fn changed_values(request: &Request, table: Option<&Table>) -> Option<String> {
    if let Some(names) = request.selection() {
        return Some(shortened(logbus_actions::list(names.iter().cloned())));
    }
    if !matches!(request, Request::AlterConfigs { .. } | Request::AlterQuota { .. }) {
        return None;
    }

    let rows = &table?.rows;
    let values =
        rows.iter().filter_map(|row| row.first_chunk()).map(|[name, old, new]| format!("{name}: {old} -> {new}"));
    Some(shortened(logbus_actions::list(values)))
}

/// Applies ACLs to the services that see only the daemon's credentials. A change to a connector requires Alter on the
/// cluster.
async fn authorize_service(caller: &ClusterContext, change: Option<&ClientChange>) -> ApiResult<()> {
    match change {
        Some(ClientChange::Connector(_)) => caller.authorize_cluster(Operation::Alter).await,
        Some(ClientChange::Subject(_)) => caller.authorize_schema_change().await,
        _ => Ok(()),
    }
}

fn context(caller: &ClusterContext) -> ActionContext {
    ActionContext { cluster: caller.cluster.clone(), role: caller.grants.highest_role() }
}

fn owner(caller: &ClusterContext) -> Owner {
    Owner {
        cluster: caller.managed.config.name.clone(),
        user: caller.identity.user.clone(),
        kafka_user: caller.identity.kafka_user.as_ref().map(|user| user.cache_key()),
    }
}

/// Estimates the memory of a plan, which holds the action's values and about as much as the preview's table.
fn estimate_bytes(request: &Request, table: Option<&Table>) -> usize {
    let cells = table.into_iter().flat_map(|table| table.rows.iter().flatten());
    let request_bytes = serde_json::to_vec(request).map_or(0, |json| json.len());
    request_bytes + cells.map(|cell| cell.len() + size_of::<String>()).sum::<usize>()
}

fn shortened(text: String) -> String {
    match text.char_indices().nth(MAX_AUDIT_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}
