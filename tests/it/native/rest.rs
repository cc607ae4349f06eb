//! The admin daemon's REST API for configs, offsets, members, reassignments, records and transactions.

use std::process::Stdio;

use logbus_client::{ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord};
use serde_json::{Value, json};

use crate::support::harness::{Broker, KillOnDrop, logbus, run_with_stdin, wait_until};
use crate::support::http::{HttpResponse, cluster, exchange, get, request, send_to};
use crate::support::local_cluster::LocalCluster;

/// Posts a JSON body, and returns the response's status and body.
fn post(broker: &Broker, path: &str, body: &Value) -> (u16, Value) {
    let response = request(broker, "POST", path, &body.to_string());
    let document = if response.body.is_empty() { Value::Null } else { response.json() };
    (response.status, document)
}

/// Starts a broker with a one-partition topic that holds the records `v0`, `v1` and so on.
fn with_records(topic: &str, records: usize) -> Broker {
    let broker = Broker::start();
    let (status, created) = post(&broker, &format!("{}/topics", cluster(&broker)), &json!({"topic_name": topic}));
    assert_eq!(status, 201, "{created}");
    let lines: String = (0..records).map(|n| format!("v{n}\n")).collect();
    let sent = run_with_stdin(&mut logbus(["produce", topic, "-b", &broker.bootstrap()]), &lines);
    assert_eq!(sent.code, 0, "{}", sent.err);
    broker
}

