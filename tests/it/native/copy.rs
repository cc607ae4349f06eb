//! `logbus copy` and `logbus redrive`: copied data, resuming after a kill, and dead-letter routing.

use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;

use crate::support::harness::{Broker, CommandResult, command_result, logbus, run_with_stdin, wait_until};

fn run(broker: &Broker, words: &str) -> CommandResult {
    command_result(logbus(words.split(' ')).env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap()).output().unwrap())
}

fn done(broker: &Broker, words: &str) -> CommandResult {
    let ran = run(broker, words);
    assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
    ran
}

fn fill(broker: &Broker, topic: &str, records: usize, more: &[&str]) {
    let lines: String = (0..records).map(|n| format!("k{}:v{n}\n", n % 40)).collect();
    let bootstrap = broker.bootstrap();
    let words = [&["produce", topic, "-k", ":", "-b", &bootstrap], more].concat();
    let sent = run_with_stdin(&mut logbus(words), &lines);
    assert_eq!(sent.code, 0, "{}", sent.err);
}

/// Returns a topic's records without offsets, ordered by partition and offset.
fn content(broker: &Broker, topic: &str) -> Vec<String> {
    let text = done(broker, &format!("consume {topic} --from-beginning --until end -f json -q")).out;
    let mut rows: Vec<(i64, i64, String)> = Vec::new();
    for line in text.lines() {
        let mut record: Value = serde_json::from_str(line).unwrap();
        let (partition, offset) = (record["partition"].as_i64().unwrap(), record["offset"].as_i64().unwrap());
        let fields = record.as_object_mut().unwrap();
        fields.remove("offset");
        fields.remove("topic");
        rows.push((partition, offset, record.to_string()));
    }
    rows.sort();
    rows.into_iter().map(|(.., record)| record).collect()
}

fn counts(ran: &CommandResult) -> Value {
    let document: Value = serde_json::from_str(&ran.out).unwrap();
    document["data"].clone()
}

#[test]
fn a_copy_keeps_partition_time_key_value_and_headers() {
    let broker = Broker::start();
    let other = Broker::start();
    done(&broker, "topics create from -p 3");
    done(&other, "topics create from -p 4");
    fill(&broker, "from", 500, &["-H", "trace=abc"]);
    std::thread::sleep(Duration::from_millis(20));
    done(&broker, &format!("copy from from --to-bootstrap-server {}", other.bootstrap()));
    assert_eq!(content(&other, "from"), content(&broker, "from"));

    done(&broker, "topics create narrow -p 2");
    let narrow = run(&broker, "copy from narrow");
    assert!(narrow.code == 1 && narrow.err.starts_with("error: narrow: it has 2 partitions"), "{}", narrow.err);
    done(&broker, "copy from narrow --by-key");
    assert_eq!(content(&broker, "narrow").len(), 500);
    let itself = run(&broker, "copy from from");
    assert!(itself.code != 0 && itself.err.contains("into itself"), "{}", itself.err);
}

#[test]
fn a_copy_applies_filters_and_the_rate_limit() {
    let broker = Broker::start();
    for topic in ["from", "keyed", "headed", "few", "slow"] {
        done(&broker, &format!("topics create {topic} -p 2"));
    }
    fill(&broker, "from", 400, &[]);
    fill(&broker, "from", 40, &["-H", "error=timeout"]);
    let keyed = counts(&done(&broker, "copy from keyed --key-regex ^k[12]$ -o json"));
    assert_eq!((&keyed["copied"], &keyed["filtered"]), (&22.into(), &418.into()));
    assert_eq!(counts(&done(&broker, "copy from headed --header error=timeout -o json"))["copied"], 40);
    assert_eq!(counts(&done(&broker, "copy from headed --header error=other --append -o json"))["copied"], 0);
    assert_eq!(counts(&done(&broker, "copy from headed --until -1h --append -o json"))["copied"], 0);
    assert_eq!(counts(&done(&broker, "copy from few -n 7 -o json"))["copied"], 7);
    assert_eq!(content(&broker, "few").len(), 7);
    let slow = counts(&done(&broker, "copy from slow -n 50 --rate 100 -o json"));
    assert!(slow["took_ms"].as_i64().unwrap() >= 450, "{slow}");
    let dry = done(&broker, "copy from slow --append --dry-run");
    assert!(dry.out.starts_with("would copy 440 records"), "{}", dry.out);
    assert_eq!(content(&broker, "slow").len(), 50);
}

/// Covers progress that is saved in a file and in a group.
#[test]
fn a_killed_copy_resumes_without_loss_or_duplicates() {
    let broker = Broker::start();
    let dir = tempfile::tempdir().unwrap();
    done(&broker, "topics create from -p 3");
    fill(&broker, "from", 6_000, &[]);
    let expected = content(&broker, "from");
    let state = format!("--state {}", dir.path().join("copy.json").display());
    for (to, progress_option) in [("by-file", state.as_str()), ("by-group", "--group mirror")] {
        done(&broker, &format!("topics create {to} -p 3"));
        let words = format!("copy from {to} {progress_option} -o json");
        let paced = format!("{words} --rate 2500 -b {}", broker.bootstrap());
        let mut child = logbus(paced.split(' ')).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let copied = || content(&broker, to).len();
        assert!(wait_until(|| copied() > 500), "the copy did not start");
        child.kill().unwrap();
        child.wait().unwrap();
        let before = copied();
        assert!(before < expected.len(), "the copy finished before it was killed");
        let rest = counts(&done(&broker, &words));
        assert_eq!(rest["resumed"], true);
        assert_eq!(content(&broker, to), expected, "{to}: {rest}, {before} before");
        let again = counts(&done(&broker, &words));
        assert_eq!((&again["copied"], &again["already_there"]), (&0.into(), &0.into()));
    }
    // Records that other producers write to the destination later must not be mistaken for copies.
    let kept: Value = serde_json::from_str(&std::fs::read_to_string(dir.path().join("copy.json")).unwrap()).unwrap();
    assert_eq!((&kept["ends"], &kept["under_way"]), (&serde_json::json!([]), &Value::Null));
}

