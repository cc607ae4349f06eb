//! An identity provider's published keys (JWKS, RFC 7517), and the selection of the key for a token.

use ring::digest;
use serde_json::Value;

use logbus_model::base64_decode;

use super::json::{Object, base64_url, from_base64_url, object};
use super::signature::Algorithm;

/// A set of keys.
#[derive(Clone, Default)]
pub struct KeySet {
    keys: Vec<Key>,
}

/// A key, with the restrictions on its use.
#[derive(Clone)]
pub(super) struct Key {
    id: Option<String>,
    kty: String,
    usage: Option<String>,
    operations: Option<Vec<String>>,
    algorithm: Option<String>,
    /// The thumbprints of its certificate, `x5t` and `x5t#S256`.
    thumbprints: [Option<String>; 2],
    pub(super) material: Material,
}

/// The key material for verifying signatures.
#[derive(Clone)]
pub(super) enum Material {
    /// Modulus and exponent, without leading zeros.
    Rsa { n: Vec<u8>, e: Vec<u8> },
    /// A point on a curve, encoded as in SEC 1 or RFC 8032.
    Point { curve: &'static str, point: Vec<u8> },
    /// A shared secret.
    Shared(Vec<u8>),
}

impl std::fmt::Debug for KeySet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.keys.iter().map(|key| (&key.kty, &key.id))).finish()
    }
}

impl KeySet {
    /// Parses a key set. Unusable keys are skipped, because a provider may publish keys for other purposes.
    ///
    /// # Errors
    /// A message if the set is malformed.
    pub fn parse(json: &[u8]) -> Result<KeySet, String> {
        let set = object(json)?;
        let Some(list) = set.get("keys").and_then(Value::as_array) else {
            return Err("The JSON JWKS content does not include the keys member.".into());
        };
        Ok(KeySet { keys: list.iter().filter_map(|key| Key::from_json(key.as_object()?)).collect() })
    }

    /// Returns the key ids.
    pub(crate) fn ids(&self) -> impl Iterator<Item = &str> {
        self.keys.iter().filter_map(|key| key.id.as_deref())
    }

    /// Selects the key for a token header by id and thumbprint. If several match, narrows them by algorithm and curve.
    pub(super) fn select(&self, header: &Object, algorithm: &Algorithm) -> Option<&Key> {
        let text = |name: &str| header.get(name).and_then(Value::as_str);
        let id = text("kid");
        let thumbprints = [text("x5t"), text("x5t#S256")];
        let agree = |expected: Option<&str>, actual: &Option<String>| match (expected, actual) {
            (Some(expected), Some(actual)) => expected == actual,
            _ => true,
        };
        let mut found: Vec<&Key> = (self.keys.iter())
            .filter(|key| id.is_none() || key.id.as_deref() == id)
            .filter(|key| thumbprints.iter().zip(&key.thumbprints).all(|(expected, actual)| agree(*expected, actual)))
            .filter(|key| key.kty == algorithm.kty && agree(Some("sig"), &key.usage))
            .filter(|key| key.operations.as_ref().is_none_or(|list| list.iter().any(|one| one == "verify")))
            .collect();
        if found.len() > 1 {
            found.retain(|key| agree(Some(algorithm.name), &key.algorithm));
        }
        if found.len() > 1 && !algorithm.curve.is_empty() {
            found.retain(|key| matches!(&key.material, Material::Point { curve, .. } if *curve == algorithm.curve));
        }
        found.first().copied()
    }
}

