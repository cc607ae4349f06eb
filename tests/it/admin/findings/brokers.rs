//! Incidents of brokers and controllers.

use std::cell::Cell;
use std::hash::{BuildHasher as _, RandomState};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use logbus_model::TimestampMs;
use logbus_wire::api::ApiKey;
use logbus_wire::header::RequestHeader;
use logbus_wire::messages::api_versions::ApiVersionsRequest;
use logbus_wire::messages::metadata::MetadataRequest;

use super::frontends::{Frontends, Outcome};
use super::start;
use super::traffic::{STEADY, Script, Traffic};
use crate::support::apache_kafka::ApacheKafka;
use crate::support::certificates::certificate;
use crate::support::faults::{proxied_broker, rewrite_responses};
use crate::support::harness::{TinyDisk, UNSYNCED, command_result, free_address, free_port, logbus, skip, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::node::{CLUSTER, Node, NodeBuilder};
use crate::support::node_cluster::NodeCluster;
use crate::support::slow_link::SlowLink;
use crate::support::test_client::{TestClient, batch_of};

pub fn a_dead_cluster_is_unreachable() -> Outcome {
    let (mut broker, frontends) = start();
    frontends.agree_on(&[]);
    broker.kill();
    Some(frontends.agree_on(&["fail cluster-unreachable"]))
}

pub fn the_only_controller_dies() -> Outcome {
    let mut cluster = NodeCluster::with_dedicated_controllers(1, &[""]);
    let frontends = Frontends::start(&cluster.bootstrap());
    frontends.agree_on(&[]);
    cluster.nodes[0].kill();
    Some(frontends.agree_on(&["fail no-controller"]))
}

pub fn one_of_three_controllers_dies() -> Outcome {
    let mut cluster = NodeCluster::with_dedicated_controllers(3, &[""]);
    let frontends = Frontends::start(&cluster.bootstrap());
    cluster.nodes[0].kill();
    Some(frontends.agree_on(&["fail quorum-degraded"]))
}

pub fn a_dead_broker_is_one_finding() -> Outcome {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create clicks -p 12 -r 3");
    cluster.tool("topics create lone --assignment 3");
    cluster.tool("groups reset-offsets g --topic lone --to-earliest --create --execute");
    cluster.wait_until_in_sync();
    let frontends = Frontends::start(cluster.bootstrap());
    cluster.run_ok("kill 3");
    let compared = frontends.agree_on(&["fail broker-down:3"]);
    let isr = frontends.run("isr").out;
    assert!(isr.lines().count() == 3 && isr.contains("topics: clicks (12), lone (1), __consumer_offsets"), "{isr}");
    assert_eq!(frontends.run("isr clicks -o wide").out.lines().count(), 13);
    Some(compared)
}

pub fn a_throttled_follower_lags() -> Outcome {
    // If the test machine's disk were nearly full, that would be reported as the cause of the lag.
    let disk = TinyDisk::mount("a lagging follower", 100)?;
    let mut cluster = NodeCluster::with_dedicated_controllers(1, &["", &format!("log.dirs={}", disk.path().display())]);
    let frontends = Frontends::start(&cluster.bootstrap());
    frontends.tool("topics create t --assignment 1:2 -c min.insync.replicas=1");
    frontends.tool("brokers throttle --rate 1kB");

    cluster.nodes[2].stop();
    frontends.tool("bench produce t -n 20000 -s 1000");
    cluster.nodes[2].restart();
    let compared = frontends.agree_on(&["fail replicas-lagging:2"]);

    let isr = frontends.run("isr");
    assert!(isr.out.contains("is throttled to") && isr.err.contains("brokers throttle --clear --dry-run"), "{isr:?}");
    Some(compared)
}

pub fn a_node_stays_down_after_a_crash_of_all_nodes() -> Outcome {
    // With synced replicas, any in-sync one leads at once.
    let mut cluster = NodeCluster::start(3, &format!("min.insync.replicas=2\n{UNSYNCED}"));
    cluster.tool("topics create t --assignment 0:1:2");
    cluster.produce(0, "t", b"a");

    // Stop all nodes first, so that no controller sees another node die.
    let pids = cluster.nodes.iter().map(|node| node.pid().to_string());
    assert!(Command::new("sh").args(["-c", "kill -STOP $*", "sh"]).args(pids).status().unwrap().success());
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes[..2].iter_mut().for_each(Node::restart);
    cluster.nodes[..2].iter().for_each(|node| node.wait_for_status("ready"));
    Some(Frontends::start(cluster.address(0)).agree_on(&["fail recovery-waiting", "fail broker-down:2"]))
}

pub fn a_logbus_broker_joins_a_kafka_controller() -> Outcome {
    let controller = format!("127.0.0.1:{}", free_port());
    let quorum = format!("controller.quorum.bootstrap.servers={controller}");
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:{{port}},CONTROLLER://{controller}");
    let directory = tempfile::tempdir().unwrap();
    let kafka = ApacheKafka::start_with("a Kafka controller", directory, &[&listeners, &quorum], &["-t", CLUSTER])?;
    let broker = NodeBuilder::broker(2).properties(&quorum).start();
    broker.wait_for_status("ready");

    let frontends = Frontends::start(&kafka.bootstrap());
    frontends.tool("topics create t --assignment 1:2");
    Some(frontends.agree_on(&["warn power-cut-protection-off"]))
}

/// Since Kafka 3.7, all replicas are always enough. The proxy makes the broker look older.
pub fn an_old_broker_has_fewer_replicas_than_min_isr() -> Outcome {
    let older = rewrite_responses::<ApiVersionsRequest>(|response| {
        for api in response.api_keys.iter_mut().filter(|api| api.api_key == ApiKey::DescribeCluster.code()) {
            api.max_version = 0;
        }
    });
    let (_broker, proxy) = proxied_broker(&[], vec![older]);
    TestClient::connect(&proxy).create("t", 1, &["min.insync.replicas=2"]);
    Some(Frontends::start(&proxy).agree_on(&["fail under-min-isr"]))
}

/// A constant delay would count as distance, so the proxy delays all responses of a probe except the first.
pub fn some_responses_are_delayed() -> Outcome {
    thread_local! {
        /// Each connection has its own thread, so the other frontends do not change which responses a probe gets late.
        static IS_PROBING: Cell<bool> = const { Cell::new(false) };
    }
    let delay = |header: &RequestHeader, _: &Bytes| {
        let is_probe = header.api_key == ApiKey::ApiVersions.code();
        if IS_PROBING.replace(is_probe) && is_probe {
            std::thread::sleep(Duration::from_millis(200));
        }
        None
    };

    let (_broker, proxy) = proxied_broker(&[], vec![Box::new(delay)]);
    Some(Frontends::start(&proxy).agree_on(&["warn slow-requests"]))
}

/// A real follower cannot be made to flap within every sample, so the proxy adds one to random ISRs.
pub fn isrs_differ_in_every_response() -> Outcome {
    let flap = rewrite_responses::<MetadataRequest>(|response| {
        let random = RandomState::new();
        for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            if random.hash_one(partition.partition_index).is_multiple_of(2) {
                partition.isr_nodes.clear();
            }
        }
    });
    let (_broker, proxy) = proxied_broker(&[], vec![flap]);
    TestClient::connect(&proxy).create("t", 60, &[]);
    Some(Frontends::start(&proxy).agree_on(&["fail isr-flapping", "fail replicas-lagging:1"]))
}

