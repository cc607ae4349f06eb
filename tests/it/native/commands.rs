//! The native commands against a running broker: output, exit codes and hints.

use serde_json::Value;

use crate::support::harness::{Broker, CommandResult, command_result, free_port, logbus, run_with_stdin};

fn run(broker: &Broker, words: &str) -> CommandResult {
    let args: Vec<&str> = words.split(' ').collect();
    command_result(logbus(args).env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap()).output().unwrap())
}

fn done(broker: &Broker, words: &str) -> String {
    let ran = run(broker, words);
    assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
    ran.out
}

fn json(broker: &Broker, words: &str) -> Value {
    let document: Value = serde_json::from_str(&done(broker, &format!("{words} -o json"))).unwrap();
    assert_eq!(document["schema"], 1);
    document["data"].clone()
}

fn produce(broker: &Broker, words: &str, lines: &str) -> CommandResult {
    let args: Vec<&str> = words.split(' ').collect();
    run_with_stdin(logbus(args).env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap()), lines)
}

#[test]
fn topic_lifecycle_from_create_to_delete() {
    let broker = Broker::start();
    assert_eq!(
        done(&broker, "topics create clicks -p 3 -c retention.ms=60000"),
        "created topic clicks (3 partitions, replication factor 1)\n"
    );
    let again = run(&broker, "topics create clicks");
    assert_eq!(again.code, 1);
    assert!(again.err.starts_with("error: cannot create topic clicks: "), "{}", again.err);
    assert!(again.err.contains("\nhint: "), "{}", again.err);
    assert_eq!(run(&broker, "topics create clicks --if-not-exists").code, 0);
    assert_eq!(done(&broker, "topics list -o name"), "clicks\n");
    let described = json(&broker, "topics describe clicks");
    assert_eq!(described[0]["partitions"].as_array().unwrap().len(), 3);
    done(&broker, "topics alter clicks -p 6 --execute");
    assert!(done(&broker, "topics describe clicks").contains("6 partitions   RF 1"));
    done(&broker, "configs set --topic clicks min.insync.replicas=2");
    assert!(done(&broker, "configs describe --topic clicks").contains("min.insync.replicas"));
    let below = done(&broker, "topics describe clicks --under-min-isr");
    assert_eq!(below.lines().count(), 7, "{below}");
    done(&broker, "configs unset --topic clicks min.insync.replicas");
    assert!(done(&broker, "topics delete clicks").contains("Nothing was changed"));
    assert_eq!(done(&broker, "topics list -o name"), "clicks\n");
    assert_eq!(done(&broker, "topics delete clicks --yes"), "deleted topic clicks\n");
    assert_eq!(run(&broker, "topics describe clicks").code, 1);
}

#[test]
fn the_forms_that_people_try_first_do_the_same_as_the_full_commands() {
    let broker = Broker::start();
    done(&broker, "topics create clicks");
    produce(&broker, "produce clicks", "a\nb\n");
    let consume = "consume clicks --from-beginning --until end";
    assert_eq!(done(&broker, &format!("{consume} -o json")), done(&broker, &format!("{consume} -f json")));
    done(&broker, "groups reset-offsets billing --topic clicks --to-earliest --create --execute");
    assert_eq!(json(&broker, "lag billing --sample 0")[0]["lag"], 2);

    let overrides = || done(&broker, "configs describe --topic clicks -o name");
    let alter = "topics alter clicks --config retention.ms=-1 -c max.message.bytes=2000";
    done(&broker, &format!("{alter} --dry-run"));
    assert!(!overrides().contains("retention.ms"));
    done(&broker, alter);
    assert!(["max.message.bytes", "retention.ms"].iter().all(|name| overrides().contains(name)));
    assert!(done(&broker, &format!("{alter} -p 12 --execute")).contains("now has 12 partitions"));
    assert_eq!(run(&broker, "topics alter clicks -p 13 -c retention.ms=soon --execute").code, 1);
    assert!(done(&broker, "topics describe clicks").contains("12 partitions"), "a refused config stops the rest");
}

