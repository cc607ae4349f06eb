//! Failures of every native command: one error line, one hint line, and the exit code from `docs/reference/exit-codes.md`. The
//! table has one row per command, and the first test fails if a row is missing.

mod table;

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::process::Stdio;

pub(super) use self::table::{Row, TABLE};
use crate::support::harness::{Broker, CommandResult, command_result, free_port, logbus};

/// Invalid command lines and the start of their errors. All are usage errors.
const USAGE_ERRORS: &[(&str, &str)] = &[
    ("topics list -o pretty", "invalid value 'pretty' for '--output <FORMAT>'"),
    ("topics list --timeout soon", "invalid value 'soon' for '--timeout <TIME>': "),
    ("topics list -b nowhere", "invalid bootstrap server `nowhere`: expected HOST:PORT"),
    ("topics create", "the following required arguments were not provided: <TOPIC>"),
    ("topics frobnicate", "`logbus "),
    ("frobnicate", "`logbus "),
    ("topics alter t", "the following required arguments were not provided: "),
    ("partitions reassign plan --drain x", "invalid value 'x' for '--drain <ID,…>': "),
    ("partitions reassign plan --replace 1", "invalid value '1' for '--replace <OLD:NEW>': "),
    ("brokers throttle --rate 0", "invalid value '0' for '--rate <RATE>': "),
    ("topics list --sort size:up", "invalid value 'size:up' for '--sort <COLUMN[:desc]>': "),
    ("report capacity --rate 5", "the following required arguments were not provided: "),
    ("copy a b --key-regex (", "invalid value '(' for '--key-regex <REGEX>': "),
    ("wait --until frob", "unknown condition `frob`"),
    ("wait --until lag-below g", "condition `lag-below` requires a number: "),
    ("wait --until topic-ready", "condition topic-ready requires a topic name"),
    ("produce clicks --acks 7", "Invalid value 7 for configuration acks: String must be one of: all, -1, 0, 1"),
    ("produce clicks --batch-size huge", "invalid value 'huge' for '--batch-size <SIZE>': "),
    ("consume clicks -X auto.offset.reset=x", "invalid auto.offset.reset=x: expected "),
    ("groups reset-offsets g --topic t", "the following required arguments were not provided: "),
    ("groups reset-offsets g --topic t --to-datetime soon", "`soon` is not a time such as "),
    ("partitions elect t:x", "expected TOPIC or TOPIC:PARTITION, got `t:x`"),
    ("features upgrade group.version", "expected FEATURE=LEVEL, such as group.version=1, got `group.version`"),
    ("features upgrade --release 9", "unknown release `9`: "),
    ("configs set --topic t retention.ms", "invalid value 'retention.ms' for '<NAME=VALUE>...': "),
    ("quotas set --user u producer_byte_rate=fast", "invalid value 'producer_byte_rate=fast' for '<NAME=VALUE>...': "),
    ("quotas describe", "the following required arguments were not provided: "),
    ("users set-scram u", "the password is empty"),
    ("users set-scram u --iterations 5", "invalid value '5' for '--iterations <N>': "),
    ("topics trim t", "the following required arguments were not provided: "),
    ("topics trim t --time soon", "invalid value 'soon' for '--time <TIME>': "),
    ("bench latency t --rate 0", "invalid value '0' for '--rate <N>': "),
    ("broker --override x", "invalid --override x: expected KEY=VALUE"),
    ("cluster start --nodes 0 --dir /tmp", "invalid number of nodes 0: must be between 1 and 100"),
    ("cluster start --override x", "invalid --override x: expected KEY=VALUE"),
    ("storage format --cluster-id x --data-dir /dev/null/data", ""),
    ("connect list", "no Kafka Connect URL is configured"),
    ("connect list --connect-url nowhere", "invalid Connect URL nowhere: expected http://HOST:PORT"),
    ("connect offsets c --execute", "the following required arguments were not provided: "),
    ("connect offsets c --set t:0=-1", "invalid value 't:0=-1' for '--set <TOPIC:PARTITION=OFFSET>': "),
    ("completions tcsh", "invalid value 'tcsh' for '<SHELL>'"),
    ("man frobnicate", "unknown command `frobnicate`"),
    ("top", "top requires a terminal"),
];

fn run(words: &str) -> CommandResult {
    let words: Vec<&str> = words.split_whitespace().collect();
    command_result(logbus(words).stdin(Stdio::null()).output().unwrap())
}

