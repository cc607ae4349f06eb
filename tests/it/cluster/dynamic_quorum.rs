//! Dynamic quorums (KIP-853) with real processes. Controllers auto-join, are added by an operator, change their
//! endpoint and are removed. A broker-only node follows the log with Fetch, and with FetchSnapshot if it is behind the
//! log start offset.

use std::fs;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use logbus_model::{ErrorCode, Uuid};
use logbus_wire::messages::add_raft_voter::{AddRaftVoterRequest, Listener};
use logbus_wire::messages::remove_raft_voter::RemoveRaftVoterRequest;

use crate::support::apache_kafka::{class_path, java};
use crate::support::harness::{CommandResult, command_result, free_port, logbus, wait_until};
use crate::support::node::{CLUSTER, Node, NodeBuilder};
use crate::support::skips::asserts_timing;
use crate::support::test_client::TestClient;

/// A node's process roles and listener ports.
#[derive(Clone, Copy)]
enum Roles {
    Both {
        broker: u16,
        controller: u16,
    },
    Broker(u16),
    /// `joins` sets `controller.quorum.auto.join.enable`.
    Controller {
        port: u16,
        joins: bool,
    },
}

/// Returns the config of a node that bootstraps from the controller on port `bootstrap`.
fn config(id: usize, roles: Roles, bootstrap: u16) -> String {
    let (names, listeners, joins) = match roles {
        Roles::Both { broker, controller } => {
            ("broker,controller", format!("PLAINTEXT://127.0.0.1:{broker},CONTROLLER://127.0.0.1:{controller}"), false)
        }
        Roles::Broker(port) => ("broker", format!("PLAINTEXT://127.0.0.1:{port}"), false),
        Roles::Controller { port, joins } => ("controller", format!("CONTROLLER://127.0.0.1:{port}"), joins),
    };
    format!(
        "process.roles={names}\nnode.id={id}\nlisteners={listeners}\n\
         controller.listener.names=CONTROLLER\nlistener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         controller.quorum.bootstrap.servers=127.0.0.1:{bootstrap}\ncontroller.quorum.auto.join.enable={joins}\n\
         metadata.log.max.record.bytes.between.snapshots=20000"
    )
}

/// Describes a node with that config. A combined node starts a standalone quorum.
fn node(id: usize, roles: Roles, bootstrap: u16) -> NodeBuilder {
    let quorum = if matches!(roles, Roles::Both { .. }) { "--standalone" } else { "-N" };
    NodeBuilder::from_config(&config(id, roles, bootstrap)).format_args(&[quorum])
}

/// Returns the newest metadata snapshot, ignoring the bootstrap snapshot at offset 0.
fn snapshot(node: &Node) -> Option<PathBuf> {
    let entries = fs::read_dir(node.path("data/__cluster_metadata-0")).ok()?;
    let names = entries.map(|entry| entry.unwrap().path());
    let is_snapshot = |path: &PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        name.ends_with(".checkpoint") && !name.starts_with(&"0".repeat(20))
    };
    names.filter(is_snapshot).max()
}

/// Runs a native command against the broker on the given port.
fn tool(broker: u16, words: &str) -> CommandResult {
    let command = format!("{words} -b 127.0.0.1:{broker}");
    command_result(logbus(command.split_whitespace()).output().unwrap())
}

fn done(broker: u16, words: &str) -> String {
    let outcome = tool(broker, words);
    assert_eq!(outcome.code, 0, "{words}: {outcome:?}");
    outcome.out
}

/// Returns the voters line of `kafka-metadata-quorum describe --status`.
fn voters(broker: u16) -> String {
    let address = format!("127.0.0.1:{broker}");
    let status = ["kafka-metadata-quorum", "--bootstrap-server", &address, "describe", "--status"];
    let outcome = command_result(logbus(status).output().unwrap());
    outcome.out.lines().find(|line| line.starts_with("CurrentVoters:")).unwrap_or_default().to_owned()
}

