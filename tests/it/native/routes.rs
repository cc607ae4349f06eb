//! Clusters behind a forwarded port, a SOCKS proxy or `ssh`. `tests/suites/routes` runs the real servers.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;
use std::sync::{Arc, Mutex};

use logbus_client::scripted::{self, MockRequest};
use logbus_model::ErrorCode;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::describe_cluster::DescribeClusterResponse;
use logbus_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsResponse,
    DescribeConfigsResult,
};
use logbus_wire::messages::metadata::{MetadataResponse, MetadataResponseBroker};
use serde_json::Value;

use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{
    Broker, CommandResult, collect, command_result, free_port, logbus, run_with_stdin, wait_until,
};
use crate::support::local_cluster::LocalCluster;
use crate::support::mock_connect::MockConnect;
use crate::support::tls_proxy::TlsProxy;

fn run(words: &str) -> CommandResult {
    run_with_stdin(&mut logbus(words.split_whitespace()), "record\n")
}

#[track_caller]
fn done(words: &str) -> String {
    let ran = run(words);
    assert_eq!(ran.code, 0, "{words}: {}", ran.err);
    ran.out
}

fn advertising(address: &str) -> Broker {
    Broker::with(&[&format!("advertised.listeners=PLAINTEXT://{address}")])
}

/// Starts a SOCKS5 proxy that knows only the `HOST:PORT` names in `routes`. Returns its option and the requested names.
fn proxy(routes: &[(&str, String)]) -> (String, Arc<Mutex<Vec<String>>>) {
    let routes: Arc<[(String, String)]> = routes.iter().map(|(name, to)| ((*name).to_owned(), to.clone())).collect();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (option, requested) = (format!("--proxy socks5h://{}", listener.local_addr().unwrap()), Arc::default());
    let log: Arc<Mutex<Vec<String>>> = Arc::clone(&requested);
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let (routes, log) = (Arc::clone(&routes), Arc::clone(&log));
            std::thread::spawn(move || serve_socks(client, &routes, &log));
        }
    });
    (option, requested)
}

fn serve_socks(mut client: TcpStream, routes: &[(String, String)], log: &Mutex<Vec<String>>) -> std::io::Result<()> {
    let take = |mut client: &TcpStream, count: u8| {
        let mut bytes = vec![0; count.into()];
        client.read_exact(&mut bytes).map(|()| bytes)
    };
    take(&client, take(&client, 2)?[1])?;
    client.write_all(&[5, 0])?;
    let head = take(&client, 5)?;
    assert_eq!(head[..4], [5, 1, 0, 3], "the client resolved the name itself");
    let (host, port) = (String::from_utf8(take(&client, head[4])?).unwrap(), take(&client, 2)?);
    let name = format!("{host}:{}", u16::from_be_bytes([port[0], port[1]]));
    log.lock().unwrap().push(name.clone());
    if host.starts_with("slow.") {
        std::thread::sleep(std::time::Duration::from_secs(2));
    }
    let route = routes.iter().find(|(known, _)| *known == name);
    client.write_all(&[5, if route.is_some() { 0 } else { 4 }, 0, 1, 0, 0, 0, 0, 0, 0])?;
    let Some((_, address)) = route else { return Ok(()) };
    let server = TcpStream::connect(address)?;
    let relay = |mut from: &TcpStream, mut to: &TcpStream| {
        let _ = std::io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Both);
    };
    std::thread::scope(|scope| {
        scope.spawn(|| relay(&client, &server));
        relay(&server, &client);
    });
    Ok(())
}

