//! A connection to another node, and the task that opens and replaces it.
//!
//! With TLS and SASL, connecting takes up to eight round trips, which can be longer than any request may wait. So the
//! task connects, and a request that gives up leaves the connection for the next one.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use tokio::sync::{Notify, watch};
use tokio::time::sleep;

use super::connector::Connector;
use super::failure_log::Failure;
use crate::runtime::support::log_limit::limited;
use logbus_client::{BoxFuture, ClientError, Connection, SetupSteps, api_versions_request};
use logbus_tasks::JoinHandle;

/// The default of `reconnect.backoff.ms` in Kafka's clients.
const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
/// The default of `reconnect.backoff.max.ms`.
const MAX_BACKOFF: Duration = Duration::from_secs(1);
/// The time between requests on a connection that is otherwise idle. TCP keepalive is not enough, because it ends at
/// the first proxy on the way.
const PING_INTERVAL: Duration = Duration::from_secs(3);
const PING_TIMEOUT: Duration = Duration::from_secs(5);
/// An unused connection is closed after this time, unless it is permanent (`connections.max.idle.ms` in Kafka's clients).
const MAX_IDLE: Duration = Duration::from_mins(9);

/// When a channel has a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// While requests need one.
    OnDemand,
    /// At all times, so that no request has to wait for it.
    Permanent,
}

/// Checks that a new connection leads to the right node, and returns the reason if it does not.
pub(crate) type Verifier = Box<dyn Fn(Connection) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

type Attempt = Result<Connection, ClientError>;

/// A connection to one address. Dropping the channel stops its task.
#[derive(Debug)]
pub(crate) struct Channel {
    shared: Arc<Shared>,
    /// The result of the latest attempt to connect, until its connection ends.
    attempts: watch::Receiver<Option<Attempt>>,
    task: JoinHandle<()>,
}

#[derive(Debug)]
struct Shared {
    address: String,
    needed: Notify,
    backoff_reset: Notify,
}

impl Channel {
    /// Creates a channel that connects on demand.
    pub(crate) fn new(connector: &Connector, address: &str) -> Channel {
        Channel::start(connector, address, Mode::OnDemand, None)
    }

    pub(crate) fn start(connector: &Connector, address: &str, mode: Mode, verifier: Option<Verifier>) -> Channel {
        let shared =
            Arc::new(Shared { address: address.to_owned(), needed: Notify::new(), backoff_reset: Notify::new() });
        let (sender, attempts) = watch::channel(None);
        let task = ChannelTask {
            shared: Arc::clone(&shared),
            connector: connector.clone(),
            mode,
            verifier,
            attempts: sender,
            setup_timeout: connector.client.connect_timeout,
            backoff: Duration::ZERO,
        };
        Channel { shared, attempts, task: logbus_tasks::spawn(task.run()) }
    }

    pub(crate) fn address(&self) -> &str {
        &self.shared.address
    }

    /// Returns the connection if it is open.
    pub(crate) fn current(&self) -> Option<Connection> {
        open_connection(self.attempts.borrow().as_ref())
    }

    /// Returns whether the latest attempt to connect has failed.
    pub(crate) fn is_failing(&self) -> bool {
        matches!(*self.attempts.borrow(), Some(Err(_)))
    }

    /// Returns the open connection, or the result of the next attempt. Cancelling this does not cancel the attempt.
    pub(crate) async fn connection(&self) -> Result<Connection, ClientError> {
        let mut attempts = self.attempts.clone();
        if let Some(connection) = open_connection(attempts.borrow_and_update().as_ref()) {
            return Ok(connection);
        }

        self.connect_in_background();
        while attempts.changed().await.is_ok() {
            match &*attempts.borrow_and_update() {
                Some(attempt) => return attempt.clone(),
                None => self.connect_in_background(),
            }
        }
        Err(unreachable(self.address(), "this node is shutting down".to_owned()))
    }

    /// Requests an attempt to connect, without waiting for it.
    pub(crate) fn connect_in_background(&self) {
        self.shared.needed.notify_one();
    }

