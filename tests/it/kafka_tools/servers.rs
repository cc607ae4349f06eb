//! Kafka's server start and stop scripts, and the verifiable clients that system tests use.

use std::net::TcpStream;
use std::process::{Command, Stdio};

use crate::support::apache_kafka::ApacheKafka;
use crate::support::harness::{
    CommandResult, KillOnDrop, collect, command_result, free_port, logbus, logbus_bin, signal_term, skip_privileged,
    wait_for_exit, wait_for_output, wait_until,
};
use crate::support::node::Node;

fn tool(command_line: &str) -> CommandResult {
    command_result(logbus(command_line.split_whitespace()).output().unwrap())
}

/// Returns the names of the events that a verifiable client printed.
fn events(ran: &CommandResult) -> Vec<String> {
    let event = |line: &str| {
        let event: serde_json::Value = serde_json::from_str(line).unwrap_or_else(|e| panic!("{line}: {e}"));
        event["name"].as_str().unwrap().to_owned()
    };
    ran.out.lines().map(event).collect()
}

#[test]
fn kafka_named_tools_start_use_and_stop_a_broker() {
    let home = tempfile::tempdir().unwrap();
    let (port, controller) = (free_port(), free_port());
    // Use a unique node ID, so that no other broker on this machine is stopped.
    let id = 1_000_000 + u32::from(port);
    let config = home.path().join("server.properties");
    let settings = format!(
        "process.roles=broker,controller\nnode.id={id}\n\
         listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n\
         controller.listener.names=CONTROLLER\ncontroller.quorum.voters={id}@127.0.0.1:{controller}\n\
         log.dirs={}\nlogbus.admin.listener=\noffsets.topic.num.partitions=1\noffsets.topic.replication.factor=1\ngroup.initial.rebalance.delay.ms=0\n",
        home.path().join("data").display()
    );
    std::fs::write(&config, settings).unwrap();
    let formatted = tool(&format!("kafka-storage format -t 5L6g3nShT-eMCtK--X86sw -c {}", config.display()));
    assert_eq!(formatted.code, 0, "{formatted:?}");

    let mut start = logbus(["kafka-server-start"]);
    start.arg(&config).args(["--override", "num.partitions=2"]);
    let mut broker = Node::spawn(start);
    assert!(wait_until(|| TcpStream::connect(("127.0.0.1", port)).is_ok()), "the broker did not start");

    let server = format!("--bootstrap-server 127.0.0.1:{port}");
    let produced = tool(&format!("kafka-verifiable-producer {server} --topic t --max-messages 3"));
    let success = "producer_send_success";
    assert_eq!(events(&produced), ["startup_complete", success, success, success, "shutdown_complete", "tool_data"]);
    let consumed = tool(&format!("kafka-verifiable-consumer {server} --topic t --group-id g --max-messages 3"));
    assert_eq!(consumed.code, 0, "{consumed:?}");
    let printed = events(&consumed);
    assert_eq!(
        printed[..2],
        ["startup_complete", "partitions_assigned"],
        "num.partitions was overridden: {consumed:?}"
    );
    assert!(consumed.out.contains("\"partition\":1}"), "{consumed:?}");
    assert_eq!(printed[printed.len() - 3..], ["partitions_revoked", "shutdown_complete", "shutdown_requested"]);
    let reset = tool(&format!("kafka-streams-application-reset {server} --application-id g --input-topics t"));
    assert_eq!(reset.code, 0, "{reset:?}");
    let offsets = tool(&format!("kafka-consumer-groups {server} --describe --group g --offsets")).out;
    let lags: i64 = offsets.lines().filter_map(|line| line.split_whitespace().nth(5)?.parse::<i64>().ok()).sum();
    assert_eq!(lags, 3, "{offsets}");

    tool(&format!("kafka-server-stop --node-id={}", id + 1));
    assert!(!broker.has_exited(), "the stop command was for another node");
    let stopped = tool(&format!("kafka-server-stop --node-id={id}"));
    assert_eq!((stopped.code, stopped.out.as_str()), (0, ""), "{stopped:?}");
    assert_eq!(broker.wait_for_exit().code, 0, "a controlled shutdown");
}

