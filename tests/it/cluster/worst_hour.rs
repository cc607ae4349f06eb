//! The commands on a degraded cluster, where nodes are down or hang. Every command that reports cluster state must then
//! exit with a non-zero code and name the unreachable nodes. Every command that inspects a cluster needs a row here, or
//! the test fails.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;
use std::time::Duration;

use crate::support::harness::{CommandResult, command_result, logbus};
use crate::support::local_cluster::LocalCluster;

/// Read-only native commands and their arguments. [`prepared_cluster`] creates the resources that they need.
const INSPECTING: &[(&str, &str)] = &[
    ("brokers api-versions", ""),
    ("brokers can-restart", "1"),
    ("brokers describe", "1"),
    ("brokers list", ""),
    ("brokers load", ""),
    ("brokers log-dirs", ""),
    ("clients list", ""),
    ("cluster describe", ""),
    ("configs describe", "--topic clicks"),
    ("features describe", ""),
    ("groups describe", "billing"),
    ("groups list", ""),
    ("health", ""),
    ("isr", ""),
    ("lag", "--sample 0s"),
    ("explain group", "billing --sample 0s"),
    ("explain lso", "clicks"),
    ("explain throttle", "loader"),
    ("offsets get", "clicks"),
    ("partitions reassign status", "--sample 0s"),
    ("producers list", "clicks"),
    ("quorum describe", ""),
    ("quotas list", ""),
    ("report capacity", ""),
    ("report failures", ""),
    ("report stale", ""),
    ("topics describe", ""),
    ("topics list", ""),
    ("topics skew", "clicks"),
    ("transactions describe", "one"),
    ("transactions find-hanging", ""),
    ("transactions list", ""),
    ("users list", ""),
];

/// Read-only commands that do not query a cluster's brokers.
const NO_BROKER: &[&str] = &[
    "cluster status",
    "connect describe",
    "connect list",
    "connect offsets",
    "connect plugins",
    "links list",
    "metrics get",
    "metrics list",
    "metrics subscriptions",
    "schemas get",
    "schemas list",
];

/// Commands that a broker without an authorizer or authentication rejects, and one that describes a missing quota.
const NOT_SERVED: &[&str] = &["acls explain", "acls list", "quotas describe", "tokens list"];

/// Other commands that return a verdict.
const VERDICTS: &[&str] = &[
    "wait --until in-sync --timeout 3s",
    "wait --until healthy --timeout 3s",
    "wait --until topic-ready clicks --timeout 3s",
    "wait --until lag-below=0 billing --timeout 3s",
    "wait --until no-moves --timeout 3s",
    "wait --until can-restart=1 --timeout 3s",
    "top --once",
    "migrate status",
    "migrate check --to kafka",
    "migrate plan --to kafka",
];

/// Kafka-named tools that report cluster state.
const KAFKA_INSPECTING: &[&str] = &[
    "kafka-topics --list",
    "kafka-topics --describe",
    "kafka-topics --describe --under-replicated-partitions",
    "kafka-topics --describe --unavailable-partitions",
    "kafka-consumer-groups --list --timeout 2500",
    "kafka-groups --list",
    "kafka-log-dirs --describe",
    "kafka-get-offsets --topic clicks",
];

/// Runbook scripts that end with a verdict.
const RUNBOOKS: &[&str] = &[
    "under-replicated-partitions",
    "consumer-lag --sample 0s",
    "disk-full",
    "broker-restart 1",
    "lost-controller",
    "hanging-transaction",
    "skewed-partitions",
];

/// Number of commands that run concurrently.
const CONCURRENCY: usize = 8;

fn prepared_cluster(settings: &[&str]) -> LocalCluster {
    prepare(LocalCluster::start(3, settings))
}

fn prepare(cluster: LocalCluster) -> LocalCluster {
    cluster.tool("topics create clicks -p 3");
    cluster.tool("groups reset-offsets billing --topic clicks --to-earliest --create --execute");
    cluster.tool("topics create paid -p 1");
    let perf =
        "kafka-producer-perf-test --topic paid --num-records 1 --record-size 1 --throughput -1 --transactional-id one";
    let words = perf.split(' ').chain(["--bootstrap-server", cluster.bootstrap()]);
    assert_eq!(command_result(logbus(words).output().unwrap()).code, 0);
    cluster.wait_until_in_sync();
    cluster
}

