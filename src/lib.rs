//! logbus: a Kafka-compatible broker, its admin daemon, and the operator's toolbox, in one binary.
//!
//! This library re-exports the workspace's crates under one name. `ARCHITECTURE.md` describes them.
//!
//! Programs should use these modules:
//!
//! | Module | For |
//! |---|---|
//! | [`broker`], with [`config`] | Running a broker inside a program or a test |
//! | [`client`] | Producing, consuming and sending requests to any Kafka cluster |
//! | [`ops`] | Administration, copies and backups |
//! | [`offline`] | Reading a broker's files |
//! | [`model`] | The types that all of these share |
//!
//! The other modules are the binary's internals. Their documented items stay, because earlier releases exported them.
//! An item that is `#[doc(hidden)]` is public only for another crate of logbus, and may change in any release.

#[macro_use(renamed)]
extern crate logbus_model as _;

mod compat;

pub use compat::{admin, broker, cli, credentials, log, machine, ops, sim, state, tui, watch};
pub use {
    logbus_client as client, logbus_config as config, logbus_java_regex as java_regex, logbus_model as model,
    logbus_offline as offline, logbus_wire as wire,
};
