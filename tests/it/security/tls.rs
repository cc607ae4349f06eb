//! TLS on listeners: third-party clients, mutual TLS, handshake failures, and a three-node cluster that uses only TLS.

mod compat;
mod rotation;
mod verification;

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use self::rotation::Authority;
use logbus_client::{ClientConfig, Connection, Properties};
use logbus_wire::messages::metadata::MetadataRequest;

use crate::support::apache_kafka::{class_path, java};
use crate::support::harness::{
    CommandResult, command_result, free_port, logbus, repository, run_with_stdin, skip, test_timeout, wait_until,
};
use crate::support::node::{CLUSTER, Node, NodeBuilder};
use crate::support::node_cluster::NodeCluster;
use crate::support::tls_proxy::fixture;

/// Makes a node log the listener and the principal of each connection.
const LOG_CONNECTIONS: (&str, &str) = ("LOGBUS_LOG", "info,openraft=error,logbus_broker::net=debug");

/// Describes a single node with these listeners (name, protocol and port). The first is the inter-broker listener.
fn single_node(listeners: &[(&str, &str, u16)], more: &str) -> NodeBuilder {
    let at: Vec<String> = listeners.iter().map(|(name, _, port)| format!("{name}://localhost:{port}")).collect();
    let map: Vec<String> = listeners.iter().map(|(name, protocol, _)| format!("{name}:{protocol}")).collect();
    let properties = format!(
        "listener.security.protocol.map={},CONTROLLER:PLAINTEXT\ninter.broker.listener.name={}\n\
         offsets.topic.replication.factor=1\ngroup.initial.rebalance.delay.ms=0\n{more}",
        map.join(","),
        listeners[0].0
    );
    NodeBuilder::standalone().listeners(&at.join(",")).properties(&properties).env(&[LOG_CONNECTIONS])
}

fn store(prefix: &str, role: &str, file: &str) -> String {
    let kind = if file.ends_with(".pem") { "PEM" } else { "PKCS12" };
    let path = if file.starts_with('/') { file.to_owned() } else { fixture(file) };
    let password = if kind == "PEM" { String::new() } else { format!("{prefix}ssl.{role}.password=changeit\n") };
    format!("{prefix}ssl.{role}.location={path}\n{prefix}ssl.{role}.type={kind}\n{password}")
}

/// Returns the config of a client that trusts the fixtures' CA and optionally presents a certificate.
fn client(certificate: Option<&str>) -> String {
    let own = certificate.map(|file| store("", "keystore", file)).unwrap_or_default();
    format!("security.protocol=SSL\n{}{own}", store("", "truststore", "ca.pem"))
}

/// Runs a logbus command against `localhost`.
fn tool(words: &str, port: u16, properties: &str) -> CommandResult {
    command_result(with_properties(words, port, properties).0.output().unwrap())
}

fn with_properties(words: &str, port: u16, properties: &str) -> (Command, tempfile::NamedTempFile) {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(properties.as_bytes()).unwrap();
    let mut command = logbus(words.split(' '));
    command.args(["-b", &format!("localhost:{port}"), "--command-config"]).arg(file.path());
    (command, file)
}

fn run_ok(words: &str, port: u16, properties: &str) -> String {
    let ran = tool(words, port, properties);
    assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
    ran.out
}

/// Waits until a node responds.
fn wait_for(port: u16, properties: &str) {
    assert!(wait_until(|| tool("topics list --timeout 5s", port, properties).code == 0), "no response on port {port}");
}

fn produce(topic: &str, lines: &str, port: u16, properties: &str) {
    let (mut command, _file) = with_properties(&format!("produce {topic}"), port, properties);
    let ran = run_with_stdin(&mut command, lines);
    assert_eq!(ran.code, 0, "{}{}", ran.out, ran.err);
}

fn consume(topic: &str, count: usize, port: u16, properties: &str) -> String {
    run_ok(&format!("consume {topic} --from-beginning -n {count} --format {{value}}\\n"), port, properties)
}

/// Returns the librdkafka config of a client that uses the fixtures.
fn rdkafka(certificate: bool) -> Vec<(&'static str, String)> {
    let mut settings = vec![("security.protocol", "ssl".to_owned()), ("ssl.ca.location", fixture("ca.pem"))];
    if certificate {
        settings.push(("ssl.keystore.location", fixture("client.p12")));
        settings.push(("ssl.keystore.password", "changeit".to_owned()));
    }
    settings
}

