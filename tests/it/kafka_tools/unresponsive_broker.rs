//! Producer and consumer tools keep retrying an unresponsive broker, as Kafka's do.

use std::io::Write as _;
use std::net::TcpListener;
use std::process::Stdio;

use crate::support::harness::{logbus, wait_until};

/// Number of times that a tool must connect to a broker that accepts connections but never responds.
const TRIES: usize = 4;

#[test]
fn producer_and_consumer_tools_retry_an_unresponsive_broker() {
    let settings = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&settings, "request.timeout.ms=100\ndefault.api.timeout.ms=600000\nmax.block.ms=600000\n").unwrap();
    let load = "--num-records 1 --throughput -1 --record-size 1";
    for words in [
        "kafka-console-producer",
        "kafka-console-consumer",
        "kafka-console-share-consumer",
        &format!("kafka-producer-perf-test {load}"),
        &format!("kafka-producer-perf-test {load} --transactional-id waits"),
        "kafka-consumer-perf-test --num-records 1 --timeout 600000",
        "kafka-share-consumer-perf-test --num-records 1 --timeout 600000",
        "kafka-verifiable-producer --max-messages 1",
        "kafka-verifiable-consumer --group-id waits",
        "kafka-verifiable-share-consumer --group-id waits",
        "kafka-e2e-latency --num-records 1 --producer-acks 1 --record-size 1",
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let mut command = logbus(words.split(' '));
        command.args(["--topic", "t", "--bootstrap-server", &listener.local_addr().unwrap().to_string()]);
        command.arg("--command-config").arg(settings.path());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        // Only the console producer reads stdin.
        let _ = child.stdin.take().unwrap().write_all(b"a record\n");
        let mut connections = Vec::new();
        wait_until(|| {
            connections.extend(listener.accept());
            connections.len() >= TRIES || child.try_wait().unwrap().is_some()
        });
        child.kill().unwrap();
        let error_text = String::from_utf8(child.wait_with_output().unwrap().stderr).unwrap();
        assert!(connections.len() >= TRIES, "{words} gave up after {} connections: {error_text}", connections.len());
    }
}
