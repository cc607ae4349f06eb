//! The credentials that a caller presents, and the secrets that the daemon generates.

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use ring::hmac;
use ring::rand::{self, SystemRandom};

use crate::{ApiResult, Problem};
use logbus_credentials::oauth::base64_url;
use logbus_model::base64_decode;

/// Credentials from an `Authorization` header or the console's sign-in form.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    /// A user name and a password.
    Password {
        /// The user name.
        user: String,
        /// The password.
        password: String,
    },
    /// A bearer token.
    Token(String),
    /// An `Authorization` header that holds neither.
    Malformed,
}

impl Credentials {
    pub(super) fn from_headers(headers: &HeaderMap) -> Option<Credentials> {
        let header = headers.get(AUTHORIZATION)?;
        Some(header.to_str().ok().and_then(Credentials::parse).unwrap_or(Credentials::Malformed))
    }

    fn parse(header: &str) -> Option<Credentials> {
        let (scheme, encoded) = header.trim().split_once(' ')?;
        let encoded = encoded.trim();
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(Credentials::Token(encoded.to_owned()));
        }
        let text = base64_decode(encoded).filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
        let text = String::from_utf8(text).ok()?;
        let (user, password) = text.split_once(':')?;
        Some(Credentials::Password { user: user.to_owned(), password: password.to_owned() })
    }

    /// Returns the name of the method in the audit log.
    pub(super) const fn kind(&self) -> &'static str {
        match self {
            Credentials::Password { .. } => "password",
            Credentials::Token(_) => "token",
            Credentials::Malformed => "unknown",
        }
    }
}

/// Returns 256 random bits in base64url.
pub(super) fn random_token() -> ApiResult<String> {
    let bytes = rand::generate::<[u8; 32]>(&SystemRandom::new());
    let bytes = bytes.map_err(|_| Problem::internal("cannot get random bytes from the operating system"))?;
    Ok(base64_url(&bytes.expose()))
}

/// A random key that lives as long as the process.
pub(super) struct SecretKey(hmac::Key);

impl SecretKey {
    pub(super) fn generate() -> Result<SecretKey, String> {
        let secret = random_token().map_err(Problem::into_message)?;
        Ok(SecretKey(hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes())))
    }

    /// Returns a keyed hash of a list of texts, in base64url.
    pub(super) fn digest(&self, parts: &[&str]) -> String {
        let mut context = hmac::Context::with_key(&self.0);
        for part in parts {
            context.update(&part.len().to_be_bytes());
            context.update(part.as_bytes());
        }
        base64_url(context.sign().as_ref())
    }

    /// Compares two secrets in a time that reveals nothing about them.
    pub(super) fn are_equal(&self, a: &str, b: &str) -> bool {
        self.digest(&[a]) == self.digest(&[b])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_basic_and_bearer_credentials() {
        let password =
            |user: &str, password: &str| Credentials::Password { user: user.into(), password: password.into() };
        assert!(Credentials::parse("Basic YWxpY2U6YTpi") == Some(password("alice", "a:b")));
        assert!(Credentials::parse("basic  w6Q6") == Some(password("ä", "")));
        assert!(Credentials::parse("BEARER a.b.c") == Some(Credentials::Token("a.b.c".to_owned())));
        for bad in ["", "Basic", "Basic ?", "Basic YWxpY2U=", "Digest a", "Basic /w=="] {
            assert!(Credentials::parse(bad).is_none(), "{bad}");
        }
    }

    #[test]
    fn a_digest_depends_on_where_the_parts_end() {
        let key = SecretKey::generate().unwrap();
        assert_ne!(key.digest(&["ann", "x"]), key.digest(&["an", "nx"]));
    }
}
