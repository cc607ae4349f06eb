//! Loads the configured keystores and truststores, in any format that Kafka supports.

use std::path::Path;

use x509_parser::asn1_rs::oid;

use super::certificate::public_key;
use super::der::{Damaged, Der, element, tag};
use super::identity::{Identity, Keys, Store};
use super::pbe::{self, PbeError};
use super::{jks, pem, pkcs12};
use logbus_model::{Properties, text};

/// A message that explains why a store cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StoreError(pub String);

fn get<'a>(properties: &'a Properties, name: &str) -> Option<&'a str> {
    properties.get(name).map(str::trim)
}

/// Returns the trusted certificates, or `None` if no truststore is configured.
///
/// # Errors
/// If the truststore cannot be read or contains no certificate.
pub fn trusted(properties: &Properties) -> Result<Option<Vec<Vec<u8>>>, StoreError> {
    let inline = get(properties, "ssl.truststore.certificates");
    let (name, store) = match (get(properties, "ssl.truststore.location"), inline) {
        (None | Some(""), None) => return Ok(None),
        (None | Some(""), Some(text)) => {
            let name = "ssl.truststore.certificates";
            (name.to_owned(), from_pem(text, Keys::Skip).map_err(|e| read_error(name, &e))?)
        }
        (Some(_), Some(_)) => {
            let text = "ssl.truststore.location and ssl.truststore.certificates cannot both be set";
            return Err(StoreError(text.into()));
        }
        (Some(path), None) => {
            let password = get(properties, "ssl.truststore.password");
            (path.to_owned(), load(path, get(properties, "ssl.truststore.type"), password, Keys::Skip, "truststore")?)
        }
    };
    if store.trusted.is_empty() {
        return Err(StoreError(format!(
            "{name} contains no trusted certificate; add one with `keytool -importcert`, which marks it as trusted \
             for Java"
        )));
    }
    Ok(Some(store.trusted))
}

/// Returns all keys of the keystore with their chains. The list is empty only if no keystore is configured.
pub(crate) fn identities(properties: &Properties) -> Result<Vec<Identity>, StoreError> {
    let keys = Keys::Read(get(properties, "ssl.key.password"));
    let (name, store) = match (get(properties, "ssl.keystore.location"), get(properties, "ssl.keystore.key")) {
        (None | Some(""), None) => return Ok(Vec::new()),
        (None | Some(""), Some(key)) => {
            let name = "ssl.keystore.key";
            let chain = get(properties, "ssl.keystore.certificate.chain").unwrap_or_default();
            (name.to_owned(), from_pem(&format!("{key}\n{chain}"), keys).map_err(|e| read_error(name, &e))?)
        }
        (Some(_), Some(_)) => {
            let text = "ssl.keystore.location and ssl.keystore.key cannot both be set";
            return Err(StoreError(text.into()));
        }
        (Some(path), None) => {
            let password = get(properties, "ssl.keystore.password");
            (path.to_owned(), load(path, get(properties, "ssl.keystore.type"), password, keys, "keystore")?)
        }
    };
    let complete = |Identity { chain, key }| {
        let key = with_public_key(&key, chain.first()?).unwrap_or(key);
        Some(Identity { chain, key })
    };
    let identities: Vec<Identity> = store.identities.into_iter().filter_map(complete).collect();
    if identities.is_empty() {
        return Err(StoreError(format!("{name} contains no private key with a certificate")));
    }
    Ok(identities)
}

/// Adds the certificate's public key to a PKCS8 EC key. Java omits it, but the signing library requires it. Returns
/// `None` for keys that need no change.
fn with_public_key(key: &[u8], certificate: &[u8]) -> Option<Vec<u8>> {
    const EC: &[u8] = &oid!(raw 1.2.840.10045.2.1);
    let mut info = Der::new(key).enter(tag::SEQUENCE).ok()?;
    let version = info.take(tag::INTEGER).ok()?;
    let algorithm = info.take(tag::SEQUENCE).ok()?;
    let mut private = Der::new(info.take(tag::OCTETS).ok()?).enter(tag::SEQUENCE).ok()?;
    let number = private.take(tag::INTEGER).ok()?;
    let secret = private.take(tag::OCTETS).ok()?;
    private.take_if(tag::CONTEXT_0).ok()?;
    let (key_algorithm, bits) = public_key(certificate).ok()?;
    if Der::new(algorithm).take(tag::OID).ok()? != EC || key_algorithm != algorithm || !private.is_empty() {
        return None;
    }
    let public = element(tag::CONTEXT_1, &[&element(tag::BIT_STRING, &[bits])]);
    let parts = [element(tag::INTEGER, &[number]), element(tag::OCTETS, &[secret]), public];
    let private = element(tag::SEQUENCE, &[&parts.concat()]);
    let parts =
        [element(tag::INTEGER, &[version]), element(tag::SEQUENCE, &[algorithm]), element(tag::OCTETS, &[&private])];
    Some(element(tag::SEQUENCE, &[&parts.concat()]))
}

fn read_error(name: &str, error: &PbeError) -> StoreError {
    StoreError(format!("cannot read {name}: {error}"))
}

fn load(
    path: &str,
    kind: Option<&str>,
    password: Option<&str>,
    keys: Keys<'_>,
    role: &str,
) -> Result<Store, StoreError> {
    let bytes = std::fs::read(Path::new(path)).map_err(|error| {
        let text = error.to_string();
        let text = text.split(" (os error").next().unwrap_or(&text).to_lowercase();
        StoreError(format!("cannot read the {role} {path}: {text}"))
    })?;
    // A certificate bundle may have comments in any encoding.
    let pem = text::decode_lossy(&bytes);
    let is_pem = pem[..pem.floor_char_boundary(1 << 16)].contains("-----BEGIN ");
    // Java accepts JKS and PKCS12 under either type name, but PEM only under its own.
    match kind.map(str::to_ascii_uppercase).as_deref() {
        Some("PEM") => from_pem(&pem, keys),
        None | Some("JKS" | "PKCS12") if bytes.starts_with(&jks::MAGIC) => jks::read(&bytes, password, keys),
        None | Some("JKS" | "PKCS12") if is_pem => {
            return Err(StoreError(format!("{path} is a PEM file; set ssl.{role}.type=PEM")));
        }
        None | Some("JKS" | "PKCS12") => pkcs12::read(&bytes, password, keys),
        Some(other) => {
            let text = format!("ssl.{role}.type={other} is not supported: use JKS, PKCS12 or PEM");
            return Err(StoreError(text));
        }
    }
    .map_err(|error| read_error(&format!("the {role} {path}"), &error))
}

fn from_pem(text: &str, keys: Keys<'_>) -> Result<Store, PbeError> {
    let mut store = Store::default();
    let mut found = Vec::new();
    for (label, der) in pem::blocks(text)? {
        match (label.as_str(), keys) {
            ("CERTIFICATE", _) => store.trusted.push(der),
            ("PRIVATE KEY" | "RSA PRIVATE KEY" | "EC PRIVATE KEY", _) => found.push(der),
            ("ENCRYPTED PRIVATE KEY", Keys::Read(password)) => {
                found.push(pbe::decrypt_key(&der, password.ok_or(PbeError::Password)?)?);
            }
            _ => {}
        }
    }
    if store.trusted.is_empty() && found.is_empty() {
        return Err(Damaged.into());
    }
    store.identities = found.into_iter().map(|key| Identity { chain: store.trusted.clone(), key }).collect();
    Ok(store)
}

#[cfg(test)]
mod tests;
