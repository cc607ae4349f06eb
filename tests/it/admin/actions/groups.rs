//! Actions on groups.

use std::process::Stdio;

use serde_json::{Value, json};

use super::{HOSTILE, Setup, assert_says, paste};
use crate::support::harness::{KillOnDrop, logbus, wait_until};

fn reset(group: &str, to: &str, value: Option<&str>) -> Value {
    json!({"type": "reset_offsets", "group": group, "topic": "orders", "partitions": [0], "to": to, "value": value})
}

/// Creates a group at the start of `orders-0`, which the console cannot.
fn create(setup: &Setup, group: &str) {
    let mut command = logbus("groups reset-offsets --topic orders:0 --to-earliest --create --execute -b".split(' '));
    assert!(command.args([&setup.broker.bootstrap(), "--", group]).output().unwrap().status.success());
}

/// Returns a group's committed offset for `orders-0`, or `-`.
fn committed(setup: &Setup, group: &str) -> Value {
    setup.console.preview(&reset(group, "earliest", None))["table"]["rows"][0][2].clone()
}

#[test]
fn resets_offsets_to_every_target_and_restores_them() {
    let setup = Setup::start(&[]).with_orders();
    let console = &setup.console;
    create(&setup, HOSTILE);
    paste(&console.preview(&reset(HOSTILE, "offset", Some("4"))));
    for (to, value, expected) in [
        ("earliest", None, "0"),
        ("latest", None, "10"),
        ("time", Some("2020-01-01 00:00"), "0"),
        ("offset", Some("7"), "7"),
        ("shift", Some("-3"), "1"),
    ] {
        let preview = console.preview(&reset(HOSTILE, to, value));
        assert_eq!(committed(&setup, HOSTILE), "4");
        assert_eq!(preview["is_destructive"], ["10", "7"].contains(&expected));
        let outcome = console.run(&preview);
        assert_says(&outcome, "lines", "on the admin daemon's host");
        assert_eq!(committed(&setup, HOSTILE), expected);
        console.apply(&outcome["undo"]);
    }
    assert_eq!(committed(&setup, HOSTILE), "4");
    assert_eq!(console.preview(&reset(HOSTILE, "shift", Some("0")))["token"], json!(null));
}

#[test]
fn a_reset_commits_the_previewed_offsets_unless_the_group_moved() {
    let setup = Setup::start(&[]).with_orders();
    let console = &setup.console;
    create(&setup, "g");
    let (first, second) = (console.preview(&reset("g", "latest", None)), console.preview(&reset("g", "latest", None)));
    setup.tool_with_input("produce orders --partition 0", "late\n");
    let mut undo = console.run(&first)["undo"].clone();
    assert_eq!(committed(&setup, "g"), "10");
    console.assert_stale(&second, "the offsets of group g changed");

    console.apply(&undo);
    assert_eq!(committed(&setup, "g"), "0");
    undo["group"] = json!("other");
    console.refusal(&undo, 404);
}

#[test]
fn a_deleted_group_is_restored_by_its_undo() {
    let setup = Setup::start(&[]).with_orders();
    let console = &setup.console;
    create(&setup, HOSTILE);
    console.apply(&reset(HOSTILE, "offset", Some("4")));
    let preview = console.preview(&json!({"type": "delete_group", "group": HOSTILE}));
    assert_says(&preview, "lines", "The undo restores its 1 committed offset");
    assert_eq!(committed(&setup, HOSTILE), "4");
    let outcome = console.run(&preview);
    assert_eq!(setup.tool("groups list -o name"), "");
    console.apply(&outcome["undo"]);
    assert_eq!(committed(&setup, HOSTILE), "4");
}

#[test]
fn deletes_the_offsets_of_one_topic_unless_the_group_reads_it() {
    let setup = Setup::start(&["group.initial.rebalance.delay.ms=0"]).with_orders();
    let console = &setup.console;
    let delete = |topic: &str| json!({"type": "delete_offsets", "group": "g", "topic": topic});
    assert!(console.refusal(&delete("orders"), 404).contains("group g"));
    setup.tool("topics create other");
    setup.tool("groups reset-offsets g --topic other --to-earliest --create --execute");
    assert_says(&console.preview(&delete("orders")), "lines", "has no committed offsets for these partitions");
    console.apply(&reset("g", "offset", Some("3")));
    let stale = console.preview(&delete("orders"));
    console.apply(&reset("g", "offset", Some("4")));
    console.assert_stale(&stale, "the offsets of group g changed");

    let preview = console.preview(&delete("orders"));
    assert_eq!(preview["table"]["rows"], json!([["orders", "0", "4"]]));
    let outcome = console.run(&preview);
    assert_says(&outcome, "lines", "Deleted 1 committed offset of group g: orders-0.");
    assert_eq!(committed(&setup, "g"), "-");
    console.apply(&outcome["undo"]);
    assert_eq!(committed(&setup, "g"), "4");

    let mut command = logbus(["consume", "other", "--group", "g", "-b", &setup.broker.bootstrap()]);
    let _consumer = KillOnDrop(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    assert!(wait_until(|| console.post("preview", &delete("other")).status == 409));
    assert!(console.refusal(&delete("other"), 409).contains("stop the group's consumers first"));
    let preview = console.preview(&delete("orders"));
    assert_says(&preview, "warnings", "The undo works only while the group has no members");
    paste(&preview);
    assert_eq!(committed(&setup, "g"), "-");
}

#[test]
fn an_active_group_blocks_its_reset_and_its_deletion() {
    let setup = Setup::start(&["group.initial.rebalance.delay.ms=0"]).with_orders();
    let console = &setup.console;
    create(&setup, "g");
    console.apply(&reset("g", "latest", None));
    let early = console.preview(&reset("g", "earliest", None));
    let mut command = logbus(["consume", "orders", "--group", "g", "-b", &setup.broker.bootstrap()]);
    let _consumer = KillOnDrop(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    assert!(wait_until(|| console.preview(&reset("g", "earliest", None))["token"].is_null()));

    let preview = console.preview(&reset("g", "earliest", None));
    assert_says(&preview, "warnings", "Group g has 1 active member");
    assert_says(&preview, "lines", "Would replay 10 records");
    assert_eq!(console.try_run(&early).status, 409);
    let preview = console.preview(&json!({"type": "delete_group", "group": "g"}));
    assert_eq!(preview["token"], json!(null));
    assert_says(&preview, "warnings", "stop the group's consumers first");
}
