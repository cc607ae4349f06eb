//! `logbus undo`, which must not overwrite a second user's later change, or delete records unannounced.

use serde_json::Value;
use tempfile::TempDir;

use crate::support::harness::{Broker, CommandResult, logbus, run_with_stdin};
use crate::support::local_cluster::LocalCluster;
use crate::support::terminal::Terminal;

/// Someone with their own list of changes.
struct User {
    servers: String,
    home: TempDir,
}

impl User {
    fn of(servers: &str) -> User {
        User { servers: servers.to_owned(), home: tempfile::tempdir().unwrap() }
    }

    fn command(&self, line: &str) -> std::process::Command {
        let mut command = logbus(line.split(' ').chain(["-b", &self.servers]));
        command.env("XDG_STATE_HOME", self.home.path()).env_remove("LOGBUS_UNDO_DIR");
        command
    }

    #[track_caller]
    fn run(&self, code: i32, line: &str) -> CommandResult {
        let result = run_with_stdin(&mut self.command(line), "a\nb\nc\n");
        assert_eq!(result.code, code, "{line}: {}{}", result.out, result.err);
        result
    }

    fn data(&self, line: &str) -> Value {
        serde_json::from_str::<Value>(&self.run(0, &format!("{line} -o json")).out).unwrap()["data"].take()
    }

    fn offset(&self, group: &str) -> String {
        self.run(0, &format!("groups reset-offsets {group} --topic t --to-current --export")).out.trim().to_owned()
    }
}

fn two_users_and_three_records() -> (Broker, User, User) {
    let broker = Broker::with(&["offsets.topic.num.partitions=1"]);
    let (first, second) = (User::of(&broker.bootstrap()), User::of(&broker.bootstrap()));
    second.run(0, "topics create t -p 1");
    second.run(0, "produce t");
    second.run(0, "groups reset-offsets g --topic t --to-offset 1 --create --execute");
    (broker, first, second)
}

#[test]
fn a_later_rewind_is_left_alone_unless_forced() {
    let (_broker, first, second) = two_users_and_three_records();
    first.run(0, "groups reset-offsets g --to-latest --execute");
    second.run(0, "groups reset-offsets g --to-earliest --execute");
    let refused = first.run(1, "undo last --execute").err;
    assert!(refused.contains("have changed again since (t-0 from 3 to 0)"), "{refused}");
    assert_eq!(first.offset("g"), "t,0,0");
    first.run(0, "undo last --execute --force");
    assert_eq!(first.offset("g"), "t,0,1");
}

/// Makes change 1, whose undo puts the three records at risk.
fn turn_off_compaction(first: &User, second: &User) {
    second.run(0, "configs set --topic t retention.ms=-1 cleanup.policy=compact --execute");
    first.run(0, "configs set --topic t cleanup.policy=delete");
}

#[test]
fn an_undo_that_deletes_records_needs_yes_and_its_number_in_a_script() {
    let (_broker, first, second) = two_users_and_three_records();
    turn_off_compaction(&first, &second);
    assert!(first.run(0, "undo last").out.contains("replace `last` with 1"));
    for flag in ["--execute", "--yes", "--execute --force"] {
        let refused = first.run(1, &format!("undo last {flag}")).err;
        assert!(refused.contains("t: up to 3 of 3 records") && refused.contains("`logbus undo 1 -b"), "{refused}");
    }
    assert!(first.run(1, "undo 1 --execute").err.contains("add --yes"));
    assert!(!first.run(0, "configs describe t").out.contains("compact"));

    let undone = first.data("undo 1 --yes");
    assert_eq!(undone["warnings"].as_array().unwrap().len(), 1, "{undone}");
    assert!(first.run(0, "configs describe t").out.contains("compact"));
}

#[test]
fn an_undo_that_deletes_records_asks_on_a_terminal() {
    let (_broker, first, second) = two_users_and_three_records();
    turn_off_compaction(&first, &second);
    for (answer, result) in [("\n", "cancelled"), ("y\n", "changed cleanup.policy")] {
        let undo = first.command("undo last --execute");
        let Some(terminal) = Terminal::of("an_undo_that_deletes_records_asks_on_a_terminal", &undo) else { return };
        assert!(terminal.wait_for_text("Undo change 1? [y/N]").contains("t: up to 3 of 3 records"));
        terminal.type_text(answer);
        terminal.wait_for_text(result);
        assert_eq!(first.run(0, "configs describe t").out.contains("compact"), answer == "y\n");
    }
}

