//! The load as the brokers report it, for the health checks. It takes one round trip.

use std::collections::BTreeMap;

use crate::load::LoadSource;
use logbus_client::{ErrorKind, Permission};
use logbus_tasks::JoinSet;
use logbus_wire::messages::describe_load::{DescribeLoadRequest, Load};

/// The responses of some brokers. One that does not measure its load is in neither map.
#[derive(Debug, Default)]
pub struct Measurements {
    /// The load of each logbus broker.
    pub loads: BTreeMap<i32, Load>,
    /// The error of each broker that did not respond.
    pub errors: BTreeMap<i32, String>,
    /// Whether the principal lacks Describe on the cluster.
    pub is_denied: bool,
}

impl LoadSource {
    /// Requests the load of these brokers, without their client tables.
    pub async fn measurements(&self, brokers: &[i32], include_blocked_clients: bool) -> Measurements {
        let request = DescribeLoadRequest { include_load: true, include_blocked_clients, ..Default::default() };
        self.measure(brokers, request).await
    }

    /// Requests the load of these brokers, with their client tables.
    pub async fn measurements_with_clients(&self, brokers: &[i32]) -> Measurements {
        let request = DescribeLoadRequest { include_load: true, include_clients: true, ..Default::default() };
        self.measure(brokers, request).await
    }

    async fn measure(&self, brokers: &[i32], request: DescribeLoadRequest) -> Measurements {
        if self.cluster.was_denied(&Permission::DescribeCluster) {
            return Measurements { is_denied: true, ..Measurements::default() };
        }

        let mut requests = JoinSet::new();
        for &id in brokers {
            let source = self.clone();
            let request = request.clone();
            requests.spawn(async move { (id, source.step("DescribeCluster", source.report(id, &request)).await) });
        }

        let mut found = Measurements::default();
        let mut has_other_brokers = false;
        for (id, response) in requests.join_all().await {
            match response.map(|report| report.load) {
                Ok(Some(load)) => drop(found.loads.insert(id, load)),
                Ok(None) => has_other_brokers = true,
                Err(error) => match error.kind() {
                    ErrorKind::Unsupported => has_other_brokers = true,
                    ErrorKind::Denied => found.is_denied = true,
                    _ => drop(found.errors.insert(id, error.to_string())),
                },
            }
        }

        // The brokers that did not respond are of the same kind, so nothing is unknown.
        if has_other_brokers && found.loads.is_empty() {
            found.errors.clear();
        }
        found
    }
}
