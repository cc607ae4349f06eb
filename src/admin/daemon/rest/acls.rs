//! ACL endpoints, compatible with Confluent's REST API.

use axum::Json;
use axum::extract::rejection::{JsonRejection, PathRejection, QueryRejection};
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::response::IntoResponse;
use serde::{Deserialize, Serialize};

use super::cluster::{ClusterPath, cluster_id_of, resolve_cluster};
use super::resource::{Base, Collection, Resource, ResourcePath};
use super::runner::Runner;
use crate::clusters::Caller;
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_actions::acls::{AclChange, ChangeAcls};
use logbus_client::Topics;
use logbus_model::acl::{Operation, PatternType, Permission, ResourceType};
use logbus_ops::acls::{self, Acl, Entry, Filter, Pattern};
use logbus_ops::cluster::Side;

/// Maximum number of ACLs in one request. Each becomes a metadata record.
const MAX_ACLS_PER_REQUEST: usize = 1_000;

/// Defines API enums that mirror the model's, so that the OpenAPI document lists their values.
macro_rules! words {
    ($($(#[$doc:meta])* $name:ident of $model:ident { $($word:ident),* })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Deserialize)]
        #[cfg_attr(test, derive(utoipa::ToSchema))]
        #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
        pub(crate) enum $name { $($word),* }

        impl From<$name> for $model {
            fn from(word: $name) -> $model {
                match word { $($name::$word => $model::$word),* }
            }
        }
    )*};
}

words! {
    /// The resource type of an ACL.
    AclResourceType of ResourceType { Any, Topic, Group, Cluster, TransactionalId, DelegationToken, User }
    /// How the resource name is matched. `ANY` and `MATCH` are only valid in filters: `MATCH` finds every ACL that
    /// applies to a name.
    AclPatternType of PatternType { Any, Match, Literal, Prefixed }
    /// The operation that an ACL allows or denies.
    AclOperation of Operation {
        Any, All, Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs,
        IdempotentWrite, CreateTokens, DescribeTokens, TwoPhaseCommit
    }
    /// Whether an ACL allows or denies the operation.
    AclPermission of Permission { Any, Deny, Allow }
}

/// An ACL.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct AclData {
    cluster_id: String,
    #[cfg_attr(test, schema(value_type = AclResourceType))]
    resource_type: ResourceType,
    resource_name: String,
    #[cfg_attr(test, schema(value_type = AclPatternType))]
    pattern_type: PatternType,
    /// The principal, such as `User:alice`.
    principal: String,
    /// An IP address or a network, or `*` for all hosts.
    host: String,
    #[cfg_attr(test, schema(value_type = AclOperation))]
    operation: Operation,
    #[cfg_attr(test, schema(value_type = AclPermission))]
    permission: Permission,
}

/// The deleted ACLs.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct DeleteAclsResponse {
    data: Vec<Resource<AclData>>,
}

/// An ACL to create.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct CreateAclRequest {
    resource_type: AclResourceType,
    /// The resource name: `kafka-cluster` for the cluster, or `*` for all resources of the type.
    #[cfg_attr(test, schema(min_length = 1))]
    resource_name: String,
    pattern_type: AclPatternType,
    /// The principal, such as `User:alice`. `User:*` matches all users.
    #[cfg_attr(test, schema(pattern = "^.+:.*$"))]
    principal: String,
    /// An IP address or a network, or `*` for all hosts.
    #[cfg_attr(test, schema(min_length = 1))]
    host: String,
    operation: AclOperation,
    permission: AclPermission,
}

/// ACLs to create.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct CreateAclsRequest {
    #[cfg_attr(test, schema(max_items = 1000))]
    data: Vec<CreateAclRequest>,
}

/// An ACL filter. An omitted field matches any value.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub(crate) struct AclsQuery {
    #[cfg_attr(test, param(inline))]
    resource_type: Option<AclResourceType>,
    #[cfg_attr(test, param(inline))]
    pattern_type: Option<AclPatternType>,
    #[cfg_attr(test, param(inline))]
    operation: Option<AclOperation>,
    #[cfg_attr(test, param(inline))]
    permission: Option<AclPermission>,
}

/// A filter for the ACLs to delete. All four fields are required.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub(crate) struct DeleteAclsQuery {
    #[cfg_attr(test, param(inline))]
    resource_type: AclResourceType,
    #[cfg_attr(test, param(inline))]
    pattern_type: AclPatternType,
    #[cfg_attr(test, param(inline))]
    operation: AclOperation,
    #[cfg_attr(test, param(inline))]
    permission: AclPermission,
}

/// The name fields of an ACL filter. An omitted field matches any value, and so does an empty one in a search.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub(crate) struct AclNamesQuery {
    resource_name: Option<String>,
    /// The principal, such as `User:alice`.
    principal: Option<String>,
    host: Option<String>,
}

