//! PKCS12 stores (RFC 7292), as keytool and openssl write them.

use x509_parser::asn1_rs::oid;

use super::ber;
use super::der::{Damaged, Der, tag};
use super::identity::{Identity, Keys, Store};
use super::pbe::{self, PbeError};

const DATA: &[u8] = &oid!(raw 1.2.840.113549.1.7.1);
const ENCRYPTED_DATA: &[u8] = &oid!(raw 1.2.840.113549.1.7.6);
/// `pkcs-12 bagtypes`; the last byte is the kind.
const BAG: &[u8] = &oid!(raw 1.2.840.113549.1.12.10.1);
const LOCAL_KEY_ID: &[u8] = &oid!(raw 1.2.840.113549.1.9.21);
/// Oracle's attribute that marks a certificate as trusted, as opposed to part of a key's chain.
const TRUSTED: &[u8] = &oid!(raw 2.16.840.1.113894.746875.1.1);

#[derive(Default)]
struct Bags {
    keys: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    certificates: Vec<(Vec<u8>, Option<Vec<u8>>, bool)>,
}

/// Reads a store. As in Java, the MAC is not verified if there is no password.
pub(crate) fn read(bytes: &[u8], password: Option<&str>, keys: Keys<'_>) -> Result<Store, PbeError> {
    let bytes = ber::to_der(bytes)?;
    let mut pfx = Der::new(&bytes).enter(tag::SEQUENCE)?;
    pfx.number()?;
    let mut content = pfx.enter(tag::SEQUENCE)?;
    if content.take(tag::OID)? != DATA {
        return Err(PbeError::Algorithm("a public key"));
    }
    let safes = content.enter(tag::CONTEXT_0)?.take(tag::OCTETS)?;
    if let Some(password) = password
        && let Some(mac) = pfx.take_if(tag::SEQUENCE)?
    {
        pbe::check_mac(Der::new(mac), password, safes)?;
    }
    let password = password.unwrap_or_default();
    let key_password = match keys {
        Keys::Skip => None,
        Keys::Read(key_password) => Some(key_password.unwrap_or(password)),
    };
    let mut bags = Bags::default();
    let safes = ber::to_der(safes)?;
    let mut list = Der::new(&safes).enter(tag::SEQUENCE)?;
    while !list.is_empty() {
        let mut safe = list.enter(tag::SEQUENCE)?;
        match safe.take(tag::OID)? {
            DATA => collect(safe.enter(tag::CONTEXT_0)?.take(tag::OCTETS)?, key_password, &mut bags, 0)?,
            ENCRYPTED_DATA => {
                let mut data = safe.enter(tag::CONTEXT_0)?.enter(tag::SEQUENCE)?;
                data.number()?;
                let mut info = data.enter(tag::SEQUENCE)?;
                info.take(tag::OID)?;
                let algorithm = info.enter(tag::SEQUENCE)?;
                let encrypted = match info.take_if(tag::CONTEXT_0)? {
                    Some(segments) => ber::join_segments(segments)?,
                    None => info.take(tag::PRIMITIVE_0)?.to_vec(),
                };
                let plain = pbe::decrypt(algorithm, password, &encrypted)?;
                collect(&plain, key_password, &mut bags, 0)?;
            }
            _ => return Err(PbeError::Algorithm("a public key")),
        }
    }
    Ok(build_store(bags))
}

/// Without `key_password`, encrypted keys are recorded as empty: their ids still identify their certificates.
fn collect(contents: &[u8], key_password: Option<&str>, bags: &mut Bags, depth: u8) -> Result<(), PbeError> {
    let contents = ber::to_der(contents)?;
    let mut list = Der::new(&contents).enter(tag::SEQUENCE)?;
    while !list.is_empty() {
        let mut bag = list.enter(tag::SEQUENCE)?;
        let kind = bag.take(tag::OID)?.strip_prefix(BAG).and_then(|rest| rest.first()).copied().unwrap_or_default();
        let value = bag.take(tag::CONTEXT_0)?;
        let mut id = None;
        let mut trusted = false;
        if let Some(attributes) = bag.take_if(tag::SET)? {
            let mut attributes = Der::new(attributes);
            while !attributes.is_empty() {
                let mut attribute = attributes.enter(tag::SEQUENCE)?;
                match attribute.take(tag::OID)? {
                    LOCAL_KEY_ID => id = Some(attribute.enter(tag::SET)?.take(tag::OCTETS)?.to_vec()),
                    TRUSTED => trusted = true,
                    _ => {}
                }
            }
        }
        match kind {
            1 => bags.keys.push((value.to_vec(), id)),
            2 => {
                let key = key_password.map(|password| pbe::decrypt_key(value, password)).transpose()?;
                bags.keys.push((key.unwrap_or_default(), id));
            }
            3 => {
                let mut certificate = Der::new(value).enter(tag::SEQUENCE)?;
                certificate.take(tag::OID)?;
                let der = certificate.enter(tag::CONTEXT_0)?.take(tag::OCTETS)?;
                bags.certificates.push((der.to_vec(), id, trusted));
            }
            // Nested bags. No tool nests them more than one level deep.
            6 if depth < 4 => collect(value, key_password, bags, depth + 1)?,
            6 => return Err(Damaged.into()),
            _ => {}
        }
    }
    Ok(())
}

/// Builds the store. A key's certificate is the one with the same id, and the rest of its chain follows the issuer
/// names.
fn build_store(bags: Bags) -> Store {
    let mut store = Store::default();
    let all: Vec<Vec<u8>> = bags.certificates.iter().map(|(der, ..)| der.clone()).collect();
    for (key, id) in bags.keys {
        let leaf = bags.certificates.iter().find(|(_, other, _)| id.is_some() && *other == id);
        let leaf = leaf.or_else(|| bags.certificates.first()).map(|(der, ..)| der.clone());
        let chain = leaf.map(|leaf| chain_of(leaf, &all)).unwrap_or_default();
        store.trusted.extend(chain.first().cloned());
        store.identities.push(Identity { chain, key });
    }
    store.trusted.extend(bags.certificates.into_iter().filter(|(.., trusted)| *trusted).map(|(der, ..)| der));
    store
}

fn chain_of(leaf: Vec<u8>, all: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let names = |der: &[u8]| super::Certificate::parse(der).ok().map(|c| (c.subject, c.issuer));
    let mut chain = vec![leaf];
    while let Some((subject, issuer)) = chain.last().and_then(|last| names(last))
        && subject != issuer
        && let Some(next) = all.iter().find(|der| names(der).is_some_and(|(subject, _)| subject == issuer))
        && !chain.contains(next)
    {
        chain.push(next.clone());
    }
    chain
}
