//! OAuth tokens from identity providers, AWS credentials, and SNI.

mod aws;
mod judged;
mod kafka;
mod names;
pub mod provider;
mod tools;
mod transport;
