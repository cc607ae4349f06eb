//! Side effects of `consume` that the user may not expect.

use crate::support::harness::{Broker, CommandResult, logbus, run_with_stdin};

/// A broker, and an operator with profiles and a journal of their own.
struct Fixture {
    broker: Broker,
    home: tempfile::TempDir,
}

impl Fixture {
    fn new() -> Fixture {
        let broker = Broker::with(&["offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"]);
        Fixture { broker, home: tempfile::tempdir().unwrap() }
    }

    /// Adds the topic `orders`, whose three records the group `billing` has yet to read.
    fn with_backlog(self) -> Fixture {
        self.expect(0, "topics create orders -p 1", "");
        self.expect(0, "produce orders", "one\ntwo\nthree\n");
        self.expect(0, "groups reset-offsets billing --topic orders --to-earliest --create --execute", "");
        self
    }

    #[track_caller]
    fn expect(&self, code: i32, words: &str, input: &str) -> CommandResult {
        let mut command = logbus(words.split(' '));
        command.env("LOGBUS_BOOTSTRAP_SERVER", self.broker.bootstrap());
        for (name, folder) in [("XDG_CONFIG_HOME", "config"), ("XDG_STATE_HOME", "state"), ("LOGBUS_UNDO_DIR", "undo")]
        {
            command.env(name, self.home.path().join(folder));
        }
        let ran = run_with_stdin(&mut command, input);
        assert_eq!(ran.code, code, "{words}\n{}{}", ran.out, ran.err);
        ran
    }

    fn lag(&self) -> i64 {
        let document: serde_json::Value =
            serde_json::from_str(&self.expect(0, "lag billing --sample 0 -o json", "").out).unwrap();
        document["data"][0]["lag"].as_i64().unwrap()
    }
}

const SEARCH: &str = "consume orders -g billing --grep three -n 1 --commit";

#[test]
fn a_search_with_a_group_commits_only_on_request_and_can_be_undone() {
    let fixture = Fixture::new().with_backlog();
    assert_eq!(fixture.expect(0, &SEARCH.replace(" --commit", ""), "").out, "three\n");
    assert_eq!(fixture.lag(), 3);

    let found = fixture.expect(0, SEARCH, "");
    assert_eq!(found.out, "three\n");
    assert_eq!(fixture.lag(), 0);

    let undo = found.err.lines().find_map(|line| line.strip_prefix("to undo: logbus ")).unwrap();
    fixture.expect(0, undo, "");
    assert_eq!(fixture.lag(), 3);

    // After a kill, there is only the file.
    let found = fixture.expect(0, SEARCH, "");
    let file = found.err.lines().find_map(|line| line.strip_prefix("note: saved the old offsets in ")).unwrap();
    fixture.expect(0, &format!("groups undo-reset {file} --execute"), "");
    assert_eq!(fixture.lag(), 3);
}

#[test]
fn a_read_into_a_pipe_can_be_undone_by_its_number_and_leaves_last_alone() {
    let fixture = Fixture::new().with_backlog();
    let drain = "consume orders -g billing --until end";
    let read = fixture.expect(0, drain, "");
    assert_eq!(fixture.expect(0, &format!("{drain} -X fetch.max.wait.ms=10"), "").err.lines().count(), 1);

    let last = fixture.expect(0, "undo last", "");
    assert!(!last.out.contains("pipe") && last.err.contains("`last` skips reads"), "{}{}", last.out, last.err);

    fixture.expect(0, read.err.lines().last().unwrap().strip_prefix("to undo: logbus ").unwrap(), "");
    assert_eq!(fixture.lag(), 3);
}

#[test]
fn a_profile_that_refuses_a_reset_refuses_a_search_that_commits() {
    let fixture = Fixture::new().with_backlog();
    for name in ["orders", "billing"] {
        fixture.expect(0, &format!("profiles create {name} -b {} --protect {name}", fixture.broker.bootstrap()), "");
        let refused = fixture.expect(1, &format!("{SEARCH} -C {name}"), "");
        assert!(refused.err.contains(&format!("{name} is protected")), "{}", refused.err);
    }
    let uncommitted = fixture.expect(0, &SEARCH.replace("--commit", "-C orders -q"), "");
    assert_eq!((uncommitted.out.as_str(), uncommitted.err.as_str()), ("three\n", ""));
    assert_eq!(fixture.lag(), 3);

    let read = fixture.expect(0, "consume orders -g billing -n 1 -C orders -q", "");
    assert_eq!((read.out.as_str(), read.err.as_str()), ("one\n", ""));
}

#[test]
fn a_search_with_a_group_runs_where_no_undo_file_can_be_written() {
    let fixture = Fixture::new().with_backlog();
    let undo_directory = fixture.home.path().join("undo");
    std::fs::remove_dir_all(&undo_directory).unwrap();
    std::fs::write(&undo_directory, "").unwrap();
    let found = fixture.expect(0, SEARCH, "");
    assert!(found.out == "three\n" && found.err.contains("the search cannot be undone"), "{}", found.err);

    let read = fixture.expect(0, "consume orders -g new --until end -q", "");
    assert_eq!((read.out.as_str(), read.err.as_str()), ("one\ntwo\nthree\n", ""));
}
