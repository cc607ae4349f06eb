//! Runs `tests/suites/chaos/run.py` with real clients, and `tests/suites/chaos/history.py`, and checks their verdicts.
//!
//! Set `LOGBUS_CHAOS_SEED` to use a seed other than the default, which every change must pass.

use std::fs::File;
use std::process::{Command, Stdio};

use crate::support::harness::{logbus_bin, repository, skip, skip_privileged};

/// Exit code of the script when its prerequisites are missing.
const EXIT_SKIPPED: i32 = 77;

#[test]
#[ignore = "slow: make test-full"]
fn a_minute_of_faults_loses_duplicates_and_reorders_no_record() {
    run_chaos(&["--minutes", "1", "--partitions", "10"]);
}

#[test]
#[ignore = "slow: make test-full"]
fn records_that_a_slow_consumer_fetched_before_a_power_cut_of_all_nodes_are_no_anomaly() {
    let fault = ["--minutes", "0.5", "--only", "power cut of all"];
    run_chaos(&[&fault[..], &["--partitions", "2", "--without-java", "--consumer-pause", "6"]].concat());
}

#[test]
fn a_killed_leader_loses_duplicates_and_reorders_no_record() {
    run_chaos(&["--minutes", "0.05", "--partitions", "2", "--only", "kill -9 leader", "--without-java"]);
}

#[test]
fn an_operators_history_destroys_only_what_was_ordered() {
    run_script("history", "history.py", &["--seed", "7", "--histories", "2", "--jobs", "2", "--setting", "plain"]);
}

fn run_chaos(options: &[&str]) {
    let seed = std::env::var("LOGBUS_CHAOS_SEED").unwrap_or_else(|_| "1".to_owned());
    // The load does not back off on a busy machine, so concurrent test runs would starve each other of CPU.
    let lock_file = File::create(concat!(env!("CARGO_TARGET_TMPDIR"), "/chaos.lock")).unwrap();
    lock_file.lock().unwrap();
    run_script("chaos", "run.py", &[options, &["--rate", "25", "--seed", &seed, "--setting", "plain"]].concat());
}

fn run_script(name: &str, script: &str, options: &[&str]) {
    let mut command = Command::new("python3");
    command.env("PYTHONPATH", repository());
    command.arg(repository().join("tests/suites/chaos").join(script)).arg("--logbus").arg(logbus_bin()).args(options);
    let Ok(output) = command.stdin(Stdio::null()).output() else { return skip(name, "no python3") };
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    match output.status.code() {
        Some(EXIT_SKIPPED) if stderr.contains("run it as root") => skip_privileged(name, "cannot create namespaces"),
        Some(EXIT_SKIPPED) => skip(name, stderr.trim()),
        Some(0) => assert!(stdout.contains(&format!("{name}: green")), "{stdout}{stderr}"),
        code => panic!("exit code {code:?}\n{stdout}{stderr}"),
    }
}