#[test]
fn storage_format_creates_scram_users_and_does_not_print_their_passwords() {
    let directory = tempfile::tempdir().unwrap();
    let format = |credential: &str| {
        let mut command = logbus(["storage", "format", "--add-scram", credential, "--data-dir"]);
        command_result(command.arg(directory.path().join("data")).output().unwrap())
    };
    for invalid in [
        "SCRAM-SHA-1=[name=alice,password=s3cret]",
        "SCRAM-SHA-256=[password=s3cret]",
        "[s3cret]",
        "SCRAM-SHA-256=[name=a,s3cret]",
    ] {
        let rejected = format(invalid);
        assert_eq!(rejected.code, 2, "{}", rejected.err);
        assert!(!rejected.err.contains("s3cret") && !directory.path().join("data").exists(), "{}", rejected.err);
    }
    assert_eq!(format("SCRAM-SHA-512=[name=alice,password=s3cret]").code, 0);
    let broker = Broker::in_directory(directory, &[]);
    assert_eq!(done(&broker, "users list -o name"), "alice\n");
}

#[test]
fn records_round_trip_through_produce_and_consume() {
    let broker = Broker::start();
    done(&broker, "topics create clicks -p 6");
    let lines: String = (0..2_000).map(|n| format!("k{}:v{n}\n", n % 50)).collect();
    let sent = produce(&broker, "produce clicks --key-separator : --compression lz4", &lines);
    assert_eq!(sent.code, 0, "{}", sent.err);
    let read = done(&broker, "consume clicks --from-beginning --until end --format {key}:{value}");
    let sorted = |text: &str| {
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };
    assert_eq!(sorted(&read), sorted(&lines));
    for line in done(&broker, "consume clicks --from-beginning --until end -f json").lines() {
        let record: Value = serde_json::from_str(line).unwrap();
        let expected = logbus_model::partition_for_key(record["key"].as_str().unwrap().as_bytes(), 6);
        assert_eq!(record["partition"], expected);
    }
    let last = done(&broker, "consume clicks -p 0 --from -1 --until end");
    assert_eq!(last.lines().count(), 1);
    let bad = produce(&broker, "produce clicks --key-separator :", "a:b\nplain\n");
    assert_eq!(bad.code, 1);
    assert!(bad.err.contains("line 2 has no key"), "{}", bad.err);
}

#[test]
fn a_group_commits_resumes_and_is_reset() {
    let broker = Broker::start();
    done(&broker, "topics create orders -p 2");
    let lines: String = (0..100).map(|n| format!("k{n}:v{n}\n")).collect();
    assert_eq!(produce(&broker, "produce orders -k :", &lines).code, 0);
    let first = done(&broker, "consume orders --group billing --from-beginning -n 30");
    let rest = done(&broker, "consume orders --group billing --from-beginning -n 70");
    let mut all: Vec<&str> = first.lines().chain(rest.lines()).collect();
    all.sort_unstable();
    all.dedup();
    assert_eq!(all.len(), 100, "each record once over both runs");
    assert_eq!(done(&broker, "groups list -o name"), "billing\n");
    let lag = json(&broker, "lag billing --sample 0");
    assert_eq!((&lag[0]["lag"], &lag[0]["topic"]), (&Value::from(0), &Value::from("orders")));

    let plan = done(&broker, "groups reset-offsets billing --topic orders --to-earliest");
    assert!(
        plan.ends_with("would replay 100 records in 2 partitions. Nothing was changed: add --execute to apply.\n"),
        "{plan}"
    );
    assert_eq!(json(&broker, "lag billing --sample 0")[0]["lag"], 0);
    done(&broker, "groups reset-offsets billing --topic orders --to-earliest --create --execute");
    assert_eq!(json(&broker, "lag billing --sample 0")[0]["lag"], 100);
    assert_eq!(run(&broker, "lag billing --sample 0 --max 50").code, 5);
    done(&broker, "groups reset-offsets billing --topic orders --to-datetime 2024-01-01T00:00:00.000 --execute");
    assert_eq!(json(&broker, "lag billing --sample 0")[0]["lag"], 100);
    done(&broker, "groups reset-offsets billing --topic orders:0 --to-latest --execute");
    assert!(json(&broker, "lag billing --sample 0")[0]["lag"].as_i64().unwrap() < 100);
    let exported = done(&broker, "groups reset-offsets billing --all-topics --to-current --export");
    assert_eq!(exported.lines().count(), 2, "{exported}");

    done(&broker, "groups delete-offsets billing --topic orders:1 --yes");
    assert_eq!(done(&broker, "groups delete billing --yes"), "deleted group billing\n");
    assert_eq!(run(&broker, "groups describe billing").code, 1);
}

