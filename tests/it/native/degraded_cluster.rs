//! The native commands on a degraded cluster. They do what they can, report what they cannot, and do not wait for
//! responses that will never arrive.

use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::harness::{command_result, logbus, wait_until};
use crate::support::http::send_to;
use crate::support::local_cluster::LocalCluster;

/// A `--timeout` far longer than any command here should take: a command must return as soon as it has its result.
const LONG_TIMEOUT: Duration = Duration::from_secs(300);

#[test]
fn a_leaderless_quorum_is_reported_quickly_with_the_known_voters() {
    let cluster = LocalCluster::start(3, &[]);
    let led: Value = serde_json::from_str(&cluster.tool("quorum describe -o json").out).unwrap();
    assert!(led["data"]["leader_id"].as_i64().unwrap() > 0);
    let leader = cluster.controller();
    let left = if leader == 1 { 2 } else { 1 };
    let gone: Vec<String> = (1..=3).filter(|id| *id != left).map(|id| id.to_string()).collect();
    cluster.run_ok(&format!("kill {}", gone.join(" ")));

    let begun = Instant::now();
    let described = cluster.try_tool(&format!("quorum describe --timeout {}s", LONG_TIMEOUT.as_secs()));
    assert!(begun.elapsed() < LONG_TIMEOUT / 5, "{:?}", begun.elapsed());
    assert_eq!(described.code, 3, "{}{}", described.out, described.err);
    assert!(described.err.starts_with("error: cluster "), "{}", described.err);
    assert!(described.err.contains(" has no active controller\n"), "{}", described.err);
    assert!(described.err.contains("\nhint: at least 2 of 3 voters must run the same software "), "{}", described.err);
    assert!(described.err.contains(&format!("node {left} runs logbus")), "{}", described.err);
    assert_eq!(described.out.lines().count(), 4, "{}", described.out);

    let status = cluster.try_tool("migrate status");
    assert_ne!(status.code, 0);
    assert_eq!((status.out.matches("logbus").count(), status.out.matches("unknown").count()), (1, 2), "{status:?}");
    assert!(status.err.contains("Start the voters that are down"), "{status:?}");
}

#[test]
fn a_reset_waits_until_its_partitions_have_a_leader() {
    let cluster = LocalCluster::start(3, &["broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=500"]);
    cluster.tool("topics create any --partitions 1 --replication-factor 3");
    cluster.tool("groups reset-offsets readers --topic any --to-earliest --create --execute");
    // The group's coordinator is killed. It also holds the only replica of one partition.
    let described: Value = serde_json::from_str(&cluster.tool("groups describe readers -o json").out).unwrap();
    let down = described["data"][0]["coordinator"].as_i64().unwrap();
    let other = (1..=3).find(|id| *id != down).unwrap();
    cluster.tool(&format!("topics create clicks --assignment {other},{down}"));
    cluster.wait_until_in_sync();
    cluster.run_ok(&format!("kill {down}"));

    // Another coordinator takes over.
    cluster.tool("groups reset-offsets readers --topic clicks:0 --to-earliest --execute --timeout 300s");
    let reset = "groups reset-offsets readers --topic clicks --to-earliest --create --execute";
    let leaderless = cluster.try_tool(&format!("{reset} --timeout 2s"));
    assert_eq!(leaderless.code, 3, "{}{}", leaderless.out, leaderless.err);
    assert!(
        leaderless.err.starts_with("error: The partitions \"clicks-1\" have no leader\nhint: "),
        "{}",
        leaderless.err
    );

    let node = cluster.status().into_iter().find(|node| node["id"] == other).unwrap();
    let admin = node["admin"].as_str().unwrap().to_owned();
    let path = format!(
        "/v3/clusters/{}/consumer-groups/readers/offsets:reset",
        cluster.metadata().unwrap().cluster_id.unwrap()
    );
    let first_response = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| cluster.try_tool(&format!("{reset} --timeout {}s", LONG_TIMEOUT.as_secs())));
        let over_rest = scope.spawn(|| {
            let body = r#"{"topic":"clicks","to_earliest":true}"#;
            // The daemon's own timeout may be shorter than the restart takes on a busy machine.
            let mut attempts = std::iter::repeat_with(|| send_to(&admin, "POST", &path, body, "").unwrap());
            let first = attempts.next().unwrap();
            first_response.store(true, Ordering::Relaxed);
            std::iter::once(first)
                .chain(attempts.take(10))
                .map(|response| response.status)
                .find(|status| *status != 503)
        });
        std::thread::sleep(Duration::from_secs(2));
        assert!(!waiting.is_finished(), "the partition has no leader yet");
        assert!(!first_response.load(Ordering::Relaxed), "REST waits for the election too");
        cluster.run_ok("start");
        let moved = waiting.join().unwrap();
        assert_eq!(moved.code, 0, "{}{}", moved.out, moved.err);
        assert_eq!(over_rest.join().unwrap(), Some(200));
    });
}

