//! Credentials for both ends of a secure connection: keystores, truststores and SASL mechanisms.
//!
//! `store` loads the configured stores in `pem`, `pkcs12` or `jks` format, using `der` and `pbe`. `listener_tls` builds
//! a listener's TLS config from them. `jaas` parses JAAS configurations. `scram` is the client side of SCRAM, and
//! `scram_server` and `plain` are the server sides of SCRAM and PLAIN. `oauth` validates tokens from identity
//! providers, and `aws` signs requests for Amazon MSK.

pub mod aws;
mod ber;
mod certificate;
mod der;
pub mod distinguished_name;
mod identity;
pub mod jaas;
mod jks;
mod listener_tls;
pub mod oauth;
mod pbe;
pub mod pem;
mod pkcs12;
mod plain;
mod principal_mapping;
pub mod protocols;
mod scram;
mod scram_server;
pub mod store;
pub mod tls;

pub use certificate::{Certificate, format_time};
pub use der::Damaged;
pub use listener_tls::{LISTENER_SETTINGS, ListenerTls};
pub use plain::{PlainRefusal, PlainUsers};
pub use principal_mapping::KerberosMapping;
pub use scram::Scram;
pub use scram_server::{ClientFirst, ScramCredential, ScramServer};
