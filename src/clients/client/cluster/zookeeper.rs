//! Finds out whether the brokers can reach ZooKeeper. Without it, they go on naming a controller that can do nothing.
//!
//! A broker reads topic configs from ZooKeeper, and a request for them occupies one of its few request handlers until
//! ZooKeeper is back. So a process has at most one probe in flight to a broker, however long that takes and however
//! many clients it has.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use super::{Cluster, Target};
use crate::{Capability, ClientError, Connection, Permission, Result, api_versions_request};
use logbus_tasks::JoinHandle;
use logbus_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};

/// Time after which ZooKeeper counts as unavailable.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// Minimum time between a response and the next probe.
const PROBE_INTERVAL: Duration = Duration::from_secs(3);
/// Time after which a probe is given up, and another may be sent.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3_600);
/// `ConfigResource.Type` on the wire.
const TOPIC: i8 = 2;

/// By broker address, the lock that a probe holds until its response. The admin daemon has clients for each of its users.
static TURNS: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>> = Mutex::new(BTreeMap::new());

/// The connection for probes, and the latest probe.
#[derive(Default)]
pub(super) struct ZooKeeperProbe {
    connection: Option<Connection>,
    in_flight: Option<(Instant, JoinHandle<Result<()>>)>,
    responded_at: Option<Instant>,
}

impl Cluster {
    /// Returns whether the cluster uses ZooKeeper and a broker is waiting for it. The probe needs a topic: one of
    /// `topics`, or one whose metadata has been fetched.
    ///
    /// # Errors
    /// [`ClientError`] if no broker responds.
    pub async fn has_lost_zookeeper(&self, topics: &[&str]) -> Result<bool> {
        match self.await_probe(topics).await {
            // The broker may have closed the probe's connection as idle, or the probe may have taken its last free
            // request handler. The client then uses another broker.
            Err(error) if error.is_unreachable() => self.await_probe(topics).await,
            result => result,
        }
    }

    async fn await_probe(&self, topics: &[&str]) -> Result<bool> {
        let shared = self.connection(Target::Any).await?;
        if shared.versions().supports(Capability::KRaft) {
            return Ok(false);
        }
        let mut probe = self.inner.zookeeper.lock().await;
        // A caller who is about to read these topics' configs needs a fresh result.
        let is_due = !topics.is_empty() || probe.responded_at.is_none_or(|at| at.elapsed() >= PROBE_INTERVAL);
        if probe.in_flight.is_none() && is_due {
            self.send_probe(&mut probe, shared.address(), topics).await?;
        }
        let Some((sent, response)) = &mut probe.in_flight else { return Ok(false) };
        let timeout = RESPONSE_TIMEOUT.max(self.config().patience.unwrap_or_default());
        if let Ok(finished) = timeout_at(*sent + timeout, response).await {
            // The task is cancelled if its runtime has shut down.
            let result = finished.unwrap_or_else(|error| {
                let broker = shared.address().to_owned();
                let reason = error.to_string();
                Err(ClientError::Disconnected { broker, during: "DescribeConfigs", reason })
            });
            (probe.in_flight, probe.responded_at) = (None, result.is_ok().then(Instant::now));
            return result.map(|()| false);
        }
        // A broker that responds to nothing says nothing about ZooKeeper.
        shared.send(&api_versions_request()).await.map(|_| true)
    }

    async fn send_probe(&self, probe: &mut ZooKeeperProbe, address: &str, topics: &[&str]) -> Result<()> {
        let topic = {
            let cache = self.inner.cache.lock();
            let known = cache.topics.values().filter(|topic| topic.error.is_ok()).map(|topic| topic.name.as_str());
            let mut names = topics.iter().copied().chain(known).map(str::to_owned);
            names.find(|name| !self.was_denied(&Permission::DescribeTopicConfigs(name.clone())))
        };
        let Some(resource_name) = topic else { return Ok(()) };
        let connection = match probe.connection.take().filter(|own| !own.is_closed() && own.address() == address) {
            Some(connection) => connection,
            None => Connection::open(address, self.config()).await?,
        };
        probe.connection = Some(connection.clone());
        let configuration_keys = Some(vec!["min.insync.replicas".to_owned()]);
        let resources = vec![DescribeConfigsResource { resource_type: TOPIC, resource_name, configuration_keys }];
        let request = DescribeConfigsRequest { resources, ..Default::default() };
        let turn = turn_of(address);
        let response = logbus_tasks::spawn(async move {
            let _turn = turn.lock().await;
            connection.send_within(&request, PROBE_TIMEOUT).await.map(drop)
        });
        probe.in_flight = Some((Instant::now(), response));
        Ok(())
    }
}

/// Returns the lock for probes to a broker, and forgets the locks that no probe uses.
fn turn_of(address: &str) -> Arc<tokio::sync::Mutex<()>> {
    let mut turns = TURNS.lock();
    turns.retain(|_, turn| Arc::strong_count(turn) > 1);
    Arc::clone(turns.entry(address.to_owned()).or_default())
}

#[cfg(test)]
mod tests {
    use super::{Arc, TURNS, turn_of};
    use crate::{Cluster, scripted};
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::describe_configs::DescribeConfigsResponse;

    /// Returns a client whose first `closed` probes get no response.
    async fn cluster(mut closed: usize) -> Cluster {
        scripted::cluster(move |request| match request.key {
            ApiKey::DescribeConfigs if closed == 0 => request.answer(&DescribeConfigsResponse::default()),
            ApiKey::DescribeConfigs => {
                closed -= 1;
                None
            }
            _ => request.versions_of_kafka_2_8(),
        })
        .await
    }

    #[tokio::test]
    async fn a_closed_connection_is_no_response_from_zookeeper() {
        for (closed, verdict) in [(0, Some(false)), (1, Some(false)), (2, None)] {
            assert_eq!(cluster(closed).await.has_lost_zookeeper(&["t"]).await.ok(), verdict);
        }
    }

    #[tokio::test]
    async fn the_probe_reconnects_in_another_runtime() {
        let cluster = cluster(0).await;
        let probe = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(cluster.has_lost_zookeeper(&["t"])).ok()
        };
        assert_eq!(logbus_tasks::spawn_blocking(move || [probe(), probe()]).await.unwrap(), [Some(false); 2]);
    }

    #[test]
    fn only_the_locks_of_running_probes_are_kept() {
        let running = turn_of("running:9092");
        drop(turn_of("finished:9092"));
        assert!(Arc::ptr_eq(&running, &turn_of("running:9092")));
        assert!(!TURNS.lock().contains_key("finished:9092"));
    }
}
