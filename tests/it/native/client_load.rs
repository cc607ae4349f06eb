//! `logbus clients list` and `logbus brokers load`, and the same data in `top` and the console's API.

use std::io::{Read as _, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use logbus_model::TimestampMs;
use logbus_wire::compression::Codec;
use logbus_wire::header::RequestHeader;
use serde_json::Value;

use crate::security::secured_node::{ADMIN, ALICE, SecuredNode};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::apache_kafka::ApacheKafka;
use crate::support::harness::{Broker, CommandResult, KillOnDrop, command_result, logbus, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::{TestClient, batch_of};

fn run(bootstrap: &str, words: &str) -> CommandResult {
    command_result(logbus(words.split(' ')).args(["-b", bootstrap]).output().unwrap())
}

fn done(bootstrap: &str, words: &str) -> CommandResult {
    let ran = run(bootstrap, words);
    assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
    ran
}

fn data(ran: &CommandResult) -> Value {
    serde_json::from_str::<Value>(&ran.out).unwrap_or_else(|_| panic!("{ran:?}"))["data"].take()
}

/// Runs a command with JSON output until its data meets a condition, and returns that data.
fn wait_for(bootstrap: &str, words: &str, is_ready: impl Fn(&Value) -> bool) -> Value {
    let mut found = Value::Null;
    let is_met = wait_until(|| {
        found = data(&done(bootstrap, &format!("{words} -o json")));
        is_ready(&found)
    });
    assert!(is_met, "{words}: {found:#}");
    found
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or(0.0)
}

fn batch(bytes: usize) -> Vec<u8> {
    batch_of(&vec![b'x'; bytes], TimestampMs::now())
}

/// Repeats `work` on another thread for as long as `check` runs.
fn meanwhile(mut work: impl FnMut() + Send, check: impl FnOnce()) {
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let is_stopped = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_stopped.load(Ordering::Relaxed) {
                work();
                std::thread::sleep(Duration::from_millis(20));
            }
        });
        let _stop = Stop(&is_stopped);
        check();
    });
}

/// Connects, sends one ApiVersions request, reads the response and disconnects.
fn short_connection(bootstrap: &str, client_id: String) {
    let mut frame = vec![0; 4];
    RequestHeader { api_key: 18, api_version: 0, correlation_id: 1, client_id: Some(client_id) }.write(&mut frame);
    let len = frame.len() as u32 - 4;
    frame[..4].copy_from_slice(&len.to_be_bytes());
    let mut stream = TcpStream::connect(bootstrap.to_socket_addrs().unwrap().next().unwrap()).unwrap();
    // Without this, the closed connections would use up the local ports.
    rustix::net::sockopt::set_socket_linger(&stream, Some(Duration::ZERO)).unwrap();
    stream.write_all(&frame).unwrap();
    let mut len = [0; 4];
    stream.read_exact(&mut len).unwrap();
    stream.read_exact(&mut vec![0; u32::from_be_bytes(len) as usize]).unwrap();
}

