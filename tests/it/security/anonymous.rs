//! The admin daemon without authentication: what the ACLs allow `User:ANONYMOUS`, and what a bad client can do.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::process::Command;

use super::secured_node::{ADMIN, SecuredNode};
use crate::support::browser::Tab;
use crate::support::harness::{Broker, free_port, has_live_broker, logbus_bin, wait_until};
use crate::support::http::{HttpResponse, cluster, get, request, request_as, send_to};
use crate::support::node::Node;

const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

#[test]
fn with_an_authorizer_unauthenticated_requests_are_anonymous_under_the_acls() {
    let broker = SecuredNode::start(&["super.users=User:admin"], &[]);
    let as_admin = |words: &str, input: &str| {
        let done = broker.run_as(ADMIN, words, input);
        assert_eq!(done.code, 0, "{words}: {done:?}");
    };
    for topic in ["public", "private"] {
        as_admin(&format!("topics create {topic}"), "");
        as_admin(&format!("produce {topic}"), "record");
        as_admin(&format!("groups reset-offsets {topic}-group --topic {topic} --to-earliest --create --execute"), "");
    }
    as_admin("acls add --topic public --allow User:ANONYMOUS --operation read", "");
    let authority = format!("127.0.0.1:{}", broker.admin);
    let call = |method: &str, path: &str, body: &str| -> HttpResponse {
        send_to(&authority, method, path, body, &format!("Host: {authority}\r\n")).unwrap()
    };
    let id = call("GET", "/v3/clusters", "").json()["data"][0]["cluster_id"].as_str().unwrap().to_owned();
    let rest = |method: &str, path: &str, body: &str| call(method, &format!("/v3/clusters/{id}/{path}"), body);

    // The scrape fills the daemon's own cache of lag, which the requests below must not see.
    assert!(wait_until(|| call("GET", "/metrics", "").body.contains("group=\"private-group\"")));
    assert_eq!(["/healthz", "/readyz", "/"].map(|path| call("GET", path, "").status), [200; 3]);
    assert!(rest("GET", "topics/public/partitions/0/records", "").body.contains("record"));
    for (method, path, body) in [
        ("GET", "topics/private/partitions/0/records", ""),
        ("POST", "topics/public/records", r#"{"value":{"type":"STRING","data":"x"}}"#),
        ("PUT", "users/admin/credentials/SCRAM-SHA-512", r#"{"password":"mine"}"#),
        ("DELETE", "topics/public", ""),
        ("GET", "acls", ""),
        ("GET", "brokers/1/configs", ""),
        ("GET", "consumer-groups/private-group/lags", ""),
        ("POST", "consumer-groups/private-group/offsets:undo-reset", "{}"),
    ] {
        let response = rest(method, path, body);
        assert_eq!(response.json()["error_code"], 40301, "{method} {path}: {}", response.body);
    }
    assert!(wait_until(|| rest("GET", "picture", "").body.contains("\"public\"")));
    for path in ["picture", "health?lag=0", "topics", "consumer-groups", "transactions"] {
        let response = rest("GET", path, "");
        assert!(response.status < 500 && !response.body.contains("private"), "{path}: {}", response.body);
    }
    let picture = rest("GET", "picture", "");
    assert_ne!(picture.json()["level"], "ok", "it cannot see the whole cluster: {}", picture.body);
    let health = rest("GET", "health", "");
    assert_ne!(health.json()["level"], "ok", "it cannot see the whole cluster: {}", health.body);

    let Some(mut tab) = Tab::open("the page of an anonymous user", &format!("http://{authority}/#/topics")) else {
        return;
    };
    tab.wait_for_text("public");
    tab.wait_for_text("User:ANONYMOUS");
}

#[test]
fn allow_everyone_bypasses_the_acls_on_loopback() {
    let broker = Broker::with(&[AUTHORIZER, "logbus.admin.allow.everyone=true"]);
    let topics = format!("{}/topics", cluster(&broker));
    assert_eq!(request(&broker, "POST", &topics, r#"{"topic_name":"t"}"#).status, 201);
    assert_eq!(get(&broker, &format!("{topics}/t")).status, 200);
}

#[test]
fn half_sent_requests_leave_file_descriptors_for_kafka_clients_and_probes() {
    let (home, kafka, admin) = (tempfile::tempdir().unwrap(), free_port(), format!("127.0.0.1:{}", free_port()));
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -n 256 && exec \"$@\"", "sh"]).arg(logbus_bin()).args(["broker", "--data-dir"]);
    command.arg(home.path()).args(["--listener", &format!("127.0.0.1:{kafka}"), "--admin-listener", &admin]);
    let broker = Node::spawn_in(home, command);
    broker.wait_for_ready_line();
    let half_sent =
        |_| TcpStream::connect(&admin).and_then(|mut stream| stream.write_all(b"GET /hea").map(|()| stream));
    let held: Vec<_> = (0..300).map_while(|n| half_sent(n).ok()).collect();
    let probe = send_to(&admin, "GET", "/healthz", "", "").map(|response| response.status);
    let open_files = std::fs::read_dir(format!("/proc/{}/fd", broker.pid())).map(Iterator::count);
    let serves_kafka = wait_until(|| has_live_broker(kafka));
    assert_eq!((held.len(), probe.unwrap(), serves_kafka), (300, 200, true));
    assert!(open_files.unwrap() < 128);
}

#[test]
fn the_retry_of_a_request_with_a_truncated_body_is_executed() {
    let broker = Broker::start();
    let (topics, key) = (format!("{}/topics", cluster(&broker)), "Idempotency-Key: one\r\n");
    let mut stream = TcpStream::connect(broker.admin().trim_start_matches("http://")).unwrap();
    write!(stream, "POST {topics} HTTP/1.1\r\n{key}Content-Type: application/json\r\nContent-Length: 18\r\n\r\n{{")
        .unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    let _ = stream.read_to_end(&mut Vec::new());
    assert_eq!(request_as(&broker, "POST", &topics, r#"{"topic_name":"t"}"#, key).status, 201);
}
