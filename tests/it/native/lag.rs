//! Consumer lag in every interface that reports it, with deleted records, missing commits, and offsets past the log
//! end.

use std::time::Duration;

use logbus_client::{ClientConfig, Cluster};
use logbus_model::TimestampMs;
use serde_json::Value;

use crate::support::harness::{Broker, CommandResult, command_result, logbus, run_with_stdin, wait_until};
use crate::support::http::{cluster, get};
use crate::support::share_member::ShareMember;
use crate::support::slow_link::SlowLink;
use crate::support::test_client::{TestClient, batch_of};

fn run(broker: &Broker, words: &str) -> CommandResult {
    command_result(logbus(words.split(' ')).env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap()).output().unwrap())
}

fn done(broker: &Broker, words: &str) -> String {
    let ran = run(broker, words);
    assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
    ran.out
}

fn lag(broker: &Broker) -> Value {
    let document: Value = serde_json::from_str(&done(broker, "lag g --sample 0 -o json")).unwrap();
    document["data"][0].clone()
}

/// Produces `records` records to a partition of topic `t`.
fn produce_records(broker: &Broker, partition: i32, records: usize) {
    let bootstrap = broker.bootstrap();
    let words = ["produce", "t", "--partition", &partition.to_string(), "-b", &bootstrap].map(str::to_owned);
    let sent = run_with_stdin(&mut logbus(words), &"x\n".repeat(records));
    assert_eq!(sent.code, 0, "{}", sent.err);
}

/// Commits an offset directly. Unlike a reset, this allows an offset outside the log.
fn commit(broker: &Broker, offset: i64) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let codes = runtime.block_on(async {
        let cluster = Cluster::new(ClientConfig::new(vec![broker.bootstrap()]));
        cluster.commit_offsets("g", &[(("t".to_owned(), 0), offset)]).await.unwrap()
    });
    assert!(codes.values().all(|code| code.is_ok()), "{codes:?}");
}

#[test]
fn each_groups_role_and_limit_are_shown() {
    let broker = Broker::start();
    done(&broker, "topics create t -p 1");
    commit(&broker, 0);
    assert_eq!(run(&broker, "lag").err, "");

    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("client.properties");
    std::fs::write(&file, "logbus.lag.max.time=g=2m\n").unwrap();
    let declared = |options: &str| run(&broker, &format!("lag {options} --command-config {}", file.display()));
    assert_eq!(declared("g").err, "g: role service, limit 2m\n");

    let csv = declared("-o csv").out;
    assert!(csv.starts_with("GROUP,TOPIC,LAG REC,LAG TIME,IN/S,OUT/S,DRAINS IN,VERDICT,ROLE,LIMIT\n"), "{csv}");
    assert!(csv.contains(",service,120"), "{csv}");

    let document: Value = serde_json::from_str(&declared("-o json").out).unwrap();
    let row = &document["data"][0];
    assert_eq!([&row["role"], &row["role_source"]], ["service", "declared"]);
    assert_eq!(row["limit_ms"], 120_000);
}

#[test]
fn health_and_lag_take_at_most_thirty_round_trips() {
    let broker = Broker::start();
    done(&broker, "topics create t -p 3");
    produce_records(&broker, 0, 100);
    for group in 0..20 {
        done(
            &broker,
            &format!("groups reset-offsets g{group} --topic t --to-offset {} --create --execute", group % 2 * 100),
        );
    }

    let link = SlowLink::start(&broker.bootstrap(), Duration::from_millis(150));
    let mapping = format!("{}={}", broker.bootstrap(), link.address);
    for command in ["health", "lag"] {
        let ran = command_result(logbus([command, "-b", &link.address, "--map-address", &mapping]).output().unwrap());
        let round_trips = link.take_round_trips();
        assert_eq!(ran.code, 0, "{}{}", ran.out, ran.err);
        assert!((1..=30).contains(&round_trips), "{command} took {round_trips} round trips");
    }
}