/// Returns a node that is neither the active controller nor broker 1, whose restart `can-restart 1` allows if it hangs.
fn victim(cluster: &LocalCluster) -> i32 {
    if cluster.controller() == 2 { 3 } else { 2 }
}

/// Runs all command lines and returns their results.
fn run_all(lines: Vec<String>, run: impl Fn(&str) -> CommandResult + Sync) -> Vec<(String, CommandResult)> {
    let (waiting, done) = (Mutex::new(lines), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        for _ in 0..CONCURRENCY {
            scope.spawn(|| {
                loop {
                    let Some(line) = waiting.lock().unwrap().pop() else { return };
                    let ran = run(&line);
                    done.lock().unwrap().push((line, ran));
                }
            });
        }
    });
    done.into_inner().unwrap()
}

/// Runs the native commands, Kafka-named tools and runbooks on a degraded cluster. None may succeed, and each must name
/// one of `missing`.
fn assert_none_succeeds(cluster: &LocalCluster, missing: &[&str]) {
    let mut wrong = Vec::new();
    let mut check = |line: String, ran: CommandResult| {
        let output = format!("{}{}", ran.out, ran.err);
        let is_named = missing.iter().any(|who| output.contains(who));
        if ran.code == 0 || !is_named {
            wrong.push(format!("--- {line}: exit {}\n{output}", ran.code));
        }
    };
    let inspecting = INSPECTING.iter().map(|(command, words)| format!("{command} {words}"));
    let native = inspecting.chain(VERDICTS.iter().map(|line| (*line).to_owned())).collect();
    run_all(native, |line| cluster.try_tool(line)).into_iter().for_each(|(line, ran)| check(line, ran));
    // These tools wait for a missing node, as Kafka's do, and only in strict mode does it always fail them.
    let timeouts = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&timeouts, "default.api.timeout.ms=2500\nrequest.timeout.ms=2500\n").unwrap();
    let kafka = run_all(KAFKA_INSPECTING.iter().map(|line| (*line).to_owned()).collect(), |line| {
        let words = line.split_whitespace().chain(["--bootstrap-server", cluster.bootstrap()]);
        let mut command = logbus(words);
        command.arg("--command-config").arg(timeouts.path()).env("LOGBUS_STRICT", "1");
        command_result(command.output().unwrap())
    });
    kafka.into_iter().for_each(|(line, ran)| check(line, ran));
    let runbooks = RUNBOOKS.iter().map(|line| format!("runbook {line}")).collect();
    for (line, ran) in run_all(runbooks, |line| cluster.try_tool(line)) {
        assert_ne!(ran.code, 4, "{line} claims to have changed something: {}{}", ran.out, ran.err);
        check(line, ran);
    }
    assert!(
        wrong.is_empty(),
        "{} commands succeeded or did not name the missing node\n{}",
        wrong.len(),
        wrong.join("\n")
    );
}

#[test]
fn every_command_reports_two_of_three_nodes_down() {
    let cluster = prepared_cluster(&[]);
    let addresses: Vec<String> = cluster.bootstrap().split(',').skip(1).map(str::to_owned).collect();
    cluster.run_ok("kill 2 3");
    assert_eq!(cluster.states()[0], "ok");
    assert_none_succeeds(&cluster, &["controller", "broker 2", "broker 3", &addresses[0], &addresses[1]]);
}

#[test]
#[ignore = "slow: make test-full"]
fn every_command_reports_a_lost_controller_while_brokers_serve() {
    let cluster = prepare(LocalCluster::with_options("--nodes 3 --controllers 1", &[]));
    let address = cluster.bootstrap().split(',').next().unwrap().to_owned();
    cluster.run_ok("kill 1");
    assert_none_succeeds(&cluster, &["controller", "broker 1", &address]);
}

