//! Signing and key exchange on the P-521 curve, which `ring` lacks.

use std::fmt;
use std::sync::Arc;

use p521::ecdh::EphemeralSecret;
use p521::ecdsa::signature::Signer as _;
use p521::elliptic_curve::Generate as _;
use p521::elliptic_curve::sec1::ToSec1Point as _;
use rustls::crypto::{ActiveKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::pki_types::{PrivateKeyDer, SubjectPublicKeyInfoDer, alg_id};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{NamedGroup, PeerMisbehaved, SignatureAlgorithm, SignatureScheme};

use crate::der::{Der, tag};

const SCHEME: SignatureScheme = SignatureScheme::ECDSA_NISTP521_SHA512;

/// The OID of the curve, 1.3.132.0.35, as a DER element.
const CURVE: &[u8] = &[tag::OID, 5, 0x2b, 0x81, 0x04, 0x00, 0x23];

/// A P-521 private key.
#[derive(Clone)]
pub(super) struct Key(Arc<p521::ecdsa::SigningKey>);

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Key").finish_non_exhaustive()
    }
}

impl Key {
    /// Parses a PKCS8 or SEC1 key. Returns `None` for any other kind of key.
    pub(super) fn parse(key: &PrivateKeyDer<'_>) -> Option<Key> {
        let (sec1, is_p521) = match key {
            PrivateKeyDer::Pkcs8(key) => {
                let mut info = Der::new(key.secret_pkcs8_der()).enter(tag::SEQUENCE).ok()?;
                info.take(tag::INTEGER).ok()?;
                let is_p521 = info.take(tag::SEQUENCE).ok()? == alg_id::ECDSA_P521.as_ref();
                (info.take(tag::OCTETS).ok()?, is_p521)
            }
            PrivateKeyDer::Sec1(key) => (key.secret_sec1_der(), false),
            _ => return None,
        };
        let mut fields = Der::new(sec1).enter(tag::SEQUENCE).ok()?;
        fields.take(tag::INTEGER).ok()?;
        let secret = fields.take(tag::OCTETS).ok()?;
        if !is_p521 && fields.take_if(tag::CONTEXT_0).ok()? != Some(CURVE) {
            return None;
        }
        p521::ecdsa::SigningKey::from_slice(secret).ok().map(|key| Key(Arc::new(key)))
    }
}

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&SCHEME).then(|| Box::new(self.clone()) as Box<dyn Signer>)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        let point = p521::ecdsa::VerifyingKey::from(&*self.0).to_sec1_point(false);
        Some(public_key_to_spki(&alg_id::ECDSA_P521, point.as_bytes()))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        let signature: p521::ecdsa::Signature =
            self.0.try_sign(message).map_err(|_| rustls::Error::General("signing with the P-521 key failed".into()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SCHEME
    }
}

/// ECDHE on P-521. In TLS 1.2, a server uses a P-521 certificate only if the client offers this group (RFC 8422, 5.1).
#[derive(Debug)]
pub(super) struct KeyExchange;

impl SupportedKxGroup for KeyExchange {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, rustls::Error> {
        let secret = EphemeralSecret::try_generate().map_err(|_| rustls::Error::FailedToGetRandomBytes)?;
        let public = secret.public_key().to_sec1_point(false);
        Ok(Box::new(Exchange { secret, public }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

struct Exchange {
    secret: EphemeralSecret,
    public: p521::Sec1Point,
}

impl ActiveKeyExchange for Exchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, rustls::Error> {
        // TLS allows only uncompressed points (RFC 8446, 4.2.8.2).
        let key = p521::PublicKey::from_sec1_bytes(peer).ok().filter(|_| peer.first() == Some(&4));
        let shared = self.secret.diffie_hellman(&key.ok_or(PeerMisbehaved::InvalidKeyShare)?);
        Ok(SharedSecret::from(&shared.raw_secret_bytes()[..]))
    }

    fn pub_key(&self) -> &[u8] {
        self.public.as_bytes()
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}
