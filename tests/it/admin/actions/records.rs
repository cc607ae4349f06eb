//! Deleting records, and sending them again.

use logbus_model::base64_encode;
use serde_json::{Value, json};

use super::roles::HASH;
use super::{Console, Setup, assert_says, paste};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::wait_until;

fn delete(fields: Value) -> Value {
    let mut action = json!({"type": "delete_records", "topic": "orders"});
    action.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    action
}

/// Returns the log start offsets of topic `orders`.
fn starts(setup: &Setup) -> Vec<Value> {
    let preview = setup.console.preview(&delete(json!({"all": true})));
    preview["table"]["rows"].as_array().unwrap().iter().map(|row| row[2].clone()).collect()
}

#[test]
fn deletes_exactly_the_previewed_records_and_names_the_groups_that_lose_some() {
    let setup = Setup::start(&[]).with_orders();
    let console = &setup.console;
    setup.tool_with_input("produce orders --partition 1", "a\nb\n");
    setup.tool("groups reset-offsets slow --topic orders:0 --to-offset 1 --create --execute");
    setup.tool("groups reset-offsets fast --topic orders --to-latest --create --execute");
    let preview = console.preview(&delete(json!({"partitions": [0], "offset": "4"})));
    assert_eq!((&preview["confirm_with"], &preview["is_destructive"]), (&json!("orders"), &json!(true)));
    assert_says(&preview, "warnings", "have not consumed all of the records: slow (3 unread).");
    assert_eq!(starts(&setup), ["0", "0"]);
    let lines = [
        "Deleted 4 records in 1 partition.",
        "warning: the records are deleted permanently.",
        "warning: these groups have not consumed all of the records: slow (3 unread).",
    ];
    assert_eq!(console.run(&preview), json!({"lines": lines, "undo": null}));
    assert_eq!(starts(&setup), ["4", "0"]);
    assert_eq!(console.preview(&delete(json!({"time": "-1h"})))["token"], json!(null));

    paste(&console.preview(&delete(json!({"partitions": [0], "offset": 6}))));
    assert_eq!(starts(&setup), ["6", "0"]);
    paste(&console.preview(&delete(json!({"partitions": [1], "time": "2999-01-01T00:00:00Z"}))));
    assert_eq!(starts(&setup), ["6", "2"]);

    let preview = console.preview(&delete(json!({"all": true})));
    setup.tool_with_input("produce orders --partition 0", "late\n");
    console.run(&preview);
    assert_eq!(setup.tool("consume orders --from-beginning --until end"), "late\n");

    let preview = console.preview(&delete(json!({"all": true})));
    setup.tool("topics delete orders --yes");
    let setup = setup.with_orders();
    setup.console.assert_stale(&preview, "topic orders was deleted or recreated");
    assert_eq!(starts(&setup), ["0", "0"]);
}

#[test]
fn a_compacted_topic_and_invalid_input_delete_no_records() {
    let setup = Setup::start(&[]).with_orders();
    let (console, all) = (&setup.console, delete(json!({"all": true})));
    for (fields, status, reason) in [
        (json!({}), 400, "exactly one of"),
        (json!({"all": true, "offset": 1}), 400, "exactly one of"),
        (json!({"offset": -1}), 400, "is not an offset"),
        (json!({"offset": 5}), 400, "past the log end offset 0 of orders-1"),
        (json!({"time": "soon"}), 400, "soon"),
        (json!({"all": true, "partitions": []}), 400, "is empty"),
        (json!({"all": true, "partitions": [2]}), 404, "partition 2 does not exist"),
    ] {
        let message = console.refusal(&delete(fields), status);
        assert!(message.contains(reason), "{message}");
    }

    let early = console.preview(&json!({"type": "delete_records", "topic": "orders", "partitions": [0], "all": true}));
    setup.tool("configs set --topic orders cleanup.policy=compact --yes");
    let response = console.try_run(&early);
    assert!(response.status == 400 && response.body.contains("produce tombstones"), "{}", response.body);
    let preview = console.preview(&all);
    assert_eq!(preview["token"], json!(null));
    assert_says(&preview, "warnings", "whose cleanup.policy is compact");

    setup.tool("configs set --topic orders cleanup.policy=compact,delete --yes");
    assert_says(&console.preview(&all), "warnings", "a key whose latest record is deleted is lost");
    assert_eq!(starts(&setup), ["0", "0"]);
}

#[test]
fn a_record_is_sent_again_only_by_a_reader_and_only_unchanged_if_it_has_masked_fields() {
    let setup = Setup::start(&[]).with_orders();
    setup.tool_with_input("produce orders -p 1 --header original-topic=counts", "{\"pin\":1}\nplain\n");
    setup.tool("topics create counts");
    let resend = json!({"type": "resend_record", "topic": "orders", "partition": 1, "offset": 0});
    let mut edited = resend.clone();
    edited["headers"] = json!([]);
    let directory = setup.daemon.directory();
    let bootstrap = setup.broker.bootstrap();

    let file = directory.join("masked.properties");
    std::fs::write(&file, "logbus.mask.fields=pin\nlogbus.value.formats=counts=long").unwrap();
    let daemon = AdminDaemon::start(&["--name", "prod", "-b", &bootstrap, "--command-config", file.to_str().unwrap()]);
    let console = Console::new(daemon.authority(), "prod");
    assert!(console.refusal(&edited, 403).contains("masked"));
    assert_says(&console.apply(&resend), "lines", "Produced 1 record");

    edited["offset"] = json!(1);
    assert_says(&console.apply(&edited), "lines", "Produced 1 record");

    // The origin's format cannot decode the value, so the mask withholds it there.
    edited["to"] = json!("counts");
    assert!(console.refusal(&edited, 403).contains("masked"));

    let daemon = AdminDaemon::start(&["--name", "prod", "-b", &bootstrap, "--anonymous-role", "operator"]);
    assert!(Console::new(daemon.authority(), "prod").refusal(&resend, 403).contains("read"));
}

