//! Retries through an outage until `default.api.timeout.ms`, as Java's admin client does. The Kafka-named admin tools
//! work this way. Other clients report an outage at once, or have their own rules.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::Cluster;
use crate::metadata::{Broker, Metadata, Topics};
use crate::security::TlsFailure;
use crate::warning::warn_once;
use crate::{BoxFuture, ClientError, Connection, Properties, Result};
use logbus_model::Warning;

/// The config with which the Kafka-named tools select [`OutagePolicy`]. It is not meant for users.
const POLICY_CONFIG: &str = "internal.outage.policy";
/// Time without a response after which the user is warned.
const WARNING_DELAY: Duration = Duration::from_secs(5);
/// Time that an attempt gets even if it starts just before the deadline, so that it reports the real cause.
const MIN_ATTEMPT_TIME: Duration = Duration::from_millis(500);
/// Interval at which a request without a response checks that its broker is still in the metadata.
const FENCING_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// What a client does while brokers are unreachable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum OutagePolicy {
    #[default]
    Fail,
    /// Retries, and warns once.
    Retry,
    /// Retries without a warning, because stderr is parsed.
    RetryQuietly,
}

impl OutagePolicy {
    pub(crate) fn from_properties(properties: &Properties) -> OutagePolicy {
        match properties.get(POLICY_CONFIG) {
            Some("retry") => OutagePolicy::Retry,
            Some("retry-quietly") => OutagePolicy::RetryQuietly,
            _ => OutagePolicy::Fail,
        }
    }
}

/// Returns whether waiting can help. A container's port forwarder closes connections until the broker listens, which
/// interrupts a TLS handshake.
pub(super) fn is_retriable(error: &ClientError) -> bool {
    error.is_unreachable() || matches!(error, ClientError::Tls { failure: TlsFailure::Closed, .. })
}

impl Cluster {
    /// Returns a connection to any broker, and waits until there is one.
    pub(super) async fn wait_for_any(&self) -> Result<Connection> {
        self.retry_on_any_broker("ApiVersions", || Box::pin(self.find_any())).await
    }

    /// Returns the metadata, and waits until it lists a broker.
    pub(super) async fn wait_for_metadata(&self, topics: Topics<'_>) -> Result<Metadata> {
        self.retry_on_any_broker("Metadata", || Box::pin(self.metadata_with_brokers(topics))).await
    }

    async fn metadata_with_brokers(&self, topics: Topics<'_>) -> Result<Metadata> {
        let connection = self.find_any().await?;
        let metadata = self.fetch_metadata_from(&connection, topics).await?;
        if metadata.brokers.is_empty() {
            let reason = "it lists no live broker".to_owned();
            return Err(ClientError::unreachable(connection.address(), reason));
        }
        Ok(metadata)
    }

    async fn retry_on_any_broker<'a, T>(
        &self,
        what: &'static str,
        attempt: impl Fn() -> BoxFuture<'a, Result<T>>,
    ) -> Result<T> {
        let servers = self.config().bootstrap.join(",");
        let mut backoff = self.backoff();
        loop {
            let error = match self.limit_attempt(backoff.left(), what, &servers, attempt()).await {
                Err(error) if is_retriable(&error) => error,
                done => return done,
            };

            self.warn_of_retries(&error);
            self.forget_preferred_broker();
            if !backoff.pause().await {
                return Err(error);
            }
        }
    }

    /// Ends an attempt after the time that is `left` of the API timeout, and warns if it is slow. It has no effect on a
    /// client that does not retry through outages.
    pub(crate) async fn limit_attempt<T>(
        &self,
        left: Duration,
        what: &'static str,
        broker: &str,
        mut attempt: BoxFuture<'_, Result<T>>,
    ) -> Result<T> {
        if !self.config().retries_outages() {
            return attempt.await;
        }

        let timed_out = |after| ClientError::TimedOut { what, broker: broker.to_owned(), after };
        let limit = left.max(MIN_ATTEMPT_TIME);
        let first_wait = limit.min(WARNING_DELAY);
        if let Ok(done) = timeout(first_wait, &mut attempt).await {
            return done;
        }

        self.warn_of_retries(&timed_out(Duration::from_millis(first_wait.as_millis() as u64)));
        let done = timeout(limit.saturating_sub(first_wait), attempt).await;
        done.unwrap_or_else(|_| Err(timed_out(self.config().api_timeout)))
    }

    /// Ends an attempt once the cluster has fenced the broker at `address`, so that the caller can turn to the new leaders
    /// and coordinators. A hung broker would otherwise use up the whole API timeout. It has no effect on a client that
    /// does not retry through outages.
    pub(crate) async fn unless_fenced<T>(&self, address: &str, attempt: BoxFuture<'_, Result<T>>) -> Result<T> {
        if !self.config().retries_outages() {
            return attempt.await;
        }

        tokio::select! {
            biased;
            done = attempt => done,
            error = self.wait_until_fenced(address) => Err(error),
        }
    }

    fn wait_until_fenced<'a>(&'a self, address: &'a str) -> BoxFuture<'a, ClientError> {
        Box::pin(async move {
            loop {
                sleep(FENCING_CHECK_INTERVAL).await;
                if let Ok(metadata) = self.recent_metadata(&[]).await
                    && !metadata.brokers.values().map(Broker::address).any(|live| live == address)
                {
                    let reason = "it does not respond, and the cluster has fenced it".to_owned();
                    return ClientError::unreachable(address, reason);
                }
            }
        })
    }

    /// Reports the first cause for which this process waits.
    pub(crate) fn warn_of_retries(&self, cause: &ClientError) {
        static HAS_WARNED: AtomicBool = AtomicBool::new(false);
        let config = self.config();
        if config.network().outage_policy == OutagePolicy::Retry && !HAS_WARNED.swap(true, Ordering::Relaxed) {
            warn_once(&Warning::retry(format!(
                "{cause}; waiting for up to {}",
                humantime::format_duration(config.api_timeout)
            )));
        }
    }

    /// Lets the next request go to whichever broker responds first.
    pub(super) fn forget_preferred_broker(&self) {
        self.inner.cache.lock().preferred_address = None;
    }
}