#[test]
fn server_stop_fails_when_no_broker_is_running() {
    // Use a separate PID namespace, because this machine may be running other brokers.
    let isolated = || {
        let mut unshare = Command::new("unshare");
        unshare.args(["--pid", "--fork", "--mount-proc"]);
        unshare
    };
    if !isolated().arg("true").output().is_ok_and(|output| output.status.success()) {
        return skip_privileged("kafka-server-stop without a broker", "cannot create a PID namespace");
    }
    let stop = |command_line: &str| {
        let stopped = command_result(isolated().arg(logbus_bin()).args(command_line.split(' ')).output().unwrap());
        (stopped.code, stopped.out)
    };
    assert_eq!(stop("kafka-server-stop"), (1, "No kafka server to stop\n".to_owned()));
    let both = "When both node-id and process-role are provided, the value for node-id will take precedence\n";
    let expected = (1, format!("{both}No kafka server to stop\n"));
    assert_eq!(stop("kafka-server-stop.sh --process-role=broker --node-id=1"), expected);
}

#[test]
#[ignore = "slow: make test-full"]
fn consumer_protocol_members_follow_the_coordinators_assignment() {
    let Some(kafka) = ApacheKafka::start("consumer_protocol_members_follow_the_coordinators_assignment") else {
        return;
    };
    let server = format!("--bootstrap-server {}", kafka.bootstrap());
    let created = tool(&format!("kafka-topics {server} --create --topic t --partitions 4"));
    assert_eq!(created.code, 0, "{created:?}");
    let member = || {
        let command_line =
            format!("kafka-verifiable-consumer {server} --topic t --group-id g --group-protocol consumer");
        let mut member = KillOnDrop(logbus(command_line.split_whitespace()).stdout(Stdio::piped()).spawn().unwrap());
        let printed = collect(member.stdout.take().unwrap());
        (member, printed)
    };
    // Returns the partition count of each event with the given name.
    let partition_counts = |printed: &str, name: &str| -> Vec<usize> {
        let events = printed.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
        events.filter(|e| e["name"] == name).map(|e| e["partitions"].as_array().unwrap().len()).collect()
    };
    let sum = |printed: &str, name: &str| partition_counts(printed, name).iter().sum::<usize>();

    let (mut first, printed) = member();
    assert!(wait_until(|| sum(&printed.lock().unwrap(), "partitions_assigned") == 4), "{}", printed.lock().unwrap());
    let (mut second, second_printed) = member();
    assert!(
        wait_until(|| sum(&second_printed.lock().unwrap(), "partitions_assigned") == 2),
        "{}",
        second_printed.lock().unwrap()
    );
    // The first member gives up only the partitions that move.
    assert_eq!(partition_counts(&printed.lock().unwrap(), "partitions_revoked"), [2], "{}", printed.lock().unwrap());
    let produced = tool(&format!("kafka-verifiable-producer {server} --topic t --max-messages 100"));
    assert_eq!(produced.code, 0, "{produced:?}");
    let lag = || {
        let offsets = tool(&format!("kafka-consumer-groups {server} --describe --group g --offsets")).out;
        let lags = offsets.lines().filter_map(|line| line.split_whitespace().nth(5)?.parse::<i64>().ok());
        lags.sum::<i64>()
    };
    let read = |printed: &str| printed.matches("\"records_consumed\"").count();
    let is_read = || read(&printed.lock().unwrap()) + read(&second_printed.lock().unwrap()) > 0 && lag() == 0;
    assert!(wait_until(is_read), "{}\n{}", printed.lock().unwrap(), second_printed.lock().unwrap());
    let described = tool(&format!("groups describe g -o json -b {}", kafka.bootstrap())).out;
    assert!(described.contains("\"type\": \"consumer\"") || described.contains("\"Consumer\""), "{described}");

    signal_term(second.id());
    assert!(wait_for_exit(&mut second).is_some());
    // When a member leaves, the other one gets its partitions immediately.
    assert!(wait_until(|| sum(&printed.lock().unwrap(), "partitions_assigned") == 6), "{}", printed.lock().unwrap());
    signal_term(first.id());
    assert!(wait_for_exit(&mut first).is_some());
    let printed = wait_for_output(&printed);
    assert_eq!(sum(&printed, "partitions_revoked"), 6, "{printed}");

    let command_line = "consume t -g late -X group.protocol=consumer --from-beginning -n 100 --timeout 60s -b";
    let read = tool(&format!("{command_line} {}", kafka.bootstrap()));
    assert_eq!((read.code, read.out.lines().count()), (0, 100), "{read:?}");
    let offsets = tool(&format!("kafka-consumer-groups {server} --describe --group late --offsets"));
    let lag = |line: &str| line.split_whitespace().nth(5).and_then(|lag| lag.parse::<i64>().ok());
    assert_eq!(offsets.out.lines().filter_map(lag).sum::<i64>(), 0, "{offsets:?}");
}