#[test]
fn offsets_are_found_at_the_ends_and_by_time() {
    let broker = Broker::start();
    done(&broker, "topics create t -p 1");
    assert_eq!(produce(&broker, "produce t", "a\nb\nc\n").code, 0);
    let end = json(&broker, "offsets get t");
    assert_eq!(end[0]["offset"], 3);
    assert_eq!(json(&broker, "offsets get t --at earliest")[0]["offset"], 0);
    assert_eq!(json(&broker, "offsets get t --at -1h")[0]["offset"], 0);
    assert_eq!(json(&broker, "offsets get t --at @4000000000")[0]["offset"], Value::Null);
}

#[test]
fn a_topic_is_trimmed_to_an_offset_a_time_or_its_end() {
    let broker = Broker::start();
    done(&broker, "topics create t -p 2");
    assert_eq!(produce(&broker, "produce t -k :", &(0..40).map(|n| format!("k{n}:v\n")).collect::<String>()).code, 0);
    let starts = || -> i64 {
        let rows = json(&broker, "offsets get t --at earliest");
        rows.as_array().unwrap().iter().map(|row| row["offset"].as_i64().unwrap()).sum()
    };
    let plan = done(&broker, "topics trim t -p 0 --offset 3");
    assert!(
        plan.ends_with("would delete 3 records in 1 partition. Nothing was changed: add --execute to delete.\n"),
        "{plan}"
    );
    assert_eq!(starts(), 0);
    let trimmed = json(&broker, "topics trim t -p 0 --offset 3 --yes");
    assert_eq!((&trimmed[0]["start"], &trimmed[0]["to"], starts()), (&Value::from(0), &Value::from(3), 3));
    // Nothing is older than an hour, and everything is older than the far future.
    done(&broker, "topics trim t --time -1h --yes");
    assert_eq!(starts(), 3);
    let beyond = run(&broker, "topics trim t --offset 1000 --yes");
    assert_eq!(beyond.code, 2, "{}", beyond.err);
    done(&broker, "topics trim t --all --yes");
    assert_eq!(starts(), 40);
}

#[test]
fn a_tool_can_be_run_by_its_java_class_name() {
    let broker = Broker::start();
    done(&broker, "topics create t -p 1");
    assert_eq!(produce(&broker, "produce t", "a\nb\n").code, 0);
    let at = broker.bootstrap();
    let by_class =
        done(&broker, &format!("kafka-run-class kafka.tools.GetOffsetShell --bootstrap-server {at} --topic t"));
    assert_eq!(by_class, "t:0:2\n");
    assert_eq!(done(&broker, &format!("kafka-get-offsets.sh --bootstrap-server {at} --topic t")), by_class);
    let unknown = run(&broker, "kafka-run-class com.example.Tool --list");
    assert_eq!(unknown.code, 1);
    assert!(unknown.err.starts_with("Error: Could not find or load main class com.example.Tool\nhint: "));
    let nothing = run(&broker, "kafka-run-class -loggc");
    assert_eq!(nothing.code, 1);
    assert!(nothing.out.starts_with("USAGE: kafka-run-class ["), "{}", nothing.out);
}

