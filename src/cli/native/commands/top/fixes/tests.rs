use std::fs;

use serde_json::Value;

use super::*;
use logbus_client::{ClientConfig, Cluster};
use logbus_model::SuggestedCommand;

/// The commands in the recorded incidents that change nothing, or only the files of a stopped broker.
const NOT_FIXES: [&str; 2] = ["logbus runbook ", "logbus storage set-aside "];

/// Returns the title of a command's action. The cluster has no brokers, so no request can be sent.
async fn title(command: &str) -> Result<String, CliError> {
    let context = Context::new(Cluster::new(ClientConfig::new(Vec::new())));
    Ok(action(command, &context, 1_000_000).await?.describe())
}

fn collect_next_steps(value: &Value, steps: &mut Vec<String>) {
    match value {
        Value::Object(fields) => {
            steps.extend(fields.get("next").and_then(Value::as_str).map(str::to_owned));
            fields.values().for_each(|field| collect_next_steps(field, steps));
        }
        Value::Array(items) => items.iter().for_each(|item| collect_next_steps(item, steps)),
        _ => {}
    }
}

#[tokio::test]
async fn every_change_that_a_recorded_incident_suggests_has_an_action() {
    let mut steps = Vec::new();
    for file in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/suites/incidents/results")).unwrap() {
        let path = file.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "json") {
            collect_next_steps(&serde_json::from_slice(&fs::read(path).unwrap()).unwrap(), &mut steps);
        }
    }
    assert!(!steps.is_empty());

    for next in steps {
        let is_change = logbus_findings::is_command(&next) && !NOT_FIXES.iter().any(|start| next.starts_with(start));
        let is_fix = is_change || next.contains("`logbus groups reset-offsets ");
        assert_eq!(command_in(&next).is_some(), is_fix, "{next}");

        if let Some(command) = command_in(&next) {
            title(command).await.expect(command);
        }
    }
}

#[tokio::test]
async fn the_changes_that_no_recorded_incident_suggests_have_an_action() {
    for command in [
        "logbus groups delete-offsets billing --topic orders",
        "logbus groups declare billing --service --limit 2h",
        "logbus topics create orders --dry-run",
        "logbus configs set --all-brokers max.connections=200 --dry-run",
        "logbus quotas set --default-user --client-id app producer_byte_rate=2048 --dry-run",
        "logbus acls add --allow User:app --operation write --transactional-id pay --dry-run",
        "logbus transactions abort orders:2 --start-offset 40",
        "logbus brokers drain 3",
        "logbus brokers rebalance",
        "logbus brokers throttle --clear --topic orders --dry-run",
        "logbus partitions reassign throttle --rate 10MB --dry-run",
        "logbus partitions reassign resume --dry-run",
    ] {
        assert_eq!(command_in(command), Some(command));
        title(command).await.expect(command);
    }
}

#[tokio::test]
async fn commands_that_inspect_are_incomplete_or_need_a_shell_are_not_fixes() {
    for command in [
        "logbus lag billing",
        "logbus brokers throttle",
        "logbus brokers throttle --topic orders",
        "logbus groups declare",
        "logbus topics trim",
        "logbus topics create TOPIC",
        "logbus configs set --topic orders max.message.bytes=BYTES",
        "logbus partitions elect orders:0 --unclean --dry-run",
        "logbus groups reset-offsets billing --topic orders --to-latest --evict",
        "logbus topics create orders -b other:9092",
        "logbus topics create orders`",
    ] {
        assert_eq!(command_in(command), None, "{command}");
        assert!(title(command).await.is_err(), "{command}");
    }
}

#[test]
fn advice_offers_neither_a_declaration_nor_a_command_inside_a_name() {
    for advice in [
        "if it is a service, start its consumers; if it is a job, run `logbus groups declare accounts --job`",
        "if it never commits by design, run `logbus groups declare accounts --ignore`",
        "start the consumers of `logbus topics trim orders --offset 9` on orders",
        "see `logbus lag '`logbus brokers rebalance`'`",
    ] {
        assert_eq!(command_in(advice), None, "{advice}");
    }
}

#[tokio::test]
async fn a_group_keeps_its_name_whatever_it_contains() {
    for group in ["--evict", "team's `a` b"] {
        let reset = SuggestedCommand::new("groups reset-offsets").arg(group).option("--topic", "orders:0");
        let reset = reset.option("--to-offset", 7).to_string();
        let advice = format!("`logbus lag` shows it; skip the record with `{reset}`");

        assert_eq!(command_in(&advice), Some(reset.as_str()));
        assert_eq!(title(&reset).await.unwrap(), format!("reset the offsets of group {group}"));
    }
}
