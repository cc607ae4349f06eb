//! Reports tests, and parts of tests, that cannot run on this machine.

#[path = "../../harness/skips/skip.rs"]
mod shared;

pub use shared::skip;

/// Reports that an action that needs root failed. Only a user other than root is excused.
pub fn skip_privileged(what: &str, failure: &str) {
    skip(what, if rustix::process::geteuid().is_root() { failure } else { "not root" });
}

/// Returns whether to assert time and rate limits. They hold only for a release binary on an idle machine, which is
/// how `make test-timing` runs them.
pub fn asserts_timing() -> bool {
    std::env::var_os("LOGBUS_TEST_TIMING").is_some_and(|value| value == "1")
}
