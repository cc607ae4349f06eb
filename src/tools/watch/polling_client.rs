//! Chooses how long a poll waits for a broker, by the round-trip time to the cluster.

use std::time::Duration;

use logbus_client::{ClientConfig, Cluster};

/// How long a nearby broker may take to respond before it is reported as unreachable. The next poll quickly corrects a
/// false alarm.
const NEARBY_TIMEOUT: Duration = Duration::from_millis(900);
/// The same for a distant broker, unless the user has chosen a longer timeout.
const DISTANT_TIMEOUT: Duration = Duration::from_secs(3);
/// A cluster is distant if [`Cluster::extend_for_latency`] adds this much, which it does from a round trip of 200 ms.
const DISTANT_EXTENSION: Duration = Duration::from_secs(4);
/// The interval at which a poll checks whether the first round trip has been measured.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The client for polls. A client's timeout is fixed, so there is one for each distance. Neither connects until it is used.
pub(crate) struct PollingClient {
    nearby: Cluster,
    /// It is absent if the timeout does not depend on the distance.
    distant: Option<Cluster>,
    /// A client with the usual timeout, which gets responses even if `nearby` does not.
    reference: Cluster,
}

impl PollingClient {
    /// Creates a client that reports an unresponsive broker as early as the round-trip time allows.
    pub(crate) fn adaptive(reference: &Cluster) -> PollingClient {
        let config = reference.config();
        let nearby_timeout = config.patience.map(|timeout| timeout.min(NEARBY_TIMEOUT));
        let distant_timeout = config.patience.map(|timeout| timeout.max(DISTANT_TIMEOUT));

        PollingClient {
            nearby: with_timeout(config, nearby_timeout),
            distant: Some(with_timeout(config, distant_timeout)),
            reference: reference.clone(),
        }
    }

    /// Creates a client with the same timeout as `reference`.
    pub(crate) fn fixed(reference: &Cluster) -> PollingClient {
        let config = reference.config();
        PollingClient { nearby: with_timeout(config, config.patience), distant: None, reference: reference.clone() }
    }

    /// Uses a client as it is, with its connections and what it has learned about the brokers.
    pub(crate) fn same(client: &Cluster) -> PollingClient {
        PollingClient { nearby: client.clone(), distant: None, reference: client.clone() }
    }

    /// Returns the client for the next request.
    pub(crate) fn current(&self) -> &Cluster {
        match &self.distant {
            Some(distant) if self.is_distant() == Some(true) => distant,
            _ => &self.nearby,
        }
    }

    /// Completes if the first round trip shows that the cluster is distant. It never completes if that was already known.
    pub(crate) async fn found_distant(&self) {
        while self.distant.is_some() && self.is_distant().is_none() {
            tokio::time::sleep(CHECK_INTERVAL).await;
            if self.is_distant() == Some(true) {
                return;
            }
        }
        std::future::pending().await
    }

    /// Returns `None` until a round trip has been measured. The shortest one counts, so a busy broker is not distant.
    fn is_distant(&self) -> Option<bool> {
        let clients = [&self.nearby, &self.reference].into_iter().chain(&self.distant);
        let extensions = clients.map(|client| client.extend_for_latency(Duration::ZERO));
        let shortest = extensions.filter(|extension| !extension.is_zero()).min()?;
        Some(shortest >= DISTANT_EXTENSION)
    }
}

fn with_timeout(config: &ClientConfig, timeout: Option<Duration>) -> Cluster {
    Cluster::new(ClientConfig { patience: timeout, ..config.clone() }.watching_progress()).for_polling()
}