pub fn producers_exceed_the_network_capacity() -> Outcome {
    let (broker, frontends) = start();
    let script = Script { produced: |s| 2_000.0 * s, capacity: 1e6, ..STEADY };
    let _traffic = Traffic::start(&broker.bootstrap(), "g", script);
    Some(frontends.with_health_options("--network 1kB").agree_on(&["fail network-saturated"]))
}

pub fn a_certificate_has_five_days_left() -> Outcome {
    let files = tempfile::tempdir().unwrap();
    let Some(keystore) = certificate(files.path(), 5) else {
        skip("an expiring certificate", "no openssl");
        return None;
    };
    let port = free_port();
    let listeners = format!("PLAINTEXT://127.0.0.1:{},SSL://localhost:{port}", free_port());
    let config = format!("listeners={listeners}\nssl.keystore.type=PEM\nssl.keystore.location={}", keystore.display());
    let _cluster = NodeCluster::with_dedicated_controllers(1, &[&config]);

    let trusted = files.path().join("short.crt");
    let client =
        format!("security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={}", trusted.display());
    Some(Frontends::with(&format!("localhost:{port}"), &client).agree_on(&["warn certificate-expiring"]))
}

#[test]
#[ignore = "slow: make test-full"]
fn the_certificate_of_another_listener_is_checked_without_a_tls_connection() {
    let files = tempfile::tempdir().unwrap();
    let Some(keystore) = certificate(files.path(), 5) else {
        skip("an expiring certificate", "no openssl");
        return;
    };
    let plaintext = free_address();
    let listeners = format!("PLAINTEXT://{plaintext},SSL://localhost:{}", free_port());
    let config = format!("listeners={listeners}\nssl.keystore.type=PEM\nssl.keystore.location={}", keystore.display());
    let _cluster = NodeCluster::with_dedicated_controllers(1, &[&config]);

    let frontends = Frontends::start(&plaintext);
    frontends.agree_on(&["warn certificate-expiring"]);

    let check = |options: &str| {
        let ran = frontends.run(&format!("health --sample 0 -o json {options}"));
        let output: serde_json::Value = serde_json::from_str(&ran.out).unwrap();
        let mut checks = output["data"].as_array().unwrap().clone();
        checks.retain(|check| check["check"] == "certificates to replace");
        assert_eq!(checks.len(), 1, "{ran:?}");
        checks.remove(0)
    };
    let detail = check("--certificate 14d")["detail"].as_str().unwrap().to_owned();
    assert!(detail.starts_with("broker ") && detail.ends_with("(listener SSL)"), "{detail}");
    assert_eq!(check("--certificate 1h")["level"], "ok");
}

