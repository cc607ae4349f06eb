//! Reads the certificates of dedicated controllers from TLS handshakes. Those nodes serve no metrics, so brokers report
//! the expiry for them.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::debug;

use super::Peers;
use super::security::Outbound;
use logbus_client::security::TlsFailure;
use logbus_credentials::Certificate;
use logbus_model::{BrokerId, Uuid, address};

/// Interval between handshakes with the same controller.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// Interval between checks for new or restarted controllers.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// A dedicated controller.
#[derive(PartialEq)]
struct Target {
    id: BrokerId,
    /// The `host:port` of its listener.
    endpoint: String,
    /// Changes when the controller restarts, which may give it another certificate.
    incarnation: Uuid,
}

impl Peers {
    /// Returns the certificate that each dedicated controller has presented on the listener that this node connects to.
    pub fn controller_certificates(&self) -> Vec<(BrokerId, Certificate)> {
        self.controller_certificates.lock().clone()
    }

    /// Keeps [`Peers::controller_certificates`] current. It returns at once if `outbound` does not use TLS.
    pub(crate) async fn follow_controller_certificates(&self, outbound: Outbound) {
        let Some(tls) = outbound.security.tls.as_ref().map(Arc::as_ref) else { return };
        loop {
            let controllers = self.dedicated_controllers(&outbound.listener);
            let previous = self.controller_certificates();
            let mut found = Vec::new();
            for Target { id, endpoint, .. } in &controllers {
                match tls.inspect(endpoint, HANDSHAKE_TIMEOUT).await {
                    Ok(peer) => found.extend(peer.chain.into_iter().next().map(|leaf| (*id, leaf))),
                    // The alert must not end at the moment when the certificate expires.
                    Err(TlsFailure::Certificate(_)) => {
                        found.extend(previous.iter().find(|(other, _)| other == id).cloned());
                    }
                    // A controller stays registered after its removal, so an unreachable one is not reported.
                    Err(error) => debug!(controller = %id, %error, "cannot read the controller's certificate"),
                }
            }
            *self.controller_certificates.lock() = found;

            let next = Instant::now() + REFRESH_INTERVAL;
            while Instant::now() < next && self.dedicated_controllers(&outbound.listener) == controllers {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Returns the registered controllers that are not brokers.
    fn dedicated_controllers(&self, listener: &str) -> Vec<Target> {
        let image = self.metadata.peek();
        let mut controllers = Vec::new();
        for controller in image.controllers() {
            let id = BrokerId(controller.controller_id);
            let endpoint = controller.end_points.iter().find(|endpoint| endpoint.name.eq_ignore_ascii_case(listener));
            if let (None, Some(endpoint)) = (image.broker(id), endpoint) {
                let endpoint = address(&endpoint.host, endpoint.port);
                controllers.push(Target { id, endpoint, incarnation: controller.incarnation_id });
            }
        }
        controllers
    }
}
