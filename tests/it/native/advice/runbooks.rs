//! The advice that the runbook scripts give for each diagnosis. A stand-in for `logbus` returns prepared JSON.

use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::support::harness::{CommandResult, command_result, repository, skip};

/// Runs a script with `--dry-run`. Each response is (the start of a command line, its data, its exit code).
fn dry_run(script: &str, words: &[&str], responses: &[(&str, Value, i32)]) -> Option<CommandResult> {
    if Command::new("jq").arg("--version").stdout(Stdio::null()).status().is_err() {
        skip("runbook advice", "no jq");
        return None;
    }
    let directory = tempfile::tempdir().unwrap();
    let case = |(command, data, code): &(&str, Value, i32)| {
        format!("'{command}'*) cat <<'END'\n{}\nEND\nexit {code} ;;\n", json!({ "data": data }))
    };
    let cases: String = responses.iter().map(case).collect();
    let stand_in = directory.path().join("logbus");
    std::fs::write(&stand_in, format!("#!/bin/sh\ncase \"$*\" in\n{cases}'brokers list'*) ;;\n*) exit 1 ;;\nesac\n"))
        .unwrap();
    std::fs::set_permissions(&stand_in, std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut command = Command::new(repository().join(format!("docs/runbooks/{script}.sh")));
    Some(command_result(command.arg("--dry-run").args(words).env("LOGBUS", stand_in).output().unwrap()))
}

/// Returns a row of `logbus lag` for a group with one member. Each partition is (its lag, its verdict).
fn row(group: &str, verdict: Value, partitions: &[(i64, &str)]) -> Value {
    let partition = |(index, (lag, is)): (usize, &(i64, &str))| json!({ "partition": index, "lag": lag, "committed": 40, "member": 0, "verdict": { "is": is } });
    let lag: i64 = partitions.iter().map(|(lag, _)| lag).sum();
    let partitions: Vec<Value> = partitions.iter().enumerate().map(partition).collect();
    json!({
        "group": group, "topic": "t", "members": 1, "lag": lag, "min_unread": lag, "verdict": verdict,
        "partitions": partitions,
    })
}

#[test]
fn consumer_lag_gives_only_advice_that_fits_the_cause() {
    const BEHIND: &str = "falling-behind";
    let held = json!({ "is": "held-back", "why": { "whose": "transaction sink" } });
    let looping = json!({ "is": "rebalancing", "why": { "rejoins": 4, "seconds": 50 } });
    let rows = json!([
        row("even", json!({ "is": BEHIND }), &[(5_000, BEHIND), (5_000, BEHIND)]),
        row("hot", json!({ "is": BEHIND }), &[(400, "ok"), (9_600, BEHIND)]),
        row("held", held, &[(9_000, "held-back")]),
        row("stuck", json!({ "is": "stalled" }), &[(3, "ok"), (9_000, "stalled")]),
        row("-my 'own' $HOME", looping, &[(9_000, "rebalancing")]),
    ]);
    let Some(ran) = dry_run("consumer-lag", &["--start-with", "true"], &[("lag", rows, 0)]) else { return };
    assert_eq!(ran.code, 5, "{}{}", ran.out, ran.err);
    let started: Vec<&str> = ran.out.lines().filter(|line| line.contains("start consumers")).collect();
    assert_eq!(started, ["would: start consumers of even: true"]);
    for advice in [
        "more consumers do not help hot: only one can read t-1",
        "held waits for transaction sink",
        "stuck is stuck at offset 40 of t-1 (1 of 2 partitions are stuck)",
        r"logbus groups describe --members -- '-my '\''own'\'' $HOME'",
    ] {
        assert!(ran.out.contains(advice), "{advice}\n{}", ran.out);
    }
    assert!(!ran.out.contains("offset-reset"), "{}", ran.out);
}

#[test]
fn consumer_lag_does_not_report_an_unknown_lag_as_healthy() {
    let small = json!([row("g", json!({ "is": "ok" }), &[(18, "ok")])]);
    for (rows, code, expected) in [(small.clone(), 0, 0), (small, 4, 5), (json!([]), 0, 5)] {
        let Some(ran) = dry_run("consumer-lag", &["g"], &[("lag", rows, code)]) else { return };
        assert_eq!(ran.code, expected, "{}{}", ran.out, ran.err);
    }
}

#[test]
fn hanging_transaction_leaves_the_transactions_of_other_topics_alone() {
    let open = |id: &str, partition: &str| json!({ "transactional_id": id, "state": "Ongoing", "coordinator": 1, "partitions": [partition] });
    let both = json!([open("old job", "orders-0"), open("flink", "orders-eu-0")]);
    let responses = [
        ("transactions find-hanging", json!([]), 0),
        ("transactions list", both.clone(), 0),
        ("transactions describe", both, 0),
    ];
    let Some(ran) = dry_run("hanging-transaction", &["--topic", "orders", "--open"], &responses) else { return };
    let aborts = "would: abort the running transaction of old job: its records are lost";
    assert!(ran.out.contains(aborts) && !ran.out.contains("flink"), "{}{}", ran.out, ran.err);
}
