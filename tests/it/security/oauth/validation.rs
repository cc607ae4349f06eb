//! Tokens of every kind, validated by both logbus and Kafka's `BrokerJwtValidator`.

use std::collections::BTreeMap;
use std::process::Stdio;

use ring::rand::SystemRandom;
use ring::signature::{self, EcdsaKeyPair, KeyPair as _, RsaKeyPair};
use serde_json::{Value, json};

use logbus_client::security::Sasl;
use logbus_credentials::oauth::{TokenChecker, base64_url};
use logbus_credentials::pem;
use logbus_model::TimestampMs;

use crate::support::apache_kafka::{class_path, java, with_classes_of};

use super::kafka::allow_options;
use super::provider::{Provider, keys, private_key};

/// The clock skew that both validators allow. It is large enough that no verdict changes while the test runs.
const SKEW_SECONDS: i64 = 900;

/// Signs tokens with one of the keys in [`Signer::keys`].
struct Signer {
    rsa: RsaKeyPair,
    ec: EcdsaKeyPair,
    random: SystemRandom,
}

impl Signer {
    fn new() -> Signer {
        let random = SystemRandom::new();
        let (_, der) = pem::blocks(&private_key()).unwrap().remove(0);
        let algorithm = &signature::ECDSA_P256_SHA256_FIXED_SIGNING;
        let ec = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
        let ec = EcdsaKeyPair::from_pkcs8(algorithm, ec.as_ref(), &random).unwrap();
        Signer { rsa: RsaKeyPair::from_pkcs8(&der).unwrap(), ec, random }
    }

    fn keys(&self) -> String {
        let mut set: Value = serde_json::from_str(&keys()).unwrap();
        let point = self.ec.public_key().as_ref();
        let (x, y) = (base64_url(&point[1..33]), base64_url(&point[33..]));
        let list = set["keys"].as_array_mut().unwrap();
        // With its `alg` set, the RSA key would be skipped for some algorithms when several keys match.
        list[0].as_object_mut().unwrap().remove("alg");
        list.push(json!({"kty": "EC", "crv": "P-256", "kid": "second", "x": x, "y": y}));
        list.push(json!({"kty": "new", "kid": "third"}));
        set.to_string()
    }

    fn token(&self, header: &str, claims: &str) -> String {
        let algorithm =
            serde_json::from_str::<Value>(header).ok().and_then(|header| header["alg"].as_str().map(str::to_owned));
        let text = format!("{}.{}", base64_url(header.as_bytes()), base64_url(claims.as_bytes()));
        let rsa = |padding: &'static dyn signature::RsaEncoding| {
            let mut signature = vec![0; self.rsa.public().modulus_len()];
            self.rsa.sign(padding, &self.random, text.as_bytes(), &mut signature).unwrap();
            signature
        };
        let signature = match algorithm.as_deref() {
            Some("RS384") => rsa(&signature::RSA_PKCS1_SHA384),
            Some("RS512") => rsa(&signature::RSA_PKCS1_SHA512),
            Some("PS256") => rsa(&signature::RSA_PSS_SHA256),
            Some("PS384") => rsa(&signature::RSA_PSS_SHA384),
            Some("PS512") => rsa(&signature::RSA_PSS_SHA512),
            Some("ES256") => self.ec.sign(&self.random, text.as_bytes()).unwrap().as_ref().to_vec(),
            _ => rsa(&signature::RSA_PKCS1_SHA256),
        };
        format!("{text}.{}", base64_url(&signature))
    }
}

