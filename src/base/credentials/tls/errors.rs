//! Turns certificate and handshake failures into one sentence with the cause and the remedy.

use std::fmt::Debug;
use std::sync::Arc;

use rustls::pki_types::{UnixTime, alg_id};
use rustls::{CertificateError, OtherError, PeerIncompatible};

use super::Role;
use super::x509::X509;
use crate::der::{Der, tag};
use crate::distinguished_name::dotted;
use crate::{Certificate, format_time};
use logbus_model::visible_line;

const SUPPORTED_KEYS: &str = "use an RSA key of 2048 to 4096 bits, an EC key on P-256, P-384 or P-521, or Ed25519";
const MIN_RSA_BITS: usize = 2048;
const MAX_RSA_BITS: usize = 8192;

/// Why a peer's certificate was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Rejection {
    /// The class of the failure.
    pub kind: RejectionKind,
    /// The cause. It includes the remedy for [`RejectionKind::Other`]; for the other kinds, that depends on the caller.
    pub text: String,
}

/// The failures that have a TLS alert of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectionKind {
    /// No trusted CA issued the certificate.
    Untrusted,
    /// A certificate in the chain expired at this time.
    Expired(UnixTime),
    /// A certificate in the chain is not valid before this time.
    NotYetValid(UnixTime),
    /// Any other failure.
    Other,
}

impl From<Rejection> for rustls::Error {
    /// Converts to the error that sends the matching alert. Only `Other` can carry the text.
    fn from(rejection: Rejection) -> rustls::Error {
        let time = UnixTime::now();
        rustls::Error::InvalidCertificate(match rejection.kind {
            RejectionKind::Untrusted => CertificateError::UnknownIssuer,
            RejectionKind::Expired(not_after) => CertificateError::ExpiredContext { time, not_after },
            RejectionKind::NotYetValid(not_before) => CertificateError::NotValidYetContext { time, not_before },
            RejectionKind::Other => CertificateError::Other(OtherError(Arc::new(rejection))),
        })
    }
}

fn other(text: String) -> Rejection {
    Rejection { kind: RejectionKind::Other, text }
}

/// Names a certificate. The subject comes from the peer, so control characters are escaped.
fn name(certificate: &X509<'_>) -> String {
    match Certificate::parse(certificate.der) {
        Ok(parsed) if !parsed.subject.is_empty() => format!("the certificate of {}", visible_line(&parsed.subject)),
        _ => "the certificate".to_owned(),
    }
}

fn seconds(time: UnixTime) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

pub(super) fn malformed() -> Rejection {
    other("the certificate is not valid X.509; check it with `openssl x509 -text` and reissue it".into())
}

pub(super) fn not_for_handshakes(leaf: &X509<'_>) -> Rejection {
    let name = name(leaf);
    other(format!(
        "{name} is a CA certificate whose key usage lacks digitalSignature; issue a leaf certificate with it"
    ))
}

pub(super) fn bad_handshake_signature(leaf: &X509<'_>) -> Rejection {
    other(unsupported_key(leaf).unwrap_or_else(|| {
        format!("the handshake was not signed with the key of {}; check the peer's keystore", name(leaf))
    }))
}

pub(super) fn unusable_private_key(leaf: &X509<'_>) -> String {
    unsupported_key(leaf)
        .unwrap_or_else(|| format!("the private key for {} is corrupt or not supported; {SUPPORTED_KEYS}", name(leaf)))
}

/// Describes the key of a certificate if signatures cannot be verified with it.
fn unsupported_key(certificate: &X509<'_>) -> Option<String> {
    let (algorithm, bits) = certificate.public_key().ok()?;
    let curves = [alg_id::ECDSA_P256, alg_id::ECDSA_P384, alg_id::ECDSA_P521, alg_id::ED25519];
    if curves.iter().any(|curve| curve.as_ref() == algorithm) {
        return None;
    }
    let key = match dotted(Der::new(algorithm).take(tag::OID).ok()?).as_str() {
        "1.2.840.113549.1.1.1" => {
            let modulus = Der::new(bits.get(1..)?).enter(tag::SEQUENCE).ok()?.take(tag::INTEGER).ok()?;
            let size = modulus.strip_prefix(&[0]).unwrap_or(modulus).len() * 8;
            if (MIN_RSA_BITS..=MAX_RSA_BITS).contains(&size) {
                return None;
            }
            format!("a {size}-bit RSA key")
        }
        "1.2.840.113549.1.1.10" => "an RSASSA-PSS key".to_owned(),
        "1.2.840.10040.4.1" => "a DSA key".to_owned(),
        "1.2.840.10045.2.1" => "an EC key on another curve".to_owned(),
        "1.3.101.113" => "an Ed448 key".to_owned(),
        oid => format!("a key of type {oid}"),
    };
    Some(format!("{} has {key}, which is not supported; {SUPPORTED_KEYS}", name(certificate)))
}

