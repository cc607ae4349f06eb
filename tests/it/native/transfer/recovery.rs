//! The fence, `recover` and `failback`, and what a standby notices about its destination.

use super::failover::{STANDBY, register, with_stopped_standby};
use super::{Side, sides, values};
use crate::support::http::request;

const RECOVER: &str = "recover @TO --state s";

fn failback(old: &Side, more: &str) -> String {
    format!("failback --from-bootstrap-server {}{more}", old.other.0)
}

#[test]
fn a_fence_stops_a_standby_without_its_source_and_outlives_the_notes() {
    let (mut source, destination) = with_stopped_standby();
    let mut standby = source.spawn(STANDBY);
    standby.wait_for("caught up");
    source.broker.kill();
    assert!(destination.run("failover --execute", "").out.contains("Fenced"));
    assert!(standby.exit_code() != 0 && standby.err().contains("the copy is fenced"), "{}", standby.err());
    // This has the effect of offsets.retention.minutes.
    destination.done("groups delete logbus-standby --execute");
    source.broker.restart();
    source.expect(1, STANDBY, "the copy is fenced");
    assert!(destination.run("failover", "").out.contains("already fenced"));
    destination.done("topics delete t --execute");
    source.spawn(STANDBY).wait(|| destination.values("t", 0) == values(0..10));
}

