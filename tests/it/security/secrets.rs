//! Secrets never appear in logs, errors, described configs, metrics or process listings, even at the most verbose log
//! level.

use std::fs;

use logbus_model::{ScramMechanism, base64_encode};
use logbus_wire::messages::create_delegation_token::CreateDelegationTokenRequest;
use logbus_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use logbus_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

use super::logins::raw_connection::RawConnection;
use super::secured_node::{ADMIN, ALICE, SecuredNode};
use crate::support::harness::{logbus, run_with_stdin, wait_until};
use crate::support::http::send_to;

/// Secrets in the static config, in addition to the users' passwords.
const SETTINGS: [(&str, &str); 4] = [
    ("delegation.token.secret.key", "signs-all-tokens"),
    ("sasl.oauthbearer.client.credentials.client.secret", "known-to-the-provider"),
    ("listener.name.sasl_plaintext.ssl.key.password", "opens-the-key"),
    ("my.plugin.key", "of-some-plugin"),
];

/// Dynamic config changes, some valid and some not: name, value, and the secret in the value.
const CHANGED: [(&str, &str, &str); 4] = [
    (
        "listener.name.sasl_plaintext.plain.sasl.jaas.config",
        "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"alice-secret\" \
         user_admin=\"admin-secret\" user_dave=\"dave-comes-later\";",
        "dave-comes-later",
    ),
    ("listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config", "a required x=\"never-closed", "never-closed"),
    ("listener.name.ssl.ssl.keystore.password", "opens-nothing", "opens-nothing"),
    ("listener.name.ssl.ssl.keystore.key", "-----BEGIN no-key-at-all", "no-key-at-all"),
];

#[test]
fn no_output_of_a_node_contains_a_secret() {
    let lines: Vec<String> = SETTINGS.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    let node = SecuredNode::start(&lines, &[("LOGBUS_LOG", "trace")]);
    let mut secrets: Vec<String> = SETTINGS.iter().map(|(_, value)| (*value).to_owned()).collect();
    secrets.extend(CHANGED.iter().map(|(.., secret)| (*secret).to_owned()));
    secrets.extend(["changeit", ADMIN.1, ALICE.1, "carols-own", "guessed-wrong"].map(str::to_owned));
    let mut outputs = Vec::new();

    // Authenticate with every mechanism, with both right and wrong passwords.
    let plain = format!("127.0.0.1:{}", node.plain);
    let carol =
        run_with_stdin(&mut logbus(["users", "set-scram", "carol", "-m", "sha-256", "-b", &plain]), "carols-own");
    assert_eq!(carol.code, 0, "{}{}", carol.out, carol.err);
    outputs.extend([carol.out, carol.err]);
    for (user, password) in [ALICE, ("alice", "guessed-wrong"), ("guessed-wrong", "x")] {
        let ran = node.run_as((user, password), "topics list", "");
        outputs.extend([ran.out, ran.err]);
    }
    let scram = |user: &str, password: &str, extensions: &[(&str, &str)]| {
        RawConnection::connect(node.sasl).scram(ScramMechanism::Sha256, user, password, extensions)
    };
    assert!(wait_until(|| scram("carol", "carols-own", &[]).error_code == 0));
    assert_ne!(scram("carol", "guessed-wrong", &[]).error_code, 0);
    let mut alice = RawConnection::connect(node.sasl);
    assert_eq!(alice.plain(ALICE.0, ALICE.1).error_code, 0);
    let token = alice.send(&CreateDelegationTokenRequest::default(), 3).unwrap();
    let hmac = base64_encode(&token.hmac);
    assert_eq!(scram(&token.token_id, &hmac, &[("tokenauth", "true")]).error_code, 0);
    assert_ne!(scram(&token.token_id, "guessed-wrong", &[("tokenauth", "true")]).error_code, 0);
    secrets.push(hmac);
    let claims = base64_encode(br#"{"sub":"alice","exp":99999999999}"#);
    let bearer =
        format!("{}.{}.", base64_encode(br#"{"alg":"none"}"#).trim_end_matches('='), claims.trim_end_matches('='));
    for token in [&bearer, &format!("{bearer}c2lnbmVk")] {
        let mut line = RawConnection::connect(node.sasl);
        line.handshake("OAUTHBEARER", 1);
        line.authenticate(format!("n,,\x01auth=Bearer {token}\x01\x01").into_bytes());
    }
    secrets.push(bearer);

    // Change configs dynamically, including some invalid values.
    let mut admin = RawConnection::connect(node.plain);
    for (name, value, _) in CHANGED {
        let config = AlterableConfig { name: name.to_owned(), config_operation: 0, value: Some(value.to_owned()) };
        let resource = AlterConfigsResource { resource_type: 4, resource_name: "1".into(), configs: vec![config] };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
        outputs.push(format!("{:?}", admin.send(&request, 1).unwrap()));
    }
    assert!(wait_until(|| RawConnection::connect(node.sasl).plain("dave", "dave-comes-later").error_code == 0));

    // Collect everything that a client can request.
    for name in ["1", ""] {
        let resource =
            DescribeConfigsResource { resource_type: 4, resource_name: name.to_owned(), configuration_keys: None };
        let request =
            DescribeConfigsRequest { resources: vec![resource], include_synonyms: true, include_documentation: true };
        outputs.push(format!("{:?}", admin.send(&request, 4).unwrap()));
    }
    for words in ["configs describe --broker 1 --all -o json", "users list", "tokens list", "health"] {
        let ran = run_with_stdin(logbus(words.split(' ')).args(["-b", &plain]), "");
        outputs.extend([ran.out, ran.err]);
    }
    let authority = format!("127.0.0.1:{}", node.admin);
    let get = |path: &str| send_to(&authority, "GET", path, "", &format!("Host: {authority}\r\n")).unwrap();
    let clusters = get("/v3/clusters").json();
    let cluster = clusters["data"][0]["cluster_id"].as_str().unwrap().to_owned();
    let configs = get(&format!("/v3/clusters/{cluster}/brokers/1/configs"));
    assert_eq!(configs.status, 200, "{}", configs.body);
    outputs.extend([get("/metrics").body, configs.body]);
    for file in ["cmdline", "environ"] {
        outputs.push(String::from_utf8_lossy(&fs::read(format!("/proc/{}/{file}", node.pid())).unwrap()).into_owned());
    }
    assert!(node.log().contains("DEBUG"), "verbose logging must be enabled");
    outputs.extend([node.log(), fs::read_to_string(node.path("audit.json")).unwrap()]);

    let mut leaks = Vec::new();
    for secret in &secrets {
        // Search for the plain text, its base64 encoding, and Rust's debug format for bytes.
        let bytes = format!("{:?}", secret.as_bytes());
        let forms = [secret.clone(), base64_encode(secret.as_bytes()), bytes.trim_matches(['[', ']']).to_owned()];
        for text in &outputs {
            for line in text.lines().filter(|line| forms.iter().any(|form| line.contains(form))) {
                leaks.push(format!("{secret}: {}", line.chars().take(600).collect::<String>()));
            }
        }
    }
    assert!(leaks.is_empty(), "{} leaks\n{}", leaks.len(), leaks.join("\n"));
}
