//! Client TLS with rustls: trusted CAs, client certificates and handshake errors.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, OtherError, SignatureScheme};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use crate::{ClientError, Properties, Result};
use logbus_credentials::tls::{self, KeyManager, Rejection, RejectionKind, Role, TrustManager, describe_error};
use logbus_credentials::{Certificate, pem, protocols, store};
use logbus_platform::SystemRoots;

/// The reason why a TLS handshake with a broker failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsFailure {
    /// The listener does not use TLS.
    #[error("the listener does not use TLS")]
    NotTls,
    /// The listener requires TLS, and this client did not use it.
    #[error("the listener requires TLS, but this client is not configured for it")]
    IsTls,
    /// The broker's certificate is invalid.
    #[error("{0}")]
    Certificate(CertificateProblem),
    /// The broker aborted the handshake with an alert.
    #[error("the broker sent the TLS alert \"{0}\"")]
    Refused(String),
    /// The broker closed the connection without an alert.
    #[error("the broker closed the connection during the handshake")]
    Closed,
    /// Any other failure.
    #[error("{0}")]
    Other(String),
}

/// A certificate validation failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateProblem {
    /// The kind.
    pub kind: ProblemKind,
    /// The full description, including the certificate's subject.
    pub text: String,
}

/// The kinds of certificate validation failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProblemKind {
    /// No trusted CA signed the certificate.
    Untrusted,
    /// The certificate has expired.
    Expired,
    /// The certificate is not valid yet.
    NotYetValid,
    /// The certificate is for another host.
    WrongName,
    /// Any other failure.
    Other,
}

impl fmt::Display for CertificateProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl std::error::Error for CertificateProblem {}

/// The TLS configuration for all brokers of a cluster.
pub struct Tls {
    /// The config for new connections.
    config: Mutex<Arc<rustls::ClientConfig>>,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").finish_non_exhaustive()
    }
}

impl Tls {
    /// Reads the `ssl.*` configs.
    ///
    /// # Errors
    /// [`ClientError::Config`] for an unreadable keystore or truststore, or an unsupported config.
    pub fn from_properties(properties: &Properties) -> Result<Tls> {
        Ok(Tls { config: Mutex::new(Tls::config(properties)?) })
    }

    /// Reloads the configs and their files. The change applies to new connections.
    ///
    /// # Errors
    /// See [`Tls::from_properties`]. After an error, the previous configuration stays in use.
    pub fn renew(&self, properties: &Properties) -> Result<()> {
        let config = Tls::config(properties)?;
        *self.config.lock() = config;
        Ok(())
    }

    /// Replaces the configuration with one that is already loaded. The change applies to new connections.
    pub fn replace(&self, new: Tls) {
        *self.config.lock() = new.config.into_inner();
    }

    /// Returns the current configuration, for an HTTP client.
    pub fn rustls_config(&self) -> rustls::ClientConfig {
        rustls::ClientConfig::clone(&self.config.lock())
    }

    /// Returns the subject of the client's certificate, which is its principal unless the broker maps it.
    pub fn own_subject(&self) -> Option<String> {
        let config = Arc::clone(&self.config.lock());
        let schemes = config.crypto_provider().signature_verification_algorithms.supported_schemes();
        let key = config.client_auth_cert_resolver.resolve(&[], &schemes)?;
        logbus_credentials::distinguished_name::subject(key.cert.first()?).ok()
    }

    fn config(properties: &Properties) -> Result<Arc<rustls::ClientConfig>> {
        client_config(properties, Roots::TrustStore).map(Arc::new)
    }

    /// Performs an in-memory handshake with `server`, to check that the two sides trust each other.
    ///
    /// # Errors
    /// The failure on either side.
    pub fn test_handshake(&self, server: &Arc<rustls::ServerConfig>) -> Result<(), TlsFailure> {
        let failure = |error: rustls::Error| TlsFailure::of(&std::io::Error::other(error));
        let name = ServerName::try_from("localhost").map_err(|error| TlsFailure::Other(error.to_string()))?;
        let mut client = rustls::ClientConnection::new(Arc::clone(&self.config.lock()), name).map_err(failure)?;
        let mut server = rustls::ServerConnection::new(Arc::clone(server)).map_err(failure)?;
        while client.is_handshaking() || server.is_handshaking() {
            transfer(&mut client, &mut server)?;
            transfer(&mut server, &mut client)?;
        }
        Ok(())
    }

