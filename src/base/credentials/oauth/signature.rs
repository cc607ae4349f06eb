//! JWS signature algorithms (RFC 7518, 8037), by their names in a token's header.
//!
//! This module, `keys` and `rules` depend on each other: an algorithm fits only some keys, and its errors use the
//! formatting in `rules`.

use ring::{hmac, signature as ring_signature};

use super::keys::Material;

/// A signature algorithm.
pub(super) struct Algorithm {
    /// The name in the `alg` header.
    pub(super) name: &'static str,
    /// The `kty` of its keys.
    pub(super) kty: &'static str,
    /// The required curve, or empty for keys without a curve.
    pub(super) curve: &'static str,
    check: Check,
}

enum Check {
    Rsa(&'static ring_signature::RsaParameters),
    Point(&'static dyn ring_signature::VerificationAlgorithm),
    Shared(hmac::Algorithm),
    P521,
}

const fn rsa(name: &'static str, parameters: &'static ring_signature::RsaParameters) -> Algorithm {
    Algorithm { name, kty: "RSA", curve: "", check: Check::Rsa(parameters) }
}

const fn shared(name: &'static str, hash: hmac::Algorithm) -> Algorithm {
    Algorithm { name, kty: "oct", curve: "", check: Check::Shared(hash) }
}

static ALGORITHMS: &[Algorithm] = &[
    rsa("RS256", &ring_signature::RSA_PKCS1_2048_8192_SHA256),
    rsa("RS384", &ring_signature::RSA_PKCS1_2048_8192_SHA384),
    rsa("RS512", &ring_signature::RSA_PKCS1_2048_8192_SHA512),
    rsa("PS256", &ring_signature::RSA_PSS_2048_8192_SHA256),
    rsa("PS384", &ring_signature::RSA_PSS_2048_8192_SHA384),
    rsa("PS512", &ring_signature::RSA_PSS_2048_8192_SHA512),
    Algorithm {
        name: "ES256",
        kty: "EC",
        curve: "P-256",
        check: Check::Point(&ring_signature::ECDSA_P256_SHA256_FIXED),
    },
    Algorithm {
        name: "ES384",
        kty: "EC",
        curve: "P-384",
        check: Check::Point(&ring_signature::ECDSA_P384_SHA384_FIXED),
    },
    Algorithm { name: "ES512", kty: "EC", curve: "P-521", check: Check::P521 },
    Algorithm { name: "EdDSA", kty: "OKP", curve: "Ed25519", check: Check::Point(&ring_signature::ED25519) },
    shared("HS256", hmac::HMAC_SHA256),
    shared("HS384", hmac::HMAC_SHA384),
    shared("HS512", hmac::HMAC_SHA512),
];

impl Algorithm {
    /// Looks up an algorithm by name.
    ///
    /// # Errors
    /// The message of the JOSE library that Kafka uses.
    pub(super) fn named(name: Option<&str>) -> Result<&'static Algorithm, String> {
        match name {
            None => Err("Signature algorithm header (alg) not set.".into()),
            Some("none") => Err("'none' is a blocked algorithm.".into()),
            Some(name) => ALGORITHMS.iter().find(|one| one.name == name).ok_or_else(|| {
                let known: Vec<_> = ALGORITHMS.iter().map(|one| one.name).collect();
                let name = super::rules::sanitize(name);
                format!("{name} is an unknown, unsupported or unavailable alg algorithm (not one of {known:?}).")
            }),
        }
    }

    /// Returns whether the signature was made with this key.
    ///
    /// # Errors
    /// If the key cannot be used with this algorithm.
    pub(super) fn verify(&self, key: &Material, signed: &[u8], signature: &[u8]) -> Result<bool, String> {
        let unfit = || format!("the key cannot be used with {}", self.name);
        Ok(match (&self.check, key) {
            (Check::Rsa(parameters), Material::Rsa { n, e }) => {
                let bits = n.len() * 8 - n.first().map_or(0, |first| first.leading_zeros() as usize);
                if bits < 2048 {
                    return Err(format!(
                        "An RSA key of size 2048 bits or larger MUST be used with the all JOSE RSA algorithms (given key \
                         was only {bits} bits)."
                    ));
                }
                ring_signature::RsaPublicKeyComponents { n, e }.verify(parameters, signed, signature).is_ok()
            }
            (Check::Point(algorithm), Material::Point { curve, point }) if *curve == self.curve => {
                ring_signature::UnparsedPublicKey::new(*algorithm, point).verify(signed, signature).is_ok()
            }
            (Check::P521, Material::Point { curve, point }) if *curve == self.curve => {
                verify_p521(point, signed, signature).ok_or_else(unfit)?
            }
            (Check::Shared(hash), Material::Shared(secret)) => {
                // Anyone who can guess the key can forge tokens.
                if secret.len() < hash.digest_algorithm().output_len() {
                    return Err(format!("the key is shorter than {} allows", self.name));
                }
                hmac::verify(&hmac::Key::new(*hash, secret), signed, signature).is_ok()
            }
            _ => return Err(unfit()),
        })
    }
}

/// Verifies a P-521 signature, which `ring` does not support. Returns `None` if the point is not on the curve.
fn verify_p521(point: &[u8], signed: &[u8], signature: &[u8]) -> Option<bool> {
    use p521::ecdsa::signature::Verifier as _;
    let key = p521::ecdsa::VerifyingKey::from_sec1_bytes(point).ok()?;
    let signature = p521::ecdsa::Signature::from_slice(signature);
    Some(signature.is_ok_and(|signature| key.verify(signed, &signature).is_ok()))
}
