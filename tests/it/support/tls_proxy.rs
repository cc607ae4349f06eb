//! A TLS proxy in front of a plaintext listener, with a certificate from `tests/data/fixtures/tls`.

use std::sync::Arc;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use crate::support::harness::repository;

/// A running proxy. Dropping it stops the proxy.
pub struct TlsProxy {
    _runtime: tokio::runtime::Runtime,
}

/// Returns the path of a TLS fixture.
pub fn fixture(name: &str) -> String {
    repository().join("tests/data/fixtures/tls").join(name).display().to_string()
}

impl TlsProxy {
    /// Listens on `port` with the certificate and key from a PEM file, and forwards all connections to `target`.
    pub fn start(port: u16, pem: &str, target: String) -> TlsProxy {
        let chain: Vec<_> = CertificateDer::pem_file_iter(fixture(pem)).unwrap().collect::<Result<_, _>>().unwrap();
        let key = PrivateKeyDer::from_pem_file(fixture(pem)).unwrap();
        #[expect(deprecated, reason = "logbus has no other provider")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(chain, key)
            .unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let listener = runtime.block_on(TcpListener::bind(("127.0.0.1", port))).unwrap();
        runtime.spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let (acceptor, target) = (acceptor.clone(), target.clone());
                logbus_tasks::spawn(async move {
                    // Some tests expect the client to reject the certificate and disconnect.
                    let Ok(mut inside) = acceptor.accept(socket).await else { return };
                    let Ok(mut outside) = TcpStream::connect(target).await else { return };
                    let _ = tokio::io::copy_bidirectional(&mut inside, &mut outside).await;
                });
            }
        });
        TlsProxy { _runtime: runtime }
    }
}
