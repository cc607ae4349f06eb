//! The JKS keystore format, as written by `keytool -storetype JKS`.

use ring::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY as SHA1};
use x509_parser::asn1_rs::oid;

use super::der::{Damaged, Der, tag};
use super::identity::{Identity, Keys, Store};
use super::pbe::PbeError;

/// The first bytes of a store.
pub(crate) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
/// Length of a SHA-1 digest, in bytes.
const DIGEST_LEN: usize = 20;
/// Sun's proprietary key protection algorithm.
const KEY_PROTECTOR: &[u8] = &oid!(raw 1.3.6.1.4.1.42.2.17.1.1);

struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn bytes(&mut self, len: usize) -> Result<&'a [u8], Damaged> {
        let (head, rest) = self.0.split_at_checked(len).ok_or(Damaged)?;
        self.0 = rest;
        Ok(head)
    }

    fn number(&mut self) -> Result<u32, Damaged> {
        self.bytes(4)?.try_into().map(u32::from_be_bytes).map_err(|_| Damaged)
    }

    fn block(&mut self) -> Result<&'a [u8], Damaged> {
        let len = self.number()? as usize;
        self.bytes(len)
    }

    fn text(&mut self) -> Result<&'a [u8], Damaged> {
        let len = self.bytes(2)?.try_into().map(u16::from_be_bytes).map_err(|_| Damaged)?;
        self.bytes(len.into())
    }

    fn certificate(&mut self, version: u32) -> Result<Vec<u8>, Damaged> {
        if version == 2 {
            self.text()?;
        }
        self.block().map(<[u8]>::to_vec)
    }
}

/// Reads a store. As in Java, the checksum is not verified if there is no password.
pub(crate) fn read(bytes: &[u8], password: Option<&str>, keys: Keys<'_>) -> Result<Store, PbeError> {
    let end = bytes.len().checked_sub(DIGEST_LEN).ok_or(Damaged)?;
    let (data, sum) = bytes.split_at(end);
    if let Some(password) = password
        && sha1(&[&utf16(password), b"Mighty Aphrodite", data]) != sum
    {
        return Err(PbeError::Password);
    }
    let mut input = Input(data.strip_prefix(&MAGIC).ok_or(Damaged)?);
    let version = input.number()?;
    if !(1..=2).contains(&version) {
        return Err(Damaged.into());
    }
    let mut store = Store::default();
    for _ in 0..input.number()? {
        let kind = input.number()?;
        input.text()?;
        input.bytes(8)?;
        match kind {
            1 => {
                let encrypted = input.block()?;
                let mut chain = Vec::new();
                for _ in 0..input.number()? {
                    chain.push(input.certificate(version)?);
                }
                store.trusted.extend(chain.first().cloned());
                if let Keys::Read(key_password) = keys {
                    let key = decrypt_key(encrypted, key_password.or(password).unwrap_or_default())?;
                    store.identities.push(Identity { chain, key });
                }
            }
            2 => store.trusted.push(input.certificate(version)?),
            _ => return Err(Damaged.into()),
        }
    }
    Ok(store)
}

/// Decrypts a key. It is XORed with a chain of hashes that starts from a salt, and followed by a hash of the plain key.
fn decrypt_key(info: &[u8], password: &str) -> Result<Vec<u8>, PbeError> {
    let mut info = Der::new(info).enter(tag::SEQUENCE)?;
    if info.enter(tag::SEQUENCE)?.take(tag::OID)? != KEY_PROTECTOR {
        return Err(PbeError::Algorithm("an unknown scheme"));
    }
    let encrypted = info.take(tag::OCTETS)?;
    let (salt, rest) = encrypted.split_at_checked(DIGEST_LEN).ok_or(Damaged)?;
    let (body, check) = rest.split_at_checked(rest.len().checked_sub(DIGEST_LEN).ok_or(Damaged)?).ok_or(Damaged)?;
    let password = utf16(password);
    let mut last = salt.to_vec();
    let mut key = Vec::with_capacity(body.len());
    for chunk in body.chunks(DIGEST_LEN) {
        last = sha1(&[&password, &last]);
        key.extend(chunk.iter().zip(&last).map(|(a, b)| a ^ b));
    }
    if sha1(&[&password, &key]) != check {
        return Err(PbeError::Password);
    }
    Ok(key)
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn sha1(parts: &[&[u8]]) -> Vec<u8> {
    let mut context = Context::new(&SHA1);
    parts.iter().for_each(|part| context.update(part));
    context.finish().as_ref().to_vec()
}