#[test]
#[ignore = "slow: make test-full"]
fn live_brokers_are_throttled_while_one_hangs() {
    // The hanging broker stays unfenced for the whole test.
    let cluster = LocalCluster::start(3, &["broker.session.timeout.ms=300000"]);
    cluster.tool("topics create clicks --partitions 1 --replication-factor 3");
    let down = (1..=3).find(|id| *id != cluster.controller()).unwrap();
    let live: Vec<String> = (1..=3).filter(|id| *id != down).map(|id| id.to_string()).collect();
    let live = live.join(",");
    cluster.run_ok(&format!("pause {down}"));
    let throttle = |words: &str| cluster.try_tool(&format!("brokers throttle --timeout 3s {words}"));

    let throttled = throttle("--rate 50MB");
    assert_eq!(throttled.code, 4, "{}{}", throttled.out, throttled.err);
    assert!(throttled.out.starts_with("throttled replication of "), "{}", throttled.out);
    assert!(throttled.out.ends_with(&format!(" to 50000000 B/s on brokers {live}\n")), "{}", throttled.out);
    let expected = format!("error: broker {down} was not throttled: no response to ");
    assert!(throttled.err.starts_with(&expected), "{}", throttled.err);
    let target = format!("--broker {down} -b {}\n", cluster.bootstrap());
    assert!(throttled.err.ends_with(&format!("brokers throttle --rate 50000000 {target}")), "{}", throttled.err);
    let one = throttle("--rate 50MB --topic clicks");
    assert!(one.err.ends_with(&format!(" --rate 50000000 --topic clicks {target}")), "{}", one.err);

    let shown = throttle("");
    assert_eq!((shown.code, shown.out.matches("50,000,000").count()), (4, 2), "{}{}", shown.out, shown.err);
    let released = throttle("--clear");
    assert_eq!(released.code, 4, "{}", released.err);
    assert!(released.out.starts_with("removed throttles from "), "{}", released.out);
    assert!(released.out.ends_with(&format!(" and brokers {live}\n")), "{}", released.out);
    // If the only named broker is unreachable, nothing is changed.
    assert_eq!(throttle(&format!("--rate 50MB --broker {down}")).code, 3);
}

#[test]
#[ignore = "slow: make test-full"]
fn kafka_tools_wait_for_a_frozen_broker_although_it_is_fenced() {
    let cluster = LocalCluster::start(3, &[]);
    let frozen = if cluster.controller() == 3 { 2 } else { 3 };
    let bootstrap = cluster.bootstrap().split(',').next().unwrap();
    cluster.run_ok(&format!("pause {frozen}"));

    let lines =
        ["kafka-transactions list", "kafka-log-dirs --describe", "kafka-configs --describe --entity-type brokers"];
    let running = lines.map(|line| {
        let (tool, words) = line.split_once(' ').unwrap();
        let mut command = logbus([tool, "--bootstrap-server", bootstrap]);
        command.args(words.split(' ')).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    });

    let list_brokers = || logbus(["brokers", "list", "-b", bootstrap]).output().unwrap().stdout;
    assert!(wait_until(|| String::from_utf8_lossy(&list_brokers()).contains("fenced")));
    // The tools check once a second whether the broker is fenced.
    std::thread::sleep(Duration::from_secs(3));
    cluster.run_ok(&format!("resume {frozen}"));

    for (line, child) in lines.iter().zip(running) {
        let result = command_result(child.wait_with_output().unwrap());
        assert_eq!(result.code, 0, "{line}: {result:?}");
    }
}