#[test]
fn dead_letters_return_to_their_origin_topic_once() {
    let broker = Broker::with(&["auto.create.topics.enable=false"]);
    for topic in ["orders", "bills", "dead"] {
        done(&broker, &format!("topics create {topic} -p 2"));
    }
    fill(&broker, "dead", 10, &["-H", "kafka_dlt-original-topic=orders"]);
    fill(&broker, "dead", 5, &["-H", "kafka_dlt-original-topic=bills"]);
    fill(&broker, "dead", 3, &[]);
    let dry = counts(&run(&broker, "redrive dead --dry-run -o json"));
    assert_eq!((&dry["copied"], &dry["unrouted"]), (&15.into(), &3.into()));
    let first = run(&broker, "redrive dead -o json");
    assert_eq!(first.code, 4, "three records have no origin header: {}", first.err);
    assert!(first.err.contains("  found 3 records without an origin header\nhint: "));
    assert_eq!((content(&broker, "orders").len(), content(&broker, "bills").len()), (10, 5));
    let second = run(&broker, "redrive dead -o json");
    assert_eq!((second.code, &counts(&second)["copied"], &counts(&second)["unrouted"]), (4, &0.into(), &3.into()));
    fill(&broker, "dead", 4, &["-H", "kafka_dlt-original-topic=bills"]);
    assert_eq!(counts(&run(&broker, "redrive dead -o json"))["copied"], 4);
    assert!(first.err.contains("`logbus redrive dead TOPIC` sends them"), "{}", first.err);
    assert_eq!(counts(&done(&broker, "redrive dead orders -o json"))["copied"], 3, "only the three unrouted records");
    assert_eq!((content(&broker, "orders").len(), content(&broker, "bills").len()), (13, 9));
    assert_eq!(counts(&done(&broker, "redrive dead -o json"))["read"], 0, "nothing is left");
    assert_eq!(counts(&done(&broker, "redrive dead orders --group once-more -o json"))["copied"], 22);
}

/// A dead letter is often byte-identical to its original, which is still in the destination topic.
#[test]
fn redrive_sends_a_dead_letter_equal_to_its_original_and_reports_expired_ones_once() {
    let broker = Broker::start();
    done(&broker, "topics create orders");
    done(&broker, "topics create dead");
    let again = |count: usize| {
        let round = format!("round={count}");
        fill(&broker, "orders", count, &["-H", "kafka_dlt-original-topic=orders", "-H", &round]);
        done(&broker, &format!("copy orders dead --header {round} --append"));
    };
    again(5);
    assert_eq!(counts(&done(&broker, "redrive dead -o json"))["copied"], 5);
    again(7);
    let second = counts(&done(&broker, "redrive dead -o json"));
    assert_eq!((&second["copied"], &second["already_there"]), (&7.into(), &0.into()));
    again(3);
    done(&broker, "topics trim dead --all --yes");
    assert_eq!(run(&broker, "redrive dead").code, 4);
    assert_eq!(counts(&done(&broker, "redrive dead -o json"))["read"], 0);
}

#[test]
fn dead_letters_skipped_by_a_filter_remain_for_a_later_run() {
    let broker = Broker::start();
    let dir = tempfile::tempdir().unwrap();
    done(&broker, "topics create dead -p 3");
    for _ in 0..4 {
        fill(&broker, "dead", 10, &["-H", "error=timeout"]);
        fill(&broker, "dead", 20, &["-H", "error=schema"]);
    }
    let expected = content(&broker, "dead").len();
    for (to, progress_option) in
        [("by-group", String::new()), ("by-file", format!(" --state {}", dir.path().join("s").display()))]
    {
        done(&broker, &format!("topics create {to} -p 3"));
        let copied = |more: &str| {
            let ran = done(&broker, &format!("redrive dead {to} --keep-partition{progress_option} -o json{more}"));
            counts(&ran)["copied"].as_u64().unwrap()
        };
        assert_eq!(copied(" --header error=timeout -n 15"), 15);
        assert_eq!(copied(" --header error=timeout"), 25);
        assert_eq!(copied(" --header error=timeout"), 0);
        assert_eq!(copied(" --since -2h --until -1h"), 0, "a time is a filter too");
        assert_eq!((copied(" -p 1,2") > 0, copied("") > 0, copied("")), (true, true, 0));
        assert_eq!(content(&broker, to).len(), expected, "{to}: each record exactly once");
    }
}

#[test]
fn saving_the_state_leaves_files_with_similar_names_alone() {
    let (broker, dir) = (Broker::start(), tempfile::tempdir().unwrap());
    done(&broker, "topics create from");
    fill(&broker, "from", 3, &[]);
    std::fs::write(dir.path().join("job.tmp"), "unrelated").unwrap();
    done(&broker, &format!("copy from to --create-topics --state {}/job.a", dir.path().display()));
    assert_eq!(std::fs::read_to_string(dir.path().join("job.tmp")).unwrap(), "unrelated");
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 2);
}