#[test]
fn an_undo_that_may_delete_records_is_suggested_as_a_preview() {
    const TEST: &str = "an_undo_that_may_delete_records_is_suggested_as_a_preview";
    let (_broker, first, _) = two_users_and_three_records();
    for (config, hint) in [("retention.ms=30d", "logbus undo 1 -b"), ("segment.ms=1d", "logbus undo 2 --execute")] {
        let set = first.command(&format!("configs set --topic t {config}"));
        let Some(terminal) = Terminal::of(TEST, &set) else { return };
        terminal.wait_for_text(&format!("to undo: {hint}"));
    }
}

#[test]
fn an_undo_is_listed_and_can_be_undone() {
    let (_broker, first, _) = two_users_and_three_records();
    let reset = first.run(0, "groups reset-offsets g --to-earliest --execute").err;
    assert!(reset.contains("to undo: logbus undo 1 --execute"), "{reset}");
    let undo = first.run(0, "undo 1 --execute").err;
    assert!(!undo.contains("assign()"), "the user's own reset is no consumer: {undo}");
    first.run(0, "undo last --execute");
    assert_eq!(first.offset("g"), "t,0,1");
    first.run(0, "undo 2 --execute");
    assert_eq!(first.offset("g"), "t,0,0");
}

#[test]
fn a_partition_that_was_moved_again_keeps_its_replicas() {
    let cluster = LocalCluster::start(3, &[]);
    let (first, second) = (User::of(cluster.bootstrap()), User::of(cluster.bootstrap()));
    second.run(0, "topics create t --assignment 1,1");
    first.run(0, "partitions reassign move t --onto 2 --execute");
    second.run(0, "partitions reassign move t:0 --onto 3 --execute");
    let left = first.run(4, "undo last --execute --throttle 20MB").err;
    assert!(left.contains("the replicas of t-0 (now on 3) have changed again since"), "{left}");
    let partitions = first.data("topics describe t")[0]["partitions"].take();
    assert_eq!([0, 1].map(|index| partitions[index]["replicas"].to_string()), ["[3]", "[1]"]);
}

#[test]
fn apply_refuses_an_answer_about_a_value_that_has_changed() {
    let (_broker, first, second) = two_users_and_three_records();
    let manifest = first.home.path().join("topics.yaml");
    std::fs::write(&manifest, "topics:\n  t: {partitions: 2, configs: {retention.ms: 10d}}\n").unwrap();
    let apply = first.command(&format!("apply -f {}", manifest.display()));
    let Some(terminal) = Terminal::of("apply_refuses_an_answer_about_a_value_that_has_changed", &apply) else { return };
    terminal.wait_for_text("[y/N]");
    second.run(0, "configs set --topic t retention.ms=-1");
    terminal.type_text("y");
    terminal.press("Enter");
    terminal.wait_for_text("preview it again");
    assert!(first.run(0, "configs describe t").out.contains("-1"));
}

#[test]
fn a_reset_is_undone_after_its_consumers_have_committed_and_from_its_file() {
    let broker = Broker::with(&["offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"]);
    let user = User::of(&broker.bootstrap());
    user.run(0, "topics create t -p 1");
    user.run(0, "produce t");
    user.run(0, "groups reset-offsets g --topic t --to-latest --create --execute");

    user.run(0, "groups reset-offsets g --topic t --to-earliest --execute");
    user.run(0, "consume t -g g -n 1");
    assert_eq!(user.offset("g"), "t,0,1");
    let undone = user.run(0, "undo last --yes").err;
    assert!(undone.contains("(t-0 from 0 to 1), and this overwrites that"), "{undone}");
    assert_eq!(user.offset("g"), "t,0,3");

    let reset = user.run(0, "groups reset-offsets g --topic t --to-earliest --execute").err;
    assert_eq!(user.offset("g"), "t,0,0");
    let hints = reset.lines().filter(|line| line.starts_with("to undo"));
    let file = hints.flat_map(str::split_whitespace).find(|word| word.contains(".json")).expect(&reset);
    user.run(0, &format!("groups undo-reset {file} --execute"));
    assert_eq!(user.offset("g"), "t,0,3");
}

#[test]
fn the_undo_of_a_reassignment_has_finished_once_nothing_moves() {
    let cluster = LocalCluster::with_options("--nodes 2 --controllers 1", &[]);
    let user = User::of(cluster.bootstrap());
    user.run(0, "topics create t --assignment 1");
    user.run(0, "partitions reassign move t --onto 2 --yes");
    user.run(0, "undo last --yes");
    user.run(0, "wait --until no-moves");
    assert_eq!(user.data("topics describe t")[0]["partitions"][0]["replicas"].to_string(), "[1]");
}
