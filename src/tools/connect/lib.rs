//! A client for Kafka Connect's REST API.
//!
//! [`ConnectClient`] sends the requests, and masks secrets in everything that it returns, so no frontend can show one by
//! mistake. Stack traces can quote records, so it returns them only from the methods that say so. [`ConnectClusters`] has
//! a client for each Connect cluster.

mod client;
mod clusters;
mod config;
mod connector;
mod error;
mod offsets;
mod plugins;
mod secrets;
mod trace;
mod transport;
mod workers;

pub use client::{ConnectClient, Creation, Restart, Transition, Update};
pub use clusters::{
    ConnectClusters, DEFAULT_NAME, check_name, has_credentials, is_configured, is_credential_of, is_url_config,
    url_config, withhold_credentials,
};
pub use config::{CLASS_KEY, Change, Config, Definition, NAME_KEY};
pub use connector::{Connector, ConnectorRef, State, Task, connector_id};
pub use error::{ConnectError, Result};
pub use offsets::{Offsets, PartitionOffset};
pub use plugins::{InvalidKey, Plugin, PluginKey};
pub use secrets::{MASK, as_placeholder, mask_config, mask_inline};
pub use workers::URL_CONFIG;
