//! A caller's access to a cluster. A caller with a Kafka principal of their own gets a client that acts as that
//! principal, and caches filled through that client, so one caller never sees data that was fetched for another.
//! Grants that name resources narrow both, in `cached_data`.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use parking_lot::Mutex;

use super::cached_data::CachedData;
use super::recently_used::RecentlyUsed;
use super::{ClusterConfig, ManagedCluster, Selected};
use crate::access::{Identity, KafkaUser, Permission};
use crate::{ApiResult, Problem};
use logbus_actions::{Context, authorized_operations};
use logbus_client::{ClientError, Cluster};
use logbus_grants::{Grants, Privilege, Resource};
use logbus_model::ErrorCode;
use logbus_model::acl::{Operation, ResourceType};

/// Idle time after which a caller's client and caches are dropped.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// Maximum number of cached callers.
const MAX_CALLERS: usize = 1_000;

/// The data of recent callers, by their cache key.
#[derive(Default)]
pub(super) struct Callers(Mutex<RecentlyUsed<String, Arc<CachedData>>>);

impl Callers {
    fn get_or_connect(&self, config: &ClusterConfig, user: &dyn KafkaUser) -> ApiResult<Arc<CachedData>> {
        let key = user.cache_key();
        let mut all = self.0.lock();
        if let Some(data) = all.get(&key) {
            return Ok(Arc::clone(data));
        }

        all.remove_idle(IDLE_TIMEOUT);
        if let Some(evicted) = all.evict_if_full(MAX_CALLERS) {
            evicted.monitor.stop();
        }

        let data = Arc::new(CachedData::new(user.connect(config)?, None, config));
        all.insert(key, Arc::clone(&data));
        Ok(data)
    }

    pub(super) fn cluster_id(&self) -> Option<String> {
        self.0.lock().values().find_map(|data| data.monitor.cluster_id())
    }

    pub(super) fn stop(&self) {
        self.0.lock().values().for_each(|data| data.monitor.stop());
    }
}

/// A cluster as one caller sees it. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ClusterContext {
    /// The client for the caller's requests.
    pub(crate) cluster: Cluster,
    /// Cached data that the caller may see.
    pub(crate) data: Arc<CachedData>,
    pub(crate) managed: Arc<ManagedCluster>,
    pub(crate) identity: Identity,
    /// The caller's grants in this cluster.
    pub(crate) grants: Grants,
    /// The data of the caller's principal, before the grants narrow it.
    pub(super) unscoped: Arc<CachedData>,
    /// The data whose client acts as the caller's principal.
    principal: Arc<CachedData>,
}

impl ClusterContext {
    pub(crate) fn new(managed: &Arc<ManagedCluster>, identity: Identity) -> ApiResult<ClusterContext> {
        let grants = identity.grants_in(&managed.config.name);
        if grants.is_empty() {
            return Err(Problem::forbidden("your grants do not cover this cluster"));
        }

        let (principal, unscoped) = match &identity.kafka_user {
            None => (Arc::clone(&managed.own), Arc::clone(&managed.own)),
            Some(user) => {
                let data = managed.callers.get_or_connect(&managed.config, &**user)?;
                // The daemon's own data is shared where possible, because it is expensive to fetch.
                (Arc::clone(&data), if user.is_unrestricted() { Arc::clone(&managed.own) } else { data })
            }
        };

        let cluster =
            if grants.is_uniform() { principal.client.clone() } else { principal.scope(&grants).client.clone() };
        let data = unscoped.visible_to(&grants);
        let managed = Arc::clone(managed);
        Ok(ClusterContext { cluster, data, managed, identity, grants, unscoped, principal })
    }

    /// Returns the client of the caller's principal, to which the grants do not apply.
    pub(crate) fn unscoped_client(&self) -> &Cluster {
        &self.principal.client
    }

    /// Checks the caller's grants. Use this for data that neither their clients nor their snapshot return.
    pub(crate) fn check(&self, privilege: Privilege, resource: Resource<'_>) -> ApiResult<()> {
        self.grants.check(privilege, resource).map_err(Problem::forbidden)
    }

    /// Returns the context in which the caller's actions run.
    pub(crate) fn action_context(&self) -> Context {
        Context {
            role: self.grants.highest_role(),
            command_options: self.managed.config.command_options.clone(),
            watcher: Some(Arc::clone(&self.managed.reassignments)),
            lag_policy: self.managed.config.lag_policy.clone(),
            ..Context::new(self.cluster.clone())
        }
    }

    /// Applies a declaration that the caller has just made to their own data and to the daemon's.
    pub(crate) async fn reload_lag_policy(&self) {
        self.managed.own.monitor.reload_lag_policy().await;
        if !Arc::ptr_eq(&self.unscoped, &self.managed.own) {
            self.unscoped.monitor.reload_lag_policy().await;
        }
    }

    /// Returns whether the caller sees the daemon's own data, rather than what their ACLs or grants allow.
    pub(crate) fn sees_everything(&self) -> bool {
        Arc::ptr_eq(&self.data, &self.managed.own)
    }

    /// Checks that the caller's principal is authorized for an operation on the cluster resource.
    pub(crate) async fn authorize_cluster(&self, operation: Operation) -> ApiResult<()> {
        let Some(user) = &self.identity.kafka_user else { return Ok(()) };
        user.authorize_cluster(self.unscoped_client(), operation).await
    }

    /// Checks that the caller's principal is authorized to describe a resource. Use this for data that was not fetched
    /// with the caller's own Kafka requests.
    pub(crate) async fn authorize_describe(&self, kind: ResourceType, name: &str) -> ApiResult<()> {
        let Some(user) = &self.identity.kafka_user else { return Ok(()) };
        user.authorize_describe(self.unscoped_client(), kind, name).await
    }

    /// Checks that the caller's principal may write to a topic, without writing (KIP-430).
    pub(crate) async fn authorize_write(&self, topic: &str) -> ApiResult<()> {
        let topics = [topic.to_owned()];
        self.unscoped_client().check_not_hidden(&topics).await?;
        let is_allowed = match authorized_operations(self.unscoped_client(), &topics).await?.get(topic) {
            Some(allowed) => allowed.contains(&Operation::Write),
            // The cluster does not report operations. The role is enough only for a caller who acts as the daemon.
            None => self.identity.kafka_user.is_none(),
        };
        if is_allowed {
            Ok(())
        } else {
            Err(ClientError::refused(format!("cannot produce to {topic}"), ErrorCode::TopicAuthorizationFailed, None)
                .into())
        }
    }
}

/// An extractor for the caller's view of the cluster in the path.
pub(crate) struct Caller(pub(crate) ClusterContext);

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> ApiResult<Caller> {
        let identity = Identity::from_request_parts(parts, state).await?;
        let selected = parts.extensions.get::<Selected>();
        let Selected(managed) = selected.ok_or_else(|| Problem::not_found("the path names no cluster"))?;
        let mut state = ClusterContext::new(&managed.clone()?, identity)?;
        let reads_records = parts.extensions.get::<Permission>().is_some_and(|p| p.privilege == Privilege::ReadRecords);
        if reads_records && !state.grants.is_uniform() {
            state.cluster = state.principal.scope(&state.grants).record_reader.clone();
        }
        Ok(Caller(state))
    }
}
