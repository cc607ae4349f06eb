//! Reports skipped Rust tests to `scripts/skip`. Integration and unit tests include this file with `#[path]`.

use std::path::Path;
use std::process::Command;

/// Reports that `what` cannot be tested on this machine.
///
/// # Panics
/// Panics if skips are not allowed and `tests/harness/skips/excused.txt` does not list the reason.
pub fn skip(what: &str, reason: &str) {
    let mut scripts = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().map(|folder| folder.join("scripts/skip"));
    let script = scripts.find(|script| script.exists()).expect("the repository has scripts/skip");
    // The test runner names each thread after its test.
    let thread = std::thread::current();
    let test = thread.name().filter(|name| name.contains("::")).unwrap_or(what);
    let status = Command::new(script).args([test, reason]).status().expect("scripts/skip runs");
    assert!(status.success(), "cannot test {what}: {reason}");
}
