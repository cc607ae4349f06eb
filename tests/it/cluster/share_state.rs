//! Delivery to share groups while a part of `__share_group_state` is unavailable.

use std::time::Duration;

use logbus_model::{TimestampMs, partition_for_coordinator};

use crate::support::harness::wait_until;
use crate::support::local_cluster::LocalCluster;
use crate::support::share_member::{ACCEPT, ShareMember};
use crate::support::test_client::{TestClient, batch_of};

#[test]
#[ignore = "slow: make test-full"]
fn a_state_partition_that_cannot_commit_does_not_stop_delivery_for_the_others() {
    // Requests for the failing partition wait for longer than this test does.
    let cluster = LocalCluster::start(3, &["share.coordinator.write.timeout.ms=900000"]);
    cluster.tool("topics create __consumer_offsets --assignment 1 -c min.insync.replicas=1");
    cluster.tool("topics create __share_group_state --assignment 2:3,2:1 -c min.insync.replicas=2");
    cluster.tool(&format!("topics create t --assignment {} -c min.insync.replicas=1", ["1"; 60].join(",")));
    cluster.tool("configs set --group g share.auto.offset.reset=earliest");
    cluster.wait_until_in_sync();
    let leader = cluster.bootstrap().split(',').next().unwrap();
    let [mut stuck, mut healthy] = ["a", "b"].map(|id| ShareMember::join(leader, id));
    let topic_id = stuck.topic_id;
    (stuck.partitions, healthy.partitions) =
        (0..60).partition(|index| partition_for_coordinator(&format!("g:{topic_id}:{index}"), 2) == 0);
    healthy.partitions.truncate(1);

    cluster.run_ok("pause 3");
    // The first load writes a start offset that cannot be committed. The reads of the other loads then wait for it.
    let others = stuck.partitions.split_off(1);
    assert_eq!(stuck.try_fetch(1), []);
    stuck.partitions.extend(others);
    let (producer, partition) = (TestClient::connect(leader), healthy.partitions[0]);
    for offset in 0..5 {
        // Let the lease expire, so that the delivery needs a read.
        std::thread::sleep(Duration::from_millis(1_100));
        assert_eq!(producer.produce("t", partition, batch_of(b"v", TimestampMs::now())).error_code, 0);
        assert!(wait_until(|| stuck.try_fetch(1).is_empty() && healthy.try_fetch(1) == [(partition, offset)]));
        healthy.acknowledge(&[(partition, offset)], ACCEPT).unwrap();
    }
}
