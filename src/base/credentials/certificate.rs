//! Certificate details, for messages and for host name verification.

use std::net::IpAddr;

use x509_parser::asn1_rs::{Any, Tag};
use x509_parser::prelude::{AttributeTypeAndValue, GeneralName, X509Certificate, X509Name};

use super::der::{Damaged, Der, tag};

/// The fields of an X.509 certificate that logbus uses. Signature verification is left to rustls.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Certificate {
    /// The subject's distinguished name.
    pub subject: String,
    /// The issuer's distinguished name.
    pub issuer: String,
    /// Start of the validity period, in seconds since the Unix epoch.
    pub not_before: i64,
    /// End of the validity period, in seconds since the Unix epoch.
    pub not_after: i64,
    /// The DNS names among the subject alternative names.
    pub dns_names: Vec<String>,
    /// The IP addresses among the subject alternative names.
    pub ip_addresses: Vec<IpAddr>,
}

impl Certificate {
    /// Parses a DER certificate.
    pub fn parse(der: &[u8]) -> Result<Certificate, Damaged> {
        let certificate = decode(der)?;
        let mut dns_names = Vec::new();
        let mut ip_addresses = Vec::new();
        let alternative_names = certificate.subject_alternative_name().map_err(|_| Damaged)?;
        for name in alternative_names.iter().flat_map(|extension| &extension.value.general_names) {
            match *name {
                GeneralName::DNSName(name) => dns_names.push(name.to_owned()),
                GeneralName::IPAddress(bytes) => ip_addresses.extend(ip_address(bytes)),
                _ => {}
            }
        }
        Ok(Certificate {
            subject: short_name(certificate.subject()),
            issuer: short_name(certificate.issuer()),
            not_before: certificate.validity().not_before.timestamp(),
            not_after: certificate.validity().not_after.timestamp(),
            dns_names,
            ip_addresses,
        })
    }

    /// Returns whether the certificate matches a host, by the rules of Java's HTTPS check. An IP address must be a
    /// subject alternative name. A host name may be the common name if there are no DNS alternative names.
    pub fn is_for(&self, host: &str) -> bool {
        if let Ok(address) = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>() {
            return self.ip_addresses.contains(&address);
        }
        if self.dns_names.is_empty() {
            return self.common_name().is_some_and(|name| name_matches(name, host));
        }
        self.dns_names.iter().any(|name| name_matches(name, host))
    }

    pub(crate) fn common_name(&self) -> Option<&str> {
        self.subject.split(", ").find_map(|part| part.strip_prefix("CN="))
    }

    /// Returns the names that the certificate is valid for, as a comma-separated list.
    pub fn names(&self) -> String {
        let mut names = self.dns_names.clone();
        names.extend(self.ip_addresses.iter().map(ToString::to_string));
        if self.dns_names.is_empty() {
            names.extend(self.common_name().map(str::to_owned));
        }
        if names.is_empty() { "no host name".to_owned() } else { names.join(", ") }
    }

    /// Returns the formatted expiry time.
    pub fn expiry(&self) -> String {
        format_time(self.not_after)
    }
}

/// Returns the algorithm identifier's content and the key's bit string from a certificate's `SubjectPublicKeyInfo`.
pub(super) fn public_key(der: &[u8]) -> Result<(&[u8], &[u8]), Damaged> {
    let mut info = Der::new(decode(der)?.tbs_certificate.subject_pki.raw).enter(tag::SEQUENCE)?;
    Ok((info.take(tag::SEQUENCE)?, info.take(tag::BIT_STRING)?))
}

/// Decodes a DER certificate.
pub(crate) fn decode(der: &[u8]) -> Result<X509Certificate<'_>, Damaged> {
    x509_parser::parse_x509_certificate(der).map(|(_, certificate)| certificate).map_err(|_| Damaged)
}

/// Formats seconds since the Unix epoch as a UTC time.
pub fn format_time(seconds: i64) -> String {
    jiff::Timestamp::from_second(seconds)
        .map_or_else(|_| format!("@{seconds}"), |at| at.strftime("%Y-%m-%d %H:%M:%SZ").to_string())
}

fn name_matches(pattern: &str, host: &str) -> bool {
    let host = host.trim_end_matches('.');
    match pattern.strip_prefix("*.") {
        // A wildcard matches exactly one label, and needs at least two labels after it.
        Some(rest) => host.split_once('.').is_some_and(|(label, domain)| {
            !label.is_empty() && rest.contains('.') && domain.eq_ignore_ascii_case(rest)
        }),
        None => pattern.eq_ignore_ascii_case(host),
    }
}

/// Formats the common attributes of a distinguished name, most specific first, as Java prints them.
fn short_name(name: &X509Name<'_>) -> String {
    let format = |attribute: &AttributeTypeAndValue<'_>| {
        let key = match attribute.attr_type().to_id_string().as_str() {
            "2.5.4.3" => "CN",
            "2.5.4.6" => "C",
            "2.5.4.7" => "L",
            "2.5.4.8" => "ST",
            "2.5.4.10" => "O",
            "2.5.4.11" => "OU",
            _ => return None,
        };
        Some(format!("{key}={}", text(attribute.attr_value())))
    };
    let mut parts: Vec<String> = name.iter_attributes().filter_map(format).collect();
    parts.reverse();
    parts.join(", ")
}

fn text(value: &Any<'_>) -> String {
    if value.tag() == Tag::BmpString {
        let units: Vec<u16> = value.data.as_chunks().0.iter().map(|&pair| u16::from_be_bytes(pair)).collect();
        return String::from_utf16_lossy(&units);
    }
    String::from_utf8_lossy(value.data).into_owned()
}

fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(bytes).map(IpAddr::from).or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn for_names(subject: &str, dns: &[&str], ip: &[&str]) -> Certificate {
        Certificate {
            subject: subject.to_owned(),
            issuer: String::new(),
            not_before: 0,
            not_after: 0,
            dns_names: dns.iter().map(|name| (*name).to_owned()).collect(),
            ip_addresses: ip.iter().map(|ip| ip.parse().unwrap()).collect(),
        }
    }

    #[test]
    fn verifies_host_names_as_java_does() {
        let san = for_names("CN=other", &["kafka.example.org", "*.b.example.org"], &["10.0.0.1"]);
        for good in ["kafka.example.org", "KAFKA.example.org", "x.b.example.org", "10.0.0.1"] {
            assert!(san.is_for(good), "{good}");
        }
        for bad in ["other", "example.org", "y.x.b.example.org", "b.example.org", "10.0.0.2", "::1"] {
            assert!(!san.is_for(bad), "{bad}");
        }
        let plain = for_names("CN=localhost, O=Test", &[], &[]);
        assert!(plain.is_for("localhost") && !plain.is_for("127.0.0.1"));
        assert!(!for_names("CN=*.org", &[], &[]).is_for("example.org"));
    }
}
