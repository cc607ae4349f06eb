//! A client for Kafka Connect's REST API.
//!
//! [`ConnectClient`] sends the requests, and masks secrets in everything that it returns, so no frontend can show one by
//! mistake. [`health`] describes failed connectors in the words that all frontends use.

mod client;
mod config;
mod connector;
mod error;
pub mod health;
mod offsets;
mod plugins;
mod secrets;
mod trace;
mod transport;
mod workers;

pub use client::{ConnectClient, Restart, Transition, Update};
pub use config::{CLASS_KEY, Change, Config, Definition, NAME_KEY};
pub use connector::{Connector, State, Task};
pub use error::{ConnectError, Result};
pub use offsets::{Offsets, PartitionOffset};
pub use plugins::{InvalidKey, Plugin, PluginKey};
pub use secrets::{MASK, mask_config, mask_inline};
pub use workers::{URL_CONFIG, is_credential};
