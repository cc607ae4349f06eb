//! Connection security: TLS with Java's keystores and truststores, and SASL.
//!
//! [`Security`] holds the configured protocol. `tls` performs the handshake. `sasl` authenticates with the credentials
//! that `jaas` reads, using SCRAM or `oauth`.

mod aws;
mod cache;
mod jaas;
mod oauth;
mod peer;
mod probe;
mod sasl;
mod shell;
mod tls;

use std::sync::Arc;

pub use jaas::JaasFile;
pub use logbus_credentials::{Certificate, format_time};
pub use oauth::{Http as ProviderEndpoint, TokenProvider};
pub use peer::PeerInfo;
pub(crate) use probe::is_tls_record;
pub(crate) use probe::speaks_plain_over;
pub(crate) use sasl::Carrier;
pub use sasl::{Sasl, SaslFailure};
pub use sasl::{aws_default_key, aws_service_defaults};
pub use tls::{CertificateProblem, ProblemKind, Tls, TlsFailure, host_of};

use super::{ClientError, Properties, Result};

/// The security protocol of connections. The default is PLAINTEXT.
#[derive(Clone, Debug, Default)]
pub struct Security {
    /// The TLS config, if TLS is enabled.
    pub tls: Option<Arc<Tls>>,
    /// The SASL config, if SASL is enabled.
    pub sasl: Option<Arc<Sasl>>,
}

impl Security {
    /// Reads `security.protocol` and its TLS and SASL configs.
    ///
    /// # Errors
    /// [`ClientError::Config`] for an unknown protocol. [`ClientError::Security`] for an unusable keystore, truststore,
    /// SASL config or other security config.
    pub fn from_properties(properties: &Properties) -> Result<Security> {
        let protocol = properties.get("security.protocol").unwrap_or("PLAINTEXT");
        let (tls, sasl) = match protocol.to_ascii_uppercase().as_str() {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => {
                return Err(ClientError::Config(format!(
                    "Invalid value {protocol} for configuration security.protocol: String must be one of (case \
                     insensitive): SASL_SSL, PLAINTEXT, SSL, SASL_PLAINTEXT"
                )));
            }
        };
        Ok(Security {
            sasl: if sasl { Some(Arc::new(Sasl::from_properties(properties)?)) } else { None },
            tls: if tls { Some(Arc::new(Tls::from_properties(properties)?)) } else { None },
        })
    }

    /// Returns the value of `security.protocol`.
    pub fn protocol(&self) -> &'static str {
        match (&self.tls, &self.sasl) {
            (None, None) => "PLAINTEXT",
            (Some(_), None) => "SSL",
            (None, Some(_)) => "SASL_PLAINTEXT",
            (Some(_), Some(_)) => "SASL_SSL",
        }
    }
}
