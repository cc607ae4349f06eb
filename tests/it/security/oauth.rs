//! Tokens of identity providers, keys of AWS, and the names that proxies route by.

mod aws;
mod judged;
mod kafka;
mod names;
pub mod provider;
mod tools;
mod transport;
