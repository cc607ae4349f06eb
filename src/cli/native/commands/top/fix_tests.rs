//! Checks each fix against the commands that the binary has.

use logbus_findings::Fix;
use serde_json::json;

/// The subcommands that change nothing without `--execute` or `--yes`.
const PREVIEWING: [&str; 8] = [
    "groups reset-offsets",
    "groups delete-offsets",
    "topics trim",
    "transactions abort",
    "brokers drain",
    "brokers rebalance",
    "partitions reassign move",
    "partitions reassign cancel",
];

/// Returns every variant, with each form of its command. `name` is a name that a client has chosen.
fn all(name: &str) -> Vec<Fix> {
    let entity = json!([{"type": "user", "name": null}, {"type": "client-id", "name": name}]);
    let acl = |resource_type: &str| json!({"type": "allow_acl", "principal": "User:a", "operation": "DESCRIBE", "resource_type": resource_type, "name": name});

    let fixes = [
        json!({"type": "skip_record", "group": name, "topic": "t", "partition": 1, "offset": 7}),
        json!({"type": "reset_to_earliest", "group": name, "topic": "t", "partitions": [0, 2]}),
        json!({"type": "delete_offsets", "group": name, "topic": "t"}),
        json!({"type": "declare_group", "group": name, "role": "service", "limit_ms": null}),
        json!({"type": "declare_group", "group": name, "role": "job", "limit_ms": 93_600_000}),
        json!({"type": "declare_group", "group": name, "role": "ignored", "limit_ms": null}),
        json!({"type": "create_topic", "topic": name}),
        json!({"type": "add_partitions", "topic": name, "count": 6}),
        json!({"type": "set_replication_factor", "topic": name, "factor": 3}),
        json!({"type": "trim_partition", "topic": name, "partition": 1, "offset": 7}),
        json!({"type": "set_topic_config", "topic": name, "name": "retention.ms", "value": "1000"}),
        json!({"type": "limit_topic_size", "topic": name, "retention_bytes": 1 << 30, "segment_bytes": null}),
        json!({"type": "limit_topic_size", "topic": name, "retention_bytes": 1 << 30, "segment_bytes": 1 << 27}),
        json!({"type": "set_cluster_config", "name": "min.insync.replicas", "value": "2"}),
        json!({"type": "change_quota", "entity": entity, "key": "producer_byte_rate", "value": 2e7}),
        json!({"type": "change_quota", "entity": entity, "key": "producer_byte_rate", "value": null}),
        acl("TOPIC"),
        acl("GROUP"),
        acl("TRANSACTIONAL_ID"),
        json!({"type": "elect_preferred"}),
        json!({"type": "elect_unclean", "partitions": []}),
        json!({"type": "elect_unclean", "partitions": [[name, 0], ["t", 1]]}),
        json!({"type": "abort_transaction", "transactional_id": name}),
        json!({"type": "abort_hanging_transaction", "topic": name, "partition": 1, "start_offset": 7}),
        json!({"type": "drain_broker", "broker": 3}),
        json!({"type": "move_partitions", "topic": name, "partitions": [0, 2], "onto": [1, 2]}),
        json!({"type": "rebalance"}),
        json!({"type": "resume_plan"}),
        json!({"type": "cancel_reassignments"}),
        json!({"type": "set_throttle", "rate": 50_000_000}),
        json!({"type": "clear_throttles", "topics": []}),
        json!({"type": "clear_throttles", "topics": [name, "t"]}),
    ];
    fixes.into_iter().map(|fix| serde_json::from_value(fix).unwrap()).collect()
}

#[test]
fn every_variant_is_listed() {
    // The error names all variants.
    let error = serde_json::from_value::<Fix>(json!({"type": ""})).unwrap_err().to_string();
    let listed = serde_json::to_string(&all("a")).unwrap();

    for variant in error.split('`').skip(3).step_by(2) {
        assert!(listed.contains(&format!(r#""type":"{variant}""#)), "{variant}");
    }
    assert_eq!(serde_json::from_str::<Vec<Fix>>(&listed).unwrap(), all("a"));
}

#[test]
fn every_command_parses_and_changes_nothing() {
    let mut root = crate::app::command();

    for fix in all("billing").into_iter().chain(all("--execute")) {
        let command = fix.command().to_string();
        let parsed = root.try_get_matches_from_mut(command.split(' '));
        assert!(parsed.is_ok(), "{command}: {}", parsed.unwrap_err());

        let options = Vec::from_iter(command.split(' ').take_while(|word| *word != "--"));
        let only_previews = PREVIEWING.iter().any(|name| command.starts_with(&format!("logbus {name}")));
        assert!(only_previews || options.contains(&"--dry-run"), "{command}");
        assert!(!options.contains(&"--execute") && !options.contains(&"--yes"), "{command}");
    }
}
