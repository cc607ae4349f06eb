//! In-memory handshakes between a client and a listener, with the certificates of `tests/data/fixtures/tls/compat`.

use super::*;
use logbus_credentials::ListenerTls;

const VERSIONS: [&str; 2] = ["TLSv1.2", "TLSv1.3"];
const GOOD: &str = "v1-client.pem";

fn fixture(name: &str) -> String {
    format!("{}/../../../tests/data/fixtures/tls/compat/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn settings(key_store: &str, trust_store: &str) -> Properties {
    let mut properties = Properties::default();
    for (store, file) in [("keystore", key_store), ("truststore", trust_store)] {
        properties.set(format!("ssl.{store}.location"), fixture(file));
        properties.set(format!("ssl.{store}.type"), if file.ends_with(".pem") { "PEM" } else { "JKS" });
        properties.set(format!("ssl.{store}.password"), "changeit");
    }
    properties.set("ssl.client.auth", "required");
    properties.set("ssl.principal.mapping.rules", "DEFAULT");
    properties
}

fn connect(server: &Properties, client: &Properties) -> Result<(), String> {
    let listener = ListenerTls::new(server.raw()).map_err(|error| error.to_string())?;
    let client = Tls::from_properties(client).map_err(|error| error.to_string())?;
    client.test_handshake(&listener.config).map_err(|failure| failure.to_string())
}

fn handshake(server: &str, client: &str, version: &str) -> Result<(), String> {
    let mut client = settings(client, "roots.pem");
    client.set("ssl.enabled.protocols", version);
    connect(&settings(server, "roots.pem"), &client)
}

#[track_caller]
fn assert_rejected(outcome: Result<(), String>, cause: &str, case: &str) {
    let error = outcome.expect_err(case);
    assert!(error.contains(cause), "{case}: {error}");
    assert!(!["Other(", "Context", "{", "[", "0x"].iter().any(|dump| error.contains(dump)), "{case}: {error}");
}

fn certificates(file: &str) -> Vec<CertificateDer<'static>> {
    let blocks = pem::blocks(&std::fs::read_to_string(fixture(file)).unwrap()).unwrap();
    blocks.into_iter().filter(|(label, _)| label == "CERTIFICATE").map(|(_, der)| der.into()).collect()
}

#[test]
fn certificates_and_stores_that_java_accepts_work_on_both_sides() {
    for file in [
        "v1.pem",
        "v1.jks",
        "v1-below-intermediate.pem",
        "v1-within-constraints.pem",
        "p256-sha512.pem",
        "p384-sha512.pem",
        "p521.pem",
        "p521.jks",
        "p521-sec1.pem",
        "p521-sha256.pem",
        "p521-sha384.pem",
        "ed25519.pem",
        "ca-true.pem",
        "any-usage.pem",
        "policies.pem",
        "pinned.pem",
        "rc2-40.p12",
        "rc2-128.p12",
        "ber.p12",
        "issuer-spelling.pem",
    ] {
        for version in VERSIONS {
            assert_eq!(handshake(file, file, version), Ok(()), "{file} with {version}");
        }
    }
}

#[test]
fn invalid_chains_are_rejected_on_both_sides_with_their_cause() {
    for (name, cause) in [
        ("v1-expired", "expired at 2020-01-02"),
        ("v1-future", "is not valid before 2110-01-01"),
        ("below-outdated", "expired at 2020-01-02"),
        ("v1-forged", "does not match its issuer's key"),
        ("below-v1", "O=v1-client issued another certificate but is not a CA"),
        ("below-leaf", "O=p256-sha512 issued another certificate but is not a CA"),
        ("below-pinned", "O=pinned issued another certificate but is not a CA"),
        ("below-no-signing", "CN=no-signing-ca issued another certificate but is not a CA"),
        ("too-deep", "path length constraint"),
        ("outside-constraints", "violates the name constraints"),
        ("signs-certificates-only", "key usage lacks digitalSignature"),
        ("unknown-critical", "unsupported critical extension 1.3.6.1.4.1.32473.2"),
        ("without-policy", "CN=explicit-policy-ca has the unsupported critical extension 2.5.29.36"),
        ("sha1", "O=sha1 is signed with SHA-1, which is insecure; reissue it with SHA-256"),
        ("below-rsa1024", "CN=rsa1024-ca has a 1024-bit RSA key"),
        ("rsa1024", "O=rsa1024 has a 1024-bit RSA key"),
        ("ed448", "has an Ed448 key"),
        ("v1-wrong-key", "the private key does not match the certificate"),
    ] {
        let file = format!("{name}.pem");
        assert_rejected(handshake(&file, GOOD, "TLSv1.3"), cause, &format!("server {name}"));
        assert_rejected(handshake(GOOD, &file, "TLSv1.3"), cause, &format!("client {name}"));
    }
}