const CONFLUENT: &str = r#"
import sys
from confluent_kafka import Consumer, Producer
bootstrap, topic, settings = sys.argv[1], sys.argv[2], dict(pair.split("=", 1) for pair in sys.argv[3:])
producer = Producer({"bootstrap.servers": bootstrap, "linger.ms": 5, **settings})
for number in range(20000):
    producer.produce(topic, str(number) * 20)
    producer.poll(0)
assert producer.flush(60) == 0
consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": topic, "auto.offset.reset": "earliest", **settings})
consumer.subscribe([topic])
seen = 0
while seen < 20000:
    for message in consumer.consume(1000, 60):
        assert message.error() is None and message.value().decode() == str(seen) * 20
        seen += 1
consumer.close()
"#;

const KAFKA_PYTHON: &str = r#"
import sys
from kafka import KafkaConsumer, KafkaProducer
bootstrap, topic, ca, certificate = sys.argv[1:]
settings = {"bootstrap_servers": bootstrap, "security_protocol": "SSL", "ssl_cafile": ca}
if certificate:
    settings.update(ssl_certfile=certificate, ssl_keyfile=certificate, ssl_password="keypass")
producer = KafkaProducer(**settings)
for number in range(2000):
    producer.send(topic, str(number).encode())
producer.flush(60)
consumer = KafkaConsumer(topic, auto_offset_reset="earliest", consumer_timeout_ms=60000, **settings)
for number in range(2000):
    assert next(consumer).value == str(number).encode()
"#;

#[test]
#[ignore = "slow: make test-full"]
fn every_client_reads_what_it_wrote_with_and_without_a_certificate() {
    let test = "every_client_reads_what_it_wrote_with_and_without_a_certificate";
    let [ssl, mutual, optional] = [(); 3].map(|()| free_port());
    let rule = "ssl.principal.mapping.rules=RULE:^CN=([^,]+),O=Test$/$1/U,DEFAULT\n";
    let settings = store("", "keystore", "broker.p12") + &store("", "truststore", "trust.p12") + rule;
    let listeners = [("SSL", "SSL", ssl), ("MUTUAL", "SSL", mutual), ("ASKING", "SSL", optional)];
    let client_auth = "listener.name.mutual.ssl.client.auth=required\nlistener.name.asking.ssl.client.auth=requested\n";
    let node = single_node(&listeners, &settings).properties(client_auth).start();
    wait_for(ssl, &client(None));
    let python = repository().join(".cache/venv/bin/python");
    let kafka = class_path(test);
    for (port, certificate) in [(ssl, None), (mutual, Some("client.p12"))] {
        let bootstrap = format!("localhost:{port}");
        let name = |who: &str| format!("{who}-{port}");

        let properties = client(certificate);
        let lines: String = (0..5000).map(|n| format!("{n}-{}\n", "x".repeat(n % 300))).collect();
        run_ok(&format!("topics create {} --partitions 1", name("logbus")), port, &properties);
        produce(&name("logbus"), &lines, port, &properties);
        assert!(consume(&name("logbus"), 5000, port, &properties) == lines);

        if python.exists() {
            let run = |script: &str, args: Vec<String>| {
                let ran = command_result(Command::new(&python).args(["-c", script]).args(args).output().unwrap());
                assert_eq!(ran.code, 0, "{}{}", ran.out, ran.err);
            };
            let settings = rdkafka(certificate.is_some()).into_iter().map(|(key, value)| format!("{key}={value}"));
            run(CONFLUENT, [bootstrap.clone(), name("confluent")].into_iter().chain(settings).collect());
            let own = certificate.map(|_| fixture("client.pem")).unwrap_or_default();
            run(KAFKA_PYTHON, vec![bootstrap.clone(), name("kafka-python"), fixture("ca.pem"), own]);
        } else {
            skip(test, "no Python clients");
        }

        if let Some(class_path) = &kafka {
            let file = tempfile::NamedTempFile::new().unwrap();
            fs::write(file.path(), &properties).unwrap();
            let run = |class: &str, words: &[&str], input: &str| {
                let mut tool = java(class_path);
                tool.args([class, "--bootstrap-server", &bootstrap, "--command-config"]).arg(file.path()).args(words);
                let ran = run_with_stdin(&mut tool, input);
                assert_eq!(ran.code, 0, "{class}\n{}{}", ran.out, ran.err);
                ran.out
            };
            let topic = name("java");
            run("org.apache.kafka.tools.TopicCommand", &["--create", "--topic", &topic], "");
            run("org.apache.kafka.tools.ConsoleProducer", &["--topic", &topic], "a\nb\nc\n");
            let words = ["--topic", &topic, "--from-beginning", "--max-messages", "3", "--timeout-ms", "60000"];
            assert_eq!(run("org.apache.kafka.tools.consumer.ConsoleConsumer", &words, ""), "a\nb\nc\n");
        }
    }
    node.wait_for_log("listener=SSL principal=User:ANONYMOUS");
    node.wait_for_log("listener=MUTUAL principal=User:CLIENT");
    for (certificate, user) in [(None, "ANONYMOUS"), (Some("client.pem"), "CLIENT")] {
        run_ok("topics list", optional, &client(certificate).replace("PEM\n", "PEM\nssl.key.password=keypass\n"));
        node.wait_for_log(&format!("listener=ASKING principal=User:{user}"));
    }
}

