//! Applies a caller's grants to the requests and responses of any Schema Registry.

use std::sync::Arc;

use serde::de::DeserializeOwned;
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
                Ok(Permit::IfNoHiddenTarget(subject, privilege)) => {
                    let target = self.alias_target(&subject, deadline).await?;
                    if target.is_some_and(|target| !self.grants.allow(privilege, Resource::Subject(&target))) {
                        let reason =
                            format!("your grants do not allow this on the subject that {subject} is an alias for");
                        return Ok(error(403, 40301, &reason));
                    }
                    true
                }
                Ok(Permit::Filtered) => return self.list(request, deadline).await,
                Ok(Permit::IfUsed(path)) => self.is_used(path, deadline).await?,
                Ok(Permit::IfGuidUsed(path)) => self.is_guid_used(path, deadline).await?,
            };
            if is_visible {
                self.registry.send(request, deadline).await.map(|r| self.redact_error(r))
            } else {
                Ok(not_found())
            }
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

    /// Cuts an error message at the first subject that is hidden.
    fn redact_error(&self, response: Response) -> Response {
        let body: Value = if response.status < 400 {
            Value::Null
        } else {
            serde_json::from_slice(&response.body).unwrap_or_default()
        };
        let message = body["message"].as_str().unwrap_or_default();
        let is_hidden = |(at, start): &(usize, &str)| {
            let name = message[at + start.len()..].split('\'').next().unwrap_or_default();
            !self.grants.show(Resource::Subject(name))
        };
        let Some((at, _)) = message.match_indices("subject '").find(is_hidden) else { return response };
        let message = format!("{}a subject that your grants do not cover", &message[..at]);
        Response {
            body: json!({"error_code": body["error_code"], "message": message}).to_string().into_bytes(),
            ..response
        }
    }

    /// Returns the JSON at a path, or the default if there is none. `what` names it in an error.
    async fn get<T: DeserializeOwned + Default>(
        &self,
        what: &str,
        path: String,
        deadline: Instant,
    ) -> Result<T, Failure> {
        let response = self.registry.send(&Request::new(Method::GET, path), deadline).await?;
        match serde_json::from_slice(&response.body) {
            Ok(found) if response.status == 200 => Ok(found),
            _ if response.status == 404 => Ok(T::default()),
            _ => Err(Failure::Unreachable(vec![(
                response.url,
                logbus_http_client::ServerError::NoResponse(format!("HTTP status {} for {what}", response.status)),
            )])),
        }
    }

    async fn alias_target(&self, subject: &str, deadline: Instant) -> Result<Option<String>, Failure> {
        let config =
            self.get("the config of a subject", format!("/config/{}", percent_encoded(subject)), deadline).await?;
        Ok(server::alias_target(subject, &config))
    }

    async fn items(&self, path: String, deadline: Instant) -> Result<Vec<Value>, Failure> {
        self.get("the subjects of a schema", path, deadline).await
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
