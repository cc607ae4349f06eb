//! The warning that the controller cannot compare logs after a power cut.

use crate::support::harness::{command_result, logbus, wait_until};
use crate::support::node_cluster::NodeCluster;

const WARNING: &str = "power-cut protection is off";

#[test]
fn a_logbus_cluster_at_old_feature_levels_gets_the_warning_only_for_a_migration_to_kafka() {
    let cluster = NodeCluster::formatted(3, "", &["--release-version", "3.9"]);
    cluster.tool("topics create t --assignment 0:1:2");
    let run = |line: &str| command_result(logbus(line.split(' ')).args(["-b", cluster.address(0)]).output().unwrap());
    assert!(wait_until(|| run("migrate status").code == 0));

    for line in ["health --sample 0 -o json", "migrate status"] {
        let result = run(line);
        assert!(!result.out.is_empty(), "{line}: {result:?}");
        assert!(!result.out.contains(WARNING) && !result.err.contains(WARNING), "{line}: {result:?}");
    }

    let check = run("migrate check --to kafka");
    assert!(check.code == 0 && check.out.contains(WARNING), "{check:?}");

    let plan = run("migrate plan --to kafka");
    assert!(plan.code == 0 && plan.err.contains(WARNING), "{plan:?}");
}
