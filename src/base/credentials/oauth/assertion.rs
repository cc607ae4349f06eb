//! Signed client assertions (RFC 7523), as in Kafka's `DefaultAssertionCreator`.

use ring::rand::{SecureRandom as _, SystemRandom};
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, RSA_PKCS1_SHA256, RsaKeyPair};
use serde_json::Value;

use logbus_model::{TimestampMs, base64_decode};

use super::json::{Object, base64_url};
use crate::{pbe, pem};

/// The signature algorithm of an assertion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signing {
    /// RSA with SHA-256.
    Rs256,
    /// ECDSA on P-256 with SHA-256.
    Es256,
}

impl Signing {
    /// Returns the algorithm with this name, ignoring case.
    pub fn named(name: &str) -> Option<Signing> {
        match name.to_ascii_uppercase().as_str() {
            "RS256" => Some(Signing::Rs256),
            "ES256" => Some(Signing::Es256),
            _ => None,
        }
    }
}

/// The contents of an assertion.
#[derive(Clone, Debug)]
pub struct Assertion {
    /// The signature algorithm.
    pub signing: Signing,
    /// The header, except for the algorithm and the type.
    pub header: Object,
    /// The claims, except for the times and the id.
    pub claims: Object,
    /// Seconds from now until `exp`.
    pub valid_seconds: i64,
    /// Seconds from `nbf` until now.
    pub since_seconds: i64,
    /// Whether to include a `jti` claim.
    pub has_id: bool,
}

impl Assertion {
    /// Signs an assertion with a PEM private key.
    ///
    /// # Errors
    /// If the key cannot be used.
    pub fn sign(&self, key: &str, passphrase: Option<&str>, now: TimestampMs) -> Result<String, String> {
        let random = SystemRandom::new();
        let now = now.0.div_euclid(1000);
        let mut header = self.header.clone();
        let mut claims = self.claims.clone();
        header.insert("alg".into(), if self.signing == Signing::Rs256 { "RS256" } else { "ES256" }.into());
        header.insert("typ".into(), "JWT".into());
        claims.insert("iat".into(), now.into());
        claims.insert("exp".into(), now.saturating_add(self.valid_seconds).into());
        claims.insert("nbf".into(), now.saturating_sub(self.since_seconds).into());
        if self.has_id {
            let mut id = [0; 16];
            random.fill(&mut id).map_err(|_| "cannot get random bytes from the operating system")?;
            claims.insert("jti".into(), base64_url(&id).into());
        }
        let part = |object: Object| base64_url(Value::Object(object).to_string().as_bytes());
        let signed = format!("{}.{}", part(header), part(claims));
        let key = private_key(key, passphrase)?;
        let signature = match self.signing {
            Signing::Rs256 => {
                let key = RsaKeyPair::from_pkcs8(&key).or_else(|_| RsaKeyPair::from_der(&key));
                let key = key.map_err(|error| format!("not a usable RSA key: {error}"))?;
                let mut signature = vec![0; key.public().modulus_len()];
                key.sign(&RSA_PKCS1_SHA256, &random, signed.as_bytes(), &mut signature)
                    .map_err(|_| "signing failed".to_owned())?;
                signature
            }
            Signing::Es256 => {
                let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &key, &random);
                let key = key.map_err(|error| {
                    format!(
                        "not a P-256 key that includes its public key: {error}; `openssl pkey -in OLD -out NEW` adds \
                         the public key"
                    )
                })?;
                key.sign(&random, signed.as_bytes()).map_err(|_| "signing failed".to_owned())?.as_ref().to_vec()
            }
        };
        Ok(format!("{signed}.{}", base64_url(&signature)))
    }
}

/// Decodes a private key from PEM or from bare base64.
fn private_key(text: &str, passphrase: Option<&str>) -> Result<Vec<u8>, String> {
    let damaged = || "the file contains no private key in PEM format".to_owned();
    for (label, der) in pem::blocks(text).map_err(|_| damaged())? {
        match label.as_str() {
            "PRIVATE KEY" | "RSA PRIVATE KEY" => return Ok(der),
            "ENCRYPTED PRIVATE KEY" => {
                let passphrase = passphrase.ok_or("the key is encrypted, and no passphrase is set")?;
                return pbe::decrypt_key(&der, passphrase).map_err(|error| error.to_string());
            }
            _ => {}
        }
    }
    let digits: String = text.chars().filter(|c| !c.is_ascii_whitespace()).collect();
    base64_decode(&digits).filter(|der| !der.is_empty()).ok_or_else(damaged)
}
