//! `failover`, and the groups, redrives and registries around a standby.

use rustix::process::Signal;

use super::{Side, Transaction, sides, sides_of, values};
use crate::support::harness::{Broker, free_port, wait_until};
use crate::support::http::request;

pub(super) const STANDBY: &str =
    "copy * * @TO --state s --create-topics --translate-offsets --follow --sync-interval 200ms";
const LAST_COPY: &str = "copy * * @TO --state s --create-topics --translate-offsets";

/// Runs a standby until it has synced ten records and a group that has read them.
pub(super) fn with_stopped_standby() -> (Side, Side) {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..10);
    source.commit_directly("app", "t", 10);
    let standby = source.spawn(STANDBY);
    standby.wait(|| destination.offset("app", "t") == Some(10) && destination.run("failover", "").code == 0);
    drop(standby);
    (source, destination)
}

pub(super) fn register(side: &Side, subject: &str, kind: &str) {
    let body = format!(r#"{{"schema":"\"{kind}\""}}"#);
    assert!(request(&side.broker, "POST", &format!("/subjects/{subject}/versions"), &body).json()["id"].is_number());
}

#[test]
fn a_failover_stops_a_standby_and_allows_only_the_missing_records() {
    let (source, destination) = with_stopped_standby();
    source.expect(1, "failover --execute", "no standby has written to this cluster");
    source.done("topics create keyed -c cleanup.policy=compact");
    let mut standby = source.spawn(STANDBY);
    standby.wait(|| destination.run("failover keyed t", "").code == 0);
    destination.expect(0, "failover", "Nothing was changed");
    destination.expect(0, "failover --execute", "Fenced the standby of 2 topics");
    source.fill("t", 10..12);
    assert!(standby.exit_code() == 1 && standby.err().contains("the copy is fenced"), "{}", standby.err());
    destination.expect(0, "failover --execute", "already fenced");
    [STANDBY, LAST_COPY].iter().for_each(|line| drop(source.expect(1, line, "the copy is fenced")));
    destination.fill("t", 50..52);
    source.expect(1, "copy t* t* @TO --state lost", "there is no saved progress");
    source.expect(0, "copy * * @TO --state s", "does what `logbus recover --execute` does");
    assert_eq!(destination.values("t", 0), [values(0..10), values(50..52), values(10..12)].concat());
}

#[test]
fn a_group_is_not_moved_across_records_of_another_producer() {
    let (source, destination) = with_stopped_standby();
    source.fill("t", 10..12);
    ["app", "late"].iter().for_each(|group| source.commit_directly(group, "t", 12));
    destination.fill("t", 50..60);
    let offsets = || ["app", "late"].map(|group| destination.offset(group, "t"));
    let standby = source.spawn(STANDBY);
    standby
        .wait_for("group app is not synced: it would skip records that another producer wrote to t-0 from offset 10");
    standby.wait(|| offsets() == [Some(10); 2] && destination.run("failover", "").code == 4);
    drop(standby);
    source.expect(4, LAST_COPY, "it would skip records that another producer wrote");
    // The standby's machine is lost too.
    source.expect(4, "copy * * @TO --state other --translate-offsets --append", "it would skip records");
    assert_eq!(offsets(), [Some(10); 2]);
}

#[test]
fn a_restarted_standby_tells_its_own_commits_from_those_of_others() {
    let (source, destination) = with_stopped_standby();
    source.commit_directly("app", "t", 4);
    let standby = source.spawn(STANDBY);
    standby.wait(|| destination.offset("app", "t") == Some(4));
    source.done("groups delete app --yes");
    standby.wait_for("group app is gone from the source");
    source.expect(5, "copy * * @TO --verify", "group app would skip 4 records");
    source.commit_directly("app", "t", 2);
    standby.wait(|| destination.offset("app", "t") == Some(2));
    drop(standby);
    destination.commit_directly("app", "t", 3);
    source.commit_directly("app", "t", 8);
    source.spawn(STANDBY).wait_for("it has other offsets in the destination");
    assert_eq!(destination.offset("app", "t"), Some(3));
    source.done("groups delete app --yes");
    source.expect(4, LAST_COPY, "group app is only in the destination");
}

#[test]
fn a_redrive_continues_after_a_cutover_and_a_restore() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create dead");
    source.done("topics create t -p 6");
    Transaction::open(&source, "dead", &values(0..3)).end(false);
    for (kind, partition) in [(0, 5), (1, 4), (0, 3), (1, 2)] {
        let headers = format!("-H __connect.errors.topic=t -H __connect.errors.partition={partition} -H kind={kind}");
        source.produce(&format!("dead -k : {headers}"), &format!("key:{partition}\n"));
    }
    source.expect(0, "redrive dead --header kind=1", "has no saved progress");
    source.done("backup create b");
    for line in [LAST_COPY, "backup restore b --execute"] {
        (if line == LAST_COPY { &source } else { &destination }).done(line);
        assert_eq!(destination.json("redrive dead")["copied"], 2, "{line}");
        (2..6).for_each(|partition| assert_eq!(destination.values("t", partition), [partition.to_string()]));
        destination.done("topics delete t dead --yes");
    }
}

