//! Resolves options, `-X`, files, the environment and profiles into a cluster, its services, a route, an identity and guards. No I/O.
//!
//! The native commands, the Kafka-named tools, the destination of a copy and the daemon all call [`Inputs::resolve`].
//! docs/tools/clusters.md states its rules.

mod addresses;
mod color;
mod guards;
mod other_profiles;
mod resolve;
mod service;
mod source;

pub use color::Color;
pub use guards::add_guards;
pub use resolve::{Inputs, Layer, Settings, belongs_to_cluster};
pub use service::{Service, ServiceInput};
pub use source::{ProfileChoice, Source};

/// The config with the bootstrap servers.
pub const BOOTSTRAP: &str = "bootstrap.servers";
/// The bootstrap server to use when none is configured.
const DEFAULT_BOOTSTRAP: &str = "127.0.0.1:9092";
/// The variable with the bootstrap servers.
pub const BOOTSTRAP_VARIABLE: &str = "LOGBUS_BOOTSTRAP_SERVER";
/// The variable that names a profile.
pub const PROFILE_VARIABLE: &str = "LOGBUS_PROFILE";

#[cfg(test)]
mod tests;
