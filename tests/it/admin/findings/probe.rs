//! The test records of `--probe`.

use super::frontends::{Frontends, Outcome};
use crate::support::harness::Broker;
use crate::support::local_cluster::LocalCluster;

pub fn a_broker_refuses_the_test_record() -> Outcome {
    let broker = Broker::start();
    let frontends =
        Frontends::with_daemon_options(&broker.bootstrap(), "", &["--probe"]).with_health_options("--probe");
    frontends.tool("health --probe --disk 100");
    frontends.tool("configs set --topic logbus-probe max.message.bytes=10 --yes");

    // The daemon's probe is also a client that keeps being refused, and that finding has the fix.
    Some(frontends.agree_on(&["fail probe-failed", "warn producer-refused:logbus"]))
}

#[test]
fn health_writes_one_record_through_each_broker_and_only_with_the_option() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("health --disk 100");
    assert!(!cluster.try_tool("topics list").out.contains("logbus-probe"));

    let probed = cluster.try_tool("health --probe --disk 100");
    assert_eq!(probed.code, 0, "{probed:?}");
    assert!((1..=3).all(|id| probed.out.replace("\n      ", " ").contains(&format!("broker {id} in "))), "{probed:?}");
    assert_eq!(cluster.try_tool("consume logbus-probe --from-beginning --until end").out.lines().count(), 3);
}

#[test]
fn the_probe_writes_neither_with_a_read_only_profile_nor_to_another_topic_of_its_name() {
    let broker = Broker::start();
    let read_only = Frontends::with(&broker.bootstrap(), "logbus.read.only=true").run("health --probe --disk 100");
    assert!(read_only.code == 1 && read_only.err.contains("read-only"), "{read_only:?}");

    let frontends = Frontends::start(&broker.bootstrap());
    frontends.tool("topics create logbus-probe");
    let foreign = frontends.run("health --probe --disk 100");
    assert!(foreign.code == 4 && foreign.err.contains("was not created by the probe"), "{foreign:?}");
    assert_eq!(frontends.run("consume logbus-probe --from-beginning --until end").out, "");
}
