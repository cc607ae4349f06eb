//! `logbus top` in a terminal: incidents, every action, and recording and replay.

use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::support::harness::{command_result, logbus, run_with_stdin, signal_term, wait_for_exit, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::terminal::Terminal;

/// The status line when all partitions are in sync, with and without other findings.
const ALL_IN_SYNC: &[&str] = &["✓ Healthy: all ", "✓ all ", "% full   all ", "%   all "];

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
    let sent = run_with_stdin(&mut logbus(["produce", topic, "-b", cluster.bootstrap()]), lines);
    assert_eq!(sent.code, 0, "{}", sent.err);
}

/// Moves the cursor to a row of a tab.
fn select_row(top: &Terminal, tab: &str, row: &str) {
    top.type_text(tab);
    let name = row.trim();
    top.type_text(&format!("/{name}"));
    top.press("Enter");
    top.wait_for_text(&format!("/{name} ─"));
    top.type_text("g");
    top.wait_for_text(&format!("▸{row}"));
}

/// Previews an action, checks the preview, and confirms it with the `yes` keys. Retries as a user would, because an
/// action can fail right after the controller or a coordinator has changed.
fn run_action(top: &Terminal, key: &str, preview: &str, yes: &[&str], result: &str) {
    let has_closed = || {
        top.press("Enter");
        wait_until(|| !top.text().contains("press any key to close"))
    };
    let is_done = wait_until(|| {
        top.type_text("a");
        top.wait_for_text("─ Actions ─");
        top.type_text(key);
        if !top.wait_for_any_text(&[preview, "press any key to close"]).contains(preview) {
            assert!(has_closed());
            return false;
        }
        top.wait_for_text("command: logbus ");
        yes.iter().for_each(|key| top.press(key));
        top.wait_for_change();
        if top.wait_for_any_text(&[result, "press any key to close"]).contains("press any key to close") {
            assert!(has_closed());
        }
        // The result appears in the last line.
        let mut status_line = String::new();
        let has_result = wait_until(|| {
            status_line = top.text().trim_end().lines().last().unwrap_or_default().to_owned();
            status_line.starts_with(" ✓ ") || status_line.starts_with(" ⚠ ")
        });
        assert!(has_result, "{}", top.text());
        status_line.contains(result)
    });
    assert!(is_done, "{result}:\n{}", top.text());
}