#[test]
fn a_proxy_carries_brokers_the_registry_and_connect_and_resolves_their_names() {
    let (broker, connect) = (advertising("kafka.invalid:9092"), MockConnect::start());
    connect.add_sink("sink", &[]);
    let (proxy, requested) = proxy(&[
        ("kafka.invalid:9092", broker.bootstrap()),
        ("registry.invalid:8081", broker.admin().replace("http://", "")),
        ("connect.invalid:8083", connect.address().to_owned()),
    ]);
    let cluster = format!("-b kafka.invalid:9092 {proxy}");
    done(&format!("topics create t {cluster}"));
    done(&format!("produce t {cluster}"));
    assert_eq!(done(&format!("consume t --from earliest --until end {cluster}")), "record\n");
    assert!(done(&format!("doctor {cluster}")).contains("through proxy 127.0.0.1"));
    assert!(done(&format!("connect list --connect-url http://connect.invalid:8083 {proxy}")).contains("sink"));
    run(&format!("schemas list --schema-registry http://registry.invalid:8081 {proxy}"));
    assert!(requested.lock().unwrap().iter().any(|name| name == "registry.invalid:8081"));

    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, proxy.replace("--proxy ", "logbus.proxy=")).unwrap();
    let tool =
        format!("kafka-topics --list --bootstrap-server kafka.invalid:9092 --command-config {}", file.path().display());
    let ran = run(&tool);
    assert!(ran.out.lines().any(|topic| topic == "t") && ran.err.is_empty(), "{}", ran.err);

    let ran = run(&format!("topics list -b other.invalid:9092 {proxy}"));
    assert!(ran.code == 3 && ran.err.contains("through proxy") && ran.err.contains("host unreachable"), "{}", ran.err);
}

#[test]
fn a_broker_of_another_cluster_at_the_advertised_address_is_refused() {
    let local = Broker::start();
    let remote = advertising(&local.bootstrap());
    let (near, far) = (format!("-b {}", local.bootstrap()), format!("-b {}", remote.bootstrap()));
    let mapped = format!("{far} --map-address {}={}", local.bootstrap(), remote.bootstrap());
    for cluster in [&near, &mapped] {
        done(&format!("topics create t --partitions 1 {cluster}"));
    }
    done(&format!("produce t {near}"));
    let other = done(&format!("cluster id {near}"));
    for command in ["consume t --from earliest --until end", "produce t", "groups describe g"] {
        let ran = run(&format!("{command} {far}"));
        assert_eq!((ran.code, ran.out.as_str()), (3, ""), "{command}: {}", ran.err);
        assert!(ran.err.contains(other.trim()) && ran.err.contains("--map-address"), "{command}: {}", ran.err);
    }
    run(&format!("topics delete t --yes {far}"));
    assert_eq!(done(&format!("consume t --from earliest --until end {near}")), "record\n");
}

#[test]
fn clusters_with_the_default_id_of_the_container_images_are_told_apart() {
    let start = |overrides: &[&str]| {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("data");
        done(&format!("storage format --cluster-id 5L6g3nShT-eMCtK--X86sw --data-dir {}", data.display()));
        Broker::in_directory(directory, overrides)
    };
    let local = start(&[]);
    let remote = start(&[&format!("advertised.listeners=PLAINTEXT://{}", local.bootstrap())]);
    done(&format!("produce t --create -b {}", local.bootstrap()));
    let mapped = format!("--map-address {}={}", local.bootstrap(), remote.bootstrap());
    done(&format!("produce t --create -b {} {mapped}", remote.bootstrap()));
    assert_ne!(run(&format!("topics trim t --all --yes -b {}", remote.bootstrap())).code, 0);
    let read = run(&format!("consume t --from-beginning --until end -b {}", remote.bootstrap()));
    assert!(read.code == 3 && read.err.contains("another cluster with the same default ID"), "{read:?}");
    assert_eq!(done(&format!("consume t --from-beginning --until end -b {}", local.bootstrap())), "record\n");
}

#[test]
fn a_proxy_that_is_slow_to_connect_does_not_make_a_cluster_look_dead() {
    let broker = advertising("slow.internal:9092");
    let (option, _) = proxy(&[("slow.internal:9092", broker.bootstrap())]);
    done(&format!("topics create t -b slow.internal:9092 {option}"));
}