#[test]
#[ignore = "slow: make test-full"]
fn every_command_names_a_hanging_node() {
    // The node must not be fenced during the test, or the cluster itself would report it.
    let cluster = prepared_cluster(&["broker.session.timeout.ms=600000"]);
    let hanging = victim(&cluster);
    let address = cluster.bootstrap().split(',').nth(hanging as usize - 1).unwrap().to_owned();
    cluster.run_ok(&format!("pause {hanging}"));
    assert_none_succeeds(&cluster, &[&format!("broker {hanging}"), &format!("controller {hanging}"), &address]);
    cluster.run_ok(&format!("resume {hanging}"));
}

/// Starts a proxy to a broker that delays every response. Returns the proxy's address.
fn slow_proxy(to: String, delay: Duration) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for client in listener.incoming() {
            let (Ok(client), Ok(broker)) = (client, TcpStream::connect(&to)) else { continue };
            let (mut from_client, mut to_broker) = (client.try_clone().unwrap(), broker.try_clone().unwrap());
            std::thread::spawn(move || std::io::copy(&mut from_client, &mut to_broker));
            std::thread::spawn(move || forward_slowly(broker, client, delay));
        }
    });
    address
}

fn forward_slowly(mut from: TcpStream, mut to: TcpStream, delay: Duration) {
    let mut bytes = [0; 64 << 10];
    while let Ok(read @ 1..) = from.read(&mut bytes) {
        std::thread::sleep(delay);
        if to.write_all(&bytes[..read]).is_err() {
            return;
        }
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn every_command_names_a_slow_broker() {
    let cluster = prepared_cluster(&["broker.session.timeout.ms=600000"]);
    let slow = victim(&cluster);
    let direct = cluster.bootstrap().split(',').nth(slow as usize - 1).unwrap().to_owned();
    let proxy = slow_proxy(direct.clone(), Duration::from_secs(3));
    let file = cluster.node(slow).join("server.properties");
    let settings = std::fs::read_to_string(&file).unwrap();
    let advertised = |line: &&str| !line.starts_with("advertised.listeners=");
    let kept: String = settings.lines().filter(advertised).map(|line| format!("{line}\n")).collect();
    std::fs::write(&file, format!("{kept}advertised.listeners=PLAINTEXT://{proxy}\n")).unwrap();
    cluster.run_ok(&format!("stop {slow}"));
    cluster.run_ok(&format!("start {slow}"));
    assert_none_succeeds(&cluster, &["controller", &format!("broker {slow}"), &proxy, &direct]);
}

/// Collects every command, and whether it inspects a cluster.
fn commands(command: &clap::Command, path: &str, found: &mut Vec<(String, bool)>) {
    for sub in command.get_subcommands().filter(|sub| sub.get_name() != "help") {
        let path = format!("{path} {}", sub.get_name()).trim().to_owned();
        if sub.get_subcommands().next().is_none() {
            let has = |id: &str| sub.get_arguments().any(|arg| arg.get_id() == id);
            found.push((path.clone(), has("watch") && has("bootstrap")));
        }
        commands(sub, &path, found);
    }
}

#[test]
fn every_command_that_inspects_a_cluster_has_a_row() {
    let mut all = Vec::new();
    commands(&logbus_cli::command(), "", &mut all);
    let inspecting: BTreeSet<&str> =
        all.iter().filter(|(_, inspecting)| *inspecting).map(|(path, _)| path.as_str()).collect();
    let rows: BTreeSet<&str> = INSPECTING.iter().map(|(path, _)| *path).collect();
    let without: Vec<_> = inspecting
        .iter()
        .filter(|path| !rows.contains(*path) && !NO_BROKER.contains(path) && !NOT_SERVED.contains(path))
        .collect();
    assert!(without.is_empty(), "add these to INSPECTING: {without:?}");
    let gone: Vec<_> = rows.iter().filter(|path| !inspecting.contains(*path)).collect();
    assert!(gone.is_empty(), "these do not inspect a cluster: {gone:?}");
}
