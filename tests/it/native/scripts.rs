//! What a script can rely on: the envelope of a change, patterns, and the refusal of common mistakes.

use std::process::Stdio;

use serde_json::{Value, json};

use crate::support::harness::{Broker, CommandResult, command_result, logbus, run_with_stdin};

/// A broker with the topics `team-a`, `team-b` and `other`. Each has a record, and a group of the same name.
struct Site {
    broker: Broker,
    home: tempfile::TempDir,
}

impl Site {
    fn start() -> Site {
        let site = Site { broker: Broker::start(), home: tempfile::tempdir().unwrap() };
        site.done("topics create team-a team-b other -p 1");
        for name in ["team-a", "team-b", "other"] {
            site.done(&format!("produce {name} --value {name}"));
            site.done(&format!("groups reset-offsets {name} --topic {name} --to-earliest --create --execute"));
        }
        site
    }

    fn run(&self, line: &str, input: &str) -> CommandResult {
        let mut command = logbus(line.split(' '));
        command.args(["-b", &self.broker.bootstrap()]).current_dir(self.home.path());
        run_with_stdin(command.env("XDG_STATE_HOME", self.home.path()), input)
    }

    fn done(&self, line: &str) -> String {
        let result = self.run(line, "");
        assert_eq!(result.code, 0, "{line}: {result:?}");
        result.out
    }

    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.done(&format!("{line} -o json"))).unwrap()
    }
}