#[test]
fn top_shows_a_live_incident_and_runs_every_action() {
    let cluster = cluster();
    let files = tempfile::tempdir().unwrap();
    let (recording, undo) = (files.path().join("incident.jsonl.zst"), files.path().join("undo"));
    let recording = recording.to_str().unwrap();
    let args = ["top", "--record", recording, "-b", cluster.bootstrap()];
    let Some(top) = Terminal::run("top in a terminal", &args, &undo) else { return };
    top.wait_for_any_text(ALL_IN_SYNC);
    top.wait_for_text("● rec");

    // A broker is killed and restarted.
    cluster.run_ok("kill 3");
    top.wait_for_text("broker 3 is fenced since");
    cluster.run_ok("start");
    top.wait_for_any_text(ALL_IN_SYNC);
    top.type_text("8");
    top.wait_for_text("broker 3 joined");

    // Another broker hangs. The controller may fence it before top's next poll.
    cluster.run_ok("pause 2");
    top.type_text("1");
    top.wait_for_any_text(&["broker 2 is unreachable since", "broker 2 is fenced since"]);
    cluster.run_ok("resume 2");
    top.wait_for_any_text(ALL_IN_SYNC);

    // A consumer joins and leaves.
    let mut consumer =
        logbus(["consume", "orders", "--group", "billing", "--from-beginning", "-b", cluster.bootstrap()]);
    let mut consumer = consumer.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    top.type_text("4");
    // top misses a member that joins and leaves between two polls, so wait until it shows this one.
    let has_member = |row: &str| row.contains("billing") && row.contains(" Stable ");
    assert!(wait_until(|| top.text().lines().any(has_member)), "{}", top.text());
    assert!(wait_until(|| cluster.tool("groups describe billing").out.contains("500")), "nothing is committed");
    signal_term(consumer.id());
    assert!(wait_for_exit(&mut consumer).is_some());
    top.type_text("8");
    top.wait_for_text("group billing: 1 → 0 members");

    // Run every action. Broker 3 lost its leaderships and has not regained them.
    select_row(&top, "2", "clicks");
    run_action(&top, "e", "would get a new leader", &["y"], "got a new leader");
    select_row(&top, "4", "billing");
    run_action(&top, "f", "would replay 500 records", &["y"], "reset group billing: replay");
    assert!(undo.read_dir().unwrap().count() > 0, "an undo file is written");
    run_action(&top, "d", "would delete group billing", &["y"], "deleted group billing");

    // A reassignment that never finishes, because replication is throttled to one byte per second.
    produce(&cluster, "orders", &format!("{}\n", "x".repeat(1000)).repeat(30_000));
    cluster.tool("wait --until in-sync");
    cluster.tool("brokers throttle --rate 1");
    select_row(&top, "5", " 3");
    run_action(&top, "d", "throttled to 1B/s", &["y"], "draining broker 3");
    top.type_text("6");
    top.wait_for_text("orders ");
    top.type_text("g");
    run_action(&top, "x", "keep their original replicas", &["y"], "cancelled ");
    top.wait_for_text("no reassignments in progress");
    run_action(&top, "t", "would remove throttles from", &["y"], "removed throttles from");

    // Drill down, then go back one level at a time.
    select_row(&top, "2", "orders");
    top.press("Enter");
    top.wait_for_text("─ Topics › orders (1) ─");
    top.press("Enter");
    top.wait_for_text("─ Messages of orders-0");
    top.wait_for_text("xxx");
    top.press("Enter");
    top.wait_for_text("─ Messages › orders-0, offset ");
    for back in ["─ Messages of orders-0", "─ Topics › orders (1) ─", "/orders ─"] {
        top.press("Escape");
        top.wait_for_text(back);
    }
    top.wait_for_text("▸orders");

    // An irreversible action requires typing the name.
    top.type_text("ad");
    top.wait_for_text("would delete topic orders (1 partition, ");
    top.type_text("order");
    top.press("Enter");
    top.wait_for_text("to confirm: order▏");
    top.press("Escape");
    assert!(wait_until(|| !top.text().contains("to confirm:")));
    run_action(
        &top,
        "d",
        "would delete topic orders (1 partition, ",
        &["o", "r", "d", "e", "r", "s", "Enter"],
        "deleted topic orders",
    );

    top.type_text("q");
    // Quitting finishes the recording.
    let is_complete = || {
        let shown = command_result(logbus(["top", "--replay", recording, "--once"]).output().unwrap());
        shown.code == 0 && !shown.out.contains("truncated")
    };
    assert!(wait_until(is_complete), "{}", top.text());
    drop(top);
    check_replay(recording, &undo);
}

/// Checks that the recording replays without the cluster.
fn check_replay(recording: &str, undo: &std::path::Path) {
    let json = command_result(logbus(["top", "--replay", recording, "--once", "-o", "json"]).output().unwrap());
    assert_eq!(json.code, 0, "{}", json.err);
    let document: Value = serde_json::from_str(&json.out).unwrap();
    let events = document["data"]["events"].to_string();
    for words in ["broker 3 is fenced", "group billing: 1 → 0 members", "from top: deleted topic orders"] {
        assert!(events.contains(words), "{words}: {events}");
    }
    let Some(top) = Terminal::run("top in a terminal", &["top", "--replay", recording], undo) else { return };
    top.wait_for_text("replay ×1 ");
    top.type_text(" ");
    top.wait_for_text("paused at ");
    top.type_text("8/3 is fenced");
    top.press("Enter");
    // Step through the events until the broker is fenced.
    let is_there = || {
        top.type_text("n");
        top.text().contains("broker 3 is fenced")
    };
    assert!(wait_until(is_there), "{}", top.text());
    top.type_text("5a");
    top.wait_for_text("this is a recording");
    top.type_text("q");
}

#[test]
fn recording_needs_no_terminal_and_finishes_cleanly() {
    let broker = crate::support::harness::Broker::start();
    let files = tempfile::tempdir().unwrap();
    let recording = files.path().join("night");
    let record = || {
        let mut command = logbus(["top", "--interval", "250ms", "-b", &broker.bootstrap(), "--record"]);
        command.arg(&recording).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        command
    };
    let mut recorder = record().spawn().unwrap();
    let replay = |more: &[&str]| -> Command {
        let mut command = logbus(["top", "--once", "--replay"]);
        command.arg(&recording).args(more);
        command
    };
    // A recording can be replayed while it is being written, and is then reported as truncated.
    let mut shown = String::new();
    let is_kept = wait_until(|| {
        shown = command_result(replay(&["-s", "brokers"]).output().unwrap()).out;
        shown.contains(&broker.bootstrap())
    });
    assert!(is_kept && shown.contains("the recording is truncated or damaged after "), "{shown}");
    signal_term(recorder.id());
    assert!(wait_for_exit(&mut recorder).is_some_and(|status| status.success()));
    let shown = command_result(replay(&[]).output().unwrap());
    assert!(shown.code == 0 && !shown.out.contains("truncated"), "{}{}", shown.out, shown.err);

    let again = command_result(record().output().unwrap());
    assert!(again.code == 1 && again.err.contains("recordings are never overwritten"), "{}", again.err);
    let beyond = command_result(replay(&["--at", "1999-01-01"]).output().unwrap());
    assert!(beyond.code == 2 && beyond.err.contains("the recording covers "), "{}", beyond.err);
}