#[test]
fn quotas_and_scram_credentials_are_set_and_removed() {
    let broker = Broker::start();
    let run =
        |words: &str| command_result(logbus(words.split(' ')).args(["-b", &broker.bootstrap()]).output().unwrap());
    let done = |words: &str| {
        let ran = run(words);
        assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
        ran.out
    };
    let set = "quotas set --user alice --default-client producer_byte_rate=1MiB request_percentage=50";
    assert_eq!(done(set), "changed producer_byte_rate, request_percentage of user alice, client (default)\n");
    let listed: Value = serde_json::from_str(&done("quotas list -o json")).unwrap();
    assert_eq!(listed["data"][0]["values"][0], serde_json::json!({"name": "producer_byte_rate", "value": 1_048_576.0}));
    assert!(done("quotas describe --user alice --default-client").contains("alice  (default)  -   producer_byte_rate"));
    assert_eq!(run("quotas describe --user alice").code, 1);
    assert_eq!(run("quotas set --user alice nonsense=1").code, 1);
    done("quotas unset --user alice --default-client producer_byte_rate request_percentage");
    assert_eq!(run("quotas describe --user alice --default-client").code, 1);

    let words = ["users", "set-scram", "alice", "--iterations", "8192", "-b", &broker.bootstrap()];
    let tried = run_with_stdin(logbus(words).arg("--dry-run"), "secret\n");
    let sentence = "would set the SCRAM-SHA-512 credential of user alice; the user does not have one yet\n";
    assert!(tried.code == 0 && tried.out.starts_with(sentence), "{}{}", tried.out, tried.err);
    assert_eq!(done("users list"), "");
    let given = run_with_stdin(&mut logbus(words), "secret\n");
    assert_eq!(
        (given.code, given.out.as_str()),
        (0, "set the SCRAM-SHA-512 credential of user alice\n"),
        "{}",
        given.err
    );
    assert_eq!(done("users list"), "USER   MECHANISM      ITERATIONS\nalice  SCRAM-SHA-512        8192\n");
    assert_eq!(run("users list alice bob").code, 4);
    assert_eq!(run("users delete-scram alice -m sha-256").code, 1);
    assert_eq!(run("users delete-scram alice -m sha-256 --dry-run").code, 1);
    let tried = done("users delete-scram alice -m sha-512 --dry-run");
    assert!(
        tried.starts_with(
            "would delete the SCRAM-SHA-512 credential of user alice; the user could no longer authenticate "
        ),
        "{tried}"
    );
    assert_eq!(done("users list").lines().count(), 2);
    assert!(run("users delete-scram alice").err.contains("add --execute"));
    done("users delete-scram alice --execute");
    assert_eq!(done("users list"), "");
}

