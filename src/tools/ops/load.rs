//! The clients of a cluster and the load on its brokers, for the commands, `top` and the web console.
//!
//! A logbus broker measures both, and reports them in tagged fields of DescribeCluster (`reports`). For any other
//! broker, `clients/inferred` lists group members and active producers, and `brokers/estimate` derives traffic from the
//! growth of its logs. A result always says which of its figures are estimates, and what it lacks.

mod brokers;
mod clients;
mod delays;
mod measurements;
mod readers;
mod reports;

use std::time::Duration;

pub use self::brokers::{BrokerLoad, BrokerLoads};
pub use self::clients::{Client, ClientKind, Clients, Filter, LeftOut, TopicTraffic, Totals, Traffic};
pub use self::delays::{DelayedDir, Demotion, DemotionCause};
pub use self::measurements::Measurements;
pub use self::readers::RecentReaders;
use logbus_client::shortfall::{HEALTH_HINT, Part, Shortfall};
use logbus_client::{ClientError, Cluster, Metadata, Topics};

/// Timeout of each step for a view that refreshes by itself.
const POLL_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of each step for what only explains another result.
const HINT_TIMEOUT: Duration = Duration::from_secs(2);
/// Time between the two samples of an estimate, for such a view.
const POLL_SAMPLE: Duration = Duration::from_secs(2);

/// Fetches clients and broker load from a cluster. It keeps no state between calls.
#[derive(Clone)]
pub struct LoadSource {
    cluster: Cluster,
    timeout: Duration,
    sample: Duration,
}

impl LoadSource {
    /// Creates a source. `timeout` applies to each step. An estimate compares two samples that are `sample` apart.
    pub fn new(cluster: &Cluster, timeout: Duration, sample: Duration) -> LoadSource {
        LoadSource { cluster: cluster.clone(), timeout, sample }
    }

    /// Creates a source for a view that refreshes by itself.
    pub fn for_polling(cluster: &Cluster) -> LoadSource {
        LoadSource::new(&cluster.for_polling(), POLL_TIMEOUT, POLL_SAMPLE)
    }

    /// Creates a source for what only explains another result, so that a broker that hangs hardly delays that.
    pub fn for_hints(cluster: &Cluster) -> LoadSource {
        LoadSource::new(cluster, cluster.extend_for_latency(HINT_TIMEOUT), Duration::ZERO)
    }

    /// Runs one step with the timeout. `what` names its request.
    async fn step<T, E: From<ClientError>>(
        &self,
        what: &'static str,
        step: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let late =
            |_| Err(ClientError::TimedOut { what, broker: "the cluster".to_owned(), after: self.timeout }.into());
        tokio::time::timeout(self.timeout, Box::pin(step)).await.unwrap_or_else(late)
    }

    async fn metadata(&self, topics: Topics<'_>) -> Result<Metadata, ClientError> {
        self.step("Metadata", self.cluster.metadata(topics)).await
    }
}

/// Returns the shortfall for a part of the load that could not be fetched.
pub fn shortfall(fact: String) -> Shortfall {
    Shortfall::new(Part::Nodes, fact, HEALTH_HINT)
}

/// Returns a count per second. A broker that has just started has no window yet, and no counts in it.
fn per_second(count: i64, window_ms: i64) -> f64 {
    count.max(0) as f64 * 1000.0 / window_ms.max(1) as f64
}
