//! Endpoints for SCRAM users and their credentials.

use std::fmt;

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::{JsonRejection, PathRejection};
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use super::cluster::{ClusterPath, cluster_id_of, resolve_cluster};
use super::resource::{Base, Collection, Resource, ResourcePath};
use super::runner::Runner;
use crate::clusters::Caller;
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_actions::credentials::{AlterCredential, DeleteUser};
use logbus_client::Topics;
use logbus_model::ScramMechanism;
use logbus_ops::scram::{self, Change, User};

/// Path parameters of a user.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Path))]
pub(crate) struct UserPath {
    /// The cluster id.
    cluster_id: String,
    /// The user name.
    #[cfg_attr(test, param(example = "alice"))]
    user_name: String,
}

/// Path parameters of a credential.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Path))]
pub(crate) struct MechanismPath {
    /// The SCRAM mechanism.
    #[cfg_attr(test, param(inline))]
    mechanism: Mechanism,
}

/// A SCRAM mechanism.
#[derive(Clone, Copy, Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) enum Mechanism {
    #[serde(rename = "SCRAM-SHA-256")]
    Sha256,
    #[serde(rename = "SCRAM-SHA-512")]
    Sha512,
}

impl From<Mechanism> for ScramMechanism {
    fn from(mechanism: Mechanism) -> ScramMechanism {
        match mechanism {
            Mechanism::Sha256 => ScramMechanism::Sha256,
            Mechanism::Sha512 => ScramMechanism::Sha512,
        }
    }
}

/// A user.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct UserData {
    cluster_id: String,
    user_name: String,
    /// The user's SCRAM credentials.
    credentials: Vec<CredentialData>,
}

/// A SCRAM credential, without its secrets.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct CredentialData {
    /// `SCRAM-SHA-256` or `SCRAM-SHA-512`.
    mechanism: &'static str,
    /// The number of hash iterations.
    iterations: i32,
}

/// A password to set.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct SetPasswordRequest {
    #[cfg_attr(test, schema(min_length = 1, format = "password"))]
    password: String,
    /// The number of hash iterations. Higher values make the password harder to guess.
    #[serde(default)]
    #[cfg_attr(test, schema(minimum = 4096, maximum = 16384, default = 4096))]
    iterations: Option<i32>,
}

impl fmt::Debug for SetPasswordRequest {
    /// Omits the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SetPasswordRequest").field("iterations", &self.iterations).finish_non_exhaustive()
    }
}

fn user_path(cluster: &ResourcePath, name: &str) -> ResourcePath {
    cluster.child("users", "user", name)
}

fn resource(cluster: &ResourcePath, cluster_id: &str, user: User) -> ApiResult<Resource<UserData>> {
    let place = user_path(cluster, &user.name);
    let about = format!("cannot describe user {}", user.name);
    let known = user.credentials.map_err(|refusal| Problem::from(refusal.about(about)))?;
    let credential =
        |known: scram::Credential| CredentialData { mechanism: known.mechanism, iterations: known.iterations };
    let data = UserData {
        cluster_id: cluster_id.to_owned(),
        user_name: user.name,
        credentials: known.into_iter().map(credential).collect(),
    };
    Ok(Resource::new("KafkaUser", &place, data))
}

fn user_not_found(name: &str) -> Problem {
    Problem::not_found(format!("User {name} cannot be found."))
}

/// Lists the users that have SCRAM credentials.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/users", tag = "User", params(ClusterPath),
    responses((status = 200, body = Collection<UserData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_users(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
) -> ApiResult<Json<Collection<UserData>>> {
    let Path(path) = path?;
    let (cluster, _) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    let users = scram::describe(&state.cluster, &[]).await?;
    let list =
        users.into_iter().map(|user| resource(&cluster, cluster_id_of(&path), user)).collect::<ApiResult<_>>()?;
    Ok(Json(Collection::new("KafkaUserList", &cluster.join("users"), list)))
}

/// Returns a user.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/users/{user_name}", tag = "User", params(UserPath),
    responses((status = 200, body = Resource<UserData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn get_user(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<UserPath>, PathRejection>,
) -> ApiResult<Json<Resource<UserData>>> {
    let Path(path) = path?;
    let (cluster, _) = resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    let users = scram::describe(&state.cluster, std::slice::from_ref(&path.user_name)).await?;
    let user = users.into_iter().next().ok_or_else(|| user_not_found(&path.user_name))?;
    Ok(Json(resource(&cluster, &path.cluster_id, user)?))
}

/// Deletes all SCRAM credentials of a user.
#[cfg_attr(test, utoipa::path(delete, path = "/v3/clusters/{cluster_id}/users/{user_name}", tag = "User", params(UserPath),
    responses((status = 204, description = "The user's credentials were deleted."), (status = 404, body = ErrorBody))))]
pub(crate) async fn delete_user(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<UserPath>, PathRejection>,
) -> ApiResult<StatusCode> {
    let Path(path) = path?;
    resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    let users = scram::describe(&state.cluster, std::slice::from_ref(&path.user_name)).await?;
    if users.is_empty() {
        return Err(user_not_found(&path.user_name));
    }
    runner.run(DeleteUser(path.user_name), false).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Sets a user's password for one mechanism, creating the user if necessary.
#[cfg_attr(test, utoipa::path(put, path = "/v3/clusters/{cluster_id}/users/{user_name}/credentials/{mechanism}", tag = "User",
    params(UserPath, MechanismPath), request_body = SetPasswordRequest,
    responses((status = 204, description = "The password was set."), (status = 400, body = ErrorBody),
        (status = 404, body = ErrorBody))))]
pub(crate) async fn set_password(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<UserPath>, PathRejection>,
    mechanism: Result<Path<MechanismPath>, PathRejection>,
    body: Result<Json<SetPasswordRequest>, JsonRejection>,
) -> ApiResult<StatusCode> {
    let (Path(path), Path(MechanismPath { mechanism }), Json(body)) = (path?, mechanism?, body?);
    let action = AlterCredential::set(path.user_name, mechanism.into(), body.iterations, body.password)?;
    resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    runner.run(action, false).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Deletes a user's credential for one mechanism.
#[cfg_attr(test, utoipa::path(delete, path = "/v3/clusters/{cluster_id}/users/{user_name}/credentials/{mechanism}", tag = "User",
    params(UserPath, MechanismPath),
    responses((status = 204, description = "The credential was deleted."),
        (status = 404, body = ErrorBody))))]
pub(crate) async fn delete_password(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<UserPath>, PathRejection>,
    mechanism: Result<Path<MechanismPath>, PathRejection>,
) -> ApiResult<StatusCode> {
    let (Path(path), Path(MechanismPath { mechanism })) = (path?, mechanism?);
    resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    runner.run(AlterCredential(path.user_name, Change::Delete(mechanism.into())), false).await?;
    Ok(StatusCode::NO_CONTENT)
}