#[test]
fn issuer_host_name_and_purpose_are_checked_for_the_role() {
    for (server, client, cause) in [
        ("v1-untrusted.pem", GOOD, "(signed by CN=unknown-ca) is not signed by a trusted CA"),
        (GOOD, "v1-untrusted.pem", "no CA in the truststore issued the certificate"),
        ("v1-other-host.pem", GOOD, "is for kafka.example.org, not for localhost"),
        ("v1-constrained-other-host.pem", GOOD, "violates the name constraints"),
        ("client-only.pem", GOOD, "lacks serverAuth"),
        (GOOD, "server-only.pem", "lacks clientAuth"),
    ] {
        assert_rejected(handshake(server, client, "TLSv1.2"), cause, &format!("{server} and {client}"));
    }
    assert_eq!(handshake("server-only.pem", "client-only.pem", "TLSv1.2"), Ok(()));
}

#[test]
fn no_byte_of_a_certificate_can_be_changed() {
    let trust = TrustManager::new(certificates("roots.pem").iter().map(|der| der.to_vec()).collect()).unwrap();
    // This includes the bytes that path validation does not see: version, CA flag and policies.
    for (file, index) in [("v1-client.pem", 0), ("ca-true.pem", 0), ("policies.pem", 0), ("policies.pem", 1)] {
        let chain = certificates(file);
        let verify = |chain: &[CertificateDer<'_>]| trust.verify(&chain[0], &chain[1..], Role::Server, UnixTime::now());
        assert_eq!(verify(&chain), Ok(()), "{file}");
        for at in 0..chain[index].len() {
            let mut changed = chain.clone();
            let mut der = chain[index].to_vec();
            der[at] ^= 1;
            changed[index] = der.into();
            assert!(verify(&changed).is_err(), "{file}: byte {at} of certificate {index}");
            // The genuine certificate, sent along, must not lend its signature to a changed leaf.
            if index == 0 {
                changed.insert(1, chain[0].clone());
                assert!(verify(&changed).is_err(), "{file}: byte {at} with the original");
            }
        }
    }
}

#[test]
fn a_certificate_without_its_private_key_fails_the_handshake() {
    use rustls::pki_types::PrivateKeyDer;
    use rustls::pki_types::pem::PemObject as _;
    use rustls::sign::{CertifiedKey, SingleCertAndKey};

    let key = PrivateKeyDer::from_pem_file(fixture("p256-sha512.pem")).unwrap();
    let key = rustls::crypto::ring::sign::any_supported_type(&key).unwrap();
    let mismatched = Arc::new(SingleCertAndKey::from(CertifiedKey::new(certificates(GOOD), key)));
    for version in VERSIONS {
        let mut properties = settings(GOOD, "roots.pem");
        properties.set("ssl.enabled.protocols", version);
        let server = ListenerTls::new(properties.raw()).unwrap().config;
        let client = client_config(&properties, Roots::TrustStore).unwrap();
        let mut wrong_server = rustls::ServerConfig::clone(&server);
        let mut wrong_client = client.clone();
        wrong_server.cert_resolver = mismatched.clone();
        wrong_client.client_auth_cert_resolver = mismatched.clone();
        for (server, client) in [(Arc::new(wrong_server), client), (server, wrong_client)] {
            let outcome = Tls { config: Mutex::new(Arc::new(client)) }.test_handshake(&server);
            assert_rejected(outcome.map_err(|failure| failure.to_string()), "was not signed with the key", version);
        }
    }
}

#[test]
fn a_key_store_with_several_keys_presents_the_one_that_the_peer_accepts() {
    for version in VERSIONS {
        for store in ["two-issuers.jks", "two-issuers.p12"] {
            for root in ["v1-root.pem", "p256-root.pem"] {
                let mut client = settings(store, "roots.pem");
                client.set("ssl.enabled.protocols", version);
                assert_eq!(connect(&settings(GOOD, root), &client), Ok(()), "{store} for {root} with {version}");
            }
        }
        assert_eq!(handshake("two-roles.p12", "two-roles.p12", version), Ok(()));
    }
}

#[test]
fn a_trust_store_opens_although_it_holds_a_key_with_another_password() {
    for key_store in ["v1.pem", "p256-sha512.pem"] {
        let mut properties = settings(key_store, "trust-with-key.jks");
        assert_eq!(connect(&properties, &properties), Ok(()), "{key_store}");
        properties.remove("ssl.truststore.password");
        assert_eq!(connect(&properties, &properties), Ok(()), "{key_store} without a password");
    }
    assert!(Tls::from_properties(&settings(GOOD, "../client.pem")).is_ok());
}