#[test]
fn a_closed_advertised_port_is_not_reported_as_an_outage() {
    let advertised = format!("127.0.0.1:{}", free_port());
    let broker = advertising(&advertised);
    let forwarded = format!("-b {}", broker.bootstrap());
    let mapped = format!("{forwarded} --map-address {advertised}={}", broker.bootstrap());
    done(&format!("topics create t {mapped}"));
    done(&format!("produce t {mapped}"));
    for command in ["produce t", "consume t --from earliest"] {
        let ran = run(&format!("{command} {forwarded}"));
        assert!(ran.code == 3 && ran.err.contains("--ssh"), "{command}: {}", ran.err);
    }
    assert!(run(&format!("topics describe t {forwarded}")).out.contains("LEADER"));
    assert_only_unreachable_from_here(&forwarded, 1);
    let top = run(&format!("top --once {forwarded}")).out;
    assert!(top.contains("unreachable from this machine") && !top.contains("offline"), "{top}");
}

#[test]
fn one_unreachable_broker_that_the_controller_hears_from_is_not_down() {
    let cluster = LocalCluster::start(3, &[]);
    let servers: Vec<&str> = cluster.bootstrap().split(',').collect();
    done(&format!("topics create t --partitions 3 --replication-factor 3 -b {}", servers[0]));
    cluster.wait_until_in_sync();
    assert_only_unreachable_from_here(
        &format!("-b {} --map-address {}=127.0.0.1:{}", servers[0], servers[2], free_port()),
        3,
    );
}

#[test]
#[ignore = "slow: make test-full"]
fn an_in_sync_broker_that_never_responds_has_no_offline_partitions_until_it_stops() {
    let cluster = LocalCluster::start(3, &[]);
    let servers: Vec<&str> = cluster.bootstrap().split(',').collect();
    done(&format!("topics create t --partitions 3 --replication-factor 3 -b {}", servers[0]));
    done(&format!("groups reset-offsets billing --topic t --to-earliest --create --execute -b {}", servers[0]));
    cluster.wait_until_in_sync();

    // The kernel completes its connections, and nothing reads them, as at `max.connections`.
    let full_listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mapped = format!("-b {} --map-address {}={}", servers[0], servers[2], full_listener.local_addr().unwrap());
    let daemon = AdminDaemon::start(&Vec::from_iter(mapped.split(' ')));
    assert_only_unreachable_from_here(&mapped, 3);

    for command in ["health", "top --once"] {
        let ran = run(&format!("{command} {mapped}"));
        let text = ran.out + &ran.err;
        assert!(ran.code != 0 && text.contains("broker 3 is in sync, but unreachable from this machine"), "{text}");
        for invented in ["partitions offline", "partition offline", "replicas unavailable", "stalled", "replace-a-node"]
        {
            assert!(!text.contains(invented), "{command}: {text}");
        }
    }

    let has_sample =
        |page: &str, name: &str, end: &str| page.lines().any(|line| line.starts_with(name) && line.ends_with(end));
    let mut page = String::new();
    let is_noticed = wait_until(|| {
        page = daemon.get("/metrics").body;
        page.lines().any(|line| line.contains("\"unreachable\"") && line.ends_with(" 1"))
            && has_sample(&page, "kafka_controller_kafkacontroller_offlinepartitionscount", " 0")
    });
    assert!(is_noticed, "{page}");
    assert!(!page.contains("verdict=\"stalled\""), "{page}");

    cluster.run_ok("kill 3");
    assert!(wait_until(|| run(&format!("health {mapped}")).out.contains("replicas unavailable")));
}

