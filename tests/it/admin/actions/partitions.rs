//! Elections, drains and throttles, through the daemon that a broker embeds.

use serde_json::json;

use super::{Console, assert_says};
use crate::support::harness::{logbus, run_with_stdin, wait_until};
use crate::support::local_cluster::LocalCluster;

fn start() -> (LocalCluster, Console) {
    let cluster = LocalCluster::start(3, &[]);
    let url = cluster.status()[0]["admin"].as_str().unwrap().to_owned();
    cluster.tool("topics create orders --assignment 3:1");
    cluster.leader("orders", 0);
    (cluster, Console::new(url.trim_start_matches("http://"), "local"))
}

fn replicas(cluster: &LocalCluster) -> Vec<i32> {
    cluster.metadata().unwrap().topics["orders"].partitions[0].replicas.clone()
}

fn is_throttled(cluster: &LocalCluster) -> bool {
    !cluster.tool("brokers throttle").out.contains("No throttle is set")
}

#[test]
fn drains_a_broker_moves_the_replicas_back_and_elects_the_preferred_leader() {
    let (cluster, console) = start();
    let drain = json!({"type": "drain_broker", "broker": 3});
    let early = console.preview(&drain);
    cluster.tool("topics create late --assignment 3");
    cluster.leader("late", 0);
    assert!(wait_until(|| console.preview(&drain)["table"]["rows"].as_array().unwrap().len() == 2));
    console.assert_stale(&early, "the replicas of broker 3 changed");

    let preview = console.preview(&drain);
    assert_says(&preview, "lines", "throttled to 50MB/s");
    assert_eq!(replicas(&cluster), [3, 1]);
    let outcome = console.run(&preview);
    assert_says(&outcome, "lines", "Draining broker 3: 2 partitions");
    assert!(wait_until(|| !replicas(&cluster).contains(&3) && !is_throttled(&cluster)));

    console.apply(&outcome["undo"]);
    assert!(wait_until(|| replicas(&cluster) == [3, 1] && !is_throttled(&cluster)));

    let elect = json!({"type": "elect_leaders", "topic": "orders"});
    assert!(wait_until(|| console.preview(&elect)["token"].is_string()));
    assert_says(&console.preview(&json!({"type": "elect_leaders"})), "lines", "would get a new leader");
    assert_ne!(cluster.leader("orders", 0), 3);
    assert_says(&console.apply(&elect), "lines", "1 of 1 partition got a new leader");
    assert!(wait_until(|| cluster.leader("orders", 0) == 3 && console.preview(&elect)["token"].is_null()));
}

/// Waits until the page and the events say how the last plan has ended.
#[track_caller]
fn assert_ends(console: &Console, is_complete: bool, text: &str) {
    let end = || console.get("reassignments")["last_end"].take();
    assert!(wait_until(|| end()["text"].as_str().is_some_and(|end| end.starts_with(text))), "{}", end());
    assert_eq!(end()["is_complete"], is_complete);
    assert!(wait_until(|| console.get("events").to_string().contains(text)), "{}", console.get("events"));
}

#[test]
fn a_drain_cordons_its_broker_and_reports_its_end() {
    let (cluster, console) = start();
    let preview = console.preview(&json!({"type": "drain_broker", "broker": 3, "cordon": true}));
    assert_says(&preview, "lines", "Would cordon broker 3");

    let outcome = console.run(&preview);
    assert_says(&outcome, "lines", "Cordoned broker 3");
    assert_ends(&console, true, "the plan to drain broker 3 has finished: 1 partition moved");

    let is_placed_on_3 = || {
        let create = ["topics", "create", "new", "--replication-factor", "3", "--dry-run", "-b", cluster.bootstrap()];
        run_with_stdin(&mut logbus(create), "").code == 0
    };
    assert!(wait_until(|| !is_placed_on_3()));

    console.apply(&outcome["before_undo"]);
    assert!(wait_until(is_placed_on_3));
    console.apply(&outcome["undo"]);
    assert!(wait_until(|| replicas(&cluster) == [3, 1]));
}

#[test]
fn cancels_a_drain_and_removes_throttles() {
    let (cluster, console) = start();
    // At one byte per second, the drain cannot finish by itself.
    let records = format!("{}\n", "x".repeat(100_000)).repeat(50);
    assert_eq!(run_with_stdin(&mut logbus(["produce", "orders", "-b", cluster.bootstrap()]), &records).code, 0);
    let (cancel, clear) =
        (json!({"type": "cancel_reassignments", "topic": "orders"}), json!({"type": "clear_throttles"}));
    let idle = console.preview(&cancel);
    assert!(idle["token"].is_null() && idle["command"].as_str().unwrap().contains("--partition orders:0"));
    assert_eq!(console.preview(&clear)["token"], json!(null));

    let drain = json!({"type": "drain_broker", "broker": 3, "throttle": "1"});
    let outcome = console.apply(&drain);
    assert!(wait_until(|| console.preview(&clear)["token"].is_string()));
    assert_says(&console.preview(&clear), "warnings", "A reassignment is in progress");
    for blocked in [&drain, &outcome["undo"]] {
        let preview = console.preview(blocked);
        assert_eq!(preview["token"], json!(null));
        assert_says(&preview, "warnings", "already in progress");
    }
    assert_says(&console.apply(&cancel), "lines", "Cancelled the reassignment of orders-0");
    assert!(wait_until(|| replicas(&cluster).len() == 2 && replicas(&cluster).contains(&3) && !is_throttled(&cluster)));
    assert_ends(&console, false, "the plan to drain broker 3 has stopped");

    cluster.tool("brokers throttle --rate 1MB");
    let is_complete =
        || console.preview(&clear)["lines"][0] == "Would remove throttles from 1 topic and brokers 1,2,3.";
    assert!(wait_until(is_complete), "{}", console.preview(&clear));
    assert!(is_throttled(&cluster));
    console.apply(&clear);
    assert!(wait_until(|| !is_throttled(&cluster)));
}