#[test]
fn a_dry_run_describes_the_change_without_applying_it() {
    let broker = Broker::with(&["auto.create.topics.enable=false"]);
    done(&broker, "topics create clicks -p 2");
    assert_eq!(produce(&broker, "produce clicks", "a\nb\n").code, 0);
    done(&broker, "groups reset-offsets readers --topic clicks --to-earliest --create --execute");
    let queries = [
        "topics list -o json",
        "groups describe readers -o json",
        "configs describe --topic clicks",
        "brokers throttle",
    ];
    let state = || queries.map(|words| done(&broker, words));
    let before = state();
    let directory = json(&broker, "brokers log-dirs")[0]["path"].as_str().unwrap().to_owned();
    let move_dir = format!("partitions move-dir clicks:0 --broker 1 --to {directory}");
    for (words, prefix) in [
        ("topics delete clicks", "would delete topic clicks (2 partitions, 2 records"),
        ("topics trim clicks --all", "TOPIC "),
        ("groups delete readers", "would delete group readers (Empty, 0 members)"),
        ("groups delete-offsets readers --topic clicks", "would delete 2 committed offsets of group readers: clicks-0"),
        ("partitions reassign cancel", "No reassignment is in progress."),
        ("partitions elect --all --unclean", "No partition needs an election."),
        ("topics alter clicks -p 4", "topic clicks would have 4 partitions"),
        ("configs set --topic clicks retention.ms=5", "would change retention.ms of topic clicks"),
        ("brokers throttle --rate 5MB --topic clicks", "would throttle replication of 1 topic to 5000000 B/s"),
        ("brokers throttle --clear", "No throttle is set."),
    ] {
        let output = done(&broker, &format!("{words} --dry-run"));
        assert!(output.starts_with(prefix), "{words}: {output}");
        assert!(prefix.starts_with("No") || output.contains("Nothing was changed: "), "{words}: {output}");
    }
    assert!(done(&broker, &format!("{move_dir} --dry-run")).ends_with("already there\n"));
    assert_eq!(state(), before);
    for words in [
        "topics delete nothing",
        "topics trim nothing --all",
        "groups delete nobody",
        "groups delete-offsets nobody --topic clicks",
        "partitions elect nothing:0",
        "partitions elect clicks:9 -o json",
        "topics alter nothing -p 3",
        "configs set --topic nothing retention.ms=5",
        "brokers throttle --rate 5MB --topic nothing",
        "partitions move-dir clicks:0 --broker 1 --to /nowhere",
    ] {
        let missing = run(&broker, &format!("{words} --dry-run"));
        assert_eq!((missing.code, missing.err.starts_with("error: ")), (1, true), "{words}: {}", missing.err);
    }
    for words in ["topics delete clicks nothing", "groups delete readers nobody"] {
        assert_eq!(run(&broker, &format!("{words} --dry-run")).code, 4, "{words}");
    }
    assert_eq!(run(&broker, "topics delete clicks --dry-run --yes").code, 2);
}

#[test]
fn changes_have_the_same_structured_output_as_in_the_kafka_named_tools() {
    let broker = Broker::with(&["auto.create.topics.enable=false"]);
    done(&broker, "topics create clicks orders -p 2");
    done(&broker, "groups reset-offsets readers --topic clicks --to-earliest --create --execute");
    for (words, action, resource, name) in [
        ("topics alter clicks -p 4 --dry-run", "alter (dry run)", "topic", "clicks"),
        ("topics alter clicks -p 4 --execute", "alter", "topic", "clicks"),
        ("configs set --topic clicks retention.ms=5", "alter", "topic", "clicks"),
        ("configs unset --topic clicks retention.ms", "alter", "topic", "clicks"),
        ("configs set --all-brokers log.retention.ms=500000", "alter", "broker", "(default)"),
        ("groups delete readers", "delete (dry run)", "group", "readers"),
        ("groups delete readers --yes", "delete", "group", "readers"),
        ("topics delete clicks --yes", "delete", "topic", "clicks"),
    ] {
        let done = !action.contains("dry run");
        let row = serde_json::json!([{"action": action, "resource": resource, "name": name, "done": done}]);
        assert_eq!(json(&broker, words), row, "{words}");
    }
    let partly = run(&broker, "topics delete orders nothing --yes -o csv");
    assert_eq!(partly.code, 4);
    assert!(partly.out.contains("\ndelete,topic,orders,yes,\n"), "{}", partly.out);
    assert!(partly.out.contains("\ndelete,topic,nothing,no,cannot delete topic nothing: "), "{}", partly.out);
}

#[test]
fn lists_broker_ids_and_api_versions() {
    let broker = Broker::start();
    assert_eq!(done(&broker, "brokers list -o name"), "1\n");
    let apis = json(&broker, "brokers api-versions");
    assert!(apis.as_array().unwrap().iter().any(|row| row["name"] == "Produce" && row["max"] == 13));
}

#[test]
fn an_unreachable_cluster_is_exit_code_3_with_a_hint() {
    let address = format!("127.0.0.1:{}", free_port());
    let ran = command_result(logbus(["topics", "list", "-b", &address]).output().unwrap());
    assert_eq!(ran.code, 3, "{}", ran.err);
    assert_eq!(ran.err.lines().next().unwrap(), format!("error: cannot reach {address} (connection refused)"));
    assert!(ran.err.lines().nth(1).unwrap().starts_with("hint: "), "{}", ran.err);
}

