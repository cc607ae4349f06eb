//! `logbus doctor`, with one deliberate misconfiguration per test. The SASL cases are in `security.rs`, which starts
//! the Apache Kafka that they need.

use std::io::Write as _;
use std::net::TcpListener;

use crate::support::harness::{Broker, CommandResult, command_result, free_port, logbus};
use crate::support::local_cluster::LocalCluster;
use crate::support::tls_proxy::{TlsProxy, fixture};

fn doctor(address: &str, properties: &str, more: &[&str]) -> CommandResult {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(properties.as_bytes()).unwrap();
    let mut command = logbus(["doctor", "-b", address, "--timeout", "3s", "--command-config"]);
    command_result(command.arg(file.path()).args(more).output().unwrap())
}

/// Returns the exit code, the name of the failed step, and stderr.
fn diagnosis(ran: &CommandResult) -> (i32, String, String) {
    let failed = ran.out.lines().find_map(|line| line.strip_prefix("FAIL  ")).unwrap_or_default();
    let lines: Vec<&str> = ran.err.lines().collect();
    assert!(
        matches!(*lines, [e, h] if e.starts_with("error: ") && h.starts_with("hint: ")),
        "{}\n{}",
        ran.out,
        ran.err
    );
    (ran.code, failed.split_whitespace().next().unwrap_or_default().to_owned(), ran.err.clone())
}

#[track_caller]
fn assert_diagnosis(ran: &CommandResult, code: i32, step: &str, words: &[&str]) {
    let (found_code, found_step, stderr) = diagnosis(ran);
    assert_eq!((found_code, found_step.as_str()), (code, step), "{}\n{stderr}", ran.out);
    for word in words {
        assert!(stderr.contains(word), "`{word}` is not in\n{stderr}");
    }
}

fn ssl(trust: &str) -> String {
    format!("security.protocol=SSL\nssl.truststore.location={}\nssl.truststore.password=changeit\n", fixture(trust))
}

/// Starts a broker behind a TLS proxy with the given certificate. The broker advertises the proxy's address.
fn broker_behind_tls(pem: &str) -> (Broker, TlsProxy, String) {
    let port = free_port();
    let broker = Broker::with(&[&format!("advertised.listeners=PLAINTEXT://localhost:{port}")]);
    let front = TlsProxy::start(port, pem, broker.bootstrap());
    (broker, front, format!("localhost:{port}"))
}

#[test]
fn a_healthy_cluster_passes_every_step() {
    let (broker, _front, address) = broker_behind_tls("broker.pem");
    let created = command_result(
        logbus(["topics", "create", "clicks", "-b", &address, "--command-config", "/dev/null"]).output().unwrap(),
    );
    // The broker's own listener is plaintext, but the proxy accepts only TLS.
    assert_eq!(created.code, 1, "{}", created.err);
    assert!(created.err.contains("the listener requires TLS"), "{}", created.err);
    let report = doctor(&address, &ssl("trust.p12"), &[]);
    assert_eq!((report.code, report.err.as_str()), (0, ""), "{}", report.out);
    let steps: Vec<&str> = report.out.lines().filter_map(|line| line.get(6..)?.split_whitespace().next()).collect();
    let expected = ["dns", "tcp", "tls", "api-versions", "advertised", "describe-cluster", "list-topics"];
    assert_eq!(&steps[..3], ["cluster", "route", "protocol"], "{}", report.out);
    assert_eq!(&steps[3..10], expected, "{}", report.out);
    assert!(report.out.contains("CN=broker, O=Test for localhost, 127.0.0.1, signed by CN=TestCA, valid until 2119-"));
    let json = doctor(&address, &ssl("trust.jks"), &["-o", "json"]);
    let json: serde_json::Value = serde_json::from_str(&json.out).unwrap();
    assert_eq!(json["data"]["steps"][2]["step"], "tls");
    assert_eq!(json["data"]["steps"][2]["health"], "ok");
    drop(broker);
}

#[test]
fn a_topic_is_read_and_on_request_written() {
    let broker = Broker::start();
    let at = broker.bootstrap();
    assert_eq!(command_result(logbus(["topics", "create", "clicks", "-b", &at]).output().unwrap()).code, 0);
    let report = doctor(&at, "", &["--topic", "clicks", "--write"]);
    assert_eq!(report.code, 0, "{}{}", report.out, report.err);
    assert!(report.out.contains("wrote one record to partition 0"), "{}", report.out);
    let report = doctor(&at, "", &["--topic", "clicks"]);
    assert!(report.out.contains("1 partition, read "), "{}", report.out);
    assert_diagnosis(&doctor(&at, "", &["--topic", "nothing"]), 5, "fetch", &["nothing: there is no such topic"]);
}