/// Starts a consumer, and waits until its group is stable.
fn join_group(broker: &Broker, topic: &str, group: &str) -> KillOnDrop {
    let mut command = logbus(["consume", topic, "-g", group, "--from-beginning", "-b", &broker.bootstrap()]);
    let member = KillOnDrop(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    let path = format!("{}/consumer-groups/{group}", cluster(broker));
    let has_joined = || get(broker, &path).body.contains("\"STABLE\"");
    assert!(wait_until(has_joined), "{}", get(broker, &path).body);
    member
}

#[test]
fn configs_are_read_set_and_deleted_at_every_level() {
    let broker = Broker::start();
    let at = cluster(&broker);
    assert_eq!(post(&broker, &format!("{at}/topics"), &json!({"topic_name": "t"})).0, 201);
    for (owner, name, value, kind) in [
        ("topics/t/configs", "retention.ms", "3600000", "KafkaTopicConfig"),
        ("brokers/1/configs", "log.cleaner.threads", "2", "KafkaBrokerConfig"),
        ("broker-configs", "log.retention.ms", "7200000", "KafkaClusterConfig"),
    ] {
        let one = format!("{at}/{owner}/{name}");
        let set = request(&broker, "PUT", &one, &json!({"value": value}).to_string());
        assert_eq!(set.status, 204, "{one}: {}", set.body);
        let read = get(&broker, &one).json();
        assert_eq!((&read["kind"], &read["value"], &read["is_default"]), (&json!(kind), &json!(value), &json!(false)));
        assert_eq!(read["metadata"]["self"], format!("{}{one}", broker.admin()));
        let all = get(&broker, &format!("{at}/{owner}")).json();
        assert!(all["data"].as_array().unwrap().iter().any(|config| config["name"] == name), "{all}");
        let unset = request(&broker, "DELETE", &one, "");
        assert_eq!(unset.status, 204, "{one}: {}", unset.body);
        let left = get(&broker, &one);
        assert!(left.status == 404 || left.json()["value"] != value, "{}", left.body);
    }
    assert_eq!(get(&broker, &format!("{at}/topics/t/configs/no.such")).status, 404);
    assert_eq!(get(&broker, &format!("{at}/topics/nosuch/configs/retention.ms")).json()["error_code"], 40403);
    assert_eq!(get(&broker, &format!("{at}/brokers/7/configs")).status, 404);
    let bad = request(&broker, "PUT", &format!("{at}/topics/t/configs/retention.ms"), r#"{"value":"soon"}"#);
    assert_eq!((bad.status, &bad.json()["error_code"]), (400, &json!(40002)), "{}", bad.body);
}

#[test]
fn a_config_change_that_deletes_records_needs_execute() {
    let broker = Broker::start();
    let at = cluster(&broker);
    assert_eq!(post(&broker, &format!("{at}/topics"), &json!({"topic_name": "t"})).0, 201);
    let record = json!({"value": {"type": "STRING", "data": "a"}});
    assert_eq!(post(&broker, &format!("{at}/topics/t/records"), &record).0, 200);
    let set = |path: &str, value: &str| {
        request(&broker, "PUT", &format!("{at}/{path}"), &json!({"value": value}).to_string())
    };

    for path in ["topics/t/configs/retention.ms", "broker-configs/log.retention.ms"] {
        let refused = set(path, "7");
        assert!(refused.status == 409 && refused.body.contains("execute=true"), "{}", refused.body);
    }
    assert_eq!(get(&broker, &format!("{at}/topics/t/configs/retention.ms")).json()["value"], "604800000");

    assert_eq!(set("topics/t/configs/retention.ms", "86400000").status, 204);
    assert_eq!(set("topics/t/configs/retention.ms?execute=true", "7").status, 204);
}

#[test]
fn a_batch_config_change_is_atomic() {
    let broker = Broker::start();
    let topic = format!("{}/topics/t", cluster(&broker));
    assert_eq!(post(&broker, &format!("{}/topics", cluster(&broker)), &json!({"topic_name": "t"})).0, 201);
    let value = |name: &str| get(&broker, &format!("{topic}/configs/{name}")).json()["value"].clone();
    let alter = |data: Value, validate_only: bool| {
        post(&broker, &format!("{topic}/configs:alter"), &json!({"data": data, "validate_only": validate_only}))
    };
    let both = json!([{"name": "retention.ms", "value": "1000000"}, {"name": "cleanup.policy", "operation": "APPEND", "value": "compact"}]);
    assert_eq!(alter(both.clone(), true), (204, Value::Null));
    assert_ne!(value("retention.ms"), "1000000", "validate_only changes nothing");
    assert_eq!(alter(both, false), (204, Value::Null));
    assert_eq!((value("retention.ms"), value("cleanup.policy")), (json!("1000000"), json!("delete,compact")));
    let (status, refused) =
        alter(json!([{"name": "retention.ms", "value": "5"}, {"name": "no.such", "value": "x"}]), false);
    assert_eq!((status, value("retention.ms")), (400, json!("1000000")), "{refused}");
    let (status, refused) = alter(json!([{"name": "retention.ms"}]), false);
    assert!(status == 400 && refused["message"].as_str().unwrap().contains("retention.ms has no value"), "{refused}");
    assert_eq!(alter(json!([{"name": "retention.ms", "operation": "DELETE"}]), false), (204, Value::Null));
    assert_ne!(value("retention.ms"), "1000000");
}

#[test]
fn a_topic_gets_more_partitions_and_never_fewer() {
    let broker = Broker::start();
    let topic = format!("{}/topics/t", cluster(&broker));
    assert_eq!(post(&broker, &format!("{}/topics", cluster(&broker)), &json!({"topic_name": "t"})).0, 201);
    let patch = |body: &str| request(&broker, "PATCH", &topic, body);
    let has = |partitions: i32| get(&broker, &topic).json()["partitions_count"] == partitions;
    assert_eq!(patch(r#"{"partitions_count":4,"validate_only":true}"#).status, 200);
    assert!(has(1), "validate_only changes nothing");
    let more = patch(r#"{"partitions_count":4}"#);
    assert_eq!((more.status, &more.json()["partitions_count"]), (200, &json!(4)), "{}", more.body);
    assert!(wait_until(|| has(4)));
    let fewer = patch(r#"{"partitions_count":2}"#);
    assert_eq!((fewer.status, &fewer.json()["error_code"]), (400, &json!(40002)), "{}", fewer.body);
}

#[test]
fn a_reset_only_previews_its_diff_by_default() {
    let broker = with_records("orders", 30);
    let group = format!("{}/consumer-groups/rest-reset", cluster(&broker));
    let reset = |body: Value| {
        let mut response = (0, Value::Null);
        // The first group request makes the broker create the offsets topic.
        wait_until(|| {
            response = post(&broker, &format!("{group}/offsets:reset"), &body);
            response.0 != 503
        });
        response
    };
    assert_eq!(reset(json!({"topic": "orders", "to_offset": 10, "validate_only": false})).0, 404);
    let (status, first) = reset(json!({"topic": "orders", "to_offset": 10, "create": true, "validate_only": false}));
    assert_eq!((status, &first["offsets"][0]["current_offset"]), (200, &Value::Null), "{first}");

    let (status, shown) = reset(json!({"topic": "orders", "partitions": [0], "to_latest": true}));
    assert_eq!((status, &shown["validate_only"], &shown["undo"]), (200, &json!(true), &Value::Null), "{shown}");
    let diff = &shown["offsets"][0];
    assert_eq!((&diff["current_offset"], &diff["new_offset"], &diff["change"]), (&json!(10), &json!(30), &json!(20)));
    let committed = || get(&broker, &format!("{group}/lags/orders/partitions/0")).json()["current_offset"].clone();
    assert_eq!(committed(), 10, "nothing was changed");

    let (status, done) = reset(json!({"topic": "orders", "to_latest": true, "validate_only": false}));
    assert_eq!((status, committed()), (200, json!(30)), "{done}");
    let undo = done["undo"]["related"].as_str().unwrap().strip_prefix(&broker.admin()).unwrap().to_owned();
    let shown = request(&broker, "POST", &undo, "");
    assert_eq!((shown.status, &shown.json()["offsets"][0]["new_offset"]), (200, &json!(10)), "{}", shown.body);
    assert_eq!(committed(), 30, "nothing was changed");
    let (status, undone) = post(&broker, &undo, &json!({"validate_only": false}));
    assert_eq!((status, committed()), (200, json!(10)), "{undone}");

    for body in [json!({"topic": "orders"}), json!({"to_latest": true}), json!({"topic": "orders", "to_latset": true})]
    {
        let (status, refused) = reset(body);
        assert!(status == 400 && refused["message"].is_string(), "{refused}");
    }
    let other = format!("{}/consumer-groups/never-moved-here/offsets:undo-reset", cluster(&broker));
    assert_eq!(request(&broker, "POST", &other, "").status, 404);
}

#[test]
fn a_reset_of_an_active_group_is_rejected_and_names_the_members() {
    let broker = with_records("clicks", 5);
    let _member = join_group(&broker, "clicks", "rest-live");
    let group = format!("{}/consumer-groups/rest-live", cluster(&broker));
    let consumer = get(&broker, &format!("{group}/consumers")).json()["data"][0].clone();
    let id = consumer["consumer_id"].as_str().unwrap();
    let path = |link: &Value| link.as_str().unwrap().strip_prefix(&broker.admin()).unwrap().to_owned();

    let one = get(&broker, &path(&consumer["metadata"]["self"])).json();
    assert_eq!(one, consumer);
    let assignments = get(&broker, &path(&one["assignments"]["related"])).json();
    let only = &assignments["data"][0];
    assert_eq!((&only["topic_name"], &only["partition_id"]), (&json!("clicks"), &json!(0)), "{assignments}");
    assert_eq!(&get(&broker, &path(&only["metadata"]["self"])).json(), only);
    assert_eq!(get(&broker, &format!("{group}/consumers/nobody")).status, 404);

    let reset_body =
        |validate_only: bool| json!({"topic": "clicks", "to_earliest": true, "validate_only": validate_only});
    let (status, shown) = post(&broker, &format!("{group}/offsets:reset"), &reset_body(true));
    assert!(status == 200 && shown["blocked_by"].as_str().unwrap().contains(id), "{shown}");
    let (status, refused) = post(&broker, &format!("{group}/offsets:reset"), &reset_body(false));
    assert!(status == 409 && refused["message"].as_str().unwrap().contains(id), "{refused}");
}

#[test]
fn a_drain_starts_a_reassignment_that_can_be_watched_and_cancelled() {
    let nodes = LocalCluster::start(2, &[]);
    let authority = nodes.status()[0]["admin"].as_str().unwrap().to_owned();
    let ask = |method: &str, path: &str, body: Value| -> HttpResponse {
        send_to(&authority, method, path, &body.to_string(), &format!("Host: {authority}\r\n")).unwrap()
    };
    let id = ask("GET", "/v3/clusters", json!({})).json()["data"][0]["cluster_id"].as_str().unwrap().to_owned();
    let at = format!("/v3/clusters/{id}");
    let created = ask("POST", &format!("{at}/topics"), json!({"topic_name": "t", "replicas_assignments": {"0": [2]}}));
    assert_eq!(created.status, 201, "{}", created.body);
    // More data than a follower fetches before the throttle takes effect.
    let value = "x".repeat(700_000);
    let record = json!({"value": {"type": "STRING", "data": value}});
    for _ in 0..12 {
        assert_eq!(ask("POST", &format!("{at}/topics/t/records"), record.clone()).status, 200);
    }
    let drain = |body: Value| ask("POST", &format!("{at}/brokers/2:drain"), body);
    let plan = drain(json!({}));
    assert_eq!(plan.status, 200, "{}", plan.body);
    let planned = plan.json()["partitions"].as_array().unwrap().iter().find(|p| p["topic_name"] == "t").cloned();
    assert_eq!(planned.map(|p| p["new_replicas"].clone()), Some(json!([1])), "{}", plan.body);
    let moving = format!("{at}/topics/t/partitions/0/reassignment");
    assert_eq!(ask("GET", &moving, json!({})).status, 404, "nothing was changed");

    let begun = drain(json!({"validate_only": false, "throttle": 1000}));
    assert_eq!(begun.status, 202, "{}", begun.body);
    let progress = ask("GET", &moving, json!({})).json();
    assert_eq!(
        (&progress["adding_replicas"], &progress["removing_replicas"]),
        (&json!([1]), &json!([2])),
        "{progress}"
    );
    for list in ["topics/-/partitions/-/reassignment", "topics/t/partitions/-/reassignment"] {
        let all = ask("GET", &format!("{at}/{list}"), json!({})).json();
        assert!(all["data"].as_array().unwrap().iter().any(|p| p["topic_name"] == "t"), "{all}");
    }
    assert_eq!(drain(json!({})).status, 409, "one reassignment at a time");
    assert_eq!(ask("DELETE", &moving, json!({})).status, 204);
    assert_eq!(ask("DELETE", &moving, json!({})).status, 404);
    assert_eq!(ask("POST", &format!("{at}/brokers/9:drain"), json!({})).status, 404);
    assert_eq!(ask("POST", &format!("{at}/brokers/2"), json!({})).status, 405);
}

#[test]
fn leaders_are_elected_one_by_one_and_all_together() {
    let broker = with_records("t", 1);
    let at = cluster(&broker);
    let elect = format!("{at}/topics/t/partitions/0:elect");
    assert_eq!(post(&broker, &elect, &json!({})).1["outcome"], "NOT_NEEDED");
    assert_eq!(post(&broker, &elect, &json!({"validate_only": true})).1["outcome"], "NOT_NEEDED");
    assert_eq!(post(&broker, &format!("{at}/topics/t/partitions/5:elect"), &json!({})).0, 404);
    let all = request(&broker, "POST", &format!("{at}:elect"), "");
    assert_eq!((all.status, &all.json()["data"]), (200, &json!([])), "{}", all.body);
    assert_eq!(request(&broker, "POST", &at, "").status, 405);
}

#[test]
fn records_are_sent_and_read_as_text_json_and_bytes() {
    let broker = Broker::start();
    let topic = format!("{}/topics/t", cluster(&broker));
    assert_eq!(post(&broker, &format!("{}/topics", cluster(&broker)), &json!({"topic_name": "t"})).0, 201);
    let records = format!("{topic}/records");
    let (status, sent) = post(
        &broker,
        &records,
        &json!({
            "key": {"type": "STRING", "data": "k"},
            "value": {"type": "JSON", "data": {"n": 1}},
            "headers": [{"name": "h", "value": "aGk="}],
            "timestamp": "2026-11-22T02:14:07Z",
        }),
    );
    assert_eq!((status, &sent["offset"], &sent["value"]["size"]), (200, &json!(0), &json!(7)), "{sent}");
    let two = r#"{"value":{"type":"BINARY","data":"/wA="}} {"partition_id":9,"value":{"type":"STRING","data":"x"}}"#;
    let several = request(&broker, "POST", &records, two);
    let results: Vec<Value> = several.body.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!((&results[0]["offset"], &results[1]["error_code"]), (&json!(1), &json!(40403)), "{}", several.body);

    let get_records = |query: &str| get(&broker, &format!("{topic}/partitions/0/records{query}"));
    let all = get_records("").json();
    let (first, second) = (&all["data"][0], &all["data"][1]);
    assert_eq!(first["key"], json!({"type": "STRING", "data": "k"}));
    assert_eq!(first["value"], json!({"type": "STRING", "data": "{\"n\":1}"}));
    assert_eq!(first["headers"], json!([{"name": "h", "value": {"type": "STRING", "data": "hi"}}]));
    assert_eq!(first["timestamp"], "2026-11-22T02:14:07.000Z");
    assert_eq!(second["value"], json!({"type": "BINARY", "data": "/wA="}));

    let part = get_records("?from=earliest&limit=1").json();
    assert_eq!((part["data"].as_array().unwrap().len(), &part["data"][0]), (1, first));
    let next = part["metadata"]["next"].as_str().unwrap().strip_prefix(&broker.admin()).unwrap().to_owned();
    assert_eq!(&get(&broker, &next).json()["data"][0], second);
    assert_eq!(&get_records("?from=-1").json()["data"], &json!([second]));
    assert_eq!(&get_records("?from=latest").json()["data"], &json!([]));
    assert_eq!(&get_records("/1").json(), second);
    for (query, status) in [("?from=99", 400), ("?limit=0", 400), ("?from=somewhere", 400), ("/7", 404)] {
        assert_eq!(get_records(query).status, status, "{query}");
    }
    assert_eq!(post(&broker, &format!("{}/topics/nosuch/records", cluster(&broker)), &json!({"value": null})).0, 404);
}

#[test]
fn an_open_transaction_is_found_from_the_last_stable_offset_and_aborted() {
    let broker = with_records("t", 2);
    let at = cluster(&broker);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut producer = runtime.block_on(async {
        let settings = ProducerConfig { transactional_id: Some("rest-open".into()), ..ProducerConfig::default() };
        let mut producer = Producer::new(Cluster::new(ClientConfig::new(vec![broker.bootstrap()])), settings);
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        producer.send(&ProducerRecord { topic: "t", value: Some(b"x"), ..ProducerRecord::default() }).await.unwrap();
        producer.flush().await.unwrap();
        producer
    });
    let explain = || get(&broker, &format!("{at}/topics/t/partitions/0/last-stable-offset")).json();
    let held = explain()["held_back"].clone();
    assert_eq!((&held["last_stable_offset"], &held["transactional_id"]), (&json!(2), &json!("rest-open")), "{held}");
    let link = held["transaction"]["related"].as_str().unwrap().strip_prefix(&broker.admin()).unwrap().to_owned();
    assert_eq!(get(&broker, &link).json()["state"], "Ongoing");
    assert_eq!(get(&broker, &format!("{at}/transactions")).json()["data"][0]["transactional_id"], "rest-open");
    assert_eq!(request(&broker, "POST", &format!("{link}:abort"), "").status, 204);
    assert!(wait_until(|| explain()["held_back"].is_null()));
    assert_eq!(request(&broker, "POST", &format!("{at}/transactions/nosuch:abort"), "").status, 404);
    runtime.block_on(async { producer.commit_transaction().await.unwrap_err() });
}

#[test]
fn log_directories_are_listed_with_their_replicas() {
    let broker = with_records("t", 2);
    let dirs = get(&broker, &format!("{}/brokers/1/log-dirs", cluster(&broker))).json();
    let dir = &dirs["data"][0];
    assert!(dir["usable_bytes"].as_i64().unwrap() > 0 && dir["error"].is_null(), "{dirs}");
    let replica = dir["replicas"].as_array().unwrap().iter().find(|replica| replica["topic_name"] == "t").unwrap();
    assert!(replica["size"].as_i64().unwrap() > 0, "{replica}");
}

#[test]
fn every_response_has_a_request_id_and_a_large_body_gets_413() {
    let broker = Broker::start();
    let authority = broker.admin().trim_start_matches("http://").to_owned();
    let host = format!("Host: {authority}\r\n");
    let head = |headers: &str| exchange(&authority, "GET", "/v3/clusters", "", headers).unwrap().0;
    assert!(head(&format!("{host}X-Request-Id: mine-7\r\n")).contains("x-request-id: mine-7"));
    assert!(head(&host).contains("x-request-id: "));
    let large = json!({"topic_name": "x".repeat(1 << 20)}).to_string();
    let refused = request(&broker, "POST", &format!("{}/topics", cluster(&broker)), &large);
    assert_eq!((refused.status, &refused.json()["error_code"]), (413, &json!(413)), "{}", refused.body);
}

#[test]
fn a_retry_with_the_same_idempotency_key_is_applied_once() {
    let broker = with_records("t", 0);
    let authority = broker.admin().trim_start_matches("http://").to_owned();
    let records = format!("{}/topics/t/records", cluster(&broker));
    let body = r#"{"value":{"type":"STRING","data":"paid"}}"#;
    let send = |key: &str| {
        let headers = format!("Host: {authority}\r\nIdempotency-Key: {key}\r\n");
        exchange(&authority, "POST", &records, body, &headers).unwrap()
    };
    let (first, again, other) = (send("order-1"), send("order-1"), send("order-2"));
    assert_eq!((first.1.status, &first.1.json()["offset"]), (200, &json!(0)), "{}", first.1.body);
    assert_eq!(again.1.body, first.1.body);
    assert!(again.0.contains("idempotent-replayed: true") && !first.0.contains("idempotent-replayed"), "{}", again.0);
    assert_eq!(other.1.json()["offset"], 1);
    assert_eq!(send(&"x".repeat(201)).1.status, 400);
}

#[test]
fn an_unsupported_method_gets_405_with_an_allow_header() {
    let broker = Broker::start();
    let authority = broker.admin().trim_start_matches("http://").to_owned();
    let at = cluster(&broker);
    for (method, path, allowed) in [
        ("GET", format!("{at}/brokers/1:drain"), "POST"),
        ("DELETE", format!("{at}:elect"), "POST"),
        ("PUT", format!("{at}/topics/t/partitions/0:elect"), "POST"),
        ("GET", format!("{at}/transactions/a:abort"), "POST"),
        ("POST", format!("{at}/brokers/1"), "GET,HEAD"),
    ] {
        let (head, refused) = exchange(&authority, method, &path, "", &format!("Host: {authority}\r\n")).unwrap();
        assert_eq!(refused.status, 405, "{method} {path}: {}", refused.body);
        assert!(head.to_lowercase().contains(&format!("allow: {}\r\n", allowed.to_lowercase())), "{path}: {head}");
    }
}
