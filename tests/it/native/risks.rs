//! Changes whose risk depends on the cluster's state. `tests/suites/commands` combines the others at random.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use logbus_model::TimestampMs;
use logbus_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};

use crate::support::harness::{Broker, CommandResult, logbus, run_with_stdin, wait_until};
use crate::support::test_client::{TestClient, batch_of};

const HOUR_MS: i64 = 3_600_000;

fn run(broker: &Broker, words: &str) -> CommandResult {
    let mut command = logbus(words.split(' ').chain(["-b", &broker.bootstrap()]));
    run_with_stdin(command.env("XDG_STATE_HOME", broker.data().with_file_name("state")), "password\n")
}

#[track_caller]
fn done(broker: &Broker, words: &str) -> String {
    let ran = run(broker, words);
    assert_eq!(ran.code, 0, "{words}: {}{}", ran.out, ran.err);
    ran.out + &ran.err
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "no `{part}` in:\n{text}");
}

/// Starts a broker with a topic `t`, whose two partitions have a record of each of these ages.
fn broker_with_records(ages_ms: &[i64]) -> (Broker, TestClient) {
    let broker = Broker::with(&["offsets.topic.num.partitions=1"]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 2, &["retention.ms=-1"]);
    for (age, partition) in ages_ms.iter().flat_map(|age| [(age, 0), (age, 1)]) {
        let batch = batch_of(b"x", TimestampMs(TimestampMs::now().0 - age));
        assert_eq!(client.produce("t", partition, batch).error_code, 0);
    }
    (broker, client)
}

/// Commits as a consumer does that uses `assign()`.
fn commit(client: &TestClient, committed_offset: i64) -> bool {
    let partitions = vec![OffsetCommitRequestPartition { committed_offset, ..Default::default() }];
    let topics = vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
    let request = OffsetCommitRequest { group_id: "job".into(), topics, ..Default::default() };
    client.send_version(&request, 7).topics[0].partitions[0].error_code == 0
}

#[test]
fn a_consumer_that_commits_without_joining_blocks_a_reset_and_is_not_stale() {
    let (broker, client) = broker_with_records(&[1_000 * HOUR_MS; 3]);
    done(&broker, "groups reset-offsets job --topic t:0 --to-offset 1 --create --execute");
    let is_stopped = AtomicBool::new(false);
    let commit_and_wait = || {
        assert!(commit(&client, 2));
        std::thread::sleep(Duration::from_secs(1));
    };
    (0..3).for_each(|_| commit_and_wait());
    let bootstrap = broker.bootstrap();
    let [reset, runbook, stale] = std::thread::scope(|scope| {
        scope.spawn(|| {
            let client = TestClient::connect(&bootstrap);
            while !is_stopped.load(Ordering::Relaxed) && commit(&client, 2) {
                std::thread::sleep(Duration::from_secs(1));
            }
        });
        let reset = "job --topic t:0 --to-earliest --execute";
        let all = [&format!("groups reset-offsets {reset}"), &format!("runbook offset-reset {reset}"), "report stale"];
        let results = all.map(|words| run(&broker, words));
        is_stopped.store(true, Ordering::Relaxed);
        results
    });
    assert_eq!((reset.code, runbook.code, stale.code), (1, 5, 0), "{reset:?}\n{runbook:?}\n{stale:?}");
    assert_has(&reset.err, "still committing for group job");
    assert!(!stale.out.contains("job") && !stale.out.contains("topic  t"), "{}", stale.out);
    assert!(wait_until(|| run(&broker, "groups reset-offsets job --topic t:0 --to-earliest --execute").code == 0));
}

#[test]
fn a_reset_to_a_time_names_deleted_history_and_includes_partitions_without_a_commit() {
    let (broker, _) = broker_with_records(&[20 * HOUR_MS, 10 * HOUR_MS]);
    done(&broker, "groups reset-offsets job --topic t:0 --to-latest --create --execute");
    done(&broker, "topics trim t --offset 1 --yes");
    let reset = done(&broker, "groups reset-offsets job --all-topics --to-datetime -24h --execute");
    assert_has(&reset, "t-0 begins 1");
    assert_has(&reset, "first commit");
}

#[test]
fn undoing_a_reset_twice_does_not_repeat_it() {
    let (broker, _) = broker_with_records(&[0, 0]);
    done(&broker, "groups reset-offsets twice --topic t --to-earliest --create --execute");
    done(&broker, "groups reset-offsets twice --topic t --to-latest --execute");
    assert_has(&done(&broker, "groups undo-reset twice --execute"), "set 2 offsets");
    assert_has(&done(&broker, "groups undo-reset twice --execute"), "already undone");
    assert_has(&done(&broker, "undo last --yes"), "already undone");
}