#[test]
fn a_recovery_and_a_fail_back_decide_about_each_compacted_topic() {
    let (source, destination) = with_stopped_standby();
    source.done("topics create prices stock -c cleanup.policy=compact");
    register(&source, "t-value", "int");
    request(&source.broker, "PUT", "/config/t-value", r#"{"compatibility":"NONE"}"#);
    let standby = source.spawn(&format!("{STANDBY} @SCHEMAS"));
    standby.wait(|| destination.run("failover prices stock t", "").code == 0);
    drop(standby);
    source.expect(1, RECOVER, "has not failed over");
    destination.done("failover --execute");
    request(&destination.broker, "PUT", "/config/t-value", r#"{"compatibility":"FULL"}"#);
    source.fill("t", 10..12);
    for topic in ["prices", "stock"] {
        source.produce(&format!("{topic} -k :"), "ann:12\n");
        destination.produce(&format!("{topic} -k :"), "ann:99\n");
    }
    source.produce("prices -k :", "bob:13\n");
    source.expect(1, &failback(&source, " --execute"), "t has 2 records that the other cluster lacks");
    source.expect(4, RECOVER, "t: would copy 2 records");
    assert_eq!(destination.values("t", 0), values(0..10));
    let line = format!("{RECOVER} @SCHEMAS --accept-gaps --overwrite stock --execute");
    source.expect(4, &line, "prices is compacted, so the 2 records that it lacks");
    assert_eq!(destination.values("t", 0), values(0..12));
    assert_eq!(["prices", "stock"].map(|topic| destination.values(topic, 0).join(" ")), ["99", "99 12"]);
    assert_eq!(request(&destination.broker, "GET", "/config/t-value", "").json()["compatibilityLevel"], "FULL");

    let refused = source.expect(1, &failback(&source, " --execute"), "whose latest record the other cluster lacks");
    assert!(!refused.err.contains("stock"), "{}", refused.err);
    source.expect(0, &failback(&source, " --discard prices"), "Nothing was changed");
    source.done(&failback(&source, " --discard prices --execute"));
    destination.done("copy * * @TO --state back --create-topics --translate-offsets");
    assert_eq!((source.values("t", 0), source.offset("app", "t")), (values(0..12), Some(10)));
}

#[test]
fn a_standby_follows_a_config_that_changed_while_it_was_stopped_and_reports_deleted_records() {
    let (source, destination) = with_stopped_standby();
    source.done("configs set --topic t retention.ms=999000000");
    let standby = source.spawn(STANDBY);
    standby.wait(|| destination.config("t", "retention.ms") == "999000000");
    source.commit_directly("slow", "t", 2);
    standby.wait(|| destination.offset("slow", "t") == Some(2));
    destination.done("topics trim t --offset 5 --execute");
    standby.wait(|| {
        let ran = destination.run("failover", "");
        ran.code == 4 && ran.err.contains("t-0 has deleted the copied records") && ran.err.contains("group slow")
    });
}

#[test]
fn a_standby_changes_no_policy_and_keeps_what_an_operator_has_set() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t -c message.timestamp.before.max.ms=1000000 -c segment.ms=1000000");
    destination.done("topics create t -c cleanup.policy=compact -c message.timestamp.before.max.ms=2000000");
    source.expect(1, STANDBY, "keeps only the last record of each key");
    source.spawn(&format!("{STANDBY} --allow-partial --dry-run")).wait_for("topic t would get segment.ms=1000000");
    let standby = source.spawn(&format!("{STANDBY} --allow-partial"));
    standby.wait_for("topic t now has segment.ms=1000000");
    standby.wait_for("topic t has cleanup.policy=compact, but its source has delete");
    source.done("configs set --topic t retention.ms=1000000 segment.ms=2000000 --yes");
    standby.wait_for("topic t now has segment.ms=2000000");
    standby.wait_for("topic t keeps retention.ms=604800000, although its source now has 1000000");
    let names = ["cleanup.policy", "retention.ms", "message.timestamp.before.max.ms"];
    assert_eq!(names.map(|name| destination.config("t", name)), ["compact", "604800000", "2000000"]);
}

#[test]
fn a_failover_reports_an_accepted_gap_after_a_restart_and_a_last_copy() {
    let (source, destination) = with_stopped_standby();
    source.fill("t", 10..20);
    source.done("topics trim t --offset 15 --execute");
    source.expect(4, "copy * * @TO --state s --accept-gaps", "");
    let has_gap = || destination.run("failover", "").err.contains("the copy of t has continued past a gap");
    source.spawn(STANDBY).wait(has_gap);
    source.run("copy * * @TO --state s --translate-offsets", "");
    assert!(has_gap());
}

#[test]
fn a_failover_among_several_sources_needs_the_topics() {
    let (_lost, destination) = with_stopped_standby();
    let (healthy, _) = sides([&[], &[]]);
    healthy.done("topics create other");
    let to = destination.broker.bootstrap();
    let standby = healthy.spawn(&format!("copy other other --to-bootstrap-server {to} --create-topics --follow"));
    standby.wait(|| destination.offset("logbus-standby", "other").is_some());
    destination.expect(1, "failover --execute", "standbys of 2 clusters write to this cluster");
    destination.done("failover t --execute");
    destination.expect(1, "failover --execute", "name the topics of the lost cluster");
    healthy.fill("other", 0..2);
    standby.wait(|| destination.values("other", 0) == values(0..2));

    // A copy from another cluster is no recovery, although its topic has failed over.
    let ran = healthy.expect(0, &format!("copy other t --to-bootstrap-server {to} --append"), "copied 2 records");
    assert!(!ran.err.contains("recover"), "{}", ran.err);
}

#[test]
fn a_failover_says_that_retention_will_delete_its_fence() {
    let (_source, destination) = with_stopped_standby();
    destination.client().create("__logbus_failover", 1, &[]);
    destination.expect(4, "failover --execute", "topic __logbus_failover deletes old records");
}

#[test]
fn a_fail_back_keeps_a_topic_whose_copy_has_deleted_records() {
    let (source, destination) = with_stopped_standby();
    destination.done("failover --execute");
    source.done(&format!("{RECOVER} --execute"));
    source.done(&failback(&source, ""));
    destination.done("topics trim t --offset 5 --execute");
    source.expect(4, &format!("{RECOVER} --execute"), "t-0 has deleted the copied records");
    source.expect(1, &failback(&source, " --execute"), "t has 5 records that the other cluster lacks");
}

#[test]
fn a_copy_without_an_offset_map_notices_deleted_records_too() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..10);
    let copy = "copy t t @TO --group progress --create-topics --translate-offsets";
    source.done(copy);
    destination.done("topics trim t --offset 5 --execute");
    source.expect(4, copy, "t-0 has deleted the copied records");
}

