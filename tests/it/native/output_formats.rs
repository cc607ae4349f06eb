//! `-o`, `--columns`, `--sort`, `--no-headers` and `--watch`. Each is tested in depth on one command, and every command
//! that lists or describes must accept them all.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::native::exit_codes::TABLE;
use crate::support::harness::{Broker, CommandResult, command_result, logbus, logbus_bin, run_with_stdin, skip};

/// Read-only verbs.
const READ_ONLY_VERBS: [&str; 12] =
    ["list", "describe", "get", "status", "info", "log-dirs", "api-versions", "lag", "isr", "health", "skew", "stale"];

fn run(broker: &Broker, words: &str) -> CommandResult {
    command_result(logbus(words.split(' ')).env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap()).output().unwrap())
}

fn done(broker: &Broker, words: &str) -> String {
    let ran = run(broker, words);
    assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
    ran.out
}

fn with_topics() -> Broker {
    let broker = Broker::start();
    for (name, partitions) in [("clicks", 12), ("flights", 2), ("orders", 6)] {
        done(&broker, &format!("topics create {name} -p {partitions}"));
    }
    let lines = "0123456789\n".repeat(2_000);
    assert_eq!(run_with_stdin(&mut logbus(["produce", "orders", "-b", &broker.bootstrap()]), &lines).code, 0);
    broker
}

#[test]
fn one_command_in_every_format() {
    let broker = with_topics();
    let table = done(&broker, "topics list");
    assert!(table.starts_with("TOPIC    PARTITIONS  RF"), "{table}");
    assert!(!table.contains("ID") && done(&broker, "topics list -o wide").contains("  ID\n"));

    let document: Value = serde_json::from_str(&done(&broker, "topics list -o json")).unwrap();
    let yaml: Value = serde_saphyr::from_str(&done(&broker, "topics list -o yaml")).unwrap();
    let shape = |v: &Value| (v["schema"].clone(), v["kind"].clone(), v["data"][2]["name"].clone());
    assert_eq!(shape(&yaml), shape(&document));
    assert_eq!(yaml["data"][2]["records"], 2_000);

    let csv = done(&broker, "topics list -o csv");
    let rows: Vec<Vec<&str>> = csv.lines().map(|line| line.split(',').collect()).collect();
    assert_eq!(rows[0], ["TOPIC", "PARTITIONS", "RF", "SIZE", "RECORDS", "LAST RECORD", "STATE", "ID"]);
    let (orders, flights) = (&rows[3], &rows[2]);
    assert_eq!((orders[0], orders[4]), ("orders", "2000"), "no grouping of digits");
    assert_eq!(orders[3].parse::<i64>().unwrap(), document["data"][2]["bytes"].as_i64().unwrap());
    assert!(orders[5].ends_with('Z') && orders[5].contains('T'), "{}", orders[5]);
    assert_eq!(flights[5], "", "a missing value is empty, not `-`");

    assert_eq!(done(&broker, "topics list -o name"), "clicks\nflights\norders\n");
}

#[test]
fn selects_columns_sort_order_and_headers() {
    let broker = with_topics();
    let table = done(&broker, "topics list --columns partitions,topic --sort partitions:desc");
    let rows: Vec<Vec<&str>> = table.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(rows, [["PARTITIONS", "TOPIC"], ["12", "clicks"], ["6", "orders"], ["2", "flights"]]);
    assert_eq!(done(&broker, "topics list --columns topic --no-headers"), "clicks\nflights\norders\n");
    assert_eq!(done(&broker, "topics list -o name --sort size:desc").lines().next(), Some("orders"));
    let json: Value = serde_json::from_str(&done(&broker, "topics list -o json --sort partitions")).unwrap();
    assert_eq!(json["data"][0]["name"], "flights");
    // The per-topic output becomes one table, with the topic in each row.
    let csv = done(&broker, "topics describe clicks orders -o csv --columns topic,p,leader --no-headers");
    assert_eq!(csv.lines().count(), 18);
    assert_eq!((csv.lines().next(), csv.lines().last()), (Some("clicks,0,1"), Some("orders,5,1")));

    for (words, beginning) in [
        (
            "topics list --columns colour",
            "error: unknown column `colour`\nhint: available columns: topic, partitions, ",
        ),
        ("topics list --sort size:up", "error: invalid value 'size:up' for '--sort <COLUMN[:desc]>': "),
        ("topics list -o json --columns topic", "error: --columns requires table, wide or csv output\nhint: "),
    ] {
        let ran = run(&broker, words);
        assert!(ran.code == 2 && ran.err.starts_with(beginning), "{words}: {} {}", ran.code, ran.err);
    }
}

#[test]
fn invalid_output_options_are_rejected_before_any_change() {
    let broker = with_topics();
    for form in ["--columns topic", "--sort size", "-o json --columns name", "-o name --sort when"] {
        let refused = run(&broker, &format!("topics delete clicks --yes {form}"));
        assert_eq!((refused.code, refused.out.as_str()), (2, ""), "{form}: {}", refused.err);
    }
    assert_eq!(done(&broker, "topics delete clicks --yes --columns name,done --no-headers"), "clicks  yes\n");
    let moved = done(&broker, "topics alter orders --replication-factor 1 -o json");
    assert_eq!(
        serde_json::from_str::<Value>(&moved).unwrap()["data"],
        serde_json::json!([]),
        "no reassignment is needed"
    );
}

