//! Problems between a client and a node that has one listener of each kind.

use std::fs;

use crate::support::certificates::certificate;
use crate::support::harness::{CommandResult, command_result, free_port, logbus, skip, wait_until};
use crate::support::node::{Node, NodeBuilder};
use crate::support::tls_proxy::fixture;

/// Returns the client config that trusts the fixtures' CA.
fn truststore_config() -> String {
    format!("ssl.truststore.type=PEM\nssl.truststore.location={}\n", fixture("ca.pem"))
}

fn sasl_config(mechanism: &str, user: &str, password: &str) -> String {
    let module = if mechanism == "PLAIN" { "plain.PlainLoginModule" } else { "scram.ScramLoginModule" };
    format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config=\
         org.apache.kafka.common.security.{module} required username=\"{user}\" password=\"{password}\";\n"
    )
}

/// A node whose listeners each have different security requirements, and their ports.
struct Fixture {
    _node: Node,
    files: tempfile::TempDir,
    plain: u16,
    ssl: u16,
    mutual: u16,
    sasl: u16,
    old: u16,
    elsewhere: u16,
}

impl Fixture {
    fn start() -> Fixture {
        let files = tempfile::tempdir().unwrap();
        let [plain, ssl, mutual, sasl, old, elsewhere] = [(); 6].map(|()| free_port());
        // Two listeners have their own keystores, with invalid certificates.
        for (name, store) in [("old", "expired.pem"), ("elsewhere", "elsewhere.pem")] {
            fs::copy(fixture(store), files.path().join(name)).unwrap();
        }
        let own = |name: &str| {
            format!(
                "listener.name.{name}.ssl.keystore.type=PEM\nlistener.name.{name}.ssl.keystore.location={}\n\
                 listener.name.{name}.ssl.allow.dn.changes=true\nlistener.name.{name}.ssl.allow.san.changes=true\n",
                files.path().join(name).display()
            )
        };
        let module = "org.apache.kafka.common.security";
        let listeners = format!(
            "PLAIN://localhost:{plain},TLS://localhost:{ssl},MUTUAL://localhost:{mutual},\
             LOGIN://localhost:{sasl},OLD://localhost:{old},ELSEWHERE://localhost:{elsewhere}"
        );
        let settings = format!(
            "listener.security.protocol.map=PLAIN:PLAINTEXT,TLS:SSL,MUTUAL:SSL,LOGIN:SASL_PLAINTEXT,OLD:SSL,\
             ELSEWHERE:SSL,CONTROLLER:PLAINTEXT\ninter.broker.listener.name=PLAIN\n\
             ssl.keystore.type=PEM\nssl.keystore.location={}\n{}listener.name.mutual.ssl.client.auth=required\n\
             sasl.enabled.mechanisms=PLAIN,OAUTHBEARER\n\
             listener.name.login.plain.sasl.jaas.config={module}.plain.PlainLoginModule required user_alice=\"alice-secret\";\n\
             listener.name.login.oauthbearer.sasl.jaas.config={module}.oauthbearer.OAuthBearerLoginModule required \
             unsecuredLoginStringClaim_sub=admin;\n\
             authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
             super.users=User:ANONYMOUS\noffsets.topic.replication.factor=1\nauto.create.topics.enable=false\n{}{}",
            fixture("broker.pem"),
            truststore_config(),
            own("old"),
            own("elsewhere"),
        );
        let node = NodeBuilder::standalone().listeners(&listeners).properties(&settings).start();
        let setup = Fixture { _node: node, files, plain, ssl, mutual, sasl, old, elsewhere };
        assert!(wait_until(|| setup.doctor(plain, "", "").code == 0), "{:?}", setup.doctor(plain, "", ""));
        setup
    }

    fn doctor(&self, port: u16, properties: &str, words: &str) -> CommandResult {
        let file = self.files.path().join("client.properties");
        fs::write(&file, properties).unwrap();
        let mut command = logbus(["doctor", "-b", &format!("localhost:{port}"), "--command-config"]);
        command_result(command.arg(file).args(words.split_whitespace()).output().unwrap())
    }