#[test]
fn trimmed_records_are_reported_but_do_not_count_as_lag() {
    let broker = Broker::start();
    done(&broker, "topics create t -p 1");
    produce_records(&broker, 0, 1_000);
    done(&broker, "groups reset-offsets g --topic t --to-offset 10 --create --execute");
    assert_eq!(lag(&broker)["lag"], 990);
    done(&broker, "topics trim t --all --yes");

    let reported = lag(&broker);
    assert_eq!((&reported["lag"], &reported["deleted_unread"]), (&0.into(), &990.into()));
    assert!(done(&broker, "lag g --sample 0 --max 0").contains("; 990 records deleted unread"));
    done(&broker, "wait --until lag-below=0 g --timeout 5s");
    assert!(done(&broker, "groups describe g").ends_with("t-0: 990 records deleted before being consumed\n"));
    let checks: Value = serde_json::from_str(&run(&broker, "health --sample 0 -o json").out).unwrap();
    let check = checks["data"].as_array().unwrap().iter().find(|check| check["check"] == "consumer lag").unwrap();
    assert_eq!(check["value"], 0.0);
    let path = format!("{}/consumer-groups/g/lag-summary", cluster(&broker));
    assert_eq!(get(&broker, &path).json()["total_lag"], 0);

    let kafka_tool =
        run(&broker, &format!("kafka-consumer-groups --describe --group g --bootstrap-server {}", broker.bootstrap()));
    let row: Vec<&str> = kafka_tool.out.lines().last().unwrap().split_whitespace().collect();
    assert_eq!(row[3..6], ["10", "1000", "990"], "{}", kafka_tool.out);
}

#[test]
fn a_group_past_the_end_is_never_ok() {
    let broker = Broker::start();
    done(&broker, "topics create t -p 1");
    produce_records(&broker, 0, 1_000);
    commit(&broker, 5_000);
    assert!(done(&broker, "lag g --sample 0").contains("committed offset 5,000 is past the log end offset 1,000"));
    assert_eq!(lag(&broker)["condition"], "past-end");
    assert_eq!(run(&broker, "lag g --sample 0 --max 100000").code, 5, "regardless of the limit");
    let waited = run(&broker, "wait --until lag-below=100000 g --timeout 5s --interval 50ms");
    assert!(
        waited.code == 5 && waited.err.contains("committed offset 5,000 is past the log end offset 1,000"),
        "{}",
        waited.err
    );
    let path = format!("{}/consumer-groups/g/lag-summary", cluster(&broker));
    assert_eq!(get(&broker, &path).json()["partitions_past_end"], 1);
}

#[test]
fn a_partition_without_a_commit_counts_as_unread() {
    let broker = Broker::start();
    done(&broker, "topics create t -p 2");
    produce_records(&broker, 1, 1_000);
    done(&broker, "groups reset-offsets g --topic t:0 --to-latest --create --execute");
    let reported = lag(&broker);
    assert_eq!((&reported["lag"], &reported["partitions"][1]["condition"]), (&1_000.into(), &"idle".into()));
    assert!(done(&broker, "lag g --sample 0").contains("no offset committed (t-1)"));
    assert_eq!(run(&broker, "lag g --sample 0 --max 0").code, 5);
    assert!(done(&broker, "groups describe g").ends_with("t-1: 1,000 records, no committed offset\n"));
    let waited = run(&broker, "wait --until lag-below=0 g --timeout 5s --interval 50ms");
    assert!(waited.code == 5 && waited.err.contains("t-1"), "{}", waited.err);
}

#[test]
fn a_transaction_marker_is_not_an_unread_record() {
    let broker = Broker::start();
    done(&broker, "topics create t -p 1");
    let load = "--topic t --num-records 3 --record-size 10 --throughput -1 --transactional-id x";
    done(&broker, &format!("kafka-producer-perf-test {load} --bootstrap-server {}", broker.bootstrap()));
    // Commit the offset after the last record, as a transactional consumer does.
    commit(&broker, 3);
    let reported = lag(&broker);
    assert_eq!(
        (&reported["lag"], &reported["lag_ms"], &reported["condition"]),
        (&1.into(), &0.into(), &"ok".into()),
        "{reported}"
    );
    commit(&broker, 2);
    assert_eq!(lag(&broker)["min_unread"], 2);
}

