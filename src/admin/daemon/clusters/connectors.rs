//! A caller's view of Kafka Connect. Only the daemon polls it, and callers with a Kafka principal get a copy.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::ClusterContext;
use crate::{ApiResult, Problem};
use logbus_actions::ActionError;
use logbus_connect::{ConnectClient, ConnectClusters};
use logbus_model::acl::Operation;

/// Maximum time for which the authorization check delays a verdict.
const AUTHORIZATION_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout of each request to Connect, and of the wait for the workers to apply a change.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

impl ClusterContext {
    /// Kafka's ACLs do not cover Connect, so this requires the permission that covers the configs of brokers.
    pub(crate) async fn authorize_connectors(&self) -> ApiResult<()> {
        self.authorize_cluster(Operation::DescribeConfigs).await
    }

    /// Returns the Connect clusters that the caller's grants show, or the reason why their config is invalid.
    pub(crate) fn visible_connect(&self) -> Option<Result<ConnectClusters, String>> {
        match self.managed.own.monitor.connect.as_ref()? {
            Ok(clusters) => clusters.visible_to(&self.grants).map(Ok),
            Err(invalid) => self.grants.show_connect_cluster(None).then(|| Err(invalid.clone())),
        }
    }

    /// Returns the client of a Connect cluster, which must be named if there are several. It authorizes nothing.
    pub(crate) fn connect_client(&self, name: Option<&str>) -> ApiResult<ConnectClient> {
        let clusters = self.visible_connect();
        let clusters = clusters.ok_or_else(|| {
            Problem::bad_request(
                "no Kafka Connect URL is configured for this cluster, or your grants name no connector",
            )
        })?;
        let clusters = clusters.map_err(Problem::bad_request)?.with_timeout(CONNECT_TIMEOUT);
        Ok(clusters.get(name).map_err(ActionError::from)?.clone())
    }

    /// Returns the options that select each Connect cluster in a suggested command. The only one has an empty name.
    pub(crate) fn connect_options(&self) -> BTreeMap<String, String> {
        let clusters = self.visible_connect().and_then(Result::ok).filter(|_| !self.hides_connectors());
        self.managed.config.connect_options_of(clusters.as_ref())
    }

    /// Returns the clients for Connect if the cluster has any, or the reason why the caller cannot use them.
    pub(crate) async fn connect_clusters(&self) -> Result<Option<ConnectClusters>, String> {
        let Some(client) = self.visible_connect() else { return Ok(None) };
        self.authorize_connectors().await.map_err(Problem::into_message)?;
        client.map(Some)
    }

    /// Brings the caller's snapshot up to date for a verdict on the whole cluster.
    pub(crate) async fn watch(&self) {
        self.data.monitor.watch().await;
        self.share_connectors().await;
    }

    /// Copies the connectors into the caller's snapshot, or removes them unless the caller is confirmed as authorized.
    pub(crate) async fn share_connectors(&self) {
        let own = &self.managed.own.monitor;
        if Arc::ptr_eq(&self.unscoped, &self.managed.own) || own.connect.is_none() {
            return;
        }
        let mut state = None;
        if matches!(tokio::time::timeout(AUTHORIZATION_TIMEOUT, self.authorize_connectors()).await, Ok(Ok(()))) {
            own.keep_watching();
            state = own.read(|snapshot| snapshot.connectors().cloned());
        }
        self.unscoped.monitor.set_connectors(state);
    }

    /// Returns whether the cluster has connectors that the caller's snapshot lacks.
    pub(crate) fn hides_connectors(&self) -> bool {
        self.managed.own.monitor.connect.is_some() && self.data.monitor.read(|snapshot| snapshot.connectors().is_none())
    }
}
