//! Renews a SASL session on the open connection (KIP-368), which needs neither DNS nor a TLS handshake.
//!
//! A broker accepts no other request during the exchange. So new requests are held back from the time at which the
//! session expires, and the exchange starts once those in flight have their responses.

#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use tokio::time::{sleep, sleep_until};

use super::{AnyRequest, Connection, Outgoing, Reply, ResponseFrame};
use crate::security::{Carrier, Sasl};
use crate::{BoxFuture, ClientConfig, Result};
use logbus_wire::schema::Request;

/// A broker rejects more frequent re-authentications (`KafkaChannel.MIN_REAUTH_INTERVAL_ONE_SECOND_NANOS`).
const MIN_REAUTH_INTERVAL: Duration = Duration::from_secs(1);
/// The correlation ID of the exchange, which Kafka's clients also reserve. An idle connection thus still looks idle.
const SASL_CORRELATION_ID: i32 = i32::MAX;

impl Connection {
    /// Re-authenticates whenever the SASL session is about to expire. Like [`Connection::closed`], it returns the reason
    /// once the connection is closed. Only one task may call it.
    pub fn keep_authenticated<'a>(&'a self, config: &'a ClientConfig) -> BoxFuture<'a, String> {
        Box::pin(async move {
            if let Some(sasl) = &config.security.sasl {
                let renewer = Renewer::new(self);
                tokio::select! {
                    biased;
                    reason = self.closed() => return reason,
                    Err(error) = renewer.run(sasl, config.api_timeout) => {
                        self.close(&format!("re-authentication failed: {}", error.reason()));
                    }
                }
            }
            self.closed().await
        })
    }

    /// Records the lifetime of a new session, and sends the requests that have waited for it.
    pub(super) fn start_session(&self, lifetime: Option<Duration>) {
        let mut queue = self.shared.queue.lock();
        // Expire a little early, so that no request arrives just after the broker has expired the session.
        queue.expires = lifetime.map(|lifetime| Instant::now() + lifetime * 9 / 10);

        for request in queue.held.as_mut().map(std::mem::take).unwrap_or_default() {
            // If the writer has ended, the reader sees the same disconnect and fails the request.
            queue.send(request);
        }
    }
}

/// Renews the sessions of a connection. While it exists, an expired session holds requests back.
struct Renewer<'a>(&'a Connection);

impl<'a> Renewer<'a> {
    fn new(connection: &'a Connection) -> Renewer<'a> {
        connection.shared.queue.lock().held = Some(Vec::new());
        Renewer(connection)
    }

    /// Renews sessions until one has no limit. `timeout` limits the wait for an identity provider or a KDC.
    async fn run(&self, sasl: &Sasl, timeout: Duration) -> Result<()> {
        let mut not_before = Instant::now();
        while let Some(expires) = self.expires() {
            // Get a token while requests can still be sent. If that fails, the exchange tries again.
            sleep(expires.saturating_duration_since(Instant::now()) * 9 / 10).await;
            let _ = sasl.prepare(self.address(), timeout).await;

            sleep_until(expires.max(not_before).into()).await;
            self.wait_for_responses().await;

            let lifetime = sasl.authenticate_within(self, timeout).await?;
            self.0.start_session(lifetime);
            not_before = Instant::now() + MIN_REAUTH_INTERVAL;
        }
        Ok(())
    }

    fn expires(&self) -> Option<Instant> {
        self.0.shared.queue.lock().expires
    }

    /// Waits for the requests in flight, which may take longer than a broker allows for an authentication. A broker
    /// accepts the handshake even after the session has expired.
    async fn wait_for_responses(&self) {
        let (on_done, done) = oneshot::channel();
        match self.0.shared.queue.lock().pending.back_mut() {
            Some(last) => last.on_done = Some(on_done),
            None => return,
        }
        let _ = done.await;
    }

    /// Sends a request of the exchange, ahead of those that are held back.
    async fn exchange(&self, request: &(dyn AnyRequest + Sync)) -> Result<ResponseFrame> {
        let connection = self.0;
        let key = request.api_key();
        let version = connection.common_version(key, &request.client_versions())?;
        let write = |out: &mut Vec<u8>| request.write_body(out, version);
        let bytes = connection.encode(key.code(), version, SASL_CORRELATION_ID, &write);

        let (reply, response) = oneshot::channel();
        let outgoing = Outgoing { correlation_id: SASL_CORRELATION_ID, bytes, reply: Reply::Frame(reply) };
        if !connection.shared.queue.lock().send(outgoing) {
            return Err(connection.disconnected(key.name()));
        }
        connection.await_response(key.name(), version, response, connection.shared.request_timeout).await
    }
}

impl Carrier for Renewer<'_> {
    fn address(&self) -> &str {
        self.0.address()
    }

    async fn send<R: Request + Sync>(&self, request: &R) -> Result<R::Response> {
        let frame = self.exchange(request).await;
        self.0.response_to(request, frame)
    }
}

impl Drop for Renewer<'_> {
    fn drop(&mut self) {
        let mut queue = self.0.shared.queue.lock();
        queue.held = None;
        let is_expired = queue.is_expired();
        drop(queue);

        // The broker may be in the middle of the exchange.
        if is_expired {
            self.0.close("the SASL session has expired");
        }
    }
}
