//! The tools wait, retry and exit as Kafka's do while brokers start or cannot be reached.
//! `tests/suites/parity/outages.py` runs Kafka's own tools in the same situations.

use std::io::Write as _;
use std::process::{Child, Stdio};
use std::sync::{Arc, Mutex};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::NamedTempFile;

use crate::support::harness::{
    Broker, CommandResult, collect, command_result, free_port, logbus, run_with_stdin, wait_until,
};
use crate::support::node::NodeBuilder;
use crate::support::node_cluster::NodeCluster;

const HEALTH_CHECKS: [&str; 4] = [
    "kafka-topics @B --list",
    "kafka-broker-api-versions @B",
    "kafka-cluster cluster-id @B",
    "kafka-configs @B --describe --entity-type topics",
];

fn command(line: &str, address: &str) -> std::process::Command {
    logbus(line.replace("@B", &format!("--bootstrap-server {address}")).split(' '))
}

fn run(line: &str, address: &str) -> CommandResult {
    run_with_stdin(&mut command(line, address), "record\n")
}

fn client_file(configs: &str) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, configs).unwrap();
    file
}

/// A tool that has reported that it waits.
struct WaitingTool {
    line: &'static str,
    child: Child,
    err: Arc<Mutex<String>>,
}

impl WaitingTool {
    fn start(line: &'static str, address: &str) -> WaitingTool {
        let mut command = command(line, address);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        // Only the console producer reads stdin.
        let _ = child.stdin.take().unwrap().write_all(b"record\n");

        let err = collect(child.stderr.take().unwrap());
        let warning = format!("warning: cannot reach {address} (");
        assert!(wait_until(|| err.lock().unwrap().contains(&warning)), "{line}: {}", err.lock().unwrap());
        WaitingTool { line, child, err }
    }

    /// Waits until the tool has succeeded, and returns its output.
    fn output(self) -> String {
        let result = command_result(self.child.wait_with_output().unwrap());
        let err = self.err.lock().unwrap();
        assert_eq!((result.code, err.matches("warning: ").count()), (0, 1), "{}: {}{err}", self.line, result.out);
        result.out
    }
}

#[test]
fn tools_wait_for_a_broker_that_starts_late() {
    let mut broker = Broker::start();
    let address = broker.bootstrap();
    // The verifiable producer does not retry, so it would fail on a topic that another tool is just creating.
    for topic in ["early", "load"] {
        assert_eq!(run(&format!("kafka-topics @B --create --topic {topic}"), &address).code, 0);
    }
    broker.terminate();

    let cases = [
        ("kafka-topics @B --list", "early"),
        ("kafka-topics @B --create --if-not-exists --topic late", "Created topic late."),
        ("kafka-cluster cluster-id @B", "Cluster ID: "),
        ("kafka-metadata-quorum @B describe --status", "LeaderId:"),
        ("kafka-configs @B --describe --topic early", "Dynamic configs for topic early"),
        ("kafka-console-producer @B --topic early --sync", ""),
        ("kafka-console-consumer @B --topic early --from-beginning --max-messages 1", "record"),
        ("kafka-producer-perf-test @B --topic load --num-records 1 --record-size 1 --throughput -1", "1 records sent"),
        ("kafka-verifiable-producer @B --topic load --max-messages 1", "producer_send_success"),
    ];
    let tools = cases.map(|(line, expected)| (WaitingTool::start(line, &address), expected));
    broker.restart();

    for (tool, expected) in tools {
        let output = tool.output();
        assert!(output.contains(expected), "{output}");
    }
}

#[test]
fn each_tool_gives_up_after_its_own_timeout() {
    let address = format!("127.0.0.1:{}", free_port());
    let file = client_file("default.api.timeout.ms=200\nrequest.timeout.ms=200\n");
    let admin = format!("@B --command-config {}", file.path().display());
    let no_metadata = "Topic t not present in metadata after 200 ms.";
    let load = "--topic t --num-records 1 --record-size 1 --throughput -1";

    for (line, code, expected) in [
        (format!("kafka-topics {admin} --list"), 1, "; waiting for up to 200ms"),
        (
            format!("kafka-leader-election {admin} --election-type preferred --all-topic-partitions"),
            1,
            "; waiting for up to 200ms",
        ),
        ("kafka-consumer-groups @B --list --timeout 300".to_owned(), 0, "; waiting for up to 300ms"),
        ("kafka-broker-api-versions @B".to_owned(), 1, "Request METADATA failed"),
        ("kafka-console-consumer @B --topic t --timeout-ms 200".to_owned(), 0, "TimeoutException\nProcessed a total"),
        ("kafka-console-share-consumer @B --topic t --timeout-ms 200".to_owned(), 0, "TimeoutException\nProcessed"),
        ("kafka-console-producer @B --topic t --max-block-ms 200".to_owned(), 1, no_metadata),
        ("kafka-console-producer @B --topic t --max-block-ms 200 --sync".to_owned(), 1, no_metadata),
        (format!("kafka-producer-perf-test @B {load} --command-property max.block.ms=200"), 1, no_metadata),
    ] {
        let result = run(&line, &address);
        assert!(result.code == code && result.err.contains(expected), "{line}: {result:?}");
    }
}

/// Checks that health checks pass, and that a listing warns and fails only in strict mode.
fn assert_health_checks_pass(address: &str) {
    for line in HEALTH_CHECKS {
        let result = run(line, address);
        assert_eq!(result.code, 0, "{line}: {result:?}");
        assert_eq!(result.err.contains("WARNING: "), line.starts_with("kafka-topics"), "{line}: {result:?}");
    }

    let strict = run_with_stdin(command("kafka-topics @B --list", address).env("LOGBUS_STRICT", "1"), "");
    assert_eq!((strict.code, strict.out.as_str()), (5, "t\n"), "{}", strict.err);
}

