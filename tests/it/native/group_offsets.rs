//! Group offsets: undoing a reset, cloning to another group, and unreadable partitions.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use logbus_model::ErrorCode;
use logbus_wire::messages::offset_fetch::OffsetFetchRequest;
use serde_json::Value;

use crate::support::faults::{proxied_broker, rewrite_responses, when_enabled};
use crate::support::harness::{Broker, CommandResult, command_result, logbus, run_with_stdin};

fn run(broker: &Broker, words: &str) -> CommandResult {
    command_result(logbus(words.split(' ')).env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap()).output().unwrap())
}

fn done(broker: &Broker, words: &str) -> CommandResult {
    let ran = run(broker, words);
    assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
    ran
}

/// Returns a group's committed offsets as (topic, partition, offset).
fn committed(broker: &Broker, group: &str) -> Vec<(String, String, String)> {
    let words = format!("groups describe {group} -o csv --columns topic,p,committed --no-headers");
    let text = done(broker, &words).out;
    let row = |line: &str| {
        let fields: Vec<String> = line.split(',').map(str::to_owned).collect();
        (fields[0].clone(), fields[1].clone(), fields[2].clone())
    };
    text.lines().map(row).collect()
}

fn with_orders(partitions: i32) -> Broker {
    let broker = Broker::with(&["auto.create.topics.enable=false"]);
    done(&broker, &format!("topics create orders -p {partitions}"));
    let lines: String = (0..300).map(|n| format!("k{n}:v{n}\n")).collect();
    let sent = run_with_stdin(&mut logbus(["produce", "orders", "-k", ":", "-b", &broker.bootstrap()]), &lines);
    assert_eq!(sent.code, 0, "{}", sent.err);
    broker
}

#[test]
fn undo_reset_restores_every_offset() {
    let broker = with_orders(3);
    done(&broker, "groups reset-offsets g --topic orders:0 --to-offset 7 --create --execute");
    done(&broker, "groups reset-offsets g --topic orders:1 --to-latest --execute");
    let before = committed(&broker, "g");
    assert_eq!(before.len(), 2, "partition 2 has no commit");

    let directory = tempfile::tempdir().unwrap();
    let [file, redo] = ["undo.json", "redo.json"].map(|name| directory.path().join(name));
    done(
        &broker,
        &format!("groups reset-offsets g --topic orders --to-earliest --execute --backup {}", file.display()),
    );
    assert_eq!(committed(&broker, "g").len(), 3);
    let shown = done(&broker, &format!("groups undo-reset {}", file.display()));
    assert!(shown.out.contains("commit deleted") && shown.out.ends_with("add --execute to apply.\n"), "{}", shown.out);
    assert_eq!(committed(&broker, "g").len(), 3, "nothing was changed");
    done(&broker, &format!("groups undo-reset {} --execute --backup {}", file.display(), redo.display()));
    assert_eq!(committed(&broker, "g"), before);
    let again = done(&broker, &format!("groups undo-reset {} --execute", file.display()));
    assert_eq!(again.out.lines().last(), Some("group g already has these offsets."));
    // An undo writes an undo file too.
    done(&broker, &format!("groups undo-reset {} --execute", redo.display()));
    assert_eq!(committed(&broker, "g").len(), 3);

    let unwritable = run(&broker, "groups reset-offsets g --topic orders --to-latest --execute --backup /nowhere/x");
    assert!(
        unwritable.code == 1
            && unwritable.err.starts_with("error: cannot write undo file /nowhere/x, so nothing was changed: "),
        "{}",
        unwritable.err
    );
    assert!(committed(&broker, "g").iter().all(|(.., offset)| offset == "0"));

    let other = Broker::start();
    let foreign = run(&other, &format!("groups undo-reset {}", file.display()));
    assert!(
        foreign.code == 1 && foreign.err.starts_with("error: the offsets were saved from cluster "),
        "{}",
        foreign.err
    );
}

#[test]
fn undo_by_name_skips_other_clusters_and_groups_with_similar_file_names() {
    let (broker, other) = (with_orders(1), with_orders(1));
    for (cluster, group, offset) in
        [(&broker, "eu:pay", 2), (&broker, "eu:pay", 5), (&other, "eu:pay", 7), (&broker, "eu_pay", 9)]
    {
        done(cluster, &format!("groups reset-offsets {group} --topic orders --to-offset {offset} --create --yes"));
    }
    done(&broker, "groups undo-reset eu:pay --yes");
    assert_eq!(committed(&broker, "eu:pay")[0].2, "2");
    assert_eq!(committed(&broker, "eu_pay")[0].2, "9");
}

#[test]
fn the_last_reset_of_a_group_is_undone_by_its_name() {
    let broker = with_orders(1);
    done(&broker, "groups reset-offsets undone-by-name --topic orders --to-offset 2 --create --yes");
    let before = committed(&broker, "undone-by-name");
    done(&broker, "groups reset-offsets undone-by-name --topic orders --to-latest --yes");
    assert_ne!(committed(&broker, "undone-by-name"), before);
    done(&broker, "groups undo-reset undone-by-name --yes");
    assert_eq!(committed(&broker, "undone-by-name"), before);
    let unknown = run(&broker, "groups undo-reset never-moved");
    assert!(
        unknown.err.starts_with(
            "error: never-moved is neither a file nor a group in this cluster that was reset from this machine\n\
             hint: "
        ),
        "{}",
        unknown.err
    );
}