fn signature_name(algorithm: &[u8]) -> String {
    let oid = dotted(Der::new(algorithm).take(tag::OID).unwrap_or_default());
    match oid.as_str() {
        "1.2.840.113549.1.1.5" | "1.2.840.10045.4.1" | "1.2.840.10040.4.3" | "1.3.14.3.2.29" => {
            "SHA-1, which is insecure".to_owned()
        }
        "1.2.840.113549.1.1.4" => "MD5, which is insecure".to_owned(),
        "1.2.840.113549.1.1.14" | "1.2.840.10045.4.3.1" => "SHA-224, which is not supported".to_owned(),
        "1.2.840.113549.1.1.10" => "RSASSA-PSS parameters that are not supported".to_owned(),
        _ => format!("the unsupported algorithm {oid}"),
    }
}

/// Explains why no path was found. `chain` starts with the leaf; `trusted` has the trusted certificates that it names as issuers.
pub(super) fn explain(error: &webpki::Error, chain: &[X509<'_>], trusted: &[X509<'_>], role: Role) -> Rejection {
    use webpki::Error as E;
    let Some((leaf, intermediates)) = chain.split_first() else { return malformed() };
    let leaf_name = name(leaf);
    let culprit = |is_it: &dyn Fn(&X509<'_>) -> bool| name(chain.iter().find(|one| is_it(one)).unwrap_or(leaf));
    let dated = |is_it: &dyn Fn(Certificate) -> bool| culprit(&|one| Certificate::parse(one.der).is_ok_and(is_it));
    let issuer_key = || intermediates.iter().chain(trusted).find_map(unsupported_key);
    let not_a_ca = |issuer: &str| {
        format!(
            "{issuer} issued another certificate but is not a CA; reissue it as X.509 v3 with basicConstraints=CA:TRUE and \
             key usage keyCertSign"
        )
    };
    other(match error {
        E::CertExpired { not_after, .. } => {
            let end = seconds(*not_after);
            let text = format!("{} expired at {}", dated(&|one| one.not_after == end), format_time(end));
            return Rejection { kind: RejectionKind::Expired(*not_after), text };
        }
        E::CertNotValidYet { not_before, .. } => {
            let start = seconds(*not_before);
            let text = format!("{} is not valid before {}", dated(&|one| one.not_before == start), format_time(start));
            return Rejection { kind: RejectionKind::NotYetValid(*not_before), text };
        }
        E::UnknownIssuer => match trusted.iter().find(|one| !one.may_be_anchor() && one.subject != leaf.subject) {
            Some(issuer) => not_a_ca(&name(issuer)),
            None => return untrusted(leaf),
        },
        E::InvalidCertValidity => {
            format!("{} expires before it becomes valid; reissue it", dated(&|one| one.not_after < one.not_before))
        }
        E::EndEntityUsedAsCa => not_a_ca(&name(intermediates.iter().find(|one| !one.is_ca()).unwrap_or(leaf))),
        E::InvalidSignatureForPublicKey | E::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => issuer_key()
            .unwrap_or_else(|| {
                format!(
                    "a signature in the chain of {leaf_name} does not match its issuer's key; if the CA was recreated \
                     under the same name, update the truststore or reissue the certificate"
                )
            }),
        E::UnsupportedSignatureAlgorithmContext(context) => issuer_key().unwrap_or_else(|| {
            let algorithm = &context.signature_algorithm_id[..];
            format!(
                "{} is signed with {}; reissue it with SHA-256 (`openssl x509 -req -sha256`)",
                culprit(&|one| one.signature_algorithm == algorithm),
                signature_name(algorithm)
            )
        }),
        E::RequiredEkuNotFoundContext(_) | E::EmptyEkuExtension => {
            let purpose = if role == Role::Server { "serverAuth" } else { "clientAuth" };
            let name = culprit(&|one| !one.allows(role));
            format!("the extended key usage of {name} lacks {purpose}; reissue it with {purpose}")
        }
        E::UnsupportedCriticalExtension => {
            let (one, id) =
                chain.iter().find_map(|one| Some((one, one.unsupported_extension()?))).unwrap_or((leaf, &[]));
            format!("{} has the unsupported critical extension {}; reissue it without that", name(one), dotted(id))
        }
        E::NameConstraintViolation => {
            format!("{leaf_name} violates the name constraints of its CA; reissue it with names that the CA may sign")
        }
        E::PathLenConstraintViolated => format!(
            "the chain of {leaf_name} has more intermediate CAs than a path length constraint allows; issue it from a higher CA"
        ),
        E::MaximumPathDepthExceeded
        | E::MaximumPathBuildCallsExceeded
        | E::MaximumSignatureChecksExceeded
        | E::MaximumNameConstraintComparisonsExceeded => {
            format!("the chain of {leaf_name} is too long to validate; use at most 6 intermediate CAs")
        }
        error => {
            format!(
                "the chain of {leaf_name} is malformed ({}); check it with `openssl verify` and reissue it",
                variant_text(error)
            )
        }
    })
}

fn untrusted(leaf: &X509<'_>) -> Rejection {
    let issuer = Certificate::parse(leaf.der).map(|parsed| parsed.issuer).unwrap_or_default();
    let issuer = if leaf.issuer == leaf.subject { "itself".into() } else { visible_line(&issuer) };
    let text = format!("{} (signed by {issuer}) is not signed by a trusted CA", name(leaf));
    Rejection { kind: RejectionKind::Untrusted, text }
}

/// Describes a failed handshake. The `Display` of these errors prints Rust enum variants.
pub fn describe_error(error: &rustls::Error) -> String {
    use rustls::Error as E;
    match error {
        E::InvalidCertificate(CertificateError::Other(OtherError(cause))) => cause.to_string(),
        E::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "no CA in the truststore issued the certificate; add its CA to ssl.truststore.location, and intermediate \
             CAs to the peer's keystore"
                .to_owned()
        }
        E::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. }) => {
            format!("the certificate or its CA expired at {}; renew it", format_time(seconds(*not_after)))
        }
        E::InvalidCertificate(CertificateError::NotValidYetContext { not_before, .. }) => {
            format!(
                "the certificate or its CA is not valid before {}; check the clocks",
                format_time(seconds(*not_before))
            )
        }
        E::InvalidCertificate(cause) => format!("the certificate is invalid ({}); reissue it", variant_text(cause)),
        E::NoCertificatesPresented => "the peer sent no certificate; set ssl.keystore.location there".to_owned(),
        E::AlertReceived(alert) => {
            format!("the peer sent the TLS alert \"{}\"; its log has the cause", variant_text(alert))
        }
        E::PeerIncompatible(PeerIncompatible::NoSignatureSchemesInCommon) => {
            "the peer supports no signature algorithm for the local key; use an RSA or P-256 key".to_owned()
        }
        E::PeerIncompatible(cause) => {
            format!("{}; compare ssl.enabled.protocols and ssl.cipher.suites on both sides", variant_text(cause))
        }
        E::PeerMisbehaved(cause) => format!("the peer violated the TLS protocol ({})", variant_text(cause)),
        E::InvalidMessage(cause) => format!("the peer sent an invalid TLS message ({})", variant_text(cause)),
        other => other.to_string(),
    }
}

/// Spells out the name of an enum variant, without its fields: `UnknownCA` becomes "unknown ca".
fn variant_text(variant: &dyn Debug) -> String {
    let mut words = String::new();
    for c in format!("{variant:?}").chars().take_while(char::is_ascii_alphanumeric) {
        if c.is_ascii_uppercase() && words.ends_with(|last: char| !last.is_ascii_uppercase()) {
            words.push(' ');
        }
        words.push(c);
    }
    words.to_lowercase()
}
