//! `logbus report stale`, `report capacity` and `topics skew`.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::offset_fetch::OffsetFetchRequest;
use serde_json::Value;

use crate::support::faults::{proxied_broker, rewrite_responses, when_enabled};
use crate::support::harness::{Broker, CommandResult, command_result, logbus, logbus_bin, run_with_stdin};
use crate::support::test_client::{TestClient, batch_of};

fn run(broker: &Broker, words: &str) -> CommandResult {
    command_result(logbus(words.split(' ')).env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap()).output().unwrap())
}

fn done(broker: &Broker, words: &str) -> String {
    let ran = run(broker, words);
    assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
    ran.out
}

fn json(broker: &Broker, words: &str) -> Value {
    let document: Value = serde_json::from_str(&done(broker, &format!("{words} -o json"))).unwrap();
    document["data"].clone()
}

fn send(broker: &Broker, words: &str, lines: &str) {
    let bootstrap = broker.bootstrap();
    let words: Vec<&str> = words.split(' ').chain(["-b", &bootstrap]).collect();
    let sent = run_with_stdin(&mut logbus(words), lines);
    assert_eq!(sent.code, 0, "{}", sent.err);
}

#[test]
fn unused_resources_are_listed_with_a_reason_and_a_script() {
    let broker = Broker::start();
    for topic in ["used", "idle", "never"] {
        done(&broker, &format!("topics create {topic} -p 1"));
    }
    send(&broker, "produce idle", "a\n");
    send(&broker, "produce used", "a\nb\nc\n");
    done(&broker, "groups reset-offsets left --topic used --to-earliest --create --execute");
    std::thread::sleep(std::time::Duration::from_millis(1_100));
    send(&broker, "produce used", "d\n");
    let dir = tempfile::tempdir().unwrap();
    let script = dir.path().join("delete.sh");
    let rows = json(&broker, &format!("report stale --older-than 1s --script {}", script.display()));
    let report: Vec<(&str, &str)> = rows
        .as_array()
        .unwrap()
        .iter()
        .map(|row| (row["name"].as_str().unwrap(), row["is"].as_str().unwrap()))
        .collect();
    assert_eq!(report, [("idle", "idle"), ("never", "no-records"), ("left", "left-behind")]);
    let text = std::fs::read_to_string(&script).unwrap();
    // The script names the cluster, because its user's current profile may point to another one.
    for line in ["# still_stale 'idle' && logbus topics delete 'idle'", "logbus groups delete 'left'"] {
        assert!(text.contains(&format!("\n{line} -b '{}' --execute\n", broker.bootstrap())), "{text}");
    }
    // The reviewer knows that no restore has filled the topic.
    std::fs::write(&script, text.replace("# still_stale 'idle' && ", "still_stale 'idle' && ")).unwrap();
    assert!(text.contains("\n# logbus topics delete 'never'"), "an empty topic may be new: {text}");
    assert_eq!(done(&broker, "topics list -o name"), "idle\nnever\nused\n", "a report deletes nothing");
    let path = format!("{}:/usr/bin:/bin", logbus_bin().parent().unwrap().display());
    let run_script = || {
        let mut shell = std::process::Command::new("sh");
        command_result(shell.arg(&script).env_clear().env("PATH", &path).output().unwrap())
    };
    let assert_stops = || {
        let ran = run_script();
        assert!(ran.code == 1 && ran.err.contains("topic idle is gone, or may be in use again"), "{}", ran.err);
        assert_eq!(done(&broker, "topics list -o name"), "idle\nnever\nused\n");
    };
    done(&broker, "configs set --topic idle cleanup.policy=compact --execute");
    assert_stops();
    done(&broker, "configs unset --topic idle cleanup.policy --execute");
    // However slowly the script starts, this record is recent.
    let recent = batch_of(b"new", TimestampMs(TimestampMs::now().0 + 600_000));
    assert_eq!(TestClient::connect(&broker.bootstrap()).produce("idle", 0, recent).error_code, 0);
    assert_stops();
}

#[test]
fn a_topic_with_a_consumer_is_in_use_even_without_commits() {
    let broker = Broker::start();
    for topic in ["idle", "read"] {
        done(&broker, &format!("topics create {topic} -p 1"));
    }
    let words = "kafka-console-consumer --topic read --group g --consumer-property enable.auto.commit=false";
    let mut reader = logbus(words.split(' ').chain(["--bootstrap-server", &broker.bootstrap()]))
        .stdout(std::process::Stdio::null())
        .spawn()
        .unwrap();
    done(&broker, "wait --until group-stable g");
    let report = done(&broker, "report stale --older-than 0s -o name");
    let _ = reader.kill();
    let _ = reader.wait();
    assert_eq!(report, "idle\n");
}

#[test]
fn a_topic_that_a_client_fetches_without_a_group_is_in_use_and_its_deletion_names_the_client() {
    let broker = Broker::start();
    done(&broker, "topics create idle read -p 1 -c message.timestamp.type=LogAppendTime");
    send(&broker, "produce idle", "a\n");
    let words = "kafka-console-consumer --topic read --partition 0 --consumer-property client.id=lookup";
    let mut reader = logbus(words.split(' ').chain(["--bootstrap-server", &broker.bootstrap()])).spawn().unwrap();

    let named = "these clients have used topic read in the last five minutes: lookup at 127.0.0.1";
    let is_named = crate::support::harness::wait_until(|| run(&broker, "topics delete read").err.contains(named));
    let rows = json(&broker, "report stale --older-than 0s");
    let _ = reader.kill();
    let _ = reader.wait();

    assert!(is_named);
    let [idle] = &rows.as_array().unwrap()[..] else { panic!("{rows}") };
    assert_eq!((&idle["name"], &idle["has_known_age"], &idle["doubt"]), (&"idle".into(), &true.into(), &Value::Null));
}