#[test]
fn among_50_clients_the_one_that_floods_a_topic_is_on_the_first_row() {
    let broker = Broker::start();
    let bootstrap = broker.bootstrap();
    let connect = |client_id: &str| TestClient::with_client_id(client_id, &bootstrap);
    let (flooder, others): (_, Vec<_>) = (connect("flooder"), (1..50).map(|n| connect(&format!("app-{n}"))).collect());
    ["clicks", "orders"].iter().for_each(|topic| flooder.create(topic, 1, &[]));
    let mut turns = others.iter().cycle();
    let mut produce_quietly = || assert_eq!(turns.next().unwrap().produce("orders", 0, batch(1_000)).error_code, 0);
    (0..100).for_each(|_| produce_quietly());
    meanwhile(produce_quietly, || {
        // The flooder must be first as soon as a rate includes its flood.
        (0..20).for_each(|_| assert_eq!(flooder.produce("clicks", 0, batch(500_000)).error_code, 0));
        let is_counted = |found: &Value| number(&found["clients"][0]["traffic"]["bytes_in_per_second"]) > 0.0;
        let mut listed = Value::Null;
        assert!(wait_until(|| {
            let own = data(&done(&bootstrap, "clients list --client-id flooder -o json"));
            listed = data(&done(&bootstrap, "clients list -o json"));
            is_counted(&own) && number(&own["clients"][0]["traffic"]["total"]["bytes_in"]) > 10e6
        }));
        let (first, count) = (&listed["clients"][0], listed["clients"].as_array().unwrap().len());
        assert!(first["client_id"] == "flooder" && count >= 50, "{listed:#}");
        assert_eq!((&first["principal"], &first["address"]), (&"User:ANONYMOUS".into(), &"127.0.0.1".into()));
        assert_eq!((&first["software"], &first["topics"][0]["name"]), (&"logbus".into(), &"clicks".into()));
        assert!(number(&first["traffic"]["total"]["bytes_in"]) < 10.1e6, "{first:#}");
    });
    meanwhile(
        || drop(flooder.produce("clicks", 0, batch(100_000))),
        || {
            let table = done(&bootstrap, "clients list");
            let lines: Vec<&str> = table.out.lines().collect();
            assert!(lines[1].starts_with("flooder") && lines[1].ends_with("clicks"), "{}", table.out);
            assert!(lines.len() == 21 && lines.iter().all(|line| line.chars().count() <= 80), "{}", table.out);
            assert!(table.err.contains("showing 20 of 5"), "{}", table.err);
            assert_eq!(done(&bootstrap, "clients list --topic orders -o name").out.lines().count(), 49);
            assert!(done(&bootstrap, "top --once -s clients").out.contains("▸flooder"));
            assert!(done(&bootstrap, "top --once -s brokers").out.contains("LATENCY"));
            let load = &data(&done(&bootstrap, "brokers describe 1 -o json"))["load"];
            assert!(load["is_estimated"] == false && number(&load["bytes_in_per_second"]) > 10_000.0, "{load:#}");
            assert!(number(&load["produce_p99_ms"]) > 0.0 && number(&load["connections"]) >= 50.0, "{load:#}");
        },
    );
}

#[test]
fn fetches_errors_throttling_and_short_connections_are_attributed_to_their_clients() {
    let broker = Broker::start();
    let bootstrap = broker.bootstrap();
    let [reader, failing, greedy] =
        ["reader", "failing", "greedy"].map(|id| TestClient::with_client_id(id, &bootstrap));
    reader.create("orders", 1, &[]);
    done(&bootstrap, "quotas set --client-id greedy producer_byte_rate=1000");
    assert_eq!(greedy.produce("orders", 0, batch(200_000)).error_code, 0);
    assert!(reader.fetch("orders", 0, 0).records.unwrap().len() > 200_000);
    assert_ne!(failing.produce("orders", 7, batch(1)).error_code, 0);
    assert_ne!(failing.fetch("orders", 0, 999).error_code, 0);
    (0..30).for_each(|_| short_connection(&bootstrap, "cron".to_owned()));

    let client = |client_id: &str, is_ready: &dyn Fn(&Value) -> bool| {
        let words = format!("clients list --client-id {client_id}");
        wait_for(&bootstrap, &words, |found| is_ready(&found["clients"][0]["traffic"]))["clients"][0].take()
    };
    let reader = client("reader", &|traffic| number(&traffic["total"]["bytes_out"]) > 200_000.0);
    assert_eq!((&reader["topics"][0]["name"], &reader["traffic"]["total"]["errors"]), (&"orders".into(), &0.into()));
    client("failing", &|traffic| traffic["total"]["errors"] == 2);
    client("greedy", &|traffic| number(&traffic["throttle_ms"]) > 10_000.0);
    client("cron", &|traffic| traffic["total"]["connects"] == 30 && traffic["connections"] == 0);
    assert!(done(&bootstrap, "clients list").out.contains("THROTTLE"));

    for (words, message) in [("--topic nothing", "nothing"), ("--broker 9", "broker 9 is fenced or not registered")] {
        let refused = run(&bootstrap, &format!("clients list {words}"));
        assert!(refused.code == 1 && refused.err.contains(message), "{refused:?}");
    }
    let read_only = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&read_only, "logbus.read.only=true\n").unwrap();
    let words = format!("clients list --command-config {}", read_only.path().display());
    assert!(done(&bootstrap, &words).out.contains("greedy"));
}