    /// Asserts that doctor reports the error and the hint for the `wrong` config, and passes with the `right` one.
    #[track_caller]
    fn assert_diagnoses(&self, port: u16, wrong: &str, expected: &str, hint: &str, right: (u16, &str)) {
        let found = self.doctor(port, wrong, "");
        assert_reported(&found, expected, hint);
        let fixed = self.doctor(right.0, right.1, "");
        assert_eq!((fixed.code, fixed.err.as_str()), (0, ""), "{}", fixed.out);
    }
}

/// Asserts that stderr has exactly one error line and one hint line, and that the exit code is 5 (condition failed).
#[track_caller]
pub fn assert_reported(found: &CommandResult, expected: &str, hint: &str) {
    let mut lines = found.err.lines();
    let (first, second) = (lines.next().unwrap_or_default(), lines.next().unwrap_or_default());
    assert!(
        found.code == 5
            && first.strip_prefix("error: ").is_some_and(|error| error.contains(expected))
            && second.strip_prefix("hint: ").is_some_and(|text| text.contains(hint))
            && lines.next().is_none(),
        "exit {}: `{expected}` with `{hint}` is not in\n{}{}",
        found.code,
        found.out,
        found.err
    );
}

#[test]
fn client_config_errors_are_reported_with_the_setting_to_fix() {
    let setup = Fixture::start();
    let ssl = format!("security.protocol=SSL\n{}", truststore_config());
    let own = fixture("client.pem");
    let with_key = format!("{ssl}ssl.keystore.type=PEM\nssl.keystore.location={own}\nssl.key.password=keypass\n");
    let untrusting = ssl.replace(&fixture("ca.pem"), &own);

    setup.assert_diagnoses(setup.ssl, "", "the listener requires TLS", "security.protocol=SSL", (setup.ssl, &ssl));
    setup.assert_diagnoses(setup.plain, &ssl, "does not use TLS", "security.protocol=PLAINTEXT", (setup.plain, ""));
    let untrusting = only_certificate(&setup, &untrusting, &own);
    let expected = "is not signed by a trusted CA";
    setup.assert_diagnoses(setup.ssl, &untrusting, expected, "ssl.truststore.location", (setup.ssl, &ssl));
    let expected = "the broker sent the TLS alert \"certificate required\"";
    setup.assert_diagnoses(setup.mutual, &ssl, expected, "ssl.keystore.location", (setup.mutual, &with_key));

    let good = sasl_config("PLAIN", "alice", "alice-secret");
    let expected = "the listener requires SASL authentication (PLAIN, OAUTHBEARER), but this client has no credentials";
    setup.assert_diagnoses(setup.sasl, "", expected, "security.protocol=SASL_PLAINTEXT", (setup.sasl, &good));
    let scram = sasl_config("SCRAM-SHA-512", "alice", "alice-secret");
    setup.assert_diagnoses(
        setup.sasl,
        &scram,
        "does not support this mechanism; it supports PLAIN",
        "sasl.mechanism",
        (setup.sasl, &good),
    );
    let mistyped = sasl_config("PLAIN", "alice", "alice-sceret");
    setup.assert_diagnoses(
        setup.sasl,
        &mistyped,
        "Invalid username or password",
        "the username and password",
        (setup.sasl, &good),
    );
    setup.assert_diagnoses(setup.plain, &good, "does not use SASL", "security.protocol=PLAINTEXT", (setup.plain, ""));

    let token = |seconds: i64| {
        format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.jaas.config=org.apache.kafka.common.\
             security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"alice\" \
             unsecuredLoginLifetimeSeconds=\"{seconds}\";\n"
        )
    };
    let expected = "the token expired 10m";
    setup.assert_diagnoses(setup.sasl, &token(-600), expected, "get a new token", (setup.sasl, &token(600)));
}

/// Returns the config of a client that trusts only its own certificate and no CA.
fn only_certificate(setup: &Fixture, properties: &str, pem: &str) -> String {
    let text = fs::read_to_string(pem).unwrap();
    let own = text.split_inclusive("-----END CERTIFICATE-----").next().unwrap();
    let file = setup.files.path().join("strange.pem");
    fs::write(&file, &own[own.find("-----BEGIN CERTIFICATE").unwrap()..]).unwrap();
    properties.replace(pem, &file.display().to_string())
}

