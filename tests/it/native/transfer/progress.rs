//! Saved progress counts only for the topics and logs that it was made with.

use logbus_model::TimestampMs;
use rustix::process::Signal;

use super::{sides, values};
use crate::support::harness::wait_until;
use crate::support::test_client::batch_of;

const COPY: &str = "copy t t @TO --create-topics --translate-offsets";

#[test]
fn a_copy_starts_over_after_a_rehearsal_and_refuses_any_other_destination() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..100);
    for (round, store) in [(1, "--state s"), (2, "--group g")] {
        let copy = format!("{COPY} {store}");
        source.done(&copy);
        destination.done("topics delete t --yes");
        source.fill("t", round * 100..round * 100 + 100);
        source.expect(0, &copy, "t is new and empty in the destination, so its copy starts over");
        assert_eq!(destination.values("t", 0), values(0..round * 100 + 100));

        source.expect(1, &format!("copy t u @TO --create-topics {store}"), "belongs to a copy of t to topic t");
        source.expect(1, &format!("copy t u --create-topics {store}"), "belongs to a copy of t to cluster");
        assert_eq!([&source, &destination].map(|side| side.done("topics list -o name")), ["t\n"; 2]);
        destination.recreate("t", 1);
        destination.fill("t", 0..1);
        source.expect(1, &copy, "t was recreated in the destination, and has other records");
        destination.done("topics delete t --yes");
    }
}

#[test]
fn a_copy_without_progress_adds_to_records_only_with_append() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t u");
    source.fill("t", 0..5);
    source.done("copy t t @TO --create-topics");
    for line in ["t t", "t t --dry-run", "t t --state s", "t t --group g", "t t --follow", "* * --create-topics"] {
        source.expect(1, &format!("copy {line} @TO"), "add --append");
    }
    source.expect(2, "copy t u --since -1h --until -2h", "the time range is empty");
    assert_eq!((destination.values("t", 0), destination.done("topics list -o name")), (values(0..5), "t\n".into()));

    source.done("copy t t @TO --state s --append");
    source.done("copy t t @TO --state s");
    assert_eq!(destination.values("t", 0), [values(0..5), values(0..5)].concat());
}

#[test]
fn the_progress_of_a_redrive_outlasts_its_group_but_not_its_topic() {
    let (source, _) = sides([&[], &[]]);
    source.done("topics create dead live");
    source.fill("live", 0..1);
    for round in 1..3 {
        source.fill("dead", round..round + 1);
        source.done("redrive dead live");
        source.done("groups delete logbus-redrive-dead --execute");
    }
    assert_eq!(source.values("live", 0), values(0..3));

    source.recreate("dead", 1);
    source.fill("dead", 3..4);
    source.done("redrive dead live");
    source.done("groups reset-offsets logbus-redrive-dead --topic dead --to-earliest --execute");
    source.done("redrive dead live");
    assert_eq!(source.values("live", 0), [values(0..4), values(3..4)].concat());
}

#[test]
fn a_log_that_was_truncated_and_has_grown_again_is_noticed_by_a_copy_and_a_backup() {
    let (mut source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..10);
    let snapshot = source.snapshot("t");
    source.fill("t", 10..20);
    let lines = ["copy t t @TO --create-topics --state s", "copy t u @TO --create-topics --group g", "backup create b"];
    lines.iter().for_each(|line| drop(source.done(line)));
    source.broker.kill();
    source.broker.restart();
    lines.iter().for_each(|line| drop(source.done(line)));

    source.lose_later_records("t", &snapshot);
    source.fill("t", 100..115);
    for (line, code) in lines.iter().zip([1, 1, 0]) {
        source.expect(code, line, "t-0 was truncated to offset 10");
    }
    source.expect(4, &format!("{} --accept-gaps", lines[0]), "t-0 was truncated to offset 10");
    assert_eq!(destination.values("t", 0), [values(0..20), values(100..115)].concat());
    source.done(lines[0]);
}

#[test]
fn a_refused_record_is_followed_by_nothing() {
    let (source, destination) = sides([&["message.max.bytes=9000000"], &[]]);
    [&source, &destination].iter().for_each(|side| drop(side.done("topics create t")));
    let records = ["a".to_owned(), "x".repeat(2_000_000), "b".to_owned()];
    for record in &records {
        assert_eq!(source.client().produce("t", 0, batch_of(record.as_bytes(), TimestampMs::now())).error_code, 0);
    }
    for _ in 0..3 {
        source.expect(1, "copy t t @TO --state s", "max.message.bytes");
    }
    destination.done("configs set --topic t max.message.bytes=9000000");
    source.done("copy t t @TO --state s");
    assert!(destination.values("t", 0) == records);
}

#[test]
fn the_state_of_release_70414f0_resumes_unless_its_destination_is_empty() {
    let (source, destination) = sides([&[], &[]]);
    [&source, &destination].iter().for_each(|side| drop(side.done("topics create t")));
    source.fill("t", 0..30);
    source.done("topics trim t --offset 5 --yes");
    source.commit("app", "t", 8);
    let id = source.json("topics describe t").to_string().split("\"id\":\"").nth(1).unwrap()[..22].to_owned();
    // A run that was killed after offset 14, with its last checkpoint at 10.
    let state = format!(
        r#"{{"kind":"logbus-copy","from":"t","id":"{id}","next":{{"0":10}},"under_way":{{"0":30}},"ends":[["t",0,[5]]]}}"#
    );
    source.done("copy t t @TO --limit 10");
    std::fs::write(source.path("s"), &state).unwrap();
    let copied = &source.json(&format!("{COPY} --state s"))["topics"][0];
    assert_eq!((&copied["already_there"], &copied["copied"]), (&5.into(), &15.into()));
    assert_eq!((destination.values("t", 0), destination.offset("app", "t")), (values(5..30), Some(3)));

    destination.recreate("t", 1);
    std::fs::write(source.path("s"), &state).unwrap();
    source.expect(0, &format!("{COPY} --state s"), "starts over");
    assert_eq!(destination.values("t", 0), values(5..30));
}