    /// Performs the handshake on a socket that is connected to `address` (`host:port`).
    pub async fn connect(&self, address: &str, socket: TcpStream) -> Result<TlsStream<TcpStream>, TlsFailure> {
        self.connect_over(address, socket).await
    }

    /// Like [`Tls::connect`], over any stream.
    pub async fn connect_over<S>(&self, address: &str, socket: S) -> Result<TlsStream<S>, TlsFailure>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let host = host_of(address);
        // `ServerVerifier` checks the name against the certificate even if it is not a valid DNS name.
        let name = ServerName::try_from(host.to_owned())
            .map_err(|_| TlsFailure::Other(format!("`{host}` is not a valid host name")))?;
        let connector = tokio_rustls::TlsConnector::from(Arc::clone(&self.config.lock()));
        connector.connect(name, socket).await.map_err(|error| TlsFailure::of(&error))
    }
}

/// The CAs to trust when a truststore is configured. Without one, the system's are trusted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Roots {
    TrustStore,
    TrustStoreAndSystem,
}

/// Builds a client configuration from the `ssl.*` settings.
pub(super) fn client_config(properties: &Properties, roots: Roots) -> Result<rustls::ClientConfig> {
    let provider = protocols::provider(properties.get("ssl.cipher.suites").unwrap_or_default())?;
    let versions = protocols::versions(properties.get("ssl.enabled.protocols").unwrap_or("TLSv1.2,TLSv1.3"))?;
    let trusted = match store::trusted(properties.raw())? {
        // A system without a CA bundle has none to add.
        Some(trusted) if roots == Roots::TrustStoreAndSystem => [trusted, system_roots().unwrap_or_default()].concat(),
        Some(trusted) => trusted,
        None => system_roots()?,
    };
    let trust = TrustManager::new(trusted)?;
    let check_host = match properties.get("ssl.endpoint.identification.algorithm") {
        None => true,
        Some("") => false,
        Some(name) if name.eq_ignore_ascii_case("https") => true,
        Some(other) => {
            return Err(ClientError::Security(format!(
                "ssl.endpoint.identification.algorithm={other} is not supported: use https, or leave it empty to \
                 disable host name verification"
            )));
        }
    };
    let builder = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&versions)
        .map_err(|error| ClientError::Security(format!("cannot set up TLS: {error}")))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(ServerVerifier { trust, check_host }));
    let mut config = match KeyManager::from_properties(properties.raw(), Role::Client)? {
        None => builder.with_no_client_auth(),
        Some(keys) => builder.with_client_cert_resolver(Arc::new(keys)),
    };
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Transfers pending TLS records from one side to the other.
fn transfer<A, B>(
    from: &mut rustls::ConnectionCommon<A>,
    to: &mut rustls::ConnectionCommon<B>,
) -> Result<(), TlsFailure>
where
    A: rustls::SideData,
    B: rustls::SideData,
{
    let mut records = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut records).map_err(|error| TlsFailure::of(&error))?;
    }
    let mut unread = records.as_slice();
    while !unread.is_empty() {
        to.read_tls(&mut unread).map_err(|error| TlsFailure::of(&error))?;
        to.process_new_packets().map_err(|error| TlsFailure::of(&std::io::Error::other(error)))?;
    }
    Ok(())
}