#[test]
fn an_undo_leaves_later_changes_and_records_alone() {
    let (broker, _) = broker_with_records(&[]);
    for words in ["topics create new", "produce new", "configs set --topic t segment.ms=1h"] {
        done(&broker, words);
    }
    done(&broker, "configs set --topic t segment.ms=2h");
    for (words, reason) in [("undo 1 --yes", "has received records"), ("undo 2 --yes", "has changed again")] {
        let refused = run(&broker, words);
        assert!(refused.code == 1 && refused.err.contains(reason), "{refused:?}");
    }
    done(&broker, "undo 3 --yes");
    done(&broker, "undo 2 --yes");
    assert!(!done(&broker, "configs describe --topic t").contains("segment.ms"));
}

#[test]
fn a_trim_by_time_refuses_records_without_a_timestamp() {
    let (broker, client) = broker_with_records(&[]);
    assert_eq!(client.produce("t", 0, batch_of(b"x", TimestampMs(-1))).error_code, 0);
    let refused = run(&broker, "topics trim t --time -7d --yes");
    assert!(refused.code == 1 && refused.err.contains("has no timestamp"), "{refused:?}");
}

#[test]
fn a_trim_refuses_a_future_time_without_a_zone() {
    let (broker, client) = broker_with_records(&[0]);
    for flag in ["--dry-run", "--execute"] {
        let refused = run(&broker, &format!("topics trim t --time 2999-01-01T09:00 {flag}"));
        assert!(refused.code == 2 && refused.err.contains("a time without a zone is UTC"), "{refused:?}");
    }
    assert_eq!(client.fetch("t", 0, 0).log_start_offset, 0);
    assert_has(&done(&broker, "topics trim t --time 2999-01-01T09:00Z --execute"), "deleted 2 records");
}

#[test]
fn the_warning_about_deleted_records_comes_before_the_change() {
    let (broker, _) = broker_with_records(&[HOUR_MS]);
    let output = broker.data().with_file_name("output");
    for (words, result) in [
        ("configs set --topic t cleanup.policy=compact,delete --execute", "changed cleanup.policy"),
        ("topics trim t --all -p 0 --execute", "deleted 1 record"),
        ("topics delete t --execute", "deleted topic t"),
    ] {
        let file = std::fs::File::create(&output).unwrap();
        let mut command = logbus(words.split(' ').chain(["-b", &broker.bootstrap()]));
        assert!(command.stdout(file.try_clone().unwrap()).stderr(file).output().unwrap().status.success());
        let text = std::fs::read_to_string(&output).unwrap();
        let (before, after) = text.split_once(result).expect(&text);
        assert!(before.contains("permanently") && !after.contains("warning"), "{text}");
    }
}

#[test]
fn the_script_for_stale_topics_spares_one_that_was_emptied() {
    let (broker, _) = broker_with_records(&[0]);
    done(&broker, "topics trim t --all --yes");
    let script = broker.data().with_file_name("delete.sh");
    done(&broker, &format!("report stale --older-than 1ms --script {}", script.display()));
    assert_has(&std::fs::read_to_string(script).unwrap(), "\n# logbus topics delete");
}

#[test]
fn a_plan_may_name_a_log_directory_only_if_that_moves_nothing() {
    let (broker, _) = broker_with_records(&[0]);
    let plan = broker.data().with_file_name("plan.json");
    let apply = |dir: &str| {
        let entry = serde_json::json!({"topic": "t", "partition": 0, "replicas": [1], "log_dirs": [dir]});
        std::fs::write(&plan, serde_json::json!({"version": 1, "partitions": [entry]}).to_string()).unwrap();
        run(&broker, &format!("partitions reassign apply {} --dry-run", plan.display()))
    };

    let own = apply(&broker.data().display().to_string());
    assert_eq!(own.code, 0, "{own:?}");
    let other = apply("/elsewhere");
    assert!(other.code == 1 && other.err.contains("to log directory /elsewhere"), "{other:?}");
}

#[test]
fn a_manifest_leaves_the_throttles_of_a_reassignment_alone() {
    let (broker, _) = broker_with_records(&[]);
    let manifest = broker.data().with_file_name("cluster.yaml");
    let before = run(&broker, "export --only topics").out;
    std::fs::write(&manifest, &before).unwrap();
    done(&broker, "configs set --topic t leader.replication.throttled.replicas=0:1");
    assert_eq!(run(&broker, "export --only topics").out, before);
    done(&broker, &format!("apply -f {} --prune --yes", manifest.display()));
    assert_has(&done(&broker, "configs describe --topic t"), "throttled.replicas");
}

