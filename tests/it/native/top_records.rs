//! The records in `logbus top`: following a topic, jumping to a time, copying and saving, and a profile's marks.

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
    let now = logbus::model::TimestampMs::now().0;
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
