//! Certificate chain validation.
//!
//! `webpki` rejects some certificates that Java accepts: version 1, a leaf with `CA:TRUE`, critical policy extensions. Instead
//! of a second path validator, it gets a translation of each certificate without those features, and checks dates, CA flags,
//! path lengths, extended key usage and name constraints on that. Signatures are always verified over the original bytes:
//! [`OverOriginal`] puts them back.

use rustls::DistinguishedName;
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm, TrustAnchor, UnixTime,
};
use webpki::{EndEntityCert, KeyUsage};

use super::errors::{self, Rejection};
use super::x509::{Translated, X509};
use super::{Role, algorithms};
use crate::Certificate;
use crate::store::StoreError;

/// A validator for certificate chains, based on a truststore.
#[derive(Debug)]
pub struct TrustManager {
    trusted: Vec<Vec<u8>>,
    anchors: Vec<TrustAnchor<'static>>,
    subjects: Vec<DistinguishedName>,
}

impl TrustManager {
    /// Creates a trust manager from DER certificates.
    ///
    /// # Errors
    /// If none of them can be parsed.
    pub fn new(trusted: Vec<Vec<u8>>) -> Result<TrustManager, StoreError> {
        let mut anchors = Vec::new();
        let mut subjects = Vec::new();
        for certificate in trusted.iter().filter_map(|der| X509::parse(der).ok()) {
            let translated = CertificateDer::from(certificate.as_issuer().der);
            let Ok(anchor) = webpki::anchor_from_trusted_cert(&translated) else { continue };
            subjects.push(DistinguishedName::in_sequence(certificate.subject));
            // Otherwise the owner of a trusted client certificate could issue one for any principal.
            if certificate.may_be_anchor() {
                anchors.push(anchor.to_owned());
            }
        }
        if subjects.is_empty() {
            return Err(StoreError("none of the trusted certificates can be read".into()));
        }
        Ok(TrustManager { trusted, anchors, subjects })
    }

    /// Returns the subjects of the trusted certificates, which a listener sends in its certificate request.
    pub(crate) fn subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    /// Validates a peer's certificate. As in Java, one that is itself in the trust store needs no further checks.
    /// The host name is not verified here.
    ///
    /// # Errors
    /// The cause and the remedy, if there is no valid path to a trusted CA.
    pub fn verify(
        &self,
        leaf: &[u8],
        intermediates: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
    ) -> Result<(), Rejection> {
        if self.trusted.iter().any(|der| der == leaf) {
            return Ok(());
        }
        let leaf = X509::parse(leaf).map_err(|_| errors::malformed())?;
        if leaf.signs_only_certificates() {
            return Err(errors::not_for_handshakes(&leaf));
        }
        let host = if role == Role::Server { host_in_common_name(leaf.der) } else { None };
        let mut translated = vec![leaf.as_leaf(host.as_deref()).map_err(|_| errors::malformed())?];
        let mut chain = vec![leaf];
        // A version 1 root cannot be an intermediate. Leaving it out reports an untrusted one as such, not as "no CA".
        let issuers = intermediates.iter().filter_map(|der| X509::parse(der).ok());
        for issuer in issuers.filter(|one| one.is_ca() || one.subject != one.issuer) {
            translated.push(issuer.as_issuer());
            chain.push(issuer);
        }
        self.find_path(&chain, &translated, role, now).map_err(|error| {
            let trusted = self.trusted.iter().filter_map(|der| X509::parse(der).ok());
            let issuers: Vec<_> = trusted.filter(|ca| chain.iter().any(|one| one.issuer == ca.subject)).collect();
            errors::explain(&error, &chain, &issuers, role)
        })
    }

    fn find_path(
        &self,
        chain: &[X509<'_>],
        translated: &[Translated],
        role: Role,
        now: UnixTime,
    ) -> Result<(), webpki::Error> {
        let originals: Vec<_> = translated.iter().zip(chain).map(|(to, from)| (&to.signed[..], from.signed)).collect();
        let all = algorithms::supported().all.iter();
        let wrapped: Vec<_> = all.map(|&algorithm| OverOriginal { algorithm, originals: &originals }).collect();
        let algorithms: Vec<_> = wrapped.iter().map(|one| one as &dyn SignatureVerificationAlgorithm).collect();
        let certificates: Vec<_> = translated.iter().map(|one| CertificateDer::from(&one.der[..])).collect();
        let (leaf, intermediates) = certificates.split_first().ok_or(webpki::Error::BadDer)?;
        let usage = if role == Role::Server { KeyUsage::server_auth() } else { KeyUsage::client_auth() };
        let leaf = EndEntityCert::try_from(leaf)?;
        leaf.verify_for_usage(&algorithms, &self.anchors, intermediates, now, usage, None, None).map(drop)
    }
}

/// Returns the common name if [`Certificate::is_for`] could match a host against it.
fn host_in_common_name(der: &[u8]) -> Option<String> {
    let certificate = Certificate::parse(der).ok().filter(|certificate| certificate.dns_names.is_empty())?;
    let is_host = |name: &&str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_*".contains(&byte));
    certificate.common_name().filter(is_host).map(str::to_owned)
}

/// Verifies the signature of a translated certificate over the bytes that it was translated from.
#[derive(Debug)]
struct OverOriginal<'a> {
    algorithm: &'static dyn SignatureVerificationAlgorithm,
    /// Pairs of translated and original `TBSCertificate`. The leaf is first, so no other certificate can stand in for it.
    originals: &'a [(&'a [u8], &'a [u8])],
}

impl SignatureVerificationAlgorithm for OverOriginal<'_> {
    fn verify_signature(&self, public_key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let found = self.originals.iter().find(|(translated, _)| *translated == message);
        self.algorithm.verify_signature(public_key, found.ok_or(InvalidSignature)?.1, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}
