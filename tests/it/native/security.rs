//! TLS and SASL with an Apache Kafka that has a listener of each kind.

use std::io::Write as _;

use crate::support::apache_kafka::ApacheKafka;
use crate::support::harness::{CommandResult, command_result, free_port, logbus, wait_until};
use crate::support::tls_proxy::fixture;

/// A client configuration and its expected result.
struct Case {
    port: u16,
    properties: String,
    /// Expected text in the error of `topics list`, where `…` matches anything. Empty if the command succeeds.
    said: &'static str,
    /// Start of the stdout of `kafka-topics`, which matches the Java tool's.
    java: &'static str,
}

fn run(words: &[&str], port: u16, properties: &str, environment: &[(&str, String)]) -> CommandResult {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(properties.as_bytes()).unwrap();
    let mut command = logbus(words);
    command.arg(format!("localhost:{port}")).arg("--command-config").arg(file.path());
    command_result(command.envs(environment.iter().map(|(key, value)| (*key, value))).output().unwrap())
}

fn sasl_properties(mechanism: &str, module: &str, user: &str, password: &str) -> String {
    format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\n\
         sasl.jaas.config=org.apache.kafka.common.security.{module} required username=\"{user}\" password=\"{password}\";\n"
    )
}

#[test]
#[ignore = "slow: make test-full"]
fn every_security_protocol_works_and_failures_are_explained() {
    let directory = tempfile::tempdir().unwrap();
    let [ssl, mutual, sasl, sasl_ssl] = [(); 4].map(|()| free_port());
    let (broker, trust) = (fixture("broker.p12"), fixture("trust.p12"));
    let listeners = |host: &str| {
        format!(
            "PLAINTEXT://{host}:{{port}},SSL://{host}:{ssl},MUTUAL://{host}:{mutual},SASL_PLAINTEXT://{host}:{sasl},\
             SASL_SSL://{host}:{sasl_ssl}"
        )
    };
    let mut lines = vec![
        format!("listeners={},CONTROLLER://127.0.0.1:{{controller}}", listeners("127.0.0.1")),
        format!("advertised.listeners={}", listeners("localhost")),
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,MUTUAL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,\
         SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT"
            .to_owned(),
        format!("ssl.keystore.location={broker}\nssl.keystore.password=changeit"),
        format!("ssl.truststore.location={trust}\nssl.truststore.password=changeit"),
        "listener.name.mutual.ssl.client.auth=required".to_owned(),
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER".to_owned(),
        "listener.name.sasl_ssl.sasl.enabled.mechanisms=SCRAM-SHA-512".to_owned(),
        "connections.max.reauth.ms=60000".to_owned(),
    ];
    for (listener, mechanism, module) in [
        ("sasl_plaintext", "plain", "plain.PlainLoginModule required user_alice=\"alice-secret\""),
        ("sasl_plaintext", "scram-sha-256", "scram.ScramLoginModule required"),
        ("sasl_plaintext", "scram-sha-512", "scram.ScramLoginModule required"),
        (
            "sasl_plaintext",
            "oauthbearer",
            "oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=admin",
        ),
        ("sasl_ssl", "scram-sha-512", "scram.ScramLoginModule required"),
    ] {
        let class = format!("org.apache.kafka.common.security.{module}");
        lines.push(format!("listener.name.{listener}.{mechanism}.sasl.jaas.config={class};"));
    }
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    let users = [
        "-S",
        "SCRAM-SHA-256=[name=bob,password=bob-secret]",
        "-S",
        "SCRAM-SHA-512=[name=carol,password=carol-secret]",
    ];
    let Some(kafka) = ApacheKafka::start_with("security", directory, &lines, &users) else { return };
    let plain: u16 = kafka.bootstrap().rsplit(':').next().unwrap().parse().unwrap();

    let trusting = |file: &str, kind: &str| {
        format!(
            "ssl.truststore.location={}\nssl.truststore.type={kind}\nssl.truststore.password=changeit\n",
            fixture(file)
        )
    };
    let tls = format!("security.protocol=SSL\n{}", trusting("trust.jks", "JKS"));
    let with_key = |file: &str, kind: &str, key: &str| {
        let location = fixture(file);
        format!(
            "{tls}ssl.keystore.location={location}\nssl.keystore.type={kind}\nssl.keystore.password=changeit\n{key}"
        )
    };
    let inline = |file: &str| std::fs::read_to_string(fixture(file)).unwrap().replace('\r', "").replace('\n', "\\n");
    let scram = "scram.ScramLoginModule";
    let over_tls = |properties: String| {
        format!("{}{}", properties.replace("SASL_PLAINTEXT", "SASL_SSL"), trusting("ca.pem", "PEM"))
    };
    let bearer = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.jaas.config=\
                  org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
                  unsecuredLoginStringClaim_sub=\"alice\";\n";
    let case = |port, properties: &str, said, java| Case { port, properties: properties.to_owned(), said, java };
    let good = |port, properties: &str| case(port, properties, "", "");
    let cases = [
        good(plain, ""),
        good(ssl, &tls),
        good(
            ssl,
            &format!(
                "security.protocol=ssl\nssl.truststore.type=PEM\nssl.truststore.certificates={}\n",
                inline("ca.pem")
            ),
        ),
        good(ssl, &format!("{tls}ssl.enabled.protocols=TLSv1.2\n")),
        good(mutual, &with_key("client.jks", "JKS", "ssl.key.password=keypass1\n")),
        good(mutual, &with_key("client.p12", "PKCS12", "")),
        good(mutual, &with_key("old.p12", "PKCS12", "")),
        good(mutual, &with_key("client.pem", "PEM", "ssl.key.password=keypass\n")),
        good(sasl, &sasl_properties("PLAIN", "plain.PlainLoginModule", "alice", "alice-secret")),
        good(sasl, &sasl_properties("SCRAM-SHA-256", scram, "bob", "bob-secret")),
        good(sasl, &sasl_properties("SCRAM-SHA-512", scram, "carol", "carol-secret")),
        good(sasl, bearer),
        good(sasl_ssl, &over_tls(sasl_properties("SCRAM-SHA-512", scram, "carol", "carol-secret"))),
        case(
            sasl,
            &sasl_properties("SCRAM-SHA-256", scram, "bob", "wrong"),
            "SASL SCRAM-SHA-256 authentication with … failed: Authentication failed during authentication due to \
             invalid credentials",
            "Error while executing topic command : Authentication failed during authentication due to invalid credentials \
             with SASL mechanism SCRAM-SHA-256\n",
        ),
        case(
            sasl,
            &sasl_properties("PLAIN", "plain.PlainLoginModule", "alice", "wrong"),
            "SASL PLAIN authentication with … failed: Authentication failed: Invalid username or password",
            "Error while executing topic command : Authentication failed: Invalid username or password\n",
        ),
        case(
            sasl_ssl,
            &over_tls(sasl_properties("PLAIN", "plain.PlainLoginModule", "alice", "alice-secret")),
            "the listener does not support this mechanism; it supports SCRAM-SHA-512",
            "Error while executing topic command : Client SASL mechanism 'PLAIN' not enabled in the server, enabled \
             mechanisms are [SCRAM-SHA-512]\n",
        ),
        case(
            plain,
            &sasl_properties("PLAIN", "plain.PlainLoginModule", "alice", "alice-secret"),
            "the listener does not use SASL",
            "Error while executing topic command : Unexpected handshake request with client mechanism PLAIN, enabled \
             mechanisms are []\n",
        ),
        case(
            mutual,
            &tls,
            "the broker sent the TLS alert ",
            "Error while executing topic command : Failed to process post-handshake messages\n",
        ),
        case(ssl, "", "the listener requires TLS", "Error while executing topic command : SSL handshake failed\n"),
        case(
            plain,
            &tls,
            "the listener does not use TLS",
            "Error while executing topic command : SSL handshake failed\n",
        ),
        case(sasl, "", "closed the connection during Metadata", ""),
    ];
    let mut wrong = Vec::new();
    for (number, Case { port, properties, said, java }) in cases.iter().enumerate() {
        let native = run(&["topics", "list", "--timeout", "90s", "-b"], *port, properties, &[]);
        let is_right = if said.is_empty() {
            native.code == 0
        } else {
            native.code != 0 && said.split('…').all(|part| native.err.contains(part))
        };
        if !is_right {
            wrong.push(format!("case {number}: exit code {}\n{}{}", native.code, native.out, native.err));
        }
        if !java.is_empty() {
            let tool = run(&["kafka-topics", "--list", "--bootstrap-server"], *port, properties, &[]);
            // The cause follows Java's line. Java only logs it.
            if tool.code != 1 || !tool.out.starts_with(java) {
                wrong.push(format!("case {number}, kafka-topics: exit code {}\n{}{}", tool.code, tool.out, tool.err));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));

    // Credentials from a JAAS file that KAFKA_OPTS names.
    let jaas = tempfile::NamedTempFile::new().unwrap();
    let module = "KafkaClient { org.apache.kafka.common.security.plain.PlainLoginModule required\n \
                  username=\"alice\" password=\"alice-secret\"; };";
    std::fs::write(jaas.path(), module).unwrap();
    let opts = format!("-Xmx1g -Djava.security.auth.login.config={}", jaas.path().display());
    let properties = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n";
    let listed = run(&["topics", "list", "-b"], sasl, properties, &[("KAFKA_OPTS", opts)]);
    assert_eq!(listed.code, 0, "{}", listed.err);

    // Producing and consuming work over TLS with SASL too.
    let secure = over_tls(sasl_properties("SCRAM-SHA-512", scram, "carol", "carol-secret"));
    assert_eq!(run(&["topics", "create", "clicks", "-b"], sasl_ssl, &secure, &[]).code, 0);
    let written = run(&["doctor", "--topic", "clicks", "--write", "-b"], sasl_ssl, &secure, &[]);
    assert_eq!(written.code, 0, "{}{}", written.out, written.err);
    let read = run(&["consume", "clicks", "--from-beginning", "-n", "1", "-b"], sasl_ssl, &secure, &[]);
    assert!(read.code == 0 && read.out.contains("logbus doctor"), "{}{}", read.out, read.err);

    // `doctor` names the failed step.
    for (port, properties, words) in [
        (sasl, sasl_properties("SCRAM-SHA-256", scram, "bob", "wrong"), "invalid credentials"),
        (
            sasl_ssl,
            over_tls(sasl_properties("PLAIN", "plain.PlainLoginModule", "alice", "x")),
            "it supports SCRAM-SHA-512",
        ),
    ] {
        let found = run(&["doctor", "-b"], port, &properties, &[]);
        let step = found.out.lines().find(|line| line.starts_with("FAIL")).unwrap_or_default();
        assert!(
            found.code == 5 && step.starts_with("FAIL  sasl ") && found.err.contains(words),
            "{}{}",
            found.out,
            found.err
        );
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn a_missing_permission_is_named() {
    let sasl = free_port();
    let listeners = format!("PLAINTEXT://127.0.0.1:{{port}},SASL_PLAINTEXT://127.0.0.1:{sasl}");
    let lines = [
        format!("listeners={listeners},CONTROLLER://127.0.0.1:{{controller}}"),
        format!("advertised.listeners={listeners}"),
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT".into(),
        "sasl.enabled.mechanisms=PLAIN".into(),
        "listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
         required user_alice=\"alice-secret\";"
            .into(),
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer".into(),
        "super.users=User:ANONYMOUS".into(),
    ];
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    let directory = tempfile::tempdir().unwrap();
    let Some(kafka) = ApacheKafka::start_with("a_missing_permission_is_named", directory, &lines, &[]) else {
        return;
    };
    let admin = |words: &str| {
        let done = command_result(
            logbus(words.split(' ')).env("LOGBUS_BOOTSTRAP_SERVER", kafka.bootstrap()).output().unwrap(),
        );
        assert_eq!(done.code, 0, "{words}\n{}{}", done.out, done.err);
    };
    let alice = sasl_properties("PLAIN", "plain.PlainLoginModule", "alice", "alice-secret");
    let doctor = |words: &str| {
        let words: Vec<&str> = "doctor".split(' ').chain(words.split_whitespace()).chain(["-b"]).collect();
        run(&words, sasl, &alice, &[])
    };
    // Brokers apply a new ACL after a short delay.
    let wait_for_doctor = |words: &str, predicate: &dyn Fn(&CommandResult) -> bool| {
        let mut last = None;
        let said = wait_until(|| predicate(last.insert(doctor(words))));
        let last = last.unwrap();
        assert!(said, "doctor {words}: {}\n{}{}", last.code, last.out, last.err);
    };
    let lacks = |words: &str, missing: &str| {
        let error = format!("error: this principal lacks {missing}\nhint: ");
        wait_for_doctor(words, &|ran| {
            let is_named = ran.out.lines().any(|line| line.starts_with("FAIL  permissions "));
            ran.code == 5 && is_named && ran.err.starts_with(&error)
        });
    };
    admin("topics create clicks");

    // A principal without any ACLs can still connect, and `doctor` lists the missing permissions.
    let blind = doctor("");
    assert_eq!(blind.code, 0, "{}{}", blind.out, blind.err);
    assert!(blind.out.contains("WARN  list-topics") && blind.out.contains("lacks Create, "), "{}", blind.out);
    lacks("--topic clicks", "Describe, Read on topic clicks");
    admin("acls add --topic clicks --allow User:alice --operation describe");
    wait_for_doctor("", &|ran| ran.out.contains("1 topic visible, 0 readable, 0 writable"));
    lacks("--topic clicks", "Read on topic clicks");
    admin("acls add --topic clicks --allow User:alice --operation read");
    wait_for_doctor("--topic clicks", &|ran| ran.code == 0);
    lacks("--topic clicks --write", "Write on topic clicks");
    lacks("--group billing", "Describe, Read on group billing");
    admin("acls add --group billing --allow User:alice --operation read");
    wait_for_doctor("--topic clicks --group billing", &|ran| ran.code == 0);
}