#[test]
fn a_recovery_without_registries_refuses_records_with_schema_ids() {
    let (source, destination) = with_stopped_standby();
    destination.done("failover --execute");
    source.produce("t", "\0\0\0\0\u{1}framed\n");
    source.expect(1, &format!("{RECOVER} --execute"), "have schema IDs");
    assert_eq!(destination.values("t", 0), values(0..10));
    source.done(&format!("{RECOVER} --execute --no-schemas"));
}

#[test]
fn a_fail_back_accepts_a_gap_that_a_recovery_has_filled() {
    let (source, destination) = with_stopped_standby();
    destination.done("failover --execute");
    destination.recreate("t", 1);
    destination.fill("t", 20..21);
    destination.run("failover t --execute", "");
    source.expect(4, &format!("{RECOVER} --execute --accept-gaps"), "was recreated in the destination");
    assert_eq!(destination.values("t", 0), [values(20..21), values(0..10)].concat());
    source.done(&failback(&source, " --execute"));
}

#[test]
fn a_failover_says_that_a_standby_without_notes_may_not_stop() {
    let (side, _) = sides([&[], &[]]);
    side.done("topics create t");
    side.expect(4, "failover t --execute", "may not see the fence: stop it");
}

#[test]
fn a_standby_that_has_lost_its_state_refuses_to_start() {
    let (source, destination) = with_stopped_standby();
    let lost = STANDBY.replace("--state s", "--state lost");
    for line in [lost.replace(" --translate-offsets", ""), lost] {
        source.expect(1, &line, "there is no saved progress");
    }
    // Without the notes, only the records show that they would be copied twice.
    destination.done("groups delete logbus-standby --execute");
    source.expect(1, &STANDBY.replace("--state s", "--state lost"), "there is no saved progress");
    assert_eq!(destination.values("t", 0), values(0..10));
}

#[test]
fn an_excluded_topic_is_neither_copied_nor_missed() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t _canary");
    source.fill("_canary", 0..3);
    source.done("copy * * @TO --exclude _* --create-topics --translate-offsets");
    source.done("copy * * @TO --exclude _* --verify");
    assert_eq!(destination.done("topics list -o name"), "t\n");
}

#[test]
fn a_redrive_follows_the_last_origin_header_and_keeps_to_one_cluster() {
    let (source, destination) = sides([&[], &[]]);
    [&source, &destination].iter().for_each(|side| drop(side.done("topics create dead a b")));
    source.produce("dead -H kafka_dlt-original-topic=a -H kafka_dlt-original-topic=b", "twice\n");
    source.produce("dead -H kafka_dlt-original-topic=b -H __streams.errors.topic=a", "streams\n");
    source.produce("dead -H kafka_original-topic=a", "retried\n");
    source.expect(0, "redrive dead --dry-run", "  2 to a\n  1 to b\n");
    source.done("redrive dead @TO");
    source.expect(1, "redrive dead", "belongs to a redrive to cluster");
    source.done("redrive dead --group own");
    source.expect(1, "redrive dead @TO --group own", "belongs to a redrive within the source cluster");
    for side in [&source, &destination] {
        assert_eq!(["a", "b"].map(|topic| side.values(topic, 0).join(" ")), ["streams retried", "twice"]);
    }
}

#[test]
fn a_redrive_says_once_that_an_earlier_one_has_sent_its_records_to_another_topic() {
    let (source, _) = sides([&[], &[]]);
    source.done("topics create dead pay scratch");
    source.produce("dead -H kafka_dlt-original-topic=pay", "first\n");
    source.done("redrive dead scratch");
    source.expect(4, "redrive dead", "an earlier run has sent to scratch");
    source.done("redrive dead");
    source.produce("dead -H kafka_dlt-original-topic=pay -H error=poison", "poison\n");
    source.produce("dead -H kafka_dlt-original-topic=pay", "second\n");
    source.done("redrive dead scratch --header error=poison");
    source.done("redrive dead");
    assert_eq!(["pay", "scratch"].map(|topic| source.values(topic, 0).join(" ")), ["second", "first poison"]);
    source.produce("dead", "without a header\n");
    source.done("redrive dead scratch");
    source.expect(4, "redrive dead pay", "an earlier run has sent to scratch");
}

