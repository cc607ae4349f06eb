//! The records in `logbus top`: following a topic, jumping to a time, copying, saving and skipping, and a profile's marks.

use std::path::Path;

use serde_json::Value;

use crate::support::harness::{Broker, command_result, logbus, run_with_stdin, wait_until};
use crate::support::terminal::Terminal;

fn produce(broker: &Broker, options: &[&str], lines: &str) {
    let sent = run_with_stdin(logbus(["produce", "orders", "-b", &broker.bootstrap()]).args(options), lines);
    assert_eq!(sent.code, 0, "{}", sent.err);
}

/// Starts `top` in `home`, on a red profile with a mask, and selects the topic `orders`.
fn top_on_orders(broker: &Broker, home: &Path, options: &[&str]) -> Option<Terminal> {
    let command = |words: &[&str]| {
        let mut command = logbus(words);
        command.env("XDG_CONFIG_HOME", home).current_dir(home);
        command
    };
    let address = broker.bootstrap();
    for words in [
        &["profiles", "create", "prod", "-b", &address, "--color", "red", "--mask", "pin"][..],
        &["topics", "create", "orders", "-C", "prod"],
    ] {
        let ran = command_result(command(words).output().unwrap());
        assert_eq!(ran.code, 0, "{}", ran.err);
    }
    let top = Terminal::of("records in top", command(&["top", "-C", "prod", "-s", "topics"]).args(options))?;
    top.wait_for_text("▸orders");
    Some(top)
}

/// Follows the topic, and waits until the follower has its start position.
fn follow(top: &Terminal, keys: &str) {
    top.type_text(keys);
    top.wait_for_text("read 0 new records");
}

#[test]
fn follows_a_topic_with_a_pause_and_a_filter_and_reports_what_it_skips() {
    let (broker, home) = (Broker::start(), tempfile::tempdir().unwrap());
    let Some(top) = top_on_orders(&broker, home.path(), &[]) else { return };
    follow(&top, "t");
    produce(&broker, &[], "{\"id\":\"first\",\"pin\":\"secret\"}\n");
    assert!(!top.wait_for_text("first").contains("secret"));

    top.type_text(" ");
    top.wait_for_text("orders, paused (1)");
    produce(&broker, &[], "{\"id\":\"second\"}\n");
    assert!(!top.text().contains("second"));
    top.type_text(" ");
    top.wait_for_text("second");

    // One batch, so that all of it arrives between two reads.
    produce(&broker, &["--linger", "10s", "--batch-size", "1MB"], &"1\n".repeat(50_000));
    top.wait_for_text("read 2,002 new records, and skipped 48,000 to keep up");
    top.wait_for_text("orders, live (500)");
    top.wait_for_text("▸0   50001 ");

    top.type_text("/wanted");
    top.press("Enter");
    follow(&top, "");
    produce(&broker, &[], "{\"id\":\"other\"}\n{\"id\":\"wanted 1\"}\n");
    top.wait_for_text("wanted 1");
    top.wait_for_text("orders, live (1)");
}

#[test]
fn jumps_to_a_time_and_copies_and_saves_a_whole_record_with_its_mask() {
    let (broker, home) = (Broker::start(), tempfile::tempdir().unwrap());
    let Some(top) = top_on_orders(&broker, home.path(), &[]) else { return };
    let now = logbus_model::TimestampMs::now().0;
    let record = |hours_ago: i64, text: String| {
        let value = serde_json::json!({"text": text, "pin": "secret"}).to_string();
        let headers = [serde_json::json!({"name": "pin", "value": "secret"})];
        serde_json::json!({"timestamp": now - hours_ago * 3_600_000, "value": value, "headers": headers}).to_string()
    };
    let lines =
        [record(5, "old".into()), record(2, "\u{1b}]0;title\u{7}\u{9b}2J".into()), record(1, "x".repeat(200_000))];
    produce(&broker, &["--input-format", "json"], &lines.join("\n"));

    top.type_text("mo-3h");
    top.press("Enter");
    top.wait_for_text("2 found in 2 records");
    top.type_text("C");
    top.wait_for_text("copied offset 1 as JSON");
    assert!(wait_until(|| top.clipboard().contains("\"offset\":1,")), "{}", top.clipboard());
    assert!(!top.clipboard().contains("secret") && !top.clipboard().contains(char::is_control), "{}", top.clipboard());

    top.type_text("jC");
    top.wait_for_text("too much for the clipboard");
    top.type_text("w");
    top.wait_for_text("saved orders-0-2.json");
    let saved = std::fs::read_to_string(home.path().join("orders-0-2.json")).unwrap();
    assert!(saved.contains(&"x".repeat(200_000)) && !saved.contains("secret"));
    assert_eq!(serde_json::from_str::<Value>(&saved).unwrap()["offset"], 2);
    top.type_text("w");
    top.wait_for_text("orders-0-2.json already exists");
}

