//! `logbus top` in a terminal: incidents, every action, and recording and replay.

use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::harness::{feed, logbus, ran, signal_term, wait_for_exit, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::terminal::Terminal;

/// The status line when all partitions are in sync, with and without other findings.
const ALL_IN_SYNC: &[&str] = &["✓ Healthy: all ", "✓ all "];

/// Starts a cluster with spare brokers for reassignments and without automatic leader rebalancing.
fn cluster() -> LocalCluster {
    let settings = [
        "auto.leader.rebalance.enable=false",
        "offsets.topic.replication.factor=2",
        "offsets.topic.num.partitions=3",
        "group.initial.rebalance.delay.ms=0",
    ];
    let cluster = LocalCluster::start(3, &settings);
    cluster.tool("topics create clicks --assignment 3:1,1:2,2:3");
    cluster.tool("topics create orders --assignment 3:1");
    produce(&cluster, "orders", &"an order\n".repeat(500));
    cluster
}

fn produce(cluster: &LocalCluster, topic: &str, lines: &str) {
    let sent = feed(&mut logbus(["produce", topic, "-b", cluster.bootstrap()]), lines);
    assert_eq!(sent.code, 0, "{}", sent.err);
}

/// Moves the cursor to a row of a tab.
fn choose(top: &Terminal, tab: &str, row: &str) {
    top.types(tab);
    let name = row.trim();
    top.types(&format!("/{name}"));
    top.press("Enter");
    top.shows(&format!("/{name} ─"));
    top.types("g");
    top.shows(&format!("▸{row}"));
}

/// Previews an action, checks the preview, and confirms it with the `yes` keys. Retries as a user would, because an
/// action can fail right after the controller or a coordinator has changed.
fn act(top: &Terminal, key: &str, would: &str, yes: &[&str], did: &str) {
    let has_closed = || {
        top.press("Enter");
        wait_until(|| !top.text().contains("press any key to close"))
    };
    let is_done = wait_until(|| {
        top.types("a");
        top.shows("─ Actions ─");
        top.types(key);
        if !top.shows_one_of(&[would, "press any key to close"]).contains(would) {
            assert!(has_closed());
            return false;
        }
        top.shows("command: logbus ");
        yes.iter().for_each(|key| top.press(key));
        if top.shows_one_of(&[did, "press any key to close"]).contains("press any key to close") {
            assert!(has_closed());
        }
        // The result appears in the last line.
        let mut news = String::new();
        let is_told = wait_until(|| {
            news = top.text().trim_end().lines().last().unwrap_or_default().to_owned();
            news.starts_with(" ✓ ") || news.starts_with(" ⚠ ")
        });
        assert!(is_told, "{}", top.text());
        news.contains(did)
    });
    assert!(is_done, "{did}:\n{}", top.text());
}

#[test]
fn top_shows_a_live_incident_and_runs_every_action() {
    let cluster = cluster();
    let files = tempfile::tempdir().unwrap();
    let (film, undo) = (files.path().join("incident.jsonl.zst"), files.path().join("undo"));
    let film = film.to_str().unwrap();
    let args = ["top", "--record", film, "-b", cluster.bootstrap()];
    let Some(top) = Terminal::run("top in a terminal", &args, &undo) else { return };
    top.shows_one_of(ALL_IN_SYNC);
    top.shows("● rec");

    // A broker is killed and restarted.
    cluster.done("kill 3");
    top.shows("broker 3 is fenced since");
    cluster.done("start");
    top.shows_one_of(ALL_IN_SYNC);
    top.types("8");
    top.shows("broker 3 joined");

    // Another broker hangs. The controller may fence it before top's next poll.
    cluster.done("pause 2");
    top.types("1");
    top.shows_one_of(&["broker 2 is unreachable since", "broker 2 is fenced since"]);
    cluster.done("resume 2");
    top.shows_one_of(ALL_IN_SYNC);

    // A consumer joins and leaves.
    let mut consumer =
        logbus(["consume", "orders", "--group", "billing", "--from-beginning", "-b", cluster.bootstrap()]);
    let mut consumer = consumer.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    top.types("4");
    // top misses a member that joins and leaves between two polls, so wait until it shows this one.
    let has_member = |row: &str| row.contains("billing") && row.contains(" Stable ");
    assert!(wait_until(|| top.text().lines().any(has_member)), "{}", top.text());
    assert!(wait_until(|| cluster.tool("groups describe billing").out.contains("500")), "nothing is committed");
    signal_term(consumer.id());
    assert!(wait_for_exit(&mut consumer).is_some());
    top.types("8");
    top.shows("group billing: 1 → 0 members");

    // Run every action. Broker 3 lost its leaderships and has not regained them.
    choose(&top, "2", "clicks");
    act(&top, "e", "would get a new leader", &["y"], "elected a new leader");
    choose(&top, "4", "billing");
    act(&top, "f", "would replay 500 records", &["y"], "reset group billing: replay");
    assert!(undo.read_dir().unwrap().count() > 0, "an undo file is written");
    act(&top, "d", "would delete group billing", &["y"], "deleted group billing");

    // A reassignment that never finishes, because replication is throttled to one byte per second.
    produce(&cluster, "orders", &format!("{}\n", "x".repeat(1000)).repeat(30_000));
    cluster.tool("wait --until in-sync");
    cluster.tool("brokers throttle --rate 1");
    choose(&top, "5", " 3");
    act(&top, "d", "throttled to 50MB/s", &["y"], "draining broker 3");
    top.types("6");
    top.shows("orders ");
    top.types("g");
    act(&top, "x", "keep the original replicas", &["y"], "cancelled ");
    top.shows("no reassignments in progress");
    act(&top, "t", "would remove throttles from", &["y"], "removed throttles from");

    // Drill down, then go back one level at a time.
    choose(&top, "2", "orders");
    top.press("Enter");
    top.shows("─ Topics › orders (1) ─");
    top.press("Enter");
    top.shows("─ Messages of orders-0");
    top.shows("xxx");
    top.press("Enter");
    top.shows("─ Messages › orders-0, offset ");
    for back in ["─ Messages of orders-0", "─ Topics › orders (1) ─", "/orders ─"] {
        top.press("Escape");
        top.shows(back);
    }
    top.shows("▸orders");

    // An irreversible action requires typing the name.
    top.types("ad");
    top.shows("would delete topic orders (1 partition, ");
    top.types("order");
    top.press("Enter");
    top.shows("to confirm: order▏");
    top.press("Escape");
    assert!(wait_until(|| !top.text().contains("to confirm:")));
    act(
        &top,
        "d",
        "would delete topic orders (1 partition, ",
        &["o", "r", "d", "e", "r", "s", "Enter"],
        "deleted topic orders",
    );

    top.types("q");
    // Quitting finishes the recording.
    let is_whole = || {
        let shown = ran(logbus(["top", "--replay", film, "--once"]).output().unwrap());
        shown.code == 0 && !shown.out.contains("truncated")
    };
    assert!(wait_until(is_whole), "{}", top.text());
    drop(top);
    replayed(film, &undo);
}

/// Checks that the recording replays without the cluster.
fn replayed(film: &str, undo: &std::path::Path) {
    let json = ran(logbus(["top", "--replay", film, "--once", "-o", "json"]).output().unwrap());
    assert_eq!(json.code, 0, "{}", json.err);
    let told: Value = serde_json::from_str(&json.out).unwrap();
    let events = told["data"]["events"].to_string();
    for words in ["broker 3 is fenced", "group billing: 1 → 0 members", "from top: deleted topic orders"] {
        assert!(events.contains(words), "{words}: {events}");
    }
    let Some(top) = Terminal::run("top in a terminal", &["top", "--replay", film], undo) else { return };
    top.shows("replay ×1 ");
    top.types(" ");
    top.shows("paused at ");
    top.types("8/3 is fenced");
    top.press("Enter");
    // Step through the events until the broker is fenced.
    let is_there = || {
        top.types("n");
        top.text().contains("broker 3 is fenced")
    };
    assert!(wait_until(is_there), "{}", top.text());
    top.types("5a");
    top.shows("this is a recording");
    top.types("q");
}

#[test]
fn recording_needs_no_terminal_and_finishes_cleanly() {
    let broker = crate::support::harness::Broker::start();
    let files = tempfile::tempdir().unwrap();
    let film = files.path().join("night");
    let record = || {
        let mut command = logbus(["top", "--interval", "250ms", "-b", &broker.bootstrap(), "--record"]);
        command.arg(&film).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        command
    };
    let mut recorder = record().spawn().unwrap();
    let replay = |more: &[&str]| -> Command {
        let mut command = logbus(["top", "--once", "--replay"]);
        command.arg(&film).args(more);
        command
    };
    // A recording can be replayed while it is being written, and is then reported as truncated.
    let mut shown = String::new();
    let is_kept = wait_until(|| {
        shown = ran(replay(&["-s", "brokers"]).output().unwrap()).out;
        shown.contains(&broker.bootstrap())
    });
    assert!(is_kept && shown.contains("the recording is truncated or damaged after "), "{shown}");
    signal_term(recorder.id());
    assert!(wait_for_exit(&mut recorder).is_some_and(|status| status.success()));
    let shown = ran(replay(&[]).output().unwrap());
    assert!(shown.code == 0 && !shown.out.contains("truncated"), "{}{}", shown.out, shown.err);

    let again = ran(record().output().unwrap());
    assert!(again.code == 1 && again.err.contains("recordings are never overwritten"), "{}", again.err);
    let beyond = ran(replay(&["--at", "1999-01-01"]).output().unwrap());
    assert!(beyond.code == 2 && beyond.err.contains("the recording covers "), "{}", beyond.err);
}