#[test]
fn a_single_frame_waits_for_a_paused_broker_as_long_as_the_timeout_allows() {
    let broker = crate::support::harness::Broker::with(&["broker.session.timeout.ms=60000"]);
    let signal = |signal| kill_process(Pid::from_raw(broker.pid() as i32).unwrap(), signal).unwrap();
    signal(Signal::STOP);
    let mut top = logbus(["top", "--once", "--timeout", "60s", "-b", &broker.bootstrap()]);
    let top = top.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The live view gives up on its only broker sooner.
    std::thread::sleep(std::time::Duration::from_secs(4));
    signal(Signal::CONT);
    let shown = command_result(top.wait_with_output().unwrap());
    assert!(shown.code == 0 && !shown.out.contains("unreachable"), "{shown:?}");
}

/// Format 21 adds the survey to a recording. In this one, broker 1 has just restarted.
#[test]
fn a_recording_of_format_21_replays_the_findings_of_its_survey() {
    let recording = crate::support::harness::repository().join("tests/data/fixtures/recordings/format-21.jsonl.zst");
    let frame = command_result(logbus(["top", "--once", "--replay"]).arg(recording).output().unwrap());
    assert!(frame.out.contains("broker 1 does not lead 3 of its 3 preferred partitions"), "{frame:?}");
}

/// Format 31 adds the fixes and starts of findings, the content of disks, and more evidence about groups.
#[test]
fn a_recording_of_format_31_replays_its_findings_with_their_fixes() {
    let recording = crate::support::harness::repository().join("tests/data/fixtures/recordings/format-31.jsonl.zst");
    let frame = command_result(logbus(["top", "--once", "--replay"]).arg(recording).output().unwrap());
    assert!(frame.out.contains("logbus configs set --topic _schemas cleanup.policy=compact"), "{frame:?}");
}

#[test]
fn top_creates_a_topic_edits_its_config_and_undoes_both() {
    let cluster = LocalCluster::start(1, &[]);
    let undo = tempfile::tempdir().unwrap();
    let Some(top) = Terminal::run("changes from top", &["top", "-b", cluster.bootstrap()], undo.path()) else { return };
    let answer = |question: &str, text: &str| {
        top.wait_for_text(question);
        top.type_text(text);
        top.press("Enter");
    };
    let confirm = |previewed: &str| {
        assert!(top.wait_for_text("press y to confirm").contains(previewed), "{}", top.text());
        top.type_text("y");
        top.wait_for_text("press any key to close");
    };

    top.wait_for_text("Brokers (1)");
    top.type_text("n");
    answer("name:", "orders");
    answer("partitions:", "2");
    answer("replication factor:", "1");
    confirm("logbus topics create orders");
    top.press("Enter");

    select_row(&top, "2", "orders");
    top.type_text("e/segment.ms");
    top.press("Enter");
    top.wait_for_text("▸segment.ms");
    top.press("Enter");
    answer("value:", "2h");
    confirm("segment.ms");
    assert!(cluster.tool("configs describe --topic orders -o json").out.contains("7200000"));

    top.type_text("u");
    confirm("undo change 2");
    assert!(!cluster.tool("configs describe --topic orders -o json").out.contains("7200000"));

    top.type_text("u");
    confirm("undo change 1");
    assert!(wait_until(|| !cluster.tool("topics list").out.contains("orders")));

    cluster.tool("topics create old -p 1");
    produce(&cluster, "old", "a record\n");
    top.press("Enter");
    top.type_text("1");
    select_row(&top, "2", "old");
    top.type_text("ad");
    answer("type old and press Enter", "old");
    top.wait_for_change();
    top.wait_for_text("deleted topic old");
    top.type_text("u");
    top.wait_for_text("the last change cannot be undone: deleted");

    top.type_text("u");
    top.wait_for_text("there is no change from this top to undo");
}
