//! Metrics of whole clusters.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use logbus_admin::metrics::ProbeConfig;
use logbus_admin::{ClusterConfig, Daemon, DaemonConfig, Polling};
use logbus_client::{ClientConfig, Cluster};
use tokio::runtime::Runtime;

use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{Broker, free_port, logbus, repository, run_with_stdin, skip, wait_until};
use crate::support::http::send_to;
use crate::support::local_cluster::LocalCluster;

/// A daemon in this process, with all exporters and a fast probe.
struct Exporter {
    authority: String,
    _runtime: Runtime,
}

impl Exporter {
    /// Starts a daemon for clusters with these names and bootstrap servers.
    fn start(clusters: &[(&str, &str)], probe_topic: &str) -> Exporter {
        let cluster = |(name, bootstrap): &(&str, &str)| {
            let client = ClientConfig::new(bootstrap.split(',').map(str::to_owned).collect()).impatient();
            let probe = Some(ProbeConfig { topic: probe_topic.to_owned(), interval: Duration::from_millis(100) });
            ClusterConfig { polling: Polling::Continuous, probe, ..ClusterConfig::new(*name, Cluster::new(client)) }
        };
        let config = DaemonConfig {
            clusters: clusters.iter().map(cluster).collect(),
            exporters: vec!["kafka_exporter".to_owned(), "kminion".to_owned()],
            ..DaemonConfig::default()
        };
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
        let authority = listener.local_addr().unwrap().to_string();
        runtime.spawn(async { Daemon::new(config).serve(listener, None, std::future::pending()).await });
        Exporter { authority, _runtime: runtime }
    }
}

/// Scrapes until each of the texts starts a line, and returns that page. A text may end in a newline.
fn wait_for(authority: &str, path: &str, lines: &[&str]) -> String {
    let mut page = String::new();
    let missing = |page: &str| Vec::from_iter(lines.iter().filter(|line| !page.contains(&format!("\n{line}"))));
    wait_until(|| {
        page = send_to(authority, "GET", path, "", &format!("Host: {authority}\r\n")).unwrap().body;
        missing(&page).is_empty()
    });
    assert!(missing(&page).is_empty(), "missing {:#?} in\n{page}", missing(&page));
    page
}

fn run(bootstrap: &str, command_line: &str, input: &str) -> String {
    let result = run_with_stdin(logbus(command_line.split(' ')).args(["-b", bootstrap]), input);
    assert_eq!(result.code, 0, "{command_line}: {}", result.err);
    result.out
}

/// Creates the topic `orders` with this many records, and the group `billing` that has consumed none of them.
fn add_lagging_group(bootstrap: &str, records: usize) {
    run(bootstrap, "topics create orders -p 1", "");
    run(bootstrap, "produce orders", &"order\n".repeat(records));
    run(bootstrap, "groups reset-offsets billing --topic orders --to-earliest --create --execute", "");
}