#[test]
fn a_clone_has_the_offsets_of_its_source_group() {
    let broker = with_orders(3);
    done(&broker, "groups reset-offsets g --topic orders --to-offset 5 --create --execute");
    let plan = done(&broker, "groups clone g copy");
    assert!(plan.out.ends_with("would set 3 offsets of group copy. Nothing was changed: add --execute to apply.\n"));
    assert_eq!(run(&broker, "groups describe copy").code, 1);
    done(&broker, "groups clone g copy --topic orders:1,2 --execute");
    assert_eq!(committed(&broker, "copy"), committed(&broker, "g")[1..]);
    done(&broker, "groups clone g copy --execute");
    assert_eq!(committed(&broker, "copy"), committed(&broker, "g"));
}

#[test]
fn a_mistyped_group_or_topic_changes_nothing() {
    let broker = with_orders(2);
    done(&broker, "groups reset-offsets billing --topic orders --to-offset 5 --create --execute");

    for (words, message) in [
        ("reset-offsets biling --topic orders --to-earliest --execute", "did you mean group billing?"),
        ("reset-offsets biling --all-topics --to-earliest --execute", "group biling does not exist"),
        ("reset-offsets biling --to-earliest", "group biling does not exist"),
        ("reset-offsets team-* --topic orders --to-earliest --execute", "group team-* does not exist"),
        ("reset-offsets new --all-topics --to-earliest --create --execute", "has no committed offsets"),
        ("clone billing copy --topic orders --topic ordres --execute", "to copy for topic ordres"),
        ("clone billing copy --topic orders:0,9 --execute", "to copy for orders-9"),
        ("declare biling --service", "but billing does"),
    ] {
        let ran = run(&broker, &format!("groups {words}"));
        assert!(ran.code == 1 && ran.err.contains(message), "{words}\n{}{}", ran.out, ran.err);
    }
    assert_eq!(done(&broker, "groups list -o name").out, "billing\n");

    done(&broker, "groups declare biling --service --force");
    done(&broker, "groups declare not-deployed-yet --service");
}

#[test]
fn an_unset_variable_creates_no_group_with_an_empty_name() {
    let (broker, unset) = (with_orders(1), "");
    done(&broker, "groups reset-offsets g --topic orders --to-offset 5 --create --execute");
    for command in ["groups clone g", "groups reset-offsets --topic orders --to-latest"] {
        let refused = run(&broker, &format!("{command} {unset} --execute"));
        assert!(refused.code == 1 && refused.err.contains("the group's name is empty"), "{command}: {}", refused.err);
    }
}

#[test]
fn one_partition_that_cannot_be_read_does_not_hide_the_others() {
    let broker = with_orders(1);
    done(&broker, "topics create gone -p 1");
    for topic in ["orders", "gone"] {
        done(&broker, &format!("groups reset-offsets g --topic {topic} --to-earliest --create --execute"));
    }
    done(&broker, "topics delete gone --yes");
    let ran = run(&broker, "groups describe g -o json");
    let document: Value = serde_json::from_str(&ran.out).unwrap();
    let rows = document["data"][0]["offsets"].as_array().unwrap();
    let row = |topic: &str| rows.iter().find(|row| row["topic"] == topic);
    assert_eq!(row("orders").unwrap()["lag"], 300);
    // The broker may drop the offsets of a deleted topic. Until it does, they appear as a row with an error.
    if let Some(gone) = row("gone") {
        assert_eq!(gone["error"], "UNKNOWN_TOPIC_OR_PARTITION");
        assert!(run(&broker, "groups describe g").out.contains("deleted"));
    }
    assert_eq!(ran.code, if row("gone").is_some() { 4 } else { 0 }, "{}", ran.err);
    assert_eq!(run(&broker, "lag g --sample 0 -o name").code, ran.code);
}

#[test]
fn one_failing_group_does_not_hide_the_others() {
    let switch = Arc::new(AtomicBool::new(false));
    let refused = rewrite_responses::<OffsetFetchRequest>(|response| {
        for group in response.groups.iter_mut().filter(|group| group.group_id == "refused") {
            (group.error_code, group.topics) = (ErrorCode::GroupAuthorizationFailed.code(), Vec::new());
        }
    });
    let (broker, _) = proxied_broker(&["auto.create.topics.enable=false"], vec![when_enabled(&switch, refused)]);
    done(&broker, "topics create orders -p 1");
    for group in ["a", "refused"] {
        done(&broker, &format!("groups reset-offsets {group} --topic orders --to-earliest --create --execute"));
    }
    switch.store(true, Relaxed);
    for (words, is_described) in [
        ("groups describe a missing refused", true),
        ("lag a missing refused --sample 0", false),
        ("lag a refused missing", false),
    ] {
        let ran = run(&broker, words);
        assert_eq!(ran.code, 4, "{words}\n{}{}", ran.out, ran.err);
        let row = if is_described { "orders  0" } else { "a      orders" };
        assert!(ran.out.contains(row) && !ran.out.contains("missing"), "{words}\n{}", ran.out);
        let errors_about =
            |word: &str| ran.err.lines().filter(|line| line.starts_with("error: ") && line.contains(word)).count();
        assert_eq!((errors_about("group missing"), errors_about("group refused")), (1, 1), "{words}\n{}", ran.err);
    }
    // A listing of all groups reports the unauthorized group too. Naming only a missing group is a failure.
    let all = run(&broker, "lag");
    assert!(all.code == 4 && all.out.contains("orders") && all.err.contains("group refused"), "{}{}", all.out, all.err);
    let document: Value = serde_json::from_str(&run(&broker, "groups describe refused -o json").out).unwrap();
    assert!(document["data"][0]["offsets_error"].as_str().unwrap().contains("refused"), "{document}");
    assert_eq!([run(&broker, "lag missing").code, run(&broker, "groups describe missing").code], [1, 1]);
}
