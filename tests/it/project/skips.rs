//! Checks `scripts/skip`, which decides whether a skipped test fails.

use std::path::Path;
use std::process::Command;

use crate::support::harness::{CommandResult, command_result, repository};

fn run(command: &mut Command, log: &Path, no_skips: &str) -> CommandResult {
    command_result(command.env("LOGBUS_TEST_SKIP_LOG", log).env("LOGBUS_TEST_NO_SKIPS", no_skips).output().unwrap())
}

fn script(args: &[&str], log: &Path, no_skips: &str) -> CommandResult {
    run(Command::new(repository().join("scripts/skip")).args(args), log, no_skips)
}

#[test]
fn the_summary_counts_each_skipped_test_once() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("skips");
    assert_eq!(script(&["--summary"], &log, "").out, "Skipped tests: 0\n");
    for skip in [["b", "no jq"], ["a", "no jq"], ["a", "no jq"], ["a", "no\ntmux"]] {
        assert_eq!(script(&skip, &log, "").code, 0);
    }
    assert_eq!(script(&["--summary"], &log, "").out, "Skipped tests: 2\n  no jq:\n    a\n    b\n  no tmux:\n    a\n");
}

#[test]
fn only_an_excused_reason_passes_when_skips_are_not_allowed() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("skips");
    for reason in ["no jq", "root", "not root or no jq", ""] {
        let failed = script(&["a", reason], &log, "1");
        assert!(failed.code == 1 && failed.err.starts_with("FAILED a: "), "{reason}: {failed:?}");
    }
    assert_eq!(script(&["b", "not root"], &log, "1").code, 0);
    assert_eq!(script(&["--summary"], &log, "1").out, "Skipped tests: 1\n  not root:\n    b\n");
}

#[test]
fn a_rust_test_without_its_tool_fails_when_skips_are_not_allowed() {
    let directory = tempfile::tempdir().unwrap();
    let (log, path) = (directory.path().join("skips"), directory.path().join("bin"));
    // A PATH with only what scripts/skip needs.
    std::fs::create_dir(&path).unwrap();
    for tool in ["dirname", "grep", "mkdir", "sed", "tr"] {
        let found = command_result(Command::new("sh").args(["-c", &format!("command -v {tool}")]).output().unwrap());
        std::os::unix::fs::symlink(found.out.trim_end(), path.join(tool)).unwrap();
    }
    let name = "native::memory::a_short_lived_command_stays_below_40_mib";
    let mut test = Command::new(std::env::current_exe().unwrap());
    test.args(["--exact", name]).env("PATH", path);
    let failed = run(&mut test, &log, "1");
    assert!(failed.code != 0 && failed.err.contains(&format!("FAILED {name}: no python3")), "{failed:?}");
    assert_eq!(run(&mut test, &log, "").code, 0);
    assert_eq!(script(&["--summary"], &log, "").out, format!("Skipped tests: 1\n  no python3:\n    {name}\n"));
}