/// Returns the host in `host:port`, without the brackets of an IPv6 address.
pub fn host_of(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

impl TlsFailure {
    /// Classifies a socket error.
    pub fn of(error: &std::io::Error) -> TlsFailure {
        let Some(tls) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) else {
            return match error.kind() {
                std::io::ErrorKind::UnexpectedEof
                | std::io::ErrorKind::ConnectionReset
                | std::io::ErrorKind::BrokenPipe => TlsFailure::Closed,
                _ => TlsFailure::Other(error.to_string()),
            };
        };
        match tls {
            rustls::Error::InvalidCertificate(CertificateError::Other(OtherError(inner))) => {
                match inner.downcast_ref::<CertificateProblem>() {
                    Some(problem) => TlsFailure::Certificate(problem.clone()),
                    None => TlsFailure::Other(inner.to_string()),
                }
            }
            rustls::Error::InvalidMessage(_) => TlsFailure::NotTls,
            rustls::Error::AlertReceived(alert) => TlsFailure::Refused(alert_text(*alert)),
            other => TlsFailure::Other(describe_error(other)),
        }
    }

    /// Describes a failed handshake with any peer, for the log of a server.
    pub fn describe(error: &std::io::Error) -> String {
        let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
        tls.map_or_else(|| error.to_string(), describe_error)
    }

    /// Returns a hint on what the operator can do.
    pub(crate) fn hint(&self) -> String {
        match self {
            TlsFailure::NotTls => {
                "check the port, or set security.protocol=PLAINTEXT or SASL_PLAINTEXT for this listener".into()
            }
            TlsFailure::IsTls => "set security.protocol=SSL or SASL_SSL in the --command-config file".into(),
            TlsFailure::Certificate(problem) => match problem.kind {
                ProblemKind::Untrusted => {
                    "add the CA certificate to the truststore in ssl.truststore.location, or point that at a PEM \
                     file and set ssl.truststore.type=PEM"
                        .into()
                }
                ProblemKind::Expired => "renew the broker's certificate".into(),
                ProblemKind::NotYetValid => "check the clocks on both sides".into(),
                ProblemKind::WrongName => {
                    "connect with a host name that is in the certificate, or reissue the certificate with this name; \
                     an empty ssl.endpoint.identification.algorithm disables the check"
                        .into()
                }
                ProblemKind::Other => {
                    "inspect the certificate with `openssl s_client -connect HOST:PORT -showcerts`".into()
                }
            },
            TlsFailure::Refused(words) if words.contains("certificate") || words == "unknown ca" => {
                "the listener requires a client certificate: set ssl.keystore.location to one from a CA that the \
                 broker trusts"
                    .into()
            }
            TlsFailure::Refused(_) | TlsFailure::Closed | TlsFailure::Other(_) => {
                "see the broker's log for the cause; both sides need a common version in ssl.enabled.protocols".into()
            }
        }
    }
}

fn alert_text(alert: rustls::AlertDescription) -> String {
    let name = format!("{alert:?}");
    let mut words = String::new();
    for c in name.chars() {
        if c.is_ascii_uppercase() && !words.is_empty() && !words.ends_with(char::is_uppercase) {
            words.push(' ');
        }
        words.push(c);
    }
    words.to_lowercase()
}

/// Returns the CAs in the file that `SSL_CERT_FILE` names, or else those that the system trusts.
fn system_roots() -> Result<Vec<Vec<u8>>> {
    let named = std::env::var_os("SSL_CERT_FILE").map(|path| SystemRoots::Bundle(path.into()));
    let file = match named.map_or_else(logbus_platform::system::trusted_roots, Ok) {
        Ok(SystemRoots::Bundle(file)) => file,
        Ok(SystemRoots::Certificates(certificates)) => return Ok(certificates),
        Err(error) => {
            let problem = format!("neither ssl.truststore.location nor SSL_CERT_FILE is set, and {error}");
            return Err(ClientError::Security(problem));
        }
    };
    let path = file.display();
    let text = std::fs::read_to_string(&file)
        .map_err(|error| ClientError::Security(format!("cannot read the CA bundle {path}: {error}")))?;
    let blocks = pem::blocks(&text).map_err(|error| ClientError::Security(format!("cannot read {path}: {error}")))?;
    Ok(blocks.into_iter().filter(|(label, _)| label == "CERTIFICATE").map(|(_, der)| der).collect())
}

/// Verifies server certificates as Java does: a certificate in the truststore is trusted directly, and any other
/// through its chain.
#[derive(Debug)]
struct ServerVerifier {
    trust: TrustManager,
    check_host: bool,
}

fn problem(rejection: Rejection) -> CertificateProblem {
    let kind = match rejection.kind {
        RejectionKind::Untrusted => ProblemKind::Untrusted,
        RejectionKind::Expired(_) => ProblemKind::Expired,
        RejectionKind::NotYetValid(_) => ProblemKind::NotYetValid,
        RejectionKind::Other => ProblemKind::Other,
    };
    CertificateProblem { kind, text: rejection.text }
}

fn certificate_error(problem: CertificateProblem) -> rustls::Error {
    rustls::Error::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(problem))))
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.trust.verify(leaf, chain, Role::Server, now).map_err(|rejection| certificate_error(problem(rejection)))?;
        let host = name.to_str();
        if self.check_host {
            let kind = ProblemKind::WrongName;
            let certificate = Certificate::parse(leaf).map_err(|error| {
                certificate_error(CertificateProblem {
                    kind: ProblemKind::Other,
                    text: format!("cannot parse the broker's certificate: {error}"),
                })
            })?;
            if !certificate.is_for(&host) {
                let names = certificate.names();
                let text = format!("the certificate of {} is for {names}, not for {host}", certificate.subject);
                return Err(certificate_error(CertificateProblem { kind, text }));
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        tls::verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        tls::verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        tls::supported_schemes()
    }
}

#[cfg(test)]
mod tests;