/// Sends `bytes` and returns everything that the server sends back. The server must close the connection.
fn response_to(port: u16, bytes: &[u8]) -> Vec<u8> {
    let mut socket = TcpStream::connect(("localhost", port)).unwrap();
    socket.set_read_timeout(Some(test_timeout())).unwrap();
    socket.write_all(bytes).unwrap();
    let mut response = Vec::new();
    match socket.read_to_end(&mut response) {
        Ok(_) => response,
        Err(e) if e.kind() == std::io::ErrorKind::ConnectionReset => response,
        Err(e) => panic!("the broker did not close the connection: {e}"),
    }
}

#[test]
fn handshake_failures_are_explained_on_both_sides() {
    let test = "handshake_failures_are_explained_on_both_sides";
    let [ssl, mutual, expired, plain] = [(); 4].map(|()| free_port());
    let names =
        [("SSL", "SSL", ssl), ("MUTUAL", "SSL", mutual), ("OLD", "SSL", expired), ("PLAIN", "PLAINTEXT", plain)];
    let settings = store("", "keystore", "broker.p12")
        + &store("", "truststore", "trust.p12")
        + &store("listener.name.old.", "keystore", "expired.pem");
    let node = single_node(&names, &settings).properties("listener.name.mutual.ssl.client.auth=required").start();
    let good = client(None);
    wait_for(ssl, &good);
    let refused = |port, properties: &str, message: &str| {
        let ran = tool("topics list --timeout 10s", port, properties);
        assert!(ran.code != 0 && ran.err.contains(message), "{port}: {}\n{}{}", ran.code, ran.out, ran.err);
    };
    refused(expired, &good, "expired at");
    refused(mutual, &good, "the broker sent the TLS alert \"certificate required\"");
    node.wait_for_log("the client presented no certificate, but ssl.client.auth=required");
    refused(ssl, "", "the listener requires TLS");
    node.wait_for_log("the client is not using TLS; this listener requires security.protocol=SSL or SASL_SSL");
    refused(plain, &good, "the listener does not use TLS");
    node.wait_for_log("the client started a TLS handshake on a listener without TLS");

    // Input that does not come from a Kafka client.
    assert!(response_to(ssl, b"GET / HTTP/1.1\r\n\r\n").starts_with(&[0x15, 3]), "expected a TLS alert");
    response_to(ssl, &[0x16, 3, 1, 0xff, 0xff, 1, 2, 3]);
    response_to(ssl, &[0x16, 3, 3, 0, 5, 1, 0, 0, 1, 0]);
    response_to(ssl, &[0x17, 3, 3, 0, 1, 0]);

    if let Some(authority) = Authority::new(test) {
        // Each side in turn does not trust the CA of the other's certificate.
        let untrusted = authority.sign("stranger", "client", 30);
        let untrusted_client = format!("{}{}", client(None), store("", "keystore", &untrusted));
        refused(mutual, &untrusted_client, "the broker sent the TLS alert ");
        node.wait_for_log("the client certificate is invalid");
        let wrong_roots = format!("security.protocol=SSL\n{}", store("", "truststore", &authority.path("ca.pem")));
        refused(ssl, &wrong_roots, "is not signed by a trusted CA");
        node.wait_for_log("the client aborted the handshake: ");
        let old = ["s_client", "-connect", &format!("localhost:{ssl}"), "-tls1", "-cipher", "DEFAULT@SECLEVEL=0"];
        let outcome = run_with_stdin(Command::new("openssl").args(old), "");
        assert!(outcome.code != 0 && outcome.err.contains("alert"), "{outcome:?}");
        node.wait_for_log(
            "the client offered no protocol or cipher suite allowed by ssl.enabled.protocols and ssl.cipher.suites",
        );
    }
    run_ok("topics list", ssl, &good);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_tls_only_cluster_elects_replicates_and_serves() {
    let ports = [(); 3].map(|()| free_port());
    let properties = format!(
        "listener.security.protocol.map=SSL:SSL,CONTROLLER:SSL\nsecurity.inter.broker.protocol=SSL\n\
         ssl.client.auth=required\nbroker.session.timeout.ms=3000\nbroker.heartbeat.interval.ms=500\n\
         group.initial.rebalance.delay.ms=0\n{}{}",
        store("", "keystore", "broker.p12"),
        store("", "truststore", "trust.p12")
    );
    let builders = (1..).zip(ports).map(|(id, port)| {
        let node = NodeBuilder::combined(id).listeners(&format!("SSL://127.0.0.1:{port}"));
        node.properties(&properties).env(&[LOG_CONNECTIONS])
    });
    let mut nodes = NodeCluster::of(builders).nodes;
    let own = client(Some("client.p12"));
    ports.iter().for_each(|port| wait_for(*port, &own));

    let port = |at: usize| ports[at];
    assert!(wait_until(|| tool(
        "topics create t --replication-factor 3 --config min.insync.replicas=2",
        port(0),
        &own
    )
    .code
        == 0));
    let lines = |from: usize, to: usize| (from..to).map(|n| format!("{n}\n")).collect::<String>();
    produce("t", &lines(0, 1000), port(1), &own);
    assert_eq!(consume("t", 1000, port(2), &own), lines(0, 1000));

    // Whichever node was the leader, the other two continue, and the killed node catches up after its restart.
    nodes[0].kill();
    assert!(wait_until(|| tool("topics describe t --timeout 5s", port(1), &own).code == 0));
    produce("t", &lines(1000, 2000), port(1), &own);
    nodes[0].restart();
    let in_sync = || {
        let described = tool("topics describe t -o json --timeout 5s", port(1), &own).out;
        let found: serde_json::Value = serde_json::from_str(&described).unwrap_or_default();
        found["data"][0]["partitions"][0]["isr"].as_array().is_some_and(|isr| isr.len() == 3)
    };
    assert!(wait_until(in_sync), "{}", tool("topics describe t -o json", port(1), &own).out);
    wait_for(port(0), &own);
    assert_eq!(consume("t", 2000, port(0), &own), lines(0, 2000));
    nodes.iter_mut().for_each(Node::stop);
}

#[test]
fn tls_errors_at_startup_name_the_listener_setting_and_file() {
    let refused = |more: &str| {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("server.properties");
        let settings = single_node(&[("INSIDE", "SSL", free_port())], more).config();
        fs::write(&file, format!("log.dirs={}\n{settings}", home.path().join("data").display())).unwrap();
        let mut format = logbus(["kafka-storage", "format", "--standalone", "--cluster-id", CLUSTER, "--config"]);
        assert_eq!(command_result(format.arg(&file).output().unwrap()).code, 0);
        let outcome = command_result(logbus(["broker", "--config"]).arg(&file).output().unwrap());
        assert_ne!(outcome.code, 0);
        outcome.err
    };
    let key = store("", "keystore", "broker.p12");
    for (settings, words) in [
        (String::new(), vec!["listener INSIDE: ssl.keystore.location is not set"]),
        (
            store("", "keystore", "/none.p12"),
            vec!["listener INSIDE: ssl.keystore.location: ", "/none.p12: no such file"],
        ),
        (
            key.replace("changeit", "wrong"),
            vec!["listener INSIDE: ssl.keystore.location: ", "broker.p12", "password is wrong"],
        ),
        (
            format!("{key}ssl.client.auth=required\n"),
            vec!["listener INSIDE: ssl.client.auth=required requires ssl.truststore"],
        ),
        (
            // The node would not trust the other nodes, whose certificates come from the same CA as its own.
            key + &store("", "truststore", "/etc/ssl/certs/ca-certificates.crt").replace("PKCS12", "PEM"),
            vec!["listener INSIDE, used for connections to brokers", "is not signed by a trusted CA"],
        ),
    ] {
        if settings.contains("/etc/ssl") && !Path::new("/etc/ssl/certs/ca-certificates.crt").exists() {
            skip("a truststore with the system's CAs", "no CA certificates");
            continue;
        }
        let message = refused(&settings);
        assert!(words.iter().all(|word| message.contains(word)), "{words:?}\n{message}");
    }
}
