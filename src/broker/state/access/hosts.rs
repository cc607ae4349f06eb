//! ACL host patterns: wildcard, single address or CIDR block (`CidrUtils.java`).

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::WILDCARD;

/// The addresses that an ACL's host field matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hosts {
    /// Every address.
    All,
    /// A single address.
    One(IpAddr),
    /// A CIDR block: base address and prefix length.
    Network(IpAddr, u32),
    /// No address. Host names are not resolved, and an address must be written as Java formats it.
    Nobody,
}

/// Formats an address as `InetAddress.getHostAddress` does, without compressing zeros in IPv6.
pub fn address_text(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => address.segments().map(|segment| format!("{segment:x}")).join(":"),
    }
}

impl Hosts {
    /// Parses an ACL's host field.
    pub fn parse(text: &str) -> Hosts {
        if text == WILDCARD {
            return Hosts::All;
        }
        if let Some((base, bits)) = parse_cidr(text) {
            return Hosts::Network(base, bits);
        }
        match text.parse::<IpAddr>() {
            // Kafka compares addresses as strings.
            Ok(address) if address_text(address) == text => Hosts::One(address),
            _ => Hosts::Nobody,
        }
    }

    /// Returns whether the pattern matches an address.
    pub fn contain(&self, address: IpAddr) -> bool {
        match (*self, address) {
            (Hosts::All, _) => true,
            (Hosts::One(one), _) => one == address,
            (Hosts::Network(IpAddr::V4(base), bits), IpAddr::V4(address)) => {
                let rest = 32 - bits;
                u32::from(base).checked_shr(rest) == u32::from(address).checked_shr(rest)
            }
            (Hosts::Network(IpAddr::V6(base), bits), IpAddr::V6(address)) => {
                let rest = 128 - bits;
                u128::from(base).checked_shr(rest) == u128::from(address).checked_shr(rest)
            }
            (Hosts::Network(..) | Hosts::Nobody, _) => false,
        }
    }
}

/// Parses CIDR notation such as `10.0.0.0/8` or `fd00::/8`.
fn parse_cidr(text: &str) -> Option<(IpAddr, u32)> {
    let (base, bits) = text.split_once('/')?;
    let is_number = !bits.is_empty() && bits.len() <= 3 && bits.bytes().all(|b| b.is_ascii_digit());
    let bits: u32 = bits.parse().ok().filter(|_| is_number)?;
    if base.contains(':') {
        return (bits <= 128).then_some((IpAddr::V6(base.parse::<Ipv6Addr>().ok()?), bits));
    }
    let mut octets = [0; 4];
    let mut parts = base.split('.');
    for octet in &mut octets {
        let part = parts.next().filter(|part| part.len() <= 3 && part.bytes().all(|b| b.is_ascii_digit()))?;
        *octet = part.parse().ok()?;
    }
    (parts.next().is_none() && bits <= 32).then_some((IpAddr::V4(Ipv4Addr::from(octets)), bits))
}

/// Validates the host of a new ACL, with the same checks as Kafka.
///
/// # Errors
/// Returns a message that describes the problem.
pub(crate) fn check_host(text: &str) -> Result<(), String> {
    if text.is_empty() {
        return Err("Host pattern cannot be null or empty".to_owned());
    }
    if text.contains('/') && parse_cidr(text).is_none() {
        return Err(format!("Invalid CIDR notation '{text}': expected a form such as 10.0.0.0/8 or fd00::/8"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host_matches(host: &str, address: &str) -> bool {
        Hosts::parse(host).contain(address.parse().unwrap())
    }

    #[test]
    fn matches_wildcard_address_and_cidr_block() {
        for (host, address) in [
            ("*", "10.0.0.7"),
            ("10.0.0.7", "10.0.0.7"),
            ("10.0.0.0/8", "10.255.255.255"),
            ("10.0.0.0/8", "10.0.0.0"),
            ("10.1.2.3/8", "10.9.9.9"),
            ("0.0.0.0/0", "192.168.1.1"),
            ("10.0.0.7/32", "10.0.0.7"),
            ("fd00::/8", "fd12::1"),
            ("::/0", "fd12::1"),
            ("0:0:0:0:0:0:0:1", "::1"),
        ] {
            assert!(host_matches(host, address), "{host} should match {address}");
        }
        for (host, address) in [
            ("10.0.0.7", "10.0.0.8"),
            ("10.0.0.0/8", "11.0.0.0"),
            ("10.0.0.7/32", "10.0.0.8"),
            ("0.0.0.0/0", "::1"),
            ("::/0", "10.0.0.7"),
            ("::1", "::1"),
            ("localhost", "127.0.0.1"),
            ("10.0.0.0/33", "10.0.0.0"),
        ] {
            assert!(!host_matches(host, address), "{host} should not match {address}");
        }
    }

    #[test]
    fn rejects_invalid_cidr_but_accepts_host_names() {
        for fine in ["*", "10.0.0.0/8", "fd00::/8", "client.example.org", "10.0.0.7"] {
            assert_eq!(check_host(fine), Ok(()), "{fine}");
        }
        for wrong in ["", "10.0.0.0/33", "10.0.0/8", "10.0.0.0/", "fd00::/129", "a/b", "10.0.0.0/+8", "256.0.0.0/8"] {
            assert!(check_host(wrong).is_err(), "{wrong}");
        }
    }
}
