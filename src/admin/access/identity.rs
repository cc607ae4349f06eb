//! The caller of a request.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;

use crate::{ApiResult, ClusterConfig, Problem};
pub use logbus_actions::Role;
use logbus_client::{BoxFuture, Cluster};
use logbus_model::TimestampMs;
use logbus_model::acl::{Operation, ResourceType};

/// The principal of a caller that did not authenticate, on a cluster with ACLs.
pub const ANONYMOUS: &str = "User:ANONYMOUS";

/// An authenticated caller.
#[derive(Clone)]
pub struct Identity {
    /// The user's name, or `None` if the caller did not authenticate.
    pub user: Option<String>,
    /// The changes that the daemon allows.
    pub role: Role,
    /// Whether the daemon returns the content of records.
    pub can_read_records: bool,
    /// Expiry time of the credentials.
    pub expires_at: Option<TimestampMs>,
    /// The caller's Kafka principal. Without one, requests use the daemon's own.
    pub kafka_user: Option<Arc<dyn KafkaUser>>,
}

impl Identity {
    /// Returns the identity of a caller that may do everything that the daemon itself may do.
    pub const fn unrestricted() -> Identity {
        Identity { user: None, role: Role::Admin, can_read_records: true, expires_at: None, kafka_user: None }
    }
}

impl<S: Sync> FromRequestParts<S> for Identity {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> ApiResult<Identity> {
        // Every protected route has an identity. If it is missing, never fall back to the daemon's own permissions.
        let identity = parts.extensions.get::<Arc<Identity>>();
        let identity =
            identity.ok_or_else(|| Problem::internal("internal error: the request was not authenticated"))?;
        Ok(Identity::clone(identity))
    }
}

/// A caller whose requests reach Kafka under their own principal, so that the cluster's ACLs decide.
pub trait KafkaUser: Send + Sync {
    /// Returns a key that is equal only for callers who may share connections and cached data.
    fn cache_key(&self) -> String;

    /// Creates a client that acts as the caller.
    ///
    /// # Errors
    /// Fails if the caller has no credentials for the cluster.
    fn connect(&self, cluster: &ClusterConfig) -> ApiResult<Cluster>;

    /// Returns whether no ACL can restrict the caller, who may then share the daemon's own cached data.
    fn is_unrestricted(&self) -> bool;

    /// Checks that the caller, whose client is given, is authorized for an operation on the cluster resource.
    fn authorize_cluster<'a>(&'a self, client: &'a Cluster, operation: Operation) -> BoxFuture<'a, ApiResult<()>>;

    /// Checks that the caller, whose client is given, is authorized to describe a resource.
    fn authorize_describe<'a>(
        &'a self,
        client: &'a Cluster,
        kind: ResourceType,
        name: &'a str,
    ) -> BoxFuture<'a, ApiResult<()>>;
}
