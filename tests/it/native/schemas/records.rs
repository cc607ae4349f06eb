//! Decoding, encoding and searching records.

use serde_json::{Value, json};

use super::{ORDER_V1, Sandbox};
use crate::support::harness::free_port;
use crate::support::http::{cluster, get, request};
use crate::support::terminal::Terminal;

const BILL: &str = r#"{"total":{"cents":9007199254740993},"at":"2026-01-02T03:04:05Z"}"#;

fn lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn all_three_formats_are_encoded_and_decoded() {
    let sandbox = Sandbox::new();
    sandbox.out("schemas register money.proto -f money.proto");
    for (topic, file, options, value) in [
        ("a", "v2.avsc", "", r#"{"id":1,"to":"Oslo","note":"ring"}"#),
        ("p", "bill.proto", " --message Bill", BILL),
        ("j", "user.json", "", r#"{"age":30,"exact":0.10000000000000000001}"#),
    ] {
        sandbox.out(&format!("schemas register {topic}-value -f {file}"));
        sandbox.feed(0, &format!("produce {topic} --create --schema-registry @R{options}"), value);
        assert!(sandbox.consume(topic, "-f json --raw").contains(r#""value"#), "{topic}");
        for source in ["--schema-registry @R".to_owned(), format!("--schema-file {file}")] {
            assert_eq!(sandbox.consume(topic, &source), format!("{value}\n"), "{source}");
        }
    }
    let record = &lines(&sandbox.consume("p", "--schema-registry @R -f json"))[0];
    assert_eq!(record["value_schema"], json!({"id": 3, "type": "PROTOBUF", "message": "Bill"}));

    let segment = sandbox.broker.data().join("a-0");
    let dump = sandbox.out(&format!("dump-log {} -p --schema-registry @R", segment.display()));
    assert!(dump.contains(r#"valueSchema: 2 payload: {"id":1,"to":"Oslo","note":"ring"}"#), "{dump}");
    let plain = sandbox.exits(0, &format!("dump-log {} -p", segment.display()));
    assert!(plain.out.contains("headerKeys: [] payload: ") && plain.err.contains("(schema 2)"), "{}", plain.err);

    let error =
        sandbox.feed(1, "produce a --schema-registry @R", "{\"id\":1,\"to\":\"\"}\n{\"id\":\"x\",\"to\":\"\"}\n").err;
    assert!(error.contains("line 2: the value does not fit the schema: field id:"), "{error}");
}

#[test]
fn undecodable_records_are_shown_as_bytes_and_each_cause_is_reported_once() {
    let sandbox = Sandbox::new();
    sandbox.add_orders();
    let odd = ["000000000102", "000000000102", "00000000630a"]
        .map(|hex| json!({"partition": 0, "value_hex": hex}).to_string());
    sandbox.feed(0, "produce orders --input-format json", &odd.join("\n"));
    let run =
        |options: &str| sandbox.exits(0, &format!("consume orders --from-beginning --until end -f json -q{options}"));
    let failed = |out: &str| lines(out).iter().filter(|record| record.get("value_error").is_some()).count();

    let mixed = run(" --schema-registry @R");
    assert_eq!((failed(&mixed.out), mixed.err.matches("warning: ").count()), (3, 2), "{}", mixed.err);
    assert!(mixed.err.contains("the registry has no schema 99"), "{}", mixed.err);
    let down = run(&format!(" --schema-registry http://127.0.0.1:{}", free_port()));
    assert_eq!((failed(&down.out), down.err.lines().count()), (33, 1), "{}", down.err);
    let without = run("");
    assert!(
        without.err.contains("looks registry-encoded") && lines(&without.out)[0]["value_schema"] == json!({"id": 1})
    );
}

#[test]
fn produce_reads_what_consume_writes_without_losing_anything() {
    let sandbox = Sandbox::new();
    sandbox.add_orders();
    let odd = [
        json!({"partition": 2, "timestamp": 5, "key": null, "value": "", "headers": [{"name": "a", "value": null}, {"name": "a", "value": ""}]}),
        json!({"key": "", "value": null, "headers": [{"name": "?", "name_hex": "ff", "value_hex": "fe00"}]}),
        json!({"key_hex": "80", "value": "two\nlines \u{0}"}),
        json!({"value_hex": "0e0278", "headers": [{"name": "__value_schema_id", "value_hex": "0000000001"}]}),
    ];
    sandbox.feed(0, "produce orders --input-format json --allow-partial", &odd.map(|line| line.to_string()).join("\n"));
    let all = |topic: &str| {
        let mut records = lines(&sandbox.consume(topic, "-f json --raw").replace(topic, "t"));
        records.sort_by_key(|record| (record["partition"].as_i64(), record["offset"].as_i64()));
        records
    };
    assert!(
        sandbox.consume("orders", "--schema-registry @R").contains(r#"{"id":7,"to":"x"}"#),
        "the header names the schema"
    );
    for (copy, options) in [("decoded", " --schema-registry @R"), ("bytes", "")] {
        sandbox.out(&format!("topics create {copy} -p 3"));
        let dump = sandbox.consume("orders", &format!("-f json{options}"));
        sandbox.feed(0, &format!("produce {copy} --input-format json --allow-partial{options}"), &dump);
        assert_eq!(all(copy), all("orders"), "{copy}");
    }
    assert!(
        sandbox.feed(1, "produce bytes --input-format json", r#"{"id": 1}"#).err.contains("line 1: unknown field `id`")
    );
}

#[test]
fn a_search_reads_the_whole_topic_or_a_range() {
    let sandbox = Sandbox::new();
    sandbox.add_orders();
    let search =
        |conditions: &str| sandbox.exits(0, &format!("consume orders --schema-registry @R -f {{key}} {conditions}"));
    let by_key = search("--key order-7");
    assert!(by_key.out == "order-7\n" && by_key.err.starts_with("found 1 of 30 records"), "{}", by_key.err);
    assert_eq!(search("--field to=Rome --header source=shop").out.lines().count(), 10);
    assert_eq!(search(r#"--grep "id":2\d, --field to=Lima -n 2"#).out.lines().count(), 2);
    assert_eq!(search("--header source=other --from -1h").out, "");
    assert!(sandbox.exits(4, "consume orders --field to=Rome").err.contains("matches may be missing"));
    assert_eq!(search("--grep order --from 1 --until 3").out.lines().count(), 6);
}

#[test]
fn confluents_console_tools_work_by_name() {
    let sandbox = Sandbox::new();
    let common = "--bootstrap-server @B --topic t --property schema.registry.url=@R";
    let producer = format!(
        "kafka-avro-console-producer {common} --property value.schema.file=v2.avsc --property parse.key=true \
         --property key.schema=\"string\" --property key.separator=|"
    );
    let value = r#"{"id":1,"to":"Oslo","note":{"string":"ring"}}"#;
    sandbox.feed(0, &producer, &format!("\"k\"|{value}\n"));
    let consumer = format!(
        "{common} --from-beginning --max-messages 1 --property print.key=true --property print.schema.ids=true"
    );
    assert_eq!(sandbox.out(&format!("kafka-avro-console-consumer {consumer}")), format!("\"k\"\t1\t{value}\t2\n"));
    assert!(sandbox.feed(1, &producer, "\"k\"|{\"id\":true}\n").err.contains("line 1"));

    for (tool, file, value) in
        [("protobuf", "money.proto", r#"{"cents":"5"}"#), ("json-schema", "user.json", r#"{"age":5}"#)]
    {
        let common = common.replace("--topic t", &format!("--topic {tool}"));
        sandbox.feed(0, &format!("kafka-{tool}-console-producer {common} --property value.schema.file={file}"), value);
        assert_eq!(
            sandbox.out(&format!("kafka-{tool}-console-consumer {common} --from-beginning --max-messages 1")),
            format!("{value}\n")
        );
    }
}

#[test]
fn the_rest_api_encodes_decodes_and_masks() {
    let sandbox = Sandbox::with(&["logbus.admin.mask.fields=to,source"]);
    sandbox.add_orders();
    let topic = format!("{}/topics/orders", cluster(&sandbox.broker));
    let produce = |value: Value| {
        request(
            &sandbox.broker,
            "POST",
            &format!("{topic}/records"),
            &json!({"partition_id": 0, "value": value}).to_string(),
        )
    };
    let data = json!({"id": 77, "to": "Bern"});
    let receipt = produce(json!({"type": "AVRO", "schema": ORDER_V1, "data": data})).json();
    assert_eq!((&receipt["value"]["schema_id"], &receipt["value"]["subject"]), (&json!(1), &json!("orders-value")));
    assert_eq!(produce(json!({"schema_version": 1, "data": {"id": 1}})).status, 400);
    assert_eq!(sandbox.out("consume orders --schema-registry @R --field id=77"), format!("{data}\n"));

    let record = get(&sandbox.broker, &format!("{topic}/partitions/0/records/{}", receipt["offset"])).json();
    assert_eq!(record["value"]["decoded"], json!({"id": 77, "to": "[hidden]"}));
    let page = get(&sandbox.broker, &format!("{topic}/partitions/0/records")).json().to_string();
    assert!(!["Oslo", "Bern", "shop"].iter().any(|secret| page.contains(secret)), "{page}");
    let found = |search: &str| {
        let page = get(&sandbox.broker, &format!("/api/clusters/local/topics/orders/records?search={search}")).json();
        page["records"].as_array().unwrap().len()
    };
    assert_eq!(
        ["field:id=77", "Bern", "field:to=Bern", "header:source=shop", "order+from:1+until:3"].map(found),
        [1, 0, 0, 0, 6]
    );

    assert_eq!(produce(json!({"data": data})).json()["value"]["subject"], "orders-value");
    for plain in [json!({"data": "text"}), json!({"type": "JSON", "data": data})] {
        assert_eq!(produce(plain).status, 400);
    }
    let raw = request(&sandbox.broker, "POST", &format!("{topic}/records?raw=true"), r#"{"value": {"data": "text"}}"#);
    assert_eq!(raw.json()["value"], json!({"type": "STRING", "size": 4}));
}

#[test]
fn top_decodes_and_searches_records() {
    let sandbox = Sandbox::new();
    sandbox.add_orders();
    let args = ["top", "-s", "topics", "-b", &sandbox.broker.bootstrap(), "--schema-registry", &sandbox.broker.admin()];
    let Some(top) = Terminal::run("top_decodes_and_searches_records", &args, sandbox.directory.path()) else { return };
    top.wait_for_text("orders");
    top.type_text("/orders");
    top.press("Enter");
    top.type_text("Ffield:id=7");
    top.press("Enter");
    let screen = top.wait_for_text("1 found in 30 records");
    assert!(screen.contains(r#"{"id":7,"to":"Rome"}  (AVRO schema 1)"#) && !screen.contains("order-8"), "{screen}");
    top.press("Escape");
    top.wait_for_text("order-8");
}

#[test]
fn a_search_reports_what_it_could_not_compare() {
    let sandbox = Sandbox::new();
    sandbox.add_orders();
    let search =
        |code, field: &str| sandbox.exits(code, &format!("consume orders --schema-registry @R --field {field}"));
    assert_eq!(search(0, "id=99 --field to=Rome").out, "");
    assert!(search(4, "id=99 --field too=Rome").err.contains("none of the searched values has the field too"));
    assert!(search(4, "id=seven").err.contains("`seven` is not valid for the type of the field id"));
    sandbox.feed(0, "produce orders --input-format json", r#"{"value_hex":"c3010e0278"}"#);
    let partial = search(4, "id=7");
    assert!(partial.out.lines().count() == 1 && partial.err.contains("because 1 of"), "{}", partial.err);
}

#[test]
fn keys_that_look_like_schema_ids_do_not_stop_values_from_being_decoded() {
    let sandbox = Sandbox::new();
    sandbox.out("topics create t -p 1");
    sandbox.out("schemas register t-value -f v1.avsc");
    let keys = (1000..1210_u64).map(|id| json!({"key_hex": format!("{:016x}", id << 24), "value": "text"}));
    let values = ["00000000010e0278", "00000000630e0278"].map(|hex| json!({"value_hex": hex}));
    let input: Vec<String> = keys.chain(values).map(|line| line.to_string()).collect();
    sandbox.feed(0, "produce t --input-format json", &input.join("\n"));
    let ran = sandbox.exits(0, "consume t --from-beginning --until end -f json --schema-registry @R");
    assert_eq!(lines(&ran.out)[210]["value"], json!({"id": 7, "to": "x"}));
    assert!(ran.err.contains("cannot decode a value (schema 99)"), "{}", ran.err);
}

#[test]
fn a_replay_encodes_with_the_schema_of_the_topics_context() {
    let sandbox = Sandbox::new();
    for (subject, names) in [("other-value", ["lat", "lon"]), (":.eu:pos-value", ["lon", "lat"])] {
        let fields = names.map(|name| json!({"name": name, "type": "int"}));
        sandbox.write("t.avsc", &json!({"type": "record", "name": "T", "fields": fields}).to_string());
        sandbox.out(&format!("schemas register {subject} -f t.avsc"));
    }
    let value = "{\"lon\":13,\"lat\":52}\n";
    sandbox.feed(0, "produce pos --create --schema-registry @R --subject :.eu:pos-value", value);
    let dump = sandbox.consume("pos", "--schema-registry @R -f json");
    sandbox.feed(0, "produce pos --schema-registry @R --input-format json", &dump);
    assert_eq!(sandbox.consume("pos", "--schema-registry @R"), value.repeat(2));
}

#[test]
fn the_size_limit_of_a_rest_page_counts_decoded_records() {
    let sandbox = Sandbox::new();
    let item = json!({"type": "record", "name": "Item", "fields": [{"name": "n".repeat(1000), "type": "null"}]});
    sandbox.write("wide.avsc", &json!({"type": "array", "items": item}).to_string());
    sandbox.out("topics create t -p 1");
    sandbox.out("schemas register t-value -f wide.avsc");
    // Each record has 1,000 items in 8 bytes, and decodes to 1 MB.
    sandbox.feed(0, "produce t --input-format json", &"{\"value_hex\":\"0000000001d00f00\"}\n".repeat(12));
    let records = format!("{}/topics/t/partitions/0/records", cluster(&sandbox.broker));
    let page = get(&sandbox.broker, &records).json();
    assert_eq!(page["data"].as_array().unwrap().len(), 9);
    let (_, next) = page["metadata"]["next"].as_str().unwrap().split_once('?').unwrap();
    let rest = get(&sandbox.broker, &format!("{records}?{next}")).json();
    assert_eq!((&rest["data"][0]["offset"], &rest["metadata"]["next"]), (&json!(9), &Value::Null));
}
