//! The console's record API.

use logbus_client::{ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord};
use logbus_model::TimestampMs;
use serde_json::{Value, json};

use crate::support::admin_daemon::AdminDaemon;
use crate::support::apache_kafka::ApacheKafka;
use crate::support::harness::{Broker, wait_until};
use crate::support::http::{HttpResponse, exchange};
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::TestClient;

/// A recent time, so that retention leaves the records alone.
fn time(ms: i64) -> i64 {
    static START: std::sync::LazyLock<i64> = std::sync::LazyLock::new(|| TimestampMs::now().0 - 600_000);
    *START + ms
}

/// A producer for tests without a runtime.
struct Writer {
    runtime: tokio::runtime::Runtime,
    producer: Producer,
}

impl Writer {
    fn new(bootstrap: &str, transactional_id: Option<&str>) -> Writer {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let cluster = Cluster::new(ClientConfig::new(bootstrap.split(',').map(str::to_owned).collect()));
        // On a new topic, Apache Kafka may reject the first batch and accept the second, which would reorder them.
        let (max_in_flight, transactional_id) = (1, transactional_id.map(str::to_owned));
        let is_transactional = transactional_id.is_some();
        let config = ProducerConfig { max_in_flight, transactional_id, ..ProducerConfig::default() };
        let mut producer = Producer::new(cluster, config);
        if is_transactional {
            runtime.block_on(producer.init_transactions()).unwrap();
        }
        Writer { runtime, producer }
    }

    /// Writes records, each as partition, time and value.
    fn write(&mut self, topic: &str, records: impl IntoIterator<Item = (i32, i64, String)>) {
        self.runtime.block_on(async {
            for (partition, ms, value) in records {
                let (partition, timestamp) = (Some(partition), Some(TimestampMs(time(ms))));
                let record =
                    ProducerRecord { topic, partition, timestamp, value: Some(value.as_bytes()), ..Default::default() };
                self.producer.send(&record).await.unwrap();
            }
            self.producer.flush().await.unwrap();
        });
    }
}

/// Requests records from the daemon's only cluster.
pub fn get_records(daemon: &AdminDaemon, topic: &str, query: &str) -> HttpResponse {
    let clusters = daemon.get("/api/clusters").json();
    let name = clusters["clusters"][0]["name"].as_str().unwrap();
    daemon.get(&format!("/api/clusters/{name}/topics/{topic}/records?{query}"))
}

fn page(daemon: &AdminDaemon, topic: &str, query: &str) -> Value {
    let response = get_records(daemon, topic, query);
    assert_eq!(response.status, 200, "{}", response.body);
    response.json()
}

fn values(page: &Value) -> Vec<String> {
    let value = |record: &Value| record["value"]["data"].as_str().unwrap().trim_end().to_owned();
    page["records"].as_array().unwrap().iter().map(value).collect()
}

fn cursor(page: &Value) -> String {
    format!("cursor={}", page["cursor"].as_str().unwrap())
}

/// Returns the values of all pages, and the last page.
fn read_all(daemon: &AdminDaemon, topic: &str, start: &str, limit: usize) -> (Vec<String>, Value) {
    let (mut all, mut query) = (Vec::new(), start.to_owned());
    loop {
        let page = page(daemon, topic, &format!("{query}&limit={limit}"));
        all.extend(values(&page));
        if page["has_more"] == false {
            return (all, page);
        }
        query = cursor(&page);
    }
}

fn numbers(range: impl Iterator<Item = i64>) -> Vec<String> {
    range.map(|n| n.to_string()).collect()
}

/// Returns the values of all pages of the REST API for partition 0, and whether the last one is marked as partial.
fn read_all_by_rest(daemon: &AdminDaemon, topic: &str, query: &str) -> (Vec<String>, bool) {
    let id = daemon.get("/v3/clusters").json()["data"][0]["cluster_id"].as_str().unwrap().to_owned();
    let mut path = format!("/v3/clusters/{id}/topics/{topic}/partitions/0/records?limit=2&{query}");
    let mut all = Vec::new();
    loop {
        let (head, response) =
            exchange(daemon.authority(), "GET", &path, "", &format!("Host: {}\r\n", daemon.authority())).unwrap();
        assert_eq!(response.status, 200, "{}", response.body);

        let page = response.json();
        all.extend(values(&json!({"records": page["data"]})));
        match page["metadata"]["next"].as_str() {
            Some(next) => path = next.trim_start_matches(daemon.url()).to_owned(),
            None => return (all, head.contains("x-partial-result: true")),
        }
    }
}

