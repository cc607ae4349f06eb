//! Quota endpoints for users, client ids and IP addresses.

use axum::Json;
use axum::extract::rejection::{JsonRejection, PathRejection, QueryRejection};
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use super::cluster::{ClusterPath, cluster_id_of, resolve_cluster};
use super::configs::AlterOperation;
use super::resource::{Base, Collection, Resource, ResourcePath};
use super::runner::Runner;
use crate::clusters::Caller;
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_actions::quotas::AlterQuotas;
use logbus_client::Topics;
use logbus_ops::quotas::{self, EntityType, Filter, Part, Quotas};

/// The name of the default entity, which applies to all that have no quota of their own.
const DEFAULT: &str = "<default>";

/// A quota entity filter. An omitted field matches any entity, and `<default>` matches the default entity.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub(crate) struct QuotasQuery {
    #[cfg_attr(test, param(example = "alice"))]
    user: Option<String>,
    client_id: Option<String>,
    ip: Option<String>,
}

/// The type of a quota entity.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum QuotaEntityType {
    User,
    ClientId,
    Ip,
}

/// The quotas of one entity.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ClientQuotasData {
    cluster_id: String,
    /// The entity: one component, or a user and a client id.
    entity: Vec<QuotaEntity>,
    quotas: Vec<QuotaData>,
}

/// A component of a quota entity.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct QuotaEntity {
    entity_type: QuotaEntityType,
    /// The entity name, or null for the default entity.
    #[serde(default)]
    entity_name: Option<String>,
}

/// A quota.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct QuotaData {
    /// `producer_byte_rate`, `consumer_byte_rate`, `request_percentage`, `controller_mutation_rate` or
    /// `connection_creation_rate`.
    name: String,
    value: f64,
}

/// Quota changes to apply atomically.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct AlterQuotasRequest {
    /// The entity: one component, or a user and a client id.
    #[cfg_attr(test, schema(min_items = 1, max_items = 2))]
    entity: Vec<QuotaEntity>,
    data: Vec<AlterQuota>,
    /// Whether to validate the changes without applying them.
    #[serde(default)]
    validate_only: bool,
}

/// A quota change.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct AlterQuota {
    #[cfg_attr(test, schema(min_length = 1))]
    name: String,
    /// `SET` or `DELETE`.
    #[serde(default)]
    operation: AlterOperation,
    /// The new value. Not needed for `DELETE`.
    #[serde(default)]
    value: Option<f64>,
}

impl From<QuotaEntityType> for EntityType {
    fn from(kind: QuotaEntityType) -> EntityType {
        match kind {
            QuotaEntityType::User => EntityType::User,
            QuotaEntityType::ClientId => EntityType::ClientId,
            QuotaEntityType::Ip => EntityType::Ip,
        }
    }
}

impl From<Part> for QuotaEntity {
    fn from(part: Part) -> QuotaEntity {
        let entity_type = match part.kind {
            EntityType::User => QuotaEntityType::User,
            EntityType::ClientId => QuotaEntityType::ClientId,
            EntityType::Ip => QuotaEntityType::Ip,
        };
        QuotaEntity { entity_type, entity_name: part.name }
    }
}

impl QuotasQuery {
    fn filters(self) -> Vec<(EntityType, Filter)> {
        let all = [(EntityType::User, self.user), (EntityType::ClientId, self.client_id), (EntityType::Ip, self.ip)];
        let filter = |name: String| if name == DEFAULT { Filter::Default } else { Filter::Named(name) };
        let given = |(kind, name): (EntityType, Option<String>)| Some((kind, filter(name.filter(|n| !n.is_empty())?)));
        all.into_iter().filter_map(given).collect()
    }
}

impl AlterQuota {
    fn into_change(self) -> ApiResult<(String, Option<f64>)> {
        let bad = |what: &str| Err(Problem::bad_request(format!("{}: {what}", self.name)));
        match (self.operation, self.value) {
            (AlterOperation::Delete, _) => Ok((self.name, None)),
            (AlterOperation::Set, Some(value)) => Ok((self.name, Some(value))),
            (AlterOperation::Set, None) => bad("SET requires a value; use DELETE to remove the quota"),
            (AlterOperation::Append | AlterOperation::Subtract, _) => {
                bad("quotas support only the SET and DELETE operations")
            }
        }
    }
}

/// Rejects a malformed entity. The cluster decides which two types can be combined.
fn validate_entity(entity: &[Part]) -> ApiResult<()> {
    match entity {
        [] => Err(Problem::bad_request("the entity is empty: specify a user, a client id or an IP address")),
        [one, other] if one.kind == other.kind => {
            Err(Problem::bad_request(format!("the entity has two components of type {}", one.kind.name())))
        }
        [_] | [_, _] => Ok(()),
        more => Err(Problem::bad_request(format!(
            "the entity has {} components: specify one, or a user and a client id",
            more.len()
        ))),
    }
}

