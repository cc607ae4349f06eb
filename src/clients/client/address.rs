//! Compares addresses of the form `HOST:PORT`, without resolving their names.

use std::net::IpAddr;

fn split(address: &str) -> (&str, &str) {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    (host.trim_matches(['[', ']']).trim_end_matches('.'), port)
}

/// Returns whether an address names the machine that uses it.
pub fn is_loopback(address: &str) -> bool {
    let (host, _) = split(address);
    host.eq_ignore_ascii_case("localhost")
        || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback() || ip.is_unspecified())
}

/// Returns whether two addresses are spellings of the same one.
pub fn is_same_address(first: &str, second: &str) -> bool {
    let ((first_host, first_port), (second_host, second_port)) = (split(first), split(second));
    let is_localhost =
        |host: &str| ["localhost", "127.0.0.1", "::1"].iter().any(|name| host.eq_ignore_ascii_case(name));
    let is_same_host =
        first_host.eq_ignore_ascii_case(second_host) || is_localhost(first_host) && is_localhost(second_host);
    is_same_host && first_port == second_port
}
