//! Changes and their undo.

use std::path::Path;

use crate::support::harness::{Broker, CommandResult, logbus, run_with_stdin};
use crate::support::local_cluster::LocalCluster;

#[track_caller]
fn done(servers: &str, state: &Path, line: &str) -> CommandResult {
    let mut command = logbus(line.split(' ').chain(["-b", servers]));
    let ran = run_with_stdin(command.env("XDG_STATE_HOME", state), "a\nb\nc\n");
    assert_eq!(ran.code, 0, "{line}\n{}{}", ran.out, ran.err);
    ran
}

#[test]
fn a_reset_is_undone_after_its_consumers_have_committed_and_from_its_file() {
    let broker = Broker::with(&["offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"]);
    let state = tempfile::tempdir().unwrap();
    let run = |line: &str| done(&broker.bootstrap(), state.path(), line);
    let offset = || run("groups reset-offsets g --topic t --to-current --export").out;
    run("topics create t -p 1");
    run("produce t");
    run("groups reset-offsets g --topic t --to-latest --execute");

    run("groups reset-offsets g --topic t --to-earliest --execute");
    run("consume t -g g -n 1");
    assert_eq!(offset(), "t,0,1\n");
    let undone = run("undo last --yes").err;
    assert!(undone.contains("(t-0 from 0 to 1), and this overwrites that"), "{undone}");
    assert_eq!(offset(), "t,0,3\n");

    // A capital M means months.
    assert_eq!(run("consume t --from -1M --until end").out, "a\nb\nc\n");
    let reset = run("groups reset-offsets g --topic t --by-duration 30M --execute").err;
    assert_eq!(offset(), "t,0,0\n");
    let hints = reset.lines().filter(|line| line.starts_with("to undo"));
    let file = hints.flat_map(str::split_whitespace).find(|word| word.contains(".json")).expect(&reset);
    run(&format!("groups undo-reset {file} --execute"));
    assert_eq!(offset(), "t,0,3\n");
}

#[test]
fn a_script_that_waits_for_the_undo_of_a_reassignment_finds_it_finished() {
    let cluster = LocalCluster::with_options("--nodes 2 --controllers 1", &[]);
    let state = tempfile::tempdir().unwrap();
    let run = |line: &str| done(cluster.bootstrap(), state.path(), line);
    run("topics create t --assignment 1");
    run("partitions reassign move t --onto 2 --yes");
    run("undo last --yes");
    run("wait --until no-moves");
    let described: serde_json::Value = serde_json::from_str(&run("topics describe t -o json").out).unwrap();
    assert_eq!(described["data"][0]["partitions"][0]["replicas"].to_string(), "[1]");
}
