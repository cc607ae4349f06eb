//! Signature algorithms: those of `ring`, plus ECDSA with SHA-512 and ECDSA on P-521.

use std::sync::LazyLock;

use p256::ecdsa::signature::hazmat::PrehashVerifier as _;
use ring::digest::{self, SHA256, SHA384, SHA512};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, alg_id,
};
use rustls::{DigitallySignedStruct, PeerMisbehaved, SignatureScheme};
use webpki::RawPublicKeyEntity;

use super::x509::X509;
use super::{errors, secp521r1};
use crate::der::{element, tag};

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

#[derive(Clone, Copy, Debug)]
enum Curve {
    P256,
    P384,
    P521,
}

#[derive(Debug)]
struct Ecdsa {
    curve: Curve,
    hash: &'static digest::Algorithm,
    id: AlgorithmIdentifier,
}

static P256_SHA512: Ecdsa = Ecdsa { curve: Curve::P256, hash: &SHA512, id: alg_id::ECDSA_SHA512 };
static P384_SHA512: Ecdsa = Ecdsa { curve: Curve::P384, hash: &SHA512, id: alg_id::ECDSA_SHA512 };
static P521_SHA256: Ecdsa = Ecdsa { curve: Curve::P521, hash: &SHA256, id: alg_id::ECDSA_SHA256 };
static P521_SHA384: Ecdsa = Ecdsa { curve: Curve::P521, hash: &SHA384, id: alg_id::ECDSA_SHA384 };
static P521_SHA512: Ecdsa = Ecdsa { curve: Curve::P521, hash: &SHA512, id: alg_id::ECDSA_SHA512 };

impl Ecdsa {
    fn verify(&self, key: &[u8], hash: &[u8], signature: &[u8]) -> Result<(), p256::ecdsa::Error> {
        match self.curve {
            Curve::P256 => p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(hash, &p256::ecdsa::Signature::from_der(signature)?),
            Curve::P384 => p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(hash, &p384::ecdsa::Signature::from_der(signature)?),
            Curve::P521 => {
                // The crate rejects a hash as short as SHA-256. Leading zeros do not change its value.
                let padded = [&[0; 64][hash.len()..], hash].concat();
                p521::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                    .verify_prehash(&padded, &p521::ecdsa::Signature::from_der(signature)?)
            }
        }
    }
}

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(&self, public_key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        self.verify(public_key, digest::digest(self.hash, message).as_ref(), signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        match self.curve {
            Curve::P256 => alg_id::ECDSA_P256,
            Curve::P384 => alg_id::ECDSA_P384,
            Curve::P521 => alg_id::ECDSA_P521,
        }
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.id
    }
}

#[expect(deprecated, reason = "it lacks post-quantum key exchange, but the alternative needs a large C library")]
fn ring_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Returns the algorithms that certificates and handshakes may be signed with.
pub(super) fn supported() -> &'static WebPkiSupportedAlgorithms {
    static SUPPORTED: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(|| {
        let base = ring_provider().signature_verification_algorithms;
        // TLS 1.3 uses only the first algorithm of a scheme. In TLS 1.2 a scheme does not fix the curve.
        let sha512: [Algorithm; 3] = [&P521_SHA512, &P384_SHA512, &P256_SHA512];
        let mut mapping: Vec<(SignatureScheme, &'static [Algorithm])> = Vec::new();
        for &(scheme, algorithms) in base.mapping {
            let mut algorithms = algorithms.to_vec();
            match scheme {
                SignatureScheme::ECDSA_NISTP256_SHA256 => algorithms.push(&P521_SHA256),
                SignatureScheme::ECDSA_NISTP384_SHA384 => algorithms.push(&P521_SHA384),
                _ => {}
            }
            mapping.push((scheme, algorithms.leak()));
        }
        mapping.push((SignatureScheme::ECDSA_NISTP521_SHA512, sha512.to_vec().leak()));
        let mut all = [base.all, &sha512[..]].concat();
        all.push(&P521_SHA256);
        all.push(&P521_SHA384);
        WebPkiSupportedAlgorithms { all: all.leak(), mapping: mapping.leak() }
    });
    &SUPPORTED
}

/// Returns the `ring` provider with the additional algorithms.
pub(crate) fn provider() -> CryptoProvider {
    let mut provider = ring_provider();
    provider.signature_verification_algorithms = *supported();
    provider.kx_groups.push(&secp521r1::KeyExchange);
    provider
}

/// Returns the signature schemes to offer in a handshake.
pub fn supported_schemes() -> Vec<SignatureScheme> {
    supported().supported_schemes()
}

/// Verifies a TLS 1.2 handshake signature with the key of a certificate of any version.
///
/// # Errors
/// If the certificate's key did not make the signature, or is not supported.
pub fn verify_tls12_signature(
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, rustls::Error> {
    let offered = supported().mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
    let (_, algorithms) = offered.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    let (certificate, key) = key_of(certificate)?;
    let key = RawPublicKeyEntity::try_from(&key).map_err(|_| errors::malformed())?;
    if algorithms.iter().any(|algorithm| key.verify_signature(*algorithm, message, signed.signature()).is_ok()) {
        Ok(HandshakeSignatureValid::assertion())
    } else {
        Err(errors::bad_handshake_signature(&certificate).into())
    }
}

/// Verifies a TLS 1.3 handshake signature with the key of a certificate of any version.
///
/// # Errors
/// If the certificate's key did not make the signature, or is not supported.
pub fn verify_tls13_signature(
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, rustls::Error> {
    let (certificate, key) = key_of(certificate)?;
    verify_tls13_signature_with_raw_key(message, &key, signed, supported()).map_err(|error| match error {
        rustls::Error::InvalidCertificate(_) => errors::bad_handshake_signature(&certificate).into(),
        other => other,
    })
}

fn key_of(certificate: &[u8]) -> Result<(X509<'_>, SubjectPublicKeyInfoDer<'static>), rustls::Error> {
    let certificate = X509::parse(certificate).map_err(|_| errors::malformed())?;
    let key = SubjectPublicKeyInfoDer::from(element(tag::SEQUENCE, &[certificate.key_info]));
    Ok((certificate, key))
}
