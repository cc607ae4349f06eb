//! Password-based decryption, with the schemes of PKCS5 and PKCS12.

use std::num::NonZeroU32;

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockModeDecrypt as _, InnerIvInit as _, KeyIvInit as _};
use ring::{digest, hmac, pbkdf2};
use x509_parser::asn1_rs::oid;

use super::der::{Damaged, Der, number, tag};

const PBKDF2: &[u8] = &oid!(raw 1.2.840.113549.1.5.12);
const PBES2: &[u8] = &oid!(raw 1.2.840.113549.1.5.13);
/// `pkcs-12PbeIds` (RFC 7292, appendix C). One more byte selects the scheme.
const PKCS12_SCHEMES: &[u8] = &oid!(raw 1.2.840.113549.1.12.1);

/// Maximum number of key derivation iterations. Without a limit, a store could make loading take arbitrarily long.
const MAX_ITERATIONS: u32 = 10_000_000;

/// A decryption error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PbeError {
    /// The data is malformed.
    #[error(transparent)]
    Damaged(#[from] Damaged),
    /// The password is wrong.
    #[error("the password is wrong")]
    Password,
    /// The algorithm is not supported.
    #[error(
        "it is encrypted with {0}, which is not supported; convert it with `keytool -importkeystore` from a newer JDK"
    )]
    Algorithm(&'static str),
}

/// Decrypts `data`. `algorithm` reads the contents of its `AlgorithmIdentifier`.
pub(crate) fn decrypt(mut algorithm: Der<'_>, password: &str, data: &[u8]) -> Result<Vec<u8>, PbeError> {
    match algorithm.take(tag::OID)? {
        PBES2 => pbes2(algorithm, password, data),
        [prefix @ .., scheme] if prefix == PKCS12_SCHEMES => {
            let mut params = algorithm.enter(tag::SEQUENCE)?;
            let salt = params.take(tag::OCTETS)?;
            let rounds = bounded(params.number()?)?;
            let derive = |id, len| pkcs12_key(&digest::SHA1_FOR_LEGACY_USE_ONLY, id, password, salt, rounds, len);
            match scheme {
                1 | 2 => Err(PbeError::Algorithm("RC4")),
                3 => triple_des(&derive(1, 24), &derive(2, 8), data),
                // With two keys, the third is the first again.
                4 => triple_des(&derive(1, 16).repeat(2)[..24], &derive(2, 8), data),
                5 => rc2_cbc(&derive(1, 16), &derive(2, 8), data),
                6 => rc2_cbc(&derive(1, 5), &derive(2, 8), data),
                _ => Err(PbeError::Algorithm("an unknown scheme")),
            }
        }
        _ => Err(PbeError::Algorithm("an unknown scheme")),
    }
}

/// Decrypts an `EncryptedPrivateKeyInfo` to the PKCS8 key inside it.
pub(crate) fn decrypt_key(der: &[u8], password: &str) -> Result<Vec<u8>, PbeError> {
    let mut info = Der::new(der).enter(tag::SEQUENCE)?;
    let algorithm = info.enter(tag::SEQUENCE)?;
    let key = decrypt(algorithm, password, info.take(tag::OCTETS)?)?;
    // The padding check alone would accept one wrong password in 256.
    Der::new(&key).enter(tag::SEQUENCE).map_err(|_| PbeError::Password)?;
    Ok(key)
}

fn bounded(rounds: u32) -> Result<NonZeroU32, Damaged> {
    NonZeroU32::new(rounds).filter(|rounds| rounds.get() <= MAX_ITERATIONS).ok_or(Damaged)
}

fn pbes2(mut algorithm: Der<'_>, password: &str, data: &[u8]) -> Result<Vec<u8>, PbeError> {
    let mut params = algorithm.enter(tag::SEQUENCE)?;
    let mut derivation = params.enter(tag::SEQUENCE)?;
    if derivation.take(tag::OID)? != PBKDF2 {
        return Err(PbeError::Algorithm("a key derivation other than PBKDF2"));
    }
    let mut derivation = derivation.enter(tag::SEQUENCE)?;
    let salt = derivation.take(tag::OCTETS)?;
    let rounds = bounded(derivation.number()?)?;
    derivation.take_if(tag::INTEGER)?;
    let function = if derivation.is_empty() {
        pbkdf2::PBKDF2_HMAC_SHA1
    } else {
        match derivation.enter(tag::SEQUENCE)?.take(tag::OID)? {
            oid!(raw 1.2.840.113549.2.7) => pbkdf2::PBKDF2_HMAC_SHA1,
            oid!(raw 1.2.840.113549.2.9) => pbkdf2::PBKDF2_HMAC_SHA256,
            oid!(raw 1.2.840.113549.2.10) => pbkdf2::PBKDF2_HMAC_SHA384,
            oid!(raw 1.2.840.113549.2.11) => pbkdf2::PBKDF2_HMAC_SHA512,
            _ => return Err(PbeError::Algorithm("an unknown hash in its key derivation")),
        }
    };
    let mut cipher = params.enter(tag::SEQUENCE)?;
    let oid = cipher.take(tag::OID)?;
    let iv = cipher.take(tag::OCTETS)?;
    let key = |len: usize| {
        let mut key = vec![0; len];
        pbkdf2::derive(function, rounds, salt, password.as_bytes(), &mut key);
        key
    };
    macro_rules! aes {
        ($aes:ty, $len:literal) => {
            cbc::Decryptor::<$aes>::new_from_slices(&key($len), iv)
                .map_err(|_| Damaged)?
                .decrypt_padded_vec::<Pkcs7>(data)
                .map_err(|_| PbeError::Password)
        };
    }
    match oid {
        oid!(raw 2.16.840.1.101.3.4.1.2) => aes!(aes::Aes128, 16),
        oid!(raw 2.16.840.1.101.3.4.1.22) => aes!(aes::Aes192, 24),
        oid!(raw 2.16.840.1.101.3.4.1.42) => aes!(aes::Aes256, 32),
        oid!(raw 1.2.840.113549.3.7) => triple_des(&key(24), iv, data),
        _ => Err(PbeError::Algorithm("an unknown cipher")),
    }
}

