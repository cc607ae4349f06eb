//! Reassigning chosen partitions, and changing the replication factor.

use serde_json::{Value, json};

use super::{Console, assert_says, paste};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{command_result, logbus, run_with_stdin, wait_until};
use crate::support::node::NodeBuilder;
use crate::support::node_cluster::NodeCluster;

/// Brokers 0 and 1 on rack a and broker 2 on rack b, with a daemon. Topic `t` has three partitions on broker 0.
struct Racks {
    console: Console,
    daemon: AdminDaemon,
    cluster: NodeCluster,
}

impl Racks {
    fn start() -> Racks {
        let protocols = "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT";
        let cluster = NodeCluster::of([
            NodeBuilder::combined(0).properties("broker.rack=a").properties(protocols),
            NodeBuilder::broker(1).properties("broker.rack=a").properties(protocols),
            NodeBuilder::broker(2).properties("broker.rack=b").properties(protocols),
        ]);
        let daemon = AdminDaemon::start(&["--name", "prod", "-b", cluster.address(0)]);
        let racks = Racks { console: Console::new(daemon.authority(), "prod"), daemon, cluster };

        racks.tool("topics create t --assignment 0,0,0");
        let mut produce = logbus(["produce", "t", "-p", "0", "-b", racks.cluster.address(0)]);
        assert_eq!(run_with_stdin(&mut produce, "a\nb\n").code, 0);
        racks
    }

    #[track_caller]
    fn tool(&self, line: &str) -> String {
        let result = command_result(logbus(line.split(' ')).args(["-b", self.cluster.address(0)]).output().unwrap());
        assert_eq!(result.code, 0, "{line}: {result:?}");
        result.out
    }

    /// Waits until the partitions have these replicas, and no reassignment or throttle is left.
    #[track_caller]
    fn wait_for(&self, replicas: Value) {
        let current = || {
            let described: Value = serde_json::from_str(&self.tool("topics describe t -o json")).unwrap();
            Value::from_iter(
                described["data"][0]["partitions"].as_array().unwrap().iter().map(|p| p["replicas"].clone()),
            )
        };
        let is_idle = || self.console.preview(&json!({"type": "cancel_reassignments"}))["token"].is_null();
        let is_done =
            || current() == replicas && is_idle() && self.tool("brokers throttle").contains("No throttle is set");
        assert!(wait_until(is_done), "{}", current());
    }
}

fn factor(factor: i32) -> Value {
    json!({"type": "set_replication_factor", "topic": "t", "replication_factor": factor, "throttle": "20MB"})
}

fn reassign(partitions: &[i32], how: &str, brokers: &[i32]) -> Value {
    json!({"type": "reassign_partitions", "topic": "t", "partitions": partitions, how: brokers})
}

#[test]
fn a_new_replication_factor_uses_the_racks_and_warns_about_the_min_isr() {
    let racks = Racks::start();
    let console = &racks.console;
    assert_eq!(console.preview(&factor(1))["token"], json!(null));
    assert!(console.refusal(&factor(0), 400).contains("at least 1"));
    assert_says(&console.preview(&factor(4)), "warnings", "4 needed, 3 available");
    let preview = console.preview(&factor(2));
    assert_says(&preview, "lines", "throttled to 20MB/s");
    assert_eq!((&preview["warnings"], &preview["is_destructive"]), (&json!([]), &json!(false)));
    let undo = console.run(&preview)["undo"].clone();
    racks.wait_for(json!([[0, 2], [0, 2], [0, 2]]));

    paste(&console.preview(&factor(3)));
    racks.wait_for(json!([[0, 2, 1], [0, 2, 1], [0, 2, 1]]));
    racks.tool("configs set --topic t min.insync.replicas=2");
    assert_says(&console.preview(&factor(2)), "warnings", "min.insync.replicas=2 equals the new replication factor");
    for action in [&factor(1), &undo] {
        let preview = console.preview(action);
        assert_says(&preview, "warnings", "min.insync.replicas exceeds the replication factor");
        assert_eq!(preview["is_destructive"], true);
    }
    racks.tool("configs set --topic t min.insync.replicas=1");
    console.apply(&undo);
    racks.wait_for(json!([[0], [0], [0]]));
    racks.tool("topics delete t --yes");
    racks.tool("topics create t --assignment 0:1,0:1,0:1");
    assert_says(&console.preview(&undo), "warnings", "was deleted and created again after this undo file");
}

#[test]
fn reassigns_only_the_chosen_partitions_and_reports_a_broker_that_is_down() {
    let mut racks = Racks::start();
    let console = &racks.console;
    for (action, status, reason) in [
        (reassign(&[0], "replicas", &[1, 1]), 400, "broker 1 is listed twice"),
        (reassign(&[0], "onto", &[]), 400, "the list of brokers is empty"),
        (reassign(&[3], "onto", &[1]), 404, "t-3 does not exist"),
        (json!({"type": "reassign_partitions", "topic": "t"}), 400, "exactly one of"),
    ] {
        assert!(console.refusal(&action, status).contains(reason), "{action}");
    }
    let (exact, stale) = (console.preview(&reassign(&[0], "replicas", &[1, 0])), console.preview(&factor(2)));
    assert_says(&exact, "warnings", "would share a rack, although another rack has none: t-0");
    let undo = console.run(&exact)["undo"].clone();
    racks.wait_for(json!([[1, 0], [0], [0]]));
    console.assert_stale(&stale, "the replica assignment changed");
    assert!(console.refusal(&reassign(&[0], "onto", &[2]), 400).contains("2 replicas, which do not fit on 1 broker"));
    paste(&console.preview(&reassign(&[2], "onto", &[2])));
    racks.wait_for(json!([[1, 0], [0], [2]]));
    console.apply(&undo);
    racks.wait_for(json!([[0], [0], [2]]));

    let early = console.preview(&reassign(&[1], "replicas", &[2]));
    racks.cluster.nodes[2].stop();
    let console = &racks.console;
    assert!(wait_until(|| console.preview(&reassign(&[1], "replicas", &[2]))["token"].is_null()));
    console.assert_stale(&early, "broker 2 is not registered, or is fenced");
    let preview = console.preview(&reassign(&[2], "replicas", &[2, 0]));
    assert!(preview["token"].is_null());
    assert_says(&preview, "warnings", "no leader to copy from: t-2");

    let producers = racks.daemon.get("/api/clusters/prod/topics/t/producers").json();
    assert_says(&producers, "missing", "the producers of t-2 are unknown");
    assert_eq!((&producers["is_known"], &producers["rows"][0]["partitions"]), (&json!(false), &json!([0])));
    let message = console.refusal(&json!({"type": "delete_records", "topic": "t", "all": true}), 503);
    assert!(message.contains("t-2"), "{message}");
    let available = console.apply(&json!({"type": "delete_records", "topic": "t", "partitions": [0], "all": true}));
    assert_says(&available, "lines", "Deleted 2 records");
}
