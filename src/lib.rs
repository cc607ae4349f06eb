//! logbus: a Kafka-compatible broker, its admin daemon, and the operator's toolbox, in one binary.
//!
//! This library re-exports the workspace's crates under one name. `ARCHITECTURE.md` describes them.

mod compat;

pub use compat::ops;
pub use {
    logbus_broker as broker, logbus_cli as cli, logbus_client as client, logbus_config as config,
    logbus_credentials as credentials, logbus_embedded_admin as admin, logbus_java_regex as java_regex,
    logbus_log as log, logbus_machine as machine, logbus_model as model, logbus_offline as offline, logbus_sim as sim,
    logbus_state as state, logbus_tui as tui, logbus_watch as watch, logbus_wire as wire,
};
