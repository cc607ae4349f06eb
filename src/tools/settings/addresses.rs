//! Compares lists of `HOST:PORT`, without resolving their names.

use logbus_client::{is_loopback, is_same_address, parse_bootstrap};

/// Returns whether every server of `list` is in one of the `known` lists.
pub(crate) fn are_all_in(list: &str, known: &[&str]) -> bool {
    let known = Vec::from_iter(known.iter().flat_map(|list| servers(list)));
    servers(list).iter().all(|a| known.iter().any(|b| is_same_address(a, b)))
}

/// Returns the servers of a list that name this machine.
pub(crate) fn local(list: &str) -> impl Iterator<Item = String> {
    servers(list).into_iter().filter(|server| is_loopback(server))
}

/// An invalid list is reported when the client is created.
fn servers(list: &str) -> Vec<String> {
    parse_bootstrap(list).unwrap_or_default()
}
