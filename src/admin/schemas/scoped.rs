//! Applies a caller's grants to the requests and responses of any Schema Registry.

use std::sync::Arc;

use serde_json::{Value, json};
use tokio::time::Instant;

use logbus_client::BoxFuture;
use logbus_grants::{Grants, Resource};
use logbus_http_client::{Failure, Method, Request, Response, percent_encoded};
use logbus_registry::Exchange;
use logbus_registry_server::{self as server, Permit};

/// A registry as a caller with these grants sees it.
pub(super) struct Scoped {
    pub(super) registry: Arc<dyn Exchange>,
    pub(super) grants: Grants,
}

impl Exchange for Scoped {
    fn send<'a>(&'a self, request: &'a Request, deadline: Instant) -> BoxFuture<'a, Result<Response, Failure>> {
        Box::pin(async move {
            let (path, query) = request.path.split_once('?').unwrap_or((&request.path, ""));
            let body = request.body.as_deref().unwrap_or_default().as_bytes();
            let parts = server::Request { method: request.method.as_str(), path, query, body };
            let is_visible = match server::authorize(&self.grants, parts) {
                Err(reason) => return Ok(error(403, 40301, &reason)),
                Ok(Permit::Always) => true,
                Ok(Permit::Filtered) => return self.list(request, deadline).await,
                Ok(Permit::IfUsed(path)) => self.is_used(path, deadline).await?,
                Ok(Permit::IfGuidUsed(path)) => self.is_guid_used(path, deadline).await?,
            };
            if is_visible { self.registry.send(request, deadline).await } else { Ok(not_found()) }
        })
    }
}

impl Scoped {
    /// Fetches a list of subjects or versions, and removes the hidden ones.
    async fn list(&self, request: &Request, deadline: Instant) -> Result<Response, Failure> {
        let mut response = self.registry.send(request, deadline).await?;
        if response.status == 200 {
            let Ok(mut items) = serde_json::from_slice::<Vec<Value>>(&response.body) else {
                return Ok(error(502, 502, "the response of the registry is not a list"));
            };
            items.retain(|item| self.shows(item));
            response.body = Value::from(items).to_string().into_bytes();
        }
        Ok(response)
    }

    fn shows(&self, item: &Value) -> bool {
        item.as_str().or(item["subject"].as_str()).is_some_and(|name| self.grants.show(Resource::Subject(name)))
    }

    /// Returns the items of a list, which has none if it does not exist.
    async fn items(&self, path: String, deadline: Instant) -> Result<Vec<Value>, Failure> {
        let response = self.registry.send(&Request::new(Method::GET, path), deadline).await?;
        match serde_json::from_slice(&response.body) {
            Ok(items) if response.status == 200 => Ok(items),
            _ if response.status == 404 => Ok(Vec::new()),
            _ => {
                let cause = format!("HTTP status {} for the subjects of a schema", response.status);
                Err(Failure::Unreachable(vec![(response.url, cause)]))
            }
        }
    }

    async fn is_used(&self, subjects_path: String, deadline: Instant) -> Result<bool, Failure> {
        Ok(self.items(subjects_path, deadline).await?.iter().any(|subject| self.shows(subject)))
    }

    async fn is_guid_used(&self, ids_path: String, deadline: Instant) -> Result<bool, Failure> {
        for each in self.items(ids_path, deadline).await? {
            let context = percent_encoded(&format!(":{}:", each["context"].as_str().unwrap_or(".")));
            let path = format!("/schemas/ids/{}/subjects?deleted=true&subject={context}", each["id"]);
            if self.is_used(path, deadline).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The response for a schema that does not exist, and for one that is hidden.
fn not_found() -> Response {
    error(404, 40403, "Schema not found, or your grants cover none of its subjects")
}

fn error(status: u16, error_code: i32, message: &str) -> Response {
    let body = json!({"error_code": error_code, "message": message}).to_string().into_bytes();
    Response { url: super::BUILT_IN.to_owned(), status, body, credentials_withheld: false }
}