#[test]
fn the_table_needs_describe_on_the_cluster_and_names_only_topics_that_the_caller_may_describe() {
    let node = SecuredNode::start(&[], &[]);
    let as_admin = |words: &str| assert_eq!(node.run_as(ADMIN, words, "record").code, 0, "{words}");
    for topic in ["public", "secret"] {
        as_admin(&format!("topics create {topic}"));
        as_admin(&format!("produce {topic}"));
    }
    for words in ["clients list", "brokers load"] {
        let denied = node.run_as(ALICE, words, "");
        assert!(
            denied.code == 1 && denied.out.is_empty() && denied.err.contains("Describe on the cluster"),
            "{denied:?}"
        );
    }
    as_admin("acls add --cluster --allow User:alice --operation describe");
    as_admin("acls add --topic public --allow User:alice --operation describe");
    let list = |user| node.run_as(user, "clients list --user admin -o json", "");
    assert!(wait_until(|| list(ADMIN).out.contains("secret")));
    let seen = list(ALICE);
    assert!(!seen.out.contains("secret"), "{}", seen.out);
    let admin = &data(&seen)["clients"][0];
    assert_eq!((&admin["principal"], &admin["software"]), (&"User:admin".into(), &"logbus".into()));
    assert_eq!((&admin["topics"][0]["name"], &admin["has_other_topics"]), (&"public".into(), &true.into()));

    assert_ne!(node.run_as(("alice", "wrong"), "topics list", "").code, 0);
    let failed_logins = || data(&node.run_as(ADMIN, "clients list --user ANONYMOUS --client-id logbus* -o json", ""));
    assert!(wait_until(|| failed_logins()["clients"]
        .as_array()
        .unwrap()
        .iter()
        .any(|c| c["traffic"]["total"]["errors"] != 0)));
}

#[test]
fn replication_is_separate_and_a_broker_that_does_not_respond_is_named() {
    let cluster = LocalCluster::start(3, &["broker.session.timeout.ms=600000"]);
    cluster.tool("topics create orders -p 1 -r 3");
    let load = cluster.load("orders", 0);
    let is_follower = |client: &Value| client["client_id"].as_str().is_some_and(|id| id.contains("-fetcher-"));
    let followers = |found: &Value| found["clients"].as_array().unwrap().iter().filter(|c| is_follower(c)).count();
    let is_replicating = |found: &Value| followers(found) >= 2 && number(&found["replication_bytes_per_second"]) > 0.0;
    wait_for(cluster.bootstrap(), "clients list --replication", is_replicating);
    assert_eq!(followers(&data(&cluster.tool("clients list -o json"))), 0);
    load.stop();

    let stopped = cluster.controller() % 3 + 1;
    cluster.run_ok(&format!("pause {stopped}"));
    for words in ["clients list", "brokers load"] {
        let partial = cluster.try_tool(&format!("{words} -o json"));
        assert_eq!(partial.code, 4, "{partial:?}");
        assert_eq!(partial.err.matches(&format!("error: broker {stopped} is unreachable")).count(), 1, "{partial:?}");
        let document: Value = serde_json::from_str(&partial.out).unwrap();
        assert!(document["shortfalls"].to_string().contains(&format!("broker {stopped} ")), "{partial:?}");
    }

    cluster.run_ok(&format!("resume {stopped}"));
    cluster.run_ok(&format!("stop {stopped}"));
    let note = format!("fenced brokers is not included: {stopped}");
    for words in ["clients list", "brokers load"] {
        assert!(wait_until(|| cluster.try_tool(&format!("{words} -o json")).out.contains(&note)), "{words}");
    }
}

/// Returns the anonymous resident memory of a process, in KiB.
fn memory_kib(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.trim().strip_suffix(" kB")?.parse().ok()).unwrap()
}

