//! The Schema Registry of a cluster: the built-in one, or a client for another.

pub(crate) mod routes;
mod scoped;

use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::time::{Instant, timeout_at};

use self::scoped::Scoped;
use crate::clusters::ClusterContext;
use crate::{ApiResult, Problem};
use axum::http::StatusCode;
use logbus_client::{BoxFuture, Cluster, Guard};
use logbus_http_client::{Failure, Request, Response};
use logbus_model::acl::ResourceType;
use logbus_records::{Decoder, Format, FormatRules, Mask};
use logbus_registry::{Exchange, RegistryClient, RegistryError};
use logbus_registry_server::{self as server, Registry};

/// The name of the built-in registry in errors.
const BUILT_IN: &str = "this daemon";

/// Maximum size of a decoded key or value. A request holds several copies of it while it is masked and sent.
const MAX_DECODED_BYTES: usize = 8 << 20;

/// Passes a client's requests to the built-in registry.
struct InProcess {
    registry: Registry,
    /// The caller's client, which makes the changes.
    writer: Cluster,
    /// The runtime that owns the registry's connections. A decoder waits for responses on another one.
    runtime: Handle,
}

impl Exchange for InProcess {
    fn send<'a>(&'a self, request: &'a Request, deadline: Instant) -> BoxFuture<'a, Result<Response, Failure>> {
        let registry = self.registry.clone();
        let writer = self.writer.clone();
        let method = request.method.clone();
        let target = request.path.clone();
        let body = request.body.clone().unwrap_or_default();
        let handled = logbus_tasks::spawn_on(&self.runtime, async move {
            let (path, query) = target.split_once('?').unwrap_or((&target, ""));
            registry
                .handle(server::Request { method: method.as_str(), path, query, body: body.as_bytes() }, &writer)
                .await
        });
        Box::pin(async move {
            let Ok(Ok(server::Response { status, body })) = timeout_at(deadline, handled).await else {
                let error =
                    logbus_http_client::ServerError::NoResponse("its topic could not be read in time".to_owned());
                return Err(Failure::Unreachable(vec![(BUILT_IN.to_owned(), error)]));
            };
            Ok(Response { url: BUILT_IN.to_owned(), status, body, credentials_withheld: false })
        })
    }
}

impl ClusterContext {
    /// Returns a client for the configured registry, or else for the built-in one if the daemon serves it.
    pub(crate) fn registry(&self) -> ApiResult<Option<RegistryClient>> {
        Ok(self.unscoped_registry()?.map(|client| client.map_exchange(|exchange| self.scoped(exchange))))
    }

    /// Returns whether a subject exists, even if the caller's grants hide it.
    pub(crate) async fn has_subject(&self, subject: &str) -> ApiResult<bool> {
        let Some(registry) = self.unscoped_registry()? else { return Ok(false) };
        Ok(registry.latest(subject).await?.is_some())
    }

    /// Applies the caller's grants to a registry.
    fn scoped(&self, registry: Arc<dyn Exchange>) -> Arc<dyn Exchange> {
        if self.grants.is_uniform() { registry } else { Arc::new(Scoped { registry, grants: self.grants.clone() }) }
    }

    fn in_process(&self, registry: &Registry) -> Arc<dyn Exchange> {
        let writer = self.unscoped_client().clone();
        Arc::new(InProcess { registry: registry.clone(), writer, runtime: Handle::current() })
    }

    fn unscoped_registry(&self) -> ApiResult<Option<RegistryClient>> {
        if let Some(external) = self.managed.external_registry.read().clone()? {
            return Ok(Some(external));
        }
        // The writer enforces the profile's restrictions.
        let built_in = |registry| RegistryClient::new(self.in_process(registry), Guard::default());
        Ok(self.managed.registry.as_ref().map(built_in))
    }

    /// Checks that the caller's principal may change schemas. An external registry sees only the daemon's credentials,
    /// so the ACLs on the built-in registry's topic apply to it too.
    pub(crate) async fn authorize_schema_change(&self) -> ApiResult<()> {
        self.authorize_describe(ResourceType::Topic, server::TOPIC).await.map_err(routes::explain_denial)?;
        // The built-in registry writes with the caller's client.
        if self.identity.kafka_user.is_none() || matches!(*self.managed.external_registry.read(), Ok(None)) {
            return Ok(());
        }
        let denial = format!("changing schemas needs an ACL that allows Write on the topic {}", server::TOPIC);
        self.authorize_write(server::TOPIC).await.map_err(|problem| match problem.status() {
            StatusCode::FORBIDDEN => problem.with_message(denial),
            _ => problem,
        })
    }

    /// Returns the decoder for the records that this caller reads.
    pub(crate) fn decoder(&self) -> ApiResult<Arc<Decoder>> {
        self.decoder_with([None, None])
    }

    /// Like [`ClusterContext::decoder`], with the parameters `key_format` and `value_format` of a request.
    pub(crate) fn decoder_with(&self, [key, value]: [Option<&str>; 2]) -> ApiResult<Arc<Decoder>> {
        let parse = |name: Option<&str>| {
            name.filter(|name| !name.is_empty()).map(str::parse::<Format>).transpose().map_err(Problem::bad_request)
        };
        let properties = &self.managed.config.properties;
        // Whoever may read a record may use its schema, under whichever subject that is registered.
        let decoder = Decoder::new(self.unscoped_registry()?)
            .with_mask(Mask::try_from_properties(properties).map_err(Problem::internal)?)
            .with_formats(FormatRules::both_from_properties(properties).map_err(Problem::internal)?)
            .with_chosen_formats([parse(key)?, parse(value)?])
            .with_max_decoded_bytes(MAX_DECODED_BYTES);
        Ok(Arc::new(decoder))
    }
}

impl From<RegistryError> for Problem {
    fn from(error: RegistryError) -> Problem {
        let message = error.to_string();
        match error {
            RegistryError::Client(error) => error.into(),
            RegistryError::Denied { .. } => Problem::forbidden(message),
            _ if error.is_unavailable() => Problem::new(StatusCode::SERVICE_UNAVAILABLE, 50301, message),
            _ if error.is_not_found() => Problem::not_found(message),
            RegistryError::Invalid(_) | RegistryError::Refused { .. } => Problem::bad_request(message),
            _ => Problem::internal(message),
        }
    }
}