impl Key {
    fn from_json(members: &Object) -> Option<Key> {
        let text = |name: &str| members.get(name).and_then(Value::as_str).map(str::to_owned);
        let bytes = |name: &str| from_base64_url(members.get(name)?.as_str()?);
        let number = |name: &str| bytes(name).map(|bytes| without_zeros(&bytes).to_vec()).filter(|n| !n.is_empty());
        let kty = text("kty")?;
        let material = match kty.as_str() {
            "RSA" => Material::Rsa { n: number("n")?, e: number("e")? },
            "EC" => {
                let (curve, size) = match members.get("crv")?.as_str()? {
                    "P-256" => ("P-256", 32),
                    "P-384" => ("P-384", 48),
                    "P-521" => ("P-521", 66),
                    _ => return None,
                };
                // An uncompressed point.
                Material::Point {
                    curve,
                    point: [vec![4], left_pad(&number("x")?, size)?, left_pad(&number("y")?, size)?].concat(),
                }
            }
            "OKP" if members.get("crv")?.as_str()? == "Ed25519" => {
                Material::Point { curve: "Ed25519", point: bytes("x").filter(|x| x.len() == 32)? }
            }
            "oct" => Material::Shared(bytes("k")?),
            _ => return None,
        };
        let operations = match members.get("key_ops") {
            None => None,
            Some(list) => {
                Some(list.as_array()?.iter().map(|one| one.as_str().map(str::to_owned)).collect::<Option<_>>()?)
            }
        };
        let certificate = members.get("x5c").and_then(|chain| base64_decode(chain.get(0)?.as_str()?));
        let thumb = |name: &str, hash| {
            text(name).or_else(|| Some(base64_url(digest::digest(hash, certificate.as_ref()?).as_ref())))
        };
        Some(Key {
            id: text("kid"),
            usage: text("use"),
            operations,
            algorithm: text("alg"),
            thumbprints: [thumb("x5t", &digest::SHA1_FOR_LEGACY_USE_ONLY), thumb("x5t#S256", &digest::SHA256)],
            kty,
            material,
        })
    }
}

fn without_zeros(number: &[u8]) -> &[u8] {
    let zeros = number.iter().take_while(|byte| **byte == 0).count();
    &number[zeros..]
}

fn left_pad(number: &[u8], size: usize) -> Option<Vec<u8>> {
    let missing = size.checked_sub(number.len())?;
    Some([vec![0; missing], number.to_vec()].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(keys: &str, header: &str) -> Option<String> {
        let set = KeySet::parse(format!("{{\"keys\":[{keys}]}}").as_bytes()).unwrap();
        let header = object(header.as_bytes()).unwrap();
        let algorithm = Algorithm::named(header["alg"].as_str()).unwrap();
        set.select(&header, algorithm).map(|key| key.id.clone().unwrap_or_default())
    }

    #[test]
    fn selects_the_key_by_the_token_header() {
        let rsa = |more: &str| format!(r#"{{"kty":"RSA","n":"AQAB","e":"AQAB",{more}}}"#);
        let two = format!("{},{}", rsa(r#""kid":"a""#), rsa(r#""kid":"b""#));
        assert_eq!(chosen(&two, r#"{"alg":"RS256","kid":"b"}"#).as_deref(), Some("b"));
        assert_eq!(chosen(&two, r#"{"alg":"RS256","kid":"c"}"#), None);
        assert_eq!(chosen(&two, r#"{"alg":"RS256"}"#).as_deref(), Some("a"));
        // A key of another type is never selected, whatever its id.
        assert_eq!(chosen(&two, r#"{"alg":"HS256","kid":"a"}"#), None);
        let narrowed = format!("{},{}", rsa(r#""kid":"a","alg":"RS512""#), rsa(r#""kid":"b","alg":"RS256""#));
        assert_eq!(chosen(&narrowed, r#"{"alg":"RS256"}"#).as_deref(), Some("b"));
        for unfit in [r#""kid":"a","use":"enc""#, r#""kid":"a","key_ops":["sign"]"#, r#""kid":"a","x5t":"other""#] {
            assert_eq!(chosen(&rsa(unfit), r#"{"alg":"RS256","x5t":"this"}"#), None, "{unfit}");
        }
        let curves = r#"{"kty":"EC","crv":"P-384","x":"AQ","y":"AQ","kid":"a"},{"kty":"EC","crv":"P-256","x":"AQ","y":"AQ","kid":"b"}"#;
        assert_eq!(chosen(curves, r#"{"alg":"ES256"}"#).as_deref(), Some("b"));
    }

    #[test]
    fn skips_unusable_keys() {
        let text = r#"{"keys":[7,{"kty":"new"},{"kty":"RSA"},{"kty":"EC","crv":"P-256","x":"AQ"},{"kty":"oct","k":"AQ","kid":"s"}]}"#;
        assert_eq!(KeySet::parse(text.as_bytes()).unwrap().ids().collect::<Vec<_>>(), ["s"]);
        assert!(KeySet::parse(b"{}").unwrap_err().contains("does not include the keys member"));
    }
}
