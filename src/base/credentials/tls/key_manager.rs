//! Selects the key and certificate chain to present, from all entries of a keystore.

use std::sync::Arc;

use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::{CertifiedKey, SigningKey};

use super::x509::{X509, only, split_key_info};
use super::{Role, errors, secp521r1};
use crate::Certificate;
use crate::der::{element, tag};
use crate::identity::Identity;
use crate::store::{self, StoreError};
use logbus_model::Properties;

/// The usable entries of a keystore.
#[derive(Debug)]
pub struct KeyManager {
    /// Never empty.
    entries: Vec<Entry>,
}

#[derive(Debug)]
struct Entry {
    key: Arc<CertifiedKey>,
    certificate: Certificate,
    /// The subjects and issuers in the chain, encoded as in a certificate request.
    names: Vec<Vec<u8>>,
    allows_role: bool,
}

/// The peer's preferences for the certificate.
#[derive(Default)]
struct PeerPreferences<'a> {
    schemes: Option<&'a [SignatureScheme]>,
    authorities: &'a [&'a [u8]],
    host: Option<&'a str>,
}

impl KeyManager {
    /// Loads the keystore that the `ssl.keystore.*` configs name. Returns `None` if they name none.
    ///
    /// # Errors
    /// If the store cannot be read or has no usable key.
    pub fn from_properties(properties: &Properties, role: Role) -> Result<Option<KeyManager>, StoreError> {
        let mut entries = Vec::new();
        let mut first_error = None;
        for identity in store::identities(properties)? {
            match Entry::load(identity, role) {
                Ok(entry) => entries.push(entry),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        if entries.is_empty() {
            return first_error.map_or(Ok(None), |error| Err(StoreError(error)));
        }
        Ok(Some(KeyManager { entries }))
    }

    /// Returns the certificate that a peer without preferences gets.
    pub(crate) fn default_certificate(&self) -> &[u8] {
        self.select(&PeerPreferences::default())
            .and_then(|entry| entry.key.cert.first())
            .map_or(&[], |der| der.as_ref())
    }

    /// Returns the first of the entries that fit best. If none is from a CA that the peer asks for, one is still presented,
    /// so that the peer reports an untrusted certificate instead of a missing one.
    fn select(&self, wanted: &PeerPreferences<'_>) -> Option<&Entry> {
        let now = i64::try_from(UnixTime::now().as_secs()).unwrap_or(i64::MAX);
        self.entries.iter().rev().max_by_key(|entry| {
            (
                wanted.schemes.is_none_or(|schemes| entry.key.key.choose_scheme(schemes).is_some()),
                entry.names.iter().any(|name| wanted.authorities.contains(&name.as_slice())),
                entry.allows_role,
                (entry.certificate.not_before..=entry.certificate.not_after).contains(&now),
                wanted.host.is_some_and(|host| entry.certificate.is_for(host)),
            )
        })
    }
}

impl Entry {
    fn load(identity: Identity, role: Role) -> Result<Entry, String> {
        let der = identity.chain.first().map(Vec::as_slice).unwrap_or_default();
        let leaf = X509::parse(der).map_err(|_| errors::malformed().text)?;
        let certificate = Certificate::parse(der).map_err(|_| errors::malformed().text)?;
        let key = signing_key(&identity.key).ok_or_else(|| errors::unusable_private_key(&leaf))?;
        if let Some(public) = key.public_key() {
            let bits = only(public.as_ref(), tag::SEQUENCE).and_then(split_key_info).map(|(_, bits)| bits);
            if bits != leaf.public_key().map(|(_, bits)| bits) {
                return Err("the private key does not match the certificate; use the key that it was issued for".into());
            }
        }
        let chain = identity.chain.iter().filter_map(|der| X509::parse(der).ok());
        let names = chain.flat_map(|one| [one.subject, one.issuer]).map(|name| element(tag::SEQUENCE, &[name]));
        let names = names.collect();
        let allows_role = leaf.allows(role);
        let chain = identity.chain.into_iter().map(CertificateDer::from).collect();
        Ok(Entry { key: Arc::new(CertifiedKey::new(chain, key)), certificate, names, allows_role })
    }
}

fn signing_key(der: &[u8]) -> Option<Arc<dyn SigningKey>> {
    let der = PrivateKeyDer::try_from(der).ok()?;
    match secp521r1::Key::parse(&der) {
        Some(key) => Some(Arc::new(key)),
        None => rustls::crypto::ring::sign::any_supported_type(&der).ok(),
    }
}

impl ResolvesClientCert for KeyManager {
    fn resolve(&self, authorities: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.select(&PeerPreferences { schemes: Some(schemes), authorities, host: None })
            .map(|entry| Arc::clone(&entry.key))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

impl ResolvesServerCert for KeyManager {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let authorities: Vec<&[u8]> =
            hello.certificate_authorities().unwrap_or_default().iter().map(AsRef::as_ref).collect();
        let wanted = PeerPreferences {
            schemes: Some(hello.signature_schemes()),
            authorities: &authorities,
            host: hello.server_name(),
        };
        self.select(&wanted).map(|entry| Arc::clone(&entry.key))
    }
}