#[test]
fn an_expired_or_mismatched_certificate_is_reported_until_it_is_replaced() {
    let setup = Fixture::start();
    let ssl = format!("security.protocol=SSL\n{}", truststore_config());
    let replace = |name: &str| {
        fs::copy(fixture("broker.pem"), setup.files.path().join("new")).unwrap();
        fs::rename(setup.files.path().join("new"), setup.files.path().join(name)).unwrap();
    };
    for (port, name, expected, hint) in [
        (setup.old, "old", "CN=expired, O=Test expired at 2020-01-", "renew the broker's certificate"),
        (
            setup.elsewhere,
            "elsewhere",
            "is for kafka.example.org, not for localhost",
            "a host name that is in the certificate",
        ),
    ] {
        assert_reported(&setup.doctor(port, &ssl, ""), expected, hint);
        replace(name);
        assert!(wait_until(|| setup.doctor(port, &ssl, "").code == 0), "{:?}", setup.doctor(port, &ssl, ""));
    }
}

#[test]
fn a_missing_acl_is_reported_with_the_command_that_adds_it() {
    let setup = Fixture::start();
    let alice = sasl_config("PLAIN", "alice", "alice-secret");
    let admin = |words: &str| {
        let server = format!("localhost:{}", setup.plain);
        let done = command_result(logbus(words.split(' ')).env("LOGBUS_BOOTSTRAP_SERVER", server).output().unwrap());
        assert_eq!(done.code, 0, "{words}\n{}{}", done.out, done.err);
    };
    admin("topics create clicks");
    for (words, expected) in [
        ("--topic clicks", "this principal lacks Describe, Read on topic clicks"),
        ("--topic clicks --write", "this principal lacks Write on topic clicks"),
        ("--group billing", "this principal lacks Describe, Read on group billing"),
    ] {
        let found = setup.doctor(setup.sasl, &alice, words);
        assert_reported(&found, expected, "logbus acls add ");
        // An administrator runs the command as the hint prints it, but with their own connection options.
        let command = found.err.split('`').find_map(|text| text.strip_prefix("logbus acls add ")).unwrap();
        assert!(command.contains("--allow User:alice "), "{command}");
        let (command, options) = command.split_once(" -b ").unwrap();
        assert!(options.starts_with(&format!("localhost:{} ", setup.sasl)), "{options}");
        admin(&format!("acls add {command}"));
        let run_doctor = || setup.doctor(setup.sasl, &alice, words);
        assert!(wait_until(|| run_doctor().code == 0), "{words}: {:?}", run_doctor());
    }
}

#[test]
fn health_warns_about_a_certificate_that_expires_soon() {
    let setup = Fixture::start();
    let Some(short) = certificate(setup.files.path(), 5) else {
        return skip("health_warns_about_a_certificate_that_expires_soon", "no openssl");
    };
    let ssl = "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=";
    let ssl = format!("{ssl}{}\n", setup.files.path().join("short.crt").display());
    fs::rename(short, setup.files.path().join("old")).unwrap();
    let doctor = || setup.doctor(setup.old, &ssl, "");
    assert!(wait_until(|| doctor().code == 0), "{:?}", doctor());
    let output = doctor().out;
    assert!(
        output.lines().any(|line| line.starts_with("WARN  tls ") && line.contains("CN=short expires in ")),
        "{output}"
    );

    let health = |words: &str| {
        let file = setup.files.path().join("client.properties");
        let mut command = logbus(["health", "--sample", "0", "--disk", "100", "-o", "json"]);
        command.args(words.split_whitespace()).args(["-b", &format!("localhost:{}", setup.old), "--command-config"]);
        let ran = command_result(command.arg(file).output().unwrap());
        let output: serde_json::Value = serde_json::from_str(&ran.out).unwrap();
        let checks = output["data"].as_array().unwrap();
        let check = checks.iter().find(|check| check["check"] == "certificates to replace").unwrap().clone();
        (ran.code, check)
    };
    let (code, check) = health("");
    assert_eq!((code, &check["level"], &check["value"]), (0, &"warn".into(), &1.0.into()), "{check}");
    assert!(check["detail"].as_str().unwrap().starts_with("broker 1: CN=short expires in "), "{check}");
    assert_eq!(health("--strict").0, 5);
    assert_eq!(health("--certificate 1h").1["level"], "ok");
}
