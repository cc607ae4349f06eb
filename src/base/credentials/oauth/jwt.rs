//! JSON web tokens in their compact form (RFC 7515).

use super::json::{Object, from_base64_url, object};

/// A token that is parsed but not yet verified.
#[derive(Clone, Debug)]
pub struct Jwt<'a> {
    /// The header, with the algorithm and the key id.
    pub header: Object,
    /// The claims.
    pub claims: Object,
    /// The signing input: the encoded header and claims as received.
    pub signed: &'a str,
    /// The signature.
    pub signature: Vec<u8>,
}

/// A token parsing error. It never includes any part of the token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JwtParseError {
    /// The token does not have three sections.
    #[error("Malformed JWT provided; expected three sections (header, payload, and signature)")]
    Parts,
    /// The header is malformed.
    #[error("the token header is malformed: {0}")]
    Header(String),
    /// The payload is malformed.
    #[error("the token payload is malformed: {0}")]
    Claims(String),
    /// The signature is malformed.
    #[error("the token signature is not encoded in base64url")]
    Signature,
}

impl<'a> Jwt<'a> {
    /// Parses a token.
    ///
    /// # Errors
    /// [`JwtParseError`] if the token is malformed.
    pub fn parse(token: &'a str) -> Result<Jwt<'a>, JwtParseError> {
        let [header, claims, signature] = sections(token)?;
        let part = |text: &str| object(&from_base64_url(text).ok_or("it is not encoded in base64url")?);
        Ok(Jwt {
            header: part(header).map_err(JwtParseError::Header)?,
            claims: part(claims).map_err(JwtParseError::Claims)?,
            signed: &token.trim()[..header.len() + 1 + claims.len()],
            signature: from_base64_url(signature).ok_or(JwtParseError::Signature)?,
        })
    }
}

/// Splits a token into its three sections. None may be empty, so an unsigned token is rejected.
fn sections(token: &str) -> Result<[&str; 3], JwtParseError> {
    let parts: Vec<&str> = token.trim().splitn(4, '.').collect();
    match <[&str; 3]>::try_from(parts) {
        Ok(parts) if parts.iter().all(|part| !part.is_empty()) => Ok(parts),
        _ => Err(JwtParseError::Parts),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_needs_three_well_formed_sections() {
        let jwt = Jwt::parse(" eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIn0.AA\n").unwrap();
        assert_eq!((jwt.header["alg"].as_str(), jwt.claims["sub"].as_str()), (Some("none"), Some("a")));
        assert_eq!((jwt.signed, jwt.signature.as_slice()), ("eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIn0", &[0][..]));
        for (token, expected) in [
            ("", "Malformed JWT provided"),
            ("a.b", "Malformed JWT provided"),
            ("a.b.", "Malformed JWT provided"),
            ("a.b.c.d", "Malformed JWT provided"),
            ("a.b.c", "the token header is malformed: it is not encoded in base64url"),
            ("e30.Z.c", "the token payload is malformed: it is not encoded in base64url"),
            ("e30.MQ.AA", "the token payload is malformed: a JSON object is expected at the root"),
            ("e30.e30.A", "the token signature is not encoded in base64url"),
        ] {
            assert!(Jwt::parse(token).unwrap_err().to_string().starts_with(expected), "{token}");
        }
    }
}