#[test]
fn only_the_purges_of_kafka_streams_are_followed() {
    let (source, destination) = sides([&[], &[]]);
    let (purged, copy) = ("app-count-repartition", "copy * * @TO --state s --create-topics --translate-offsets");
    source.done(&format!("topics create {purged} t -c retention.ms=-1"));
    [purged, "t"].iter().for_each(|topic| source.fill(topic, 0..5));
    source.done(copy);
    source.done("backup create b --no-schemas");
    source.fill(purged, 5..10);
    source.commit_directly("app", purged, 8);
    source.done(&format!("topics trim {purged} --offset 7 --execute"));
    source.done("topics trim t --offset 3 --execute");
    source.done(copy);
    assert_eq!([purged, "t"].map(|topic| destination.values(topic, 0)), [values(7..10), values(0..5)]);
    source.done("copy * * @TO --verify");
    source.done("backup create b --no-schemas");
    let standby = source.spawn(&format!("{copy} --follow --sync-interval 1s"));
    source.done(&format!("topics trim {purged} --offset 8 --execute"));
    standby.wait(|| destination.values(purged, 0) == values(8..10));
}

#[test]
fn a_version_that_only_the_destination_still_has_is_a_difference() {
    let (source, _destination) = sides([&[], &[]]);
    source.done("topics create t");
    ["int", "long"].iter().for_each(|kind| register(&source, "t-value", kind));
    source.done("copy t t @TO @SCHEMAS --create-topics");
    source.done("copy t t @TO @SCHEMAS --verify");
    source.done("schemas delete t-value --version 2 --execute --schema-registry @R");
    source.done("schemas delete t-value --version 2 --permanent --execute --schema-registry @R");
    source.expect(5, "copy t t @TO @SCHEMAS --verify", "the latest version of t-value is 2 only in the destination");
}

#[test]
fn a_suggested_config_change_selects_the_destination() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    destination.done("topics create t -c max.message.bytes=1000");
    let err = source.expect(0, "copy t t @TO", "logbus configs set --topic t").err;
    assert!(err.contains(&format!(" -b {}`", source.other.0)), "{err}");
}

#[test]
fn one_group_redrives_to_two_clusters_if_filters_divide_the_records() {
    let (eu, us) = sides([&[], &[]]);
    eu.done("topics create dead orders");
    us.done("topics create orders");

    for night in ["first\n", "second\n"] {
        eu.produce("dead -H region=eu", night);
        eu.done("redrive dead orders --header region=eu");
        eu.produce("dead -H region=us", night);
        eu.done("redrive dead orders --header region=us @TO");
    }
    assert_eq!([&eu, &us].map(|side| side.values("orders", 0).join(" ")), ["first second"; 2]);

    // It would send nothing, because the other cluster has used up these records.
    eu.expect(1, "redrive dead orders --header region=us", "belongs to a redrive to cluster");
}

#[test]
fn copies_and_standbys_need_no_read_on_the_topic_of_the_fences() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let (source, destination) = sides([&[], &[authorizer, "allow.everyone.if.no.acl.found=true"]]);
    source.done("topics create t");
    source.fill("t", 0..3);
    destination.done("topics create other");
    destination.run("failover other --execute", "");
    destination.done("acls add --allow User:ANONYMOUS --operation describe --topic __logbus_failover --yes");

    let line = "copy t t @TO --state s --create-topics --follow --sync-interval 100ms";
    let mut standby = source.spawn(line);
    standby.wait(|| destination.values("t", 0) == values(0..3) && destination.offset("logbus-standby", "t").is_some());
    destination.done("copy t within --create-topics");
    destination.done("copy t outside @TO --create-topics");
    destination.run("failover t --execute", "");
    assert!(standby.exit_code() == 1 && standby.err().contains("the copy is fenced"), "{}", standby.err());

    // This has the effect of offsets.retention.minutes.
    destination.done("groups delete logbus-standby --execute");
    source.expect(1, line, "give the standby Read on topic __logbus_failover");
}