#[test]
fn the_preview_of_skipping_a_record_does_not_count_the_marker_before_it() {
    let broker = Broker::start();
    done(&broker, "topics create t -p 1");
    let load = "--topic t --num-records 3 --record-size 10 --throughput -1 --transactional-id x";
    done(&broker, &format!("kafka-producer-perf-test {load} --bootstrap-server {}", broker.bootstrap()));
    assert!(wait_until(
        || run(&broker, "groups reset-offsets g --topic t --to-latest --create --export").out == "t,0,4\n"
    ));
    TestClient::connect(&broker.bootstrap()).produce("t", 0, batch_of(b"bad", TimestampMs::now()));
    let preview = || run(&broker, "groups reset-offsets g --topic t:0 --to-offset 5").out;

    commit(&broker, 3);
    assert!(preview().contains("would skip 1 record in 1 partition"), "{}", preview());
    assert!(preview().contains("leaves out 1 offset of transaction markers"), "{}", preview());

    // A record before the marker is skipped too.
    commit(&broker, 2);
    assert!(!preview().contains("would skip 1 record"), "{}", preview());
}

#[test]
fn a_timestamp_in_the_future_gives_no_lag_in_time() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    assert_eq!(client.produce("t", 0, batch_of(b"x", TimestampMs::now() + 1_800_000)).error_code, 0);
    commit(&broker, 0);
    assert_eq!(lag(&broker)["lag_ms"], Value::Null);
    assert_ne!(run(&broker, "lag g --max-time 20s").code, 0);
}

#[test]
fn lag_of_a_topic_lists_the_groups_that_read_it() {
    let broker = Broker::start();
    for (group, topic) in [("g", "t"), ("h", "u")] {
        done(&broker, &format!("topics create {topic} -p 1"));
        done(&broker, &format!("groups reset-offsets {group} --topic {topic} --to-earliest --create --execute"));
    }
    done(&broker, "groups reset-offsets h --topic t --to-earliest --create --execute");
    let rows = |topic: &str| done(&broker, &format!("lag --topic {topic} -o csv --columns group,topic --no-headers"));
    assert_eq!([rows("t"), rows("u")], ["g,t\nh,t\n", "h,u\n"]);
    assert_eq!(run(&broker, "lag --topic missing").code, run(&broker, "topics describe missing").code);
}

