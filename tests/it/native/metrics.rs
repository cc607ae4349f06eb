//! `/metrics`: the names and values of request, topic, disk and group metrics.

use std::collections::BTreeSet;
use std::fs;

use logbus_model::TimestampMs;

use crate::support::harness::{Broker, logbus, repository, wait_until};
use crate::support::http::get;
use crate::support::test_client::{TestClient, batch_of};

/// Returns the value of the sample with this name and these labels.
fn value(page: &str, sample: &str) -> Option<f64> {
    page.lines().find_map(|line| line.strip_prefix(sample)?.strip_prefix(' ')?.parse().ok())
}

#[test]
fn requests_are_timed_and_their_errors_and_topics_counted() {
    let broker = Broker::start();
    let talk = TestClient::connect(&broker.bootstrap());
    talk.create("timed", 2, &[]);
    let batch = batch_of(b"value", TimestampMs::now());
    for partition in [0, 1, 1, 9] {
        talk.produce("timed", partition, batch.clone());
    }
    let consumed =
        logbus(["consume", "timed", "--from-beginning", "--until", "end", "-b", &broker.bootstrap()]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&consumed.stdout).lines().count(), 3);
    let page = get(&broker, "/metrics").body;
    let metric = |sample: &str| value(&page, sample).unwrap_or_else(|| panic!("{sample}: {page}"));

    assert_eq!(metric("kafka_network_requestmetrics_totaltimems_count{request=\"Produce\"}"), 4.0);
    assert_eq!(metric("kafka_network_requestmetrics_remotetimems_count{request=\"Produce\"}"), 4.0);
    assert_eq!(metric("logbus_request_duration_seconds_bucket{request=\"Produce\",le=\"+Inf\"}"), 4.0);
    let [median, p999] = ["0.5", "0.999"]
        .map(|q| metric(&format!("kafka_network_requestmetrics_totaltimems{{request=\"Produce\",quantile=\"{q}\"}}")));
    assert!(0.0 < median && median <= p999, "{median} {p999}");
    assert_eq!(
        metric("kafka_network_requestmetrics_errors_total{request=\"Produce\",error=\"UNKNOWN_TOPIC_OR_PARTITION\"}"),
        1.0
    );

    let bytes = 3.0 * batch.len() as f64;
    assert_eq!(metric("kafka_server_brokertopicmetrics_bytesin_total{topic=\"timed\"}"), bytes);
    assert_eq!(metric("kafka_server_brokertopicmetrics_bytesout_total{topic=\"timed\"}"), bytes);
    assert_eq!(metric("kafka_server_brokertopicmetrics_messagesin_total{topic=\"timed\"}"), 3.0);
    assert_eq!(metric("kafka_controller_kafkacontroller_activecontrollercount"), 1.0);
    assert!(metric("kafka_log_logflushstats_logflushrateandtimems_count") >= 3.0);
    assert!((0.0..=1.0).contains(&metric("kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent")));
}

#[test]
fn group_lag_is_exported_in_records_and_seconds_and_under_exporter_names() {
    let broker = Broker::with(&["logbus.metrics.exporters=kafka_exporter,kminion"]);
    let talk = TestClient::connect(&broker.bootstrap());
    talk.create("orders", 1, &[]);
    let an_hour_ago = TimestampMs::now() + -3_600_000;
    (0..3).for_each(|_| drop(talk.produce("orders", 0, batch_of(b"value", an_hour_ago))));
    let reset =
        ["groups", "reset-offsets", "billing", "--topic", "orders", "--to-offset", "1", "--create", "--execute"];
    let reset = logbus(reset).args(["-b", &broker.bootstrap()]).output().unwrap();
    assert!(reset.status.success(), "{}", String::from_utf8_lossy(&reset.stderr));

    let mut page = String::new();
    wait_until(|| {
        page = get(&broker, "/metrics").body;
        page.contains("\nlogbus_group_lag_records{")
    });
    for (sample, expected) in [
        ("logbus_group_lag_records{group=\"billing\",topic=\"orders\"}", 2.0),
        ("logbus_group_lag_unknown", 0.0),
        ("kafka_consumergroup_lag{consumergroup=\"billing\",topic=\"orders\",partition=\"0\"}", 2.0),
        ("kafka_consumergroup_current_offset{consumergroup=\"billing\",topic=\"orders\",partition=\"0\"}", 1.0),
        ("kafka_topic_partition_current_offset{topic=\"orders\",partition=\"0\"}", 3.0),
        ("kafka_topic_partitions{topic=\"orders\"}", 1.0),
        ("kminion_kafka_consumer_group_topic_lag{group_id=\"billing\",topic_name=\"orders\"}", 2.0),
        ("kminion_kafka_topic_partition_high_water_mark{topic_name=\"orders\",partition_id=\"0\"}", 3.0),
    ] {
        assert_eq!(value(&page, sample), Some(expected), "{sample}: {page}");
    }
    let seconds = value(&page, "logbus_group_lag_seconds{group=\"billing\",topic=\"orders\"}").unwrap();
    assert!((3_600.0..3_700.0).contains(&seconds), "{seconds}");
}

#[test]
fn the_dashboard_and_alerts_use_only_existing_metrics() {
    let is_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    let known: BTreeSet<&str> = logbus_admin::metrics::broker_names::ALL.iter().map(|metric| metric.name).collect();
    for file in ["alerts.yml", "grafana.json"] {
        let text = fs::read_to_string(repository().join("docs/monitoring").join(file)).unwrap();
        let used = text.split(|c| !is_name(c)).filter(|word| {
            ["kafka_", "logbus_", "process_"].iter().any(|prefix| word.starts_with(prefix) && word.len() > prefix.len())
        });
        let used: BTreeSet<&str> = used.map(|name| name.trim_end_matches("_bucket")).collect();
        assert!(used.len() > 8, "{used:?}");
        assert_eq!(used.difference(&known).collect::<Vec<_>>(), Vec::<&&str>::new(), "{file}");
    }
}