/// Returns tokens that each differ from a valid token in one respect.
fn tokens(signer: &Signer, now: i64) -> Vec<(String, String)> {
    let good =
        json!({"sub": "alice", "aud": "kafka", "iss": "https://idp.example", "iat": now - 60, "exp": now + 3600});
    let header = r#"{"alg":"RS256","kid":"first"}"#;
    let mut tokens = Vec::new();
    let mut add = |name: &str, token: String| tokens.push((name.to_owned(), token));
    for header in [
        header,
        r#"{"alg":"RS384","kid":"first"}"#,
        r#"{"alg":"RS512","kid":"first"}"#,
        r#"{"alg":"PS256","kid":"first"}"#,
        r#"{"alg":"PS384","kid":"first"}"#,
        r#"{"alg":"PS512","kid":"first"}"#,
        r#"{"alg":"ES256","kid":"second"}"#,
        r#"{"alg":"ES256"}"#,
        r#"{"alg":"RS256"}"#,
        r#"{"alg":"RS256","kid":"second"}"#,
        r#"{"alg":"RS256","kid":"third"}"#,
        r#"{"alg":"ES384","kid":"second"}"#,
        r#"{"alg":"HS256","kid":"first"}"#,
        r#"{"alg":"none"}"#,
        r#"{"alg":"None","kid":"first"}"#,
        r#"{"alg":7,"kid":"first"}"#,
        r#"{"kid":"first"}"#,
        r#"{"alg":"RS256","kid":"first","crit":["exp"]}"#,
        r#"{"alg":"RS256","kid":"first","crit":["b64"]}"#,
        r#"{"alg":"RS256","alg":"RS256","kid":"first"}"#,
        r#"{"alg":"RS256","kid":"first","cty":"JWT"}"#,
        r#"{"alg":"RS256","kid":"first","typ":"at+jwt","x5t":"abc"}"#,
        "[]",
        "not JSON",
    ] {
        add(header, signer.token(header, &good.to_string()));
    }
    for (name, value) in [
        ("aud", json!(null)),
        ("aud", json!("other")),
        ("aud", json!(["other", "events"])),
        ("aud", json!([])),
        ("aud", json!(["kafka", 7])),
        ("aud", json!(7)),
        ("iss", json!(null)),
        ("iss", json!("https://idp.example/")),
        ("iss", json!(["https://idp.example"])),
        ("exp", json!(null)),
        ("exp", json!(now - 3600)),
        ("exp", json!(now - 10)),
        ("exp", json!(now as f64 + 100.5)),
        ("exp", json!((now + 3600).to_string())),
        ("exp", json!(i64::MAX)),
        ("exp", json!(1e300)),
        ("exp", json!(-1)),
        ("exp", json!(now - SKEW_SECONDS - 10)),
        ("iat", json!(null)),
        ("iat", json!(now + 600)),
        ("iat", json!(now + 7200)),
        ("iat", json!(-5)),
        ("iat", json!("x")),
        ("nbf", json!(now + 10)),
        ("nbf", json!(now + 2 * SKEW_SECONDS)),
        ("nbf", json!(now + 7200)),
        ("sub", json!(null)),
        ("sub", json!("")),
        ("sub", json!(" ")),
        ("sub", json!(" bob ")),
        ("sub", json!(7)),
        ("jti", json!(7)),
        ("scope", json!("read write")),
        ("scope", json!(["read", "write"])),
        ("scope", json!(["read", "read "])),
        ("scope", json!([""])),
        ("scope", json!([])),
        ("scope", json!({"a": 1})),
        ("scope", json!("")),
    ] {
        let mut claims = good.clone();
        claims[name] = value.clone();
        add(&format!("{name}={value}"), signer.token(header, &claims.to_string()));
    }
    let whole = signer.token(header, &good.to_string());
    let [head, body, end] = whole.split('.').collect::<Vec<_>>().try_into().unwrap();
    add("two claims at once", signer.token(header, &json!({"sub": "a", "iat": now, "exp": now + 60}).to_string()));
    add("a claim twice", signer.token(header, &good.to_string().replace("\"iat\"", "\"sub\":\"root\",\"iat\"")));
    add("claims that are a list", signer.token(header, "[1]"));
    add("no claims", signer.token(header, "{}"));
    add("surrounding whitespace", format!("  {whole}\t"));
    add("no signature", format!("{head}.{body}."));
    add("two parts", format!("{head}.{body}"));
    add("four parts", format!("{whole}.{end}"));
    add("another signature", format!("{head}.{body}.{}", signer.token(header, "{}").rsplit('.').next().unwrap()));
    add("half a signature", format!("{head}.{body}.{}", &end[..end.len() / 2]));
    add("nothing", String::new());
    tokens
}

fn verdict_of(checker: &TokenChecker, token: &str) -> String {
    match checker.check(token, TimestampMs::now()) {
        Ok(bearer) => {
            let mut scopes = bearer.scopes;
            scopes.sort();
            let issued = bearer.issued.map_or_else(|| "null".to_owned(), |at| at.0.to_string());
            format!("takes {} {} [{}] {issued}", bearer.principal, bearer.expires.0, scopes.join(", "))
        }
        Err(refusal) => format!("refuses {refusal}"),
    }
}

