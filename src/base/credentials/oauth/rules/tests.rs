use super::super::json::base64_url;
use super::super::{Assertion, KeyRefreshSchedule, Signing, TokenChecker};
use super::*;
use ring::{hmac, rand, signature};
use std::sync::atomic::{AtomicU32, Ordering};

const NOW: TimestampMs = TimestampMs(1_000_000_500);
const SECRET: &[u8; 32] = b"thirty-two letters are a secret!";

fn rules(settings: &[(&str, &str)]) -> Result<TokenRules, String> {
    TokenRules::from_settings(|name| {
        settings.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned())
    })
}

fn strict() -> TokenRules {
    rules(&[
        ("sasl.oauthbearer.expected.audience", "kafka, events"),
        ("sasl.oauthbearer.expected.issuer", "https://idp"),
    ])
    .unwrap()
}

fn keys() -> KeySet {
    KeySet::parse(format!(r#"{{"keys":[{{"kty":"oct","kid":"k","k":"{}"}}]}}"#, base64_url(SECRET)).as_bytes()).unwrap()
}

fn signed(header: &str, claims: &str) -> String {
    let text = format!("{}.{}", base64_url(header.as_bytes()), base64_url(claims.as_bytes()));
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, SECRET), text.as_bytes());
    format!("{text}.{}", base64_url(signature.as_ref()))
}