#[test]
fn lag_and_health_are_reported_in_the_words_of_health_and_vanish_with_the_cluster() {
    let mut broker = Broker::start();
    add_lagging_group(&broker.bootstrap(), 100_002);
    // A service whose member has left is stopped at once.
    run(&broker.bootstrap(), "consume orders -g billing -n 1", "");
    let client_file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(client_file.path(), "logbus.groups.services=billing").unwrap();
    let client_file = client_file.path().to_str().unwrap();
    let daemon = AdminDaemon::start(&["-b", &broker.bootstrap(), "--command-config", client_file]);
    let name = daemon.get("/metrics").body.split("cluster=").nth(1).unwrap().split('}').next().unwrap().to_owned();
    let expected = [
        "logbus_cluster_up{cluster=\"default\"} 1\n",
        "logbus_broker_state{cluster=\"default\",broker=\"1\",state=\"up\"} 1\n",
        "kafka_controller_kafkacontroller_offlinepartitionscount{cluster=\"default\"} 0\n",
        "logbus_group_lag_records{cluster=\"default\",group=\"billing\",topic=\"orders\"} 100001\n",
        "logbus_group_lag_seconds{cluster=\"default\",group=\"billing\",topic=\"orders\"} ",
        "logbus_group_verdict{cluster=\"default\",group=\"billing\",",
        "logbus_health_check_value{cluster=\"default\",check=\"consumer lag\",unit=\"count\"} 100001\n",
        "logbus_health_check_info{cluster=\"default\",check=\"consumer lag\",level=\"fail\",\
         detail=\"billing on orders\",next=\"start the consumers of billing on orders\"} 1\n",
    ]
    .map(|line| line.replace("\"default\"", &name));
    let page = wait_for(daemon.authority(), "/metrics", &expected.each_ref().map(String::as_str));
    assert!(!page.contains("kafka_log_log_size") && !page.contains("logbus_probe"), "{page}");
    assert_eq!(daemon.get("/metrics?partitions=all").status, 400);

    let mut stream = TcpStream::connect(daemon.authority()).unwrap();
    write!(stream, "GET /metrics HTTP/1.0\r\nHost: {}\r\nAccept-Encoding: gzip\r\n\r\n", daemon.authority()).unwrap();
    let mut response = Vec::new();
    stream.read_to_end(&mut response).unwrap();
    let body = &response[response.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap() + 4..];
    assert!(std::io::read_to_string(flate2::read::GzDecoder::new(body)).unwrap().contains(&expected[0]));

    broker.kill();
    let page = wait_for(daemon.authority(), "/metrics", &[&format!("logbus_cluster_up{{cluster={name}}} 0\n")]);
    for stale in ["logbus_group_lag_records", "logbus_broker_state", "logbus_health_check", "offlinepartitions"] {
        assert!(!page.contains(stale), "{stale} in\n{page}");
    }
}

#[test]
fn several_clusters_share_each_family_and_a_hung_one_is_only_down() {
    let broker = Broker::start();
    add_lagging_group(&broker.bootstrap(), 3);
    let hung = std::net::TcpListener::bind(("127.0.0.1", free_port())).unwrap();
    let (live, hung) = (broker.bootstrap(), hung.local_addr().unwrap().to_string());
    // Both probes use the same topic, as those of two daemons would.
    let exporter = Exporter::start(&[("a", &live), ("hung", &hung), ("b", &live)], "probe");
    let expected = [
        "logbus_cluster_up{cluster=\"a\"} 1\nlogbus_cluster_up{cluster=\"hung\"} 0\nlogbus_cluster_up{cluster=\"b\"} 1\n",
        "kafka_log_log_logendoffset{cluster=\"a\",topic=\"orders\",partition=\"0\"} 3\n",
        "kafka_consumergroup_lag{cluster=\"b\",consumergroup=\"billing\",topic=\"orders\",partition=\"0\"} 3\n",
        "kafka_topic_partition_oldest_offset{cluster=\"b\",topic=\"orders\",partition=\"0\"} 0\n",
        "kminion_kafka_consumer_group_topic_lag{cluster=\"a\",group_id=\"billing\",topic_name=\"orders\"} 3\n",
        "logbus_health_up{cluster=\"a\"} 1\n",
        "logbus_log_dir_free_bytes{cluster=\"a\",broker=\"1\"} ",
        "logbus_group_lag_seconds{cluster=\"a\",",
        "logbus_probe_records_lost_total{cluster=\"a\",broker=\"1\"} 0\n",
        "logbus_probe_records_lost_total{cluster=\"b\",broker=\"1\"} 0\n",
        "logbus_probe_up{cluster=\"a\"} 1\nlogbus_probe_up{cluster=\"hung\"} 0\nlogbus_probe_up{cluster=\"b\"} 1\n",
    ];
    let page = wait_for(&exporter.authority, "/metrics?partitions=true", &expected);
    let consumed = |cluster: &str| {
        let series = format!("kminion_end_to_end_messages_received_total{{cluster=\"{cluster}\",partition_id=\"0\"}} ");
        let page = wait_for(&exporter.authority, "/metrics", &[&series]);
        page.lines().find_map(|line| line.strip_prefix(&series)?.parse::<u64>().ok())
    };
    assert!(wait_until(|| consumed("a") > Some(1) && consumed("b") > Some(1)));

    let series: Vec<&str> =
        page.lines().filter(|line| !line.starts_with('#')).filter_map(|line| Some(line.rsplit_once(' ')?.0)).collect();
    assert_eq!(BTreeSet::from_iter(&series).len(), series.len(), "a series is repeated in\n{page}");
    assert_rules_and_dashboard_use_metrics_of(&page);
    if Command::new("promtool").arg("--version").output().is_err() {
        return skip("metrics of clusters", "no promtool");
    }
    let linted = run_with_stdin(Command::new("promtool").args(["check", "metrics"]), &page);
    assert_eq!((linted.code, linted.err.as_str()), (0, ""));
}