#[test]
#[ignore = "slow: make test-full"]
fn voters_join_move_and_leave_while_an_observer_follows() {
    let (first, broker, follower) = (free_port(), free_port(), free_port());
    let ports: Vec<u16> = (0..3).map(|_| free_port()).collect();
    let one = node(1, Roles::Both { broker, controller: first }, first).start();
    let mut two = node(2, Roles::Controller { port: ports[0], joins: true }, first).start();
    let mut three = node(3, Roles::Controller { port: ports[1], joins: false }, first).start();
    let mut observer = node(4, Roles::Broker(follower), first).start();
    let is_voter = |port: u16| voters(broker).contains(&format!("CONTROLLER://127.0.0.1:{port}\""));
    assert!(wait_until(|| is_voter(ports[0])), "node 2 auto-joins: {}", voters(broker));
    assert!(!is_voter(ports[1]), "node 3 does not auto-join");
    let file = three.config().display().to_string();
    assert!(wait_until(|| tool(broker, &format!("quorum add --config {file}")).code == 0));
    let shown = done(broker, &format!("quorum add --config {file}"));
    assert!(shown.starts_with("would add controller 3 with directory ID "), "{shown}");
    // A controller must catch up before it can become a voter.
    let add = || tool(broker, &format!("quorum add --config {file} --execute"));
    assert!(wait_until(|| add().code == 0 || is_voter(ports[1])), "{:?}", add());
    assert!(wait_until(|| is_voter(ports[1])), "{}", voters(broker));

    three.stop();
    three.set_config(&config(3, Roles::Controller { port: ports[2], joins: false }, first));
    three.restart();
    assert!(
        wait_until(|| is_voter(ports[2]) && !is_voter(ports[1])),
        "node 3 updates its endpoint: {}",
        voters(broker)
    );

    // The moved voter counts: with node 2 down, it is needed for the majority.
    two.stop();
    done(broker, "topics create t --partitions 1 --replication-factor 1");
    let removed = done(broker, "quorum remove 2 --execute");
    assert!(removed.contains(", leaving 2 voters"), "{removed}");
    assert!(wait_until(|| !is_voter(ports[0])), "{}", voters(broker));

    // The observer follows with Fetch, and serves the partitions assigned to it.
    assert!(wait_until(|| tool(follower, "topics create led --assignment 4").code == 0), "{}", observer.log());
    let fetches_snapshot = "fetching a metadata snapshot";
    observer.stop();
    assert!(!observer.wait_for_exit().err.contains(fetches_snapshot));

    // Once the log starts with a snapshot, an empty broker fetches the snapshot first.
    done(broker, "topics create many --partitions 600 --replication-factor 1");
    assert!(wait_until(|| snapshot(&one).is_some()), "a snapshot is due");
    fs::remove_dir_all(observer.data()).unwrap();
    observer.format(&["-N"]);
    observer.restart();
    assert!(wait_until(|| tool(follower, "topics create led-again --assignment 4").code == 0), "{}", observer.log());
    observer.wait_for_log(fetches_snapshot);
    assert!(done(follower, "topics list").contains("many"));
    assert_apache_kafka_reads(&snapshot(&one).unwrap());
}

/// Checks that Kafka's metadata shell finds the topics in a snapshot that logbus wrote.
fn assert_apache_kafka_reads(snapshot: &Path) {
    let Some(class_path) = class_path("Apache Kafka on a snapshot of logbus") else { return };
    // The shell locks the directory.
    let elsewhere = tempfile::tempdir().unwrap();
    let copy = elsewhere.path().join(snapshot.file_name().unwrap());
    fs::copy(snapshot, &copy).unwrap();
    let mut shell = java(&class_path);
    shell.args(["org.apache.kafka.shell.MetadataShell", "--snapshot"]).arg(copy).args(["ls", "/image/topics/byName"]);
    // The shell may respond before it has published the loaded metadata, even with Kafka's own snapshots.
    let mut output = String::new();
    let is_found = wait_until(|| {
        let outcome = command_result(shell.output().unwrap());
        output = format!("{outcome:?}");
        outcome.code == 0 && outcome.out.contains("many")
    });
    assert!(is_found, "{output}");
}