#[test]
fn a_service_that_lists_no_replicas_and_refuses_broker_configs_has_no_problems() {
    let script = |request: &MockRequest| match request.key {
        ApiKey::ApiVersions => request.versions_of_kafka_2_8(),
        ApiKey::Metadata => {
            let mut topic = scripted::topic("t", &[scripted::NODE]);
            topic.partitions[0].replica_nodes.clear();
            request.metadata(&[topic])
        }
        ApiKey::DescribeConfigs => {
            let name = "min.insync.replicas".to_owned();
            let min_isr = DescribeConfigsResourceResult { name, value: Some("1".to_owned()), ..Default::default() };
            let result = |resource: DescribeConfigsResource| DescribeConfigsResult {
                error_code: if resource.resource_name == "t" { 0 } else { ErrorCode::InvalidRequest.code() },
                resource_type: resource.resource_type,
                resource_name: resource.resource_name,
                configs: vec![min_isr.clone()],
                ..Default::default()
            };
            let results = request.read::<DescribeConfigsRequest>().resources.into_iter().map(result).collect();
            request.answer(&DescribeConfigsResponse { results, ..Default::default() })
        }
        ApiKey::DescribeCluster => request.answer(&DescribeClusterResponse::default()),
        _ => None,
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let service = format!("-b {}", runtime.block_on(scripted::cluster(script)).config().bootstrap[0]);

    let steps = done(&format!("doctor {service}"));
    assert!(!steps.contains("min.insync.replicas"), "{steps}");
    assert_eq!(done(&format!("topics describe t --under-min-isr -o name {service}")), "");
    done(&format!("wait --until in-sync t --timeout 5s {service}"));
}

#[test]
fn swapped_mappings_are_refused() {
    let cluster = LocalCluster::start(2, &[]);
    let (one, two) = cluster.bootstrap().split_once(',').unwrap();
    let ran = run(&format!("brokers log-dirs -b {one} --map-address {one}={two} --map-address {two}={one}"));
    assert!(ran.code != 0 && ran.err.contains("which is not broker"), "{}{}", ran.out, ran.err);
}

#[test]
fn a_running_consumer_stops_when_its_address_leads_to_a_new_cluster() {
    let mut broker = Broker::start();
    let cluster = format!("-b {}", broker.bootstrap());
    done(&format!("produce t --create {cluster}"));
    let old = done(&format!("cluster id {cluster}"));
    let mut command = logbus(format!("consume t --from earliest {cluster}").split(' '));
    let mut consumer = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let (out, err) = (collect(consumer.stdout.take().unwrap()), collect(consumer.stderr.take().unwrap()));
    assert!(wait_until(|| out.lock().unwrap().contains("record")));
    broker.kill();
    std::fs::remove_dir_all(broker.data()).unwrap();
    broker.restart();
    assert_eq!(consumer.wait().unwrap().code(), Some(3));
    assert!(wait_until(|| err.lock().unwrap().contains(old.trim())));
}

#[test]
fn a_misspelled_route_setting_is_an_error() {
    for key in ["logbus.shh", "logbus.SSH", "logbus.map.address", "logbus.prox"] {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("client.id=a\n{key}=x")).unwrap();
        let ran = run(&format!("topics list -b 127.0.0.1:{} --command-config {}", free_port(), file.path().display()));
        assert!(ran.code == 2 && ran.err.contains(&format!("error: unknown setting {key}")), "{}", ran.err);
    }
}

#[track_caller]
fn assert_only_unreachable_from_here(cluster: &str, broker: i32) {
    let ran = run(&format!("health -o json {cluster}"));
    assert_ne!(ran.code, 0);
    let report: Value = serde_json::from_str(&ran.out).unwrap_or_else(|_| panic!("{}", ran.err));
    let findings = Vec::from_iter(
        report["data"].as_array().unwrap().iter().filter_map(|check| check["findings"].as_array()).flatten(),
    );
    let found = findings.iter().find(|finding| finding["id"] == format!("broker-down:{broker}")).unwrap();
    assert_eq!(found["evidence"]["state"], "unreachable-from-here", "{report}");
    let offline = |finding: &Value| finding["evidence"]["impact"]["offline"].as_u64().unwrap_or(0);
    assert_eq!(findings.into_iter().map(offline).sum::<u64>(), 0, "{report}");

    let directory = tempfile::tempdir().unwrap();
    let trace = directory.path().join("restarted");
    let mut restart =
        logbus(format!("runbook broker-restart {broker} --execute --step-timeout 1s {cluster}").split(' '));
    let ran = command_result(restart.arg("--restart-with").arg(format!("touch {}", trace.display())).output().unwrap());
    assert!(ran.code != 0 && !trace.exists(), "{}{}", ran.out, ran.err);
    assert!(ran.out.contains("from this machine"), "{}{}", ran.out, ran.err);
}

