//! The command's interface.

use serde_json::{Value, json};

use super::{Operator, lines};
use crate::support::harness::{Broker, repository, skip};

/// Starts a broker whose group `billing` has not read the 20 records of `orders`.
pub(super) fn lagging_group() -> (Broker, Operator) {
    let broker = Broker::with(&["offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"]);
    let operator = Operator::new(&broker.bootstrap());
    operator.logbus("topics create orders -p 1");
    operator.produce("orders", &lines(20));
    operator.logbus("groups reset-offsets billing --topic orders --to-earliest --create --execute");
    (broker, operator)
}

pub(super) fn committed(operator: &Operator) -> i64 {
    operator.offsets("billing")[&("orders".to_owned(), 0)][0]
}

#[test]
fn the_command_previews_unless_it_gets_execute() {
    let (_broker, operator) = lagging_group();
    let reset = |more: &[&str]| {
        operator.program("logbus", &[&["runbook", "offset-reset", "billing", "--to-latest"], more].concat())
    };
    let preview = reset(&["--start-with", "touch started"]);
    assert!(preview.out.contains("\nwould: reset billing: skip 20 records in 1 partition\n"), "{}", preview.out);
    assert!(preview.out.ends_with("\npreview: nothing was changed; add --execute to run these steps\n"));
    assert_eq!((preview.code, committed(&operator), operator.dir.path().join("started").exists()), (5, 0, false));

    let ran = reset(&["--execute", "-o", "json"]);
    let data = &serde_json::from_str::<Value>(&ran.out).unwrap()["data"];
    assert_eq!(json!([ran.code, data["outcome"], data["executed"], data["changed"]]), json!([0, "fixed", true, true]));
    assert!(data["lines"].as_array().unwrap().iter().any(|line| line["kind"] == "undo"), "{data}");
    assert_eq!(committed(&operator), 20);
    assert_eq!(reset(&["--execute"]).out, "healthy: no offset of billing needs to change\n");
}

#[test]
fn values_and_names_are_passed_on_unchanged() {
    let (_broker, operator) = lagging_group();
    operator.expect("offset-reset", &["billing", "--to-offset", "9"], 0, "fixed");
    operator.expect("offset-reset", &["--shift-by", "-2", "--backup=--execute", "billing"], 0, "fixed");
    assert_eq!((committed(&operator), operator.dir.path().join("--execute").is_file()), (7, true));
    // An unset variable must not select all topics.
    for invalid in [&["--topic", ""][..], &["--step-timeout", "soon"], &["--step-timeout"], &["other"]] {
        assert_eq!(operator.run("offset-reset", &[&["billing", "--to-latest"], invalid].concat()).code, 2);
    }

    let name = "--my 'own' $HOME\nhealthy: group";
    let created =
        operator.expect("offset-reset", &["--topic", "orders", "--to-earliest", "--create", "--", name], 0, "fixed");
    assert!(!created.out.contains("\nhealthy: "), "{}", created.out);
    let hook = "printf %s \"$GROUP\" >name";
    operator.expect(
        "consumer-lag",
        &["--max", "0", "--sample", "0s", "--step-timeout", "2s", "--start-with", hook, "--", name],
        4,
        "unresolved",
    );
    assert_eq!(std::fs::read_to_string(operator.dir.path().join("name")).unwrap(), name);
}

#[test]
fn the_scripting_example_runs_as_written() {
    let (_broker, operator) = lagging_group();
    if operator.program("sh", &["-c", "command -v jq"]).code != 0 {
        return skip("the scripting example", "no jq");
    }
    let page = std::fs::read_to_string(repository().join("docs/runbooks/scripting.md")).unwrap();
    let script = page.split_once("```sh\n").unwrap().1.split_once("```").unwrap().0;
    let retire = |timeout| operator.program("sh", &["-c", script, "retire-topic.sh", "orders", "billing", timeout]);
    let exists = || operator.logbus("topics list -o name").contains("orders");
    assert!(retire("1s").code != 0 && exists());

    operator.logbus("groups reset-offsets billing --topic orders --to-latest --create --execute");
    operator.logbus("topics create unread");
    assert_eq!(operator.program("sh", &["-c", script, "retire-topic.sh", "unread", "billing"]).code, 5);
    operator.logbus("groups reset-offsets audit --topic orders --to-earliest --create --execute");
    let needed = retire("1m");
    assert!(needed.code == 5 && needed.err.contains("still needed by: audit") && exists(), "{}", needed.err);

    operator.logbus("groups reset-offsets audit --topic orders --to-latest --execute");
    let done = retire("1m");
    assert!(done.code == 0 && !exists(), "{}", done.err);
}
