//! `logbus undo` beside a second user, whose later change it must not overwrite.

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
    second.run(0, "groups reset-offsets g --topic t --to-offset 1 --execute");
    (broker, first, second)
}

#[test]
fn a_later_reset_is_left_alone_unless_forced() {
    let (_broker, first, second) = two_users_and_three_records();
    first.run(0, "groups reset-offsets g --to-latest --execute");
    second.run(0, "groups reset-offsets g --to-earliest --execute");
    let refused = first.run(1, "undo last --execute").err;
    assert!(refused.contains("have changed again since (t-0 from 3 to 0)"), "{refused}");
    assert_eq!(first.offset("g"), "t,0,0");
    first.run(0, "undo last --execute --force");
    assert_eq!(first.offset("g"), "t,0,1");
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
    terminal.wait_for_text("[y/N");
    second.run(0, "configs set --topic t retention.ms=-1");
    terminal.type_text("y");
    terminal.press("Enter");
    terminal.wait_for_text("preview it again");
    assert!(first.run(0, "configs describe t").out.contains("-1"));
}
