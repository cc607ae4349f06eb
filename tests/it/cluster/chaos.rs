//! Runs `tests/chaos/run.py` for one minute with real clients, injects every kind of fault once, and checks the
//! verdict.
//!
//! Set `LOGBUS_CHAOS_SEED` to use a seed other than the default, which every change must pass.

use std::fs::File;
use std::process::{Command, Stdio};

use crate::support::harness::{logbus_bin, repository, skip};

/// Exit code of the script when its prerequisites are missing.
const EXIT_SKIPPED: i32 = 77;

#[test]
fn a_minute_of_faults_loses_duplicates_and_reorders_no_record() {
    let seed = std::env::var("LOGBUS_CHAOS_SEED").unwrap_or_else(|_| "1".to_owned());
    // The load does not back off on a busy machine, so concurrent test runs would starve each other of CPU.
    let lock_file = File::create(concat!(env!("CARGO_TARGET_TMPDIR"), "/chaos.lock")).unwrap();
    lock_file.lock().unwrap();
    let mut chaos = Command::new("python3");
    chaos.arg(repository().join("tests/chaos/run.py")).arg("--logbus").arg(logbus_bin());
    chaos.args(["--minutes", "1", "--partitions", "10", "--rate", "25", "--seed", &seed]);
    let Ok(output) = chaos.stdin(Stdio::null()).output() else { return skip("a minute of chaos", "no python3") };
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    match output.status.code() {
        Some(EXIT_SKIPPED) => skip("a minute of chaos", stderr.trim()),
        Some(0) => assert!(stdout.contains("chaos: green"), "{stdout}{stderr}"),
        code => panic!("exit code {code:?}\n{stdout}{stderr}"),
    }
}
