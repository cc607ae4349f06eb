use std::io::{Read as _, Write as _};

use parking_lot::Mutex;

use super::super::jaas::parse_setting;
use super::*;
use crate::security::Sasl;
use logbus_credentials::oauth::base64_url;

fn module(text: &str) -> LoginModule {
    parse_setting(text).unwrap().remove(0)
}

fn properties(pairs: &[(&str, &str)]) -> Properties {
    let mut properties = Properties::default();
    pairs.iter().for_each(|(key, value)| properties.set(key, value));
    properties
}

/// Returns a token for the subject `name` that expires after `seconds`.
fn token(name: &str, seconds: i64) -> String {
    let end = TimestampMs::now().0 / 1000 + seconds;
    let claims = format!(r#"{{"sub":"{name}","iat":{},"exp":{end}}}"#, end - seconds);
    format!("e30.{}.AA", base64_url(claims.as_bytes()))
}

/// Starts a mock provider that sends these responses in order, one per connection, and records the requests.
fn provider(responses: Vec<(u16, String)>) -> (u16, Arc<Mutex<Vec<String>>>) {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let requests = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&requests);
    std::thread::spawn(move || {
        for (status, body) in responses {
            let Ok((mut socket, _)) = listener.accept() else { return };
            let (mut request, mut bytes) = (String::new(), [0; 4096]);
            loop {
                let read = socket.read(&mut bytes).unwrap_or(0);
                request.push_str(&String::from_utf8_lossy(&bytes[..read]));
                let length = request
                    .to_lowercase()
                    .split("content-length: ")
                    .nth(1)
                    .map(|rest| rest.split("\r\n").next().unwrap().parse::<usize>().unwrap());
                let body = request.split_once("\r\n\r\n").map(|(_, body)| body.len());
                if read == 0 || body.is_some_and(|body| body >= length.unwrap_or(0)) {
                    break;
                }
            }
            seen.lock().push(request);
            let length = body.len();
            // The body of a redirect is also its target.
            let to = if (300..400).contains(&status) { &body } else { "/else" };
            let _ = write!(socket, "HTTP/1.1 {status} X\r\nContent-Length: {length}\r\nLocation: {to}\r\n\r\n{body}");
        }
    });
    (port, requests)
}

struct Tokens(Arc<Cache<Token>>);

impl Tokens {
    async fn token(&self, timeout: Duration) -> std::result::Result<String, String> {
        Ok(self.0.get(timeout).await?.text)
    }
}

fn endpoint(port: u16, more: &[(&str, &str)]) -> Tokens {
    let url = format!("http://127.0.0.1:{port}/token?tenant=1");
    let mut pairs = vec![(TOKEN_URL, url.as_str()), ("sasl.login.retry.backoff.ms", "1")];
    pairs.extend(more);
    let login = module("O required clientId=id clientSecret=\"s:t\" scope=\"a b\";");
    Tokens(Cache::new(Endpoint::for_kafka(&properties(&pairs), &login, false).unwrap()))
}

