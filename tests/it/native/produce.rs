//! `produce` sends what was meant, to the partition that it belongs in, and says so if it stops early.

use std::io::Write as _;
use std::process::{Child, Command, Stdio};

use logbus_client::Partitioner;
use logbus_model::TimestampMs;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::support::harness::{Broker, CommandResult, command_result, logbus, run_with_stdin, wait_until};

struct Site {
    broker: Broker,
    directory: tempfile::TempDir,
}

impl Site {
    fn with_topics(topics: &str) -> Site {
        let site = Site { broker: Broker::start(), directory: tempfile::tempdir().unwrap() };
        site.expect(0, &format!("topics create {topics}"), "");
        site
    }

    fn command(&self, line: &str) -> Command {
        let mut command = logbus(line.replace("@B", &self.broker.bootstrap()).split(' '));
        command.env("LOGBUS_BOOTSTRAP_SERVER", self.broker.bootstrap()).current_dir(self.directory.path());
        command
    }

    #[track_caller]
    fn expect(&self, code: i32, line: &str, input: &str) -> CommandResult {
        let ran = run_with_stdin(&mut self.command(line), input);
        assert_eq!(ran.code, code, "{line}: {ran:?}");
        ran
    }

    /// Runs a command that must be refused, with `words` in its error.
    #[track_caller]
    fn refuse(&self, line: &str, input: &str, words: &str) {
        let ran = self.expect(1, line, input);
        assert!(ran.err.contains(words), "{line}: {ran:?}");
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.directory.path().join(name), text).unwrap();
    }

    fn read(&self, topic: &str, template: &str) -> Vec<String> {
        let read = self.expect(0, &format!("consume {topic} --from-beginning --until end -f {template}"), "");
        let mut lines = Vec::from_iter(read.out.lines().map(str::to_owned));
        lines.sort();
        lines
    }

    /// Starts a producer, and returns when the topic `t` has one of its records.
    fn start(&self, line: &str, input: &str) -> Child {
        let mut command = self.command(line);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.as_mut().unwrap().write_all(input.as_bytes()).unwrap();
        assert!(wait_until(|| !self.read("t", "{value}").is_empty()));
        child
    }
}

/// Sends a signal while stdin is still open.
fn stop(mut child: Child, signal: Signal) -> CommandResult {
    let _stdin = child.stdin.take();
    kill_process(Pid::from_child(&child), signal).unwrap();
    command_result(child.wait_with_output().unwrap())
}

fn keyed_lines(count: u32) -> String {
    (0..count).map(|n| format!("customer-{n}:v\n")).collect()
}

#[test]
fn after_a_signal_the_accepted_records_are_delivered_and_the_exit_code_says_so() {
    // The first batch is full, and the last line lingers.
    let input = format!("{}\nlast\n", "x".repeat(200));
    let native = "produce t --linger 1h --batch-size 150";
    let console = "kafka-console-producer --bootstrap-server @B --topic t --timeout 3600000 --batch-size 150";
    let site = Site::with_topics("t -p 1");

    for (line, signal, code) in
        [(native, Signal::INT, 4), (native, Signal::TERM, 4), (console, Signal::INT, 130), (console, Signal::TERM, 143)]
    {
        let ran = stop(site.start(line, &input), signal);

        assert_eq!((ran.code, site.read("t", "{value}").len()), (code, 2), "{line}: {ran:?}");
        assert!(line == console || ran.err.contains("`tail -n +3`"), "{ran:?}");
        site.expect(0, "topics trim t --all --execute", "");
    }
}

#[test]
fn a_signal_stops_an_endless_input() {
    let site = Site::with_topics("t -p 1");
    site.expect(0, "quotas set --client-id slow producer_byte_rate=100000", "");
    let mut child =
        site.start("produce t -X client.id=slow -X buffer.memory=1000 --batch-size 1000 -o json", "first\n");
    let mut stdin = child.stdin.take().unwrap();
    std::thread::spawn(move || while stdin.write_all(&b"a record\n".repeat(100)).is_ok() {});
    assert!(wait_until(|| site.read("t", "{value}").len() > 1));

    let ran = stop(child, Signal::INT);

    let summary: serde_json::Value = serde_json::from_str(&ran.out).unwrap();
    assert_eq!((ran.code, &summary["data"]["lines"]), (4, &json!(site.read("t", "{value}").len())), "{ran:?}");
    assert_eq!(summary["shortfalls"][0]["part"], "records");
}

#[test]
fn a_missing_topic_is_created_only_on_request() {
    let site = Site::with_topics("orders");

    site.refuse("produce ordres", "a\n", "did you mean topic orders?");
    site.refuse("produce new --create -f missing", "", "cannot open missing");
    assert_eq!(site.expect(0, "topics list -o name", "").out, "orders\n");

    (0..2).for_each(|_| drop(site.expect(0, "produce new --create", "a\n")));
    assert_eq!(site.read("new", "{value}"), ["a", "a"]);
}