/// Builds the resource for an entity's quotas, with a URL that filters for the entity.
fn resource(cluster: &ResourcePath, cluster_id: &str, quotas: Quotas) -> Resource<ClientQuotasData> {
    let field = |kind| match kind {
        EntityType::User => "user",
        EntityType::ClientId => "client_id",
        EntityType::Ip => "ip",
    };
    let named: Vec<(&str, &str)> =
        quotas.entity.iter().map(|part| (field(part.kind), part.name.as_deref().unwrap_or(DEFAULT))).collect();
    let link = cluster.join("client-quotas").url_with_query(&named);
    let data = ClientQuotasData {
        cluster_id: cluster_id.to_owned(),
        entity: quotas.entity.into_iter().map(QuotaEntity::from).collect(),
        quotas: quotas.values.into_iter().map(|quota| QuotaData { name: quota.name, value: quota.value }).collect(),
    };
    Resource::with_link("KafkaClientQuotas", link, data)
}

/// Lists client quotas by entity.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/client-quotas", tag = "Quotas", params(ClusterPath, QuotasQuery),
    responses((status = 200, body = Collection<ClientQuotasData>), (status = 400, body = ErrorBody),
        (status = 404, body = ErrorBody))))]
pub(crate) async fn list_quotas(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
    query: Result<Query<QuotasQuery>, QueryRejection>,
) -> ApiResult<Json<Collection<ClientQuotasData>>> {
    let (Path(path), Query(query)) = (path?, query?);
    let (cluster, _) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    let found = quotas::describe(&state.cluster, &query.filters(), false).await?;
    let list = found.into_iter().map(|quotas| resource(&cluster, cluster_id_of(&path), quotas)).collect();
    Ok(Json(Collection::new("KafkaClientQuotasList", &cluster.join("client-quotas"), list)))
}

/// Alters the quotas of one entity. With `validate_only`, only validates the changes.
#[cfg_attr(test, utoipa::path(post, path = "/v3/clusters/{cluster_id}/client-quotas:alter", tag = "Quotas", params(ClusterPath),
    request_body = AlterQuotasRequest,
    responses((status = 204, description = "The quotas were altered, or the changes are valid."), (status = 400, body = ErrorBody),
        (status = 404, body = ErrorBody))))]
pub(crate) async fn alter_quotas(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<ClusterPath>, PathRejection>,
    body: Result<Json<AlterQuotasRequest>, JsonRejection>,
) -> ApiResult<StatusCode> {
    let (Path(path), Json(body)) = (path?, body?);
    let entity: Vec<Part> =
        body.entity.into_iter().map(|part| Part { kind: part.entity_type.into(), name: part.entity_name }).collect();
    validate_entity(&entity)?;
    let changes = body.data.into_iter().map(AlterQuota::into_change).collect::<ApiResult<Vec<_>>>()?;
    resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    runner.run(AlterQuotas { entity, changes }, body.validate_only).await?;
    Ok(StatusCode::NO_CONTENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quota_is_set_or_deleted() {
        let read = |text: &str| serde_json::from_str::<AlterQuota>(text).unwrap().into_change();
        assert_eq!(read(r#"{"name": "a", "value": 1.5}"#), Ok(("a".to_owned(), Some(1.5))));
        assert_eq!(read(r#"{"name": "a", "operation": "DELETE"}"#), Ok(("a".to_owned(), None)));
        assert!(
            read(r#"{"name": "a"}"#).is_err() && read(r#"{"name": "a", "value": 1, "operation": "APPEND"}"#).is_err()
        );
    }

    #[test]
    fn an_entity_has_one_component_or_two_of_different_types() {
        let part = |kind| Part { kind, name: None };
        let user = part(EntityType::User);
        let client = part(EntityType::ClientId);
        assert!(
            validate_entity(std::slice::from_ref(&user)).is_ok()
                && validate_entity(&[user.clone(), client.clone()]).is_ok()
        );
        for bad in [vec![], vec![user.clone(), user.clone()], vec![user, client, part(EntityType::Ip)]] {
            assert!(validate_entity(&bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn filters_match_named_and_default_entities() {
        let query =
            QuotasQuery { user: Some("alice".into()), client_id: Some(DEFAULT.into()), ip: Some(String::new()) };
        let named = (EntityType::User, Filter::Named("alice".into()));
        assert_eq!(query.filters(), [named, (EntityType::ClientId, Filter::Default)]);
    }
}