#[test]
fn a_standby_follows_subjects_and_levels_and_a_bad_subject_stops_no_topic() {
    let (source, destination) = with_stopped_standby();
    let level = |name: &str| {
        request(&destination.broker, "GET", &format!("/config/{name}"), "").json()["compatibilityLevel"].clone()
    };
    let line = format!("{STANDBY} @SCHEMAS");
    register(&source, "scratch-value", "int");
    let standby = source.spawn(&line);
    standby.wait_for("caught up");
    register(&source, ":.eu:t-value", "long");
    for name in [":.eu:t-value", ":.eu:"] {
        request(&source.broker, "PUT", &format!("/config/{name}"), r#"{"compatibility":"FULL"}"#);
        standby.wait(|| level(name) == "FULL");
    }
    request(&source.broker, "DELETE", "/config/:.eu:t-value", "");
    standby.wait(|| level(":.eu:t-value").is_null());
    for permanent in [false, true] {
        request(&source.broker, "DELETE", &format!("/subjects/scratch-value?permanent={permanent}"), "");
    }
    register(&source, "scratch-value", "string");
    standby.wait_for("needs scratch-value, delete that there permanently");
    drop(standby);
    source.fill("t", 10..11);
    source.expect(4, &format!("{LAST_COPY} @SCHEMAS"), "subject scratch-value is not copied");
    assert_eq!(destination.values("t", 0), values(0..11));
}

#[test]
fn a_standby_that_falls_behind_the_cleaner_says_so_until_the_last_copy() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t -c cleanup.policy=compact -c segment.ms=50 -c min.cleanable.dirty.ratio=0 -c delete.retention.ms=1");
    source.produce("t -k :", "a:1\n");
    let mut standby = source.spawn(STANDBY);
    standby.wait_for("caught up");
    standby.signal(Signal::STOP);
    let mut written = 1;
    standby.wait(|| {
        source.produce("t -k :", "b:1\n");
        written += 1;
        source.values("t", 0).len() < written
    });
    standby.signal(Signal::CONT);
    standby.wait(|| destination.values("t", 0).len() > 1);
    standby.wait_for("may keep deleted keys");
    assert_eq!(standby.stop(), 4);
    source.expect(4, LAST_COPY, "may keep deleted keys");
}

