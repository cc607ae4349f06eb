//! `logbus dump-log` on single files.

use std::path::Path;

use crate::support::harness::{CommandResult, command_result, logbus, repository};

fn dump(path: &Path, options: &[&str]) -> CommandResult {
    command_result(logbus(["dump-log", "-p"]).arg(path).args(options).output().unwrap())
}

fn segment() -> std::path::PathBuf {
    repository().join("tests/data/fixtures/segments/magic2/00000000000000000000.log")
}

#[test]
fn a_renamed_segment_has_the_same_records() {
    let records = |path: &Path| {
        let dumped = dump(path, &[]);
        assert_eq!(dumped.code, 0, "{dumped:?}");
        Vec::from_iter(dumped.out.lines().filter(|line| line.starts_with("| offset")).map(str::to_owned))
    };
    let expected = records(&segment());
    assert!(!expected.is_empty());

    let directory = tempfile::tempdir().unwrap();
    for name in ["00000000000000000000.log.deleted", "00000000000000000000.log.bak", "rescued.log", "rescued"] {
        let renamed = directory.path().join(name);
        std::fs::copy(segment(), &renamed).unwrap();
        assert_eq!(records(&renamed), expected, "{name}");
    }

    let notes = directory.path().join("notes");
    std::fs::write(&notes, "These are no batches. ".repeat(10)).unwrap();
    assert_eq!(dump(&notes, &[]).code, 1);
}

#[test]
fn an_empty_range_is_a_usage_error() {
    assert_eq!(dump(&segment(), &["--since", "-1h", "--until", "-2h"]).code, 2);
    assert_eq!(dump(&segment(), &["--from-offset", "5", "--to-offset", "4"]).code, 2);
}