fn triple_des(key: &[u8], iv: &[u8], data: &[u8]) -> Result<Vec<u8>, PbeError> {
    cbc::Decryptor::<des::TdesEde3>::new_from_slices(key, iv)
        .map_err(|_| Damaged)?
        .decrypt_padded_vec::<Pkcs7>(data)
        .map_err(|_| PbeError::Password)
}

fn rc2_cbc(key: &[u8], iv: &[u8], data: &[u8]) -> Result<Vec<u8>, PbeError> {
    cbc::Decryptor::inner_iv_slice_init(rc2::Rc2::new_with_eff_key_len(key, key.len() * 8), iv)
        .map_err(|_| Damaged)?
        .decrypt_padded_vec::<Pkcs7>(data)
        .map_err(|_| PbeError::Password)
}

/// Verifies the `MacData` of a PKCS12 store against its content.
pub(crate) fn check_mac(mut mac: Der<'_>, password: &str, content: &[u8]) -> Result<(), PbeError> {
    let mut info = mac.enter(tag::SEQUENCE)?;
    let (hash, algorithm) = match info.enter(tag::SEQUENCE)?.take(tag::OID)? {
        oid!(raw 1.3.14.3.2.26) => (&digest::SHA1_FOR_LEGACY_USE_ONLY, hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY),
        oid!(raw 2.16.840.1.101.3.4.2.1) => (&digest::SHA256, hmac::HMAC_SHA256),
        oid!(raw 2.16.840.1.101.3.4.2.2) => (&digest::SHA384, hmac::HMAC_SHA384),
        oid!(raw 2.16.840.1.101.3.4.2.3) => (&digest::SHA512, hmac::HMAC_SHA512),
        _ => return Err(PbeError::Algorithm("an unknown hash in its MAC")),
    };
    let expected = info.take(tag::OCTETS)?;
    let salt = mac.take(tag::OCTETS)?;
    let rounds = bounded(mac.take_if(tag::INTEGER)?.map_or(Ok(1), number)?)?;
    let key = pkcs12_key(hash, 3, password, salt, rounds, hash.output_len());
    hmac::verify(&hmac::Key::new(algorithm, &key), content, expected).map_err(|_| PbeError::Password)
}

/// Derives a key as in PKCS12 (RFC 7292, appendix B.2). `id` selects the key's purpose.
fn pkcs12_key(
    hash: &'static digest::Algorithm,
    id: u8,
    password: &str,
    salt: &[u8],
    rounds: NonZeroU32,
    len: usize,
) -> Vec<u8> {
    let block = hash.block_len();
    let filled =
        |bytes: &[u8]| -> Vec<u8> { bytes.iter().copied().cycle().take(bytes.len().div_ceil(block) * block).collect() };
    let units: Vec<u8> = password.encode_utf16().chain([0]).flat_map(u16::to_be_bytes).collect();
    let mut input = [filled(salt), filled(&units)].concat();
    let mut key = Vec::new();
    while key.len() < len {
        let mut context = digest::Context::new(hash);
        context.update(&vec![id; block]);
        context.update(&input);
        let mut last = context.finish();
        for _ in 1..rounds.get() {
            last = digest::digest(hash, last.as_ref());
        }
        key.extend_from_slice(last.as_ref());
        let added = filled(last.as_ref());
        for chunk in input.chunks_mut(block) {
            let mut carry = 1u16;
            for (byte, add) in chunk.iter_mut().zip(&added).rev() {
                carry += u16::from(*byte) + u16::from(*add);
                *byte = carry as u8;
                carry >>= 8;
            }
        }
    }
    key.truncate(len);
    key
}
