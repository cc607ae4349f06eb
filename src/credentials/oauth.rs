//! OAUTHBEARER: tokens of identity providers (RFC 6749, 7515, 7517, 7519, 7523), as Kafka's client asks for them and its
//! broker checks them.
//!
//! Who logs in: [`request`] is what a token endpoint is asked and answers, [`Assertion`] what a client signs for it, and
//! [`Renewal`] says when a token is to be followed by the next. Who is logged in to: [`TokenChecker`] holds the provider's
//! [`KeySet`] and judges tokens by [`TokenRules`], and [`KeyKeeper`] decides when the keys are fetched anew. Nothing here
//! speaks to the network.

mod assertion;
mod bearer;
mod checker;
mod json;
mod jwt;
mod keeper;
mod keys;
mod renewal;
pub mod request;
mod retries;
mod rules;
mod signature;

pub use assertion::{Assertion, Signing};
pub use bearer::Bearer;
pub use checker::TokenChecker;
pub use json::{Object, base64_url, from_base64_url, object};
pub use jwt::{Jwt, Unreadable};
pub use keeper::KeyKeeper;
pub use keys::KeySet;
pub use renewal::Renewal;
pub use retries::Retries;
pub use rules::{Refusal, TokenRules};

#[cfg(test)]
mod vectors;
