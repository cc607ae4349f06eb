//! Confluent's REST API v3, as its clients use it: streaming produce, batches and links.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::Stdio;

use serde_json::{Value, json};

use super::records::get_records;
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{Broker, KillOnDrop, logbus, test_timeout, wait_until};
use crate::support::http::HttpResponse;

/// A daemon for one broker that has the topic `t` with two partitions.
struct Api {
    daemon: AdminDaemon,
    broker: Broker,
    /// The path of the cluster.
    at: String,
}

impl Api {
    fn start() -> Api {
        let broker = Broker::start();
        let daemon = AdminDaemon::start(&["-b", &broker.bootstrap()]);
        let id = daemon.get("/v3/clusters").json()["data"][0]["cluster_id"].as_str().unwrap().to_owned();
        let api = Api { daemon, broker, at: format!("/v3/clusters/{id}") };
        assert_eq!(api.post("topics", &json!({"topic_name": "t", "partitions_count": 2})).status, 201);
        api
    }

    fn get(&self, path: &str) -> HttpResponse {
        self.daemon.get(&format!("{}/{path}", self.at))
    }

    fn post(&self, path: &str, body: &Value) -> HttpResponse {
        self.daemon.request("POST", &format!("{}/{path}", self.at), &body.to_string(), "")
    }

    fn end_offset(&self) -> Value {
        self.get("topics/t/partitions/0/offset").json()["latest_offset"].clone()
    }

    /// Sends the head of a chunked request.
    fn open_stream(&self, topic: &str, headers: &str) -> Stream {
        let mut socket = TcpStream::connect(self.daemon.authority()).unwrap();
        socket.set_read_timeout(Some(test_timeout())).unwrap();
        let head = format!("POST {}/topics/{topic}/records HTTP/1.1\r\nHost: {}\r\n", self.at, self.daemon.authority());
        write!(socket, "{head}Content-Type: application/json\r\nTransfer-Encoding: chunked\r\n{headers}\r\n").unwrap();
        Stream { socket: BufReader::new(socket), lines: Vec::new() }
    }
}

/// A chunked request and its response.
struct Stream {
    socket: BufReader<TcpStream>,
    /// Receipts that have arrived, last first.
    lines: Vec<Value>,
}

impl Stream {
    /// Sends a chunk. An empty one ends the request.
    fn send(&mut self, text: &str) {
        self.socket.get_mut().write_all(format!("{:x}\r\n{text}\r\n", text.len()).as_bytes()).unwrap();
    }

    fn head(&mut self) -> String {
        (&mut self.socket)
            .lines()
            .map(Result::unwrap)
            .take_while(|line| !line.is_empty())
            .collect::<Vec<_>>()
            .join("\n")
    }

    /// Returns the next receipt, or `None` at the end of the response.
    fn receipt(&mut self) -> Option<Value> {
        if self.lines.is_empty() {
            let mut size = String::new();
            self.socket.read_line(&mut size).unwrap();
            let mut chunk = vec![0; usize::from_str_radix(size.trim(), 16).unwrap() + 2];
            self.socket.read_exact(&mut chunk).unwrap();
            let text = String::from_utf8(chunk).unwrap();
            self.lines = text.trim().lines().rev().map(|line| serde_json::from_str(line).unwrap()).collect();
        }
        self.lines.pop()
    }

    /// Returns the error code and the offset of the next receipt.
    fn outcome(&mut self) -> (i64, Option<i64>) {
        let receipt = self.receipt().expect("a receipt");
        (receipt["error_code"].as_i64().unwrap(), receipt["offset"].as_i64())
    }
}

fn record(value: &str) -> String {
    json!({"partition_id": 0, "headers": null, "value": {"data": value}}).to_string()
}

