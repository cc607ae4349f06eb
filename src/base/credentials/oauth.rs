//! OAUTHBEARER tokens from identity providers (RFC 6749, 7515, 7517, 7519, 7523), requested and validated as in Kafka.
//!
//! For clients, [`request`] builds token requests and parses their responses, [`Assertion`] signs client assertions,
//! and [`Renewal`] decides when to refresh a token. For brokers, [`TokenChecker`] holds the provider's [`KeySet`] and
//! validates tokens by [`TokenRules`], and [`KeyRefreshSchedule`] decides when to refetch the keys. This module never
//! uses the network.

mod assertion;
mod bearer;
mod checker;
mod json;
mod jwt;
mod keys;
mod refresh;
mod renewal;
pub mod request;
mod retries;
mod rules;
mod signature;

pub use assertion::{Assertion, Signing};
pub use bearer::Bearer;
pub use checker::TokenChecker;
pub use json::{Object, base64_url, from_base64_url, object};
pub use jwt::{Jwt, JwtParseError};
pub use keys::KeySet;
pub use refresh::KeyRefreshSchedule;
pub use renewal::Renewal;
pub use retries::Retries;
pub use rules::{Refusal, TokenRules};

#[cfg(test)]
mod vectors;
