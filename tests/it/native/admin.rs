//! The admin daemon of a running broker, over plain HTTP.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

use serde_json::json;

use crate::support::harness::{Broker, logbus, test_timeout, wait_until};
use crate::support::http::{HttpResponse, cluster, get, request, request_as};

#[test]
fn a_started_broker_is_healthy_and_ready() {
    let broker = Broker::start();
    assert_eq!(get(&broker, "/healthz").json(), json!({"status": "ok"}));
    assert!(wait_until(|| get(&broker, "/readyz").status == 200));
}

#[test]
fn the_cluster_links_to_its_brokers_and_their_endpoints() {
    let broker = Broker::start();
    let cluster = cluster(&broker);
    let resource = get(&broker, &cluster).json();
    assert_eq!(resource["metadata"]["self"], format!("{}{cluster}", broker.admin()));
    let brokers = get(&broker, &format!("{cluster}/brokers")).json();
    let only = &brokers["data"][0];
    assert_eq!(format!("{}:{}", only["host"].as_str().unwrap(), only["port"]), broker.bootstrap());
    assert_eq!(get(&broker, &format!("{cluster}/brokers/1")).json()["broker_id"], 1);
    assert_eq!(get(&broker, &format!("{cluster}/brokers/7")).status, 404);
    assert_eq!(get(&broker, &format!("{cluster}/brokers/seven")).status, 400);
}

#[test]
fn a_topic_can_be_created_read_and_deleted() {
    let broker = Broker::start();
    let topics = format!("{}/topics", cluster(&broker));
    let wanted = json!({
        "topic_name": "clicks",
        "partitions_count": 3,
        "replication_factor": 1,
        "configs": [{"name": "retention.ms", "value": "3600000"}],
    })
    .to_string();

    let tried = request(&broker, "POST", &topics, &wanted.replace("}]", "}],\"validate_only\":true"));
    assert_eq!(tried.status, 200, "{}", tried.body);
    assert_eq!(get(&broker, &format!("{topics}/clicks")).status, 404, "validate_only changes nothing");

    let created = request(&broker, "POST", &topics, &wanted);
    assert_eq!((created.status, &created.json()["partitions_count"]), (201, &json!(3)), "{}", created.body);
    let again = request(&broker, "POST", &topics, &wanted);
    assert_eq!((again.status, &again.json()["error_code"]), (400, &json!(40002)));

    let topic = get(&broker, &format!("{topics}/clicks")).json();
    assert_eq!((&topic["kind"], &topic["replication_factor"]), (&json!("KafkaTopic"), &json!(1)));
    let configs = get(&broker, &format!("{topics}/clicks/configs")).json();
    let retention = configs["data"].as_array().unwrap().iter().find(|c| c["name"] == "retention.ms").unwrap();
    assert_eq!((&retention["value"], &retention["source"]), (&json!("3600000"), &json!("DYNAMIC_TOPIC_CONFIG")));
    let partitions = get(&broker, &format!("{topics}/clicks/partitions")).json();
    assert_eq!(partitions["data"].as_array().unwrap().len(), 3);
    let replicas = get(&broker, &format!("{topics}/clicks/partitions/2/replicas")).json();
    assert_eq!((&replicas["data"][0]["is_leader"], &replicas["data"][0]["is_in_sync"]), (&json!(true), &json!(true)));
    assert_eq!(get(&broker, &format!("{topics}/clicks/partitions/3")).json()["error_code"], 40402);

    assert_eq!(request(&broker, "DELETE", &format!("{topics}/clicks"), "").status, 204);
    assert!(wait_until(|| get(&broker, &format!("{topics}/clicks")).status == 404));
    assert_eq!(request(&broker, "DELETE", &format!("{topics}/clicks"), "").json()["error_code"], 40403);
}

#[test]
fn rejects_foreign_origins_and_unknown_hosts() {
    let broker = Broker::start();
    let topics = format!("{}/topics", cluster(&broker));
    let own = broker.admin().trim_start_matches("http://").to_owned();
    let wanted = r#"{"topic_name":"made"}"#;
    let from = |site: &str| request_as(&broker, "POST", &topics, wanted, &format!("Host: {own}\r\nOrigin: {site}\r\n"));
    assert_eq!(from("http://elsewhere.example").status, 403);
    for path in ["/metrics", "/v3/clusters", "/healthz"] {
        let response = request_as(&broker, "GET", path, "", "Host: elsewhere.example\r\n");
        assert_eq!(response.status, 421, "{path}");
        assert!(
            response.json()["message"].as_str().unwrap().contains("logbus.admin.allowed.hosts"),
            "{}",
            response.body
        );
    }
    assert_eq!(get(&broker, &format!("{topics}/made")).status, 404);
    assert_eq!(from(&broker.admin()).status, 201);
}

#[test]
fn metrics_are_served_for_the_listener_address_and_allowed_hosts() {
    let broker = Broker::with(&["logbus.admin.allowed.hosts=ops.example.org"]);
    let port = broker.admin().rsplit_once(':').unwrap().1.to_owned();
    for (host, status) in [("127.0.0.1", 200), ("ops.example.org", 200), ("dev.example.org", 421)] {
        let scraped = request_as(&broker, "GET", "/metrics", "", &format!("Host: {host}:{port}\r\n"));
        assert_eq!(scraped.status, status, "{host}");
    }
}