#[test]
fn an_acl_that_matches_nothing_is_not_mistaken_for_a_prefix() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let broker = Broker::with(&[authorizer, "super.users=User:ANONYMOUS"]);
    let refused = run(&broker, "acls add --topic pii.* --deny User:bob");
    assert!(refused.code == 2 && refused.err.contains("the * in pii.* is no wildcard"), "{refused:?}");
    assert!(!done(&broker, "acls list").contains("User:bob"));
    done(&broker, "acls add --topic pii.* --deny User:bob --force");

    assert_has(&done(&broker, "acls add --topic hr. --prefixed --deny User:eve"), "topics with prefix hr.");
    let missed = run(&broker, "acls remove --topic hr.* --principal User:eve --yes");
    assert!(missed.code != 0 && missed.err.contains("--prefixed"), "{missed:?}");
}

#[test]
fn a_new_password_replaces_that_of_every_mechanism() {
    let broker = Broker::start();
    done(&broker, "users set-scram bob -m sha-256 --iterations 5000");
    assert_has(&run(&broker, "users set-scram bob").err, "add --execute");
    assert_has(&done(&broker, "users set-scram bob --execute"), "SCRAM-SHA-256 password of bob stops working");
    assert!(!done(&broker, "users list").contains("5000"));
    done(&broker, "users delete-scram bob --execute");
    assert!(!done(&broker, "users list").contains("bob"));
}

#[test]
fn a_principal_or_a_wildcard_is_not_taken_for_a_users_name() {
    let broker = Broker::start();
    let quota = |user: &str| format!("quotas set --user {user} producer_byte_rate=1");
    for words in ["users set-scram User:bob".to_owned(), quota("User:bob"), quota("team-*")] {
        assert_eq!(run(&broker, &words).code, 2, "{words}");
        done(&broker, &format!("{words} --force"));
    }
}

#[test]
fn a_mistyped_name_gets_the_nearest_one() {
    let broker = Broker::start();
    done(&broker, "topic create orders");
    done(&broker, "group reset-offsets billing --topic orders --to-earliest --create --execute");
    assert_has(&run(&broker, "topics describe ordrs").err, "did you mean topic orders?");
    assert_has(&run(&broker, "groups describe biling").err, "did you mean group billing?");
    assert_has(&run(&broker, "topics lsit").err, "did you mean `logbus topics list`?");
}

#[test]
fn offsets_of_a_topic_with_another_id_are_restored_only_from_a_named_file() {
    let (broker, client) = broker_with_records(&[0]);
    done(&broker, "groups reset-offsets g --topic t --to-latest --create --execute");
    done(&broker, "groups reset-offsets g --topic t --to-earliest --execute");
    let reset = done(&broker, "undo -o name").lines().next().unwrap().to_owned();
    done(&broker, "topics delete t --yes");
    client.create("t", 2, &[]);
    for words in ["groups undo-reset g --execute".to_owned(), format!("undo {reset} --yes")] {
        let ran = run(&broker, &words);
        assert_eq!(ran.code, 1, "{words}: {}", ran.out);
        assert_has(&ran.err, "recreated since");
    }
}

#[test]
fn repeating_a_partial_undo_spares_later_changes() {
    let (broker, _) = broker_with_records(&[0]);
    done(&broker, "configs set --topic t segment.ms=700000 max.message.bytes=2000");
    let first = done(&broker, "undo -o name").lines().next().unwrap().to_owned();
    done(&broker, "configs set --topic t max.message.bytes=3000");
    assert_eq!(run(&broker, &format!("undo {first} --yes")).code, 4);
    done(&broker, "configs set --topic t segment.ms=700000");
    assert_eq!(run(&broker, &format!("undo {first} --yes")).code, 1);
    assert_has(&done(&broker, "configs describe --topic t"), "700000");
}

#[test]
fn a_single_recent_commit_without_a_member_draws_a_warning() {
    let (broker, client) = broker_with_records(&[0, 0]);
    done(&broker, "groups reset-offsets other --topic t --to-earliest --create --execute");
    assert!(commit(&client, 1));
    assert_has(&done(&broker, "groups reset-offsets job --topic t --to-earliest"), "a recent commit without a member");
}

#[test]
fn the_undo_of_a_manifest_is_judged_by_its_final_state() {
    let (broker, _) = broker_with_records(&[20 * 24 * HOUR_MS]);
    let apply = |topic: &str, brokers: &str| {
        let file = broker.data().with_file_name("m.yaml");
        let topics = format!("topics:\n  t: {{partitions: 2, replication_factor: 1, configs: {{{topic}}}}}\n");
        std::fs::write(&file, format!("{topics}configs:\n  all_brokers: {{{brokers}}}\n")).unwrap();
        done(&broker, &format!("apply -f {} --prune --yes", file.display()));
    };
    apply("", "log.retention.ms: 8640000000, min.insync.replicas: 1");
    let undone = done(&broker, "undo last --yes");
    assert!(!undone.contains("warning") && done(&broker, "configs describe --topic t").contains("-1"), "{undone}");

    done(&broker, "configs unset --topic t retention.ms --yes");
    apply("retention.ms: -1", "log.retention.ms: 8640000000, min.insync.replicas: 1");
    assert_has(&done(&broker, "undo last"), "warning");
}
