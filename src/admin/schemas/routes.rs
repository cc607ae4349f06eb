//! Serves the built-in registry's API at the daemon's root.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use axum::http::header::CONTENT_TYPE;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};

use crate::access::Identity;
use crate::clusters::{ClusterContext, ManagedCluster};
use crate::{ApiResult, Daemon, Problem};
use logbus_model::acl::ResourceType;
use logbus_registry_server::{self as server, Access, TOPIC};

/// Maximum size of a request body. JSON escapes make it larger than the schema in it.
pub(crate) const BODY_LIMIT: usize = 8 << 20;

/// Returns the cluster that stores the built-in registry.
pub(crate) fn serving_cluster(daemon: &Daemon) -> Option<&Arc<ManagedCluster>> {
    daemon.clusters().iter().find(|cluster| cluster.registry.is_some())
}

/// Returns the kind of access, if a request is for the built-in registry.
pub(crate) fn access(daemon: &Daemon, method: &Method, path: &str) -> Option<Access> {
    serving_cluster(daemon).and_then(|_| server::access(method.as_str(), path))
}

/// Handles a request that matches no route of the daemon itself.
pub(crate) async fn serve(
    State(daemon): State<Daemon>,
    method: Method,
    uri: Uri,
    identity: ApiResult<Identity>,
    body: Result<Bytes, BytesRejection>,
) -> ApiResult<Response> {
    let managed = serving_cluster(&daemon).filter(|_| access(&daemon, &method, uri.path()).is_some());
    let Some((managed, registry)) = managed.and_then(|managed| Some((managed, managed.registry.as_ref()?))) else {
        return Err(Problem::new(StatusCode::NOT_FOUND, 404, "HTTP 404 Not Found"));
    };
    let caller = ClusterContext::new(managed, identity?)?;
    caller.authorize_describe(ResourceType::Topic, TOPIC).await.map_err(explain_denial)?;
    let body = body.map_err(|error| Problem::new(error.status(), error.status().as_u16().into(), error.body_text()))?;
    let request = server::Request {
        method: method.as_str(),
        path: uri.path(),
        query: uri.query().unwrap_or_default(),
        body: &body,
    };
    let response = registry.handle(request, &caller.cluster).await;
    let status = StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    Ok((status, [(CONTENT_TYPE, "application/vnd.schemaregistry.v1+json")], response.body).into_response())
}

/// Names the ACL that reading schemas needs.
pub(crate) fn explain_denial(problem: Problem) -> Problem {
    if problem.status() != StatusCode::FORBIDDEN {
        return problem;
    }
    problem.with_message(format!("reading schemas needs an ACL that allows Describe on the topic {TOPIC}"))
}
