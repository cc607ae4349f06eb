//! The caller of a request.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;

use super::{ClusterGrant, Login};
use crate::{ApiResult, ClusterConfig, Problem};
use logbus_client::{BoxFuture, Cluster};
use logbus_grants::{Grant, Grants, Role};
use logbus_model::TimestampMs;
use logbus_model::acl::{Operation, ResourceType};

/// The principal of a caller that did not authenticate, on a cluster with ACLs.
pub(crate) const ANONYMOUS: &str = "User:ANONYMOUS";

/// An authenticated caller.
#[derive(Clone)]
pub struct Identity {
    /// The user's name, or `None` if the caller did not authenticate.
    pub user: Option<String>,
    /// What the daemon allows.
    pub grants: Arc<[ClusterGrant]>,
    /// Expiry time of the credentials.
    pub expires_at: Option<TimestampMs>,
    /// The caller's Kafka principal. Without one, requests use the daemon's own.
    pub kafka_user: Option<Arc<dyn KafkaUser>>,
    /// The means to identify the caller again without their password.
    pub login: Option<Login>,
}

impl Identity {
    pub(crate) fn new(user: Option<String>, grants: impl IntoIterator<Item = ClusterGrant>) -> Identity {
        Identity { user, grants: grants.into_iter().collect(), expires_at: None, kafka_user: None, login: None }
    }

    /// Returns the identity of a caller that may do everything that the daemon itself may do.
    pub fn unrestricted() -> Identity {
        Identity::new(None, [ClusterGrant::everywhere(Grant { can_read_records: true, ..Grant::of(Role::Admin) })])
    }

    /// Returns the caller's grants in one cluster.
    pub(crate) fn grants_in(&self, cluster: &str) -> Grants {
        self.grants.iter().filter(|each| each.applies_to(cluster)).map(|each| each.grant.clone()).collect()
    }

    /// Returns the caller's grants in all clusters together, for a request that reaches none.
    pub(crate) fn all_grants(&self) -> Grants {
        self.grants.iter().map(|each| each.grant.clone()).collect()
    }

    /// Returns whether the caller may know that a cluster exists.
    pub(crate) fn knows(&self, cluster: &str) -> bool {
        self.grants.iter().any(|each| each.applies_to(cluster))
    }

    pub(super) fn has_same_access(&self, other: &Identity) -> bool {
        let principal = |identity: &Identity| identity.kafka_user.as_ref().map(|user| user.cache_key());
        self.user == other.user && self.grants == other.grants && principal(self) == principal(other)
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