impl AclNamesQuery {
    /// Refuses an empty field. It is probably an unset variable, and would widen a deletion to everyone's ACLs.
    fn check_not_empty(&self) -> ApiResult<()> {
        let fields = [("resource_name", &self.resource_name), ("principal", &self.principal), ("host", &self.host)];
        match fields.into_iter().find(|(_, value)| value.as_deref() == Some("")) {
            Some((name, _)) => Err(Problem::bad_request(format!("`{name}` is empty: omit it to match every ACL"))),
            None => Ok(()),
        }
    }

    fn add_to(self, filter: Filter) -> Filter {
        let given = |name: Option<String>| name.filter(|name| !name.is_empty());
        let name = given(self.resource_name);
        let principal = given(self.principal);
        let host = given(self.host);
        Filter { name, principal, host, ..filter }
    }
}

impl From<AclsQuery> for Filter {
    fn from(query: AclsQuery) -> Filter {
        Filter {
            kind: query.resource_type.map_or(ResourceType::Any, Into::into),
            pattern: query.pattern_type.map_or(PatternType::Any, Into::into),
            operation: query.operation.map_or(Operation::Any, Into::into),
            permission: query.permission.map_or(Permission::Any, Into::into),
            ..Filter::default()
        }
    }
}

impl From<DeleteAclsQuery> for Filter {
    fn from(query: DeleteAclsQuery) -> Filter {
        Filter {
            kind: query.resource_type.into(),
            pattern: query.pattern_type.into(),
            operation: query.operation.into(),
            permission: query.permission.into(),
            ..Filter::default()
        }
    }
}

impl CreateAclRequest {
    /// Converts the request to an ACL, rejecting values that are only valid in filters.
    fn into_acl(self) -> ApiResult<Acl> {
        let pattern =
            Pattern { kind: self.resource_type.into(), name: self.resource_name, pattern: self.pattern_type.into() };
        let entry = Entry {
            principal: self.principal,
            host: self.host,
            operation: self.operation.into(),
            permission: self.permission.into(),
        };
        let checks = [
            ("resource_type", pattern.kind == ResourceType::Any, "ANY"),
            ("pattern_type", pattern.pattern == PatternType::Any, "ANY"),
            ("pattern_type", pattern.pattern == PatternType::Match, "MATCH"),
            ("operation", entry.operation == Operation::Any, "ANY"),
            ("permission", entry.permission == Permission::Any, "ANY"),
        ];
        if let Some((field, _, word)) = checks.into_iter().find(|(_, is_invalid, _)| *is_invalid) {
            return Err(Problem::bad_request(format!("{field} cannot be {word}, which is only valid in a filter")));
        }
        pattern.kind.check(entry.operation).map_err(Problem::bad_request)?;
        Ok(Acl { pattern, entry })
    }
}

/// Returns a URL whose filter matches only this ACL.
fn link(cluster: &ResourcePath, acl: &Acl) -> String {
    cluster.join("acls").url_with_query(&[
        ("resource_type", acl.pattern.kind.name()),
        ("resource_name", &acl.pattern.name),
        ("pattern_type", acl.pattern.pattern.name()),
        ("principal", &acl.entry.principal),
        ("host", &acl.entry.host),
        ("operation", acl.entry.operation.name()),
        ("permission", acl.entry.permission.name()),
    ])
}

fn resource(cluster: &ResourcePath, cluster_id: &str, acl: Acl) -> Resource<AclData> {
    let link = link(cluster, &acl);
    let data = AclData {
        cluster_id: cluster_id.to_owned(),
        resource_type: acl.pattern.kind,
        resource_name: acl.pattern.name,
        pattern_type: acl.pattern.pattern,
        principal: acl.entry.principal,
        host: acl.entry.host,
        operation: acl.entry.operation,
        permission: acl.entry.permission,
    };
    Resource::with_link("KafkaAcl", link, data)
}

/// Lists the ACLs that match a filter.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/acls", tag = "ACL", params(ClusterPath, AclsQuery, AclNamesQuery),
    responses((status = 200, body = Collection<AclData>), (status = 400, body = ErrorBody),
        (status = 404, body = ErrorBody))))]
pub(crate) async fn list_acls(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
    query: Result<Query<AclsQuery>, QueryRejection>,
    names: Result<Query<AclNamesQuery>, QueryRejection>,
) -> ApiResult<Json<Collection<AclData>>> {
    let (Path(path), Query(query), Query(names)) = (path?, query?, names?);
    let (cluster, _) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    let found = acls::list(&state.cluster, Side::Brokers, &names.add_to(query.into())).await?;
    let list = found.into_iter().map(|acl| resource(&cluster, cluster_id_of(&path), acl)).collect();
    Ok(Json(Collection::new("KafkaAclList", &cluster.join("acls"), list)))
}

