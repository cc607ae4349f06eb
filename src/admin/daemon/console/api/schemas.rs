//! The subjects of a cluster's Schema Registry, with their versions and diffs.

use axum::extract::rejection::{JsonRejection, PathRejection, QueryRejection};
use axum::extract::{Path, Query};
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::access::audit::AuditNote;
use crate::actions::editors::NewSchema;
use crate::clusters::{Caller, ClusterContext};
use crate::schemas::routes::explain_denial;
use crate::{ApiResult, Problem};
use logbus_model::acl::ResourceType;
use logbus_records::Part;
use logbus_registry::check::rejections;
use logbus_registry::compare::compare;
use logbus_registry::{Definition, Registered, RegistryClient, Setting, pretty};

async fn registry(state: &ClusterContext) -> ApiResult<RegistryClient> {
    state.authorize_describe(ResourceType::Topic, logbus_registry_server::TOPIC).await.map_err(explain_denial)?;
    state.registry()?.ok_or_else(|| Problem::not_found("this cluster has no Schema Registry"))
}

pub(super) async fn list_subjects(Caller(state): Caller) -> ApiResult<Json<Value>> {
    let registry = registry(&state).await?;
    let (subjects, shortfalls) = registry.list_subjects(false).await?.into_parts();
    let latest = registry.latest_versions(&subjects).await?;
    let row = |each: &Registered| json!({"subject": each.subject, "version": each.version, "id": each.id, "type": each.definition.schema_type});
    let compatibility = registry.setting(Setting::Compatibility, None).await?;

    let rows = Vec::from_iter(latest.iter().map(row));
    let missing = Vec::from_iter(shortfalls.iter().map(|shortfall| &shortfall.fact));
    Ok(Json(json!({"rows": rows, "compatibility": compatibility, "missing": missing})))
}

/// Lists only the names, which takes one request to the registry instead of one for each subject.
pub(super) async fn list_subject_names(Caller(state): Caller) -> ApiResult<Json<Vec<String>>> {
    Ok(Json(registry(&state).await?.subjects(false).await?))
}

/// Lists the subjects of which all versions are soft-deleted.
pub(super) async fn list_deleted_subjects(Caller(state): Caller) -> ApiResult<Json<Vec<String>>> {
    let registry = registry(&state).await?;
    let mut all = registry.subjects(true).await?;
    let live = registry.subjects(false).await?;
    all.retain(|subject| live.binary_search(subject).is_err());
    Ok(Json(all))
}

/// Checks a schema as registering it would, and compares it with the subject's latest version.
pub(super) async fn check_schema(caller: ApiResult<Caller>, body: Result<Json<NewSchema>, JsonRejection>) -> Response {
    let checked = async { check(&registry(&caller?.0).await?, &body?.0).await };
    (Extension(AuditNote::Preview), checked.await.map(Json)).into_response()
}

async fn check(registry: &RegistryClient, new: &NewSchema) -> ApiResult<Value> {
    let subject = &new.subject;
    let mut definition = new.definition();
    definition.pin_references(registry).await?;
    let existing = registry.lookup(subject, &definition, new.normalize).await?;
    let reasons = if existing.is_some() { None } else { rejections(registry, subject, &definition, None).await? };
    let latest = registry.latest(subject).await?;
    let (compatibility, comparison) = match &latest {
        Some(latest) => (
            Some(registry.effective_setting(Setting::Compatibility, subject).await?),
            Some(comparison(registry, &latest.definition, &definition).await),
        ),
        None => (None, None),
    };
    Ok(json!({
        "existing_version": existing.map(|found| found.version),
        "reasons": reasons.unwrap_or_default(),
        "latest_version": latest.map(|found| found.version),
        "compatibility": compatibility,
        "comparison": comparison,
    }))
}

/// Compares two schemas. One that cannot be parsed can still be shown, so that is not an error.
async fn comparison(registry: &RegistryClient, old: &Definition, new: &Definition) -> Value {
    compare(registry, old, new)
        .await
        .map_or_else(|error| json!({"error": error.to_string()}), |compared| json!(compared))
}

#[derive(Deserialize)]
pub(super) struct TopicPath {
    topic: String,
}

/// Returns an example of a topic's key and value. A part without a schema is null.
pub(super) async fn get_example(
    Caller(state): Caller,
    path: Result<Path<TopicPath>, PathRejection>,
) -> ApiResult<Json<Value>> {
    let Path(TopicPath { topic }) = path?;
    if state.registry()?.is_none() {
        return Ok(Json(json!({"key": null, "value": null})));
    }

    let registry = registry(&state).await?;
    let key = example(&registry, &Part::Key.subject(&topic)).await?;
    let value = example(&registry, &Part::Value.subject(&topic)).await?;
    Ok(Json(json!({"key": key, "value": value})))
}

/// Describes the schema with which the `produce` action encodes, with its example or the reason why it has none.
async fn example(registry: &RegistryClient, subject: &str) -> ApiResult<Option<Value>> {
    let Some(latest) = registry.latest(subject).await? else { return Ok(None) };
    let schema = registry.parse(&latest.definition).await?;
    // The example is sent as text, because JavaScript would round large numbers.
    let example = logbus_tasks::spawn_blocking(move || schema.example(&[0]).map(|value| format!("{value:#}")))
        .await
        .map_err(|error| super::unavailable(format!("cannot build an example: {error}")))?;

    Ok(Some(json!({
        "subject": subject,
        "version": latest.version,
        "type": latest.definition.schema_type,
        "schema": pretty(&latest.definition),
        "example": example.as_ref().ok(),
        "error": example.as_ref().err().map(ToString::to_string),
    })))
}

#[derive(Deserialize)]
pub(super) struct SubjectQuery {
    name: String,
    /// The version to show. Defaults to the latest.
    version: Option<i32>,
    /// The version to compare it with. Defaults to the one before.
    against: Option<i32>,
}

pub(super) async fn get_subject(
    Caller(state): Caller,
    query: Result<Query<SubjectQuery>, QueryRejection>,
) -> ApiResult<Json<Value>> {
    let (Query(SubjectQuery { name, version, against }), registry) = (query?, registry(&state).await?);
    let shown = registry.version(&name, version).await?;
    let versions = registry.version_numbers(&name, false).await?;
    let against = against.or_else(|| versions.iter().copied().filter(|number| *number < shown.version).max());
    let comparison = match against {
        Some(number) => {
            let old = registry.version(&name, Some(number)).await?;
            Some(comparison(&registry, &old.definition, &shown.definition).await)
        }
        None => None,
    };
    let mut deleted_versions = registry.version_numbers(&name, true).await?;
    deleted_versions.retain(|number| !versions.contains(number));
    Ok(Json(json!({
        "version": shown.version,
        "id": shown.id,
        "type": shown.definition.schema_type,
        "text": pretty(&shown.definition),
        "references": shown.definition.references,
        "versions": versions,
        "deleted_versions": deleted_versions,
        "compatibility": registry.effective_setting(Setting::Compatibility, &name).await?,
        "against": against,
        "comparison": comparison,
    })))
}