#[test]
fn a_restore_does_not_count_deleted_records_as_restored() {
    let (source, _) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..100);
    source.done("backup create b");
    source.done("topics trim t --offset 90 --yes");
    let refused = source.expect(1, "backup restore b --execute", "partition 0 lacks the first 90 records");
    assert!(refused.err.contains("--rename"), "{}", refused.err);
}

#[test]
fn a_named_query_resumes_after_a_restore() {
    let (source, destination) = sides([&[], &[]]);
    let run_until = |side: &super::Side, count: u32| {
        std::fs::write(side.path("q.sql"), "INSERT INTO out SELECT value FROM t").unwrap();
        let mut query = side.spawn("sql --name q -f q.sql");
        query.wait(|| side.values("out", 0).len() >= count as usize);
        query.stop();
        assert_eq!(side.values("out", 0), values(0..count));
    };
    source.done("topics create t out");
    source.fill("t", 0..5);
    run_until(&source, 5);
    source.done("backup create b");
    source.done("backup restore b --topic t --rename t=t-old --execute");
    destination.done("backup restore b --execute");
    for side in [&source, &destination] {
        side.fill("t", 5..8);
        run_until(side, 8);
    }
}

#[test]
fn share_groups_keep_their_place_in_a_copy_and_a_restore() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..30);
    source.done("topics trim t --offset 10 --yes");
    let share_groups = |side: &super::Side, words: &str| {
        side.done(&format!("kafka-share-groups --bootstrap-server {} --group workers {words}", side.broker.bootstrap()))
    };
    share_groups(&source, "--reset-offsets --topic t --to-latest --execute");
    source.fill("t", 30..35);
    source.done(COPY);
    source.expect(0, "copy t t @TO --verify", "1 group");
    source.done("backup create b");
    destination.done("backup restore b --rename t=restored --execute");
    let described = share_groups(&destination, "--describe --offsets");
    let start = |topic| {
        described.lines().map(|line| line.split_whitespace().collect::<Vec<_>>()).find(|row| row.get(1) == Some(&topic))
    };
    assert_eq!(["t", "restored"].map(|topic| start(topic).map(|row| row[3])), [Some("20"); 2], "{described}");
}

#[test]
fn progress_that_skipped_records_does_not_count_for_a_wider_filter() {
    let (source, _destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.produce("t -k :", "a:1\nb:2\n");
    for (to, filter, fault) in
        [("u", "--key-regex a", "with another filter"), ("v", "--since 2100-01-01T00:00:00Z", "only with --since")]
    {
        let copy = format!("copy t {to} @TO --create-topics --group {to}");
        (0..2).for_each(|_| drop(source.done(&format!("{copy} {filter}"))));
        source.expect(1, &copy, fault);
        source.expect(4, &format!("{copy} --accept-gaps"), fault);
        source.done(&copy);
    }
}

#[test]
fn a_last_copy_fails_if_a_group_would_skip_records_or_the_destination_has_deleted_some() {
    let (source, destination) = sides([&[], &[]]);
    let (copy, verify) = (format!("{COPY} --state s"), "copy t t @TO --verify");
    source.done("topics create t -p 2");
    source.fill("t", 0..10);
    source.produce("t -p 1", "unread\n");
    source.commit("app", "t", 3);
    source.done(&copy);
    for (partition, skipped) in [(0, "7 records in the copy of t-0"), (1, "1 record in the copy of t-1")] {
        destination.done(&format!("groups reset-offsets app --topic t:{partition} --to-latest --create --execute"));
        source.expect(
            4,
            &copy,
            &format!("group app is ahead in the destination, and would skip records of t-{partition}"),
        );
        source.expect(5, verify, &format!("group app would skip {skipped}"));
        destination.done("groups delete app --yes");
        source.done(&copy);
    }
    destination.done("topics trim t -p 0 --offset 2 --yes");
    source.expect(4, &copy, "t-0 has deleted the copied records before offset 2");
}

#[test]
fn a_copy_is_incomplete_if_the_cleaner_may_have_removed_tombstones_that_it_has_not_seen() {
    let (source, _destination) = sides([&[], &[]]);
    source.done("topics create t -c cleanup.policy=compact -c segment.ms=50 -c min.cleanable.dirty.ratio=0 -c delete.retention.ms=1");
    source.produce("t -k :", "a:1\n");
    source.done(&format!("{COPY} --state s"));
    let mut written = 1;
    assert!(wait_until(|| {
        source.produce("t -k :", "b:1\n");
        written += 1;
        source.values("t", 0).len() < written
    }));
    source.expect(4, &format!("{COPY} --state s"), "may keep deleted keys");
}

#[test]
fn a_copy_notices_a_truncation_of_records_that_it_has_already_fetched() {
    let (mut source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..1);
    let snapshot = source.snapshot("t");
    source.fill("t", 1..20);
    let mut copy = source.spawn("copy t t @TO --create-topics --rate 10");
    copy.wait(|| destination.values("t", 0).len() > 1);
    copy.signal(Signal::STOP);
    source.lose_later_records("t", &snapshot);
    copy.signal(Signal::CONT);
    assert_eq!(copy.exit_code(), 1, "{}", copy.err());
    copy.wait_for("t-0 was truncated to offset 1");
}
