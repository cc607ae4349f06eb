//! Formatting of network addresses.

use std::fmt::Display;

/// Formats `host:port`, with brackets around an IPv6 address.
pub fn address(host: &str, port: impl Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
