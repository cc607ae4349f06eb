//! A caller's view of Kafka Connect. Only the daemon polls it, and callers with a Kafka principal get a copy.

use std::time::Duration;

use super::ClusterContext;
use crate::ApiResult;
use logbus_connect::ConnectClient;
use logbus_model::acl::Operation;

/// Maximum time for which the authorization check delays a verdict.
const AUTHORIZATION_TIMEOUT: Duration = Duration::from_secs(1);

impl ClusterContext {
    /// Kafka's ACLs do not cover Connect, so this requires the permission that covers the configs of brokers.
    pub(crate) async fn authorize_connectors(&self) -> ApiResult<()> {
        self.authorize_cluster(Operation::DescribeConfigs).await
    }

    /// Returns the client for Connect if the cluster has one, or the reason why the caller cannot use it.
    pub(crate) async fn connect_client(&self) -> Result<Option<ConnectClient>, String> {
        let Some(client) = self.managed.own.monitor.connect.clone() else { return Ok(None) };
        self.authorize_connectors().await.map_err(crate::Problem::into_message)?;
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
        if self.sees_everything() || own.connect.is_none() {
            return;
        }
        let mut state = None;
        if matches!(tokio::time::timeout(AUTHORIZATION_TIMEOUT, self.authorize_connectors()).await, Ok(Ok(()))) {
            own.keep_watching();
            state = own.read(|snapshot| snapshot.connectors().cloned());
        }
        self.data.monitor.set_connectors(state);
    }

    /// Returns whether the cluster has connectors that the caller's snapshot lacks.
    pub(crate) fn hides_connectors(&self) -> bool {
        self.managed.own.monitor.connect.is_some() && self.data.monitor.read(|snapshot| snapshot.connectors().is_none())
    }
}
