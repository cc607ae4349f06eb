//! AWS Signature Version 4 for presigned URLs.

use logbus_model::{TimestampMs, percent_encoded};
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
pub struct Scope<'a> {
    /// The region.
    pub region: &'a str,
    /// The service.
    pub service: &'a str,
    /// The host that the request is sent to.
    pub host: &'a str,
    /// The validity period, in seconds.
    pub seconds: u32,
}

/// Signs `GET https://HOST/?QUERY` and returns all query parameters, in order and not percent-encoded.
pub fn presigned(key: &AwsKey, scope: Scope<'_>, query: &[(&str, &str)], now: TimestampMs) -> Vec<(String, String)> {
    let at = jiff::Timestamp::from_millisecond(now.0).unwrap_or_default();
    let time = at.strftime("%Y%m%dT%H%M%SZ").to_string();
    let day = at.strftime("%Y%m%d").to_string();
    let Scope { region, service, host, seconds } = scope;
    let credential_scope = format!("{day}/{region}/{service}/aws4_request");
    let mut query: Vec<(String, String)> =
        query.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let mut add = |name: &str, value: String| query.push((name.to_owned(), value));
    add("X-Amz-Algorithm", "AWS4-HMAC-SHA256".into());
    add("X-Amz-Credential", format!("{}/{credential_scope}", key.id));
    add("X-Amz-Date", time.clone());
    add("X-Amz-Expires", seconds.to_string());
    add("X-Amz-SignedHeaders", "host".into());
    if let Some(session) = &key.session {
        add("X-Amz-Security-Token", session.clone());
    }
    query.sort_by_cached_key(|(name, value)| (percent_encoded(name), percent_encoded(value)));

    let line: Vec<_> =
        query.iter().map(|(name, value)| format!("{}={}", percent_encoded(name), percent_encoded(value))).collect();
    let request = format!("GET\n/\n{}\nhost:{host}\n\nhost\n{}", line.join("&"), hash(""));
    let text = format!("AWS4-HMAC-SHA256\n{time}\n{credential_scope}\n{}", hash(&request));
    let mut secret = format!("AWS4{}", key.secret).into_bytes();
    for part in [day.as_str(), region, service, "aws4_request", &text] {
        secret = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &secret), part.as_bytes()).as_ref().to_vec();
    }
    query.push(("X-Amz-Signature".into(), hex::encode(secret)));
    query
}

fn hash(text: &str) -> String {
    hex::encode(digest::digest(&digest::SHA256, text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::task::{Poll, Waker};
    use std::time::Duration;

    use parking_lot::Mutex;
    use reqsign_aws_v4::{Credential, EMPTY_STRING_SHA256, RequestSigner};
    use reqsign_core::crypto::CryptoProvider;
    use reqsign_core::{Context, Result, SignRequest as _};

    use super::*;

    const UNRESERVED: &str = "-._~0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

    /// Uses AWS's test suite for Signature Version 4 (`tests/aws-signing-test-suite/v4` in awslabs/aws-c-auth): the
    /// cases that GET `/` with only the `host` header, and their `query-signature.txt`.
    #[test]
    fn signatures_match_the_aws_test_suite() {
        let now = TimestampMs("2015-08-30T12:36:00Z".parse::<jiff::Timestamp>().unwrap().as_millisecond());
        let scope = Scope { region: "us-east-1", service: "service", host: "example.amazonaws.com", seconds: 3600 };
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
            let signed = presigned(key, scope, query, now);
            assert_eq!(signed.last().unwrap(), &("X-Amz-Signature".to_owned(), signature.to_owned()), "{name}");
        }
    }

    /// Records the canonical request, which is the only text that a signer hashes.
    #[derive(Debug, Default)]
    struct Recorder(Mutex<String>);

    impl CryptoProvider for Recorder {
        fn sha256(&self, input: &[u8]) -> Result<[u8; 32]> {
            *self.0.lock() = String::from_utf8_lossy(input).into_owned();
            Ok([0; 32])
        }

        fn sha1(&self, _: &[u8]) -> Result<[u8; 20]> {
            Ok([0; 20])
        }

        fn hmac_sha1(&self, _: &[u8], _: &[u8]) -> Result<[u8; 20]> {
            Ok([0; 20])
        }

        fn hmac_sha256(&self, _: &[u8], _: &[u8]) -> Result<[u8; 32]> {
            Ok([0; 32])
        }
    }

    /// Returns the canonical request that `reqsign` signs for a presigned URL.
    fn canonical_request_of_reqsign(request: http::request::Builder) -> String {
        let recorder = Arc::new(Recorder::default());
        let context = Context::new().with_crypto(recorder.clone());
        let key = Credential { access_key_id: "id".into(), secret_access_key: "secret".into(), ..Default::default() };
        let (mut request, ()) = request.body(()).unwrap().into_parts();

        let signer = RequestSigner::new("kafka-cluster", "us-east-1");
        let signing = signer.sign_request(&context, &mut request, Some(&key), Some(Duration::from_secs(900)));
        let signed = std::pin::pin!(signing).poll(&mut std::task::Context::from_waker(Waker::noop()));
        assert!(matches!(signed, Poll::Ready(Ok(()))), "{signed:?}");

        recorder.0.lock().clone()
    }

    /// The reason why `presigned` does not use `reqsign` (decision 10). MSK expects a signature of only the `host`
    /// header, and of the hash of an empty payload.
    #[test]
    fn reqsign_signs_an_empty_payload_only_with_a_second_header() {
        let request = || http::Request::get("https://broker.example/?Action=kafka-cluster%3AConnect");

        let plain = canonical_request_of_reqsign(request());
        assert!(plain.ends_with("\nhost\nUNSIGNED-PAYLOAD"), "{plain}");

        let with_hash = canonical_request_of_reqsign(request().header("x-amz-content-sha256", EMPTY_STRING_SHA256));
        assert!(with_hash.ends_with(&format!("\nhost;x-amz-content-sha256\n{EMPTY_STRING_SHA256}")), "{with_hash}");
    }
}
