//! Named formats in the commands and the daemon, and their way back through `produce`.

use serde_json::{Value, json};

use super::Sandbox;
use crate::support::harness::{logbus, wait_until};
use crate::support::http::{cluster, get};

/// 2023-11-14T22:13:20Z.
const TIME: &str = "0000018bcfe56800";
const PRICE_PROTO: &str = "syntax = \"proto3\"; import \"confluent/type/decimal.proto\";
    message Price { confluent.type.Decimal amount = 1; int32 a = 2; int32 b = 3; }";

impl Sandbox {
    /// Creates a topic whose records have each of these bytes as their key and value.
    fn add_hex(&self, topic: &str, records: &[&str]) {
        let line = |hex: &&str| hex.replace(' ', "").replace('T', TIME);
        let lines: Vec<_> =
            records.iter().map(line).map(|hex| json!({"key_hex": hex, "value_hex": hex}).to_string()).collect();
        self.feed(0, &format!("produce {topic} --create -p 0 --input-format json"), &lines.join("\n"));
    }

    fn add_schemas(&self) {
        self.write("price.proto", PRICE_PROTO);
        self.write("double.avsc", r#""double""#);
        for (subject, file) in
            [("t-value", "v1.avsc"), ("price", "price.proto"), ("user", "user.json"), ("d", "double.avsc")]
        {
            self.out(&format!("schemas register {subject} -f {file}"));
        }
    }
}

#[test]
fn a_replay_preserves_every_format_byte_for_byte() {
    let sandbox = Sandbox::new();
    sandbox.add_schemas();
    let glue = format!("0305 {} 789ce363aa000000a90089", "ab".repeat(16));
    let samples: [(&str, &[&str]); 16] = [
        ("hex", &["", "00ff", "22"]),
        ("short", &["8000"]),
        ("integer", &["0000002a"]),
        ("long", &["0000000001808600", "8000000000000000"]),
        ("float", &["3dcccccd", "7fc00001", "80000000"]),
        ("double", &["3fb999999999999a", "fff0000000000000"]),
        ("uuid", &["123e4567e89b12d3a456426614174000"]),
        ("msgpack", &["81a16101", "c0", "82 01 c402fffe a166 ca3dcccccd", "cd0001"]),
        ("time-windowed:text", &["61 T"]),
        ("session-windowed:long", &["000000000000002a T T"]),
        ("time-windowed:confluent", &["0000000001 0e0278 T", "0000000002 00 1001 T"]),
        // Avro, an unknown Protobuf field, a decimal with the precision 10, JSON, and doubles with all their digits.
        (
            "confluent",
            &[
                "0000000001 0e0278",
                "0000000002 00 1001 4807",
                "0000000002 00 0a08 0a023039 100a 1802",
                "0000000003 7b22616765223a317d",
            ],
        ),
        ("confluent", &["0000000004 4b598638d6c56d34", "0000000004 1d3a9c4fe2b7a13f", "0000000004 ffffffffffffef7f"]),
        ("apicurio", &["00 0000000000000001 0e0278", "00 0000000000000002 070a055072696365 1001"]),
        ("consumer-offsets", &["0002 000167"]),
        ("glue", &[&glue]),
    ];
    let (mut dump, mut expected) = (String::new(), String::new());
    let raw = |topic: &str| sandbox.consume(topic, "--key-format hex --value-format hex -f {key}/{value}");
    for (index, (format, records)) in samples.into_iter().enumerate() {
        let topic = format!("t{index}");
        sandbox.add_hex(&topic, records);
        let file = if format == "glue" { " --key-schema-file v1.avsc" } else { "" };
        let lines = sandbox.consume(
            &topic,
            &format!("-f json --schema-registry @R --key-format {format} --value-format {format}{file}"),
        );
        assert!(!lines.contains("key_error"), "{lines}");
        dump += &lines;
        expected += &raw(&topic);
    }
    let replay = sandbox.feed(0, "produce copy --create --input-format json --schema-registry @R -q", &dump);
    assert_eq!((raw("copy"), &*replay.err), (expected, ""));

    for options in ["--schema-file v1.avsc", "--value-format avro --schema-registry @R"] {
        sandbox.add_hex("t", &["0e0278"]);
        let line = sandbox.consume("t", &format!("-f json -n 1 {options}"));
        assert_eq!(sandbox.feed(0, &format!("produce t --input-format json -q {options}"), &line).err, "");
    }
    assert_eq!(raw("t"), "0e0278/0e0278\n".repeat(4));
}

#[test]
fn a_replay_warns_when_it_sends_other_bytes_and_applies_edits() {
    let sandbox = Sandbox::new();
    sandbox.add_schemas();
    // Fields in another order than the encoder's, and an unknown field.
    sandbox.add_hex("p", &["0000000002 00 1802 1001", "0000000002 00 1005 4807"]);
    let dump = sandbox.consume("p", "-f json --schema-registry @R").replace(r#""a":5"#, r#""a":6"#);
    let warnings = sandbox.feed(0, "produce copy --create --input-format json --schema-registry @R -q", &dump).err;
    assert!(warnings.contains("2 records got other bytes"), "{warnings}");
    assert_eq!(sandbox.consume("copy", "--schema-registry @R"), "{\"a\":1,\"b\":2}\n{\"a\":6,\"b\":0}\n");
}

#[test]
fn produce_refuses_plain_values_if_the_topic_has_only_subjects_named_after_records() {
    let sandbox = Sandbox::new();
    sandbox.out("schemas register t-Order -f v1.avsc");
    sandbox.out("topics create t");

    let error = sandbox.feed(1, "produce t --schema-registry @R -q", "{}").err;
    assert!(error.contains("--subject t-Order") && error.contains("--raw"), "{error}");
}

#[test]
fn produce_encodes_every_kind_of_input_with_the_registry_of_a_profile() {
    let sandbox = Sandbox::new();
    sandbox.out("profiles create p -b @B --schema-registry @R");
    sandbox.out("schemas register t-value -f v1.avsc");
    sandbox.out("topics create t");
    let order = r#"{"id":7,"to":"x"}"#;

    sandbox.feed(0, "produce t -C p", order);
    sandbox.feed(0, "produce t -C p --input-format csv", "id,to\n7,x\n");
    sandbox.feed(0, "produce t -C p --input-format json", &json!({"topic": "plain", "value": order}).to_string());
    assert!(sandbox.feed(1, "produce t -C p", "text").err.contains("--raw"));
    sandbox.feed(0, "produce t -C p --raw", "text");

    assert_eq!(sandbox.consume("t", "--raw -f {value}"), format!("{}text\n", "\0\0\0\0\x01\x0e\x02x\n".repeat(3)));
}

#[test]
fn a_profile_names_formats_by_topic_and_an_option_replaces_them() {
    let sandbox = Sandbox::new();
    sandbox.exits(2, "profiles create p -b @B --key-format count*=lng");
    sandbox.out("profiles create p -b @B --key-format count*=integer --value-format count*=msgpack");
    sandbox.feed(0, "produce counts --create -C p -k :", "42:{\"n\":1}\n43:{\"n\":2}\n");
    assert!(sandbox.feed(1, "produce counts -C p -k :", "x:1").err.contains("expected a 32-bit integer"));
    assert_eq!(sandbox.out("consume counts -C p --key 42 --field n=1"), "{\"n\":1}\n");
    assert_eq!(sandbox.consume("counts", "-C p -n 1 --value-format hex -f {key}={value}"), "42=81a16e01\n");
    assert_eq!(sandbox.out("sql -C p -o csv SELECT(sum(n))AS[n]FROM[counts]"), "n\n3\n");
    sandbox.out("profiles create plain -b @B");
    assert!(sandbox.exits(4, "consume counts -C plain --key 42").err.contains("--key-format"));
}

#[test]
fn a_replay_keeps_unknown_fields_of_bare_protobuf_and_numbers_beyond_doubles() {
    let sandbox = Sandbox::new();
    sandbox.add_schemas();
    sandbox.write("u.proto", "syntax = \"proto3\"; message U { string user = 1; }");
    sandbox.add_hex("bare", &["0a0161 3a0178"]);
    sandbox.feed(0, "produce huge --create --schema-registry @R --subject user", r#"{"age":1,"b":-1e400}"#);
    for (topic, options) in [("bare", " --value-format protobuf --schema-file u.proto"), ("huge", "")] {
        let line = sandbox.consume(topic, &format!("-f json --schema-registry @R{options}"));
        sandbox.feed(0, &format!("produce {topic} --create --input-format json --schema-registry @R{options}"), &line);
        let values = sandbox.consume(topic, "--value-format hex");
        assert!(matches!(values.lines().collect::<Vec<_>>()[..], [first, second] if first == second), "{values}");
    }
}

#[test]
fn a_named_format_sets_the_type_of_a_column_and_of_a_key_search() {
    let sandbox = Sandbox::new();
    sandbox.feed(
        0,
        "produce d --create -k : --key-format integer --value-format double",
        "1:9.5\n2:100\n42:20\n4:NaN\n",
    );
    let query =
        |options: &str, statement: &str| sandbox.feed(0, &format!("sql -o csv --no-headers {options}"), statement);
    let ran = query("--value-format double --key-format long", "SELECT min(value), max(value) FROM d");
    assert_eq!((ran.out.as_str(), ran.err.as_str()), ("9.5,100.0\n", ""));
    assert!(sandbox.feed(4, "sql --raw", "SELECT count(*) FROM d WHERE key = '42'").err.contains("--key-format"));
    assert!(sandbox.exits(4, "consume d --key-format integer --key abc").err.contains("`abc` is not valid"));
    sandbox.out("topics create empty");
    assert!(query("--key-format long", "DESCRIBE empty").out.contains("key,INTEGER"));
}

#[test]
fn an_insert_writes_the_format_of_its_target_and_resumes_only_with_it() {
    let sandbox = Sandbox::with(&["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"]);
    sandbox.feed(0, "produce k1 --create -k : --key-format long", "9:a\n42:b\n");
    sandbox.out("topics create ko");
    let insert = "INSERT INTO ko SELECT * FROM k1 WHERE key > '10'";
    let refusal = |formats: &str| sandbox.feed(1, &format!("sql --name k --key-format {formats}"), insert).err;
    assert!(refusal("k1=long").contains("add ko=long to --key-format"));
    let words = ["sql", "--name", "k", insert, "--key-format", "long", "-b", &sandbox.broker.bootstrap()];
    let mut running = logbus(words).spawn().unwrap();
    let written = || sandbox.feed(0, "sql -o name --raw", "SELECT hex(key) || value FROM ko").out;
    wait_until(|| !written().is_empty());
    running.kill().unwrap();
    running.wait().unwrap();
    assert_eq!(written(), "000000000000002Ab\n");
    assert!(refusal("k1=long,ko=integer").contains("had the target key format long"));
}

#[test]
fn copy_selects_a_key_in_its_format() {
    let sandbox = Sandbox::new();
    sandbox.feed(0, "produce counts --create -k : --key-format long", "42:a\n200:b\n");
    sandbox.out("copy counts some --key 200 --key-format long --create-topics");
    assert_eq!(sandbox.consume("some", "--key-format long -f {key}={value}"), "200=b\n");
    assert!(sandbox.exits(2, "copy counts some --key x --key-format long").err.contains("expected a 64-bit integer"));
}

#[test]
fn the_daemon_reads_the_configured_or_the_chosen_format_and_keeps_its_mask() {
    let sandbox = Sandbox::with(&["logbus.admin.mask.fields=pin", "logbus.admin.value.formats=counts=long"]);
    let header = json!({"name": "kafka_dlt-original-offset", "value_hex": "0000000000001267"});
    let line = json!({"key_hex": "0000002a", "value_hex": "0000000000000007", "headers": [header]});
    sandbox.feed(0, "produce counts --create --input-format json", &format!("{line}\n{line}"));
    sandbox.feed(0, "produce cards --create", r#"{"pin":1234}"#);
    let rest = |topic: &str, query: &str| {
        get(&sandbox.broker, &format!("{}/topics/{topic}/partitions/0/records{query}", cluster(&sandbox.broker)))
    };
    let console = |topic: &str, query: &str| -> Value {
        get(&sandbox.broker, &format!("/api/clusters/local/topics/{topic}/records?{query}")).json()["records"][0]
            .clone()
    };

    let page = rest("counts", "?key_format=integer&limit=1").json();
    let record = &page["data"][0];
    let decoded = [&record["key"], &record["value"], &record["headers"][0]["value"]].map(|content| &content["decoded"]);
    assert_eq!((decoded, &record["key"]["format"]), ([&json!(42), &json!(7), &json!(4711)], &json!("integer")));
    assert!(page["metadata"]["next"].as_str().unwrap().ends_with("&key_format=integer"));
    let record = console("counts", "key_format=integer&search=key:42+header:kafka_dlt-original-offset=4711");
    assert_eq!([&record["key"]["data"], &record["headers"][0]["value"]["number"]], ["42", "4711"]);
    assert_eq!(rest("counts", "?key_format=lng").status, 400);

    for format in ["hex", "text", "msgpack"] {
        let query = format!("value_format={format}");
        for value in [&rest("cards", &format!("/0?{query}")).json()["value"], &console("cards", &query)["value"]] {
            assert_eq!(value["data"], "[hidden, because its fields cannot be masked]", "{format}");
        }
    }
    assert_eq!(console("cards", "value_format=hex&search=31323334"), Value::Null);
}

#[test]
fn a_query_fails_instead_of_dropping_records_whose_schemas_were_not_looked_up() {
    let sandbox = Sandbox::new();
    sandbox.add_schemas();
    let unknown: Vec<String> = (1000..1210).map(|id| format!("00{id:08x}0e")).collect();
    let records: Vec<&str> = unknown.iter().map(String::as_str).chain(["0000000001 0e0278"]).collect();
    sandbox.add_hex("t", &records);
    let ran = sandbox.exits(1, "sql --schema-registry @R SELECT(sum(id))FROM[t]");
    assert!(ran.out.is_empty() && ran.err.contains("200 schema IDs were not found"), "{}", ran.err);
    assert_eq!(sandbox.exits(4, "consume t --schema-registry @R --field id=7").out, "{\"id\":7,\"to\":\"x\"}\n");
}
