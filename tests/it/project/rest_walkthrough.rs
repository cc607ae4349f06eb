//! Runs the curl walkthrough from `docs/admin/rest.md` as written, on three brokers with a lagging group.

use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::harness::{command_result, logbus_bin, repository, skip, wait_until};
use crate::support::http::send_to;
use crate::support::local_cluster::LocalCluster;

/// Returns the first shell block after a heading.
fn script(heading: &str) -> String {
    let page = std::fs::read_to_string(repository().join("docs/admin/rest.md")).unwrap();
    let (_, below) = page.split_once(heading).expect("the heading exists");
    let (_, block) = below.split_once("```sh\n").unwrap();
    block.split_once("```").unwrap().0.to_owned()
}

#[test]
fn curl_walkthrough_runs_as_documented() {
    for tool in ["curl", "jq"] {
        if Command::new(tool).arg("--version").stdout(Stdio::null()).status().is_err() {
            return skip("the curl walkthrough", &format!("no {tool}"));
        }
    }
    let cluster = LocalCluster::start(
        3,
        &["offsets.topic.num.partitions=3", "offsets.topic.replication.factor=2", "default.replication.factor=2"],
    );
    cluster.tool("topics create orders -p 1");
    let admin = cluster.status()[0]["admin"].as_str().unwrap().to_owned();
    let ask = |method: &str, path: &str, body: &str| {
        send_to(&admin, method, path, body, &format!("Host: {admin}\r\n")).unwrap()
    };
    let id = ask("GET", "/v3/clusters", "").json()["data"][0]["cluster_id"].as_str().unwrap().to_owned();
    let at = format!("/v3/clusters/{id}");
    let record = |time: &str| format!(r#"{{"value": {{"type": "STRING", "data": "v"}}, "timestamp": "{time}"}}"#);
    let records = format!("{}{}", record("-2h").repeat(10), record("-1m").repeat(5));
    let sent = ask("POST", &format!("{at}/topics/orders/records"), &records);
    assert_eq!((sent.status, sent.body.lines().count()), (200, 15), "{}", sent.body);
    cluster.tool("groups reset-offsets billing --topic orders --to-offset 2 --create --execute");
    cluster.tool("groups reset-offsets audit --topic orders --to-offset 14 --create --execute");

    // Relax the health limits, whose defaults assume an otherwise idle machine.
    let script = script("## Common on-call tasks with curl").replace("localhost:8082", &admin);
    let script = script.replace("$at/health\"", "$at/health?disk_percent=100&p99_ms=60000\"");
    let consume = format!("'{}' consume orders -g billing -n 13 -b {}", logbus_bin().display(), cluster.bootstrap());
    let script = script.replace("# Start the consumers again", &format!("{consume} >/dev/null\n#"));
    // A loop of the script must not outlast the test.
    let script = script.replace("do sleep 1; done", "do sleep 1; [ $((tries += 1)) -lt 60 ]; done");
    let script = format!("tries=0\n{script}");
    let run = command_result(Command::new("sh").args(["-euc", &script]).stdin(Stdio::null()).output().unwrap());
    let lines: Vec<&str> = run.out.lines().collect();
    assert_eq!(run.code, 0, "{}{}", run.out, run.err);
    assert_eq!(
        lines[..3],
        ["created clicks: 6 partitions", "highest lag: billing", "orders-0: 2 -> 10"],
        "{}",
        run.out
    );
    assert_eq!((lines[4], lines[8]), ("orders-0: 10 -> 2", "the cluster is healthy"), "{}", run.out);

    let on_three = |replicas: &Value| replicas["data"].as_array().unwrap().iter().any(|r| r["broker_id"] == 3);
    for partition in 0..6 {
        let path = format!("{at}/topics/clicks/partitions/{partition}/replicas");
        assert!(wait_until(|| !on_three(&ask("GET", &path, "").json())), "{}", ask("GET", &path, "").body);
    }
}
