//! `health` and `brokers rebalance` against mock brokers with the metadata of a large cluster.

use std::process::Command;

use crate::support::harness::{command_result, logbus_bin, skip};

#[test]
#[ignore = "slow: make test-full"]
fn verdicts_are_right_with_more_brokers_than_the_soft_limit_on_open_files() {
    let mut script = Command::new("python3");
    script.env("PYTHONPATH", env!("CARGO_MANIFEST_DIR")).args(["-m", "benches.compare", "large-cluster"]);
    script.args(["--brokers", "1100", "--partitions", "50000", "--logbus"]).arg(logbus_bin());
    let Ok(output) = script.output() else { return skip("a large cluster", "no python3") };
    let done = command_result(output);
    assert_eq!(done.code, 0, "{}{}", done.out, done.err);
}