/// Runs command lines concurrently. Checks each one's exit code, that stderr has only an error, a hint and perhaps
/// examples, and the start of the error.
fn assert_failures(lines: Vec<(String, i32, String)>) {
    let mut wrong = Vec::new();
    // Run in small batches: a broker that gets all requests at once responds slowly, and the commands time out.
    for some in lines.chunks(12) {
        let all = std::thread::scope(|scope| {
            let running: Vec<_> = some.iter().map(|(words, ..)| scope.spawn(|| run(words))).collect();
            running.into_iter().map(|running| running.join().unwrap()).collect::<Vec<_>>()
        });
        for ((words, code, beginning), ran) in some.iter().zip(all) {
            // A broker also logs to stderr. Its lines start with a timestamp.
            let before_examples = ran.err.split("\nExamples:\n").next().unwrap_or_default();
            let stderr: Vec<&str> = before_examples.lines().filter(|line| !line.starts_with("20")).collect();
            let is_expected = matches!(*stderr, [error, hint]
                if error.strip_prefix("error: ").is_some_and(|error| error.starts_with(beginning.as_str()))
                    && hint.strip_prefix("hint: ").is_some_and(|hint| !hint.is_empty()));
            if ran.code != *code || !is_expected {
                wrong.push(format!(
                    "logbus {words}\n  exit code {}, expected {code} and `error: {beginning}…`\n{}",
                    ran.code, ran.err
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn leaves(command: &clap::Command, path: &str, found: &mut BTreeSet<String>) {
    let subs: Vec<_> = command.get_subcommands().filter(|sub| sub.get_name() != "help").collect();
    if subs.is_empty() || path == "admin" {
        found.insert(path.to_owned());
    }
    for sub in subs {
        leaves(sub, format!("{path} {}", sub.get_name()).trim(), found);
    }
}

#[test]
fn every_command_has_a_row() {
    let mut commands = BTreeSet::new();
    leaves(&logbus_cli::command(), "", &mut commands);
    let rows: BTreeSet<String> = TABLE.iter().map(|row| row.command.to_owned()).collect();
    assert_eq!(rows, commands);
}

/// Commands that connect to a cluster but change nothing, apart from the records and offsets that are their purpose.
const NO_CHANGE: [&str; 26] = [
    "admin",
    "backup create",
    "bench connections",
    "bench consume",
    "bench latency",
    "bench partitions",
    "bench produce",
    "cluster id",
    "consume",
    "doctor",
    "export",
    "mcp",
    "migrate check",
    "migrate plan",
    "migrate status",
    "partitions reassign plan",
    "plan",
    "produce",
    "profiles create",
    "profiles import",
    "profiles set",
    "report capacity",
    "report stale",
    "sql",
    "top",
    "wait",
];

#[test]
fn every_command_that_changes_a_cluster_has_dry_run() {
    fn look(command: &clap::Command, path: &str, without: &mut Vec<String>) {
        let has = |id: &str| command.get_arguments().any(|arg| arg.get_id() == id);
        if has("bootstrap") && !has("dry_run") && !has("watch") && !NO_CHANGE.contains(&path) {
            without.push(path.to_owned());
        }
        command.get_subcommands().for_each(|sub| look(sub, format!("{path} {}", sub.get_name()).trim(), without));
    }
    let mut without = Vec::new();
    look(&logbus_cli::command(), "", &mut without);
    assert!(without.is_empty(), "there is no --dry-run: {}", without.join(", "));
}

#[test]
fn every_command_that_needs_confirmation_has_dry_run() {
    fn look(command: &clap::Command, path: &str, without: &mut Vec<String>) {
        let has = |id: &str| command.get_arguments().any(|arg| arg.get_id() == id);
        if (has("yes") || has("execute")) && !has("dry_run") {
            without.push(path.to_owned());
        }
        command.get_subcommands().for_each(|sub| look(sub, &format!("{path} {}", sub.get_name()), without));
    }
    let mut without = Vec::new();
    look(&logbus_cli::command(), "logbus", &mut without);
    assert!(without.is_empty(), "there is no --dry-run beside --yes or --execute: {}", without.join(", "));
}

#[test]
fn an_invalid_option_is_exit_code_2() {
    let rows = TABLE.iter().map(|row| {
        let words = format!("{} {} --frobnicate", row.command, row.args);
        (words, 2, "unexpected argument '--frobnicate' found".to_owned())
    });
    let wrong = USAGE_ERRORS.iter().map(|(words, beginning)| ((*words).to_owned(), 2, (*beginning).to_owned()));
    assert_failures(rows.chain(wrong).collect());
}

#[test]
fn an_unreachable_or_unresponsive_broker_is_exit_code_3() {
    let closed = format!("127.0.0.1:{}", free_port());

    // Nothing responds on these connections. They are accepted, because a full backlog would refuse further ones.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let silent = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || Vec::from_iter(listener.incoming()));

    let connecting = || TABLE.iter().filter(|row| row.cluster);
    let words = |row: &Row, address: &str| format!("{} {} -b {address} --timeout 1s", row.command, row.args);
    let absent =
        connecting().map(|row| (words(row, &closed), 3, format!("cannot reach {closed} (connection refused)")));
    let unresponsive = connecting().map(|row| (words(row, &silent), 3, "no response to ".to_owned()));
    assert_failures(absent.chain(unresponsive).collect());
}

#[test]
fn a_rejected_operation_is_exit_code_1() {
    let broker = Broker::with(&["auto.create.topics.enable=false"]);
    assert_eq!(run(&format!("topics create clicks -p 6 -b {}", broker.bootstrap())).code, 0);
    let directory = tempfile::tempdir().unwrap();
    let mut lines = Vec::new();
    for row in TABLE {
        for (args, beginning) in row.refused {
            let more = match (row.cluster, row.command) {
                (true, _) => format!("-b {}", broker.bootstrap()),
                (_, "broker") => format!("--data-dir {} --listener 127.0.0.1:0", directory.path().display()),
                _ => String::new(),
            };
            let beginning = beginning.replace("BROKER", &broker.bootstrap());
            lines.push((format!("{} {args} {more}", row.command), 1, beginning));
        }
    }
    // A listener address that is already in use.
    let taken = |option: &str, address: &str| {
        let data = directory.path().join(option);
        let other = if option == "listener" { "--admin-listener none" } else { "--listener 127.0.0.1:0" };
        let words = format!("broker --data-dir {} --{option} {address} {other}", data.display());
        (words, 1, format!("cannot listen on {address}"))
    };
    lines.push(taken("listener", &broker.bootstrap()));
    lines.push(taken("admin-listener", broker.admin().trim_start_matches("http://")));
    assert_failures(lines);
}

#[test]
fn partial_success_is_exit_code_4_and_a_failed_condition_is_5() {
    let broker = Broker::with(&["auto.create.topics.enable=false"]);
    let at = format!("-b {}", broker.bootstrap());
    assert_eq!(run(&format!("topics create one two {at}")).code, 0);
    let partly = run(&format!("topics describe one nothing {at}"));
    assert_eq!((partly.code, partly.err.lines().count()), (4, 2), "{}", partly.err);
    let partly = run(&format!("topics delete one nothing --yes {at}"));
    assert_eq!((partly.code, partly.out.as_str()), (4, "deleted topic one\n"), "{}", partly.err);
    assert_eq!(
        crate::support::harness::run_with_stdin(logbus(["produce", "two"]).args(at.split(' ')), "a\nb\n").code,
        0
    );
    let moved = format!("groups reset-offsets readers --topic two --to-earliest --create --execute {at}");
    assert_eq!(run(&moved).code, 0);
    assert_failures(vec![
        (format!("topics skew two --max 0.5 {at}"), 5, "a partition of two has 1.0 times the mean".to_owned()),
        (format!("lag readers --sample 0 --max 1 {at}"), 5, "lag is above the limit in 1 of 1 row".to_owned()),
        (format!("health --sample 0 --disk 0 --lag 1 {at}"), 5, "the cluster is unhealthy: ".to_owned()),
        (
            format!("wait --until topic-ready nothing --timeout 5s {at}"),
            5,
            "timed out waiting for topic-ready after ".to_owned(),
        ),
    ]);
}

#[test]
fn the_exit_code_is_the_same_when_stderr_is_closed() {
    for words in ["topics list --no-such-option", "topics list -b 127.0.0.1:1 --timeout 2s"] {
        let expected = run(words).code;
        let mut command = logbus(words.split(' '));
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        drop(child.stderr.take());
        assert_eq!(child.wait().unwrap().code(), Some(expected), "{words}");
    }
}
