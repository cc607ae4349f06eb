//! `copy --follow`.

use rustix::process::Signal;

use super::{Running, Transaction, sides, values};
use crate::support::http::send_to;

const STANDBY: &str = "copy * * @TO --create-topics --follow --translate-offsets --sync-interval 200ms";

fn metrics(standby: &Running) -> String {
    standby.wait_for("/metrics");
    let err = standby.err();
    let address = err.split("http://").nth(1).unwrap().split('/').next().unwrap();
    send_to(address, "GET", "/metrics", "", "").unwrap().body
}

#[test]
fn a_standby_follows_topics_partitions_configs_and_groups_through_outages() {
    let (mut source, mut destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..10);
    source.done("topics trim t --offset 4 --yes");
    source.commit("app", "t", 7);
    let mut standby = source.spawn(&format!("{STANDBY} --state s --metrics-listener 127.0.0.1:0"));
    standby.wait(|| destination.offset("app", "t") == Some(3));
    source.expect(1, "copy * * @TO --state s", "another process is using s");

    source.done("topics alter t --partitions 2 --execute");
    source.done("topics create new");
    source.done("configs set --topic t retention.ms=999000000");
    source.produce("t -p 1", "second\n");
    source.fill("new", 0..1);
    standby.wait(|| destination.values("t", 1) == ["second"] && destination.values("new", 0) == ["v0"]);
    standby.wait(|| destination.config("t", "retention.ms") == "999000000");
    source.done("topics delete new --yes");
    standby.wait_for("topic new is gone from the source");

    destination.broker.kill();
    source.fill("t", 10..20);
    standby.wait(|| metrics(&standby).contains("logbus_copy_lag_records{topic=\"t\"} 10"));
    standby.wait_for("warning: waiting for");
    destination.broker.restart();
    Transaction::open(&source, "t", &values(20..25)).end(true);
    source.fill("t", 25..30);
    source.commit("app", "t", 28);
    standby.wait(|| destination.offset("app", "t") == Some(23));
    source.commit("app", "t", 5);
    standby.wait(|| destination.offset("app", "t") == Some(1));

    source.broker.kill();
    standby.wait(|| metrics(&standby).contains("logbus_copy_cluster_up{side=\"source\"} 0"));
    assert!(!metrics(&standby).contains("logbus_copy_lag_records{"), "the lag is unknown");
    source.broker.restart();
    source.fill("t", 30..31);
    standby.wait(|| destination.values("t", 0) == values(4..31));
    assert_eq!((standby.stop(), destination.values("new", 0)), (0, values(0..1)), "{}", standby.err());
    source.done("copy * * @TO --state s --translate-offsets");
    source.done("copy * * @TO --verify");
}

#[test]
fn a_standby_leaves_a_group_alone_that_consumes_in_the_destination() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..10);
    ["member", "manual", "idle"].iter().for_each(|group| source.commit(group, "t", 2));
    let standby = source.spawn(&format!("{STANDBY} --group progress"));
    standby.wait_for("3 groups synced");
    let member = destination.spawn("consume t --group member");
    destination.commit("manual", "t", 3);
    standby.wait_for("group member is not synced: it has members in the destination");
    ["member", "manual", "idle"].iter().for_each(|group| source.commit(group, "t", 6));
    standby.wait(|| destination.offset("idle", "t") == Some(6));
    assert_eq!((destination.offset("manual", "t"), destination.offset("progress", "t")), (Some(3), None));
    assert_ne!(destination.offset("member", "t"), Some(6));
    drop((member, standby));

    // A group keeps no offset map, so the next run searches for the record.
    source.done("copy t t @TO --group progress");
    source.commit("late", "t", 4);
    let standby = source.spawn(&format!("{STANDBY} --group progress"));
    standby.wait(|| destination.offset("late", "t") == Some(4));
}

#[test]
fn records_are_not_copied_back_to_where_they_came_from() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..3);
    let mut standby = source.spawn(STANDBY);
    standby.wait(|| destination.offset("logbus-standby", "t") == Some(3));
    destination.expect(1, "copy * * @TO --follow", "cannot copy in a loop");
    standby.stop();
    destination.expect(1, "copy t t @TO", "to fail back, run `failback` against the destination");
    source.done("topics delete t --yes");
    destination.done("copy * * @TO --create-topics --translate-offsets");
    assert_eq!((source.values("t", 0), source.offset("logbus-standby", "t")), (values(0..3), None));
}

#[test]
fn a_topic_that_changes_under_a_standby_stops_alone_and_fails_the_run() {
    let (mut source, destination) = sides([&[], &[]]);
    source.done("topics create recreated truncated wiped good");
    let topics = ["recreated", "truncated", "wiped", "good"];
    topics.iter().for_each(|topic| source.fill(topic, 0..5));
    let snapshot = source.snapshot("truncated");
    source.fill("truncated", 5..10);
    let mut standby = source.spawn(&format!("{STANDBY} --state s"));
    standby.wait_for("25 copied, caught up");

    standby.signal(Signal::STOP);
    source.recreate("recreated", 1);
    destination.done("topics delete wiped --yes");
    source.lose_later_records("truncated", &snapshot);
    ["recreated", "truncated", "good"].iter().for_each(|topic| source.fill(topic, 100..120));
    standby.signal(Signal::CONT);
    // A record that is in flight while the standby creates the topic again would be the first in it, and stop its copy.
    standby.wait(|| destination.values("wiped", 0) == values(0..5));
    source.fill("wiped", 100..120);
    standby.wait_for("recreated is not being copied");
    standby.wait_for("truncated-0 was truncated to offset 5");
    let whole = [values(0..5), values(100..120)].concat();
    standby.wait(|| ["wiped", "good"].iter().all(|topic| destination.values(topic, 0) == whole));
    assert_eq!(["recreated", "truncated"].map(|topic| destination.values(topic, 0)), [values(0..5), values(0..10)]);
    assert_eq!(standby.stop(), 1, "{}", standby.err());
}

#[test]
fn a_standby_starts_in_a_topic_that_is_in_use_and_a_plain_copy_recovers_it() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t -c segment.ms=3600000");
    source.fill("t", 0..2);
    destination.done("topics create t -c retention.ms=86400000 -c segment.ms=7200000");
    destination.fill("t", 50..51);
    let standby = source.spawn(&format!("{STANDBY} --state s --append"));
    standby.wait(|| destination.values("t", 0).len() == 3 && destination.offset("logbus-standby", "t").is_some());
    // It keeps the topic's own configs, but raises a limit that would lose records.
    assert_eq!(destination.config("t", "segment.ms"), "7200000");
    assert_eq!(destination.config("t", "retention.ms"), "604800000");
    drop(standby);
    destination.run("failover --execute", "");

    source.produce("t", "\0\0\0\0\u{1}framed\n");
    source.expect(4, "copy * * @TO --state s --create-topics", "have schema IDs");
    assert_eq!(destination.values("t", 0).len(), 4);
}