/// Starts the combined nodes 0, 1 and 2, each with a listener for clients and one for replication. `advertise` gets a
/// node's ID and the addresses of all client listeners, and may return another address for one of its own listeners.
fn cluster_advertising(advertise: impl Fn(usize, &[String]) -> (Option<String>, Option<String>)) -> NodeCluster {
    let client_addresses = [free_address(), free_address(), free_address()];
    NodeCluster::of(client_addresses.iter().enumerate().map(|(id, client)| {
        let internal = free_address();
        let listeners = format!("PLAINTEXT://{client},INTERNAL://{internal}");

        let (other_client, other_internal) = advertise(id, &client_addresses);
        let client = other_client.unwrap_or_else(|| client.clone());
        let internal = other_internal.unwrap_or(internal);
        NodeBuilder::combined(id).listeners(&listeners).properties(&format!(
            "advertised.listeners=PLAINTEXT://{client},INTERNAL://{internal}\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
             inter.broker.listener.name=INTERNAL\n\
             replica.lag.time.max.ms=3000"
        ))
    }))
}

#[test]
fn producers_that_wait_behind_a_slow_link_to_all_followers_are_a_finding() {
    let client = free_address();
    let internal = free_address();
    let link = SlowLink::start(&internal, Duration::from_secs(1));
    let listeners = |client: &str, internal: &str| format!("PLAINTEXT://{client},INTERNAL://{internal}");
    let node = |builder: NodeBuilder, own: String, advertised: String| {
        builder.listeners(&own).properties(&format!(
            "advertised.listeners={advertised}\ninter.broker.listener.name=INTERNAL\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT"
        ))
    };
    let follower = |id| {
        let own = listeners(&free_address(), &free_address());
        node(NodeBuilder::broker(id), own.clone(), own)
    };
    let leader = node(NodeBuilder::combined(0), listeners(&client, &internal), listeners(&client, &link.address));
    let cluster = NodeCluster::of([leader, follower(1), follower(2)]);
    cluster.tool("topics create t --assignment 0:1:2");

    let producer = TestClient::with_client_id("billing", &client);
    let _traffic = Traffic::repeat(move || drop(producer.produce("t", 0, batch_of(b"v", TimestampMs::now()))));
    assert!(wait_until(|| {
        let out = command_result(logbus(["health", "-b", &client]).output().unwrap()).out;
        out.contains("producers wait for broker 0") && out.contains("billing") && out.contains("ruled out")
    }));
}