#[test]
fn health_checks_pass_while_a_broker_hangs_and_the_quorum_is_lost() {
    let mut cluster = NodeCluster::start(3, "broker.session.timeout.ms=600000");
    let address = cluster.address(0).to_owned();
    cluster.tool("topics create t");
    assert!(wait_until(|| run("kafka-topics @B --list", &address).out == "t\n"));

    let hanging = Pid::from_raw(cluster.nodes[2].pid().cast_signed()).unwrap();
    kill_process(hanging, Signal::STOP).unwrap();
    assert_health_checks_pass(&address);

    cluster.nodes[1].kill();
    let file = client_file("default.api.timeout.ms=500\nrequest.timeout.ms=500\n");
    let impatient = format!("@B --command-config {}", file.path().display());
    let exit_code = |line: &str| run(&line.replace("@B", &impatient), &address).code;
    assert!(wait_until(|| exit_code("kafka-metadata-quorum @B describe --status") == 1));
    assert_eq!(run("kafka-topics @B --list", &address).code, 0);

    // Kafka's tool needs a controller for these.
    assert_eq!(exit_code("kafka-topics @B --describe"), 1);
    assert_eq!(exit_code("kafka-topics @B --create --topic u"), 1);
}

/// Starts two brokers, on which group `g` has a lag of 1 in the partition that broker 2 leads, and stops that broker.
fn with_hung_leader(session_timeout_ms: u32) -> NodeCluster {
    let configs = format!("broker.session.timeout.ms={session_timeout_ms}\noffsets.topic.num.partitions=1");
    let nodes = [NodeBuilder::controller(0), NodeBuilder::broker(1), NodeBuilder::broker(2)];
    let cluster = NodeCluster::of(nodes.map(|node| node.properties(&configs)));
    cluster.tool("topics create __consumer_offsets --assignment 1");
    cluster.tool("topics create t --assignment 2:1");
    cluster.produce(2, "t", b"record");
    cluster.tool("groups reset-offsets g --topic t --to-earliest --create --execute");

    let hanging = Pid::from_raw(cluster.nodes[2].pid().cast_signed()).unwrap();
    kill_process(hanging, Signal::STOP).unwrap();
    cluster
}

#[test]
fn group_tools_turn_to_the_new_leaders_once_a_hung_broker_is_fenced() {
    let cluster = with_hung_leader(6_000);

    // No timeout ends an attempt before the tool gives up.
    let file = client_file("request.timeout.ms=120000\nsocket.connection.setup.timeout.ms=120000\n");
    let tool = format!("kafka-consumer-groups @B --timeout 120000 --command-config {}", file.path().display());
    let run_patiently = |action: &str| run(&format!("{tool} {action}"), cluster.address(1));
    let (listed, described) = std::thread::scope(|scope| {
        let listing = scope.spawn(|| run_patiently("--list"));
        let described = run_patiently("--describe --group g");
        (listing.join().unwrap(), described)
    });

    assert_eq!(listed.out, "g\n", "{listed:?}");
    let row = Vec::from_iter(described.out.lines().last().unwrap().split_whitespace().take(6));
    assert_eq!(row, ["g", "t", "0", "0", "1", "1"], "{described:?}");
}

#[test]
fn a_leader_that_hangs_until_the_timeout_is_an_error_and_not_a_missing_lag() {
    let cluster = with_hung_leader(600_000);

    let mut describe = command("kafka-consumer-groups @B --describe --group g --timeout 2000", cluster.address(1));
    let result = run_with_stdin(describe.env("LOGBUS_STRICT", "1"), "");

    assert!(result.out.contains("TimeoutException") && !result.out.contains("LAG"), "{result:?}");
    assert_ne!(result.code, 0, "{result:?}");
}

#[test]
fn a_partition_without_a_leader_makes_the_description_of_a_group_partial() {
    let configs = "offsets.topic.num.partitions=1\nshare.coordinator.state.topic.num.partitions=1";
    let mut cluster = NodeCluster::with_dedicated_controllers(1, &[configs; 2]);
    let address = cluster.address(1).to_owned();
    cluster.tool("topics create __share_group_state --assignment 1");
    cluster.tool("topics create __consumer_offsets --assignment 1");
    cluster.tool("topics create t --assignment 1,2");
    cluster.tool("groups reset-offsets g --topic t --to-earliest --create --execute");
    let reset = run("kafka-share-groups @B --reset-offsets --group s --topic t --to-earliest --execute", &address);
    assert_eq!(reset.code, 0, "{reset:?}");
    cluster.nodes[2].stop();

    for line in ["kafka-consumer-groups @B --describe --group g", "kafka-share-groups @B --describe --group s"] {
        let strict = run_with_stdin(command(line, &address).env("LOGBUS_STRICT", "1"), "");
        assert_eq!((run(line, &address).code, strict.code), (0, 4), "{line}: {strict:?}");
    }

    let shared = run("kafka-share-groups @B --describe --group s", &address);
    assert!(shared.err.contains("Skipping return offset for t-1"), "{shared:?}");
}

#[test]
fn a_deprecated_option_adds_no_line_to_the_records() {
    let broker = Broker::start();
    assert_eq!(run("kafka-console-producer @B --topic t", &broker.bootstrap()).code, 0);

    let old_options = "--property print.key=true --consumer-property client.id=old";
    let line = format!("kafka-console-consumer @B --topic t --partition 0 --offset 0 --max-messages 1 {old_options}");
    let result = run(&line, &broker.bootstrap());
    assert_eq!((result.out.as_str(), result.err.matches("is deprecated").count()), ("null\trecord\n", 2), "{result:?}");
}