#[test]
fn a_voter_with_a_wrong_directory_id_or_endpoint_is_refused_and_the_quorum_keeps_working() {
    let (broker, first, second) = (free_port(), free_port(), free_port());
    let _one = node(1, Roles::Both { broker, controller: first }, first).start();
    let two = node(2, Roles::Controller { port: second, joins: false }, first).start();
    assert!(wait_until(|| tool(broker, "topics create before").code == 0));
    let directory_id = logbus_log::files::MetaProperties::read(&two.data()).unwrap().unwrap().directory_id.unwrap();
    let talk = TestClient::connect(&format!("127.0.0.1:{broker}"));
    let add = |voter_directory_id: Uuid, port: u16| {
        let response = talk.send(&AddRaftVoterRequest {
            cluster_id: Some(CLUSTER.to_owned()),
            timeout_ms: 10_000,
            voter_id: 2,
            voter_directory_id,
            listeners: vec![Listener { name: "CONTROLLER".into(), host: "127.0.0.1".into(), port }],
            ack_when_committed: true,
        });
        (ErrorCode::from_code(response.error_code), response.error_message.unwrap_or_default())
    };
    let is_refused = |directory_id: Uuid, port: u16, reason: &str| {
        let (code, message) = add(directory_id, port);
        assert_eq!(code, ErrorCode::RequestTimedOut, "{message}");
        message.contains(reason)
    };
    // Until the second node has caught up, the request is rejected because it lags.
    assert!(wait_until(|| is_refused(Uuid(77_777), second, &directory_id.to_string())));
    assert!(wait_until(|| is_refused(directory_id, first, "is a different node")));
    assert_eq!(add(Uuid::ZERO, second).0, ErrorCode::InvalidRequest);
    done(broker, "topics create after");

    assert!(wait_until(|| add(directory_id, second).0 == ErrorCode::None));
    done(broker, "topics create with-two-voters");
    assert!(wait_until(|| snapshot(&two).is_some()), "Apache Kafka finds a new voter's kraft.version only there");
}

/// Relays the first connection to a port. It refuses the others until `is_open` is set. Returns its own port.
fn relay_only_once_until(is_open: &Arc<AtomicBool>, target: u16) -> u16 {
    let port = free_port();
    let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
    let is_open = Arc::clone(is_open);

    let copy = |from: &TcpStream, to: &TcpStream| {
        let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
        std::thread::spawn(move || {
            let _ = std::io::copy(&mut from, &mut to);
            let _ = to.shutdown(Shutdown::Both);
        });
    };
    std::thread::spawn(move || {
        for (index, client) in listener.incoming().flatten().enumerate() {
            if (index == 0 || is_open.load(Ordering::Relaxed))
                && let Ok(server) = TcpStream::connect(("127.0.0.1", target))
            {
                copy(&client, &server);
                copy(&server, &client);
            }
        }
    });
    port
}

