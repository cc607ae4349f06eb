//! Options shared by many tools.

use crate::grammar::jopt::{Opt, Type};

pub(crate) const BOOTSTRAP_SERVER: Opt = Opt::required(
    "bootstrap-server",
    Type::String,
    "server to connect to",
    "REQUIRED: HOST:PORT of one or more brokers.",
);
pub(crate) const COMMAND_CONFIG: Opt = Opt::required(
    "command-config",
    Type::String,
    "command config property file",
    "A properties file for the admin client.",
);
