//! A small identity provider on loopback, which signs with the key of `tests/data/fixtures/tls/broker.pem`.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use ring::signature::{RsaKeyPair, RsaPublicKeyComponents};
use serde_json::json;

use logbus_credentials::oauth::{Assertion, KeySet, Object, Signing, TokenRules, base64_url};
use logbus_credentials::pem;
use logbus_model::{TimestampMs, base64_encode};

use crate::support::tls_proxy::fixture;

/// The id of the signing key.
const KEY: &str = "first";

/// A request that the provider received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpRequest {
    pub path: String,
    pub authorization: Option<String>,
    pub content_type: Option<String>,
    pub body: String,
}

/// A running provider. It stops when the test process exits.
pub struct Provider {
    port: u16,
    asked: Arc<Mutex<Vec<HttpRequest>>>,
}

/// Returns the private key that the provider and its clients share, as a PEM with no other blocks.
pub fn private_key() -> String {
    let text = std::fs::read_to_string(fixture("broker.pem")).unwrap();
    let end = "-----END PRIVATE KEY-----\n";
    text[..text.find(end).unwrap() + end.len()].to_owned()
}

/// Returns the public key as a JWKS document.
pub fn keys() -> String {
    let (_, der) = pem::blocks(&private_key()).unwrap().remove(0);
    let pair = RsaKeyPair::from_pkcs8(&der).unwrap();
    let RsaPublicKeyComponents { n, e } = RsaPublicKeyComponents::<Vec<u8>>::from(pair.public());
    let key = json!({"kty": "RSA", "kid": KEY, "use": "sig", "alg": "RS256", "n": base64_url(&n), "e": base64_url(&e)});
    json!({ "keys": [key] }).to_string()
}

/// Returns a signed token with the claims that Kafka requires.
pub fn token(subject: &str, audience: &str, seconds: i64) -> String {
    let object = |value: serde_json::Value| -> Object { value.as_object().unwrap().clone() };
    let assertion = Assertion {
        signing: Signing::Rs256,
        header: object(json!({ "kid": KEY })),
        claims: object(json!({"sub": subject, "aud": audience, "iss": "https://idp.example", "scope": ["kafka"]})),
        valid_seconds: seconds,
        since_seconds: 0,
        has_id: true,
    };
    assertion.sign(&private_key(), None, TimestampMs::now()).unwrap()
}

impl Provider {
    /// Starts a provider with these endpoints:
    ///
    /// - `/token` issues tokens for Kafka, to the client `id` with the secret `a/secret` or to a client that signs an
    ///   assertion with the private key.
    /// - `/other` issues tokens for another audience.
    /// - `/keys` serves the public key.
    pub fn start() -> Provider {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&requests);
        std::thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let seen = Arc::clone(&seen);
                std::thread::spawn(move || serve(socket, &seen));
            }
        });
        Provider { port, asked: requests }
    }

    /// Returns `host:port`.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns the URL of `path`.
    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address())
    }

    /// Returns the requests since the last call, except those for `/keys`.
    pub fn asked(&self) -> Vec<HttpRequest> {
        let all = std::mem::take(&mut *self.asked.lock().unwrap());
        all.into_iter().filter(|request| request.path != "/keys").collect()
    }
}

fn serve(socket: TcpStream, seen: &Mutex<Vec<HttpRequest>>) -> Option<()> {
    let mut input = BufReader::new(socket.try_clone().ok()?);
    let mut line = String::new();
    input.read_line(&mut line).ok()?;
    let path = line.split(' ').nth(1)?.to_owned();
    let (mut authorization, mut content_type, mut length) = (None, None, 0);
    loop {
        line.clear();
        input.read_line(&mut line).ok()?;
        let Some((name, value)) = line.trim_end().split_once(": ") else { break };
        match name.to_ascii_lowercase().as_str() {
            "authorization" => authorization = Some(value.to_owned()),
            "content-type" => content_type = Some(value.to_owned()),
            "content-length" => length = value.parse().ok()?,
            _ => {}
        }
    }
    let mut body = vec![0; length];
    input.read_exact(&mut body).ok()?;
    let request = HttpRequest { path, authorization, content_type, body: String::from_utf8(body).ok()? };
    let (status, response) = respond(&request);
    seen.lock().unwrap().push(request);
    let head = format!("HTTP/1.1 {status} X\r\nContent-Type: application/json\r\nContent-Length: {}", response.len());
    write!(&socket, "{head}\r\nConnection: close\r\n\r\n{response}").ok()
}

fn respond(request: &HttpRequest) -> (u16, String) {
    let audience = match request.path.as_str() {
        "/keys" => return (200, keys()),
        "/token" => "kafka",
        "/other" => "another audience",
        _ => return (404, String::new()),
    };
    let basic = format!("Basic {}", base64_encode(b"id:a/secret"));
    let assertion = request
        .body
        .split('&')
        .find_map(|pair| pair.strip_prefix("client_assertion=").or_else(|| pair.strip_prefix("assertion=")));
    let is_known = request.authorization.as_deref() == Some(&basic) || assertion.is_some_and(is_signed_by_client);
    if !is_known {
        return (401, json!({"error": "invalid_client", "error_description": "unknown client"}).to_string());
    }
    (
        200,
        json!({"access_token": token("alice", audience, 3600), "token_type": "Bearer", "expires_in": 3600}).to_string(),
    )
}

/// Returns whether a client assertion is valid for this provider. The client's key has no id.
fn is_signed_by_client(assertion: &str) -> bool {
    let rules = TokenRules::from_settings(|name| {
        let value = match name {
            "sasl.oauthbearer.expected.audience" => "idp",
            "sasl.oauthbearer.expected.issuer" => "client",
            _ => return None,
        };
        Some(value.to_owned())
    });
    let keys = KeySet::parse(keys().as_bytes()).unwrap();
    rules.unwrap().check(assertion, &keys, TimestampMs::now()).is_ok_and(|bearer| bearer.principal == "service")
}