#[test]
fn the_envelope_says_whether_a_change_was_made_and_how_to_undo_it() {
    let site = Site::start();
    std::fs::write(site.home.path().join("manifest.json"), r#"{"topics": {"new": {"partitions": 1}}}"#).unwrap();

    for (preview, run) in [
        ("groups reset-offsets other --to-latest", "groups reset-offsets other --to-latest --execute"),
        ("topics create fresh --dry-run", "topics create fresh --execute"),
        ("configs set --topic other retention.ms=9d --dry-run", "configs set --topic other retention.ms=9d --yes"),
        ("apply -f manifest.json --dry-run", "apply -f manifest.json"),
    ] {
        let previewed = site.json(preview);
        assert_eq!((&previewed["executed"], &previewed["undo"]), (&json!(false), &Value::Null), "{preview}");

        let executed = site.json(run);
        assert_eq!(
            (&executed["executed"], &executed["undo"]),
            (&json!(true), &site.json("undo")["data"][0]["id"]),
            "{run}"
        );
    }
    assert_eq!(site.json("copy other fresh --execute")["executed"], true);
    assert!(site.json("topics list").get("executed").is_none());
}

#[test]
fn commands_that_read_topics_or_groups_take_a_pattern() {
    let site = Site::start();

    for command in [
        "topics list",
        "topics describe",
        "topics skew",
        "offsets get",
        "producers list",
        "configs describe --all",
        "export --topic",
        "groups list",
        "groups describe",
        "explain group --sample 0s",
        "lag",
        "lag --topic",
    ] {
        let shown = site.done(&format!("{command} team-* -o json"));
        assert!(
            shown.contains("team-a") && shown.contains("team-b") && !shown.contains("\"other\""),
            "{command}: {shown}"
        );
    }
    assert_eq!(site.done("consume team-? --from-beginning --until end").lines().count(), 2);

    for command in [
        "topics describe",
        "isr",
        "consume",
        "lag",
        "clients list --topic",
        "explain lso",
        "transactions find-hanging --topic",
        "partitions reassign plan --balance --topic",
    ] {
        let result = site.run(&format!("{command} nothing-*"), "");
        assert!(result.code == 1 && result.err.contains("matches nothing-*"), "{command}: {result:?}");
    }
}

#[test]
fn wait_checks_every_match_of_a_pattern_and_reports_in_json() {
    let site = Site::start();

    assert_eq!(site.json("wait --until lag-below=1 team-*")["data"]["met"], true);
    assert_eq!(site.json("wait --until topic-gone nothing-*")["data"]["met"], true);

    for (condition, reason) in [
        ("lag-below=0 team-*", "team-a"),
        ("topic-gone team-*", "team-a"),
        ("group-empty nothing-*", "no group matches nothing-*"),
    ] {
        let result = site.run(&format!("wait --until {condition} --timeout 5s -o json"), "");
        let waited = &serde_json::from_str::<Value>(&result.out).unwrap()["data"];
        assert!(result.code == 5 && waited["met"] == false, "{result:?}");
        assert!(waited["reason"].as_str().unwrap().contains(reason), "{result:?}");
    }
}

#[test]
fn columns_have_the_names_of_the_table_and_of_the_json() {
    let site = Site::start();
    site.done("produce team-b --value more");

    assert_eq!(site.done("topics list team-* --columns name --no-headers"), "team-a\nteam-b\n");
    assert_eq!(site.done("topics describe team-* --columns partition,leader_epoch --no-headers"), "0  0\n0  0\n");
    assert!(site.done("brokers list --columns host,fenced --no-headers").ends_with("false\n"));
    assert_eq!(site.json("lag --sort lag:desc")["data"][0]["group"], "team-b");
    assert_eq!(site.json("groups list --sort lag:desc")["data"][0]["lag"], 2);
    assert_eq!(site.done("groups list team-* -o csv --columns group,lag"), "GROUP,LAG\nteam-a,1\nteam-b,2\n");
}

#[test]
fn tail_prints_the_newest_records_of_all_partitions_in_order() {
    let site = Site::start();
    site.done("topics create events -p 3");
    let record = |n| json!({"partition": n % 3, "timestamp": 4_000 + n, "value": format!("r{n}")}).to_string() + "\n";
    site.done("configs set --topic events retention.ms=-1");
    assert_eq!(site.run("produce events --input-format json", &String::from_iter((0..9).map(record))).code, 0);

    assert_eq!(site.done("consume events --tail 4"), "r5\nr6\nr7\nr8\n");
    assert_eq!(site.done("consume events --tail 4 -n 2"), "r5\nr6\n");
    assert_eq!(site.done("consume events --tail 2 --follow --idle 100ms"), "r7\nr8\n");
    assert_eq!(site.done("consume events --tail 4 --grep r6"), "r6\n");
    assert_eq!(site.done("consume events --tail 0"), "");
}

#[test]
fn a_recognized_mistake_is_refused_before_it_does_harm() {
    let site = Site::start();

    for (line, input, hint) in [
        ("produce other -k user-7", r#"{"user":"user-7","cents":500}"#, "use --key user-7"),
        ("produce other -k 42", "x,42,paid", "use --key 42"),
        ("produce other -k US", "US,paid", "use --key US"),
        ("groups reset-offsets team-* --topic other --to-latest --execute", "", "takes no pattern"),
        ("groups clone other team-* --execute", "", "takes no pattern"),
        ("configs set --group team-* consumer.session.timeout.ms=50000", "", "takes no pattern"),
        ("topics trim team-* --all --execute", "", "takes no pattern"),
        ("topics delete other --execute --columns topic", "", "unknown column"),
        ("produce other", "{\n  \"cents\": 500\n}\n", "--one-record"),
        ("groups reset-offsets other --to-datetime 2999-01-01T23:00 --execute", "", "add its zone"),
    ] {
        let result = site.run(line, input);
        assert!(result.code != 0 && result.err.contains(hint), "{line}: {result:?}");
    }

    site.done("groups reset-offsets why? --topic other --to-latest --create --execute");
    assert_eq!(site.done("consume other --from-beginning --until end"), "other\n");
    assert_eq!(site.done("groups reset-offsets other --to-current --export"), "other,0,0\n");
}

#[test]
fn an_empty_or_mistyped_name_does_not_exit_with_0() {
    let site = Site::start();

    for (line, code, message) in [
        ("topics alter  --replication-factor 1", 2, "TOPIC is empty"),
        ("redrive other --group=", 2, "--group is empty"),
        ("partitions reassign cancel --partition otehr:0 --execute", 1, "otehr"),
        ("partitions reassign cancel --partition other:7 --execute", 1, "other-7 does not exist"),
        ("configs unset --group other consumer.sesion.timeout.ms", 1, "has no config"),
        ("configs unset --topic other retention.mss", 1, "has no config"),
        ("configs unset --broker 1 log.retention.mss", 1, "has no config"),
        ("copy team-a team-b --verify --partitions 7", 2, "has no partition 7"),
        ("backup create saved --group otehr", 4, "group otehr has no committed offsets"),
        ("brokers throttle --rate 9MB --topic other --topic otehr", 1, "otehr"),
    ] {
        let result = site.run(line, "");
        assert!(result.code == code && result.err.contains(message), "{line}: {result:?}");
    }
    assert_eq!(site.done("brokers throttle"), "No throttle is set.\n");
}

#[test]
fn a_closed_pipe_neither_ends_a_change_nor_hides_an_exit_code() {
    let site = Site::start();
    std::fs::write(site.home.path().join("m.json"), r#"{"owns": ["team-"], "topics": {"team-a": {}}}"#).unwrap();
    let run_closed = |line: &str| {
        let (_, writer) = std::io::pipe().unwrap();
        let mut command = logbus(line.split(' '));
        command
            .args(["-b", &site.broker.bootstrap()])
            .current_dir(site.home.path())
            .env("XDG_STATE_HOME", site.home.path());
        command.stdout(writer).output().unwrap().status.code()
    };

    assert_eq!(run_closed("plan -f m.json --prune"), Some(5));
    assert_eq!(run_closed("apply -f m.json --prune --execute"), Some(0));

    assert_eq!(site.done("topics list -o name"), "other\nteam-a\n");
}

#[test]
fn a_refusal_names_the_risks_of_both_parts_of_a_change() {
    let site = Site::start();

    let refused = site.run("topics alter other --partitions 2 --config retention.ms=1", "");

    assert!(refused.code == 1 && refused.err.contains("because they can delete records"), "{refused:?}");
    assert_eq!(site.done("consume other --until end"), "other\n");
}

#[test]
fn the_topic_of_a_coordinator_stays_compacted() {
    let site = Site::start();

    for change in ["set cleanup.policy=delete", "set cleanup.policy+=delete", "unset cleanup.policy"] {
        let refused = site.run(&format!("configs {change} --topic __consumer_offsets --execute"), "");
        assert!(refused.code == 1 && refused.err.contains("the coordinators would lose"), "{change}: {refused:?}");
    }
    site.done("configs set cleanup.policy=compact --topic __consumer_offsets");

    let manifest = r#"{"topics": {"__consumer_offsets": {"configs": {"cleanup.policy": "delete"}}}}"#;
    let refused = site.run("apply -f - --execute", manifest);
    assert!(refused.code == 1 && refused.err.contains("the coordinators would lose"), "{refused:?}");
}

#[test]
fn an_empty_prefix_beside_others_prunes_nothing() {
    let site = Site::start();
    std::fs::write(site.home.path().join("m.json"), r#"{"owns": ["team-", ""], "topics": {}}"#).unwrap();
    std::fs::write(site.home.path().join("a.json"), r#"{"owns": ["team-"], "topics": {}}"#).unwrap();
    std::fs::write(site.home.path().join("b.json"), r#"{"owns": [""], "topics": {}}"#).unwrap();

    for files in ["m.json", "a.json b.json"] {
        let refused = site.run(&format!("apply -f {files} --prune --execute"), "");
        assert!(refused.code == 1 && refused.err.contains("an empty prefix beside others"), "{refused:?}");
    }
}

#[test]
fn a_copy_does_not_take_over_the_group_of_a_consumer() {
    let site = Site::start();
    site.done("consume other --group app --from-beginning -n 1");

    let refused = site.run("copy other fresh --create-topics --group app", "");
    assert!(refused.code == 1 && refused.err.contains("has the offsets of a consumer"), "{refused:?}");

    site.done("groups reset-offsets start --topic other --to-latest --create --execute");
    site.done("copy other fresh --create-topics --group start");
    assert_eq!(site.done("consume fresh --until end"), "");

    let refused = site.run("redrive other team-a --group start", "");
    assert!(refused.code == 1 && refused.err.contains("belongs to a copy of other to topic fresh"), "{refused:?}");
}

#[test]
fn a_second_redrive_is_refused_or_stops_the_first() {
    let site = Site::start();
    site.done("topics create dead target -p 1");
    assert_eq!(site.run("produce dead", &"letter\n".repeat(1000)).code, 0);
    let mut command = logbus(["redrive", "dead", "target", "--rate", "5", "-b", &site.broker.bootstrap()]);
    let mut first = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    site.done("consume target --from-beginning -n 1");

    let refused = site.run("redrive dead target", "");
    assert!(refused.code == 1 && refused.err.contains("another process is using group"), "{refused:?}");

    // Another machine has its own temporary directory. The first run could overwrite a single commit unseen.
    while first.try_wait().unwrap().is_none() {
        let mut other = logbus(["redrive", "dead", "target", "--limit", "1", "-b", &site.broker.bootstrap()]);
        other.env("TMPDIR", site.home.path()).output().unwrap();
    }
    let first = command_result(first.wait_with_output().unwrap());
    assert!(first.code == 1 && first.err.contains("another run has changed the progress"), "{first:?}");
}
