//! Incidents of tiered storage.

use std::fs;

use logbus_model::TimestampMs;

use super::HOUR_MS;
use super::frontends::{Compared, Frontends, Outcome};
use super::storage::DiskImage;
use crate::support::harness::{command_result, logbus};
use crate::support::node_cluster::NodeCluster;
use crate::support::test_client::TestClient;
use crate::support::tiered_broker::TieredBroker;

/// Starts a broker whose topic `t` has offsets 0 to 29 only in the bucket.
fn filled() -> TieredBroker {
    let tiered = TieredBroker::start();
    tiered.create("t");
    let record_bytes = tiered.produce("t", 45) / 45;
    tiered.wait_for("t", "/tiers/remote_bytes", 40 * record_bytes);
    tiered.wait_for("t", "/tiers/local_bytes", 15 * record_bytes);
    tiered
}

fn agree_on(tiered: &TieredBroker, findings: &[&str]) -> Compared {
    Frontends::start(&tiered.broker.bootstrap()).agree_on(findings)
}

pub fn the_bucket_fails() -> Outcome {
    let tiered = filled();
    tiered.break_bucket();
    tiered.produce("t", 10);
    Some(agree_on(&tiered, &["fail uploads-failing", "fail bucket-unreachable"]))
}

pub fn the_metadata_topic_cannot_be_created() -> Outcome {
    let tiered = TieredBroker::with_metadata_replicas(3);
    tiered.create("t");
    tiered.produce("t", 25);
    Some(agree_on(&tiered, &["fail uploads-not-starting"]))
}

pub fn another_topic_uses_up_the_upload_quota() -> Outcome {
    let tiered = TieredBroker::with(&[
        "remote.log.manager.copier.thread.pool.size=1",
        "remote.log.manager.copy.max.bytes.per.second=1",
    ]);
    let frontends = Frontends::start(&tiered.broker.bootstrap());
    // The tools read a record's age only in the first of the waiting partitions, so `t` must sort first.
    ["uploading", "t"].into_iter().for_each(|topic| tiered.create(topic));

    // The first segment exhausts the quota, and the second one then occupies the only copier.
    let record_bytes = tiered.produce("uploading", 25) / 25;
    tiered.wait_for("uploading", "/tiers/remote_bytes", 10 * record_bytes);
    frontends.agree_on(&[]);

    tiered.produce_at("t", 25, TimestampMs::now() + -HOUR_MS);
    Some(frontends.agree_on(&["warn uploads-slow"]))
}

pub fn the_metadata_topic_is_deleted() -> Outcome {
    let mut tiered = filled();
    let mut delete = logbus("kafka-topics --delete --topic __remote_log_metadata --bootstrap-server".split(' '));
    assert_eq!(command_result(delete.arg(tiered.broker.bootstrap()).output().unwrap()).code, 0);
    tiered.broker.kill();
    fs::remove_file(tiered.broker.data().join("logbus-remote-log-metadata")).unwrap();
    tiered.broker.restart();
    Some(agree_on(&tiered, &["fail remote-metadata-missing", "fail remote-segments-orphaned"]))
}

pub fn each_broker_has_a_bucket_of_its_own() -> Outcome {
    let config = "remote.log.storage.system.enable=true\nlogbus.remote.storage.url=file://@HOME\n\
                  remote.log.manager.task.interval.ms=100\nrlmm.config.remote.log.metadata.topic.num.partitions=2\n\
                  rlmm.config.remote.log.metadata.topic.replication.factor=2\noffsets.topic.replication.factor=2";
    let cluster = NodeCluster::start(2, config);
    cluster.tool("topics create t --assignment 0:1 -c remote.storage.enable=true -c segment.bytes=1048576");
    cluster.tool("bench produce t -n 3000 -s 1000");
    Some(Frontends::start(cluster.address(0)).agree_on(&["fail bucket-not-shared", "fail remote-segment-unreadable"]))
}

pub fn an_object_is_deleted() -> Outcome {
    let tiered = filled();
    fs::remove_file(&tiered.objects()[1]).unwrap();
    Some(agree_on(&tiered, &["fail remote-segment-unreadable"]))
}

pub fn tiering_is_switched_off_while_the_bucket_fails() -> Outcome {
    let tiered = filled();
    tiered.break_bucket();
    let frontends = Frontends::start(&tiered.broker.bootstrap());
    frontends.tool("configs set --topic t remote.storage.enable=false remote.log.delete.on.disable=true --yes");
    Some(frontends.agree_on(&["fail remote-deletion-overdue"]))
}

pub fn a_tiered_broker_starts_from_an_older_disk() -> Outcome {
    let mut tiered = filled();
    let image = DiskImage::take(&mut tiered.broker);
    tiered.client = TestClient::connect(&tiered.broker.bootstrap());
    tiered.wait_for("t", "/uploads/state", "ok");
    let record_bytes = tiered.produce("t", 20) / 20;
    tiered.wait_for("t", "/tiers/remote_bytes", 60 * record_bytes);

    image.restore(&mut tiered.broker);
    Some(agree_on(&tiered, &["fail remote-segments-orphaned"]))
}