#[test]
fn a_group_named_with_dots_has_a_working_link() {
    let broker = Broker::start();
    let groups = format!("{}/consumer-groups", cluster(&broker));
    let backup = tempfile::tempdir().unwrap();
    for words in ["topics create t", "groups reset-offsets .. --topic t --to-earliest --create --execute"] {
        let done =
            logbus(words.split(' ')).env("LOGBUS_UNDO_DIR", backup.path()).args(["-b", &broker.bootstrap()]).output();
        assert!(done.unwrap().status.success(), "{words}");
    }
    let all = get(&broker, &groups).json();
    let link = all["data"][0]["metadata"]["self"].as_str().unwrap().to_owned();
    assert_eq!(get(&broker, link.strip_prefix(&broker.admin()).unwrap()).json()["consumer_group_id"], "..");
}

#[test]
fn not_found_and_bad_request_errors_are_json() {
    let broker = Broker::start();
    let topics = format!("{}/topics", cluster(&broker));
    for (response, status) in [
        (get(&broker, "/v3/nothing"), 404),
        (get(&broker, "/v3/clusters/another"), 404),
        (request(&broker, "DELETE", "/healthz", ""), 405),
        (request(&broker, "POST", &topics, "{not json"), 400),
        (request(&broker, "POST", &topics, "{}"), 400),
        (request(&broker, "POST", &topics, r#"{"topic_name":"a b"}"#), 400),
        (request(&broker, "POST", &topics, r#"{"topic_name":"x","replication_factor":3}"#), 400),
    ] {
        assert_eq!(response.status, status, "{}", response.body);
        let body = response.json();
        assert!(body["error_code"].is_i64() && body["message"].is_string(), "{body}");
    }
}

#[test]
fn metrics_count_client_requests() {
    let broker = Broker::start();
    let out = logbus(["topics", "create", "counted", "-b", &broker.bootstrap()]).output().unwrap();
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    let page = get(&broker, "/metrics").body;
    let has = |line: &str| page.lines().any(|l| l.starts_with(line));
    assert!(has("# TYPE kafka_server_brokertopicmetrics_bytesin_total counter"), "{page}");
    assert!(has("kafka_network_requestmetrics_requests_total{request=\"CreateTopics\"} 1"), "{page}");
    assert!(has("kafka_log_log_logendoffset{topic=\"counted\",partition=\"0\"} 0"), "{page}");
    assert!(has("kafka_controller_kafkacontroller_activebrokercount 1"), "{page}");
    assert!(has("process_resident_memory_bytes "), "{page}");
}

#[test]
fn every_openapi_route_is_served() {
    let broker = Broker::start();
    let document = get(&broker, "/openapi.json").json();
    let id = cluster(&broker).rsplit('/').next().unwrap().to_owned();
    for (path, operations) in document["paths"].as_object().unwrap() {
        // An event stream never ends, so it has its own test.
        let is_stream = !operations["get"]["responses"]["200"]["content"]["text/event-stream"].is_null();
        if operations["get"].is_null() || is_stream {
            continue;
        }
        let filled = path
            .replace("{cluster_id}", &id)
            .replace("{topic_name}", "nosuch")
            .replace("{consumer_group_id}", "nosuch")
            .replace("{broker_id}", "1")
            .replace("{partition_id}", "0")
            .replace("{name}", "nosuch")
            .replace("{consumer_id}", "nosuch")
            .replace("{transactional_id}", "nosuch")
            .replace("{offset}", "0");
        let mut response = HttpResponse { status: 0, body: String::new() };
        // The first group request makes the broker create the offsets topic, so it briefly returns 503.
        wait_until(|| {
            response = get(&broker, &filled);
            response.status < 500
        });
        // A 404 for a missing topic comes from the handler. Only the router's fallback returns this text.
        assert!(!response.body.contains("HTTP 404"), "{path} is in the OpenAPI document but not in the router");
        assert!(response.status < 500, "{path}: {}", response.body);
    }
}

#[test]
fn events_are_streamed_until_the_broker_stops() {
    let mut broker = Broker::start();
    let admin = broker.admin().trim_start_matches("http://").to_owned();
    let mut stream = TcpStream::connect(&admin).unwrap();
    stream.set_read_timeout(Some(test_timeout())).unwrap();
    write!(stream, "GET {}/events HTTP/1.1\r\nHost: {admin}\r\n\r\n", cluster(&broker)).unwrap();
    let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
    assert_eq!(lines.next().as_deref(), Some("HTTP/1.1 200 OK"));
    // The first poll produces no events. Only later changes do.
    let snapshot_path = format!("{}/picture", cluster(&broker));
    for topic in ["first", "second"] {
        let created = logbus(["topics", "create", topic, "-b", &broker.bootstrap()]).output().unwrap();
        assert!(created.status.success());
        assert!(wait_until(|| get(&broker, &snapshot_path).body.contains(&format!("\"topic_name\":\"{topic}\""))));
    }
    assert!(lines.any(|line| line.contains("\"text\":\"topic second created\"")));
    assert!(broker.terminate().success());
    assert_eq!(lines.last().as_deref(), Some(""), "the response is complete");
}
