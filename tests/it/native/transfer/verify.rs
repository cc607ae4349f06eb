//! `copy --verify`.

use logbus_model::TimestampMs;

use super::{Transaction, sides, values};
use crate::support::test_client::batch_of;

#[test]
fn verification_names_each_kind_of_difference() {
    let (source, destination) = sides([&[], &[]]);
    let (copy, verify) = ("copy * * @TO --state s --create-topics --translate-offsets", "copy * * @TO --verify");
    source.done("topics create t");
    source.expect(5, verify, "the destination lacks topic t");
    source.fill("t", 0..10);
    Transaction::open(&source, "t", &values(90..95)).end(false);
    Transaction::open(&source, "t", &values(10..20)).end(true);
    source.commit("app", "t", 18);
    source.done(copy);
    assert_eq!(destination.offset("app", "t"), Some(12));
    source.expect(0, verify, "the copy is equal: 1 topic, 1 group");
    source.done("topics trim t --offset 4 --yes");
    assert_eq!(source.json(verify)["topics"][0]["older_records"], 4);

    for (offset, difference) in [(15, "group app would skip 3 records"), (11, "group app would repeat 1 record")] {
        destination.commit("app", "t", offset);
        source.expect(5, verify, difference);
    }
    source.done(&format!("{verify} --no-groups"));
    source.done(copy);
    let open = Transaction::open(&source, "t", &values(20..22));
    source.expect(4, verify, "an open transaction holds back 2 offsets of t-0");
    open.end(true);
    source.expect(5, verify, "t-0: the copy lacks 2 records");
    destination.fill("t", 50..52);
    source.expect(5, verify, "differs from offset 20 of the copy");
}

#[test]
fn compacted_topics_and_copies_by_key_are_compared_by_what_they_hold() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t -p 1 -c cleanup.policy=compact");
    source.produce("t -k :", "a:1\nb:1\na:2\n");
    destination.done("topics create t -p 1 -c cleanup.policy=compact");
    destination.done("topics create wide -p 3");
    source.done("copy t t @TO --key b");
    source.expect(5, "copy t t @TO --verify", "the copy lacks 1 key");
    source.done("copy t t @TO --append");
    source.done("copy t t @TO --verify");
    source.done("copy t wide @TO --by-key");
    source.done("copy t wide @TO --by-key --verify");
    destination.produce("wide", "extra\n");
    source.expect(5, "copy t wide @TO --by-key --verify", "the 4 records of the copy are not the 3 of the source");
}

#[test]
fn duplicates_are_not_taken_for_records_that_the_source_has_deleted() {
    let (source, _destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..30);
    source.done("topics trim t --offset 20 --yes");
    source.done("copy t t @TO --create-topics --limit 3");
    source.done("copy t t @TO --translate-offsets --append");
    source.expect(5, "copy t t @TO --verify", "offset 23 differs from offset 3 of the copy");
}

#[test]
fn records_that_are_due_for_deletion_may_be_missing() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.client().produce("t", 0, batch_of(b"expired", TimestampMs(1)));
    source.client().produce("t", 0, batch_of(b"current", TimestampMs::now()));
    let copy = "copy t t @TO --create-topics --state s --translate-offsets";
    source.done(copy);
    destination.done("topics trim t --offset 1 --yes");
    source.done(copy);
    source.done("copy t t @TO --verify");
}

#[test]
fn a_group_is_compared_across_tombstones_and_older_records() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create keyed -c cleanup.policy=compact");
    source.done("topics create trimmed tested");
    source.produce("keyed --input-format json", "{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"a\",\"value\":null}\n");
    ["trimmed", "tested"].iter().for_each(|topic| source.fill(topic, 0..10));
    source.done("topics trim tested --offset 5 --yes");
    destination.done("topics create tested");
    destination.fill("tested", 50..52);
    source.done("copy * * @TO --create-topics --append");
    source.done("topics trim trimmed --offset 5 --yes");
    for (topic, offsets, difference) in [("keyed", [1, 2], "skip 1 record"), ("trimmed", [5, 0], "repeat 5 records")] {
        source.commit_directly(topic, topic, offsets[0]);
        destination.commit_directly(topic, topic, offsets[1]);
        source.expect(5, &format!("copy {topic} {topic} @TO --verify"), difference);
    }
    source.expect(4, "copy tested tested @TO --verify", "newer than its first");
}
