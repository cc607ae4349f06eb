//! The raw fields of an X.509 certificate (RFC 5280, section 4.1), and its translation into the profile that `webpki` parses.

use x509_parser::asn1_rs::oid;

use super::Role;
use crate::der::{Damaged, Der, element, tag};

const KEY_USAGE: &[u8] = &oid!(raw 2.5.29.15);
const SUBJECT_ALT_NAME: &[u8] = &oid!(raw 2.5.29.17);
const BASIC_CONSTRAINTS: &[u8] = &oid!(raw 2.5.29.19);
const NAME_CONSTRAINTS: &[u8] = &oid!(raw 2.5.29.30);
const CRL_DISTRIBUTION_POINTS: &[u8] = &oid!(raw 2.5.29.31);
const CERTIFICATE_POLICIES: &[u8] = &oid!(raw 2.5.29.32);
const POLICY_MAPPINGS: &[u8] = &oid!(raw 2.5.29.33);
const POLICY_CONSTRAINTS: &[u8] = &oid!(raw 2.5.29.36);
const EXTENDED_KEY_USAGE: &[u8] = &oid!(raw 2.5.29.37);
const INHIBIT_ANY_POLICY: &[u8] = &oid!(raw 2.5.29.54);

/// The extensions that `webpki` accepts as critical.
const KNOWN_TO_WEBPKI: [&[u8]; 6] =
    [KEY_USAGE, SUBJECT_ALT_NAME, BASIC_CONSTRAINTS, NAME_CONSTRAINTS, CRL_DISTRIBUTION_POINTS, EXTENDED_KEY_USAGE];

const ANY_PURPOSE: &[u8] = &oid!(raw 2.5.29.37.0);
const SERVER_AUTH: &[u8] = &oid!(raw 1.3.6.1.5.5.7.3.1);
const CLIENT_AUTH: &[u8] = &oid!(raw 1.3.6.1.5.5.7.3.2);

/// Bits of the first byte of `keyUsage`.
const DIGITAL_SIGNATURE: u8 = 0x80;
const KEY_CERT_SIGN: u8 = 0x04;

/// The tag of a `dNSName` in `subjectAltName`.
const DNS_NAME: u8 = 0x82;
const UTF8_STRING: u8 = 0x0c;
const PRINTABLE_STRING: u8 = 0x13;

#[derive(Clone, Copy)]
struct Extension<'a> {
    id: &'a [u8],
    critical: bool,
    value: &'a [u8],
}

impl Extension<'_> {
    /// Certificate policies can fail a path only if a CA requires an explicit policy (RFC 5280, section 6.1), because Kafka
    /// accepts any policy. Such a requirement is not evaluated here, so a critical one stays unsupported.
    fn is_irrelevant_policy(&self) -> bool {
        match self.id {
            CERTIFICATE_POLICIES | POLICY_MAPPINGS | INHIBIT_ANY_POLICY => true,
            POLICY_CONSTRAINTS => {
                let fields = Der::new(self.value).enter(tag::SEQUENCE);
                fields.and_then(|mut fields| fields.take_if(tag::PRIMITIVE_0)) == Ok(None)
            }
            _ => false,
        }
    }

    fn encode(&self) -> Vec<u8> {
        let critical: &[u8] = if self.critical { &[tag::BOOLEAN, 1, 0xff] } else { &[] };
        element(tag::SEQUENCE, &[&element(tag::OID, &[self.id]), critical, &element(tag::OCTETS, &[self.value])])
    }
}

/// A parsed certificate. Fields hold the contents of their DER elements, without tag and length, unless noted.
pub(super) struct X509<'a> {
    /// The whole certificate.
    pub(super) der: &'a [u8],
    /// The whole `TBSCertificate`: the bytes that the issuer signed.
    pub(super) signed: &'a [u8],
    is_v3: bool,
    serial: &'a [u8],
    pub(super) signature_algorithm: &'a [u8],
    pub(super) issuer: &'a [u8],
    validity: &'a [u8],
    pub(super) subject: &'a [u8],
    pub(super) key_info: &'a [u8],
    extensions: Vec<Extension<'a>>,
    /// The two whole elements after the `TBSCertificate`: the algorithm again, and the signature.
    trailer: &'a [u8],
}

/// A certificate as `webpki` gets to see it.
pub(super) struct Translated {
    pub(super) der: Vec<u8>,
    /// The translated `TBSCertificate`. The signature does not cover these bytes.
    pub(super) signed: Vec<u8>,
}