#[test]
fn health_and_wait_agree_on_time_limits_services_jobs_and_ignored_groups() {
    let broker = Broker::start();
    done(&broker, "topics create t -p 1");
    produce_records(&broker, 0, 10);
    done(&broker, "groups reset-offsets g --topic t --to-earliest --create --execute");
    let file = tempfile::NamedTempFile::new().unwrap();
    let outcome = |properties: &str| {
        std::fs::write(file.path(), properties).unwrap();
        let with_file = |words: &str| run(&broker, &format!("{words} --command-config {}", file.path().display()));
        let health = with_file("health --disk 100");
        // A command stays on one line, and names the file.
        let fits = |line: &str| line.chars().count() <= 80 || line.contains("logbus ");
        assert!(health.out.lines().all(fits), "{}", health.out);
        // `wait` has the default limits, which the test machine's disk may exceed.
        let waited = with_file("wait --until healthy --timeout 3s");
        assert_eq!(waited.err.contains("group g"), health.code != 0, "{properties}: {}", waited.err);
        health
    };
    assert_eq!(outcome("logbus.lag.max.time=1ms,g=1h").code, 0);
    let late = outcome("logbus.lag.max.time=1h,g=1ms");
    assert!(late.code == 5 && late.out.starts_with("1 finding:\nFAIL  group g is stopped"), "{}", late.out);
    let inactive = outcome("");
    assert!(inactive.code == 0 && inactive.out.contains("1 group inactive"), "{}", inactive.out);
    let undeclared = outcome("logbus.lag.max.time=1ms");
    assert!(undeclared.code == 0 && undeclared.out.contains("logbus groups declare g --job"), "{}", undeclared.out);
    assert_eq!(outcome("logbus.lag.max.time=1ms\nlogbus.groups.services=g").code, 5);
    assert_eq!(outcome("logbus.lag.max.time=g=1ms\nlogbus.groups.jobs=g").code, 0);
    let absent = outcome("logbus.groups.services=ghost");
    assert!(absent.code == 0 && absent.out.contains("WARN  ghost is declared a service"), "{}", absent.out);
    let ignored = outcome("logbus.lag.max.time=g=1ms\nlogbus.groups.ignore=g*");
    assert!(ignored.code == 0 && ignored.out.contains("1 group ignored"), "{}", ignored.out);
    done(&broker, "groups reset-offsets g2 --topic t --to-latest --create --execute");
    done(&broker, "groups delete-offsets g --topic t --execute");
    let bare = outcome("logbus.groups.services=g*");
    assert!(bare.out.contains("WARN  g is declared a service"), "{}", bare.out);
    assert!(bare.code == 4 && bare.err.contains("but has neither offsets nor a subscription"), "{}", bare.err);
}

#[test]
fn abandoned_groups_pass_and_a_recent_one_has_the_same_verdict_alone_and_among_many() {
    const HOUR_MS: i64 = 3_600_000;
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    for (topic, age_ms) in [("old", 48 * HOUR_MS), ("t", HOUR_MS)] {
        client.create(topic, 1, &[]);
        assert_eq!(client.produce(topic, 0, batch_of(b"x", TimestampMs::now() + -age_ms)).error_code, 0);
    }
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let cluster = Cluster::new(ClientConfig::new(vec![broker.bootstrap()]));
        for number in 0..11 {
            cluster.commit_offsets(&format!("old-{number}"), &[(("old".to_owned(), 0), 0)]).await.unwrap();
        }
    });
    assert!(done(&broker, "health --disk 100 --p99 1h").contains("11 groups inactive"));

    commit(&broker, 0);
    assert!(done(&broker, "health --disk 100 --p99 1h").contains("logbus groups declare g --job"));
    let all: Value = serde_json::from_str(&done(&broker, "lag -o json")).unwrap();
    let among_many = all["data"].as_array().unwrap().iter().find(|row| row["group"] == "g").unwrap();
    assert_eq!(among_many["condition"], lag(&broker)["condition"]);
}

#[test]
fn no_gate_passes_a_running_group_that_has_no_verdict_yet() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    let mut member = ShareMember::join(&broker.bootstrap(), "m");
    assert!(wait_until(|| member.try_fetch(1).is_empty() && lag(&broker)["lag"] == 0));
    // A timestamp in the future does not show how long the record has waited.
    assert_eq!(client.produce("t", 0, batch_of(b"x", TimestampMs::now() + 1_800_000)).error_code, 0);
    let gates = [
        ("health --strict --disk 100", 4, "not known yet"),
        ("wait --until healthy --timeout 9s", 5, "group g is not known yet"),
        ("wait --until lag-below=0 g --timeout 1s", 5, "1 record behind"),
        ("runbook consumer-lag g", 5, ""),
    ];
    let broker = &broker;
    let results = std::thread::scope(|scope| {
        gates.map(|(words, ..)| scope.spawn(move || run(broker, words))).map(|gate| gate.join().unwrap())
    });
    for ((words, code, reason), ran) in gates.iter().zip(results) {
        assert!(ran.code == *code && ran.err.contains(reason), "{words}: {}\n{}{}", ran.code, ran.out, ran.err);
    }
}
