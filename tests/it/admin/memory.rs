//! No single request adds more than 128 MB to the daemon. With `--nocapture`, the tests print each figure.

use logbus_model::TimestampMs;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::compression::{Codec, Compression};
use serde_json::json;

use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::Broker;
use crate::support::http::{HttpResponse, cluster, get, request};
use crate::support::memory::MemoryGrowth;
use crate::support::test_client::TestClient;
use logbus_platform::IS_PORTABLE;

const LIMIT_MB: usize = 128;
const NUMBERS: &str = "WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers LIMIT";

/// Sends a request to a new daemon, so that it reuses no memory of an earlier one.
#[track_caller]
fn measure(broker: &Broker, path: &str, body: &str, status: u16) -> HttpResponse {
    let daemon = AdminDaemon::start(&["-b", &broker.bootstrap()]);
    let name = daemon.get("/api/clusters").json()["clusters"][0]["name"].as_str().unwrap().to_owned();
    let full = path.replace("@rest", &cluster(broker)).replace("@console", &format!("/api/clusters/{name}"));
    let memory = MemoryGrowth::start(daemon.pid());
    let response = daemon.request(if body.is_empty() { "GET" } else { "POST" }, &full, body, "");
    let added_mb = memory.peak() / 1_000_000;
    let what = format!("{path:.90} {:.110}", body.replace(NUMBERS, "…"));
    println!("{added_mb:>4} MB {} {what}", response.status);
    assert!(response.status == status && added_mb <= LIMIT_MB, "{what}: {added_mb} MB, {:.300}", response.body);
    response
}

#[track_caller]
fn query(broker: &Broker, statement: &str, status: u16) -> HttpResponse {
    measure(broker, "@rest/query", &json!({"statement": statement, "max_rows": 10_000}).to_string(), status)
}

/// Creates a topic in which each partition has the same batch of `count` equal records.
fn topic(broker: &Broker, name: &str, partitions: i32, codec: Codec, count: usize, record: RecordToWrite<'_>) {
    let mut builder = BatchBuilder::new(BuilderOptions { compression: Compression::of(codec), ..Default::default() });
    let record = RecordToWrite { timestamp: TimestampMs::now(), ..record };
    (0..count).for_each(|_| builder.append(&record));
    let (batch, client) = (builder.build().unwrap(), TestClient::connect(&broker.bootstrap()));
    client.create(name, partitions, &[]);
    (0..partitions).for_each(|index| assert_eq!(client.produce(name, index, batch.clone()).error_code, 0));
}

fn value(bytes: &[u8]) -> RecordToWrite<'_> {
    RecordToWrite { value: Some(bytes), ..Default::default() }
}

/// Reads a topic through each route, and checks the statuses of the REST API's two and of a query.
#[track_caller]
fn read(broker: &Broker, topic: &str, rest_status: u16, query_status: u16) {
    for rest in ["?limit=1000", "/0"] {
        measure(broker, &format!("@rest/topics/{topic}/partitions/0/records{rest}"), "", rest_status);
    }
    for console in ["limit=1000", "limit=1000&from=earliest&search=field:a=1"] {
        measure(broker, &format!("@console/topics/{topic}/records?{console}"), "", 200);
    }
    query(broker, &format!("SELECT * FROM {topic} ORDER BY timestamp"), query_status);
}

#[test]
fn a_highly_compressed_batch_stays_within_the_limit() {
    let broker = Broker::start();
    topic(&broker, "one_record", 1, Codec::Zstd, 1, value(&vec![1; 60 << 20]));
    read(&broker, "one_record", 400, 422);
}

#[test]
#[ignore = "slow: make test-full"]
fn escapes_and_headers_stay_within_the_limit() {
    let broker = Broker::start();
    // JSON needs six bytes for each of these characters.
    topic(&broker, "escapes", 1, Codec::Zstd, 8, value(&vec![1; 7_900_000]));
    read(&broker, "escapes", 200, 422);
    let headers = vec![(&b""[..], Some(&b""[..])); 2_000_000];
    topic(&broker, "headers", 1, Codec::Zstd, 1, RecordToWrite { headers: &headers, ..Default::default() });
    read(&broker, "headers", 400, 422);
}

