//! A destination keeps what its source keeps, or the command says why not.

use logbus_model::TimestampMs;
use logbus_wire::batch::batches;

use super::{Codec, sides, values};
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::batch_of;

#[test]
fn a_new_topic_gets_the_effective_configs_of_its_source() {
    let (source, destination) = sides([&["log.retention.ms=-1", "log.cleanup.policy=compact,delete"], &[]]);
    source.done("topics create t");
    source.produce("t -k :", "k:v\n");
    source.done("backup create b");
    let runs = [
        source.expect(0, "copy t copied @TO --create-topics", ""),
        destination.expect(0, "backup restore b --rename t=restored --execute", ""),
    ];
    assert!(runs.iter().all(|ran| !ran.err.contains("warning")));
    for topic in ["copied", "restored"] {
        assert_eq!(
            ["retention.ms", "cleanup.policy"].map(|name| destination.config(topic, name)),
            ["-1", "compact,delete"]
        );
    }
}

#[test]
fn a_new_topic_keeps_the_replication_factor_of_its_source() {
    let cluster = LocalCluster::start(3, &["default.replication.factor=2"]);
    for factor in [1, 3] {
        cluster.tool(&format!("topics create t{factor} --replication-factor {factor}"));
        let warnings = cluster.tool(&format!("copy t{factor} copied{factor} --create-topics")).err;

        assert!(!warnings.contains("less durable"), "{warnings}");
        let copied = &cluster.metadata().unwrap().topics[&format!("copied{factor}")];
        assert_eq!(copied.partitions[0].replicas.len(), factor);
    }
}

#[test]
fn the_preview_and_the_copy_warn_if_the_destination_has_too_few_brokers() {
    let cluster = LocalCluster::start(2, &[]);
    let destination = LocalCluster::start(1, &[]);
    cluster.tool("topics create t --replication-factor 2");

    for option in ["--dry-run", ""] {
        let to = destination.bootstrap();
        let warnings = cluster.tool(&format!("copy t copied --to-bootstrap-server {to} --create-topics {option}")).err;
        assert!(warnings.contains("copied has a replication factor of 1 instead of 2"), "{option}: {warnings}");
    }
}

#[test]
fn a_last_copy_fails_if_the_destination_will_delete_the_records_or_the_source_has_more() {
    let (source, destination) = sides([&["log.retention.ms=-1"], &[]]);
    source.done("topics create t stamped");
    destination.done("topics create t");
    destination.done("topics create stamped -c message.timestamp.type=LogAppendTime -c retention.ms=-1");
    source.client().produce("t", 0, batch_of(b"old", TimestampMs(TimestampMs::now().0 - 30 * 86_400_000)));
    source.expect(0, "copy t t @TO --state s --allow-partial", "records of t exceed its retention.ms");
    source.expect(4, "copy t t @TO --state s --translate-offsets", "a cutover now would leave records behind");
    source.fill("stamped", 0..10);
    source.expect(0, "copy stamped stamped @TO --limit 1", "uses LogAppendTime");
    source.expect(
        4,
        "copy stamped stamped @TO --limit 3 --translate-offsets --append",
        "stamped has 7 offsets that the copy lacks",
    );
}

#[test]
fn batches_keep_their_codec_and_fit_the_destination() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..20_000);
    let shapes = |side: &super::Side, topic| {
        let records = side.client().fetch(topic, 0, 0).records.unwrap();
        let shapes =
            batches(&records).map_while(Result::ok).map(|(header, _)| (header.codec().unwrap(), header.record_count));
        shapes.collect::<Vec<_>>()
    };
    source.done("copy t same @TO --create-topics");
    assert!(shapes(&destination, "same").iter().all(|(codec, _)| *codec == Codec::Zstd));
    source.done("copy t plain @TO --create-topics -z none");
    assert_eq!(shapes(&destination, "plain")[0].0, Codec::None);
    destination.done("topics create small -c max.message.bytes=2000");
    source.expect(0, "copy t small @TO", "may refuse a large record");
    for topic in ["same", "plain", "small"] {
        assert!(destination.values(topic, 0) == values(0..20_000), "{topic}");
    }
}

#[test]
fn a_new_topic_accepts_the_future_timestamps_of_its_source() {
    let (source, destination) = sides([&["log.message.timestamp.after.max.ms=9223372036854775807"], &[]]);
    source.done("topics create t");
    source.client().produce("t", 0, batch_of(b"tomorrow", TimestampMs(TimestampMs::now().0 + 86_400_000)));
    source.done("copy t t @TO --create-topics");
    assert_eq!(destination.values("t", 0), ["tomorrow"]);
}
