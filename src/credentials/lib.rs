//! What both ends of a secured connection need: certificates and keys in the stores that Java uses, and logins.
//!
//! `store` finds what the settings name, in `pem`, `pkcs12` or `jks`, over `der` and `pbe`; `listener_tls` makes of it what a
//! listener speaks. `jaas` reads who logs in and who may; `scram` is the client's side of SCRAM, `scram_server` and `plain` are
//! the server's. `oauth` judges tokens of identity providers, `aws` signs as Amazon's brokers want it.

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

pub use certificate::{Certificate, moment};
pub use der::Damaged;
pub use listener_tls::{LISTENER_SETTINGS, ListenerTls};
pub use plain::{PlainRefusal, PlainUsers};
pub use principal_mapping::PrincipalMapping;
pub use scram::Scram;
pub use scram_server::{ClientFirst, ScramCredential, ScramServer};
