//! OAuth tokens from identity providers, AWS credentials, and SNI.

mod aws;
mod aws_identities;
mod kafka;
mod mock_aws;
mod mock_http;
mod mock_msk;
pub mod provider;
mod sni;
mod token_sources;
mod tools;
mod transport;
mod validation;