pub fn followers_cannot_reach_their_leader() -> Outcome {
    let closed = free_address();
    let mut cluster = cluster_advertising(|id, _| (None, (id == 0).then(|| closed.clone())));
    cluster.tool("topics create t --assignment 0:1:2 -c min.insync.replicas=2");
    cluster.tool("bench produce t -n 1 --acks 1");
    cluster.wait_for_isr("t", &[0]);

    let frontends = Frontends::start(&cluster.bootstrap());
    let compared = frontends.agree_on(&["fail replication-blocked:0"]);
    let cause = format!("brokers 1, 2 cannot fetch from broker 0 at INTERNAL://{closed}");
    for command in ["isr", "runbook under-replicated-partitions"] {
        let ran = frontends.run(command);
        assert!(ran.out.contains(&cause), "{command}: {ran:?}");
    }

    let verdict = frontends.run("brokers can-restart 0");
    assert!(verdict.code == 0 && verdict.out.contains("eligible leader replica"), "{verdict:?}");
    cluster.nodes[0].stop();
    assert!(wait_until(|| cluster.isr(1, "t") == [1, 2]));
    Some(compared)
}

pub fn a_broker_advertises_the_address_of_another() -> Outcome {
    let cluster = cluster_advertising(|id, addresses| ((id == 2).then(|| addresses[0].clone()), None));
    let frontends = Frontends::start(cluster.address(0));
    let compared = frontends.agree_on(&["fail wrong-address:2"]);

    let health = frontends.run("health -o json");
    assert!(health.code == 5 && health.out.contains("where broker 0 responds"), "{health:?}");
    Some(compared)
}

#[test]
#[ignore = "slow: make test-full"]
fn swapped_addresses_are_wrong_although_each_of_them_responds() {
    let cluster = cluster_advertising(|id, addresses| ((id > 0).then(|| addresses[3 - id].clone()), None));
    Frontends::start(cluster.address(0)).agree_on(&["fail wrong-address:1", "fail wrong-address:2"]);
}

#[test]
#[ignore = "slow: make test-full"]
fn an_address_at_which_nothing_listens_is_wrong_if_the_other_brokers_respond() {
    let cluster = cluster_advertising(|id, _| ((id == 2).then(free_address), None));
    Frontends::start(cluster.address(0)).agree_on(&["fail wrong-address:2"]);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_broker_at_its_connection_limit_gets_a_higher_one_through_another_broker() {
    let cluster = NodeCluster::start(3, "max.connections.per.ip=40");
    let run = |words: &str| command_result(logbus(words.split(' ')).args(["-b", cluster.address(0)]).output().unwrap());
    let _leaked = Vec::from_iter((0..40).map(|_| TcpStream::connect(cluster.address(2)).unwrap()));

    let raise = "configs set --all-brokers max.connections.per.ip=80";
    let health = run("health -o json");
    assert!(health.out.contains("accepts no new connections") && health.out.contains(raise), "{health:?}");

    assert_eq!(run(raise).code, 0);
    assert!(wait_until(|| !run("health -o json").out.contains("broker-down")));
}
