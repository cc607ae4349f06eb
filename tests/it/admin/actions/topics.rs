//! Actions on topics, configs and records.

use serde_json::{Value, json};

use super::{HOSTILE, Setup, assert_says, paste};

#[test]
fn creates_a_topic_and_adds_partitions() {
    let setup = Setup::start(&[]);
    let console = &setup.console;
    let configs = json!({"min.insync.replicas": 2});
    let preview = console.preview(&json!({"type": "create_topic", "topic": "-t", "partitions": 2, "configs": configs}));
    assert_says(&preview, "warnings", "exceeds the replication factor: -t: min.insync.replicas=2");
    assert_eq!(setup.tool("topics list -o name"), "");
    assert_eq!(console.run(&preview)["lines"][0], "Created topic -t (2 partitions, replication factor 1).");
    assert!(setup.tool("configs describe --topic=-t").contains("min.insync.replicas"));

    let add = |total| console.preview(&json!({"type": "add_partitions", "topic": "-t", "partitions": total}));
    let (to_three, to_five) = (add(3), add(5));
    assert_says(&to_three, "warnings", "changes which partition a key maps to");
    assert_eq!(to_three["confirm_with"], "-t");
    assert_says(&console.run(&to_three), "lines", "Topic -t now has 3 partitions");
    console.assert_stale(&to_five, "got more partitions");
    assert_says(&add(5), "lines", "It has 3 partitions now");
}

#[test]
fn a_recreated_topic_is_left_alone() {
    let setup = Setup::start(&[]).with_orders();
    setup.tool("groups reset-offsets g --topic orders --to-earliest --create --execute");
    let previews = [
        json!({"type": "delete_topic", "topic": "orders"}),
        json!({"type": "add_partitions", "topic": "orders", "partitions": 3}),
        json!({"type": "alter_configs", "resource_type": "topic", "name": "orders", "set": {"retention.ms": "1"}}),
        json!({"type": "reset_offsets", "group": "g", "topic": "orders", "to": "latest"}),
        json!({"type": "produce", "topic": "orders", "value": "v"}),
    ]
    .map(|action| setup.console.preview(&action));
    setup.tool("topics delete orders --yes");
    setup.tool("topics create orders --partitions 2");
    for preview in &previews {
        setup.console.assert_stale(preview, "topic orders was deleted or recreated");
    }
    assert!(setup.tool("topics list -o name").contains("orders"));
}

#[test]
fn a_config_change_shows_its_data_loss_and_can_be_undone() {
    let setup = Setup::start(&[]).with_orders();
    let console = &setup.console;
    setup.tool("configs set --topic orders max.message.bytes=5000");
    let overrides = || setup.tool("configs describe --topic orders");
    let before = overrides();
    let change = |set: Value, delete: Value| json!({"type": "alter_configs", "resource_type": "topic", "name": "orders", "set": set, "delete": delete});

    let action = change(json!({"retention.ms": "1000"}), json!(["max.message.bytes"]));
    let preview = console.preview(&action);
    assert_says(&preview, "warnings", "This change deletes records permanently: orders: up to 10 of 10 records");
    assert_eq!((&preview["confirm_with"], &preview["is_destructive"]), (&json!("orders"), &json!(true)));
    assert_eq!(preview["table"]["rows"][1], json!(["retention.ms", "604800000 (7d, default)", "1000 (1s)"]));
    assert_eq!(overrides(), before);

    let undo = &console.run(&preview)["undo"];
    let after = overrides();
    assert!(after.contains("retention.ms") && !after.contains("max.message.bytes"), "{after}");
    assert_eq!(console.preview(&action)["token"], json!(null));
    assert_eq!(*undo, change(json!({"max.message.bytes": "5000"}), json!(["retention.ms"])));
    assert_eq!(console.preview(undo)["confirm_with"], json!(null));
    console.apply(undo);
    assert_eq!(overrides(), before);

    let preview = console.preview(&action);
    paste(&super::confirmed(&preview));
    assert_eq!(overrides(), after);
    console.assert_stale(&preview, "the configs of topic orders changed");
}

#[test]
fn a_config_change_is_refused_if_it_would_now_delete_records() {
    let setup = Setup::start(&[]);
    setup.tool("topics create empty");
    let set = json!({"retention.ms": "1"});
    let preview =
        setup.console.preview(&json!({"type": "alter_configs", "resource_type": "topic", "name": "empty", "set": set}));
    assert_eq!(preview["confirm_with"], json!(null));
    setup.tool_with_input("produce empty", "record\n");
    setup.console.assert_stale(&preview, "more records at risk");
}

#[test]
fn broker_and_cluster_configs_can_be_undone_and_secrets_are_masked() {
    let setup = Setup::start(&[]);
    let console = &setup.console;
    for (kind, name, flag) in [("broker", json!(1), "--broker 1"), ("cluster", json!(null), "--all-brokers")] {
        let is_set = || setup.tool(&format!("configs describe {flag}")).contains("123456");
        let set = json!({"message.max.bytes": "123456"});
        let preview =
            console.preview(&json!({"type": "alter_configs", "resource_type": kind, "name": name, "set": set}));
        assert!(!is_set());
        let outcome = console.run(&preview);
        assert!(is_set());
        console.apply(&outcome["undo"]);
        assert!(!is_set());
    }

    let set = json!({"listener.name.plaintext.ssl.key.password": "hunter2"});
    let action = json!({"type": "alter_configs", "resource_type": "broker", "name": "1", "set": set});
    let preview = console.preview(&action);
    assert!(preview["command"].as_str().unwrap().contains("password=(secret)"), "{preview:#}");
    let outcome = console.run(&preview);
    assert_eq!(outcome["undo"]["delete"], json!(["listener.name.plaintext.ssl.key.password"]));
    let again = console.preview(&action);
    assert_says(&again, "warnings", "cannot be undone");
    assert_eq!(console.run(&again)["undo"], json!(null));
    assert!(!format!("{preview}{outcome}{again}{}", setup.daemon.log()).contains("hunter2"));
}

#[test]
fn produces_the_same_record_as_its_command() {
    let setup = Setup::start(&[]);
    let console = &setup.console;
    setup.tool("topics create notes --partitions 2");
    let records = || -> Vec<Value> {
        let lines = setup.tool("consume notes --from-beginning --until end -o json");
        let records = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        records.map(|r| json!([r["partition"], r["key"], r["value"], r["headers"]])).collect()
    };
    let produce = |value: Value| {
        let headers = json!([{"name": "trace", "value": HOSTILE}]);
        json!({"type": "produce", "topic": "notes", "partition": 1, "key": HOSTILE, "value": value, "headers": headers})
    };
    for (index, value) in [json!(HOSTILE), json!(""), json!(null)].into_iter().enumerate() {
        let preview = console.preview(&produce(value.clone()));
        assert_eq!(preview["is_destructive"], value.is_null());
        assert_says(&console.run(&preview), "lines", &format!("to notes-1 at offset {}", 2 * index));
        paste(&preview);
        let records = records();
        assert_eq!(records[2 * index], records[2 * index + 1]);
        assert_eq!((&records[2 * index][1], &records[2 * index][2]), (&json!(HOSTILE), &value));
    }
    let preview = console.preview(&produce(json!("two\nlines")));
    assert_says(&preview, "lines", "The command omits the record");
    console.run(&preview);
    assert_eq!(records()[6][2], "two\nlines");
    assert!(!setup.daemon.log().contains("echo x"));
}