fn assert_rules_and_dashboard_use_metrics_of(page: &str) {
    let only_during_problems =
        |name: &&str| name.starts_with("logbus_connect") || name.ends_with("_info") || *name == "logbus_finding";
    for file in ["admin-alerts.yml", "admin-grafana.json"] {
        let text = std::fs::read_to_string(repository().join("docs/monitoring").join(file)).unwrap();
        let words = text.split(|c: char| !c.is_ascii_lowercase() && c != '_');
        let names = words.filter(|word| word.starts_with("logbus_") || word.starts_with("kafka_"));
        for name in names.filter(|name| !only_during_problems(name)) {
            assert!(page.contains(&format!("\n{name}{{")), "{file} uses {name}");
        }
    }
}

#[test]
fn the_probe_does_not_touch_a_topic_that_it_did_not_create() {
    let broker = Broker::start();
    run(&broker.bootstrap(), "topics create orders -p 1", "");
    let exporter = Exporter::start(&[("a", &broker.bootstrap())], "orders");
    let expected = [
        "logbus_probe_up{cluster=\"a\"} 0\n",
        "logbus_probe_error_info{cluster=\"a\",detail=\"topic orders was not created by the probe",
        "logbus_probe_broker_covered{cluster=\"a\",broker=\"1\"} 0\n",
        "kafka_topic_partition_current_offset{cluster=\"a\",topic=\"orders\",partition=\"0\"} 0\n",
    ];
    assert!(!wait_for(&exporter.authority, "/metrics", &expected).contains("logbus_probe_records_total"));
}

#[test]
#[ignore = "slow: make test-full"]
fn the_probe_follows_a_new_broker_and_a_killed_broker_is_reported() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.run_ok("stop 3");
    let exporter = Exporter::start(&[("a", cluster.bootstrap())], "probe");
    let measured = |id| format!("logbus_probe_end_to_end_latency_seconds_count{{cluster=\"a\",broker=\"{id}\"}} ");
    let page = wait_for(&exporter.authority, "/metrics", &[&measured(1), &measured(2)]);
    assert!(!page.contains(&measured(3)), "{page}");
    cluster.run_ok("start 3");
    wait_for(
        &exporter.authority,
        "/metrics",
        &[&measured(3), "logbus_probe_broker_covered{cluster=\"a\",broker=\"3\"} 1\n"],
    );

    cluster.run_ok("kill 3");
    let expected = [
        "logbus_broker_state{cluster=\"a\",broker=\"3\",state=\"fenced\"} 1\n",
        "logbus_health_check_info{cluster=\"a\",check=\"fenced brokers\",level=\"fail\",detail=\"broker 3",
        "logbus_health_check_level{cluster=\"a\",check=\"under-replicated partitions\",level=\"fail\"} 1\n",
        "logbus_probe_broker_covered{cluster=\"a\",broker=\"3\"} 0\n",
    ];
    wait_for(&exporter.authority, "/metrics", &expected);
}

#[test]
fn a_broker_reports_its_own_metrics_without_a_cluster_label() {
    let broker = Broker::start();
    let authority = broker.admin().trim_start_matches("http://").to_owned();
    let page = wait_for(&authority, "/metrics?unrelated=1", &["kafka_server_replicamanager_partitioncount 0\n"]);
    assert!(!page.contains("cluster=\"") && page.ends_with('\n'), "{page}");
}
