//! Options shared by many tools.

use crate::grammar::jopt::{Opt, Type};

/// `--bootstrap-server`.
pub const BOOTSTRAP_SERVER: Opt = Opt::required(
    "bootstrap-server",
    Type::String,
    "server to connect to",
    "REQUIRED: HOST:PORT of one or more brokers.",
);
/// `--command-config`.
pub const COMMAND_CONFIG: Opt = Opt::required(
    "command-config",
    Type::String,
    "command config property file",
    "A properties file for the admin client.",
);
