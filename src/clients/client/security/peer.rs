//! The certificates and TLS version that a listener presents in the handshake.

use std::time::Duration;

use super::tls::{Tls, TlsFailure};
use logbus_credentials::Certificate;
use logbus_route::Route;

/// The TLS details of a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerInfo {
    /// The protocol version, such as `TLSv1.3`.
    pub protocol: String,
    /// The listener's certificate, followed by the CA certificates that it sent.
    pub chain: Vec<Certificate>,
}

impl PeerInfo {
    fn of(session: &rustls::ClientConnection) -> PeerInfo {
        let protocol = session.protocol_version().map_or_else(String::new, |v| format!("{v:?}").replace('_', "."));
        let chain = session.peer_certificates().unwrap_or_default();
        PeerInfo { protocol, chain: chain.iter().filter_map(|der| Certificate::parse(der).ok()).collect() }
    }

    /// Returns the certificate that expires first, which invalidates the whole chain.
    pub fn first_to_end(&self) -> Option<&Certificate> {
        self.chain.iter().min_by_key(|certificate| certificate.not_after)
    }
}

impl Tls {
    /// Performs a handshake with the listener at `host:port`, returns its TLS details and disconnects.
    ///
    /// # Errors
    /// The reason why the handshake failed. An invalid certificate is reported as [`TlsFailure::Certificate`].
    pub async fn inspect(&self, address: &str, timeout: Duration) -> Result<PeerInfo, TlsFailure> {
        self.inspect_over(&Route::default(), address, timeout).await
    }

    /// Like [`Tls::inspect`], over a route.
    pub async fn inspect_over(&self, route: &Route, address: &str, timeout: Duration) -> Result<PeerInfo, TlsFailure> {
        let handshake = async {
            let socket =
                route.connect(address, timeout.into()).await.map_err(|error| TlsFailure::Other(error.reason))?;
            Ok(PeerInfo::of(self.connect_over(address, socket).await?.get_ref().1))
        };
        let timed_out = |_| TlsFailure::Other(format!("no response within {}", humantime::format_duration(timeout)));
        tokio::time::timeout(timeout, handshake).await.map_err(timed_out)?
    }
}
