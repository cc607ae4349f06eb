//! Checks that the committed completions and man pages match the command table, and that the README's example runs.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::support::harness::{logbus_bin, repository, skip_privileged};

#[test]
fn completions_and_man_pages_are_up_to_date() {
    let update = std::env::var_os("UPDATE_GOLDEN").is_some();
    let mut expected = BTreeSet::new();
    for (path, text) in logbus::cli::docs::generated().unwrap() {
        let file = repository().join(&path);
        if update {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(&file, &text).unwrap();
        }
        let committed = fs::read_to_string(&file).unwrap_or_default();
        assert!(committed == text, "{} is stale: run UPDATE_GOLDEN=1 cargo test --test it docs", path.display());
        expected.insert(path);
    }
    for folder in ["completions", "man/man1"] {
        for entry in fs::read_dir(repository().join(folder)).unwrap() {
            let path = PathBuf::from(folder).join(entry.unwrap().file_name());
            if update && !expected.contains(&path) {
                fs::remove_file(repository().join(&path)).unwrap();
            } else {
                assert!(expected.contains(&path), "{} belongs to no command: remove it", path.display());
            }
        }
    }
}

#[test]
fn readme_example_runs_as_written() {
    let script = repository().join("scripts/pictures.py");
    let ran = Command::new(script).arg(logbus_bin()).arg("--check").output().unwrap();
    if ran.status.code() == Some(77) {
        return skip_privileged("the example of the README", "cannot create namespaces");
    }
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
}
