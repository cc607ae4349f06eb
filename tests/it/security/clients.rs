//! aiokafka, franz-go and kafkajs over TLS, with client certificates and with every SASL mechanism. The tests for
//! librdkafka, Java and kafka-python are in `tls` and `logins`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use logbus_credentials::oauth::base64_url;
use logbus_model::TimestampMs;
use serde_json::json;

use crate::support::harness::{command_result, free_port, logbus, repository, run_with_stdin, skip, wait_until};
use crate::support::node::{Node, NodeBuilder};
use crate::support::tls_proxy::fixture;

const MECHANISMS: [&str; 4] = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"];

/// Returns the installed client programs: a name, and a command that takes the config as its last argument.
fn programs(test: &str) -> Vec<(&'static str, Vec<PathBuf>)> {
    let (cache, sources) = (repository().join(".cache"), repository().join("tests/harness/clients"));
    let python = cache.join("venv/bin/python");
    let has_aiokafka =
        Command::new(&python).args(["-c", "import aiokafka"]).output().is_ok_and(|done| done.status.success());
    let all = [
        ("aiokafka", has_aiokafka, vec![python, sources.join("aiokafka_client.py")]),
        ("franz-go", cache.join("clients/franz").exists(), vec![cache.join("clients/franz")]),
        (
            "kafkajs",
            cache.join("clients/node_modules/kafkajs").exists(),
            vec!["node".into(), cache.join("clients/kafkajs.js")],
        ),
    ];
    let missing: Vec<&str> = all.iter().filter(|(_, is_installed, _)| !is_installed).map(|(name, ..)| *name).collect();
    if !missing.is_empty() {
        skip(test, &format!("no {}", missing.join(", ")));
    }
    all.into_iter().filter(|(_, is_installed, _)| *is_installed).map(|(name, _, words)| (name, words)).collect()
}

/// Starts a node with listeners for TLS, mutual TLS, SASL over TLS and plaintext.
fn node([tls, mutual, login, plain]: [u16; 4]) -> Node {
    let listeners = format!(
        "PLAIN://localhost:{plain},TLS://localhost:{tls},MUTUAL://localhost:{mutual},LOGIN://localhost:{login}"
    );
    let module = "org.apache.kafka.common.security";
    let mut text = format!(
        "inter.broker.listener.name=PLAIN\n\
         listener.security.protocol.map=PLAIN:PLAINTEXT,TLS:SSL,MUTUAL:SSL,LOGIN:SASL_SSL,CONTROLLER:PLAINTEXT\n\
         ssl.keystore.type=PEM\nssl.keystore.location={}\nssl.truststore.type=PEM\nssl.truststore.location={}\n\
         listener.name.mutual.ssl.client.auth=required\nsasl.enabled.mechanisms={}\n\
         offsets.topic.replication.factor=1\ngroup.initial.rebalance.delay.ms=0\n\
         listener.name.login.plain.sasl.jaas.config={module}.plain.PlainLoginModule required user_alice=\"alice-secret\";\n",
        fixture("broker.pem"),
        fixture("ca.pem"),
        MECHANISMS.join(","),
    );
    for (mechanism, class) in [
        ("scram-sha-256", "scram.ScramLoginModule required"),
        ("scram-sha-512", "scram.ScramLoginModule required"),
        ("oauthbearer", "oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=admin"),
    ] {
        text += &format!("listener.name.login.{mechanism}.sasl.jaas.config={module}.{class};\n");
    }
    NodeBuilder::standalone().listeners(&listeners).properties(&text).start()
}

/// Writes the unencrypted key of the client certificate to a file, and returns its path.
fn client_key(directory: &Path) -> Option<PathBuf> {
    let file = directory.join("client.key");
    let from = fixture("client.pem");
    let words = ["pkey", "-in", &from, "-passin", "pass:keypass", "-out"];
    let done = Command::new("openssl").args(words).arg(&file).output().ok()?;
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    Some(file)
}

/// Returns an unsigned token, which listeners without an identity provider accept.
fn token() -> String {
    let now = TimestampMs::now().0 / 1000;
    let claims = json!({ "sub": "alice", "iat": now, "exp": now + 3600 });
    format!("{}.{}.", base64_url(br#"{"alg":"none"}"#), base64_url(claims.to_string().as_bytes()))
}

#[test]
#[ignore = "slow: make test-full"]
fn other_client_libraries_authenticate_with_every_method() {
    let test = "other_client_libraries_authenticate_with_every_method";
    let programs = programs(test);
    let files = tempfile::tempdir().unwrap();
    let Some(key) = client_key(files.path()) else { return skip(test, "no openssl") };
    let ports = [(); 4].map(|()| free_port());
    let [tls, mutual, login, plain] = ports;
    let _node = node(ports);
    let admin = format!("127.0.0.1:{plain}");
    let is_up = || command_result(logbus(["topics", "list", "-b", &admin]).output().unwrap()).code == 0;
    assert!(wait_until(is_up));
    for mechanism in ["sha-256", "sha-512"] {
        let set =
            run_with_stdin(&mut logbus(["users", "set-scram", "alice", "-m", mechanism, "-b", &admin]), "alice-secret");
        assert_eq!(set.code, 0, "{}", set.err);
    }

    let ca = fixture("ca.pem");
    let to = |port: u16| BTreeMap::from([("Bootstrap", format!("localhost:{port}")), ("Ca", ca.clone())]);
    let mut methods = vec![("TLS", to(tls)), ("certificate", to(mutual))];
    methods[1].1.extend([("Cert", fixture("client.pem")), ("Key", key.display().to_string())]);
    for mechanism in MECHANISMS {
        let mut method = to(login);
        method.extend([
            ("Mechanism", mechanism.to_owned()),
            ("User", "alice".into()),
            ("Password", "alice-secret".into()),
        ]);
        method.insert("Token", token());
        methods.push((mechanism, method));
    }
    for (name, words) in &programs {
        for (method, settings) in &methods {
            let topic = format!("{name}-{method}");
            let created =
                command_result(logbus(["topics", "create", &topic, "-p", "1", "-b", &admin]).output().unwrap());
            assert_eq!(created.code, 0, "{}", created.err);
            let mut settings = settings.clone();
            settings.insert("Topic", topic.clone());
            let mut command = Command::new(&words[0]);
            let done = command_result(command.args(&words[1..]).arg(json!(settings).to_string()).output().unwrap());
            assert_eq!((done.code, done.out.as_str()), (0, "read what was written\n"), "{topic}\n{}", done.err);
        }
    }
}