impl<'a> X509<'a> {
    /// Parses a certificate of version 1, 2 or 3.
    pub(super) fn parse(der: &'a [u8]) -> Result<X509<'a>, Damaged> {
        let body = only(der, tag::SEQUENCE)?;
        let mut outer = Der::new(body);
        let mut fields = outer.enter(tag::SEQUENCE)?;
        let (signed, trailer) = body.split_at(body.len() - outer.rest().len());
        let version = fields.take_if(tag::CONTEXT_0)?.map(|version| only(version, tag::INTEGER)).transpose()?;
        let is_v3 = match version {
            None | Some([0 | 1]) => false,
            Some([2]) => true,
            Some(_) => return Err(Damaged),
        };
        let mut certificate = X509 {
            der,
            signed,
            is_v3,
            serial: fields.take(tag::INTEGER)?,
            signature_algorithm: fields.take(tag::SEQUENCE)?,
            issuer: fields.take(tag::SEQUENCE)?,
            validity: fields.take(tag::SEQUENCE)?,
            subject: fields.take(tag::SEQUENCE)?,
            key_info: fields.take(tag::SEQUENCE)?,
            extensions: Vec::new(),
            trailer,
        };
        // `issuerUniqueID` and `subjectUniqueID` play no part in path validation.
        fields.take_if(0x81)?;
        fields.take_if(0x82)?;
        if is_v3 && let Some(list) = fields.take_if(tag::CONTEXT_3)? {
            let mut list = Der::new(only(list, tag::SEQUENCE)?);
            while !list.is_empty() {
                let mut extension = list.enter(tag::SEQUENCE)?;
                let id = extension.take(tag::OID)?;
                let critical = extension.take_if(tag::BOOLEAN)?.is_some_and(|flag| flag != [0]);
                certificate.extensions.push(Extension { id, critical, value: only(extension.rest(), tag::OCTETS)? });
            }
        }
        if fields.is_empty() { Ok(certificate) } else { Err(Damaged) }
    }

    fn extension(&self, id: &[u8]) -> Option<Der<'a>> {
        self.extensions.iter().find(|extension| extension.id == id).map(|extension| Der::new(extension.value))
    }

    fn has_ca_flag(&self) -> bool {
        let flag = self.extension(BASIC_CONSTRAINTS).map(|mut value| value.enter(tag::SEQUENCE)?.take(tag::BOOLEAN));
        matches!(flag, Some(Ok([1..=0xff])))
    }

    fn allows_key_usage(&self, bit: u8) -> bool {
        self.extension(KEY_USAGE)
            .is_none_or(|mut value| matches!(value.take(tag::BIT_STRING), Ok([_, bits, ..]) if bits & bit != 0))
    }

    fn lists_purpose(&self, purpose: &[u8]) -> bool {
        let Some(Ok(mut list)) = self.extension(EXTENDED_KEY_USAGE).map(|mut value| value.enter(tag::SEQUENCE)) else {
            return false;
        };
        std::iter::from_fn(|| list.take(tag::OID).ok()).any(|listed| listed == purpose)
    }

    /// Returns whether `extendedKeyUsage` is absent or allows the role.
    pub(super) fn allows(&self, role: Role) -> bool {
        let purpose = if role == Role::Server { SERVER_AUTH } else { CLIENT_AUTH };
        self.extension(EXTENDED_KEY_USAGE).is_none() || self.lists_purpose(purpose) || self.lists_purpose(ANY_PURPOSE)
    }

    /// Returns whether the certificate may be an intermediate CA.
    pub(super) fn is_ca(&self) -> bool {
        self.has_ca_flag() && self.allows_key_usage(KEY_CERT_SIGN)
    }

    /// Returns whether the certificate may issue others when it is in the trust store. Version 1 cannot be marked as a CA.
    pub(super) fn may_be_anchor(&self) -> bool {
        !self.is_v3 || self.is_ca()
    }

    /// Returns whether this is a CA whose key is not meant for handshakes.
    pub(super) fn signs_only_certificates(&self) -> bool {
        self.has_ca_flag() && !self.allows_key_usage(DIGITAL_SIGNATURE)
    }

