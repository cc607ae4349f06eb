//! The native commands against Apache Kafka, where they must behave as they do against logbus.

use serde_json::Value;

use crate::support::apache_kafka::ApacheKafka;
use crate::support::harness::{CommandResult, command_result, logbus, run_with_stdin, wait_until};

fn run(kafka: &ApacheKafka, words: &str) -> CommandResult {
    let mut command = logbus(words.split(' '));
    command.env("LOGBUS_BOOTSTRAP_SERVER", kafka.bootstrap()).env("ALICE_PASSWORD", "alice-secret");
    command_result(command.output().unwrap())
}

fn done(kafka: &ApacheKafka, words: &str) -> CommandResult {
    let ran = run(kafka, words);
    assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
    ran
}

fn json(ran: &CommandResult) -> Value {
    let document: Value = serde_json::from_str(&ran.out).unwrap();
    document["data"].clone()
}

const FILE: &str = "
topics:
  team.orders: {partitions: 3, replication_factor: 1, configs: {retention.ms: 60000}}
configs:
  all_brokers: {log.cleaner.threads: 2}
quotas:
  - entity: {user: alice}
    limits: {producer_byte_rate: 1048576, consumer_byte_rate: 2097152}
  - entity: {user: null, client-id: app}
    limits: {request_percentage: 50.5}
users:
  alice: {SCRAM-SHA-512: {iterations: 4096, password_env: ALICE_PASSWORD}}
";

#[test]
#[ignore = "slow: make test-full"]
fn a_full_manifest_is_applied_once_and_round_trips_through_export() {
    let Some(kafka) = ApacheKafka::start("a full manifest on Apache Kafka") else { return };
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("cluster.yaml");
    std::fs::write(&file, FILE).unwrap();
    let file = file.display();
    let applied = done(&kafka, &format!("apply -f {file}"));
    assert!(applied.out.ends_with("applied 6 of 6 changes\n"), "{}", applied.out);
    assert_eq!(done(&kafka, &format!("apply -f {file}")).out, "No changes are needed.\n");
    let text = done(&kafka, "export").out;
    let exported = dir.path().join("exported.yaml");
    std::fs::write(&exported, &text).unwrap();
    assert!(
        text.contains("consumer_byte_rate: 2097152\n")
            && text.contains("request_percentage: 50.5\n")
            && text.contains("SCRAM-SHA-512:\n"),
        "{text}"
    );
    assert!(!text.contains("secret") && !text.contains("password"), "{text}");
    assert_eq!(done(&kafka, &format!("plan -f {}", exported.display())).out, "No changes are needed.\n");

    std::fs::write(dir.path().join("cluster.yaml"), "acls: {}\n").unwrap();
    let refused = run(&kafka, &format!("plan -f {file}"));
    assert_eq!((refused.code, refused.err.lines().count()), (1, 2), "{}", refused.err);
    assert!(refused.err.contains("o Authorizer is configured") && refused.err.contains("authorizer.class.name"));

    std::fs::write(dir.path().join("cluster.yaml"), "quotas: []\nusers: {}\ntopics: {}\nowns: [team., alice, app]\n")
        .unwrap();
    done(&kafka, &format!("apply -f {file} --prune --yes"));
    let rest = done(&kafka, "export").out;
    assert!(rest.contains("quotas: []\n") && rest.contains("users: {}\n") && !rest.contains("team."), "{rest}");
}

#[test]
#[ignore = "slow: make test-full"]
fn health_wait_reset_copy_and_reports_work_on_apache_kafka() {
    let Some(kafka) = ApacheKafka::start("health_waits_resets_copies_and_reports") else { return };
    done(&kafka, "topics create from -p 3 -r 1");
    done(&kafka, "topics create to -p 3 -r 1");
    done(&kafka, "wait --until topic-ready from to");
    let lines: String = (0..2_000).map(|n| format!("k{}:v{n}\n", n % 40)).collect();
    let sent = run_with_stdin(&mut logbus(["produce", "from", "-k", ":", "-b", &kafka.bootstrap()]), &lines);
    assert_eq!(sent.code, 0, "{}", sent.err);

    done(&kafka, "groups reset-offsets g --topic from --to-latest --create --execute");
    let reset = done(&kafka, "groups reset-offsets g --topic from --to-earliest --execute");
    let line = reset.err.lines().find_map(|line| line.strip_prefix("to undo: logbus ")).unwrap().to_owned();
    let health = run(&kafka, "health --disk 100 -o json");
    let checks = json(&health);
    let lag = checks.as_array().unwrap().iter().find(|check| check["check"] == "consumer lag").unwrap();
    // A group that has no consumer and is no service may have any lag.
    assert_eq!((health.code, &lag["level"], &lag["value"]), (0, &"ok".into(), &2000.0.into()), "{}", health.err);
    let unknown = checks.as_array().unwrap().iter().filter(|check| check["level"] == "unknown");
    let unknown = Vec::from_iter(unknown.map(|check| check["check"].as_str().unwrap()));
    assert_eq!(unknown, ["network", "slow brokers", "refused or throttled producers"], "{checks}");
    done(&kafka, &line);
    assert_eq!(run(&kafka, "wait --until lag-below=0 g --timeout 5s").code, 0);
    assert_eq!(json(&done(&kafka, "groups clone g h --execute -o json"))["moves"].as_array().unwrap().len(), 3);

    let copied = json(&done(&kafka, "copy from to --group mirror -o json"));
    assert_eq!(copied["copied"], 2_000);
    let again = json(&done(&kafka, "copy from to --group mirror -o json"));
    assert_eq!((&again["copied"], &again["resumed"]), (&0.into(), &true.into()));
    assert_eq!(json(&done(&kafka, "report capacity from -o json"))["topics"][0]["replication_factor"], 1);
    assert_eq!(json(&done(&kafka, "topics skew from -o json"))["sampled"], 2_000);
    let stale = json(&done(&kafka, "report stale --older-than 0s -o json"));
    assert!(stale.as_array().unwrap().iter().any(|row| row["name"] == "from"), "{stale}");

    // A topic that a share group reads is in use too.
    let is_in_use = || {
        let report = run(&kafka, "report stale --older-than 0s -o name");
        report.code == 0 && !report.out.lines().any(|name| name == "from")
    };
    let words = ["kafka-console-share-consumer", "--topic", "from", "--group", "sharing", "--bootstrap-server"];
    let mut sharing = logbus(words.iter().copied().chain([kafka.bootstrap().as_str()]))
        .stdout(std::process::Stdio::null())
        .spawn()
        .unwrap();
    let in_use = wait_until(is_in_use);
    let _ = sharing.kill();
    let _ = sharing.wait();
    assert!(in_use, "{}", run(&kafka, "groups describe sharing --members").out);
}