#[test]
fn two_clusters_with_the_same_id_are_told_apart_by_their_topics() {
    let mut brokers = [(); 2].map(|()| Broker::with(&super::BROKER_CONFIG));
    brokers.iter_mut().for_each(|broker| broker.kill());
    std::fs::remove_dir_all(brokers[1].data()).unwrap();
    assert!(
        std::process::Command::new("cp")
            .arg("-a")
            .args(brokers.each_ref().map(|broker| broker.data()))
            .status()
            .unwrap()
            .success()
    );
    brokers.iter_mut().for_each(Broker::restart);
    let (source, destination) = sides_of(brokers, tempfile::tempdir().unwrap());
    assert!(wait_until(|| destination.run("topics list", "").code == 0));
    source.done("topics create t");
    source.fill("t", 0..3);
    source.commit_directly("app", "t", 2);
    source.done(LAST_COPY);
    source.expect(0, "copy * * @TO --verify", "the copy is equal: 1 topic, 1 group");
    source.expect(2, "copy * *", "into itself");
}

#[test]
fn the_offsets_of_a_recreated_topic_are_not_translated_into_the_old_ones_copy() {
    let (source, destination) = with_stopped_standby();
    source.done("topics create other");
    source.commit_directly("app", "t", 2);
    let standby = source.spawn(STANDBY);
    standby.wait(|| destination.offset("app", "t") == Some(2));
    standby.signal(Signal::STOP);
    source.recreate("t", 1);
    source.fill("t", 0..20);
    source.commit_directly("app", "t", 8);
    standby.signal(Signal::CONT);
    standby.wait_for("group app is not synced");
    assert_eq!(destination.offset("app", "t"), Some(2));
}

#[test]
fn progress_from_a_backup_is_refused() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..5);
    source.done("copy t t @TO --create-topics --state s");
    std::fs::copy(source.path("s"), source.path("old")).unwrap();
    source.fill("t", 5..10);
    destination.fill("t", 50..51);
    source.done("copy t t @TO --state s");
    source.expect(1, "copy t t @TO --state old", "the saved progress seems outdated");
    assert_eq!(destination.values("t", 0).len(), 11);
}

#[test]
fn a_failover_reports_the_last_run() {
    let (source, destination) = with_stopped_standby();
    let filtered = source.spawn(&format!("{STANDBY} --partitions 0"));
    filtered.wait(|| destination.run("failover", "").err.contains("only the records that its filter"));
    drop(filtered);
    source.done(LAST_COPY);
    destination.done("failover");
}

const QUERY: &str = "sql --name q INSERT/**/INTO/**/out/**/SELECT/**/value/**/FROM/**/t";

fn run_query(side: &Side, end: i64) {
    side.spawn(QUERY).wait(|| side.offset("logbus-sql-q", "t") == Some(end));
}

#[test]
fn a_cutover_does_not_hide_a_truncation_from_a_named_query() {
    let (mut source, destination) = sides([&[], &[]]);
    source.done("topics create t out");
    source.fill("t", 0..5);
    let snapshot = source.snapshot("t");
    source.fill("t", 5..10);
    run_query(&source, 10);
    source.lose_later_records("t", &snapshot);
    source.fill("t", 100..110);
    source.expect(4, LAST_COPY, "t-0 was truncated to offset 5 after the group had read it");
    assert_eq!(destination.offset("logbus-sql-q", "t"), Some(5));
    source.expect(0, "backup create b", "t-0 was truncated to offset 5");
}

#[test]
fn a_restore_names_a_query_whose_results_it_lacks() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t out");
    source.fill("t", 0..5);
    source.done("backup create b");
    run_query(&source, 5);
    source.done("backup create b --topic t");
    destination.expect(4, "backup restore b --execute", "records of t whose results out may lack");
}

#[test]
fn a_registry_outage_stops_only_the_topics_that_need_it_and_a_failover_names_them() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create framed plain");
    source.produce("framed --input-format json", r#"{"value_hex":"000000000102"}"#);
    let registry = format!("http://127.0.0.1:{}", free_port());
    let line = format!("{STANDBY} --timeout 2s --schema-registry {registry} --to-schema-registry {}", source.other.1);
    let standby = source.spawn(&line);
    standby.wait_for("cannot follow the subjects");
    source.done("topics create new");
    source.fill("new", 0..3);
    standby.wait(|| destination.values("new", 0) == values(0..3));
    standby.wait(|| destination.run("failover", "").err.contains("framed is not being copied"));
}