#[test]
fn a_record_with_a_new_key_is_sent_to_the_partition_of_that_key() {
    let setup = Setup::start(&[]);
    let [old, new] = [b"cust-42", b"cust-43"].map(|key| logbus_model::partition_for_key(key, 3));
    assert_ne!(old, new);
    setup.tool("topics create customers -p 3 -c cleanup.policy=compact");
    setup.tool_with_input("produce customers -k :", "cust-42:gold\n");
    let resend = |partition: i32, offset: i64, key: &str| -> Value {
        json!({"type": "resend_record", "topic": "customers", "partition": partition, "offset": offset, "key": key})
    };
    let keys =
        |partition: i32| setup.tool(&format!("consume customers -p {partition} --from 0 --until end -f {{key}}"));

    let preview = setup.console.preview(&resend(old, 0, "cust-43"));
    assert_says(&preview, "lines", &format!("customers-{new}"));
    setup.console.run(&preview);
    assert_eq!([old, new].map(keys), ["cust-42\n", "cust-43\n"]);

    // Another partitioner has placed this record. A copy with the same key stays with it.
    setup.tool_with_input(&format!("produce customers -k : -p {new}"), "cust-42:silver\n");
    setup.console.apply(&resend(new, 1, "cust-42"));
    assert_eq!(keys(new), "cust-43\ncust-42\ncust-42\n");
}

/// Writes a dead letter as Spring does, which came from partition 1 of `origin`.
fn produce_dead_letter(setup: &Setup, origin: &str) {
    let headers = json!([
        {"name": "kafka_dlt-original-topic", "value": origin},
        {"name": "kafka_dlt-original-partition", "value": "\0\0\0\u{1}"},
        {"name": "try", "value": "1"},
    ]);
    let record = json!({"value": "poison", "headers": headers});
    setup.tool_with_input("produce dead --input-format json", &record.to_string());
}

fn send_dead_letter(offset: i64, to: &str) -> Value {
    json!({"type": "resend_record", "topic": "dead", "partition": 0, "offset": offset, "to": to})
}

#[test]
fn a_dead_letter_goes_only_to_the_topic_and_partition_in_its_headers() {
    let setup = Setup::start(&[]).with_orders();
    let console = &setup.console;
    setup.tool("topics create dead");
    for origin in ["orders", "gone", "__remote_log_metadata"] {
        produce_dead_letter(&setup, origin);
    }

    let preview = console.preview(&send_dead_letter(0, "orders"));
    assert_says(&preview, "lines", "to orders-1");
    assert_says(&preview, "lines", "redrive");
    console.run(&preview);
    paste(&preview);
    assert_eq!(setup.tool("consume orders -p 1 --from 0 --until end"), "poison\npoison\n");

    assert!(console.refusal(&send_dead_letter(1, "orders"), 400).contains("do not name orders as its origin"));
    assert!(console.refusal(&send_dead_letter(1, "gone"), 404).contains("gone"));
    assert_eq!(console.preview(&send_dead_letter(2, "__remote_log_metadata"))["token"], json!(null));

    let mut edited = send_dead_letter(0, "orders");
    edited["headers"] = json!([]);
    edited["kept_headers"] = json!([3]);
    assert!(console.refusal(&edited, 400).contains("no header at position 3"));
}

#[test]
fn the_grants_and_the_audit_line_of_a_dead_letter_are_those_of_its_origin() {
    let setup = Setup::start(&[]).with_orders();
    setup.tool("topics create dead payments");
    for origin in ["orders", "payments"] {
        produce_dead_letter(&setup, origin);
    }

    let home = setup.daemon.directory();
    let bootstrap = setup.broker.bootstrap();
    let config = format!(
        "clusters: [{{name: prod, bootstrap_servers: '{bootstrap}'}}]\n\
         audit_file: audit.json\n\
         access:\n  \
           password_file: users\n  \
           users: {{ann: [{{read_records: true}}, {{topics: orders, produce: true}}]}}\n"
    );
    std::fs::write(home.join("users"), format!("ann:{HASH}\n")).unwrap();
    std::fs::write(home.join("admin.yaml"), config).unwrap();
    let daemon = AdminDaemon::start(&["--config", home.join("admin.yaml").to_str().unwrap()]);
    let mut console = Console::new(daemon.authority(), "prod");
    console.headers += &format!("Authorization: Basic {}\r\n", base64_encode(b"ann:secret"));

    assert_eq!(console.preview(&send_dead_letter(1, "payments"))["token"], json!(null));
    assert_eq!(console.preview(&send_dead_letter(0, "dead"))["token"], json!(null));

    let mut edited = send_dead_letter(0, "orders");
    edited["value"] = json!("repaired");
    console.apply(&edited);

    let audit = || std::fs::read_to_string(home.join("audit.json")).unwrap();
    let description = "Send offset 0 of dead-0 to orders (edited: value): logbus produce orders";
    assert!(wait_until(|| audit().contains(description)), "{}", audit());
    assert!(!audit().contains("repaired"), "{}", audit());
}
