//! SASL authentication on a listener: real clients with every mechanism, delegation tokens, a comparison of each
//! exchange with Apache Kafka, and malformed input.

mod exchanges;
pub mod raw_connection;
mod server;

use std::process::Command;

use logbus_credentials::Scram;
use logbus_model::{ErrorCode, ScramMechanism, base64_encode};
use logbus_wire::api::ApiKey;
use logbus_wire::messages::create_delegation_token::CreateDelegationTokenRequest;
use logbus_wire::messages::describe_delegation_token::DescribeDelegationTokenRequest;
use logbus_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use logbus_wire::messages::list_groups::ListGroupsRequest;

use self::exchanges::run_exchanges;
use self::raw_connection::RawConnection;
use self::server::{Server, sasl_config};
use crate::support::apache_kafka::{class_path, java};
use crate::support::harness::{has_live_broker, repository, skip, wait_until};
use crate::support::mutation::{SeededRng, fuzz_rounds, mutate};

const SHA256: ScramMechanism = ScramMechanism::Sha256;

#[test]
fn clients_authenticate_with_every_mechanism_and_wrong_passwords_fail() {
    let server = Server::logbus();
    let bearer = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.jaas.config=\
                  org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
                  unsecuredLoginStringClaim_sub=\"alice\";\n";
    let scram = "Authentication failed during authentication due to invalid credentials with SASL mechanism";
    for (properties, expected_error) in [
        (sasl_config("PLAIN", "alice", "alice-secret"), None),
        (sasl_config("SCRAM-SHA-256", "carol", "carol-secret"), None),
        (sasl_config("SCRAM-SHA-512", "dan", "dan,=secret"), None),
        (bearer.to_owned(), None),
        (
            sasl_config("PLAIN", "alice", "guessed"),
            Some("Authentication failed: Invalid username or password".to_owned()),
        ),
        (
            sasl_config("PLAIN", "eve", "guessed"),
            Some("Authentication failed: Invalid username or password".to_owned()),
        ),
        (sasl_config("SCRAM-SHA-256", "carol", "guessed"), Some(format!("{scram} SCRAM-SHA-256"))),
        (sasl_config("SCRAM-SHA-256", "eve", "guessed"), Some(format!("{scram} SCRAM-SHA-256"))),
        (sasl_config("SCRAM-SHA-512", "carol", "carol-secret"), Some(format!("{scram} SCRAM-SHA-512"))),
    ] {
        let ran = server.as_user(&["topics", "list"], &properties);
        match expected_error {
            None => assert_eq!(ran.code, 0, "{properties}{}{}", ran.out, ran.err),
            Some(text) => assert!(ran.code != 0 && ran.err.contains(&text), "{properties}{}{}", ran.out, ran.err),
        }
    }
    // Each failure logs one line, which contains no password.
    let log = server.log_with("authentication failed: unknown user");
    assert!(log.contains("mechanism=\"PLAIN\" user=\"alice\""), "{log}");
    assert_eq!(log.matches("authentication failed: ").count(), 5, "{log}");
    assert!(!log.contains("guessed") && !log.contains("\"eve") && !log.contains("-secret"), "{log}");
}

