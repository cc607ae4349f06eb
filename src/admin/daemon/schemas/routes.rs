//! Serves the built-in registry's API at the daemon's root.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use axum::http::header::CONTENT_TYPE;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use tokio::time::Instant;

use crate::access::Identity;
use crate::clusters::{ClusterContext, ManagedCluster};
use crate::{ApiResult, Daemon, Problem};
use logbus_http_client::Request;
use logbus_model::acl::ResourceType;
use logbus_registry::RegistryError;
use logbus_registry_server::{self as server, Access, TOPIC};

/// Maximum size of a request body. JSON escapes make it larger than the schema in it.
pub(crate) const BODY_LIMIT: usize = 8 << 20;

/// Time for the requests that authorize and serve one of a caller with scoped grants.
const TIMEOUT: Duration = Duration::from_secs(25);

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
    let (status, body) = if caller.grants.is_uniform() {
        let query = uri.query().unwrap_or_default();
        let request = server::Request { method: method.as_str(), path: uri.path(), query, body: &body };
        let response = registry.handle(request, caller.unscoped_client()).await;
        (response.status, response.body)
    } else {
        let mut request = Request::new(method, uri.path_and_query().map(ToString::to_string).unwrap_or_default());
        request.body = Some(String::from_utf8(body.into()).map_err(|_| Problem::bad_request("the body is not UTF-8"))?);
        let sent = caller.scoped(caller.in_process(registry)).send(&request, Instant::now() + TIMEOUT).await;
        sent.map(|response| (response.status, response.body)).map_err(RegistryError::from)?
    };
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    Ok((status, [(CONTENT_TYPE, "application/vnd.schemaregistry.v1+json")], body).into_response())
}

/// Names the ACL that reading schemas needs.
pub(crate) fn explain_denial(problem: Problem) -> Problem {
    if problem.status() != StatusCode::FORBIDDEN {
        return problem;
    }
    problem.with_message(format!("reading schemas needs an ACL that allows Describe on the topic {TOPIC}"))
}