#[test]
fn a_key_goes_where_the_other_producers_of_its_topic_put_it() {
    let site = Site::with_topics("crc fnv manual -p 6");

    for (topic, partitioner) in [("crc", Partitioner::ConsistentRandom), ("fnv", Partitioner::Fnv1aRandom)] {
        site.expect(0, &format!("produce {topic} -k : -X partitioner={partitioner}"), &keyed_lines(30));
        site.expect(0, &format!("produce {topic} -k :"), &keyed_lines(60));
        site.refuse(
            &format!("produce {topic} -k : -X partitioner=murmur2"),
            "a:b\n",
            &format!("partitioner={partitioner}"),
        );

        let records = site.read(topic, "{key}/{partition}");
        let is_placed =
            |(key, partition): (&str, &str)| partitioner.partition(Some(key.as_bytes()), 6) == partition.parse().ok();
        assert!(records.len() == 90 && records.iter().all(|record| record.split_once('/').is_some_and(is_placed)));
    }

    site.expect(0, "produce manual -k : -p 5", &keyed_lines(60));
    site.refuse("produce manual -k :", "a:b\n", "--partition N");
    site.expect(0, "produce manual", "no key\n");
    site.expect(0, "produce manual -k : -X partitioner=murmur2_random", "a:b\n");
}

#[test]
fn a_redrive_and_a_copy_by_key_place_keys_as_the_destinations_producers_do() {
    let site = Site::with_topics("dead redriven copied manual -p 6");
    site.expect(0, "produce dead -k :", &keyed_lines(30));

    for (topic, line) in [("redriven", "redrive dead redriven"), ("copied", "copy dead copied --by-key --append")] {
        site.expect(0, &format!("produce {topic} -k : -X partitioner=consistent_random"), &keyed_lines(30));
        site.expect(0, line, "");

        let mut places = site.read(topic, "{key}/{partition}");
        assert_eq!(places.len(), 60, "{line}");
        places.dedup();
        assert_eq!(places.len(), 30, "{line}");
    }

    site.expect(0, "produce manual -k : -p 5", &keyed_lines(60));
    site.refuse("redrive dead manual --group other", "", "--keep-partition");
    assert_eq!(site.read("manual", "{key}").len(), 60);
}

#[test]
fn a_tombstone_reaches_each_partition_that_has_the_key() {
    let site = Site::with_topics("t -p 4");
    for (partition, key) in [(0, "gone"), (1, "kept"), (3, "gone")] {
        site.expect(0, &format!("produce t -p {partition} --key {key} --value v"), "");
    }

    site.refuse("produce t --key mistyped --tombstone", "", "no partition of t has this key");
    site.refuse("produce t --key gone --tombstone -p 1", "", "not in 1");
    site.expect(0, "produce t --key gone --tombstone", "");

    let records =
        site.read("t", "json").into_iter().map(|line| serde_json::from_str::<serde_json::Value>(&line).unwrap());
    let tombstones = records.filter(|record| record["value"].is_null());
    assert_eq!(Vec::from_iter(tombstones.map(|record| record["partition"].clone())), [0, 3]);
}

#[test]
fn a_replay_is_refused_before_it_misplaces_keys_or_sends_expired_records() {
    let site = Site::with_topics("used empty recent -p 6 -c retention.ms=1h");
    site.expect(0, "topics create narrow -p 3", "");
    site.expect(0, "produce narrow -k :", &keyed_lines(60));
    site.expect(0, "produce used -k :", &keyed_lines(60));
    let dump = site.expect(0, "consume narrow --from-beginning --until end -f json", "").out;

    for topic in ["used", "empty"] {
        site.refuse(&format!("produce {topic} --input-format json"), &dump, "--repartition");
    }
    site.expect(0, "produce empty --input-format json --repartition", &dump);
    assert_eq!(site.read("empty", "{key}/{partition}"), site.read("used", "{key}/{partition}"));

    // The old record is beyond the first chunk of the file.
    let line =
        |age_ms: i64| format!("{}\n", json!({"value": "x".repeat(1000), "timestamp": TimestampMs::now().0 - age_ms}));
    site.write("dump", &(line(0).repeat(300) + &line(7_200_000)));
    site.refuse("produce recent --input-format json -f dump", "", "the first is in line 301");
    site.refuse("produce recent --input-format json", &(line(0) + &line(7_200_000)), "--allow-partial");
    assert!(site.read("recent", "{offset}").is_empty());
}

#[test]
fn a_csv_row_of_quoted_empty_fields_is_a_record() {
    let site = Site::with_topics("t -p 1");

    site.expect(0, "produce t --input-format csv --value-column note", "note\nx\n\"\"\ny\n");

    assert_eq!(site.read("t", "<{value}>").len(), 3);
}

#[test]
fn csv_rows_kcat_lines_and_json_keys_are_read_whole() {
    let site = Site::with_topics("t -p 1");
    site.write("bad.csv", "id,note\na,first\nb,second,third\n");
    site.refuse("produce t -f bad.csv --input-format csv", "", "line 3 has 3 fields");
    site.expect(2, "produce t -f bad.csv", "");

    site.expect(0, "produce t --input-format csv --key-column id", "id,note\r\n\"a,1\",x\r\n\r\n");
    let kcat = json!({"topic": "o", "partition": 0, "offset": 9, "broker": 1, "key": "b", "payload": "y"});
    site.expect(0, "produce t --input-format json", &format!("{kcat}\n\n"));
    site.expect(0, "produce t -k :", "{\"id\":1}:{\"v\":2}\n\n");

    assert_eq!(site.read("t", "{key}={value}"), [r#"a,1={"id":"a,1","note":"x"}"#, "b=y", r#"{"id":1}={"v":2}"#]);
}