fn refused(claims: &str) -> String {
    strict().check(&signed(r#"{"alg":"HS256","kid":"k"}"#, claims), &keys(), NOW).unwrap_err().text
}

#[test]
fn a_valid_token_yields_its_principal_and_expiry() {
    let claims =
        r#"{"sub":"alice","aud":["other","events"],"iss":"https://idp","iat":999000,"exp":1003600,"scope":["a","b"]}"#;
    let bearer = strict().check(&signed(r#"{"alg":"HS256","kid":"k"}"#, claims), &keys(), NOW).unwrap();
    assert_eq!((bearer.principal.as_str(), bearer.expires), ("alice", TimestampMs(1_003_600_000)));
    assert_eq!(bearer.scopes, ["a", "b"]);
}

#[test]
fn reports_all_invalid_claims_at_once() {
    let good = r#""sub":"a","aud":"kafka","iss":"https://idp""#;
    for (claims, expected) in [
        (
            r#"{"sub":"a","iat":1,"exp":2000000}"#.to_owned(),
            "[[7] No Audience (aud) claim present., [11] No Issuer (iss) claim present.]",
        ),
        (
            r#"{"aud":"x","iss":"y","iat":1,"exp":2000000}"#.to_owned(),
            "[[8] Audience (aud) claim [x] doesn't contain an acceptable identifier. Expected one of [kafka, events] as an \
             aud value., [12] Issuer (iss) claim value (y) doesn't match expected value of https://idp]",
        ),
        (format!("{{{good}}}"), "[[2] No Expiration Time (exp) claim present.]"),
        (format!("{{{good},\"exp\":2000000}}"), "[[3] No Issued At (iat) claim present.]"),
        (
            format!("{{{good},\"iat\":1,\"exp\":999970}}"),
            "[[1] The JWT is no longer valid - the evaluation time NumericDate{1000000 -> Jan 12, 1970, 1:46:40 PM UTC} is on \
             or after the Expiration Time (exp=NumericDate{999970 -> Jan 12, 1970, 1:46:10 PM UTC}) claim value (even when \
             providing 30 seconds of leeway to account for clock skew).]",
        ),
        (format!("{{{good},\"iat\":1,\"nbf\":1000031,\"exp\":2000000}}"), "[[6] The JWT is not yet valid"),
        (
            format!("{{{good},\"iat\":2000001,\"exp\":2000000}}"),
            "cannot be before the Issued At (iat=NumericDate{2000001",
        ),
        (format!("{{{good},\"iat\":1,\"nbf\":2000001,\"exp\":2000000}}"), "cannot be before the Not Before (nbf="),
        (
            format!("{{{good},\"iat\":1,\"exp\":\"soon\"}}"),
            "[[18] The value of the 'exp' claim is not the expected type]",
        ),
        (format!("{{{good},\"iat\":1,\"exp\":2000000,\"jti\":7}}"), "[[18] The value of the 'jti' claim"),
    ] {
        let text = refused(&claims);
        assert!(text.contains(expected), "{claims}: {text}");
    }
    // The last second within the clock skew, on both sides.
    let edge = format!("{{{good},\"iat\":1,\"nbf\":1000030,\"exp\":1000031}}");
    assert!(strict().check(&signed(r#"{"alg":"HS256"}"#, &edge), &keys(), NOW).is_ok());
    let edge = format!("{{{good},\"iat\":1,\"exp\":999971}}");
    assert!(strict().check(&signed(r#"{"alg":"HS256"}"#, &edge), &keys(), NOW).is_ok());
}

#[test]
fn rejects_tokens_without_a_valid_signature() {
    let claims = r#"{"sub":"a","aud":"kafka","iss":"https://idp","iat":1,"exp":2000000}"#;
    let expected = |token: &str| strict().check(token, &keys(), NOW).unwrap_err();
    for (header, words) in [
        (r#"{"alg":"none"}"#, "'none' is a blocked algorithm."),
        (r#"{"alg":"NONE"}"#, "NONE is an unknown, unsupported or unavailable alg algorithm"),
        ("{}", "Signature algorithm header (alg) not set."),
        (r#"{"alg":"HS256","crit":["exp"]}"#, "marked as critical"),
        (r#"{"alg":"HS256","crit":"exp"}"#, "crit header value not an array."),
        (r#"{"alg":"HS256","b64":false,"crit":["b64"]}"#, "not encoded"),
        (r#"{"alg":"HS256","cty":"JWT"}"#, "inside a token"),
        // The algorithm must match the key type, or a public key could be used as an HMAC secret.
        (r#"{"alg":"RS256","kid":"k"}"#, "Unable to find a suitable verification key"),
    ] {
        let text = expected(&signed(header, claims)).text;
        assert!(text.starts_with("Could not validate the access token: ") && text.contains(words), "{header}: {text}");
    }
    let good = signed(r#"{"alg":"HS256","kid":"k"}"#, claims);
    let other = signed(r#"{"alg":"HS256","kid":"k"}"#, &claims.replace("\"a\"", "\"root\""));
    let forged = format!("{}.{}", other.rsplit_once('.').unwrap().0, good.rsplit_once('.').unwrap().1);
    let refusal = expected(&forged);
    assert!(refusal.text.contains("invalid signature") && !refusal.text.contains("root"), "{refusal}");
    let long = format!(r#"{{"alg":"HS256","kid":"{}\u001b[2J"}}"#, "x".repeat(100_000));
    let refusal = expected(&signed(&long, claims));
    assert!(refusal.text.len() < 600 && !refusal.text.contains('\u{1b}'), "{refusal}");
    assert_eq!(refusal.missing_key.map(|id| id.len()), Some(100_004));
}

#[test]
fn rejects_a_token_with_a_changed_removed_or_added_character() {
    let claims = r#"{"sub":"a","aud":"kafka","iss":"https://idp","iat":1,"exp":2000000}"#;
    let rules = strict();
    let keys = keys();
    let good = signed(r#"{"alg":"HS256","kid":"k"}"#, claims);
    assert!(rules.check(&good, &keys, NOW).is_ok());
    // The last character has unused bits.
    for at in 0..good.len() - 1 {
        let (before, rest) = good.split_at(at);
        for other in ["A", "-", ".", "=", " ", "é", "\0", ""] {
            let token = format!("{before}{other}{}", &rest[1..]);
            assert!(token == good || rules.check(&token, &keys, NOW).is_err(), "{token}");
        }
        assert!(
            rules.check(&format!("{before}A{rest}"), &keys, NOW).is_err() && rules.check(before, &keys, NOW).is_err()
        );
    }
}

#[test]
fn requires_audience_and_issuer_unless_explicitly_unverified() {
    let issuer = ("sasl.oauthbearer.expected.issuer", "i");
    assert_eq!(rules(&[issuer]).unwrap_err(), REQUIRES_AUDIENCE);
    assert_eq!(rules(&[("sasl.oauthbearer.expected.audience", "a")]).unwrap_err(), REQUIRES_ISSUER);
    let open = [
        ("sasl.oauthbearer.allow.unverified.audience", "true"),
        ("sasl.oauthbearer.allow.unverified.issuer", "TRUE"),
        ("sasl.oauthbearer.clock.skew.seconds", "0"),
        ("sasl.oauthbearer.sub.claim.name", "upn"),
        ("sasl.oauthbearer.scope.claim.name", "scp"),
    ];
    let open = rules(&open).unwrap();
    let claims = r#"{"upn":"a","scp":"s","aud":7,"iat":1,"exp":1000001}"#;
    let bearer = open.check(&signed(r#"{"alg":"HS256"}"#, claims), &keys(), NOW).unwrap();
    assert_eq!((bearer.principal.as_str(), bearer.scopes), ("a", vec!["s".to_owned()]));
    let late = open.check(&signed(r#"{"alg":"HS256"}"#, claims), &keys(), TimestampMs(1_000_001_000)).unwrap_err();
    assert!(late.text.ends_with("claim value.]"), "{late}");
    assert!(
        rules(&[issuer, ("sasl.oauthbearer.expected.audience", "a"), ("sasl.oauthbearer.clock.skew.seconds", "x")])
            .unwrap_err()
            .contains("=x is not a number")
    );
}

/// A broker verifies with the public key what `Assertion` signs with the private key.
#[test]
fn an_assertion_verifies_with_its_public_key() {
    let rsa = include_str!("../../../../../tests/data/fixtures/tls/broker.pem");
    let (_, der) = crate::pem::blocks(rsa).unwrap().remove(0);
    let public = signature::RsaKeyPair::from_pkcs8(&der).unwrap();
    let public = signature::RsaPublicKeyComponents::<Vec<u8>>::from(public.public());
    let rsa_key = format!(r#"{{"kty":"RSA","n":"{}","e":"{}"}}"#, base64_url(&public.n), base64_url(&public.e));

    let random = rand::SystemRandom::new();
    let algorithm = &signature::ECDSA_P256_SHA256_FIXED_SIGNING;
    let pkcs8 = signature::EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
    let pair = signature::EcdsaKeyPair::from_pkcs8(algorithm, pkcs8.as_ref(), &random).unwrap();
    let point = signature::KeyPair::public_key(&pair).as_ref().to_vec();
    let x = base64_url(&point[1..33]);
    let y = base64_url(&point[33..]);
    let ec_key = format!(r#"{{"kty":"EC","crv":"P-256","x":"{x}","y":"{y}"}}"#);
    let ec = logbus_model::base64_encode(pkcs8.as_ref());

    let keys = KeySet::parse(format!(r#"{{"keys":[{rsa_key},{ec_key}]}}"#).as_bytes()).unwrap();
    let claims = crate::oauth::object(br#"{"sub":"me","aud":"kafka","iss":"https://idp"}"#).unwrap();
    for (signing, key) in [(Signing::Rs256, rsa), (Signing::Es256, ec.as_str())] {
        let assertion = Assertion {
            signing,
            header: crate::oauth::object(br#"{"kid":"any"}"#).unwrap(),
            claims: claims.clone(),
            valid_seconds: 300,
            since_seconds: 60,
            has_id: true,
        };
        let token = assertion.sign(key, None, NOW).unwrap();
        let jwt = Jwt::parse(&token).unwrap();
        assert_eq!((jwt.header["typ"].as_str(), jwt.header["kid"].as_str()), (Some("JWT"), Some("any")));
        assert_eq!((jwt.claims["exp"].as_i64(), jwt.claims["nbf"].as_i64()), (Some(1_000_300), Some(999_940)));
        assert!(jwt.claims["jti"].as_str().is_some_and(|id| id.len() == 22));
        // The key id is not in the set. Without it in the header, the key is found by type and curve.
        assert!(strict().check(&token, &keys, NOW).unwrap_err().text.contains("kid any"));
        let bare = Assertion { header: Default::default(), ..assertion }.sign(key, None, NOW).unwrap();
        assert_eq!(strict().check(&bare, &keys, NOW).unwrap().principal, "me");
    }
    let assertion = Assertion {
        signing: Signing::Rs256,
        header: Default::default(),
        claims,
        valid_seconds: 1,
        since_seconds: 0,
        has_id: false,
    };
    let encrypted = include_str!("../../../../../tests/data/fixtures/tls/client.pem");
    for (key, passphrase, expected) in [
        ("no key", None, "no private key in PEM"),
        (ec.as_str(), None, "not a usable RSA key"),
        (encrypted, None, "no passphrase is set"),
        (encrypted, Some("wrong"), "the password is wrong"),
        (encrypted, Some("keypass"), "not a usable RSA key"),
    ] {
        let text = assertion.sign(key, passphrase, NOW).unwrap_err();
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

#[test]
fn requests_missing_keys_without_blocking() {
    let woken = std::sync::Arc::new(AtomicU32::new(0));
    let seen = std::sync::Arc::clone(&woken);
    let keeper = KeyRefreshSchedule::from_settings(|_| None).unwrap();
    let checker = TokenChecker::of_endpoint(strict(), keeper, move || {
        seen.fetch_add(1, Ordering::Relaxed);
    });
    let claims = r#"{"sub":"a","aud":"kafka","iss":"https://idp","iat":1,"exp":2000000}"#;
    let token = signed(r#"{"alg":"HS256","kid":"k"}"#, claims);
    assert_eq!(checker.wait(), Some(0));
    checker.fetched(Ok(br#"{"keys":[]}"#.to_vec())).unwrap();
    assert!(checker.wait() > Some(3_000_000));
    assert!(checker.check(&token, NOW).unwrap_err().missing_key.is_some());
    assert!(checker.check(&token, NOW).is_err());
    assert!(woken.load(Ordering::Relaxed) == 1 && checker.wait() <= Some(1000));
    let set = format!(r#"{{"keys":[{{"kty":"oct","kid":"k","k":"{}"}}]}}"#, base64_url(SECRET));
    checker.fetched(Ok(set.into_bytes())).unwrap();
    assert_eq!(checker.check(&token, NOW).unwrap().principal, "a");
    // A failed fetch or an invalid response leaves the keys unchanged.
    assert_eq!(checker.fetched(Err("connection refused".into())).unwrap_err(), "connection refused");
    assert!(checker.fetched(Ok(b"<html>".to_vec())).is_err());
    assert!(checker.check(&token, NOW).is_ok());
}

#[test]
fn the_keys_of_a_file_are_read_again_when_it_changes() {
    let path = std::env::temp_dir().join(format!("logbus-keys-{}", std::process::id()));
    let set = format!(r#"{{"keys":[{{"kty":"oct","kid":"k","k":"{}"}}]}}"#, base64_url(SECRET));
    std::fs::write(&path, r#"{"keys":[]}"#).unwrap();
    let checker = TokenChecker::of_file(strict(), &path).unwrap();
    let claims = r#"{"sub":"a","aud":"kafka","iss":"https://idp","iat":1,"exp":2000000}"#;
    let token = signed(r#"{"alg":"HS256","kid":"k"}"#, claims);
    assert!(checker.check(&token, NOW).is_err() && checker.wait().is_none());
    std::fs::write(&path, set).unwrap();
    let file = std::fs::File::options().write(true).open(&path).unwrap();
    file.set_modified(std::time::SystemTime::UNIX_EPOCH).unwrap();
    assert_eq!(checker.check(&token, NOW).unwrap().principal, "a");
    std::fs::remove_file(&path).unwrap();
    assert!(checker.check(&token, NOW).unwrap_err().text.contains("cannot read the keys in"));
    assert!(TokenChecker::of_file(strict(), &path).is_err());
}