#[test]
fn an_unknown_host() {
    assert_diagnosis(
        &doctor("no-such-host.invalid:9092", "", &[]),
        3,
        "dns",
        &["no-such-host.invalid:9092", "check the host name"],
    );
}

#[test]
fn a_closed_port() {
    let address = format!("127.0.0.1:{}", free_port());
    assert_diagnosis(&doctor(&address, "", &[]), 3, "tcp", &["connection refused", "that the port is correct"]);
}

#[test]
fn a_port_that_is_not_kafka() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten().take(4) {
            let mut socket = socket;
            let _ = socket.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
            // Read the request, so that a connection reset does not discard the response.
            let _ = std::io::Read::read(&mut socket, &mut [0; 512]);
        }
    });
    assert_diagnosis(&doctor(&address, "", &[]), 3, "api-versions", &["not a Kafka listener?", "another program"]);
}

#[test]
fn a_tls_listener_and_a_plain_client() {
    let (_broker, _front, address) = broker_behind_tls("broker.pem");
    assert_diagnosis(&doctor(&address, "", &[]), 5, "tls", &["the listener requires TLS", "security.protocol=SSL"]);
}

#[test]
fn a_plain_listener_and_a_tls_client() {
    let broker = Broker::start();
    let address = broker.bootstrap();
    assert_diagnosis(
        &doctor(&address, &ssl("trust.p12"), &[]),
        5,
        "tls",
        &["the listener does not use TLS", "PLAINTEXT"],
    );
}

#[test]
fn an_untrusted_ca() {
    let (_broker, _front, address) = broker_behind_tls("broker.pem");
    // Trust only the client's own certificate, which did not sign the broker's.
    let file = "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=";
    let text = std::fs::read_to_string(fixture("client.pem")).unwrap();
    let own = text.split_inclusive("-----END CERTIFICATE-----").next().unwrap();
    let trust = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(trust.path(), &own[own.find("-----BEGIN CERTIFICATE").unwrap()..]).unwrap();
    let ran = doctor(&address, &format!("{file}{}\n", trust.path().display()), &[]);
    assert_diagnosis(
        &ran,
        5,
        "tls",
        &["CN=broker, O=Test (signed by CN=TestCA) is not signed by a trusted CA", "ssl.truststore.location"],
    );
}

#[test]
fn a_certificate_for_another_host() {
    let (_broker, _front, address) = broker_behind_tls("elsewhere.pem");
    let ran = doctor(&address, &ssl("trust.p12"), &[]);
    assert_diagnosis(&ran, 5, "tls", &["CN=elsewhere, O=Test is for kafka.example.org, not for localhost"]);
    let unchecked = format!("{}ssl.endpoint.identification.algorithm=\n", ssl("trust.p12"));
    assert_eq!(doctor(&address, &unchecked, &[]).code, 0);
}

#[test]
fn a_certificate_that_has_expired() {
    let (_broker, _front, address) = broker_behind_tls("expired.pem");
    let ran = doctor(&address, &ssl("trust.p12"), &[]);
    assert_diagnosis(&ran, 5, "tls", &["CN=expired, O=Test expired at 2020-01-", "renew the broker's certificate"]);
}

#[test]
fn an_unreachable_advertised_listener() {
    let closed_port = free_port();
    let broker = Broker::with(&[&format!("advertised.listeners=PLAINTEXT://127.0.0.1:{closed_port}")]);
    let ran = doctor(&broker.bootstrap(), "", &[]);
    assert_diagnosis(
        &ran,
        5,
        "advertised",
        &[&format!("broker 1 at 127.0.0.1:{closed_port} is unreachable"), "advertised.listeners"],
    );
}

#[test]
fn a_healthy_controller_listener_passes_unless_a_topic_is_checked() {
    let cluster = LocalCluster::start(1, &[]);
    let address = logbus_machine::local_cluster::Node::read(&cluster.node(1)).unwrap().controller.unwrap();
    let ran = doctor(&address, "", &[]);
    assert!(ran.code == 0 && ran.out.contains("controller listener") && ran.out.contains("1 is active"), "{ran:?}");
    assert_diagnosis(&doctor(&address, "", &["--topic", "orders"]), 5, "listener", &["address of a broker"]);
}