#[test]
fn reports_an_offset_or_a_time_beyond_the_end() {
    let (broker, home) = (Broker::start(), tempfile::tempdir().unwrap());
    let Some(top) = top_on_orders(&broker, home.path(), &[]) else { return };
    produce(&broker, &[], "only\n");
    let go_to = |position: &str, expected: &str| {
        top.type_text(&format!("o{position}"));
        top.press("Enter");
        top.wait_for_text(expected)
    };
    top.type_text("m");

    let screen = go_to("1700000000", "offset 1700000000 is beyond the end: the highest end offset is 1");
    assert!(screen.contains("type @1700000000"), "{screen}");

    go_to("1700000000000", "1 found in 1 record");

    let screen = go_to("2999-01-01T00:00Z", "2999-01-01T00:00Z is beyond the end");
    assert!(screen.contains("is in the future"), "{screen}");
}

#[test]
fn skips_only_the_blocking_record_and_only_while_the_group_is_at_it() {
    let (broker, home) = (Broker::start(), tempfile::tempdir().unwrap());
    let address = broker.bootstrap();
    let command = |line: &str| {
        let mut command = logbus(line.split(' '));
        command.args(["-b", &address]).env("XDG_STATE_HOME", home.path());
        command
    };
    let run = |line: &str| {
        let ran = command_result(command(line).output().unwrap());
        assert_eq!(ran.code, 0, "{line}: {}", ran.err);
        ran.out
    };
    let offsets = || run("groups reset-offsets billing --topic orders --to-current --export");

    run("topics create orders -p 2");
    produce(&broker, &["-p", "0"], "done\n{\"id\":1.10}\nnext\nlast\n");
    produce(&broker, &["-p", "1"], "done\n");
    run("groups reset-offsets billing --topic orders --to-offset 1 --create --execute");

    let Some(top) = Terminal::of("skipping in top", &command("top -s groups")) else { return };
    top.wait_for_text("▸billing");
    top.press("Enter");
    top.wait_for_text("m next messages");
    top.type_text("m");
    top.wait_for_text("a skip");
    top.press("Enter");
    top.wait_for_text("  \"id\": 1.10");

    top.type_text("as");
    top.wait_for_text("would skip 1 record in 1 partition");
    top.type_text("y");
    top.wait_for_text("logbus undo");
    assert_eq!(offsets(), "orders,0,2\norders,1,1\n");

    run("undo last --execute");
    assert_eq!(offsets(), "orders,0,1\norders,1,1\n");

    // `top` may still show the skipped offset, so the menu is opened until it offers the record again.
    top.type_text("x");
    assert!(wait_until(|| {
        top.type_text("a");
        top.text().contains("skip offset 1 of orders-0 for group billing")
    }));
    top.type_text("s");
    top.wait_for_text("press y to confirm");

    run("groups reset-offsets billing --topic orders:0 --to-offset 3 --execute");
    top.type_text("y");
    top.wait_for_text("cannot skip offset 1 of orders-0: group billing is now at offset 3");
    assert_eq!(offsets(), "orders,0,3\norders,1,1\n");
}

#[test]
fn read_only_is_marked_and_refuses_actions_and_the_profile_has_its_color() {
    let (broker, home) = (Broker::start(), tempfile::tempdir().unwrap());
    let Some(top) = top_on_orders(&broker, home.path(), &["--read-only"]) else { return };
    const RED_LABEL: &str = "\u{1b}[48;5;1m";
    assert!(top.wait_for_text("read-only").contains(" prod "));
    assert_eq!(top.styled_text().matches(RED_LABEL).count(), 1, "{:?}", top.styled_text());
    top.type_text("ad");
    top.wait_for_text("top was started with --read-only");
    assert_eq!(top.styled_text().matches(RED_LABEL).count(), 2, "the dialog has it too: {}", top.text());
    top.wait_for_text("nothing will be changed");
}
