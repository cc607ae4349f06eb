//! OAuth tokens from identity providers, AWS credentials, and SNI.

mod aws;
mod kafka;
pub mod provider;
mod sni;
mod tools;
mod transport;
mod validation;