#[test]
#[ignore = "slow: make test-full"]
fn many_partitions_and_dense_json_stay_within_the_limit() {
    let broker = Broker::start();
    topic(&broker, "wide", 300, Codec::None, 9, value(&vec![b'x'; 100_000]));
    read(&broker, "wide", 200, 200);
    topic(&broker, "packed", 10, Codec::Zstd, 250, value(&vec![b'x'; 100_000]));
    read(&broker, "packed", 200, 200);
    let dense = |items: usize| format!(r#"{{"a":[{}{{"b":0}}]}}"#, r#"{"b":0},"#.repeat(items));
    topic(&broker, "dense", 4, Codec::Zstd, 8, value(dense(120_000).as_bytes()));
    read(&broker, "dense", 200, 422);
    assert_eq!(query(&broker, "SELECT count(a) FROM dense", 200).json()["rows"], json!([[32]]));
    topic(&broker, "huge_json", 1, Codec::Zstd, 1, value(dense(3_000_000).as_bytes()));
    read(&broker, "huge_json", 400, 422);
}

#[test]
#[ignore = "slow: make test-full"]
fn records_that_grow_when_they_are_decoded_stay_within_the_limit() {
    let broker = Broker::start();
    let fields: Vec<_> =
        (0..20).map(|n| json!({"name": format!("optional_field_{n}"), "type": ["null", "int"]})).collect();
    let items = json!({"type": "array", "items": {"type": "record", "name": "Item", "fields": fields}});
    let schema = json!({"type": "record", "name": "Order", "fields": [{"name": "items", "type": items}]});
    let body = json!({"schema": schema.to_string()}).to_string();
    assert_eq!(request(&broker, "POST", "/subjects/avro-value/versions", &body).json()["id"], 1);
    // Schema 1, and 400 items whose fields are all null.
    let record = [&[0, 0, 0, 0, 1, 0xa0, 0x06][..], &[0; 400 * 20 + 1]].concat();
    topic(&broker, "avro", 1, Codec::Zstd, 1_000, value(&record));
    let memory = MemoryGrowth::start(broker.pid());
    let page = get(&broker, &format!("{}/topics/avro/partitions/0/records?limit=1000", cluster(&broker)));
    assert!(page.body.contains("optional_field_19"), "{:.300}", page.body);
    assert_eq!(get(&broker, "/api/clusters/local/topics/avro/records?limit=1000").status, 200);
    let body = json!({"statement": "SELECT * FROM avro"}).to_string();
    assert_eq!(request(&broker, "POST", &format!("{}/query", cluster(&broker)), &body).status, 200);
    let added_mb = memory.peak() / 1_000_000;
    println!("{added_mb:>4} MB for Avro through all three routes of a broker");
    assert!(added_mb <= LIMIT_MB, "{added_mb} MB");
}

/// Groups and sorts `count` rows of 10 KB.
fn group_and_sort(broker: &Broker, count: usize) {
    let rows =
        format!("{NUMBERS} {count}), rows(n, text) AS MATERIALIZED (SELECT n, n || hex(zeroblob(5000)) FROM numbers)");
    for select in [
        "SELECT count(*) FROM (SELECT text FROM rows GROUP BY text)",
        "SELECT max(rank) FROM (SELECT row_number() OVER (ORDER BY text) AS rank FROM rows)",
    ] {
        let response = query(broker, &format!("{rows} {select}"), 200);
        assert_eq!(response.json()["rows"], json!([[count]]), "{}", response.body);
    }
}

/// The rows are few, because no query may run for more than 25 seconds, however busy the machine is.
#[test]
#[cfg_attr(feature = "portable", ignore = "Linux only: temporary files of queries")]
fn sorts_and_groups_above_the_memory_limit_spill_to_files() {
    group_and_sort(&Broker::start(), 4_000);
}

#[test]
#[ignore = "slow: make test-full"]
fn large_sorts_and_groups_stay_within_the_limit() {
    group_and_sort(&Broker::start(), 20_000);
}

#[test]
#[ignore = "slow: make test-full"]
fn costly_statements_and_searches_stay_within_the_limit() {
    let broker = Broker::start();
    topic(&broker, "t", 1, Codec::Zstd, 250, value(&vec![b'x'; 100_000]));
    let list = |count, item: &dyn Fn(usize) -> String| (0..count).map(item).collect::<Vec<_>>().join(", ");
    let patterns = list(100, &|n| format!(r"'a' REGEXP '\w{{200}}{n}'"));
    let values = list(100, &|n| format!("hex(zeroblob(2000000 + {n} + offset))"));
    let medians = list(100, &|n| format!("median(n + {n})"));
    for statement in [
        format!("SELECT {patterns}"),
        format!("SELECT {values} FROM t"),
        format!("SELECT {}, {patterns} FROM t", list(6, &|n| format!("hex(zeroblob(2000000 + {n} + offset))"))),
        format!("{NUMBERS} 1e8) SELECT {medians} FROM numbers"),
        format!("{NUMBERS} 1e8) SELECT group_concat(n) FROM numbers"),
        format!("{NUMBERS} 1e8) SELECT json_group_array(hex(zeroblob(1000 + n))) FROM numbers"),
        format!("{NUMBERS} 1e8) SELECT hex(zeroblob(50000)) || n FROM numbers ORDER BY 1"),
    ] {
        query(&broker, &statement, 422);
    }
    query(&broker, "SELECT count(*) FROM t a JOIN t b USING (offset) WHERE a.value = b.value", 200);
    let chain = list(1_200, &|n| format!("t{} AS(SELECT*FROM t{n})", n + 1)).replace(", ", ",");
    query(&broker, &format!("WITH t0 AS(SELECT 1),{chain} SELECT*FROM t1200"), 400);
    topic(&broker, "small", 1, Codec::None, 10, value(b"record"));
    let greps: Vec<_> = (0..100).map(|n| format!("grep:%5Cw%7B200%7D{n}")).collect();
    for (search, status) in [
        (greps[0].clone(), 200),
        (greps.join("+"), 400),
        (format!("grep:{}", "%5Cw".repeat(12_000)), 400),
        ("k+".repeat(25_000), 400),
    ] {
        measure(&broker, &format!("@console/topics/small/records?search={search}"), "", status);
    }
}

#[test]
fn a_broker_takes_the_limits_of_queries_from_its_config() {
    let run = |broker: &Broker, statement: &str| {
        request(broker, "POST", &format!("{}/query", cluster(broker)), &json!({"statement": statement}).to_string())
    };
    let off = Broker::with(&["logbus.admin.query.enable=false"]);
    assert_eq!((run(&off, "SELECT 1").status, &get(&off, "/api/session").json()["has_queries"]), (403, &json!(false)));
    let sort = format!("{NUMBERS} 1e8) SELECT hex(zeroblob(500)) || n FROM numbers ORDER BY 1");
    for (setting, statement, limit) in [
        ("max.disk.bytes=1048576", &*sort, if IS_PORTABLE { "memory limit of 32" } else { "for temporary files" }),
        ("max.disk.bytes=0", &sort, "memory limit of 32"),
        ("max.memory.bytes=8388608", "SELECT hex(zeroblob(2000000))", "memory limit of 4"),
        ("max.scan.bytes=10", "SELECT count(*) FROM t", "scan limit of 10"),
        ("timeout.ms=50", &format!("{NUMBERS} 1e12) SELECT count(*) FROM numbers"), "time limit of 50"),
    ] {
        let broker = Broker::with(&[&format!("logbus.admin.query.{setting}")]);
        topic(&broker, "t", 1, Codec::None, 9, value(b"record"));
        let response = run(&broker, statement);
        assert!(response.status == 422 && response.body.contains(limit), "{setting}: {}", response.body);
    }
}