#[test]
#[ignore = "opens 100,000 connections; part of `make test-full`"]
fn a_hundred_thousand_short_connections_leave_memory_flat_and_the_busiest_client_first() {
    let broker = Broker::start();
    let bootstrap = broker.bootstrap();
    let busy = TestClient::with_client_id("busy", &bootstrap);
    busy.create("orders", 1, &[]);
    // Every client ID is new, and one in a hundred is as long as the protocol allows.
    let flood = |range: std::ops::Range<usize>| {
        range.for_each(|n| short_connection(&bootstrap, format!("{n:-<0$}", if n % 100 == 0 { 32_000 } else { 300 })));
        memory_kib(broker.pid())
    };
    meanwhile(
        || drop(busy.produce("orders", 0, batch(20_000))),
        || {
            let (filled, after) = (flood(0..10_000), flood(10_000..110_000));
            println!("memory: {filled} KiB with a full table, {after} KiB after 100,000 more connections");
            assert!(after < filled + 4_096, "{filled} KiB, then {after} KiB");
            let found = data(&done(&bootstrap, "clients list -o json"));
            assert_eq!(found["clients"][0]["client_id"], "busy");
            assert!(found["clients"].as_array().unwrap().len() <= 2_000);
            assert!(number(&found["left_out"][0]["requests_per_second"]) > 0.0, "{}", found["left_out"]);
            assert!(done(&bootstrap, "clients list").err.contains("the least busy clients are not listed"));
        },
    );
}

#[test]
#[ignore = "starts Apache Kafka; part of `make test-full`"]
fn on_apache_kafka_members_producers_and_estimates_are_shown_with_what_is_missing() {
    let Some(kafka) = ApacheKafka::start("clients on Apache Kafka") else { return };
    let bootstrap = kafka.bootstrap();
    done(&bootstrap, "topics create orders -p 2");
    let mut producer = logbus(["produce", "orders", "-b", &bootstrap]);
    let mut consumer = logbus(["consume", "orders", "--group", "billing", "-b", &bootstrap]);
    let mut running = [&mut producer, &mut consumer].map(|command| {
        KillOnDrop(command.stdin(std::process::Stdio::piped()).stdout(std::process::Stdio::null()).spawn().unwrap())
    });
    let mut input = running[0].stdin.take().unwrap();
    TestClient::connect(&bootstrap).produce_all("orders", 0, Codec::None, [b"once".to_vec()]);
    meanwhile(
        || input.write_all("a record\n".repeat(50).as_bytes()).unwrap(),
        || {
            let has_member =
                |found: &Value| found["clients"].as_array().unwrap().iter().any(|c| c["group"] == "billing");
            let is_writing = |found: &Value| number(&found["clients"][0]["estimated_records_per_second"]) > 0.0;
            let found =
                wait_for(&bootstrap, "clients list --sample 1s", |found| has_member(found) && is_writing(found));
            let kinds: Vec<&Value> =
                found["clients"].as_array().unwrap().iter().map(|client| &client["kind"]).collect();
            assert_eq!(kinds, ["producer", "producer", "member"], "{found:#}");
            assert_eq!((&found["is_measured"], &found["clients"][2]["address"]), (&false.into(), &"127.0.0.1".into()));
            let table = done(&bootstrap, "clients list --topic orders --sample 1s");
            assert!(table.out.contains('~') && table.err.contains("Missing: users, software, bytes"), "{table:?}");
            let refused = run(&bootstrap, "clients list --user alice");
            assert!(refused.code == 1 && refused.err.contains("cannot filter by user"), "{refused:?}");

            let is_growing = |found: &Value| number(&found["brokers"][0]["bytes_in_per_second"]) > 0.0;
            let load = &wait_for(&bootstrap, "brokers load --sample 1s", is_growing)["brokers"][0];
            assert!(load["is_estimated"] == true && load["bytes_out_per_second"].is_null(), "{load:#}");
            assert!(done(&bootstrap, "brokers describe 1").out.contains("estimated traffic: in ~"));
            assert!(done(&bootstrap, "top --once -s clients").out.contains("billing"));
            let daemon = AdminDaemon::start(&["-b", &bootstrap]);
            let name = daemon.get("/api/clusters?brief").json()["clusters"][0]["name"].as_str().unwrap().to_owned();
            assert!(has_member(&daemon.get(&format!("/api/clusters/{name}/clients")).json()));
        },
    );
}
