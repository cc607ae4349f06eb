//! AWS credentials, and authentication to Amazon MSK with the `AWS_MSK_IAM` mechanism.
//!
//! [`Sources`] selects an identity from the environment and the profiles of `~/.aws`. This module never uses the
//! network: the crate `logbus-aws` gets temporary credentials.

mod chain;
mod msk;
mod profiles;
mod signing;
mod sources;

pub use chain::{Identity, Role};
pub use msk::{bearer_token, is_acknowledged, payload};
pub use profiles::{Profile, Profiles};
pub use signing::{AwsKey, Ring};
pub use sources::{CredentialSource, Sources, parse_process_output};
