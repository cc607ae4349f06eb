//! The subjects of a cluster's Schema Registry, with their versions and diffs.

use axum::Json;
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::clusters::{Caller, ClusterContext};
use crate::schemas::routes::explain_denial;
use crate::{ApiResult, Problem};
use logbus_model::acl::ResourceType;
use logbus_registry::compare::compare;
use logbus_registry::{Registered, RegistryClient, Setting, pretty};

async fn registry(state: &ClusterContext) -> ApiResult<RegistryClient> {
    state.authorize_describe(ResourceType::Topic, logbus_registry_server::TOPIC).await.map_err(explain_denial)?;
    state.registry()?.ok_or_else(|| Problem::not_found("this cluster has no Schema Registry"))
}

pub(super) async fn list_subjects(Caller(state): Caller) -> ApiResult<Json<Value>> {
    let registry = registry(&state).await?;
    let latest = registry.latest_versions(&registry.subjects(false).await?).await?;
    let row = |each: &Registered| json!({"subject": each.subject, "version": each.version, "id": each.id, "type": each.definition.schema_type});
    let compatibility = registry.setting(Setting::Compatibility, None).await?;
    Ok(Json(json!({"rows": latest.iter().map(row).collect::<Vec<_>>(), "compatibility": compatibility})))
}

/// Lists only the names, which takes one request to the registry instead of one for each subject.
pub(super) async fn list_subject_names(Caller(state): Caller) -> ApiResult<Json<Vec<String>>> {
    Ok(Json(registry(&state).await?.subjects(false).await?))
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
    let (shown, versions) = (registry.version(&name, version).await?, registry.version_numbers(&name, false).await?);
    let against = against.or_else(|| versions.iter().copied().filter(|number| *number < shown.version).max());
    let comparison = match against {
        Some(number) => {
            let old = registry.version(&name, Some(number)).await?;
            // A schema that cannot be parsed can still be shown.
            let compared = compare(&registry, &old.definition, &shown.definition).await;
            Some(compared.map_or_else(|error| json!({"error": error.to_string()}), |comparison| json!(comparison)))
        }
        None => None,
    };
    Ok(Json(json!({
        "version": shown.version,
        "id": shown.id,
        "type": shown.definition.schema_type,
        "text": pretty(&shown.definition),
        "references": shown.definition.references,
        "versions": versions,
        "compatibility": registry.effective_setting(Setting::Compatibility, &name).await?,
        "against": against,
        "comparison": comparison,
    })))
}