    /// Returns the OID of a critical extension that is not supported.
    pub(super) fn unsupported_extension(&self) -> Option<&'a [u8]> {
        let is_supported = |one: &Extension<'_>| KNOWN_TO_WEBPKI.contains(&one.id) || one.is_irrelevant_policy();
        self.extensions.iter().find(|one| one.critical && !is_supported(one)).map(|one| one.id)
    }

    /// Returns the algorithm identifier and the bit string of the public key.
    pub(super) fn public_key(&self) -> Result<(&'a [u8], &'a [u8]), Damaged> {
        split_key_info(self.key_info)
    }

    /// Translates the certificate for use as an issuer. One that may not sign certificates loses its CA flag.
    pub(super) fn as_issuer(&self) -> Translated {
        let is_ca = self.is_ca();
        self.translate(self.extensions.iter().copied().filter(|one| is_ca || one.id != BASIC_CONSTRAINTS))
    }

    /// Translates the certificate for use as the peer's own, for which a CA flag has no meaning.
    ///
    /// `host` is the common name, if host name verification would fall back to it. It is added as an alternative name,
    /// so that the name constraints of the issuers apply to it.
    pub(super) fn as_leaf(&self, host: Option<&str>) -> Result<Translated, Damaged> {
        let has_any_purpose = self.lists_purpose(ANY_PURPOSE);
        let mut names = Vec::new();
        if let Some(host) = host {
            let listed = self.extension(SUBJECT_ALT_NAME).map(|value| only(value.rest(), tag::SEQUENCE)).transpose()?;
            names = element(tag::SEQUENCE, &[listed.unwrap_or_default(), &element(DNS_NAME, &[host.as_bytes()])]);
        }
        let kept = self.extensions.iter().copied().filter(|one| match one.id {
            BASIC_CONSTRAINTS => false,
            EXTENDED_KEY_USAGE => !has_any_purpose,
            SUBJECT_ALT_NAME => host.is_none(),
            _ => true,
        });
        let added = host.map(|_| Extension { id: SUBJECT_ALT_NAME, critical: false, value: &names });
        let mut extensions: Vec<Extension<'_>> = kept.collect();
        extensions.extend(added);
        Ok(self.translate(extensions.into_iter()))
    }

    /// Encodes the certificate as version 3 with the given extensions.
    fn translate<'b>(&self, extensions: impl Iterator<Item = Extension<'b>>) -> Translated {
        let mut fields = element(tag::CONTEXT_0, &[&[tag::INTEGER, 1, 2]]);
        fields.extend(element(tag::INTEGER, &[self.serial]));
        let [issuer, subject] =
            [self.issuer, self.subject].map(|name| canonical(name).unwrap_or_else(|_| name.to_vec()));
        for field in [self.signature_algorithm, &issuer, self.validity, &subject, self.key_info] {
            fields.extend(element(tag::SEQUENCE, &[field]));
        }
        let list: Vec<u8> = extensions.filter(|one| !one.is_irrelevant_policy()).flat_map(|one| one.encode()).collect();
        if !list.is_empty() {
            fields.extend(element(tag::CONTEXT_3, &[&element(tag::SEQUENCE, &[&list])]));
        }
        let signed = element(tag::SEQUENCE, &[&fields]);
        Translated { der: element(tag::SEQUENCE, &[&signed, self.trailer]), signed }
    }
}

/// Normalizes a name, because `webpki` compares names as bytes. String type, case and extra spaces do not count (RFC 5280, 7.1).
fn canonical(name: &[u8]) -> Result<Vec<u8>, Damaged> {
    let mut sets = Der::new(name);
    let mut canonical = Vec::new();
    while !sets.is_empty() {
        let mut set = sets.enter(tag::SET)?;
        let mut attributes = Vec::new();
        while !set.is_empty() {
            let mut attribute = set.enter(tag::SEQUENCE)?;
            let id = attribute.take(tag::OID)?;
            let value = attribute.next()?;
            let value = match (value.tag, std::str::from_utf8(value.body)) {
                (UTF8_STRING | PRINTABLE_STRING, Ok(text)) => {
                    let words: Vec<&str> = text.split(' ').filter(|word| !word.is_empty()).collect();
                    element(UTF8_STRING, &[words.join(" ").to_ascii_lowercase().as_bytes()])
                }
                _ => element(value.tag, &[value.body]),
            };
            attributes.extend(element(tag::SEQUENCE, &[&element(tag::OID, &[id]), &value]));
        }
        canonical.extend(element(tag::SET, &[&attributes]));
    }
    Ok(canonical)
}

/// Splits the contents of a `SubjectPublicKeyInfo` into algorithm identifier and bit string.
pub(super) fn split_key_info(key_info: &[u8]) -> Result<(&[u8], &[u8]), Damaged> {
    let mut fields = Der::new(key_info);
    Ok((fields.take(tag::SEQUENCE)?, fields.take(tag::BIT_STRING)?))
}

/// Returns the contents of the only element in `bytes`.
pub(super) fn only(bytes: &[u8], tag: u8) -> Result<&[u8], Damaged> {
    let mut der = Der::new(bytes);
    let body = der.take(tag)?;
    if der.is_empty() { Ok(body) } else { Err(Damaged) }
}