/// Returns the comparable part of a verdict: all of an acceptance, and the reason codes of a rejection. If a claim has
/// the right type, the message also matches Kafka's, except that the evaluation time in it differs.
fn comparable(verdict: &str) -> String {
    let Some(refusal) = verdict.strip_prefix("refuses ") else { return verdict.to_owned() };
    if refusal.contains("long integer overflow") {
        // Java's message for a number that overflows.
        return "Could not extract the 'exp' claim from the access token".to_owned();
    }
    let Some((_, details)) = refusal.split_once("Additional details: ") else { return refusal.to_owned() };
    let numbers = details.split('[').filter_map(|part| part.split_once("] ")?.0.parse::<u8>().ok());
    let numbers: Vec<_> = numbers.collect();
    let is_plain = numbers.iter().all(|number| matches!(number, 2 | 3 | 7 | 8 | 11 | 12));
    if is_plain { details.to_owned() } else { format!("{numbers:?}") }
}

#[test]
#[ignore = "slow: make test-full"]
fn token_validation_matches_apache_kafka() {
    let test = "token validation by Kafka's validator";
    let Some(libs) = class_path(test) else { return };
    let signer = Signer::new();
    let folder = tempfile::tempdir().unwrap();
    let (set, list) = (folder.path().join("keys.json"), folder.path().join("tokens"));
    std::fs::write(&set, signer.keys()).unwrap();
    let tokens = tokens(&signer, TimestampMs::now().0 / 1000);
    let lines: Vec<&str> = tokens.iter().map(|(_, token)| token.as_str()).collect();
    std::fs::write(&list, lines.join("\n") + "\n").unwrap();
    let url = format!("file:{}", set.display());
    let output = java(&with_classes_of(&libs, "tests/it/security/oauth/CheckTokens.java"))
        .args(allow_options(&[&url], &[]).split(' '))
        .arg("CheckTokens")
        .args([url.as_str(), list.to_str().unwrap(), &SKEW_SECONDS.to_string()])
        .stdin(Stdio::null())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let kafka_verdicts = String::from_utf8(output.stdout).unwrap();
    let kafka_verdicts: Vec<&str> = kafka_verdicts.lines().collect();
    assert_eq!(kafka_verdicts.len(), tokens.len());

    let checker = checker(&url).unwrap();
    let mut wrong = Vec::new();
    for ((name, token), kafka_verdicts) in tokens.iter().zip(kafka_verdicts) {
        let actual = verdict_of(&checker, token);
        if comparable(&actual) != comparable(kafka_verdicts) {
            wrong.push(format!("{name}\n  kafka:  {kafka_verdicts}\n  logbus: {actual}"));
        }
    }
    assert!(wrong.is_empty(), "{} of {} differ:\n{}", wrong.len(), tokens.len(), wrong.join("\n"));
}

fn settings(url: &str) -> impl Fn(&str) -> Option<String> {
    let url = url.to_owned();
    move |name| {
        let value = match name {
            "sasl.oauthbearer.jwks.endpoint.url" => url.as_str(),
            "sasl.oauthbearer.expected.audience" => "kafka,events",
            "sasl.oauthbearer.expected.issuer" => "https://idp.example",
            "sasl.oauthbearer.clock.skew.seconds" => return Some(SKEW_SECONDS.to_string()),
            _ => return None,
        };
        Some(value.to_owned())
    }
}

fn checker(url: &str) -> Result<std::sync::Arc<TokenChecker>, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let options = BTreeMap::new();
    runtime.block_on(Sasl::token_checker(settings(url), &options, |_| {})).map_err(|error| error.to_string())
}

#[test]
fn a_listener_does_not_start_with_a_missing_or_disallowed_jwks_url() {
    let provider = Provider::start();
    let refused = checker(&provider.url("/keys")).unwrap_err();
    assert!(refused.contains("cannot be accessed due to restrictions") && refused.contains("KAFKA_OPTS"), "{refused}");
    assert!(checker("file:/nowhere/keys.json").unwrap_err().contains("cannot read the keys in /nowhere/keys.json"));
    assert!(checker("").unwrap_err().contains("requires \"sasl.oauthbearer.jwks.endpoint.url\" to be configured"));
}
