//! AWS: who a client is there, and how it proves that to a broker of Amazon MSK (the mechanism `AWS_MSK_IAM`).
//!
//! [`Sources`] finds keys in what a machine has at hand: the environment and the profiles of `~/.aws`. Nothing here asks
//! the network for any.

mod msk;
mod profiles;
mod signing;
mod sources;

pub use msk::{bearer_token, is_acknowledged, payload, region_of};
pub use profiles::{Profile, Profiles};
pub use signing::{AwsKey, Scope, presigned};
pub use sources::{Found, Sources, of_process};