fn check_merged_pages(bootstrap: &str) {
    TestClient::connect(bootstrap).create("t", 200, &[]);
    // Half of the records are in one partition, and some batches exceed the first fetch size.
    let partition = |n: i64| if n % 2 == 0 { 0 } else { (n / 2 % 150) as i32 };
    let value = |n: i64| format!("{n}{}", " ".repeat(if n % 37 == 0 { 100_000 } else { 0 }));
    let mut writer = Writer::new(bootstrap, None);
    writer.write("t", (0..600).map(|n| (partition(n), n, value(n))));
    let daemon = AdminDaemon::start(&["-b", bootstrap]);

    assert_eq!(values(&page(&daemon, "t", "")), numbers((500..600).rev()));
    let (backward, last) = read_all(&daemon, "t", "from=newest", 170);
    assert_eq!((backward, &last["cursor"], &last["missing"]), (numbers((0..600).rev()), &Value::Null, &json!([])));
    let (forward, end) = read_all(&daemon, "t", "from=earliest", 170);
    assert_eq!(forward, numbers(0..600));
    assert_eq!(read_all(&daemon, "t", &format!("from=@{}", time(0) / 1000 - 1), 1000).0, numbers(0..600));
    let from_time = format!("from={}", logbus_ops::times::rfc3339(time(590)));
    assert_eq!(read_all(&daemon, "t", &from_time, 4).0, numbers(590..600));
    assert_eq!(read_all(&daemon, "t", "partition=0&from=299", 2).0, ["594", "596", "598"]);

    let live = page(&daemon, "t", "from=live");
    assert_eq!((&live["records"], &live["has_more"]), (&json!([]), &json!(false)));
    // Timestamps that go back within a partition do not change its order.
    writer.write("t", [(199, 700, "a".into()), (199, 0, "b".into()), (3, 701, "c".into())]);
    for previous in [live, end] {
        let (new, last) = read_all(&daemon, "t", &cursor(&previous), 1);
        assert_eq!(new, ["a", "b", "c"]);
        assert_eq!(page(&daemon, "t", &cursor(&last))["records"], json!([]));
    }
}

fn check_transactions(bootstrap: &str) {
    TestClient::connect(bootstrap).create("txn", 2, &[]);
    let mut writer = Writer::new(bootstrap, Some("writer"));
    let mut expected = Vec::new();
    for (round, count) in [3, 40, 2, 1, 5, 60, 4].into_iter().enumerate() {
        let range = round as i64 * 100..round as i64 * 100 + count;
        writer.producer.begin_transaction().unwrap();
        writer.write("txn", range.clone().map(|n| ((n % 2) as i32, n, n.to_string())));
        match round {
            1 | 3 | 5 => writer.runtime.block_on(writer.producer.abort_transaction()).unwrap(),
            6 => {}
            _ => {
                writer.runtime.block_on(writer.producer.commit_transaction()).unwrap();
                expected.extend(numbers(range));
            }
        }
    }
    let daemon = AdminDaemon::start(&["-b", bootstrap]);
    let (forward, end) = read_all(&daemon, "txn", "from=earliest", 2);
    assert_eq!(forward, expected);
    assert_eq!(read_all_by_rest(&daemon, "txn", ""), (numbers([0, 2, 200, 400, 402, 404].into_iter()), true));

    let (all, is_partial) = read_all_by_rest(&daemon, "txn", "read_uncommitted=true");
    assert_eq!((all.len(), is_partial), (59, false));
    assert_eq!(read_all(&daemon, "txn", "partition=0&from=earliest&search=read:uncommitted", 100).0, all);

    expected.reverse();
    assert_eq!(read_all(&daemon, "txn", "from=newest", 2).0, expected);
    writer.runtime.block_on(writer.producer.commit_transaction()).unwrap();
    assert!(wait_until(|| read_all(&daemon, "txn", &cursor(&end), 3).0 == numbers(600..604)));
    assert_eq!(read_all_by_rest(&daemon, "txn", "from=-2"), (numbers([600, 602].into_iter()), false));
}

