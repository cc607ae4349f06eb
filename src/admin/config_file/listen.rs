//! The addresses that the daemon listens on, and their TLS keys.

use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;

use super::file::TlsSection;
use logbus_actions::ActionError;
use logbus_admin::{KeySource, TlsFiles, TlsProvider};

/// The default address of the daemon.
pub const DEFAULT_LISTEN: &str = "127.0.0.1:8082";

/// The address to listen on. It is resolved once, so the address that was checked is the one that is bound.
pub struct Listen {
    /// The address as `HOST:PORT`.
    pub text: String,
    /// The host as it was written.
    pub host: String,
    /// The resolved addresses.
    pub addresses: Vec<SocketAddr>,
}

impl Listen {
    /// Resolves `HOST:PORT`, or `:PORT` for all interfaces.
    pub fn resolve(text: &str) -> Result<Listen, ActionError> {
        let text = if text.starts_with(':') { format!("0.0.0.0{text}") } else { text.to_owned() };
        let addresses = text.to_socket_addrs().map_err(|e| {
            ActionError::usage(format!("cannot listen on {text}: {e}"))
                .with_hint(format!("write the address as HOST:PORT, such as {DEFAULT_LISTEN}"))
        })?;
        let host = text.rsplit_once(':').map(|(host, _)| host.to_owned()).unwrap_or_default();
        Ok(Listen { addresses: addresses.collect(), host, text })
    }

    /// Returns whether only this machine can connect.
    pub fn is_loopback(&self) -> bool {
        self.addresses.iter().all(|address| address.ip().to_canonical().is_loopback())
    }
}

/// Opens the keys that the section `tls` names.
pub fn tls_provider(section: TlsSection) -> Result<Arc<dyn TlsProvider>, ActionError> {
    let source = match (section.certificate, section.key, section.keystore) {
        (Some(certificate), key, None) => KeySource::Pem { key: key.unwrap_or(certificate.clone()), certificate },
        (None, None, Some(keystore)) => KeySource::Keystore(keystore),
        _ => return Err(ActionError::usage("`tls` needs either `certificate` and `key`, or `keystore`")),
    };
    let password = section.password.map(|secret| secret.follow("tls.password")).transpose()?;
    Ok(Arc::new(TlsFiles::open(source, password).map_err(ActionError::failed)?))
}