#[test]
fn a_new_voter_votes_if_the_leader_that_added_it_restarts_before_telling_it() {
    let (broker, first, second) = (free_port(), free_port(), free_port());
    let mut one = node(1, Roles::Both { broker, controller: first }, first).start();
    let two = node(2, Roles::Controller { port: second, joins: false }, first).start();
    assert!(wait_until(|| tool(broker, "topics create before").code == 0));
    assert!(wait_until(|| tool(broker, &format!("quorum add --config {}", two.config().display())).code == 0));

    // The leader can verify the new voter's endpoint, but cannot send it the new voter set.
    let is_open = Arc::new(AtomicBool::new(false));
    let port = relay_only_once_until(&is_open, second);
    let directory_id = logbus_log::files::MetaProperties::read(&two.data()).unwrap().unwrap().directory_id.unwrap();
    let request = AddRaftVoterRequest {
        cluster_id: None,
        voter_id: 2,
        voter_directory_id: directory_id,
        listeners: vec![Listener { name: "CONTROLLER".into(), host: "127.0.0.1".into(), port }],
        ..AddRaftVoterRequest::default()
    };
    let client = TestClient::connect(&format!("127.0.0.1:{broker}"));
    std::thread::scope(|scope| {
        scope.spawn(|| client.try_send(&request));

        let segment = one.path("data/__cluster_metadata-0/00000000000000000000.log");
        let has_voter = || fs::read(&segment).unwrap().windows(16).any(|bytes| bytes == directory_id.0.to_be_bytes());
        assert!(wait_until(has_voter), "{}", one.log());
        one.kill();
        one.wait_for_exit();
    });

    is_open.store(true, Ordering::Relaxed);
    one.restart();
    assert!(wait_until(|| tool(broker, "topics create after").code == 0), "{}", two.log());
    assert_eq!(voters(broker).matches("CONTROLLER://").count(), 2);
}

#[test]
#[ignore = "slow: make test-full"]
fn quorum_add_succeeds_if_its_request_is_repeated_while_the_leader_waits_for_the_new_voter() {
    let (broker, first, second) = (free_port(), free_port(), free_port());
    let controller = |id, port| node(id, Roles::Controller { port, joins: false }, first);
    let _one = controller(1, first).format_args(&["--standalone"]).start();
    let two = controller(2, second).start();
    let three = node(3, Roles::Broker(broker), first).start();

    let is_open = Arc::new(AtomicBool::new(false));
    let relay = relay_only_once_until(&is_open, second);
    let file = two.path("behind-relay.properties");
    let properties = fs::read_to_string(two.config()).unwrap();
    fs::write(&file, format!("{properties}\nadvertised.listeners=CONTROLLER://127.0.0.1:{relay}\n")).unwrap();
    let add = format!("quorum add --config {}", file.display());
    assert!(wait_until(|| tool(broker, &add).code == 0));

    std::thread::scope(|scope| {
        let adding = scope.spawn(|| done(broker, &format!("{add} --execute --timeout 2m")));

        // By the time of this warning, the broker has given up the first request.
        three.wait_for_log("no active controller since");
        is_open.store(true, Ordering::Relaxed);
        assert!(adding.join().unwrap().starts_with("added controller 2"));
    });

    let again = tool(broker, &format!("{add} --execute"));
    assert_eq!(again.code, 1, "{again:?}");
}

#[test]
#[ignore = "slow: make test-full"]
fn a_sole_voter_adds_another_without_delay_and_resigns_once_when_it_is_removed() {
    let (broker, first, second) = (free_port(), free_port(), free_port());
    let controller = |id, port| node(id, Roles::Controller { port, joins: false }, first);
    let one = controller(1, first).format_args(&["--standalone"]).start();
    let two = controller(2, second).start();
    let bootstrap = format!("controller.quorum.bootstrap.servers=127.0.0.1:{first},127.0.0.1:{second}");
    let _three = node(3, Roles::Broker(broker), first).properties(&bootstrap).start();
    let add = format!("quorum add --config {}", two.config().display());
    assert!(wait_until(|| tool(broker, &add).code == 0));

    // The lease from its election has just expired, after which a leader without a majority is silent for three seconds.
    std::thread::sleep(Duration::from_secs(1));
    let started = Instant::now();
    done(broker, &format!("{add} --execute --timeout 2m"));
    assert!(!asserts_timing() || started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());

    assert!(wait_until(|| tool(broker, "quorum remove 1").code == 0));
    done(broker, "quorum remove 1 --execute --timeout 2m");
    for index in 0..20 {
        done(broker, &format!("topics create t{index} --timeout 2m"));
    }
    let log = one.wait_for_log("following the metadata log as an observer");
    let (_, since_removal) = log.split_once("votes=false").unwrap();
    assert!(!since_removal.contains("became the active controller"), "{log}");
}