#[test]
fn a_stream_gets_one_receipt_per_record_in_order_while_it_stays_open() {
    let api = Api::start();
    let mut stream = api.open_stream("t", "Expect: 100-continue\r\n");
    assert_eq!(stream.head(), "HTTP/1.1 100 Continue");
    assert!(stream.head().starts_with("HTTP/1.1 200 "));
    let first = record("a}");
    stream.send(&first[..9]);
    stream.send(&first[9..]);
    assert_eq!(stream.outcome(), (200, Some(0)));

    let bad = [r#"{"value":{"type":"BINARY","data":"?"}}"#, r#"{"partition_id":7,"value":null}"#, "{oops}", "[]"];
    stream.send(&format!("{}\n{}{}", bad.concat(), record(&"x".repeat(1 << 20)), record("b")));
    let outcomes: Vec<_> = (0..6).map(|_| stream.outcome()).collect();
    assert_eq!(outcomes, [(400, None), (40403, None), (400, None), (400, None), (413, None), (200, Some(1))]);

    // This is more than the body limit, and more than the daemon queues.
    stream.send(&record(&"y".repeat(1000)).repeat(3000));
    stream.send("");
    assert!((2..3002).all(|offset| stream.outcome() == (200, Some(offset))));
    assert_eq!((stream.receipt(), api.end_offset()), (None, json!(3002)));
    assert_eq!(api.get("topics/t/partitions/0/records/0").json()["value"], json!({"type": "STRING", "data": "a}"}));
}

#[test]
fn a_stream_ends_with_an_error_after_unreadable_input_and_at_shutdown() {
    let mut api = Api::start();
    assert!(api.open_stream("nosuch", "").head().starts_with("HTTP/1.1 404 "));
    let mut broken = api.open_stream("t", "");
    broken.send(&format!("{}oops{}", record("a"), record("never")));
    broken.head();
    assert_eq!((broken.outcome(), broken.outcome(), broken.receipt()), ((200, Some(0)), (400, None), None));

    let mut open = api.open_stream("t", "");
    open.send(&record("b"));
    open.head();
    assert_eq!(open.outcome(), (200, Some(1)));
    api.daemon.terminate();
    assert_eq!((open.outcome(), open.receipt()), ((503, None), None));
}

#[test]
fn a_stream_does_not_create_its_topic_again() {
    let api = Api::start();
    let mut stream = api.open_stream("t", "");
    stream.head();
    assert_eq!(api.daemon.request("DELETE", &format!("{}/topics/t", api.at), "", "").status, 204);
    assert!(wait_until(|| api.get("topics/t").status == 404));
    stream.send(&record("a"));
    assert_eq!((stream.outcome(), api.get("topics/t").status), ((40403, None), 404));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_stream_outlives_the_body_and_request_timeouts() {
    let api = Api::start();
    let mut stream = api.open_stream("t", "");
    stream.head();
    for offset in 0..3 {
        std::thread::sleep(std::time::Duration::from_secs(16 * offset.min(1)));
        stream.send(&record("a"));
        assert_eq!(stream.outcome(), (200, Some(offset.cast_signed())));
    }
}

#[test]
fn a_chunked_request_that_arrives_whole_reports_a_bad_record_in_its_status() {
    let api = Api::start();
    let (authority, body) = (api.daemon.authority(), r#"{"partition_id":7,"value":null}"#);
    let head = format!("POST {}/topics/t/records HTTP/1.1\r\nHost: {authority}\r\nTransfer-Encoding: chunked", api.at);
    let mut socket = TcpStream::connect(authority).unwrap();
    socket.write_all(format!("{head}\r\n\r\n{:x}\r\n{body}\r\n0\r\n\r\n", body.len()).as_bytes()).unwrap();
    let head = Stream { socket: BufReader::new(socket), lines: Vec::new() }.head();
    assert!(head.starts_with("HTTP/1.1 404 "), "{head}");
}

#[test]
fn a_chunked_request_with_an_idempotency_key_is_applied_once() {
    let api = Api::start();
    for is_retry in [false, true] {
        let mut stream = api.open_stream("t", "Idempotency-Key: once\r\n");
        stream.send(&record("paid"));
        stream.send("");
        let head = stream.head();
        assert!(head.starts_with("HTTP/1.1 200 ") && head.contains("idempotent-replayed") == is_retry, "{head}");
    }
    assert_eq!(api.end_offset(), 1);
}

#[test]
fn each_entry_of_a_batch_succeeds_or_fails_on_its_own() {
    let api = Api::start();
    let entries = json!([
        {"id": "a", "partition_id": 0, "key": {"data": 7}, "value": {"type": "BINARY", "data": "/wA="}},
        {"id": "b", "value": {"type": "AVRO", "data": 1}},
        {"id": "c", "partition_id": 0, "value": null, "headers": [{"name": "h", "value": null}]},
    ]);
    let response = api.post("topics/t/records:batch", &json!({"entries": entries}));
    let (successes, failures) = (&response.json()["successes"], &response.json()["failures"]);
    assert_eq!(
        (response.status, &successes[0]["key"]),
        (207, &json!({"type": "JSON", "size": 1})),
        "{}",
        response.body
    );
    assert_eq!((&successes[1]["id"], &successes[1]["offset"]), (&json!("c"), &json!(1)));
    assert_eq!((&failures[0]["id"], &failures[0]["error_code"]), (&json!("b"), &json!(400)));
    for bad in [json!([]), json!([{}]), json!([{"id": ""}]), json!([{"id": "a"}, {"id": "a"}]), json!([["a"]])] {
        assert_eq!(api.post("topics/t/records:batch", &json!({"entries": bad})).status, 400, "{bad}");
    }
    assert_eq!(api.end_offset(), 2);
    let records = get_records(&api.daemon, "t", "partition=0").json()["records"].clone();
    assert_eq!((&records[0]["value"], &records[0]["headers"]), (&Value::Null, &json!([{"name": "h", "value": null}])));
    assert_eq!(records[1]["value"], json!({"type": "BINARY", "data": "/wA=", "size": 2, "is_truncated": false}));
}

#[test]
fn unknown_input_is_refused_by_name_and_changes_nothing() {
    let api = Api::start();
    let retention = json!([{"name": "retention.ms", "value": "30d"}]);
    let quota = json!({"entity": [{"entity_type": "CLIENT_ID", "name": "noisy"}], "data": []});
    let acls = "acls?resource_type=ANY&pattern_type=ANY&operation=ANY&permission=ANY&principal=";
    for (method, path, body, name) in [
        ("POST", "topics/t/records", json!({"key": {"data": "k"}, "value": {"balance": 120}}), "balance"),
        ("POST", "topics/t/records", json!({"records": [{"value": 1}]}), "records"),
        ("POST", "topics/t/records:batch", json!({"entries": [{"id": "a", "payload": 1}]}), "payload"),
        ("POST", "topics", json!({"topic_name": "u", "partitions": 12}), "partitions"),
        ("POST", "topics/t/configs:alter", json!({"data": retention, "dry_run": true}), "dry_run"),
        ("POST", "topics/t/configs:alter?validate_only=true", json!({"data": retention}), "validate_only"),
        ("POST", "client-quotas:alter", quota, "name"),
        ("DELETE", "topics/t", json!({"validate_only": true}), "validate_only"),
        ("DELETE", "topics/t?dry_run", Value::Null, "dry_run"),
        ("DELETE", acls, Value::Null, "principal"),
        ("GET", "topics/t/partitions/0/records?offset=5", Value::Null, "offset"),
    ] {
        let response = api.daemon.request(method, &format!("{}/{path}", api.at), &body.to_string(), "");
        assert!(response.status == 400 && response.body.contains(&format!("`{name}`")), "{path}: {}", response.body);
    }
    assert_eq!(api.get("topics/t/configs/retention.ms").json()["is_default"], true);
    assert_eq!((api.end_offset(), api.get("topics/u").status), (json!(0), 404));

    assert_eq!(api.post("topics/t/configs:alter", &json!({"data": retention})).status, 204);
    assert_eq!(api.get("topics/t/configs/retention.ms").json()["value"], "2592000000");
}

/// Collects the links in a document, from the first items of each list.
fn collect_links(value: &Value, links: &mut Vec<String>) {
    match value {
        Value::Array(items) => items.iter().take(3).for_each(|item| collect_links(item, links)),
        Value::Object(fields) => {
            links.extend(["related", "self"].iter().filter_map(|name| Some(fields.get(*name)?.as_str()?.to_owned())));
            fields.values().for_each(|field| collect_links(field, links));
        }
        _ => {}
    }
}

#[test]
fn links_resolve_and_lead_to_all_of_confluents_resources() {
    let api = Api::start();
    assert_eq!(api.post("topics", &json!({"topic_name": "-"})).status, 201);
    api.post("topics/t/records", &json!({"partition_id": 0, "value": null}));
    let mut consume = logbus(["consume", "t", "-g", "g", "--from-beginning", "-b", &api.broker.bootstrap()]);
    let _member = KillOnDrop(consume.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    let summary = || api.get("consumer-groups/g/lag-summary").json();
    assert!(wait_until(|| summary()["max_lag_consumer_id"].as_str().is_some_and(|id| !id.is_empty())));
    let consumer = summary()["max_lag_consumer"]["related"].as_str().unwrap().to_owned();
    assert!(consumer.ends_with(summary()["max_lag_consumer_id"].as_str().unwrap()), "{consumer}");
    assert_eq!(api.get("consumer-groups/g").json()["is_mixed_consumer_group"], false);

    let unlinked = ["topics/-/configs", "brokers/-/configs", "topics/t/partitions/0/offset"];
    let mut links: Vec<String> = unlinked.iter().map(|path| format!("{}/{path}", api.at)).collect();
    links.push("/v3/clusters".to_owned());
    let mut visited = BTreeSet::new();
    while let Some(link) = links.pop() {
        let path = link.trim_start_matches(api.daemon.url()).to_owned();
        // Without an authorizer there are no ACLs.
        if path.ends_with("/acls") || !visited.insert(path.clone()) {
            continue;
        }
        let response = api.daemon.get(&path);
        assert!(response.status == 200 || response.body.contains("No reassignment"), "{path}: {}", response.body);
        collect_links(&response.json(), &mut links);
    }
    for path in [
        "broker-configs",
        "brokers/1/configs",
        "brokers/1/partition-replicas",
        "topics/-/partitions/-/reassignment",
        "topics/%2D/configs",
        "topics/t/partitions/-/reassignment",
        "topics/t/partitions/1/reassignment",
        "topics/t/partitions/1/replicas/1",
        "consumer-groups/g/lags/t/partitions/1",
    ] {
        assert!(visited.contains(&format!("{}/{path}", api.at)), "nothing links to {path}");
    }
    let topics_of = |path: &str| -> BTreeSet<String> {
        api.get(path).json()["data"].as_array().unwrap().iter().map(|item| item["topic_name"].to_string()).collect()
    };
    assert_eq!(topics_of("topics/-/configs"), topics_of("topics"));
    assert_eq!(topics_of("brokers/1/partition-replicas"), topics_of("topics"));
    for path in ["brokers/7/partition-replicas", "topics/t/partitions/0/replicas/7", "topics/t/partitions/2/offset"] {
        assert_eq!(api.get(path).status, 404, "{path}");
    }
    let operations = api.get("topics/t?include_authorized_operations=true").json()["authorized_operations"].clone();
    assert!(operations.as_array().unwrap().contains(&json!("ALTER_CONFIGS")), "{operations}");
}

#[test]
fn the_audit_log_describes_changes_without_previews_or_content() {
    let api = Api::start();
    api.post("topics/t/records", &json!({"partition_id": 0, "value": {"data": "private"}}));
    let reset = |to: i64, validate_only: bool| json!({"topic": "t", "to_offset": to, "create": true, "validate_only": validate_only});
    let configs = json!([{"name": "retention.ms", "value": "86400000"}, {"name": "segment.ms", "operation": "DELETE"}]);
    let entity = json!([{"entity_type": "USER", "entity_name": "ann"}]);
    let quota = json!({"entity": entity, "data": [{"name": "producer_byte_rate", "value": 1024}]});
    for (path, body) in [
        ("topics", json!({"topic_name": "previewed", "validate_only": true})),
        ("consumer-groups/previewed/offsets:reset", reset(1, true)),
        ("consumer-groups/g/offsets:reset", reset(0, false)),
        ("consumer-groups/g/offsets:reset", reset(1, false)),
        ("topics/t/configs:alter", json!({"data": configs})),
        ("client-quotas:alter", quota),
    ] {
        let response = api.post(path, &body);
        assert!(response.status < 300, "{path}: {}", response.body);
    }
    assert!(wait_until(|| api.daemon.log().contains("change the quotas of user ann: set producer_byte_rate to 1024")));
    let log = api.daemon.log();
    for change in [
        "create topic t (2 partitions, replication factor 1, configs: none)",
        "produce 1 record to topic t (1 acknowledged)",
        "reset the offsets of group g: t-0 from none to 0, t-1 from none to 0",
        "reset the offsets of group g: t-0 from 0 to 1\"",
        ": set retention.ms, delete segment.ms",
    ] {
        assert!(log.contains(change), "{change} is missing from {log}");
    }
    assert!(!log.contains("previewed") && !log.contains("private"), "{log}");
}

#[test]
fn a_reset_is_undone_only_on_its_own_cluster() {
    let (one, other) = (Api::start(), Api::start());
    let undo_dir = tempfile::tempdir().unwrap();
    let mut reset = logbus("groups reset-offsets g --topic t --to-earliest --create --execute -b".split(' '));
    assert!(
        reset.arg(one.broker.bootstrap()).env("LOGBUS_UNDO_DIR", undo_dir.path()).output().unwrap().status.success()
    );
    for (api, status) in [(one, 200), (other, 404)] {
        let mut command = logbus(["admin", "--listen", "127.0.0.1:0", "-b", &api.broker.bootstrap()]);
        let daemon = AdminDaemon::spawn(command.env("LOGBUS_UNDO_DIR", undo_dir.path()));
        let response = daemon.request("POST", &format!("{}/consumer-groups/g/offsets:undo-reset", api.at), "", "");
        assert_eq!(response.status, status, "{}", response.body);
    }
}
