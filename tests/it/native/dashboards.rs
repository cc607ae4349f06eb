//! Checks that common dashboards show data. Prometheus scrapes three brokers with `docs/monitoring/prometheus.yml`, and
//! runs the dashboards' queries. Each query is abbreviated to its aggregation, metric name and relevant labels.

use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::harness::{
    KillOnDrop, command_result, free_port, logbus, repository, run_with_stdin, skip, wait_until,
};
use crate::support::http::send_to;
use crate::support::local_cluster::LocalCluster;

/// Aggregation that a dashboard applies to a series.
#[derive(Clone, Copy)]
enum Aggregation {
    /// No aggregation.
    Plain,
    Sum,
    /// Sum by these labels.
    SumBy(&'static str),
    AvgBy(&'static str),
    /// Sum of per-second rates.
    Rate,
    RateBy(&'static str),
}
use Aggregation::{AvgBy, Plain, Rate, RateBy, Sum, SumBy};

impl Aggregation {
    fn query(self, name: &str, labels: &str) -> String {
        let series = format!("{name}{{{labels}}}");
        match self {
            Plain => series,
            Sum => format!("sum({series})"),
            SumBy(by) => format!("sum by ({by}) ({series})"),
            AvgBy(by) => format!("avg by ({by}) ({series})"),
            Rate => format!("sum(irate({series}[5m]))"),
            RateBy(by) => format!("sum by ({by}) (rate({series}[5m]))"),
        }
    }
}

const POD: &str = "kubernetes_pod_name";
/// A label filter that is added to the dashboard's own selector.
const TOPIC: &str = r#"topic=~".+""#;

/// Strimzi's `strimzi-kafka`. Queries about the JVM, containers and volumes are omitted, because Kubernetes provides
/// that data.
const STRIMZI: &[(Aggregation, &str, &str)] = &[
    (Sum, "kafka_server_replicamanager_leadercount", ""),
    (Sum, "kafka_controller_kafkacontroller_activecontrollercount", ""),
    (Rate, "kafka_controller_controllerstats_uncleanleaderelections_total", ""),
    (Sum, "kafka_server_replicamanager_partitioncount", ""),
    (Sum, "kafka_server_replicamanager_underreplicatedpartitions", ""),
    (Sum, "kafka_cluster_partition_atminisr", ""),
    (Sum, "kafka_cluster_partition_underminisr", ""),
    (Plain, "kafka_cluster_partition_replicascount", TOPIC),
    (Sum, "kafka_controller_kafkacontroller_offlinepartitionscount", ""),
    (RateBy(POD), "kafka_server_kafkaserver_linux_disk_read_bytes", ""),
    (RateBy(POD), "kafka_server_kafkaserver_linux_disk_write_bytes", ""),
    (SumBy(POD), "process_open_fds", r#"container="kafka""#),
    (SumBy(POD), "kafka_network_socketserver_networkprocessoravgidle_percent", ""),
    (SumBy(POD), "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent", ""),
    (SumBy("kubernetes_pod_name, listener"), "kafka_server_socket_server_metrics_connection_count", r#"listener!="""#),
    (Rate, "kafka_server_brokertopicmetrics_bytesin_total", TOPIC),
    (Rate, "kafka_server_brokertopicmetrics_bytesout_total", TOPIC),
    (Rate, "kafka_server_brokertopicmetrics_messagesin_total", TOPIC),
    (Rate, "kafka_server_brokertopicmetrics_totalproducerequests_total", TOPIC),
    (Rate, "kafka_server_brokertopicmetrics_failedproducerequests_total", TOPIC),
    (Rate, "kafka_server_brokertopicmetrics_totalfetchrequests_total", TOPIC),
    (Rate, "kafka_server_brokertopicmetrics_failedfetchrequests_total", TOPIC),
    (Plain, "kafka_log_log_size", r#"topic=~".+",partition=~".+""#),
];

/// Strimzi's `strimzi-kraft`, and the variables of `strimzi-kafka-exporter`.
const STRIMZI_KRAFT: &[(Aggregation, &str, &str)] = &[
    (SumBy(POD), "kafka_server_raftmetrics_append_records_rate", ""),
    (SumBy(POD), "kafka_server_raftmetrics_fetch_records_rate", r#"strimzi_io_name="production-kafka""#),
    (SumBy(POD), "kafka_server_raftmetrics_current_vote", ""),
    (SumBy(POD), "kafka_server_raftmetrics_high_watermark", r#"strimzi_io_name="production-kafka""#),
    (RateBy(POD), "kafka_server_raftchannelmetrics_incoming_byte_total", ""),
    (RateBy(POD), "kafka_server_raftchannelmetrics_request_total", ""),
    (Plain, "kafka_broker_info", r#"id=~".+",address=~".+""#),
];

/// Grafana's Kafka mixin.
const KAFKA_MIXIN: &[(Aggregation, &str, &str)] = &[
    (Sum, "kafka_server_kafkaserver_brokerstate", ""),
    (Sum, "kafka_controller_kafkacontroller_preferredreplicaimbalancecount", ""),
    (Sum, "kafka_cluster_partition_underreplicated", TOPIC),
    (Sum, "kafka_server_replicamanager_isrshrinkspersec", ""),
    (RateBy("topic"), "kafka_server_brokertopicmetrics_bytesinpersec", TOPIC),
    (AvgBy("instance"), "kafka_network_requestmetrics_localtimems", r#"quantile="0.95",request="FetchFollower""#),
    (SumBy("consumergroup"), "kafka_consumergroup_uncommitted_offsets", TOPIC),
    (AvgBy("consumergroup"), "kafka_consumer_lag_millis", TOPIC),
    (Plain, "process_max_fds", ""),
];

/// kafka-lag-exporter's dashboard.
const KAFKA_LAG_EXPORTER: &[(Aggregation, &str, &str)] = &[
    (Plain, "kafka_consumergroup_group_max_lag_seconds", r#"group="billing""#),
    (Plain, "kafka_consumergroup_group_lag", r#"group="billing",partition="0""#),
    (Sum, "kafka_consumergroup_group_offset", TOPIC),
    (Sum, "kafka_partition_latest_offset", TOPIC),
];

/// kafka_exporter's overview dashboard, which shows one instance.
const KAFKA_EXPORTER: &[(Aggregation, &str, &str)] = &[
    (SumBy("topic"), "kafka_topic_partitions", TOPIC),
    (RateBy("topic"), "kafka_topic_partition_current_offset", TOPIC),
    (RateBy("consumergroup, topic"), "kafka_consumergroup_current_offset", TOPIC),
    (SumBy("consumergroup, topic"), "kafka_consumergroup_lag", TOPIC),
];

/// kminion's cluster dashboard.
const KMINION: &[(Aggregation, &str, &str)] = &[
    (Plain, "kminion_kafka_cluster_info", r#"broker_count="3",cluster_version=~"v.+""#),
    (Plain, "kminion_kafka_broker_info", r#"broker_id=~".+",address=~".+",port=~".+",is_controller="true""#),
    (AvgBy("broker_id"), "kminion_kafka_broker_log_dir_size_total_bytes", ""),
    (RateBy("topic_name"), "kminion_kafka_topic_high_water_mark_sum", r#"topic_name=~".+""#),
    (RateBy("group_id"), "kminion_kafka_consumer_group_topic_offset_sum", r#"group_id=~".+""#),
    (RateBy(POD), "kminion_exporter_offset_consumer_records_consumed_total", ""),
];

/// A Prometheus process for one test.
struct Prometheus {
    _process: KillOnDrop,
    address: String,
    _directory: tempfile::TempDir,
}

impl Prometheus {
    /// Starts Prometheus with the documented config, but with these addresses and a shorter interval. Returns `None`
    /// and logs a skip if it is not installed.
    fn start(brokers: &[String]) -> Option<Prometheus> {
        let directory = tempfile::tempdir().unwrap();
        let documents = repository().join("docs/monitoring");
        let text = std::fs::read_to_string(documents.join("prometheus.yml")).unwrap();
        let targets = r#""broker1:8082", "broker2:8082", "broker3:8082""#;
        assert!(text.contains(targets) && text.contains("scrape_interval: 15s"));
        let text = text
            .replace(targets, &brokers.join(", "))
            .replace("scrape_interval: 15s", "scrape_interval: 1s, evaluation_interval: 1s");
        std::fs::write(directory.path().join("prometheus.yml"), text).unwrap();
        std::fs::copy(documents.join("alerts.yml"), directory.path().join("alerts.yml")).unwrap();
        let address = format!("127.0.0.1:{}", free_port());
        let mut command = Command::new("prometheus");
        command.current_dir(directory.path()).args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
        command.args(["--log.level=error", &format!("--web.listen-address={address}")]).stdout(Stdio::null());
        let Ok(process) = command.spawn() else {
            skip("third-party dashboards", "no prometheus");
            return None;
        };
        Some(Prometheus { _process: KillOnDrop(process), address, _directory: directory })
    }

    fn get(&self, path: &str) -> Value {
        let response = send_to(&self.address, "GET", path, "", &format!("Host: {}\r\n", self.address));
        response.ok().and_then(|response| serde_json::from_str(&response.body).ok()).unwrap_or_default()
    }

    /// Returns whether a query has any result.
    fn has_data(&self, query: &str) -> bool {
        let escaped: String = query.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let response = self.get(&format!("/api/v1/query?query={escaped}"));
        assert_ne!(response["status"], "error", "{query}: {response}");
        response["data"]["result"].as_array().is_some_and(|found| !found.is_empty())
    }
}

/// Starts three brokers with the exporters' metric names enabled, and creates a topic.
fn start_cluster() -> LocalCluster {
    let exporters = "logbus.metrics.exporters=kafka_exporter,kminion,kafka_lag_exporter,kafka_mixin";
    let cluster = LocalCluster::start(3, &[exporters, "offsets.topic.num.partitions=3"]);
    cluster.tool("topics create orders -p 3 --rf 3 --config max.message.bytes=1000");
    cluster
}

/// Generates traffic for all series. Failures on a slow machine are ignored, because the caller retries.
fn generate_traffic(cluster: &LocalCluster) {
    let produce = || logbus(["produce", "orders", "-k", ":", "-b", cluster.bootstrap()]);
    let lines: String = (0..30).map(|n| format!("k{n}:v{n}\n")).collect();
    run_with_stdin(&mut produce(), &lines);
    // Larger than the topic's max.message.bytes.
    run_with_stdin(&mut produce(), &format!("k:{}\n", "x".repeat(2_000)));
    cluster.try_tool("groups reset-offsets billing --topic orders --to-latest --create --execute");
}

#[test]
fn dashboards_for_kafka_and_its_exporters_show_data() {
    let cluster = start_cluster();
    let brokers: Vec<String> = cluster.status().iter().map(|node| node["admin"].as_str().unwrap().to_owned()).collect();
    let Some(prometheus) = Prometheus::start(&brokers) else { return };
    let selector = r#"namespace="kafka",strimzi_io_cluster="production",kubernetes_pod_name=~"production-.+""#;
    let dashboards = [
        (STRIMZI, selector),
        (STRIMZI_KRAFT, selector),
        (KAFKA_MIXIN, r#"kafka_cluster="production""#),
        (KAFKA_LAG_EXPORTER, r#"namespace="kafka",cluster_name=~".+""#),
        (KAFKA_EXPORTER, r#"instance="production""#),
        (KMINION, ""),
    ];
    let asked = dashboards.iter().flat_map(|(dashboard, selector)| {
        dashboard.iter().map(move |(aggregation, name, labels)| {
            let labels: Vec<&str> = [*selector, *labels].into_iter().filter(|labels| !labels.is_empty()).collect();
            aggregation.query(name, &labels.join(","))
        })
    });
    let mut empty: Vec<String> = asked.chain(bundled_dashboard_queries()).collect();
    empty.retain(|query| !(logbus_platform::IS_PORTABLE && query.contains("_linux_disk_")));
    wait_until(|| {
        generate_traffic(&cluster);
        empty.retain(|query| !prometheus.has_data(query));
        empty.is_empty()
    });
    assert!(empty.is_empty(), "no data for:\n{}", empty.join("\n"));

    let rules =
        || prometheus.get("/api/v1/rules")["data"]["groups"][0]["rules"].as_array().cloned().unwrap_or_default();
    let are_healthy = || !rules().is_empty() && rules().iter().all(|rule| rule["health"] == "ok");
    assert!(wait_until(are_healthy), "{:?}", rules());
    for broker in &brokers {
        lint(&send_to(broker, "GET", "/metrics", "", &format!("Host: {broker}\r\n")).unwrap().body);
    }
}

/// Returns the queries of `docs/monitoring/grafana.json`.
fn bundled_dashboard_queries() -> Vec<String> {
    let text = std::fs::read_to_string(repository().join("docs/monitoring/grafana.json")).unwrap();
    let dashboard: Value = serde_json::from_str(&text).unwrap();
    let mut found = Vec::new();
    let mut open = vec![&dashboard];
    while let Some(value) = open.pop() {
        found.extend(value["expr"].as_str().map(|query| query.replace("$__rate_interval", "1m")));
        open.extend(value.as_array().into_iter().flatten());
        open.extend(value.as_object().into_iter().flat_map(|fields| fields.values()));
    }
    assert!(found.len() > 10, "{found:?}");
    found
}

/// Asserts that `promtool check metrics` has no complaints, except about Kafka's label `clientId`.
fn lint(page: &str) {
    let page = page.replace("clientId=", "client_id=");
    let ran = command_result({
        let mut command = Command::new("promtool");
        let mut child = command
            .args(["check", "metrics"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        std::io::Write::write_all(&mut child.stdin.take().unwrap(), page.as_bytes()).unwrap();
        child.wait_with_output().unwrap()
    });
    assert_eq!((ran.code, ran.out.as_str(), ran.err.as_str()), (0, "", ""));
}

#[test]
fn promtool_accepts_the_alerts_and_the_example_config() {
    let check = |words: [&str; 3]| {
        Command::new("promtool").current_dir(repository().join("docs/monitoring")).args(words).output()
    };
    let checks = [["rules", "alerts.yml"], ["config", "prometheus.yml"], ["config", "admin-prometheus.yml"]];
    for words in checks.map(|[kind, file]| ["check", kind, file]) {
        let Ok(output) = check(words) else { return skip("alerts", "no promtool") };
        let ran = command_result(output);
        assert_eq!(ran.code, 0, "{words:?}\n{}{}", ran.out, ran.err);
    }
}

#[test]
fn the_daemons_alert_rules_survive_its_restart_and_name_a_loss() {
    let cases = repository().join("tests/data/fixtures/admin-alerts/rule-tests.yml");
    let Ok(output) = Command::new("promtool").args(["test", "rules"]).arg(cases).output() else {
        return skip("alerts", "no promtool");
    };
    let ran = command_result(output);
    assert_eq!(ran.code, 0, "{}{}", ran.out, ran.err);
}
