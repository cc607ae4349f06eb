//! Shared code for argparse4j tools that connect to a cluster: bootstrap options and error output.

use logbus_client::{Cluster, Properties};
use logbus_kafka_common::cluster::{Failure, client_config, load};
use logbus_kafka_common::grammar::argparse::{Argument, Type};
use logbus_kafka_common::grammar::commands::Line;
use logbus_kafka_common::grammar::usage::Stop;
use logbus_ops::OpsError;
use logbus_ops::cluster::Side;

/// `--bootstrap-server`, mutually exclusive with [`CONTROLLER`].
pub(crate) const SERVER: Argument = Argument::one(
    &["--bootstrap-server"],
    Type::String,
    "BOOTSTRAP_SERVER",
    "Bootstrap brokers, as a comma-separated list of host:port.",
)
.exclusive();

/// `--bootstrap-controller`, mutually exclusive with [`SERVER`].
pub(crate) const CONTROLLER: Argument = Argument::one(
    &["--bootstrap-controller"],
    Type::String,
    "BOOTSTRAP_CONTROLLER",
    "Bootstrap controllers, as a comma-separated list of host:port.",
)
.exclusive();

/// A cluster handle and the kind of endpoint that it bootstraps from.
#[derive(Debug)]
pub(crate) struct AdminTarget {
    /// The cluster handle, which is not connected yet.
    pub cluster: Cluster,
    /// Whether the bootstrap addresses are brokers or controllers.
    pub side: Side,
    /// The properties from `--command-config`.
    pub properties: Properties,
}

/// Creates a cluster handle from the options before the subcommand.
///
/// # Errors
/// Fails like the Java client if the address or the file is invalid.
pub(crate) fn connect_admin(line: &Line) -> Result<AdminTarget, Failure> {
    connect_admin_with(&line.before, line.before.value("--command-config"))
}

/// Like [`connect_admin`], with the given options and properties file.
///
/// # Errors
/// See [`connect_admin`].
pub(crate) fn connect_admin_with(
    options: &logbus_kafka_common::grammar::argparse::Namespace,
    file: Option<&str>,
) -> Result<AdminTarget, Failure> {
    let properties = match file {
        Some(file) => load(file)?,
        None => Properties::default(),
    };
    let (side, list) = match options.value("--bootstrap-controller") {
        Some(list) => (Side::Controllers, Some(list)),
        None => (Side::Brokers, options.value("--bootstrap-server")),
    };
    let config = client_config(list, &properties)?;
    Ok(AdminTarget { cluster: Cluster::new(config), side, properties })
}

/// Formats a failed admin request as the class and message of its cause, like a tool that lets the future's exception
/// reach `main`.
pub(crate) fn admin_error(error: &OpsError, call: &str) -> Stop {
    Stop::Failure(Failure::from_ops_error(error, call).to_string())
}

/// Formats a table like `prettyPrintTable`: each cell is padded to the column width and followed by a tab.
pub(crate) fn tabbed(rows: &[Vec<String>]) -> String {
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width = |at: usize| rows.iter().filter_map(|row| row.get(at)).map(|cell| cell.chars().count()).max();
    let widths: Vec<usize> = (0..columns).map(|at| width(at).unwrap_or(0)).collect();
    let mut out = String::new();
    for row in rows {
        for (cell, width) in row.iter().zip(&widths) {
            out.push_str(&format!("{cell:width$}\t"));
        }
        out.push('\n');
    }
    out
}