#[test]
fn ssh_gets_only_the_destination_reports_its_own_error_and_ends_with_logbus() {
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path();
    let with_ssh = |script: &str| {
        std::fs::write(home.join("ssh"), format!("#!/bin/sh\necho \"$@\" > \"$TMPDIR/arguments\"\n{script}\n"))
            .unwrap();
        std::fs::set_permissions(home.join("ssh"), std::fs::Permissions::from_mode(0o755)).unwrap();
        let mut command = logbus("topics list -b kafka.invalid:9092 --ssh ops@bastion".split(' '));
        command.env("PATH", format!("{}:/usr/bin:/bin", home.display())).env("TMPDIR", home);
        command
    };
    let ran = command_result(with_ssh("echo 'Permission denied (publickey).' >&2; exit 255").output().unwrap());
    assert!(ran.code == 3 && ran.err.contains("ssh ops@bastion failed: Permission denied (publickey)"), "{}", ran.err);
    let arguments = std::fs::read_to_string(home.join("arguments")).unwrap();
    assert!(arguments.ends_with(" -- ops@bastion\n") && !arguments.contains("kafka"), "{arguments}");

    // `ssh -G` prints the options that are in effect, and connects to nothing.
    std::fs::write(home.join("config"), "ForkAfterAuthentication yes\nConnectTimeout 99\n").unwrap();
    if std::path::Path::new("/usr/bin/ssh").exists() {
        let script = r#"exec /usr/bin/ssh -G -F "$TMPDIR/config" "$@" > "$TMPDIR/effective""#;
        for (options, timeout) in [(&[][..], "connecttimeout 10"), (&["--timeout", "2500ms"], "connecttimeout 3")] {
            with_ssh(script).args(options).output().unwrap();
            let effective = std::fs::read_to_string(home.join("effective")).unwrap();
            assert!(effective.lines().any(|line| line == timeout), "{effective}");
            assert!(!effective.contains("forkafterauthentication yes"), "{effective}");
        }
    }
    with_ssh("exit 255").args(["--timeout", "2500ms"]).output().unwrap();
    let arguments = std::fs::read_to_string(home.join("arguments")).unwrap();
    assert!(arguments.contains("ForkAfterAuthentication=no") && arguments.contains("ConnectTimeout=3 "), "{arguments}");

    let script = r#"trap 'touch "$TMPDIR/ended"; exit' TERM; touch "$TMPDIR/started"; while :; do sleep 0.1; done"#;
    let mut child = with_ssh(script).spawn().unwrap();
    assert!(wait_until(|| home.join("started").exists()));
    child.kill().unwrap();
    child.wait().unwrap();
    let is_socket_directory = |entry: std::fs::DirEntry| entry.file_name().to_string_lossy().starts_with("logbus-ssh-");
    assert!(wait_until(|| home.join("ended").exists() && !home.read_dir().unwrap().flatten().any(is_socket_directory)));
}

#[test]
fn an_invalid_route_is_an_error_that_shows_no_password() {
    for route in
        ["--ssh=-oProxyCommand=x", "--proxy socks5h://u:s3cret@p:1080", "--proxy http://p:3128", "--map-address a:1"]
    {
        let ran = run(&format!("topics list -b 127.0.0.1:{} {route}", free_port()));
        assert!(ran.code == 2 && !ran.err.contains("s3cret"), "{route}: {}", ran.err);
    }
}