#[test]
fn watch_repeats_the_output_until_ctrl_c() {
    let broker = Broker::start();
    let words = ["topics", "list", "-o", "csv", "--columns", "topic", "--no-headers", "--watch", "100ms"];
    let mut command = logbus(words);
    command.env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().unwrap();
    done(&broker, "topics create late");
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
    let seen = lines.by_ref().filter(|line| line == "late").take(3).count();
    assert_eq!(seen, 3, "once per interval");
    rustix::process::kill_process(rustix::process::Pid::from_child(&child), rustix::process::Signal::INT).unwrap();
    lines.for_each(drop);
    assert_eq!(child.wait().unwrap().code(), Some(0));
    assert_eq!(run(&broker, "topics list --watch -b nowhere").code, 2, "a usage error ends the watch immediately");
}

fn leaves(command: &clap::Command, path: &str, visit: &mut impl FnMut(&str, &clap::Command)) {
    if !command.has_subcommands() {
        visit(path, command);
    }
    for sub in command.get_subcommands().filter(|sub| sub.get_name() != "help") {
        leaves(sub, format!("{path} {}", sub.get_name()).trim(), visit);
    }
}

#[test]
fn every_command_that_lists_or_describes_supports_every_format() {
    let mut read_only = Vec::new();
    leaves(&logbus_cli::command(), "", &mut |path, command| {
        let has = |id: &str| command.get_arguments().any(|arg| arg.get_id() == id);
        let forms = command.get_arguments().find(|arg| arg.get_id() == "format" && arg.get_short() == Some('o'));
        if let Some(forms) = forms {
            let values: Vec<String> = forms.get_possible_values().iter().map(|v| v.get_name().to_owned()).collect();
            assert_eq!(values, ["table", "wide", "json", "yaml", "csv", "name"], "{path}");
            assert!(has("columns") && has("sort") && has("no_headers"), "{path}");
        }
        let verb = path.rsplit(' ').next().unwrap_or_default();
        // `backup list` reads files, and `migrate status` is a check with an exit code, so neither has --watch.
        if ["backup list", "migrate status"].contains(&path) {
            assert!(forms.is_some(), "`logbus {path}` lacks -o");
        } else if READ_ONLY_VERBS.contains(&verb) {
            assert!(forms.is_some() && has("watch"), "`logbus {path}` lacks -o or --watch");
            read_only.push(path.to_owned());
        }
    });
    assert!(read_only.len() > 10, "{read_only:?}");

    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let broker = Broker::with(&[authorizer, "super.users=User:ANONYMOUS"]);
    done(&broker, "topics create clicks");
    done(&broker, "quotas set --user alice producer_byte_rate=1MiB");
    done(&broker, "groups reset-offsets readers --topic clicks --to-earliest --create --execute");
    let perf =
        "kafka-producer-perf-test --topic clicks --num-records 1 --record-size 1 --throughput -1 --transactional-id x";
    let sent =
        command_result(logbus(perf.split(' ').chain(["--bootstrap-server", &broker.bootstrap()])).output().unwrap());
    assert_eq!(sent.code, 0, "{}", sent.err);
    let mut wrong = Vec::new();
    for path in &read_only {
        let Some(row) = TABLE.iter().find(|row| row.command == path.as_str()) else { continue };
        if !row.cluster {
            continue;
        }
        let words = format!("{path} {}", row.args).trim().to_owned();
        let words = if path.ends_with("lag") { format!("{path} --sample 0") } else { words };
        let table = run(&broker, &format!("{words} -o csv"));
        if table.code == 1
            && ["does not support", "requests are not allowed on PLAINTEXT"].iter().any(|why| table.err.contains(why))
        {
            // This broker lacks the feature, or requires authentication for it.
            continue;
        }
        let first = table.out.lines().next().unwrap_or_default();
        let column = first.split(',').next().unwrap_or_default().to_lowercase().replace(' ', "-");
        if table.code != 0 || column.is_empty() {
            wrong.push(format!("{words} -o csv: {} {}{}", table.code, table.out, table.err));
        }
        for form in
            ["wide", "yaml", "json", "name", &format!("csv --columns {column} --sort {column}:desc --no-headers")]
        {
            let result = run(&broker, &format!("{words} -o {form}"));
            let parses = match form {
                "yaml" => serde_saphyr::from_str::<Value>(&result.out).is_ok_and(|v| v["schema"] == 1),
                "json" => serde_json::from_str::<Value>(&result.out).is_ok_and(|v| v["schema"] == 1),
                _ => true,
            };
            if result.code != 0 || !parses {
                wrong.push(format!("{words} -o {form}: {} {}{}", result.code, result.out, result.err));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn progress_is_shown_on_a_terminal_but_not_in_a_pipe() {
    let broker = Broker::start();
    let at = broker.bootstrap();
    for words in ["topics create orders -p 1", "groups reset-offsets g --topic orders --to-latest --create --execute"] {
        assert_eq!(command_result(logbus(words.split(' ')).args(["-b", &at]).output().unwrap()).code, 0, "{words}");
    }
    for (words, progress) in
        [("lag g --sample 1s", "measuring consumption for 1s"), ("health --sample 1s", "sampling the cluster")]
    {
        let line = format!("{} {words} -b {at}", logbus_bin().display());
        // `script` runs the command in a pseudo-terminal.
        let Ok(seen) = Command::new("script").args(["-qec", &line, "/dev/null"]).env("TERM", "xterm").output() else {
            return skip("progress on a terminal", "no script");
        };
        let seen = String::from_utf8_lossy(&seen.stdout).into_owned();
        assert!(seen.contains(progress), "{words}: {seen}");
        let piped = command_result(logbus(words.split(' ')).args(["-b", &at]).output().unwrap());
        assert!(!piped.err.contains(progress) && !piped.out.contains(progress), "{words}: {}", piped.err);
    }
}
