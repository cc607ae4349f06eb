//! AWS Signature Version 4 for presigned URLs.

use std::time::Duration;

use futures_util::FutureExt as _;
use logbus_model::TimestampMs;
use reqsign_aws_v4::{Credential, EMPTY_STRING_SHA256, PayloadHash, RequestSigner};
use reqsign_core::crypto::CryptoProvider;
use reqsign_core::time::Timestamp;
use reqsign_core::{Context, Error, Result, SignRequest as _};
use ring::{digest, hmac};

/// An access key.
#[derive(Clone, PartialEq, Eq)]
pub struct AwsKey {
    /// The access key id.
    pub id: String,
    /// The secret access key.
    pub secret: String,
    /// The session token of temporary credentials.
    pub session: Option<String>,
}

impl std::fmt::Debug for AwsKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AwsKey").field("id", &self.id).finish_non_exhaustive()
    }
}

/// The scope of a signature.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope<'a> {
    /// The region.
    pub region: &'a str,
    /// The service.
    pub service: &'a str,
    /// The host that the request is sent to.
    pub host: &'a str,
    /// The validity period.
    pub validity: Duration,
}

/// Signs `GET https://HOST/?QUERY` and returns the signed query. Both queries are percent-encoded.
pub(crate) fn presigned(key: &AwsKey, scope: Scope<'_>, query: &str, now: TimestampMs) -> Result<String> {
    let credential = Credential {
        access_key_id: key.id.clone(),
        secret_access_key: key.secret.clone(),
        session_token: key.session.clone(),
        expires_in: None,
    };
    // Only the header is signed. It can hold an IPv6 address without brackets, which a URL cannot.
    let request = http::Request::get(format!("https://host/?{query}")).header(http::header::HOST, scope.host);
    let (mut request, ()) = request.extension(PayloadHash::new(EMPTY_STRING_SHA256)?).body(())?.into_parts();

    let signer = RequestSigner::new(scope.service, scope.region).with_time(Timestamp::from_millisecond(now.0)?);
    let context = Context::new().with_crypto(Ring);
    let signed = signer.sign_request(&context, &mut request, Some(&credential), Some(scope.validity)).now_or_never();
    signed.ok_or_else(|| Error::unexpected("the signer waited for I/O"))??;

    Ok(request.uri.query().unwrap_or_default().to_owned())
}

/// The cryptography of `reqsign`.
#[derive(Debug)]
pub struct Ring;

fn array<const N: usize>(bytes: impl AsRef<[u8]>) -> Result<[u8; N]> {
    bytes.as_ref().try_into().map_err(|_| Error::unexpected("a digest has an unexpected length"))
}

impl CryptoProvider for Ring {
    fn sha1(&self, input: &[u8]) -> Result<[u8; 20]> {
        array(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, input))
    }

    fn sha256(&self, input: &[u8]) -> Result<[u8; 32]> {
        array(digest::digest(&digest::SHA256, input))
    }

    fn hmac_sha1(&self, key: &[u8], input: &[u8]) -> Result<[u8; 20]> {
        array(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, key), input))
    }

    fn hmac_sha256(&self, key: &[u8], input: &[u8]) -> Result<[u8; 32]> {
        array(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), input))
    }
}

#[cfg(test)]
mod tests {
    use logbus_model::percent_encoded;

    use super::*;

    const UNRESERVED: &str = "-._~0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

    /// Uses AWS's test suite for Signature Version 4 (`tests/aws-signing-test-suite/v4` in awslabs/aws-c-auth): the
    /// cases that GET `/` with only the `host` header, and their `query-signature.txt`.
    #[test]
    fn signatures_match_the_aws_test_suite() {
        let now = TimestampMs("2015-08-30T12:36:00Z".parse::<jiff::Timestamp>().unwrap().as_millisecond());
        let validity = Duration::from_hours(1);
        let scope = Scope { region: "us-east-1", service: "service", host: "example.amazonaws.com", validity };
        let plain = AwsKey {
            id: "AKIDEXAMPLE".into(),
            secret: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY".into(),
            session: None,
        };
        let session = "6e86291e8372ff2a2260956d9b8aae1d763fbf315fa00fa31553b73ebf194267";
        let temporary = AwsKey { session: Some(session.into()), ..plain.clone() };
        let cases: [(&str, &AwsKey, &[(&str, &str)], &str); 7] = [
            ("get-vanilla", &plain, &[], "e93c787ed7f371d5c6b165c1b38ede9550f4dce4144713e844b25b7192d3865d"),
            (
                "get-vanilla-with-session-token",
                &temporary,
                &[],
                "7ff2b50b376cb4d151970630573d6291dc128cc5c2a12ffb237f73cc53f67b6c",
            ),
            (
                "get-vanilla-empty-query-key",
                &plain,
                &[("Param1", "value1")],
                "49096700cbbaa5753443850f40df10f904fc2fdb544dc9512203cc77c471a9de",
            ),
            (
                "get-vanilla-query-order-encoded",
                &plain,
                &[("Param-3", "Value3"), ("Param", "Value2"), ("ሴ", "Value1")],
                "c5f1848ceec943ac2ca68ee720460c23aaae30a2300586597ada94c4a65e4787",
            ),
            (
                "get-vanilla-query-order-key-case",
                &plain,
                &[("Param2", "value2"), ("Param1", "value1")],
                "86012e2c9ad4d77369f5d81c11f75158aae4f895a085212cc6d3f923d300bed5",
            ),
            (
                "get-vanilla-query-unreserved",
                &plain,
                &[(UNRESERVED, UNRESERVED)],
                "8e76a88a7433637b12778d5592799b29ad21ecd6cf6325051c21d86f0acda2bf",
            ),
            (
                "get-vanilla-utf8-query",
                &plain,
                &[("ሴ", "bar")],
                "0bdd809b1519ac4f0c1dc3540e2cc46bd0c7f778eda408b2ebf3b913d21ff600",
            ),
        ];
        for (name, key, query, signature) in cases {
            let pairs: Vec<_> =
                query.iter().map(|(name, value)| format!("{}={value}", percent_encoded(name))).collect();
            let signed = presigned(key, scope, &pairs.join("&"), now).unwrap();
            assert!(signed.ends_with(&format!("&X-Amz-Signature={signature}")), "{name}: {signed}");
        }
    }
}