#[test]
fn a_time_range_selects_by_timestamp_when_timestamps_are_out_of_order() {
    let broker = Broker::start();
    TestClient::connect(&broker.bootstrap()).create("t", 1, &[]);
    let times = [1, 90_000, 10, 2, 19, 20, 11, 3, 12];
    Writer::new(&broker.bootstrap(), None).write("t", times.map(|ms| (0, ms, ms.to_string())));
    let daemon = AdminDaemon::start(&["-b", &broker.bootstrap()]);

    let [since, until] = [10, 20].map(|ms| logbus_ops::times::rfc3339(time(ms)));
    let expected = numbers([10, 19, 11, 12].into_iter());
    for query in [format!("search=from:{since}+until:{until}"), format!("from={since}&search=until:{until}")] {
        assert_eq!(read_all(&daemon, "t", &query, 1).0, expected, "{query}");
    }
    for query in [format!("since={since}&until={until}"), format!("from={since}&until={until}")] {
        assert_eq!(read_all_by_rest(&daemon, "t", &query), (expected.clone(), false), "{query}");
    }
}

#[test]
fn pages_merge_all_partitions_by_time_in_both_directions() {
    check_merged_pages(&Broker::start().bootstrap());
}

#[test]
fn only_committed_records_are_returned() {
    check_transactions(&Broker::start().bootstrap());
}

#[test]
#[ignore = "slow: make test-full"]
fn records_are_paged_from_apache_kafka() {
    let Some(kafka) = ApacheKafka::start("the record API") else { return };
    check_merged_pages(&kafka.bootstrap());
    check_transactions(&kafka.bootstrap());
}

#[test]
fn large_values_are_truncated_and_pages_are_bounded() {
    let broker = Broker::start();
    TestClient::connect(&broker.bootstrap()).create("t", 1, &[]);
    // JSON needs six bytes for each of these characters.
    Writer::new(&broker.bootstrap(), None).write("t", (0..7).map(|n| (0, n, "\u{1}".repeat(300_000))));
    let daemon = AdminDaemon::start(&["-b", &broker.bootstrap()]);
    let first = page(&daemon, "t", "");
    let value = &first["records"][0]["value"];
    assert_eq!(
        (&value["type"], &value["size"], &value["is_truncated"]),
        (&json!("STRING"), &json!(300_000), &json!(true))
    );
    assert_eq!((values(&first)[0].len(), values(&first).len()), (256 << 10, 5));
    let second = page(&daemon, "t", &cursor(&first));
    assert_eq!((&second["records"][0]["offset"], values(&second).len()), (&json!(1), 2));
}

#[test]
fn bad_queries_are_rejected_and_create_no_topic() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    ["t", "other"].into_iter().for_each(|topic| client.create(topic, 2, &[]));
    let daemon = AdminDaemon::start(&["-b", &broker.bootstrap()]);
    let live = cursor(&page(&daemon, "t", "from=live"));
    for (topic, query, status, message) in [
        ("nosuch", "", 404, "no such topic"),
        ("t", "partition=2", 404, "partition 2 does not exist"),
        ("t", "limit=1001", 400, "between 1 and 1000"),
        ("t", "from=somewhere", 400, "somewhere"),
        ("t", "search=from:-1h+until:-2h", 400, "range is empty"),
        ("t", "search=from:5+until:3", 400, "range is empty"),
        ("t", "cursor=AAAA", 400, "invalid cursor"),
        ("t", &format!("{live}&partition=1"), 400, "other partitions"),
        ("other", &live, 400, "another topic"),
    ] {
        let response = get_records(&daemon, topic, query);
        assert!(response.status == status && response.body.contains(message), "{query}: {}", response.body);
    }
    assert_eq!(get_records(&daemon, "nosuch", "").status, 404);
}

#[test]
#[ignore = "slow: make test-full"]
fn the_records_of_an_unreachable_partition_follow_when_it_returns() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create t -p 3 --replication-factor 1");
    Writer::new(cluster.bootstrap(), None).write("t", (0..3).map(|n| (n, n.into(), n.to_string())));
    let daemon = AdminDaemon::start(&["-b", cluster.bootstrap()]);
    let controller = cluster.controller();
    let down = (0..3).find(|partition| cluster.leader("t", *partition) != controller).unwrap();
    let node = cluster.leader("t", down);
    cluster.run_ok(&format!("pause {node}"));
    let mut partial = Value::Null;
    assert!(wait_until(|| {
        partial = get_records(&daemon, "t", "from=earliest").json();
        partial["records"].as_array().is_some_and(|records| records.len() == 2)
    }));
    assert!(partial["missing"][0].as_str().unwrap().starts_with(&format!("partition {down} ")), "{partial}");
    cluster.run_ok(&format!("resume {node}"));
    assert!(wait_until(|| values(&page(&daemon, "t", &cursor(&partial))) == [down.to_string()]));
}