/// Creates an ACL.
#[cfg_attr(test, utoipa::path(post, path = "/v3/clusters/{cluster_id}/acls", tag = "ACL", params(ClusterPath),
    request_body = CreateAclRequest,
    responses((status = 201, description = "The ACL was created. `Location` has its URL."), (status = 400, body = ErrorBody),
        (status = 404, body = ErrorBody))))]
pub(crate) async fn create_acl(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<ClusterPath>, PathRejection>,
    body: Result<Json<CreateAclRequest>, JsonRejection>,
) -> ApiResult<impl IntoResponse> {
    let (Path(path), Json(body)) = (path?, body?);
    let requested = body.into_acl()?;
    let (cluster, _) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    runner.run(ChangeAcls(AclChange::Create(vec![requested.clone()]), Side::Brokers), false).await?;
    Ok((StatusCode::CREATED, [(LOCATION, link(&cluster, &requested))]))
}

/// Creates several ACLs. If one is rejected, the others may still be created. The request is safe to retry.
#[cfg_attr(test, utoipa::path(post, path = "/v3/clusters/{cluster_id}/acls:batch", tag = "ACL", params(ClusterPath),
    request_body = CreateAclsRequest,
    responses((status = 201, description = "The ACLs were created."), (status = 400, body = ErrorBody),
        (status = 404, body = ErrorBody))))]
pub(crate) async fn create_acls(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<ClusterPath>, PathRejection>,
    body: Result<Json<CreateAclsRequest>, JsonRejection>,
) -> ApiResult<StatusCode> {
    let (Path(path), Json(body)) = (path?, body?);
    if body.data.len() > MAX_ACLS_PER_REQUEST {
        return Err(Problem::bad_request(format!(
            "the request has {} ACLs: send at most {MAX_ACLS_PER_REQUEST} at a time",
            body.data.len()
        )));
    }
    let requested = body.data.into_iter().map(CreateAclRequest::into_acl).collect::<ApiResult<Vec<_>>>()?;
    resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    if !requested.is_empty() {
        runner.run(ChangeAcls(AclChange::Create(requested), Side::Brokers), false).await?;
    }
    Ok(StatusCode::CREATED)
}

/// Deletes the ACLs that match a filter, and returns them.
#[cfg_attr(test, utoipa::path(delete, path = "/v3/clusters/{cluster_id}/acls", tag = "ACL",
    params(ClusterPath, DeleteAclsQuery, AclNamesQuery),
    responses((status = 200, body = DeleteAclsResponse), (status = 400, body = ErrorBody),
        (status = 404, body = ErrorBody))))]
pub(crate) async fn delete_acls(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<ClusterPath>, PathRejection>,
    query: Result<Query<DeleteAclsQuery>, QueryRejection>,
    names: Result<Query<AclNamesQuery>, QueryRejection>,
) -> ApiResult<Json<DeleteAclsResponse>> {
    let (Path(path), Query(query), Query(names)) = (path?, query?, names?);
    names.check_not_empty()?;
    let (cluster, _) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    let (_, data) =
        runner.run(ChangeAcls(AclChange::Delete(vec![names.add_to(query.into())]), Side::Brokers), false).await?;
    Ok(Json(DeleteAclsResponse {
        data: data.into_iter().map(|acl| resource(&cluster, cluster_id_of(&path), acl)).collect(),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(changed: (&str, &str)) -> ApiResult<Acl> {
        let mut body = serde_json::json!({
            "resource_type": "TOPIC", "resource_name": "orders", "pattern_type": "LITERAL", "principal": "User:alice",
            "host": "*", "operation": "READ", "permission": "ALLOW"
        });
        body[changed.0] = changed.1.into();
        serde_json::from_value::<CreateAclRequest>(body).unwrap().into_acl()
    }

    #[test]
    fn rejects_values_that_are_only_valid_in_filters() {
        assert_eq!(read(("host", "10.0.0.1")).unwrap().entry.host, "10.0.0.1");
        for (field, word) in [
            ("resource_type", "ANY"),
            ("pattern_type", "MATCH"),
            ("pattern_type", "ANY"),
            ("operation", "ANY"),
            ("permission", "ANY"),
        ] {
            let message = read((field, word)).unwrap_err().into_message();
            assert_eq!(message, format!("{field} cannot be {word}, which is only valid in a filter"));
        }
        let message = read(("resource_type", "CLUSTER")).unwrap_err().into_message();
        assert!(message.starts_with("a cluster does not support the operation read; choose from all, "), "{message}");
    }
}