#[test]
#[ignore = "slow: make test-full"]
fn python_clients_authenticate() {
    let venv = repository().join(".cache/venv");
    if !venv.join("wanted").exists() {
        skip("python_clients_authenticate", "no Python clients");
        return;
    }
    let server = Server::logbus();
    server.admin("topics create clicks");
    let script = repository().join("tests/it/security/logins/clients.py");
    for (mechanism, user, password) in [
        ("PLAIN", "alice", "alice-secret"),
        ("SCRAM-SHA-256", "carol", "carol-secret"),
        ("SCRAM-SHA-512", "dan", "dan,=secret"),
    ] {
        // kafka-python retries a wrong password for half a minute.
        let tries = [
            ("confluent-kafka", password, "read what was written\n"),
            ("confluent-kafka", "wrong", "refused\n"),
            ("kafka-python", password, "read what was written\n"),
        ];
        for (client, password, expected) in tries {
            let words = [client, &server.sasl(), mechanism, user, password];
            let output = Command::new(venv.join("bin/python")).arg(&script).args(words).output().unwrap();
            let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
            assert_eq!(out, expected, "{words:?}\n{err}");
        }
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn apache_kafka_tools_authenticate_and_create_usable_delegation_tokens() {
    let Some(class_path) = class_path("apache_kafka_tools_authenticate") else { return };
    let server = Server::logbus();
    server.admin("topics create clicks");
    let tool = |class: &str, words: &[&str], properties: &str| {
        let file = server.file(properties);
        let mut command = java(&class_path);
        command.arg(class).args(["--bootstrap-server", &server.sasl(), "--command-config"]).arg(&file).args(words);
        let output = command.output().unwrap();
        format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
    };
    let topics = "org.apache.kafka.tools.TopicCommand";
    let dan = sasl_config("SCRAM-SHA-512", "dan", "dan,=secret");
    assert!(tool(topics, &["--list"], &dan).contains("clicks\n"));
    assert!(
        tool(topics, &["--list"], &sasl_config("PLAIN", "alice", "wrong")).contains("Invalid username or password")
    );
    let created = tool(
        "org.apache.kafka.tools.DelegationTokenCommand",
        &["--create", "--max-life-time-period", "-1", "--renewer-principal", "User:carol"],
        &dan,
    );
    let row = created.lines().find(|line| line.contains("User:dan")).unwrap_or_else(|| panic!("{created}"));
    let fields: Vec<&str> = row.split_whitespace().collect();
    let by_token =
        sasl_config("SCRAM-SHA-256", fields[0], fields[1]).replace("required", "required tokenauth=\"true\"");
    let listed = tool(topics, &["--list"], &by_token);
    assert!(listed.contains("clicks\n"), "{listed}");
}

#[test]
fn scram_users_from_format_work_at_first_start_and_changes_apply_at_once() {
    let server = Server::formatted(&["SCRAM-SHA-256=[name=carol,password=first]"]);
    let lists = |password: &str| {
        server.as_user(&["topics", "list"], &sasl_config("SCRAM-SHA-256", "carol", password)).code == 0
    };
    assert!(lists("first") && !lists("second"));
    server.set_password("SCRAM-SHA-256", "carol", "second");
    assert!(wait_until(|| lists("second")) && !lists("first"));
    let delete = "kafka-configs --alter --entity-type users --entity-name carol --delete-config SCRAM-SHA-256";
    server.admin(delete);
    assert!(wait_until(|| !lists("second")));
}

#[test]
fn plain_passwords_can_be_changed_dynamically() {
    let server = Server::logbus();
    let set = |value: &str| {
        let name = "listener.name.sasl_plaintext.plain.sasl.jaas.config".to_owned();
        let config = AlterableConfig { name, config_operation: 0, value: Some(value.to_owned()) };
        let resource = AlterConfigsResource { resource_type: 4, resource_name: "1".into(), configs: vec![config] };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
        RawConnection::connect(server.plain_port).send(&request, 1).unwrap().responses[0].error_code
    };
    let authenticates =
        |password: &str| RawConnection::connect(server.sasl_port).plain("alice", password).error_code == 0;
    assert!(authenticates("alice-secret"));
    assert_eq!(set("org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"new\";"), 0);
    assert!(wait_until(|| authenticates("new")) && !authenticates("alice-secret"));
    assert_eq!(set("what is this"), 0);
    // The previous config stays in effect.
    assert!(wait_until(|| authenticates("new")
        && server.log().contains("cannot parse listener.name.sasl_plaintext.plain.sasl.jaas.config")));
}

#[test]
fn a_delegation_token_authenticates_until_it_expires_and_cannot_create_tokens() {
    let server = Server::logbus();
    let mut alice = RawConnection::connect(server.sasl_port);
    assert_eq!(alice.plain("alice", "alice-secret").error_code, 0);
    let token = alice.send(&CreateDelegationTokenRequest::default(), 3).unwrap();
    assert_eq!((token.error_code, token.principal_name.as_str(), token.hmac.len()), (0, "alice", 64));
    let password = base64_encode(&token.hmac);
    let by_token = |password: &str| {
        let mut line = RawConnection::connect(server.sasl_port);
        let response = line.scram(SHA256, &token.token_id, password, &[("tokenauth", "true")]);
        (line, response)
    };
    let (mut line, response) = by_token(&password);
    assert!(response.error_code == 0 && response.session_lifetime_ms > 0, "{response:?}");
    let allowed = ErrorCode::DelegationTokenRequestNotAllowed.code();
    assert_eq!(line.send(&CreateDelegationTokenRequest::default(), 3).unwrap().error_code, allowed);
    assert_eq!(line.send(&DescribeDelegationTokenRequest::default(), 3).unwrap().error_code, allowed);
    assert!(line.send(&ListGroupsRequest::default(), 4).is_some(), "other requests must be served");
    let refused = ErrorCode::SaslAuthenticationFailed.code();
    assert_eq!(by_token("wrong").1.error_code, refused);
    // A token id is not valid as a user name.
    let mut line = RawConnection::connect(server.sasl_port);
    assert_eq!(line.scram(SHA256, &token.token_id, &password, &[]).error_code, refused);

    let own_tokens = |alice: &mut RawConnection| {
        let response = alice.send(&DescribeDelegationTokenRequest { owners: None }, 3).unwrap();
        response.tokens.into_iter().map(|t| (t.token_id, t.hmac)).collect::<Vec<_>>()
    };
    assert_eq!(own_tokens(&mut alice), [(token.token_id.clone(), token.hmac.clone())]);
    let properties = sasl_config("PLAIN", "alice", "alice-secret");
    let words = ["kafka-delegation-tokens", "--expire", "--expiry-time-period", "-1", "--hmac", &password];
    let expired = server.tool_as(&words, &properties);
    assert_eq!(expired.code, 0, "{}{}", expired.out, expired.err);
    assert!(wait_until(|| own_tokens(&mut alice).is_empty()));
    assert_eq!(by_token(&password).1.error_code, refused);
}

#[test]
fn a_forwarded_token_request_keeps_the_original_principal() {
    let [first, second] = Server::pair();
    second.admin("topics create clicks --replication-factor 2");
    let mut alice = RawConnection::connect(second.sasl_port);
    assert_eq!(alice.plain("alice", "alice-secret").error_code, 0);
    let token = alice.send(&CreateDelegationTokenRequest::default(), 3).unwrap();
    assert_eq!((token.error_code, token.principal_name.as_str()), (0, "alice"));
    let authenticates = |server: &Server| {
        let password = base64_encode(&token.hmac);
        RawConnection::connect(server.sasl_port)
            .scram(SHA256, &token.token_id, &password, &[("tokenauth", "true")])
            .error_code
            == 0
    };
    assert!(wait_until(|| authenticates(&first) && authenticates(&second)));
}

#[test]
#[ignore = "slow: make test-full"]
fn every_sasl_exchange_matches_apache_kafka() {
    let Some(kafka) = Server::apache("every_sasl_exchange_matches_apache_kafka") else { return };
    let logbus = Server::logbus();
    let (expected, actual) = (run_exchanges(&kafka), run_exchanges(&logbus));
    let differ: Vec<String> = std::iter::zip(&expected, &actual)
        .filter(|(kafka, logbus)| kafka != logbus)
        .map(|((name, kafka), (_, logbus))| format!("{name}\n  kafka  {kafka:?}\n  logbus {logbus:?}"))
        .collect();
    assert!(differ.is_empty(), "{} of {} differ\n{}", differ.len(), actual.len(), differ.join("\n"));
}

#[test]
fn malformed_sasl_messages_do_not_harm_the_broker() {
    let server = Server::logbus();
    let mut dice = SeededRng(17);
    let frame = |key: ApiKey, version: i16, body: &[u8]| {
        let head = [key.code().to_be_bytes(), version.to_be_bytes()].concat();
        [&head[..], &[0, 0, 0, 1, 0xff, 0xff], body].concat()
    };
    let scram = Scram::new(SHA256, "carol", "x", &[]).unwrap().first();
    let sized = |bytes: &[u8]| [&(bytes.len() as u32).to_be_bytes()[..], bytes].concat();
    let seeds = [
        frame(ApiKey::SaslHandshake, 1, b"\0\x05PLAIN"),
        frame(ApiKey::SaslHandshake, 0, b"\0\x0dSCRAM-SHA-256"),
        frame(ApiKey::SaslAuthenticate, 1, &sized(b"\0alice\0x")),
        frame(ApiKey::SaslAuthenticate, 0, &sized(&scram)),
        frame(ApiKey::ApiVersions, 0, b""),
        scram,
        b"n,,\x01auth=Bearer a.b.\x01\x01".to_vec(),
    ];
    for _ in 0..fuzz_rounds(2_000).min(20_000) / 10 {
        let mut line = RawConnection::connect(server.sasl_port);
        for name in ["SCRAM-SHA-256", "OAUTHBEARER", "PLAIN"].iter().take(dice.next_below(2)) {
            line.handshake(name, dice.next_below(2) as i16);
        }
        for _ in 0..4 {
            let mut bytes = seeds[dice.next_below(seeds.len())].clone();
            mutate(&mut dice, &mut bytes);
            line.send_frame(&bytes);
        }
    }
    assert!(has_live_broker(server.plain_port));
    assert!(!server.log_with("authentication failed: ").contains("panicked"));
    assert_eq!(
        RawConnection::connect(server.sasl_port).plain("alice", "alice-secret").error_code,
        0,
        "a valid user must still be able to authenticate"
    );
}
