//! A client for any Schema Registry with Confluent's API, and the operations that take several requests. The registry
//! that logbus serves is in the crate `registry_server`.

pub mod backup;
pub mod check;
mod client;
pub mod compare;
mod config;
mod error;
mod file;
pub mod manifest;
mod pretty;
mod types;

pub use client::{Exchange, RegisterOptions, RegistryClient, check_may_delete};
pub use config::{URL_CONFIG, URL_VARIABLE, is_credential};
pub use error::{RegistryError, Result};
pub use file::SchemaFile;
pub use pretty::pretty;
pub use types::{Compatibility, Definition, Guid, Reference, Registered, SchemaId, Setting};
