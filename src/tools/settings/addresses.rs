//! Compares lists of `HOST:PORT`, without resolving their names.

use logbus_client::{is_loopback, is_same_address, parse_bootstrap};

/// Returns whether every server of `list` is in one of the `known` lists.
pub(crate) fn are_all_in(list: &str, known: &[&str]) -> bool {
    let known = Vec::from_iter(known.iter().flat_map(|list| servers(list)));
    servers(list).iter().all(|a| known.iter().any(|b| is_same_address(a, b)))
}

/// Returns whether two lists have a server in common. Another port of a host counts as another listener of that server,
/// except on this machine, where clusters differ only in their ports.
pub(crate) fn overlap(first: &[String], second: &[String]) -> bool {
    let host = |address: &str| address.rsplit_once(':').map(|(host, _)| host.to_ascii_lowercase());
    let is_same = |a: &str, b: &str| is_same_address(a, b) || (!is_loopback(a) && host(a) == host(b));
    first.iter().any(|a| second.iter().any(|b| is_same(a, b)))
}

/// Returns the `HOST:PORT` of each URL in a list, without any password.
pub(crate) fn of_urls(list: &str) -> Vec<String> {
    let address = |url: &str| {
        let (scheme, rest) = url.trim().split_once("://")?;
        let host = rest.rsplit('@').next()?.split('/').next()?;
        let has_port = !host.ends_with(']') && host.contains(':');
        let default_port = if scheme.eq_ignore_ascii_case("https") { 443 } else { 80 };
        Some(if has_port { host.to_owned() } else { format!("{host}:{default_port}") })
    };
    list.split(',').filter_map(address).collect()
}

/// An invalid list is reported when the client is created.
pub(crate) fn servers(list: &str) -> Vec<String> {
    parse_bootstrap(list).unwrap_or_default()
}