fn token_response(token: &str) -> (u16, String) {
    (200, format!(r#"{{"access_token":"{token}","token_type":"bearer"}}"#))
}

#[tokio::test]
async fn an_unsecured_token_holds_the_claims_of_the_module() {
    let text = "O required unsecuredLoginStringClaim_sub=\"alice\" unsecuredLoginListClaim_scope=\"|a|b\" \
                unsecuredLoginExtension_k=v;";
    let token = unsecured::token(&module(text), 1_000_500).unwrap();
    let payload = token.split('.').nth(1).unwrap();
    let json = String::from_utf8(logbus_model::base64_decode(payload).unwrap()).unwrap();
    assert_eq!(json, r#"{"scope":["a","b"],"sub":"alice","iat":1000.5,"exp":4600.5}"#);
    let message = TokenProvider::from_handler(&Properties::default(), module(text))
        .unwrap()
        .message(Duration::MAX)
        .await
        .unwrap();
    assert!(message.starts_with(b"n,,\x01auth=Bearer eyJhbGciOiJub25lIn0.") && message.ends_with(b"\x01k=v\x01\x01"));
    let nobody = TokenProvider::from_handler(&Properties::default(), module("O required;")).unwrap();
    assert!(nobody.message(Duration::MAX).await.unwrap_err().contains("unsecuredLoginStringClaim_sub"));
}

#[tokio::test]
async fn concurrent_callers_share_one_token_request() {
    let first = token("a", 3600);
    let (port, requests) = provider(vec![token_response(&first), token_response("e30.e30.AA")]);
    let endpoint = endpoint(port, &[]);
    let (one, other) = tokio::join!(endpoint.token(Duration::MAX), endpoint.token(Duration::MAX));
    assert_eq!(
        (one.unwrap(), other.unwrap(), endpoint.token(Duration::MAX).await.unwrap()),
        (first.clone(), first.clone(), first)
    );
    let requests = requests.lock();
    let [request] = requests.as_slice() else { panic!("{} requests", requests.len()) };
    assert!(request.starts_with("POST /token?tenant=1 HTTP/1.1\r\n"), "{request}");
    let lower = request.to_lowercase();
    for header in
        ["accept: application/json", "content-type: application/x-www-form-urlencoded", "cache-control: no-cache"]
    {
        assert!(lower.contains(header), "{request}");
    }
    assert!(request.contains("Basic aWQ6czp0\r\n"), "{request}");
    assert!(request.ends_with("\r\n\r\ngrant_type=client_credentials&scope=a+b"), "{request}");
}

#[tokio::test]
async fn refreshes_a_token_before_it_expires() {
    let old = token("a", 3600);
    let new = token("b", 3600);
    let (port, requests) = provider(vec![token_response(&old), token_response(&new)]);
    // Make the token due for refresh immediately.
    let at_once = [
        ("sasl.login.refresh.window.factor", "0"),
        ("sasl.login.refresh.window.jitter", "0"),
        ("sasl.login.refresh.min.period.seconds", "0"),
    ];
    let endpoint = endpoint(port, &at_once);
    assert_eq!(endpoint.token(Duration::MAX).await.unwrap(), old);
    // The caller does not wait for the refresh.
    assert_eq!(endpoint.token(Duration::MAX).await.unwrap(), old);
    while endpoint.token(Duration::MAX).await.unwrap() == old {
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    // The provider is down, so the cached token stays in use.
    assert_eq!(endpoint.token(Duration::MAX).await.unwrap(), new);
    assert_eq!(requests.lock().len(), 2);
}

#[tokio::test]
async fn retries_only_transient_errors() {
    let good = token("a", 3600);
    let (port, requests) = provider(vec![(503, "busy".into()), (500, String::new()), token_response(&good)]);
    assert_eq!(endpoint(port, &[]).token(Duration::MAX).await.unwrap(), good);
    assert_eq!(requests.lock().len(), 3);

    let refusal = r#"{"error":"invalid_client","error_description":"no such client"}"#;
    let (port, requests) = provider(vec![(401, refusal.into()), token_response(&good)]);
    let endpoint = endpoint(port, &[]);
    for _ in 0..2 {
        let why = endpoint.token(Duration::MAX).await.unwrap_err();
        assert!(why.ends_with("/token: HTTP status 401: invalid_client - no such client"), "{why}");
    }
    // The failure is cached.
    assert_eq!(requests.lock().len(), 1);
}

#[tokio::test]
async fn reports_invalid_responses_and_connection_errors() {
    for (response, message) in [
        ((200, "<html>".to_owned()), "did not contain a valid JWT: invalid JSON"),
        (token_response("opaque"), "the returned token is invalid: Malformed JWT provided"),
        (token_response(&format!("e30.{}.AA", base64_url(br#"{"sub":"a"}"#))), "exp value must be non-null"),
        ((200, format!("{{\"x\":\"{}\"}}", "x".repeat(2 << 20))), "length limit exceeded"),
    ] {
        let (port, _) = provider(vec![response]);
        let why = endpoint(port, &[("sasl.login.retry.backoff.max.ms", "1")]).token(Duration::MAX).await.unwrap_err();
        assert!(why.contains(message), "{why}");
    }
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = silent.local_addr().unwrap().port();
    let hasty = [("sasl.login.read.timeout.ms", "20"), ("sasl.login.retry.backoff.max.ms", "1")];
    assert!(endpoint(port, &hasty).token(Duration::MAX).await.unwrap_err().ends_with("no response within 20ms"));
    drop(silent);
    assert!(endpoint(port, &hasty).token(Duration::MAX).await.unwrap_err().ends_with("connection refused"));
}

#[tokio::test]
async fn a_token_request_follows_redirects_within_the_origin() {
    let good = token("a", 3600);
    for status in [301, 302, 303, 307, 308] {
        let (port, requests) = provider(vec![(status, "/moved".into()), token_response(&good)]);
        assert_eq!(endpoint(port, &[]).token(Duration::MAX).await.unwrap(), good);
        let second = requests.lock()[1].clone();
        let is_repeated = status != 303;
        assert!(second.starts_with(if is_repeated { "POST /moved " } else { "GET /moved " }), "{second}");
        assert_eq!((second.contains("Basic "), second.contains("grant_type")), (is_repeated, is_repeated), "{second}");
    }
    let (port, requests) = provider(vec![(307, "/again".into()); 10]);
    assert!(endpoint(port, &[]).token(Duration::MAX).await.unwrap_err().contains("redirects more than 5 times"));
    assert_eq!(requests.lock().len(), 6);
}

#[tokio::test]
async fn only_requests_without_credentials_are_redirected_to_another_origin() {
    let (other, requests) = provider(vec![(200, "keys".into())]);
    let (port, _) = provider(vec![(307, format!("http://127.0.0.1:{other}/moved?secret=1")); 2]);
    let error = endpoint(port, &[]).token(Duration::MAX).await.unwrap_err();
    assert!(error.contains("/moved, and credentials are not sent to another origin"), "{error}");
    assert!(requests.lock().is_empty());

    let url = format!("http://user:password@127.0.0.1:{port}/keys");
    let keys = http::Http::new("url", &url, &|_| None, &Default::default()).unwrap();
    assert_eq!(keys.request(None).await.ok().map(|response| response.body), Some(b"keys".to_vec()));
    assert!(!requests.lock()[0].to_lowercase().contains("authorization"));
}

#[tokio::test]
async fn the_callers_timeout_covers_retries_and_is_not_spent_twice() {
    let hour = "3600000";
    let patient = [("sasl.login.read.timeout.ms", hour), ("sasl.login.retry.backoff.max.ms", hour)];
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let waiting = endpoint(silent.local_addr().unwrap().port(), &patient);
    let error = waiting.token(Duration::from_millis(30)).await.unwrap_err();
    assert!(error.ends_with("no response within 30ms"), "{error}");
    assert_eq!(waiting.token(Duration::from_secs(3600)).await, Err(error));

    let (port, _) = provider(vec![(503, String::new())]);
    let retrying = endpoint(port, &[patient[0], patient[1], ("sasl.login.retry.backoff.ms", hour)]);
    assert!(retrying.token(Duration::from_millis(100)).await.unwrap_err().contains("100ms"));
}

#[test]
fn reports_missing_and_invalid_configs() {
    let handler = ("sasl.login.callback.handler.class", SECURED_HANDLERS[0]);
    let message = |more: &[(&str, &str)], login: &str| {
        let mut pairs = vec![handler, ("sasl.mechanism", "OAUTHBEARER"), ("sasl.jaas.config", login)];
        pairs.extend(more);
        Sasl::from_properties(&properties(&pairs)).unwrap_err().to_string()
    };
    let bare = "O required;";
    assert!(message(&[], bare).contains("sasl.oauthbearer.token.endpoint.url value is required"));
    // Tests do not set the system property that would allow this URL.
    assert!(message(&[(TOKEN_URL, "https://idp.example/token")], bare).contains("due to restrictions"));
    assert!(message(&[(TOKEN_URL, "file:/t"), (RETRIEVER, "my.Retriever")], bare).contains("cannot load Java classes"));
    assert!(
        message(&[(TOKEN_URL, "file:/t"), (RETRIEVER, "JwtBearerJwtRetriever")], bare).contains("cannot be used with")
    );
    assert!(message(&[(TOKEN_URL, "file:/t")], "O required extension_a1=x;").contains("Extension name a1 is invalid"));
    assert!(
        message(&[(TOKEN_URL, "file:/t")], "O required extension_auth=x;").contains("Extension name auth is invalid")
    );

    let made = |url: &str, login: &str| {
        Endpoint::for_kafka(&properties(&[(TOKEN_URL, url)]), &module(login), false).err().unwrap().to_string()
    };
    assert!(made("http://127.0.0.1/t", bare).contains("client.id is not set, and the login module has no clientId"));
    assert!(made("http://127.0.0.1/t", "O required clientId=a;").contains("has no clientSecret"));
    assert!(made("ftp://127.0.0.1/t", bare).contains("only http, https and file are supported"));
    assert!(made("no address", bare).contains("is not a valid URL"));
}

#[tokio::test]
async fn reads_the_token_from_a_file_and_extensions_from_the_module() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "a.b.c\n").unwrap();
    let url = format!("file://{}", file.path().display());
    let pairs = [("sasl.login.callback.handler.class", SECURED_HANDLERS[1]), (TOKEN_URL, url.as_str())];
    let login = module("O required extension_logicalCluster=\"lkc-1\";");
    let message =
        TokenProvider::from_handler(&properties(&pairs), login).unwrap().message(Duration::MAX).await.unwrap();
    assert_eq!(message, b"n,,\x01auth=Bearer a.b.c\x01logicalCluster=lkc-1\x01\x01");
}

#[tokio::test]
async fn a_listener_fetches_keys_at_startup_and_for_unknown_key_ids() {
    let set = |secret: &str, id: &str| {
        (200, format!(r#"{{"keys":[{{"kty":"oct","kid":"{id}","k":"{}"}}]}}"#, base64_url(secret.as_bytes())))
    };
    let old = "thirty-two letters are a secret!";
    let new = "and so are these thirty-two ones";
    let (port, requests) = provider(vec![(503, String::new()), set(old, "1"), set(new, "2")]);
    let get = |name: &str| match name {
        "sasl.oauthbearer.expected.audience" => Some("kafka".to_owned()),
        "sasl.oauthbearer.allow.unverified.issuer" => Some("true".to_owned()),
        _ => None,
    };
    let url = format!("http://127.0.0.1:{port}/keys");
    let checker = provider_keys::create_validator_for_url(url, &get, &Default::default(), |_| {}).await.unwrap();
    let now = TimestampMs::now().0 / 1000;
    let signed = |secret: &str, id: &str| {
        let header = format!(r#"{{"alg":"HS256","kid":"{id}"}}"#);
        let claims = format!(r#"{{"sub":"a","aud":"kafka","iat":{now},"exp":{}}}"#, now + 60);
        let text = format!("{}.{}", base64_url(header.as_bytes()), base64_url(claims.as_bytes()));
        let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, secret.as_bytes());
        format!("{text}.{}", base64_url(ring::hmac::sign(&key, text.as_bytes()).as_ref()))
    };
    assert_eq!(checker.check(&signed(old, "1"), TimestampMs::now()).unwrap().principal, "a");
    // The first token with a new key is rejected and triggers a refresh.
    let later = async {
        while checker.check(&signed(new, "2"), TimestampMs::now()).is_err() {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(60), later).await.unwrap();
    assert!(checker.check(&signed(old, "1"), TimestampMs::now()).is_err());
    let requests = requests.lock();
    assert!(requests.len() == 3 && requests[2].starts_with("GET /keys HTTP/1.1\r\n"), "{requests:?}");
}
