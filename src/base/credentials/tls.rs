//! The parts of TLS that listeners and clients share, with the certificates and keys that Java accepts.
//!
//! [`TrustManager`] validates a peer's certificate chain and [`KeyManager`] selects the local one. Path validation is done by
//! `webpki`; `x509` and `trust_manager` explain how it gets to see certificates outside the Web PKI profile.

mod algorithms;
mod errors;
mod key_manager;
mod secp521r1;
mod trust_manager;
mod x509;

pub(crate) use algorithms::provider;
pub use algorithms::{supported_schemes, verify_tls12_signature, verify_tls13_signature};
pub use errors::{Rejection, RejectionKind, describe_error};
pub use key_manager::KeyManager;
pub use trust_manager::TrustManager;

/// The side of a connection that a certificate authenticates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A listener or an HTTPS server.
    Server,
    /// A client, or a broker that connects to another.
    Client,
}
