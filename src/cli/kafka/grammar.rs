//! How Java reads the command lines of these tools.

pub mod argparse;
pub mod commands;
pub mod jopt;
pub(super) mod options;
pub(super) mod removed_flags;
pub mod usage;
