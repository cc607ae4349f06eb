//! Waits for a cluster that is starting or down, as Java's producer and consumers do.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use logbus_cli_common::terminal::print_err;
use logbus_client::security::TlsFailure;
use logbus_client::{ClientError, Cluster, Producer, Topics};
use logbus_kafka_common::cluster::{Failure, is_coordinator_unavailable};
use logbus_kafka_common::report;
use logbus_model::{ErrorCode, Warning};

/// Delay between two attempts.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Time after which a tool warns of a broker that does not respond.
const WARNING_DELAY: Duration = Duration::from_secs(5);
/// Time that a poll gets even if the tool's timeout is shorter. It covers the initial delay of a group's rebalance.
const MIN_POLL_TIME: Duration = Duration::from_secs(5);
/// Time for which a consumer tries to commit and to leave its group, as in Java.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns whether Java's clients retry after this error without reporting it to the application.
pub(crate) fn is_retriable(error: &ClientError) -> bool {
    error.is_unreachable()
        || is_coordinator_unavailable(error)
        || matches!(error, ClientError::Tls { failure: TlsFailure::Closed, .. })
}

/// Reports the first cause for which the tool waits. With JSON output, stderr is reserved for the error object.
fn warn_once(cause: impl std::fmt::Display) {
    static HAS_WARNED: AtomicBool = AtomicBool::new(false);
    if !report::is_json() && !HAS_WARNED.swap(true, Ordering::Relaxed) {
        print_err(&format!("{}\n", Warning::retry(format!("{cause}; retrying")).line()));
    }
}

/// Waits before the next attempt.
pub(crate) async fn back_off(cause: &ClientError) {
    warn_once(cause);
    sleep(RETRY_DELAY).await;
}

/// Runs `work` for at most `limit`, and warns if it is slow.
async fn limited<T>(limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    let mut work = std::pin::pin!(work);
    if let Ok(done) = timeout(limit.min(WARNING_DELAY), &mut work).await {
        return Some(done);
    }

    let left = limit.checked_sub(WARNING_DELAY)?;
    warn_once(format_args!("the cluster is not ready after {} seconds", WARNING_DELAY.as_secs()));
    timeout(left, work).await.ok()
}

/// Waits until a broker responds. Returns `false` if none has within `limit`. Errors that waiting cannot fix are left
/// to the tool's next request.
pub(crate) async fn wait_for_broker(cluster: &Cluster, limit: Duration) -> bool {
    let connecting = async {
        loop {
            match cluster.metadata(Topics::None).await {
                Err(error) if is_retriable(&error) => back_off(&error).await,
                _ => return,
            }
        }
    };
    let has_responded = limited(limit, connecting).await.is_some();
    if !has_responded {
        report::unreachable();
        report::missing(format!("no broker responded within {} ms", limit.as_millis()));
    }
    has_responded
}

/// The reason why a producer cannot send to its topic.
pub(crate) enum NotReady {
    /// `max.block.ms` has passed. The next record gets another try.
    TimedOut(Failure),
    Failed(ClientError),
}

/// Waits for up to `max.block.ms` until the producer has the topic's metadata.
pub(crate) async fn wait_for_topic(producer: &mut Producer, topic: &str, max_block: Duration) -> Result<(), NotReady> {
    let mut is_reachable = false;
    let preparing = async {
        loop {
            match producer.prepare(topic).await {
                Err(error) if is_retriable(&error) || is_topic_pending(&error) => {
                    is_reachable = !error.is_unreachable();
                    back_off(&error).await;
                }
                done => return done,
            }
        }
    };
    // The client waits for a missing topic for `max.block.ms` itself, and needs a moment to report it.
    if let Some(done) = limited(max_block + RETRY_DELAY, preparing).await {
        return done.map_err(NotReady::Failed);
    }

    if !is_reachable {
        report::unreachable();
    }
    let message = format!("Topic {topic} not present in metadata after {} ms.", max_block.as_millis());
    Err(NotReady::TimedOut(Failure::new("org.apache.kafka.common.errors.TimeoutException", message)))
}

/// Returns whether the topic may still be created, for example once enough brokers have registered.
fn is_topic_pending(error: &ClientError) -> bool {
    matches!(
        error.code(),
        Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::LeaderNotAvailable | ErrorCode::InvalidReplicationFactor)
    )
}

/// Runs one poll of a consumer whose tool times out in `left`. An outage counts as a poll without records. Returns `None`
/// if the poll is still waiting for a broker at the timeout.
pub(crate) async fn poll_within<T>(
    left: Duration,
    poll: impl Future<Output = Result<Vec<T>, ClientError>>,
) -> Option<Result<Vec<T>, ClientError>> {
    match timeout(left.max(MIN_POLL_TIME), poll).await.ok()? {
        Err(error) if is_retriable(&error) => {
            back_off(&error).await;
            Some(Ok(Vec::new()))
        }
        polled => Some(polled),
    }
}
