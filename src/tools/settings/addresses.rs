//! Compares lists of `HOST:PORT`, without resolving their names.

use logbus_client::{is_loopback, is_same_address, parse_bootstrap};

/// Returns whether two lists have a server in common, so that they name the same cluster.
pub(crate) fn overlap(first: &str, second: &str) -> bool {
    let second = servers(second);
    servers(first).iter().any(|a| second.iter().any(|b| is_same_address(a, b)))
}

/// Returns the servers of a list that name this machine.
pub(crate) fn local(list: &str) -> impl Iterator<Item = String> {
    servers(list).into_iter().filter(|server| is_loopback(server))
}

/// An invalid list is reported when the client is created.
fn servers(list: &str) -> Vec<String> {
    parse_bootstrap(list).unwrap_or_default()
}
