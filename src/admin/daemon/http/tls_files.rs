//! The certificate of `logbus admin`, from files that are reloaded when they change.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio_rustls::rustls::ServerConfig;

use super::listen::TlsProvider;
use crate::file_version::FileVersion;
use logbus_client::Secret;
use logbus_client::text_file::{read_text, reason};
use logbus_credentials::{ListenerTls, format_time};
use logbus_model::{Properties, TimestampMs};

/// The files with a private key and its certificate chain.
pub enum KeySource {
    /// PEM files. Both may be the same file.
    Pem {
        /// The certificate chain.
        certificate: PathBuf,
        /// The private key.
        key: PathBuf,
    },
    /// A PKCS12 or JKS keystore.
    Keystore(PathBuf),
}

/// A TLS config that follows its files.
pub struct TlsFiles {
    source: KeySource,
    password: Option<Secret>,
    loaded: Mutex<(Vec<FileVersion>, Arc<ServerConfig>)>,
}

impl TlsFiles {
    /// Loads the key and the certificate. `password` opens the keystore or an encrypted key.
    ///
    /// # Errors
    /// Returns a message that names the files and why they are unusable.
    pub fn open(source: KeySource, password: Option<Secret>) -> Result<TlsFiles, String> {
        let loaded = Mutex::new((source.versions(password.as_ref()), source.load(password.as_ref())?));
        Ok(TlsFiles { source, password, loaded })
    }
}

impl KeySource {
    fn versions(&self, password: Option<&Secret>) -> Vec<FileVersion> {
        let mut files = match self {
            KeySource::Pem { certificate, key } => vec![certificate, key],
            KeySource::Keystore(path) => vec![path],
        };
        if let Some(Secret::File(path)) = password {
            files.push(path);
        }
        files.into_iter().map(|path| FileVersion::of(path)).collect()
    }

    fn load(&self, password: Option<&Secret>) -> Result<Arc<ServerConfig>, String> {
        let password = password.map(|secret| secret.read("the TLS password")).transpose()?;
        let password = password.as_deref();
        let read = |path: &Path| read_text(path).map_err(|e| format!("cannot read {}: {}", path.display(), reason(&e)));
        let mut properties = Properties::default();
        let files = match self {
            KeySource::Pem { certificate, key } => {
                // The chain comes first, so that an old certificate in the key's file is never the one that is served.
                let chain = if certificate == key { String::new() } else { read(certificate)? };
                properties.set("ssl.keystore.key", &format!("{chain}\n{}", read(key)?));
                password.into_iter().for_each(|password| properties.set("ssl.key.password", password));
                format!("{} with the key {}", certificate.display(), key.display())
            }
            KeySource::Keystore(path) => {
                properties.set("ssl.keystore.location", &path.display().to_string());
                password.into_iter().for_each(|password| properties.set("ssl.keystore.password", password));
                format!("in {}", path.display())
            }
        };
        let tls = ListenerTls::new(&properties).map_err(|error| {
            // The loader names Kafka's configs, which the user did not write.
            let cause = error.0.trim_start_matches("ssl.keystore.key: ").trim_start_matches("ssl.keystore.location: ");
            format!("cannot use the TLS certificate {files}: {}", cause.replace("ssl.keystore.key", "the PEM data"))
        })?;
        if tls.certificate.not_after < TimestampMs::now().0 / 1000 {
            tracing::warn!("the TLS certificate {files} expired at {}", format_time(tls.certificate.not_after));
        }
        Ok(tls.config)
    }
}

impl TlsProvider for TlsFiles {
    fn config(&self) -> Option<Arc<ServerConfig>> {
        let mut loaded = self.loaded.lock();
        let versions = self.source.versions(self.password.as_ref());
        if loaded.0 != versions {
            loaded.0 = versions;
            match self.source.load(self.password.as_ref()) {
                Ok(config) => {
                    loaded.1 = config;
                    tracing::info!("reloaded the TLS certificate");
                }
                // This is expected between the writes of the certificate and of the key.
                Err(error) => tracing::warn!("{error}; the previous certificate stays in use"),
            }
        }
        Some(Arc::clone(&loaded.1))
    }

    fn handshake_failed(&self, peer: SocketAddr, why: &str) {
        tracing::debug!(%peer, "{why}");
    }
}