    /// Ends the backoff, because the peer may be back.
    pub(crate) fn reset_backoff(&self) {
        self.shared.backoff_reset.notify_one();
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn open_connection(attempt: Option<&Attempt>) -> Option<Connection> {
    match attempt {
        Some(Ok(connection)) if !connection.is_closed() => Some(connection.clone()),
        _ => None,
    }
}

fn unreachable(address: &str, reason: String) -> ClientError {
    ClientError::unreachable(address, reason)
}

struct ChannelTask {
    shared: Arc<Shared>,
    connector: Connector,
    mode: Mode,
    verifier: Option<Verifier>,
    attempts: watch::Sender<Option<Attempt>>,
    /// The timeout of the next attempt. It doubles each time that it expires (KIP-601).
    setup_timeout: Duration,
    /// The pause before the next attempt.
    backoff: Duration,
}

impl ChannelTask {
    async fn run(mut self) {
        loop {
            if self.mode == Mode::OnDemand {
                self.shared.needed.notified().await;
            }
            let attempt = self.attempt().await;
            // This result also serves the requests that arrived during the attempt.
            self.shared.needed.notified().now_or_never();
            self.attempts.send_replace(Some(attempt.clone()));

            let connected_at = Instant::now();
            if let Ok(connection) = attempt {
                self.maintain(&connection).await;
            }
            // A peer that closes each connection at once needs a backoff too.
            if connected_at.elapsed() < MAX_BACKOFF {
                self.back_off().await;
            } else {
                self.backoff = Duration::ZERO;
            }
        }
    }

    async fn back_off(&mut self) {
        self.backoff = (self.backoff * 2).clamp(INITIAL_BACKOFF, MAX_BACKOFF);
        tokio::select! {
            () = sleep(self.backoff) => {}
            () = self.shared.backoff_reset.notified() => self.backoff = Duration::ZERO,
        }
    }

    /// Connects once, logs the result, and sets the timeout of the next attempt.
    async fn attempt(&mut self) -> Attempt {
        let connected = self.connect().await;
        if let Some(log) = &self.connector.failures {
            match &connected {
                Ok(_) => log.connected(&self.shared.address),
                Err(failure) => log.failed(&self.shared.address, failure),
            }
        }

        let initial_timeout = self.connector.client.connect_timeout;
        match connected {
            Ok(connection) => {
                self.setup_timeout = initial_timeout;
                Ok(connection)
            }
            Err(failure) => {
                if failure.time >= self.setup_timeout {
                    let max_timeout = self.connector.max_setup_timeout.max(initial_timeout);
                    self.setup_timeout = (self.setup_timeout * 2).min(max_timeout);
                }
                Err(failure.error)
            }
        }
    }

    async fn connect(&self) -> Result<Connection, Failure> {
        let address = &self.shared.address;
        let mut client = self.connector.client.clone();
        client.connect_timeout = self.setup_timeout;

        let mut steps = SetupSteps::default();
        let opening = Connection::open_in_steps(address, &client, &mut steps);
        let opened = match &self.connector.task_group {
            Some(task_group) => task_group.scope(opening).await,
            None => opening.await,
        };
        let connection = opened.map_err(|error| {
            let step = steps.failed_step(&error);
            Failure { step: step.to_string(), time: steps.time_of(step), error }
        })?;

        if let Some(verify) = &self.verifier {
            let started = Instant::now();
            verify(connection.clone()).await.map_err(|reason| Failure {
                step: "the check of its identity".to_owned(),
                time: started.elapsed(),
                error: unreachable(address, reason),
            })?;
        }
        Ok(connection)
    }

    /// Keeps the connection in use until it is closed, or is no longer needed.
    async fn maintain(&self, connection: &Connection) {
        tokio::select! {
            reason = connection.keep_authenticated(&self.connector.client) => {
                let client_id = &self.connector.client.client_id;
                limited!(info, client_id, "disconnected from {}: {reason}", self.shared.address);
            }
            () = self.ping_while_needed(connection) => {}
        }
        self.attempts.send_replace(None);
    }

    /// Sends ApiVersions whenever the connection is idle. Returns once it has been idle for too long.
    async fn ping_while_needed(&self, connection: &Connection) {
        let mut idle_time = Duration::ZERO;
        while self.mode == Mode::Permanent || idle_time < MAX_IDLE {
            let correlation_id = connection.next_correlation_id();
            sleep(PING_INTERVAL).await;
            if connection.next_correlation_id() != correlation_id || connection.has_awaited_request() {
                idle_time = Duration::ZERO;
            } else {
                idle_time += PING_INTERVAL;
                // A timeout closes the connection.
                let _ = connection.send_within(&api_versions_request(), PING_TIMEOUT).await;
            }
        }
    }
}