#[test]
fn a_voter_update_at_the_first_start_logs_no_warning() {
    let (broker, controller) = (free_port(), free_port());
    // The listener has another host name, so the voter updates its endpoint while the broker registers.
    let voters = format!("1@localhost:{controller}:{}", Uuid(77_777));
    let format_args = ["--initial-controllers", &voters, "--add-scram", "SCRAM-SHA-512=[name=admin,password=secret]"];
    let mut node = node(1, Roles::Both { broker, controller }, controller).format_args(&format_args).start();
    assert!(wait_until(|| self::voters(broker).contains("CONTROLLER://127.0.0.1")), "{}", node.log());
    done(broker, "topics create t");
    node.kill();
    assert!(!node.wait_for_exit().err.contains("committed at a lower offset than expected"));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_leader_that_returns_at_once_with_an_empty_disk_becomes_a_listed_observer() {
    let (broker, ports) = (free_port(), [free_port(), free_port(), free_port()]);
    let one = node(1, Roles::Both { broker, controller: ports[0] }, ports[0]).start();
    let others = [1, 2].map(|n| {
        let controller = node(n + 1, Roles::Controller { port: ports[n], joins: true }, ports[0]);
        // They must still name node 1 as their leader when it returns.
        controller.properties("controller.quorum.election.timeout.ms=3000").start()
    });
    assert!(wait_until(|| voters(broker).matches("CONTROLLER://").count() == 3), "{}", voters(broker));
    done(broker, "topics create before");
    assert!(wait_until(|| others.iter().all(|node| snapshot(node).is_some() && node.log().contains("votes=true"))));

    let mut empty = node(1, Roles::Both { broker, controller: ports[0] }, ports[1]).format_args(&["-N"]).format();
    drop(one);
    empty.restart();
    assert!(wait_until(|| tool(broker, "topics list").out.contains("before")));
    let directory_id = logbus_log::files::MetaProperties::read(&empty.data()).unwrap().unwrap().directory_id.unwrap();
    let quorum: serde_json::Value = serde_json::from_str(&done(broker, "quorum describe -o json")).unwrap();
    assert_eq!(quorum["data"]["observers"][0]["directory_id"], directory_id.to_string(), "{quorum}");
}

#[test]
fn a_voter_that_was_killed_a_moment_ago_does_not_count_towards_the_remaining_majority() {
    let (broker, ports) = (free_port(), [free_port(), free_port(), free_port()]);
    let _one = node(1, Roles::Both { broker, controller: ports[0] }, ports[0]).start();
    let [two, three] = [1, 2].map(|n| node(n + 1, Roles::Controller { port: ports[n], joins: true }, ports[0]).start());
    assert!(wait_until(|| voters(broker).matches("CONTROLLER://").count() == 3), "{}", voters(broker));
    assert!(wait_until(|| tool(broker, "quorum remove 2").code == 0));
    done(broker, "topics create before");
    let again = tool(broker, &format!("quorum add --config {}", two.config().display()));
    assert!(again.code == 1 && again.err.contains("controller 2 is already a voter"), "{again:?}");

    let directory_id = logbus_log::files::MetaProperties::read(&two.data()).unwrap().unwrap().directory_id.unwrap();
    let request = RemoveRaftVoterRequest { cluster_id: None, voter_id: 2, voter_directory_id: directory_id };
    let client = TestClient::connect(&format!("127.0.0.1:{broker}"));
    drop(three);
    std::thread::scope(|scope| {
        let preview = scope.spawn(|| tool(broker, "quorum remove 2"));
        let message = client.send(&request).error_message.unwrap_or_default();
        assert!(message.ends_with("unreachable voters first: 3."), "{message}");
        let preview = preview.join().unwrap();
        assert!(preview.code == 1 && preview.err.contains("(not responding: 3)"), "{preview:?}");
    });
    done(broker, "quorum remove 3 --execute");
    done(broker, "topics create after");
}