#[test]
fn no_topic_is_stale_while_the_offsets_of_a_group_are_unreadable() {
    let switch = Arc::new(AtomicBool::new(false));
    let unauthorized = rewrite_responses::<OffsetFetchRequest>(|response| {
        response.groups.iter_mut().for_each(|group| group.error_code = ErrorCode::GroupAuthorizationFailed.code());
    });
    let (broker, _) = proxied_broker(&[], vec![when_enabled(&switch, unauthorized)]);
    done(&broker, "topics create idle -p 1");
    assert_eq!(done(&broker, "report stale --older-than 0s -o name"), "idle\n");
    done(&broker, "groups reset-offsets g --topic idle --to-earliest --create --execute");
    switch.store(true, Relaxed);
    let report = run(&broker, "report stale --older-than 0s -o name");
    assert_eq!((report.code, report.out.as_str()), (4, ""), "{}", report.err);
    assert!(report.err.contains("error: cannot read the offsets of group g: "), "{}", report.err);
}

#[test]
fn capacity_is_measured_or_given() {
    let broker = Broker::start();
    let given = json(&broker, "report capacity --rate 1000 --record-size 1000 --retention 1h -r 3 --readers 2");
    assert_eq!(given["total"]["disk_bytes"], 1000.0 * 1000.0 * 3600.0 * 3.0);
    assert_eq!(
        (&given["total"]["bytes_in_per_second"], &given["total"]["bytes_out_per_second"]),
        (&3e6.into(), &4e6.into())
    );

    done(&broker, "topics create t -p 2 -c retention.ms=3600000");
    send(&broker, "produce t", &"0123456789\n".repeat(7_200));
    let measured = json(&broker, "report capacity t --window 1h");
    let row = &measured["topics"][0];
    let number = |name: &str| row[name].as_f64().unwrap();
    // The measured period is the age of the records, regardless of the window.
    assert!((number("records_per_second") * number("measured_ms") / 1e3 - 7_200.0).abs() < 1.0, "{row}");
    assert!(number("measured_ms") < 3_600_000.0 && number("disk_bytes") > 0.0, "{row}");
    if number("measured_ms") < 60_000.0 {
        assert_eq!(row["needs"]["disk_bytes"], Value::Null, "too little data for an estimate");
    }
}

#[test]
fn deleting_a_busy_topic_warns_and_detects_its_recreation() {
    let broker = Broker::start();
    done(&broker, "topics create idle -p 3");
    assert_eq!(run(&broker, "topics delete idle --yes").err, "", "an empty topic loses nothing");
    done(&broker, "topics create busy -p 3");
    let stop = Arc::new(AtomicBool::new(false));
    let writer = std::thread::spawn({
        let (stop, bootstrap) = (stop.clone(), broker.bootstrap());
        move || {
            while !stop.load(Relaxed) {
                // A record for a topic that was deleted meanwhile is retried until the timeout.
                run_with_stdin(
                    &mut logbus(["produce", "busy", "--create", "--timeout", "2s", "-b", &bootstrap]),
                    "x\n",
                );
            }
        }
    });
    assert!(crate::support::harness::wait_until(|| json(&broker, "topics list")[0]["records"].as_i64() > Some(0)));
    let shown = run(&broker, "topics delete busy");
    let mut deleted = run(&broker, "topics delete busy --yes");
    // The producer may recreate the topic only after the command has stopped checking.
    let is_recreated = crate::support::harness::wait_until(|| {
        if deleted.code != 4 {
            deleted = run(&broker, "topics delete busy --yes");
        }
        deleted.code == 4
    });
    stop.store(true, Relaxed);
    writer.join().unwrap();
    let warning = "warning: topic busy is still being written to: ";
    assert!(shown.code == 0 && shown.err.starts_with(warning), "{}", shown.err);
    assert!(is_recreated && deleted.out == "deleted topic busy\n", "{}", deleted.err);
    let recreated = "error: topic busy was recreated by a client that still uses it, with 1 partition and \
         replication factor 1; it had ";
    assert!(deleted.err.contains(warning) && deleted.err.contains(recreated), "{}", deleted.err);
}

#[test]
fn finds_hot_partitions_and_their_keys() {
    let broker = Broker::start();
    done(&broker, "topics create t -p 4");
    let lines: String = (0..400).map(|n| format!("k{n}:v\n")).collect::<String>() + &"hot:v\n".repeat(600);
    send(&broker, "produce t -k :", &lines);
    let skew = json(&broker, "topics skew t");
    assert_eq!((&skew["keys"][0]["key"], &skew["keys"][0]["records"]), (&"hot".into(), &600.into()));
    let hottest = skew["partitions"]
        .as_array()
        .unwrap()
        .iter()
        .max_by(|a, b| a["of_mean"].as_f64().unwrap().total_cmp(&b["of_mean"].as_f64().unwrap()));
    let hottest = hottest.unwrap();
    assert_eq!(hottest["partition"], skew["keys"][0]["partition"]);
    assert!(hottest["of_mean"].as_f64().unwrap() > 2.0, "{hottest}");
    assert_eq!(run(&broker, "topics skew t --sample 0 --max 2").code, 5);
    assert_eq!(run(&broker, "topics skew t --sample 0 --max 4").code, 0);
}
