//! Copies, standbys and failovers.

use crate::native::transfer::{sides, values};

const AUTHORIZER: [&str; 2] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found=true",
];
const FOLLOW: &str = "--create-topics --follow --sync-interval 100ms";

#[test]
fn a_standby_by_key_fails_over_and_back() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    destination.done("topics create t -p 4");
    source.produce("t -k :", "a:1\nb:2\nc:3\nd:4\n");
    let standby = source.spawn(&format!("copy t t @TO --by-key --state s {FOLLOW}"));
    standby.wait_for("caught up");
    standby.wait(|| destination.run("failover", "").code == 0);
    drop(standby);
    destination.done("failover --execute");

    source.produce("t -k :", "a:5\nb:6\nc:7\nd:8\n");
    source.expect(1, "recover t @TO --state s --execute", "add --by-key");
    source.done("recover t @TO --state s --by-key --execute");
    let partition_of = |value: u32| (0..4).find(|index| destination.values("t", *index).contains(&value.to_string()));
    assert_eq!([5, 6, 7, 8].map(partition_of), [1, 2, 3, 4].map(partition_of));
    source.done(&format!("failback --from-bootstrap-server {}", source.other.0));
}

#[test]
fn a_standby_starts_in_a_topic_that_is_in_use_and_a_plain_copy_recovers_it() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t -c segment.ms=3600000");
    source.fill("t", 0..2);
    destination.done("topics create t -c retention.ms=86400000 -c segment.ms=7200000");
    destination.fill("t", 50..51);
    let standby = source.spawn(&format!("copy * * @TO --state s --translate-offsets {FOLLOW}"));
    standby.wait(|| destination.values("t", 0).len() == 3 && destination.offset("logbus-standby", "t").is_some());
    // It keeps the topic's own configs, as 0.5.0 did, but raises a limit that would lose records, as 0.6.0 did.
    assert_eq!(destination.config("t", "segment.ms"), "7200000");
    assert_eq!(destination.config("t", "retention.ms"), "604800000");
    drop(standby);
    destination.run("failover --execute", "");

    // Both clusters use one registry.
    source.produce("t", "\0\0\0\0\u{1}framed\n");
    source.expect(0, "copy * * @TO --state s --create-topics", "have schema IDs");
    assert_eq!(destination.values("t", 0).len(), 4);
}

#[test]
fn copies_and_standbys_need_no_read_on_the_topic_of_the_fences() {
    let (source, destination) = sides([&[], &AUTHORIZER]);
    source.done("topics create t");
    source.fill("t", 0..3);
    destination.done("topics create other");
    destination.run("failover other --execute", "");
    destination.done("acls add --allow User:ANONYMOUS --operation describe --topic __logbus_failover --yes");

    let line = format!("copy t t @TO --state s {FOLLOW}");
    let mut standby = source.spawn(&line);
    standby.wait(|| destination.values("t", 0) == values(0..3) && destination.offset("logbus-standby", "t").is_some());
    destination.done("copy t within --create-topics");
    destination.done("copy t outside @TO --create-topics");
    destination.run("failover t --execute", "");
    assert!(standby.exit_code() == 1 && standby.err().contains("the copy is fenced"), "{}", standby.err());

    // This has the effect of offsets.retention.minutes, after which the standby of 0.5.0 wrote to the topic again.
    destination.done("groups delete logbus-standby --execute");
    source.expect(1, &line, "give the standby Read on topic __logbus_failover");
}