#[test]
fn a_printed_undo_command_and_a_hint_run_on_the_same_cluster() {
    let broker = advertising("kafka.invalid:9092");
    let cluster = format!("-b kafka.invalid:9092 --map-address kafka.invalid:9092={}", broker.bootstrap());
    done(&format!("produce t --create {cluster}"));
    done(&format!("groups reset-offsets g --topic t --to-latest --create --execute {cluster}"));
    let reset = run(&format!("groups reset-offsets g --topic t --to-earliest --create --execute {cluster}"));
    let undo = reset.err.lines().find_map(|line| line.strip_prefix("to undo: logbus ")).unwrap();
    assert!(undo.ends_with(&cluster), "{undo}");
    done(undo);
    assert_eq!(done(&format!("groups describe g -o csv --columns committed --no-headers {cluster}")).trim(), "1");
    let missing = run(&format!("topics describe nothing {cluster}"));
    assert!(missing.err.contains(&format!("`logbus topics list {cluster}`")), "{}", missing.err);
}

#[test]
fn the_daemon_logs_that_its_address_leads_to_a_new_cluster() {
    let mut broker = Broker::start();
    let cluster = format!("-b {}", broker.bootstrap());
    let old = done(&format!("cluster id {cluster}"));
    let daemon = AdminDaemon::start(&["--name", "main", "-b", &broker.bootstrap()]);
    assert!(wait_until(|| daemon.get("/v3/clusters/main").body.contains(old.trim())));
    broker.kill();
    std::fs::remove_dir_all(broker.data()).unwrap();
    broker.restart();
    let new = done(&format!("cluster id {cluster}"));
    let expected = format!("now leads to cluster {} instead of {}", new.trim(), old.trim());
    assert!(wait_until(|| daemon.log().contains(&expected)), "{}", daemon.log());
}

/// Starts a mock of Kafka 2.8 that advertises `kafka.invalid:9092`, and denies DescribeConfigs. Returns its address.
fn mock_broker(runtime: &tokio::runtime::Runtime, cluster_id: Option<&'static str>) -> String {
    let script = move |request: &MockRequest| match request.key {
        ApiKey::ApiVersions => request.versions_of_kafka_2_8(),
        ApiKey::Metadata => {
            let host = "kafka.invalid".to_owned();
            let brokers = vec![MetadataResponseBroker { node_id: 1, host, port: 9092, ..Default::default() }];
            let cluster_id = cluster_id.map(str::to_owned);
            request.answer(&MetadataResponse { brokers, controller_id: 1, cluster_id, ..Default::default() })
        }
        ApiKey::DescribeConfigs => {
            let results = vec![DescribeConfigsResult { error_code: 31, ..Default::default() }];
            request.answer(&DescribeConfigsResponse { results, ..Default::default() })
        }
        _ => None,
    };
    runtime.block_on(scripted::cluster(script)).config().bootstrap[0].clone()
}

#[test]
fn a_broker_whose_identity_is_unknown_never_passes_silently() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let (with_id, without_id) = (mock_broker(&runtime, Some("one")), mock_broker(&runtime, None));
    let versions = |bootstrap: &str, mapped: &str| {
        run(&format!("brokers api-versions --timeout 5s -b {bootstrap} --map-address kafka.invalid:9092={mapped}"))
    };
    let ran = versions(&with_id, &without_id);
    assert!(ran.code != 0 && ran.err.contains("a cluster without an ID instead of one"), "{ran:?}");
    let ran = versions(&without_id, &without_id);
    for warning in
        ["it reports no cluster ID", "mapping of kafka.invalid:9092 leads to broker 1: DescribeConfigs failed"]
    {
        assert_eq!(ran.err.matches(warning).count(), 1, "{ran:?}");
    }
}

#[test]
fn a_tls_failure_exits_with_1_for_a_broker_and_with_3_for_a_registry() {
    let (broker, port) = (Broker::start(), free_port());
    let _untrusted = TlsProxy::start(port, "broker.pem", broker.bootstrap());
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "security.protocol=SSL").unwrap();
    for (words, code) in [
        (format!("topics list -b 127.0.0.1:{port} --command-config {}", file.path().display()), 1),
        (format!("schemas list --schema-registry https://127.0.0.1:{port}"), 3),
    ] {
        let ran = run(&words);
        assert!(ran.code == code && ran.err.contains("TLS handshake"), "{words}: {ran:?}");
    }
}