#[test]
fn a_usage_error_is_exit_code_2() {
    for words in [&["topics", "frobnicate"][..], &["topics", "list", "-b", "nowhere"], &["consume"]] {
        assert_eq!(command_result(logbus(words).output().unwrap()).code, 2, "{words:?}");
    }
}

#[test]
fn a_group_with_members_is_reset_only_with_evict() {
    let broker = Broker::start();
    done(&broker, "topics create clicks");
    produce(&broker, "produce clicks", "a\nb\n");
    let mut consumer = logbus(["consume", "clicks", "-g", "live", "--from-beginning", "-b", &broker.bootstrap()])
        .stdout(std::process::Stdio::null())
        .stderr(std::process::Stdio::null())
        .spawn()
        .unwrap();
    let joined = || json(&broker, "groups list").as_array().unwrap().iter().any(|group| group["state"] == "Stable");
    assert!(crate::support::harness::wait_until(joined), "the consumer never joined");
    let reset = "groups reset-offsets live --topic clicks --to-offset 1 --create --execute";
    // A dry run must fail whenever the real run would.
    for (words, confirm_flag, why) in [
        ("groups reset-offsets live --topic clicks --to-offset 1", "--execute", "has 1 active member"),
        ("groups delete live", "--yes", "The group is not empty."),
        ("groups delete-offsets live --topic clicks", "--yes", "actively subscribed to it."),
    ] {
        for how in ["--dry-run", confirm_flag] {
            let refused = run(&broker, &format!("{words} {how}"));
            assert!(refused.code == 1 && refused.err.contains(why), "{words} {how}: {}{}", refused.out, refused.err);
            assert!(!refused.out.contains("Nothing was changed: add"), "{words} {how}: {}", refused.out);
        }
    }
    let preview = done(&broker, &format!("{reset} --evict"));
    assert!(preview.contains("would remove these members from group live. Nothing was changed"), "{preview}");
    let moved = run(&broker, &format!("{reset} --evict --yes -o json"));
    assert_eq!(moved.code, 0, "{}", moved.err);
    assert!(moved.err.contains("removed members: "), "{}", moved.err);
    let plan: Value = serde_json::from_str(&moved.out).unwrap();
    assert_eq!(plan["data"]["moves"][0]["new"], 1);
    consumer.kill().unwrap();
    consumer.wait().unwrap();
}

#[test]
fn a_cluster_its_directories_and_its_metrics_are_shown() {
    let broker = Broker::start();
    done(&broker, "topics create clicks -p 3");
    let cluster = json(&broker, "cluster describe");
    assert_eq!(done(&broker, "cluster id").trim(), cluster["cluster_id"]);
    let count = "kafka_server_replicamanager_partitioncount";
    let metrics = |words: &str| run(&broker, &format!("metrics {words} --admin {}", broker.admin()));
    let got: Value = serde_json::from_str(&metrics(&format!("get {count} -o json")).out).unwrap();
    assert_eq!(got["data"][0]["value"], 3.0);
    let listed = metrics("list");
    assert!(listed.out.contains(count), "{}{}", listed.out, listed.err);
    let watched = metrics(&format!("watch {count} -n 2 -i 100ms"));
    assert!(watched.code == 0 && watched.out.lines().nth(1).unwrap().ends_with("+0.0/s"), "{}", watched.out);
    let missing = metrics("get nothing");
    assert!(missing.code == 1 && missing.err.contains("hint: run `logbus metrics list`"), "{}", missing.err);
    assert_eq!(run(&broker, "metrics list --admin http://127.0.0.1:1").code, 3);
}

#[test]
fn an_http_port_is_identified_as_http() {
    let broker = Broker::start();
    let address = broker.admin().trim_start_matches("http://").to_owned();
    let failed = command_result(logbus(["topics", "list", "-b", &address]).output().unwrap());
    assert_eq!(failed.code, 3, "{failed:?}");
    assert!(failed.err.contains("the server responded with HTTP"), "{failed:?}");
}
